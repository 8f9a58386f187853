//! The interface for clients (*ZooKeeper*, §2.2).

use crate::zab::zxid::Zxid;
use serde::{Deserialize, Serialize};
use splitbrain_core::{NodeId, Time};
use std::fmt;
use std::sync::Arc;

/// The path of a znode, such as `/app/config`.
pub type Path = Arc<str>;

/// A call of a client. [`Action`](super::Action) has further calls.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Call {
    /// Creates a znode.
    Create {
        /// Its path. The parent must exist.
        path: Path,
        /// Its data.
        data: Arc<str>,
        /// Whether it is deleted when the session of this client ends. Such a znode has no
        /// children.
        ephemeral: bool,
        /// Whether the servers append a number to the path. This number is higher than the numbers
        /// of all earlier children of the same parent.
        sequential: bool,
    },
    /// Deletes a znode without children.
    Delete {
        /// Its path.
        path: Path,
        /// The expected version, if it matters.
        version: Option<u64>,
    },
    /// Replaces the data of a znode.
    SetData {
        /// Its path.
        path: Path,
        /// The new data.
        data: Arc<str>,
        /// The expected version, if it matters.
        version: Option<u64>,
    },
    /// Reads the data and the version of a znode, if it exists.
    GetData {
        /// Its path.
        path: Path,
        /// Whether the client gets an event when the znode is next created, changed or deleted.
        watch: bool,
    },
    /// Lists the children of a znode.
    GetChildren {
        /// Its path.
        path: Path,
        /// Whether the client gets an event when the list next changes.
        watch: bool,
    },
    /// Brings the server up to date. Later reads of this client return everything that was written
    /// before this call.
    ///
    /// In `ZooKeeper`, the leader answers from its memory. This may be wrong if another leader has
    /// been elected. Here, `Sync` is a transaction without an effect.
    Sync,
}

impl Call {
    /// Whether the client's server answers the call itself, without the leader.
    pub fn is_read(&self) -> bool {
        matches!(self, Call::GetData { .. } | Call::GetChildren { .. })
    }

    /// Whether the call can change znodes. If its answer is lost, such a call must not be repeated.
    pub fn has_effect(&self) -> bool {
        !self.is_read() && *self != Call::Sync
    }

    /// The watch that the call sets, unless the call is refused.
    pub fn watch(&self) -> Option<Watch> {
        match self {
            Call::GetData { path, watch: true } => Some(Watch::Data(path.clone())),
            Call::GetChildren { path, watch: true } => Some(Watch::Children(path.clone())),
            _ => None,
        }
    }

    /// The approximate size in a message, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Call::Create { path, data, .. } | Call::SetData { path, data, .. } => {
                path.len() + data.len()
            }
            Call::Delete { path, .. }
            | Call::GetData { path, .. }
            | Call::GetChildren { path, .. } => path.len(),
            Call::Sync => 0,
        }
    }
}

/// The answer to a [`Call`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The znode was created with this path.
    Created(Path),
    /// The znode was deleted.
    Deleted,
    /// The data was replaced, and has this version.
    Written(u64),
    /// The data and the version of the znode. `None` if it does not exist.
    Data(Option<(Arc<str>, u64)>),
    /// The paths of the children.
    Children(Vec<Path>),
    /// The server is up to date.
    Synced,
    /// The call had no effect.
    Refused(Refusal),
}

/// Why a call had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Refusal {
    /// The znode or its parent does not exist.
    NoNode,
    /// The znode exists already.
    NodeExists,
    /// The znode has another version.
    BadVersion,
    /// The znode has children.
    NotEmpty,
    /// The parent is ephemeral.
    NoChildrenForEphemerals,
    /// The session has expired.
    SessionExpired,
    /// The client has connected to another server in the meantime.
    SessionMoved,
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Created(path) => write!(f, "created {path}"),
            Answer::Deleted => f.write_str("deleted"),
            Answer::Written(version) => write!(f, "written, version {version}"),
            Answer::Data(Some((data, version))) => write!(f, "{data}, version {version}"),
            Answer::Data(None) => f.write_str("missing"),
            Answer::Children(paths) => write!(f, "[{}]", paths.join(" ")),
            Answer::Synced => f.write_str("synced"),
            Answer::Refused(refusal) => write!(f, "refused: {refusal:?}"),
        }
    }
}

/// A change that a client waits for. When it happens, the client gets one event, and the watch is
/// removed. [`Watch::persistent`] recognizes the watches that stay.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Watch {
    /// A znode is created, changed or deleted.
    Data(Path),
    /// The list of the children of a znode changes, or the znode is deleted.
    Children(Path),
}

impl fmt::Display for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(event) = self.event() {
            return event.fmt(f);
        }
        match self {
            Watch::Data(path) => write!(f, "data of {path}"),
            Watch::Children(path) => write!(f, "children of {path}"),
        }
    }
}

/// The id of a session: its client, and the time at which the client created the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId {
    /// The client.
    pub client: NodeId,
    /// When the client created the session, by the client's clock.
    pub since: Time,
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.client, self.since)
    }
}

/// A request that the leader turns into a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Opens a session, or continues it at another server.
    Connect {
        /// Whether the session may be new. If it is not new and does not exist, it has expired.
        is_new: bool,
    },
    /// Closes the session.
    Close,
    /// A call that may change something.
    Call(Call),
}

/// A message between a client and its server.
#[derive(Clone, Debug)]
pub enum ClientMessage {
    /// From the client: opens a session, or continues it at this server.
    Connect {
        /// The session.
        session: SessionId,
        /// The number of this request.
        number: u64,
        /// Whether the session may be new.
        is_new: bool,
        /// The watches of the client. The `bool` of a watch tells whether the znode existed when
        /// the watch was set.
        watches: Vec<(Watch, bool)>,
        /// The latest transaction that the client has seen.
        seen: Zxid,
    },
    /// From the client: a call with its number. The requests of a session have increasing numbers.
    Call(u64, Call),
    /// From the server: the client can make calls.
    Connected,
    /// From the server: the session has expired.
    Expired,
    /// From the server: the answer to a call.
    Answer {
        /// The number of the call.
        number: u64,
        /// For a read: the last transaction in the state from which it was answered. Otherwise the
        /// transaction of the call.
        zxid: Zxid,
        /// The answer.
        answer: Answer,
    },
    /// From the server: the change that the client waits for has happened.
    Event(Watch),
}

impl ClientMessage {
    /// The approximate size of the payload, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            ClientMessage::Connect { watches, .. } => 16 * watches.len(),
            ClientMessage::Call(_, call) => call.size_bytes(),
            ClientMessage::Answer { answer: Answer::Data(Some((data, _))), .. } => data.len(),
            ClientMessage::Answer { answer: Answer::Children(paths), .. } => {
                paths.iter().map(|path| path.len()).sum()
            }
            _ => 0,
        }
    }
}
