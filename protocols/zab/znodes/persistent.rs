//! Persistent watches (ZooKeeper Programmer's Guide, *Persistent, Recursive Watches*).
//!
//! Such a watch stays after an event. A client sets it again at its next server. Unlike a one-time
//! watch, it does not report the changes that the client has missed in between (ZOOKEEPER-1416).

use super::call::{Path, Watch};
use crate::zab::zxid::Zxid;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A watch that stays until its client removes it, or the session ends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PersistentWatch {
    /// The znode. It need not exist.
    pub path: Path,
    /// Whether the watch also covers all znodes below this one. Then it does not report
    /// [`EventKind::ChildrenChanged`], because it reports each child.
    pub recursive: bool,
}

/// What has happened to a znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventKind {
    /// It was created.
    Created,
    /// It was deleted.
    Deleted,
    /// Its data was replaced.
    DataChanged,
    /// A child was created or deleted.
    ChildrenChanged,
}

/// A change of a znode, as a persistent watch reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchEvent {
    /// What has happened.
    pub kind: EventKind,
    /// The znode.
    pub path: Path,
    /// The transaction.
    pub zxid: Zxid,
}

impl PersistentWatch {
    /// Whether the watch reports this event.
    pub(super) fn reports(&self, event: &WatchEvent) -> bool {
        if !self.recursive {
            return self.path == event.path;
        }
        let rest = event.path.strip_prefix(self.path.trim_end_matches('/'));
        event.kind != EventKind::ChildrenChanged
            && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

impl EventKind {
    pub(super) fn name(self) -> &'static str {
        match self {
            EventKind::Created => "created",
            EventKind::Deleted => "deleted",
            EventKind::DataChanged => "data changed",
            EventKind::ChildrenChanged => "children changed",
        }
    }
}

impl WatchEvent {
    /// The one-time watches that the event triggers.
    pub(super) fn triggered(&self) -> impl Iterator<Item = Watch> + use<> {
        let data = self.kind != EventKind::ChildrenChanged;
        let children = matches!(self.kind, EventKind::Deleted | EventKind::ChildrenChanged);
        let data = data.then(|| Watch::Data(self.path.clone()));
        data.into_iter().chain(children.then(|| Watch::Children(self.path.clone())))
    }
}

impl fmt::Display for WatchEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} in {}", self.path, self.kind.name(), self.zxid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recursive_watch_reports_descendants_but_no_lists_of_children() {
        let reports = |watched: &str, recursive, kind, path: &str| {
            let watch = PersistentWatch { path: watched.into(), recursive };
            let event = WatchEvent { kind, path: path.into(), zxid: Zxid { epoch: 2, counter: 7 } };
            watch.reports(&event)
        };
        assert!(reports("/a", true, EventKind::Created, "/a/b/c:d"));
        assert!(reports("/a", true, EventKind::Deleted, "/a"));
        assert!(reports("/", true, EventKind::DataChanged, "/a"));
        assert!(!reports("/a", true, EventKind::Created, "/ab"));
        assert!(!reports("/a", true, EventKind::ChildrenChanged, "/a"));
        assert!(reports("/a", false, EventKind::ChildrenChanged, "/a"));
        assert!(!reports("/a", false, EventKind::Created, "/a/b"));
    }
}
