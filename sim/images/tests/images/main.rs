//! Tests of the public interface. They build their own archives.
#![cfg(unix)]

mod archives;
mod build;
mod cache;
mod engines;
mod layers;
