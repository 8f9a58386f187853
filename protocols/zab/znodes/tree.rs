//! The replicated state: a tree of znodes, and the open sessions.

use super::action::Action;
use super::call::{Answer, Call, Path, Refusal, Request, SessionId, Watch};
use super::multi::MultiStep;
use super::persistent::{EventKind, WatchEvent};
use crate::zab::zxid::Zxid;
use splitbrain_core::{NodeId, SortedMap};
use std::fmt;
use std::sync::Arc;

/// A znode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Znode {
    /// Its data.
    pub data: Arc<str>,
    /// Number of times that the data was replaced.
    pub version: u64,
    /// The transaction that created it or replaced its data last.
    pub modified: Zxid,
    /// The last transaction that created or deleted a child, or created the znode.
    pub children_modified: Zxid,
    /// Number of children that it has had so far.
    pub children_created: u64,
    /// If it is ephemeral: the session that it belongs to.
    pub owner: Option<SessionId>,
}

/// What a transaction changes.
///
/// The leader determines this from a [`Request`] and the state after all transactions that it has
/// proposed so far. This is why ZAB must deliver the transactions of a leader in order, and without
/// a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Opens the session, or continues it at this server.
    Connect(NodeId),
    /// Closes the session, and deletes its ephemeral znodes.
    Close,
    /// Creates a znode. It is ephemeral if it has an owner.
    Create {
        /// The final path.
        path: Path,
        /// The data.
        data: Arc<str>,
        /// The session that it belongs to.
        owner: Option<SessionId>,
    },
    /// Deletes a znode.
    Delete(Path),
    /// Replaces the data of a znode.
    SetData {
        /// The path.
        path: Path,
        /// The new data.
        data: Arc<str>,
        /// The new version.
        version: u64,
    },
    /// No change. The transaction only has a place in the order of all transactions.
    Nothing,
    /// No change, because the request is invalid.
    Refused(Refusal),
}

impl Change {
    /// The answer to the call.
    pub fn answer(&self) -> Answer {
        if let Some(steps) = self.multi_steps() {
            return Answer::Children(steps.iter().map(MultiStep::path).collect());
        }
        match self {
            Change::Create { path, .. } => Answer::Created(path.clone()),
            Change::Delete(_) => Answer::Deleted,
            Change::SetData { version, .. } => Answer::Written(*version),
            Change::Connect(_) | Change::Close | Change::Nothing => Answer::Synced,
            Change::Refused(refusal) => Answer::Refused(*refusal),
        }
    }

    /// Whether it changes znodes at the request of a client.
    pub fn has_effect(&self) -> bool {
        matches!(self, Change::Create { .. } | Change::Delete(_) | Change::SetData { .. })
    }

    /// The approximate size in a message, in bytes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Change::Create { path, data, .. } | Change::SetData { path, data, .. } => {
                path.len() + data.len()
            }
            Change::Delete(path) => path.len(),
            _ => 0,
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::SetData { data, .. } if self.multi_steps().is_some() => {
                write!(f, "multi {data}")
            }
            Change::Connect(server) => write!(f, "connect to {server}"),
            Change::Close => f.write_str("close"),
            Change::Create { path, data, owner: None } => write!(f, "create {path} = {data}"),
            Change::Create { path, data, .. } => write!(f, "create ephemeral {path} = {data}"),
            Change::Delete(path) => write!(f, "delete {path}"),
            Change::SetData { path, data, version } => {
                write!(f, "set {path} = {data}, version {version}")
            }
            Change::Nothing => f.write_str("nothing"),
            Change::Refused(refusal) => write!(f, "refused: {refusal:?}"),
        }
    }
}

/// The path of the parent. The parent of the root is the root.
pub(crate) fn parent(path: &str) -> &str {
    match path.rsplit_once('/') {
        Some(("", _)) | None => "/",
        Some((parent, _)) => parent,
    }
}

/// The event of a znode that was created or deleted, and the event of its parent.
fn with_parent(kind: EventKind, path: &Path, zxid: Zxid) -> Vec<WatchEvent> {
    let parent = WatchEvent { kind: EventKind::ChildrenChanged, path: parent(path).into(), zxid };
    vec![WatchEvent { kind, path: path.clone(), zxid }, parent]
}

/// The replicated state. It always contains the root, `/`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tree {
    znodes: SortedMap<Path, Znode>,
    /// The open sessions, with the server that each client is connected to.
    sessions: SortedMap<SessionId, NodeId>,
}

impl Default for Tree {
    fn default() -> Tree {
        Tree { znodes: [("/".into(), Znode::default())].into(), sessions: SortedMap::new() }
    }
}

impl Tree {
    /// All znodes.
    pub fn znodes(&self) -> &SortedMap<Path, Znode> {
        &self.znodes
    }

    /// The open sessions, with the server that each client is connected to.
    pub fn sessions(&self) -> &SortedMap<SessionId, NodeId> {
        &self.sessions
    }

    fn children(&self, of: &str) -> impl Iterator<Item = &Path> {
        self.znodes.keys().filter(move |path| &***path != "/" && parent(path) == of)
    }

    /// Answers a read.
    pub fn read(&self, call: &Call) -> Answer {
        match call {
            Call::GetData { path, .. } => {
                let found = self.znodes.get(path);
                Answer::Data(found.map(|znode| (znode.data.clone(), znode.version)))
            }
            Call::GetChildren { path, .. } if self.znodes.contains_key(path) => {
                Answer::Children(self.children(path).cloned().collect())
            }
            Call::Sync if bug!(SyncsLocally) => Answer::Synced,
            _ => Answer::Refused(Refusal::NoNode),
        }
    }

    /// Determines what a request of this session changes. The request arrives through `server`.
    pub fn prepare(&self, session: SessionId, server: NodeId, request: &Request) -> Change {
        match request {
            Request::Connect { is_new } if *is_new || self.sessions.contains_key(&session) => {
                Change::Connect(server)
            }
            Request::Close => Change::Close,
            // A delayed request from the previous server of the client must not take effect after
            // later requests through the current one.
            Request::Call(call) => match self.sessions.get(&session) {
                Some(current) if *current == server || bug!(IgnoresSessionMove) => {
                    self.prepare_call(session, call)
                }
                Some(_) => Change::Refused(Refusal::SessionMoved),
                None => Change::Refused(Refusal::SessionExpired),
            },
            Request::Connect { .. } if bug!(ReopensSession) => Change::Connect(server),
            Request::Connect { .. } => Change::Refused(Refusal::SessionExpired),
        }
    }

    /// Determines what a call changes.
    pub fn prepare_call(&self, session: SessionId, call: &Call) -> Change {
        if let Action::Multi(steps) = Action::from(call) {
            return self.prepare_multi(session, steps);
        }
        let change = match call {
            Call::Create { path, data, ephemeral, sequential } => {
                self.prepare_create(path, *sequential).map(|path| Change::Create {
                    path,
                    data: data.clone(),
                    owner: ephemeral.then_some(session),
                })
            }
            Call::Delete { path, version } => match self.check(path, *version) {
                Ok(_) if &**path == "/" || self.children(path).next().is_some() => {
                    Err(Refusal::NotEmpty)
                }
                found => found.map(|_| Change::Delete(path.clone())),
            },
            Call::SetData { path, data, version } => {
                self.check(path, *version).map(|znode| Change::SetData {
                    path: path.clone(),
                    data: data.clone(),
                    version: znode.version + 1,
                })
            }
            Call::GetData { .. } | Call::GetChildren { .. } | Call::Sync => Ok(Change::Nothing),
        };
        change.unwrap_or_else(Change::Refused)
    }

    /// Returns the znode if it exists and has the expected version.
    pub(super) fn check(&self, path: &Path, version: Option<u64>) -> Result<&Znode, Refusal> {
        match self.znodes.get(path) {
            None => Err(Refusal::NoNode),
            Some(znode) if version.is_some_and(|version| version != znode.version) => {
                Err(Refusal::BadVersion)
            }
            Some(znode) => Ok(znode),
        }
    }

    /// Returns the final path of a new znode.
    fn prepare_create(&self, path: &Path, sequential: bool) -> Result<Path, Refusal> {
        let parent = self.znodes.get(parent(path)).ok_or(Refusal::NoNode)?;
        if parent.owner.is_some() {
            return Err(Refusal::NoChildrenForEphemerals);
        }
        let path = if sequential {
            let number = parent.children_created;
            bug!(ReusesZnodeNumbers
                => let number = self.children(self::parent(path)).count() as u64);
            format!("{path}{number:010}").into()
        } else {
            path.clone()
        };
        if self.znodes.contains_key(&path) { Err(Refusal::NodeExists) } else { Ok(path) }
    }

    /// Applies a transaction of this session. Returns the one-time watches that it triggers.
    pub fn apply(&mut self, zxid: Zxid, session: SessionId, change: &Change) -> Vec<Watch> {
        self.perform(zxid, session, change).iter().flat_map(WatchEvent::triggered).collect()
    }

    /// Applies a transaction of this session. Returns what has happened to the znodes, in order.
    pub(super) fn perform(
        &mut self,
        zxid: Zxid,
        session: SessionId,
        change: &Change,
    ) -> Vec<WatchEvent> {
        if let Some(steps) = change.multi_steps() {
            // The leader has tried the steps on the same state, so all of them succeed.
            let perform = |step| {
                let change = self.prepare_step(session, step);
                self.perform(zxid, session, &change)
            };
            return steps.iter().flat_map(perform).collect();
        }
        match change {
            Change::Connect(server) => {
                self.sessions.insert(session, *server);
            }
            Change::Close => {
                self.sessions.remove(&session);
                let owned = |(path, znode): (&Path, &Znode)| {
                    bug!(ClosesNextSession
                        if znode.owner.map(|by| by.client) == Some(session.client)
                        => return Some(path.clone()));
                    (znode.owner == Some(session)).then(|| path.clone())
                };
                let ephemerals: Vec<Path> = self.znodes.iter().filter_map(owned).collect();
                return ephemerals.iter().flat_map(|path| self.delete(zxid, path)).collect();
            }
            Change::Create { path, data, owner } => {
                let znode = Znode {
                    data: data.clone(),
                    modified: zxid,
                    children_modified: zxid,
                    owner: *owner,
                    ..Znode::default()
                };
                self.znodes.insert(path.clone(), znode);
                let parent = parent(path);
                if let Some(znode) = self.znodes.get_mut(parent) {
                    znode.children_created += 1;
                    znode.children_modified = zxid;
                }
                return with_parent(EventKind::Created, path, zxid);
            }
            Change::Delete(path) => return self.delete(zxid, path),
            Change::SetData { path, data, version } => {
                if let Some(znode) = self.znodes.get_mut(path) {
                    (znode.data, znode.version) = (data.clone(), *version);
                    znode.modified = zxid;
                }
                return vec![WatchEvent { kind: EventKind::DataChanged, path: path.clone(), zxid }];
            }
            Change::Nothing | Change::Refused(_) => {}
        }
        Vec::new()
    }

    fn delete(&mut self, zxid: Zxid, path: &Path) -> Vec<WatchEvent> {
        self.znodes.remove(path);
        let parent = parent(path);
        if let Some(znode) = self.znodes.get_mut(parent) {
            znode.children_modified = zxid;
        }
        with_parent(EventKind::Deleted, path, zxid)
    }

    /// Whether the change that a watch waits for has happened since this transaction. `existed`
    /// tells whether the znode existed then.
    pub fn has_changed(&self, watch: &Watch, existed: bool, since: Zxid) -> bool {
        let (Watch::Data(path) | Watch::Children(path)) = watch;
        match self.znodes.get(path) {
            None => existed,
            Some(_) if !existed => true,
            Some(znode) => match watch {
                Watch::Data(_) => znode.modified > since,
                Watch::Children(_) => znode.children_modified > since,
            },
        }
    }

    /// The approximate size in a message, in bytes.
    pub fn size_bytes(&self) -> usize {
        let znodes = self.znodes.iter().map(|(path, znode)| 64 + path.len() + znode.data.len());
        znodes.sum::<usize>() + 16 * self.sessions.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::Time;

    fn session(client: usize) -> SessionId {
        SessionId { client: NodeId::from_index(client), since: Time::ZERO }
    }

    fn create(path: &str, ephemeral: bool, sequential: bool) -> Call {
        Call::Create { path: path.into(), data: "".into(), ephemeral, sequential }
    }

    /// Applies calls of two sessions, one after the other, and returns their answers.
    fn answers(calls: &[(usize, Call)]) -> (Tree, Vec<String>) {
        let mut tree = Tree::default();
        let mut answers = Vec::new();
        for (counter, (client, call)) in (1..).zip(calls) {
            let change = tree.prepare_call(session(*client), call);
            tree.apply(Zxid { epoch: 1, counter }, session(*client), &change);
            answers.push(change.answer().to_string());
        }
        (tree, answers)
    }

    #[test]
    fn each_call_changes_the_tree_or_is_refused() {
        let set =
            |path: &str, version| Call::SetData { path: path.into(), data: "1".into(), version };
        let delete = |path: &str| Call::Delete { path: path.into(), version: None };
        let (tree, answers) = answers(&[
            (1, create("/a", false, false)),
            (1, create("/a", false, false)),
            (1, create("/b/c", false, false)),
            (1, create("/a/e", true, false)),
            (1, create("/a/e/f", false, false)),
            (2, set("/a", Some(0))),
            (2, set("/a", Some(0))),
            (2, delete("/a")),
            (2, delete("/a/e")),
            (2, delete("/a")),
        ]);
        let expected = [
            "created /a",
            "refused: NodeExists",
            "refused: NoNode",
            "created /a/e",
            "refused: NoChildrenForEphemerals",
            "written, version 1",
            "refused: BadVersion",
            "refused: NotEmpty",
            "deleted",
            "deleted",
        ];
        assert_eq!(answers, expected);
        assert_eq!(tree.znodes().len(), 1);
    }

    #[test]
    fn the_end_of_a_session_deletes_its_ephemeral_znodes() {
        let (mut tree, answers) = answers(&[
            (1, create("/lock-", true, true)),
            (2, create("/lock-", true, true)),
            (1, create("/kept", false, false)),
        ]);
        assert_eq!(answers[..2], ["created /lock-0000000000", "created /lock-0000000001"]);
        let zxid = Zxid { epoch: 2, counter: 1 };
        let watches = tree.apply(zxid, session(1), &Change::Close);
        assert!(watches.contains(&Watch::Data("/lock-0000000000".into())));
        let left: Vec<&str> = tree.znodes().keys().map(|path| &**path).collect();
        assert_eq!(left, ["/", "/kept", "/lock-0000000001"]);
        // The number of a deleted znode is not used again.
        let next = tree.prepare_call(session(2), &create("/lock-", true, true));
        assert_eq!(next.answer().to_string(), "created /lock-0000000003");
        let watch = Watch::Children("/".into());
        assert!(tree.has_changed(&watch, true, Zxid { epoch: 1, counter: 9 }));
        assert!(!tree.has_changed(&watch, true, zxid));
    }
}
