//! A simple tree of znodes, as the documentation of `ZooKeeper` describes it. It shares no code with
//! the tree of the servers, so the invariants also find mistakes in that tree.

use crate::zab::Zxid;
use crate::zab::znodes::{
    Action, Answer, Call, EventKind, MultiStep, Path, Refusal, SessionId, Tree, Watch, WatchEvent,
};
use splitbrain_core::{NodeId, SortedMap};
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
struct Node {
    data: Arc<str>,
    version: u64,
    owner: Option<SessionId>,
    /// The last transaction that has triggered the watches of its data.
    changed: Zxid,
    /// The last transaction that has triggered the watches of its children.
    children_changed: Zxid,
}

/// The tree after a transaction.
#[derive(Clone, Debug)]
pub(super) struct Model {
    nodes: SortedMap<Path, Node>,
    /// The open sessions, each with the server that its client is connected to.
    sessions: SortedMap<SessionId, NodeId>,
    /// What the latest transaction has done to the znodes, in order.
    events: Vec<WatchEvent>,
}

impl Default for Model {
    fn default() -> Model {
        Model {
            nodes: [("/".into(), Node::default())].into(),
            sessions: SortedMap::new(),
            events: Vec::new(),
        }
    }
}

impl Model {
    /// Copies the state of a server, for transactions that the invariants have not seen.
    pub(super) fn copy_of(tree: &Tree) -> Model {
        let nodes = tree.znodes().iter().map(|(path, znode)| {
            let node = Node {
                data: znode.data.clone(),
                version: znode.version,
                owner: znode.owner,
                changed: znode.modified,
                children_changed: znode.children_modified,
            };
            (path.clone(), node)
        });
        Model { nodes: nodes.collect(), sessions: tree.sessions().clone(), events: Vec::new() }
    }

    /// The state in which the next transaction begins.
    pub(super) fn next(&self) -> Model {
        Model { nodes: self.nodes.clone(), sessions: self.sessions.clone(), events: Vec::new() }
    }

    /// What the latest transaction has done to the znodes, in order.
    pub(super) fn events(&self) -> &[WatchEvent] {
        &self.events
    }

    /// Describes a znode that differs in the tree of a server.
    pub(super) fn difference(&self, tree: &Tree) -> Option<String> {
        self.nodes.keys().chain(tree.znodes().keys()).find_map(|path| {
            let read = Call::GetData { path: path.clone(), watch: false };
            let (found, expected) = (tree.read(&read), self.read(&read));
            (found != expected).then(|| format!("`{found}` at {path}, and not `{expected}`"))
        })
    }

    /// The ephemeral znodes, with their sessions.
    pub(super) fn ephemerals(&self) -> impl Iterator<Item = (&Path, SessionId)> {
        self.nodes.iter().filter_map(|(path, node)| Some((path, node.owner?)))
    }

    /// The last transaction that has triggered this watch. `None` if the znode does not exist.
    pub(super) fn last_change(&self, watch: &Watch) -> Option<Zxid> {
        match watch {
            Watch::Data(path) => self.nodes.get(path).map(|node| node.changed),
            Watch::Children(path) => self.nodes.get(path).map(|node| node.children_changed),
        }
    }

    fn children(&self, of: &str) -> Vec<Path> {
        let prefix = format!("{}/", of.trim_end_matches('/'));
        let is_child = |path: &&Path| {
            path.strip_prefix(&*prefix).is_some_and(|name| !name.is_empty() && !name.contains('/'))
        };
        self.nodes.keys().filter(is_child).cloned().collect()
    }

    /// Answers a read.
    pub(super) fn read(&self, call: &Call) -> Answer {
        match call {
            Call::GetData { path, .. } => {
                let node = self.nodes.get(path);
                Answer::Data(node.map(|node| (node.data.clone(), node.version)))
            }
            Call::GetChildren { path, .. } if self.nodes.contains_key(path) => {
                Answer::Children(self.children(path))
            }
            _ => Answer::Refused(Refusal::NoNode),
        }
    }

    /// Opens a session, or moves it to another server.
    pub(super) fn connect(&mut self, session: SessionId, server: NodeId) {
        self.sessions.insert(session, server);
    }

    /// Closes a session, and deletes its ephemeral znodes.
    pub(super) fn close(&mut self, zxid: Zxid, session: SessionId) {
        self.sessions.remove(&session);
        let owned = self.ephemerals().filter(|(_, owner)| *owner == session);
        for path in owned.map(|(path, _)| path.clone()).collect::<Vec<Path>>() {
            self.delete(zxid, &path);
        }
    }

    /// Carries out a call that is not a read. It has arrived at `server`. `created` contains the
    /// path of the znode that the servers have created, or the path of each step of a `multi`.
    pub(super) fn call(
        &mut self,
        zxid: Zxid,
        session: SessionId,
        server: NodeId,
        action: &Action,
        created: &[Path],
    ) -> Answer {
        let result = match self.sessions.get(&session) {
            None => Err(Refusal::SessionExpired),
            Some(current) if *current != server => Err(Refusal::SessionMoved),
            Some(_) => match action {
                Action::Multi(steps) => self.multi(zxid, session, steps, created),
                Action::Call(call) => self.change(zxid, session, call, created.first()),
                Action::AddWatch(_) | Action::RemoveWatch(_) => Ok(Answer::Data(None)),
            },
        };
        result.unwrap_or_else(Answer::Refused)
    }

    fn multi(
        &mut self,
        zxid: Zxid,
        session: SessionId,
        steps: &[MultiStep],
        created: &[Path],
    ) -> Result<Answer, Refusal> {
        let (mut after, mut paths) = (self.clone(), Vec::new());
        for (nth, step) in steps.iter().enumerate() {
            let mut path = step.path();
            match step {
                MultiStep::Check { version, .. } => {
                    after.node(&path, *version)?;
                }
                MultiStep::Write(
                    call @ (Call::Create { .. } | Call::Delete { .. } | Call::SetData { .. }),
                ) => {
                    // If the servers have refused the `multi`, they have chosen no numbers.
                    let chosen = created.get(nth).cloned();
                    let chosen = chosen.unwrap_or_else(|| format!("{path}?{nth}").into());
                    if let Answer::Created(new) =
                        after.change(zxid, session, call, Some(&chosen))?
                    {
                        path = new;
                    }
                }
                MultiStep::Write(_) => return Err(Refusal::NoNode),
            }
            paths.push(path);
        }
        *self = after;
        Ok(Answer::Children(paths))
    }

    fn change(
        &mut self,
        zxid: Zxid,
        session: SessionId,
        call: &Call,
        created: Option<&Path>,
    ) -> Result<Answer, Refusal> {
        match call {
            Call::Create { path, data, ephemeral, sequential } => {
                let parent = self.nodes.get(parent(path)).ok_or(Refusal::NoNode)?;
                if parent.owner.is_some() {
                    return Err(Refusal::NoChildrenForEphemerals);
                }
                let path = match created {
                    _ if !sequential => path,
                    // The servers choose the number. `sequential-nodes` is about these numbers, and
                    // forbids that the znode exists already.
                    Some(created) if created.starts_with(&**path) => created,
                    _ => return Err(Refusal::NodeExists),
                };
                if self.nodes.contains_key(path) {
                    return Err(Refusal::NodeExists);
                }
                let node = Node {
                    data: data.clone(),
                    owner: ephemeral.then_some(session),
                    changed: zxid,
                    children_changed: zxid,
                    ..Node::default()
                };
                self.nodes.insert(path.clone(), node);
                self.record(EventKind::Created, path, zxid);
                self.change_children(zxid, path);
                Ok(Answer::Created(path.clone()))
            }
            Call::Delete { path, version } => {
                self.node(path, *version)?;
                if &**path == "/" || !self.children(path).is_empty() {
                    return Err(Refusal::NotEmpty);
                }
                self.delete(zxid, path);
                Ok(Answer::Deleted)
            }
            Call::SetData { path, data, version } => {
                let node = self.node(path, *version)?;
                node.data = data.clone();
                node.version += 1;
                node.changed = zxid;
                let version = node.version;
                self.record(EventKind::DataChanged, path, zxid);
                Ok(Answer::Written(version))
            }
            Call::Sync | Call::GetData { .. } | Call::GetChildren { .. } => Ok(Answer::Synced),
        }
    }

    /// Returns the node if it exists and has the expected version.
    fn node(&mut self, path: &Path, version: Option<u64>) -> Result<&mut Node, Refusal> {
        let node = self.nodes.get_mut(path).ok_or(Refusal::NoNode)?;
        match version {
            Some(version) if version != node.version => Err(Refusal::BadVersion),
            _ => Ok(node),
        }
    }

    fn delete(&mut self, zxid: Zxid, path: &Path) {
        self.nodes.remove(path);
        self.record(EventKind::Deleted, path, zxid);
        self.change_children(zxid, path);
    }

    /// Records that the children of the parent have changed.
    fn change_children(&mut self, zxid: Zxid, child: &Path) {
        if let Some(parent) = self.nodes.get_mut(parent(child)) {
            parent.children_changed = zxid;
        }
        self.record(EventKind::ChildrenChanged, parent(child), zxid);
    }

    fn record(&mut self, kind: EventKind, path: &str, zxid: Zxid) {
        self.events.push(WatchEvent { kind, path: path.into(), zxid });
    }
}

fn parent(path: &str) -> &str {
    match path.rfind('/') {
        Some(0) | None => "/",
        Some(end) => &path[..end],
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::session;
    use super::*;

    /// Checks the model against the rules in the programmer's guide of `ZooKeeper`.
    #[test]
    fn calls_follow_the_documentation() {
        let (server, other) = (NodeId::from_index(0), NodeId::from_index(1));
        let mut model = Model::default();
        model.connect(session(1), server);
        model.connect(session(2), server);
        let mut counter = 0;
        let mut check = |client: usize, at: NodeId, call: Call, expected: &str| {
            counter += 1;
            let (zxid, session) = (Zxid { epoch: 1, counter }, session(client));
            let created = expected.strip_prefix("created ").map(Path::from);
            let answer = model.call(zxid, session, at, &Action::from(&call), created.as_slice());
            assert_eq!(answer.to_string(), expected, "{call:?}");
        };
        let create = |path: &str, ephemeral, sequential| Call::Create {
            path: path.into(),
            data: "".into(),
            ephemeral,
            sequential,
        };
        let set = |version| Call::SetData { path: "/a".into(), data: "1".into(), version };
        let delete = |path: &str, version| Call::Delete { path: path.into(), version };
        for (client, at, call, expected) in [
            (1, server, create("/a", false, false), "created /a"),
            (2, server, create("/a", false, false), "refused: NodeExists"),
            (1, server, create("/b/c", false, false), "refused: NoNode"),
            (1, server, create("/a/e-", true, true), "created /a/e-0000000000"),
            (2, server, create("/a/e-", true, true), "created /a/e-0000000001"),
            (
                2,
                server,
                create("/a/e-0000000001/f", false, false),
                "refused: NoChildrenForEphemerals",
            ),
            (1, server, set(Some(0)), "written, version 1"),
            (1, server, set(Some(0)), "refused: BadVersion"),
            (1, server, set(None), "written, version 2"),
            (1, server, delete("/a", Some(1)), "refused: BadVersion"),
            (1, server, delete("/a", None), "refused: NotEmpty"),
            (1, other, set(None), "refused: SessionMoved"),
            (3, server, set(None), "refused: SessionExpired"),
        ] {
            check(client, at, call, expected);
        }
        let watch = Watch::Children("/a".into());
        let before = model.last_change(&watch);
        model.close(Zxid { epoch: 2, counter: 1 }, session(1));
        assert!(model.last_change(&watch) > before);
        let left: Vec<&str> = model.ephemerals().map(|(path, _)| &**path).collect();
        assert_eq!(left, ["/a/e-0000000001"]);
    }
}
