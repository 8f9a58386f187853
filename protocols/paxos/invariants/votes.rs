//! The answers of all acceptors: what they have accepted and promised.

use super::server;
use crate::paxos::{Ballot, Peer, Server, Slot};
use crate::replica::Command;
use crate::replica::model::is_majority;
use splitbrain_core::{Cluster, NodeId, NodeMap, SortedMap, SortedSet};
use std::sync::Arc;

/// A proposal, with the acceptors that have durably accepted it.
#[derive(Clone, Debug)]
pub(super) struct Accepted {
    pub(super) command: Arc<Command>,
    pub(super) acceptors: SortedSet<NodeId>,
    /// Acceptors that crashed while they wrote this proposal. They may have answered just before
    /// the crash.
    uncertain: SortedSet<NodeId>,
}

impl Accepted {
    fn new(command: Arc<Command>) -> Accepted {
        Accepted { command, acceptors: SortedSet::new(), uncertain: SortedSet::new() }
    }
}

/// What an acceptor has answered so far. This stays true while it is down.
#[derive(Clone, Debug, Default)]
struct Acceptor {
    promised: Ballot,
    /// The latest promise. It may not be durable yet, and the acceptor may not have sent it yet.
    written: Ballot,
    /// The proposals that it has accepted, but not answered yet.
    waiting: Vec<((Slot, Ballot), Arc<Command>)>,
    /// The slots up to here need not be read again. Zero after a restart.
    read_up_to: Slot,
    /// The proposals that were read at the latest event, in ascending order. An acceptor that has
    /// missed a command can have hundreds of them.
    read: Vec<(Slot, Ballot)>,
}

/// The answers of all acceptors.
#[derive(Clone, Debug, Default)]
pub(super) struct Votes {
    events: u64,
    acceptors: NodeMap<Acceptor>,
    proposals: SortedMap<(Slot, Ballot), Accepted>,
}

/// The number of events after which old proposals are removed.
const EVENTS_BETWEEN_CLEANUPS: u64 = 1000;

impl Votes {
    /// Reads the state of a server after an event. Returns the proposals that it has accepted since
    /// the last call.
    pub(super) fn read(&mut self, cluster: Cluster<'_, Peer>, id: NodeId) -> Vec<(Slot, Ballot)> {
        self.events += 1;
        if self.events.is_multiple_of(EVENTS_BETWEEN_CLEANUPS) {
            self.clean_up(cluster);
        }
        let acceptor = self.acceptors.or_default(id);
        let Some(server) = server(&cluster, id) else {
            acceptor.read_up_to = Slot::ZERO;
            acceptor.read.clear();
            acceptor.promised = acceptor.promised.max(acceptor.written);
            for (key, command) in std::mem::take(&mut acceptor.waiting) {
                let accepted = self.proposals.or_insert_with(key, || Accepted::new(command));
                accepted.uncertain.insert(id);
            }
            return Vec::new();
        };
        acceptor.promised = acceptor.promised.max(server.answered());
        acceptor.written = server.promised();
        let first = acceptor.read_up_to.next();
        acceptor.read_up_to = server.chosen();
        let mut read = acceptor.read.iter().peekable();
        for (slot, proposal) in server.log().range(first..) {
            let key = (*slot, proposal.ballot);
            while read.next_if(|read| **read < key).is_some() {}
            if read.next_if_eq(&&key).is_none()
                && !acceptor.waiting.iter().any(|(waiting, _)| *waiting == key)
            {
                acceptor.waiting.push((key, proposal.command.clone()));
            }
        }
        acceptor.read.clear();
        acceptor.read.extend(server.log().range(first..).map(|(slot, own)| (*slot, own.ballot)));
        let has_answered = |((slot, ballot), _): &mut (_, _)| !server.awaits_disk(*slot, *ballot);
        let mut new = Vec::new();
        for (key, command) in acceptor.waiting.extract_if(.., has_answered) {
            let accepted = self.proposals.or_insert_with(key, || Accepted::new(command));
            if accepted.acceptors.insert(id) {
                new.push(key);
            }
        }
        new
    }

    /// The lowest ballot in which this command may have been chosen. Uncertain acceptors count as
    /// if they had accepted it.
    pub(super) fn possibly_chosen(
        &self,
        slot: Slot,
        command: &Arc<Command>,
        servers: usize,
    ) -> Option<Ballot> {
        let proposals =
            self.proposals.range((slot, Ballot::default())..(slot.next(), Ballot::default()));
        let is_possible = |accepted: &Accepted| {
            let new = accepted.uncertain.iter().filter(|id| !accepted.acceptors.contains(*id));
            accepted.command == *command
                && is_majority(accepted.acceptors.len() + new.count(), servers)
        };
        proposals
            .filter(|(_, accepted)| is_possible(accepted))
            .map(|((_, ballot), _)| *ballot)
            .next()
    }

    pub(super) fn proposal(&self, key: (Slot, Ballot)) -> Option<&Accepted> {
        self.proposals.get(&key)
    }

    /// The proposals for a slot with a lower ballot, the highest first.
    pub(super) fn earlier(
        &self,
        (slot, ballot): (Slot, Ballot),
    ) -> impl Iterator<Item = (Ballot, &Accepted)> {
        let earlier = self.proposals.range((slot, Ballot::default())..(slot, ballot)).rev();
        earlier.map(|((_, ballot), accepted)| (*ballot, accepted))
    }

    /// The number of acceptors that have accepted this proposal, or may still do so because they
    /// have promised no higher ballot.
    pub(super) fn possible_acceptors(
        &self,
        cluster: Cluster<'_, Peer>,
        ballot: Ballot,
        accepted: &Accepted,
    ) -> usize {
        let may_accept =
            |id: NodeId| self.acceptors.get(&id).is_none_or(|acceptor| acceptor.promised <= ballot);
        let is_possible = |id: &NodeId| accepted.acceptors.contains(id) || may_accept(*id);
        servers(cluster).iter().filter(|id| is_possible(id)).count()
    }

    /// Removes the proposals for the slots whose chosen command all servers know.
    fn clean_up(&mut self, cluster: Cluster<'_, Peer>) {
        let known = servers(cluster).iter().map(|id| server(&cluster, *id).map(Server::chosen));
        // While a server is down, the minimum is `None`, and nothing is removed.
        if let Some(Some(known)) = known.min() {
            self.proposals = self.proposals.split_off(&(known.next(), Ballot::default()));
        }
    }
}

/// All servers of the cluster, including those that are down.
pub(super) fn servers(cluster: Cluster<'_, Peer>) -> &[NodeId] {
    let any: Option<&Server> = cluster.nodes().find_map(|(_, peer)| peer.server());
    any.map_or(&[], |server| &server.member.servers)
}
