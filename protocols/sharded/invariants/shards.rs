//! Each shard exists, is served at most once, and keeps its content.

use crate::sharded::group::{Group, Slot};
use crate::sharded::{Configuration, GroupId, Peer, Server, Shard};
use splitbrain_core::{Cluster, Invariant, NodeId, SortedMap, Violation};
use std::sync::Arc;

/// The committed state of each group.
#[derive(Clone, Debug, Default)]
struct Committed(SortedMap<GroupId, Outline>);

/// A group without the content of its shards.
#[derive(Clone, Debug, Default)]
struct Outline {
    /// The number of its commands.
    position: u64,
    /// The number of its configuration.
    configuration: u64,
    shards: Vec<Presence>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Missing,
    Frozen,
    Served,
}

impl Committed {
    /// Records the state of a server, and returns it if no server of its group was that far before.
    fn advance<'a>(
        &mut self,
        cluster: Cluster<'a, Peer>,
        touched: NodeId,
    ) -> Option<(&'a Server, &'a Group)> {
        let server = cluster.node(touched)?.server()?;
        let (group, position) = (server.machine.group()?, server.log.position());
        if self.0.get(&group.id).is_some_and(|known| known.position >= position) {
            return None;
        }
        let outline = self.0.or_default(group.id);
        (outline.position, outline.configuration) = (position, group.configuration.number);
        outline.shards.clear();
        outline.shards.extend(group.slots.iter().map(|slot| match slot {
            Slot::Absent | Slot::Awaited => Presence::Missing,
            Slot::Frozen(_) => Presence::Frozen,
            Slot::Serving(_) => Presence::Served,
        }));
        Some((server, group))
    }

    fn groups(&self) -> impl Iterator<Item = (&GroupId, &Outline)> {
        self.0.iter()
    }
}

fn served(group: &Group) -> impl Iterator<Item = (usize, &Arc<Shard>)> {
    group.slots.iter().enumerate().filter_map(|(shard, slot)| match slot {
        Slot::Serving(content) => Some((shard, content)),
        _ => None,
    })
}

/// At most one group serves a shard, and the configuration of this group makes it the owner.
#[derive(Clone, Debug, Default)]
pub struct OneOwner {
    committed: Committed,
    /// The configurations as the controller has made them. The copy of a group may be wrong.
    configurations: SortedMap<u64, Arc<Configuration>>,
}

impl Invariant<Peer> for OneOwner {
    fn property(&self) -> &'static str {
        "one-owner"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let server = cluster.node(touched).and_then(Peer::server);
        if let Some(controller) = server.and_then(|server| server.machine.controller()) {
            let new = controller.configurations.iter().skip(self.configurations.len());
            self.configurations.extend(new.map(|made| (made.number, made.clone())));
        }
        let Some((_, group)) = self.committed.advance(cluster, touched) else { return Ok(()) };
        let (id, number) = (group.id, group.configuration.number);
        // A controller can crash in the event in which it first sends a configuration.
        let configuration = self.configurations.get(&number).unwrap_or(&group.configuration);
        for (shard, _) in served(group) {
            let owner = configuration.owners[shard];
            if owner != id {
                return self.violated(format!(
                    "{id} serves shard {shard}, but its configuration {number} gives it to {owner}"
                ));
            }
            let mut others = self.committed.groups().filter(|(other, _)| **other != id);
            if let Some((other, outline)) =
                others.find(|(_, it)| it.shards[shard] == Presence::Served)
            {
                return self.violated(format!(
                    "{id} serves shard {shard} in configuration {number}, and {other} serves it in \
                     configuration {}",
                    outline.configuration
                ));
            }
        }
        Ok(())
    }
}

/// The committed state of some group contains each shard. A copy in a message or in an uncommitted
/// entry does not count, because it can be lost.
#[derive(Clone, Debug, Default)]
pub struct NoLostShard(Committed);

impl Invariant<Peer> for NoLostShard {
    fn property(&self) -> &'static str {
        "no-lost-shard"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, group)) = self.0.advance(cluster, touched) else { return Ok(()) };
        if self.0.groups().count() < server.layout.groups {
            // A group has not started yet.
            return Ok(());
        }
        for shard in 0..group.slots.len() {
            if self.0.groups().all(|(_, any)| any.shards[shard] == Presence::Missing) {
                let (id, number) = (group.id, group.configuration.number);
                return self.violated(format!(
                    "no group has shard {shard} after {id} has dropped it in configuration {number}"
                ));
            }
        }
        Ok(())
    }
}

/// A shard continues from the content with which it was last served, by this group or another. No
/// session goes back, and the values change only together with a session.
#[derive(Clone, Debug, Default)]
pub struct ShardContinuity {
    committed: Committed,
    /// The latest content of each shard, and the group that served it.
    latest: SortedMap<usize, (GroupId, Arc<Shard>)>,
}

impl Invariant<Peer> for ShardContinuity {
    fn property(&self) -> &'static str {
        "shard-continuity"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some((_, group)) = self.committed.advance(cluster, touched) else { return Ok(()) };
        for (shard, content) in served(group) {
            let is_same = |(id, latest): &(_, _)| *id == group.id && Arc::ptr_eq(latest, content);
            if !self.latest.get(&shard).is_some_and(is_same)
                && let Some((earlier, before)) =
                    self.latest.insert(shard, (group.id, content.clone()))
                && let Some(loss) = loss(&before, content)
            {
                let (id, number) = (group.id, group.configuration.number);
                return self.violated(format!(
                    "{id} serves shard {shard} in configuration {number} without {loss} that it \
                     had in {earlier} before"
                ));
            }
        }
        Ok(())
    }
}

/// Describes what the later content of a shard lacks.
fn loss(before: &Shard, after: &Shard) -> Option<String> {
    for (client, session) in &before.sessions.0 {
        if after.sessions.0.get(client).is_none_or(|later| later.sequence < session.sequence) {
            return Some(format!(
                "the record of operation {} of client {client}",
                session.sequence
            ));
        }
    }
    let has_changed = before.sessions == after.sessions && before.values != after.values;
    has_changed.then(|| format!("the values {:?}", before.values))
}
