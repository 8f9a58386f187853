//! Runs the unit tests of these modules. For this, only these modules are compiled a second time,
//! and not the whole command.
#![allow(dead_code, unreachable_pub, reason = "the command uses the rest of these modules")]

#[path = "../src/check/input.rs"]
mod input;
#[path = "../src/explore/limits.rs"]
mod limits;
#[path = "../src/check/memory.rs"]
mod memory;
#[path = "../src/progress.rs"]
mod progress;
#[path = "../src/check/protocols.rs"]
mod protocols;
#[path = "../src/shard.rs"]
mod shard;
#[path = "../src/explore/survey.rs"]
mod survey;
#[path = "../src/wrap.rs"]
mod wrap;
