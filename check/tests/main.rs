//! Tests of the public interface of the checkers. They are one program, so that the generic code of
//! each model is compiled once.

mod balance;
mod breaker;
mod brute_force;
mod formats;
mod growth;
mod html;
mod laws;
mod leases;
mod lock;
mod models;
mod monitors;
mod online;
mod properties;
mod random;
mod registry;
mod sequential;
mod serial;
mod small_histories;
mod stale_reads;
mod stateright;
mod transactional;
mod transactions;
mod watch;

use splitbrain_check as check;
