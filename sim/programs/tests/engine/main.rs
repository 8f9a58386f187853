//! Tests the engine with real programs.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod digest;
mod disk_faults;
mod disks;
mod limits;
mod network;
mod probes;
mod runtimes;
mod scenarios;
mod sockets;
mod spins;
mod support;
mod systems;
