//! Artificial server states for the tests of the invariants.

use crate::kv;
use crate::paxos::proposer::Leader;
use crate::paxos::server::Role;
use crate::paxos::{Ballot, Message, Peer, Proposal, Record, Server, Settings, Slot};
use crate::replica::{Command, Member, Server as _, traffic};
use splitbrain_core::{
    Cluster, Context, Effect, Input, Invariant, Journal, Links, NodeId, Purpose, Seed, SortedMap,
    Status, SyncId, Time, Violation,
};
use std::collections::VecDeque;
use std::sync::Arc;

/// The state of one server.
#[derive(Clone)]
pub(super) struct State(Option<Server>);

fn ballot(round: u64) -> Ballot {
    Ballot { round, proposer: NodeId::from_index(0) }
}

impl State {
    pub(super) fn down() -> State {
        State(None)
    }

    pub(super) fn new() -> State {
        let mut rng = Seed(0).stream(Purpose::User(0));
        let (mut next_sync, mut effects) = (SyncId(0), Vec::new());
        let id = NodeId::from_index(0);
        let mut cx = Context::new(id, Time::ZERO, &mut rng, &mut next_sync, &mut effects, None);
        let member = Member { servers: [].into(), settings: Settings::default() };
        let journal = Journal::from_records(vec![Record::Promised(Ballot::default())]);
        State(Some(Server::start(&member, journal, &mut cx)))
    }

    fn change(mut self, change: impl FnOnce(&mut Server)) -> State {
        change(self.0.as_mut().expect("the server is up"));
        self
    }

    /// Answers a prepare with this ballot.
    pub(super) fn promised(self, round: u64) -> State {
        self.change(|server| {
            (server.promised, server.answered) = (ballot(round), ballot(round));
        })
    }

    /// Accepts a command that writes this value.
    pub(super) fn accepted(self, slot: u64, round: u64, value: &str) -> State {
        let command = Arc::new(Command::Own { op: kv::Op::put("x", value) });
        self.promised(round).change(|server| {
            server.log.insert(Slot(slot), Proposal { ballot: ballot(round), command });
        })
    }

    /// Applies the accepted commands up to this slot.
    pub(super) fn applied(self, slot: u64) -> State {
        self.change(|server| {
            let mut machine = server.replica.machine().clone();
            for (slot, proposal) in server.log.range(..=Slot(slot)) {
                machine.apply(*slot, &proposal.command);
            }
            server.replica.install(machine);
            server.chosen = Slot(slot);
        })
    }

    /// Claims to have applied the commands up to this slot.
    pub(super) fn skipped_to(self, slot: u64) -> State {
        self.change(|server| server.chosen = Slot(slot))
    }

    pub(super) fn leader(self, round: u64) -> State {
        self.change(|server| {
            server.role = Role::Leader(Leader {
                ballot: ballot(round),
                acceptors: VecDeque::new(),
                found_up_to: Slot::ZERO,
                since: Time::ZERO,
                answered: SortedMap::new(),
                proposed_before_heartbeat: Slot::ZERO,
            });
        })
    }

    /// Shows the invariant that this server, as the first node, sends a message.
    pub(super) fn sends(
        &self,
        invariant: &mut dyn Invariant<Peer>,
        message: Message,
    ) -> Result<(), String> {
        let (nodes, to) = ([self.0.clone().map(Peer::Server)], NodeId::from_index(1));
        let (input, effect) = (Input::Synced(SyncId(0)), Effect::SendEager { to, message });
        traffic::show(invariant, (&nodes, Time::ZERO), (0, input), &[effect])
    }
}

/// Calls the invariant for a cluster with these servers, once for each of them.
pub(super) fn observe(
    invariant: &mut dyn Invariant<Peer>,
    states: &[&State],
) -> Result<(), Violation> {
    let servers: Arc<[NodeId]> = (0..states.len()).map(NodeId::from_index).collect();
    let node = |state: &&State| {
        let mut server = state.0.clone()?;
        server.member.servers = servers.clone();
        Some(Peer::Server(server))
    };
    let nodes: Vec<Option<Peer>> = states.iter().map(node).collect();
    let up = |node: &Option<Peer>| if node.is_some() { Status::Up } else { Status::Down };
    let status: Vec<Status> = nodes.iter().map(up).collect();
    let links = Links::all_connected(nodes.len());
    let cluster = Cluster::new(Time::ZERO, &nodes, &status, &links);
    (0..nodes.len()).try_for_each(|index| invariant.observe(cluster, NodeId::from_index(index)))
}
