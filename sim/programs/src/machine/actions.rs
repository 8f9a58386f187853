//! Reports what hosts do with their disks and with each other.

use super::{Event, Machine};
use crate::wire::Decoded;
use splitbrain::NodeId;
use std::path::PathBuf;

/// Something that an [observed](Machine::observe) host has done.
///
/// Paths are relative to the data folder, so the empty path is that folder. The port of a connection
/// is the one at which it was accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// It has sent data to another observed host.
    Sent {
        /// The port.
        port: u16,
        /// The type of the message without its values, if the protocol is known.
        kind: Option<String>,
        /// The size of the data.
        size_bytes: usize,
    },
    /// It has accepted a connection from another observed host.
    Accepted {
        /// The port.
        port: u16,
    },
    /// It has closed a connection with another observed host.
    Closed {
        /// The port.
        port: u16,
    },
    /// It has written to a file.
    Wrote(PathBuf),
    /// It has begun to wait for the sync of a file or a folder.
    SyncStarted(PathBuf),
    /// The sync of a file or a folder has succeeded.
    SyncEnded(PathBuf),
    /// It has renamed a file or a folder.
    Renamed {
        /// The old path.
        from: PathBuf,
        /// The new path.
        to: PathBuf,
    },
    /// It has removed a file or a folder.
    Removed(PathBuf),
}

impl Machine {
    /// Reports the actions of this many hosts, from n1 on, with [`Event::Acted`]. This does not
    /// change the run.
    pub fn observe(&mut self, hosts: usize) {
        self.observed_hosts = hosts;
    }

    /// Gives the messages of PostgreSQL, MySQL and DNS a kind in [`Action::Sent`], and hides passwords
    /// in kinds. It is off at first, because scenarios with `[programs]` wait for the other texts.
    pub(crate) fn name_all_messages(&mut self) {
        self.names_all_messages = true;
    }

    pub(super) fn sent(&self, port: u16, decoded: &Decoded, bytes: &[u8]) -> Action {
        let kind = decoded.kind(bytes, self.names_all_messages);
        Action::Sent { port, kind, size_bytes: bytes.len() }
    }

    pub(super) fn observes_link(&self, (from, to): (NodeId, NodeId)) -> bool {
        from.index().max(to.index()) < self.observed_hosts
    }

    /// Calls `action` only if the host is observed.
    pub(super) fn report(&mut self, host: NodeId, action: impl FnOnce(&Machine) -> Option<Action>) {
        if host.index() < self.observed_hosts
            && let Some(action) = action(self)
        {
            self.events.push(Event::Acted { host, action });
        }
    }
}
