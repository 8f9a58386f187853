//! Sockets and pipes, and the network between the hosts. No real socket is involved.

pub(super) mod address;
mod datagrams;
pub(super) mod embedded;
pub(super) mod interfaces;
mod keep_alive;
pub(super) mod socket;
pub(super) mod table;
pub(super) mod tcp;
pub(super) mod wires;
