//! Finds out which members can reach each other, and since when.

use super::knowledge::in_group;
use super::sweeps::SMALL_GROUP_MAX;
use crate::swim::Member;
use splitbrain_core::{Cluster, Links, NodeId, Status, Time};
use std::time::Duration;

/// The links and processes at the last change, and the groups of members that can reach each other.
#[derive(Clone, Debug)]
pub(super) struct Groups {
    indirect_probes: usize,
    links: Links,
    /// When the links were last compared. A large group compares them only once in each sweep.
    compared_at: Time,
    /// Whether each member is running and has not left.
    joined: Vec<bool>,
    /// Time of the last change of a link or a process.
    pub(super) since: Time,
    /// The group of each running member, identified by the lowest index of its members.
    group_of: Vec<Option<usize>>,
    /// Whether the protocol guarantees anything for these links. It does not if messages pass
    /// between two groups in only one direction, or if two members of a group cannot ping each
    /// other.
    has_guarantees: bool,
}

impl Groups {
    pub(super) fn new(indirect_probes: u64) -> Groups {
        Groups {
            indirect_probes: indirect_probes as usize,
            links: Links::all_connected(0),
            compared_at: Time::ZERO,
            joined: Vec::new(),
            since: Time::ZERO,
            group_of: Vec::new(),
            has_guarantees: false,
        }
    }

    /// Updates the groups. Returns the member `touched`, if no link and no process has changed for
    /// longer than `limit`.
    pub(super) fn stable_observer<'a>(
        &mut self,
        cluster: Cluster<'a, Member>,
        touched: NodeId,
        limit: Duration,
    ) -> Option<&'a Member> {
        self.update(cluster, touched);
        cluster.node(touched).filter(|_| cluster.now.since(self.since) > limit)
    }

    /// Updates the groups after an event at the member `touched`.
    pub(super) fn update(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) {
        let joined = |id| cluster.status(id) == Status::Up && in_group(cluster, id).is_some();
        // An event changes at most one process.
        let is_same = self.joined.get(touched.index()) == Some(&joined(touched));
        let is_compared = cluster.len() > SMALL_GROUP_MAX && self.compared_at == cluster.now;
        self.compared_at = cluster.now;
        if is_same && (is_compared || self.links == *cluster.links()) {
            return;
        }
        self.links.clone_from(cluster.links());
        self.joined = (0..cluster.len()).map(NodeId::from_index).map(joined).collect();
        self.since = cluster.now;
        self.find_groups();
    }

    fn find_groups(&mut self) {
        let running: Vec<NodeId> = (0..self.joined.len())
            .filter(|&index| self.joined[index])
            .map(NodeId::from_index)
            .collect();
        let linked = |a, b| self.links.mutually_connected(a, b);
        let mut groups: Vec<Option<usize>> = vec![None; self.joined.len()];
        for &first in &running {
            if groups[first.index()].is_some() {
                continue;
            }
            groups[first.index()] = Some(first.index());
            let mut reached = vec![first];
            while let Some(member) = reached.pop() {
                for &next in &running {
                    if groups[next.index()].is_none() && linked(member, next) {
                        groups[next.index()] = Some(first.index());
                        reached.push(next);
                    }
                }
            }
        }
        self.has_guarantees = running.iter().all(|&a| {
            running.iter().filter(|&&b| a != b).all(|&b| {
                if groups[a.index()] != groups[b.index()] {
                    return !self.links.connected(a, b);
                }
                if linked(a, b) {
                    return true;
                }
                // Randomly chosen members relay the pings. In every choice, at least one relay
                // must reach both members.
                let others = running.iter().filter(|&&other| {
                    other != a && other != b && groups[other.index()] == groups[a.index()]
                });
                let (good, bad): (Vec<NodeId>, Vec<NodeId>) =
                    others.partition(|&&other| linked(a, other) && linked(other, b));
                !good.is_empty() && bad.len() < self.indirect_probes.max(1)
            })
        });
        self.group_of = groups;
    }

    /// Returns each other member, and whether it is in the group of `observer`. Returns nothing if
    /// `observer` is not running, or if the protocol guarantees nothing for the current links.
    pub(super) fn others(&self, observer: NodeId) -> impl Iterator<Item = (NodeId, bool)> + '_ {
        let group = self.group_of.get(observer.index()).copied().flatten();
        let groups = if group.is_some() && self.has_guarantees { &self.group_of[..] } else { &[] };
        let others = groups.iter().enumerate();
        let others = others.map(move |(index, other)| (NodeId::from_index(index), *other == group));
        others.filter(move |(id, _)| *id != observer)
    }
}
