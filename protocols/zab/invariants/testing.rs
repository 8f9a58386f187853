//! Artificial server states for the tests of the invariants.

use crate::kv;
use crate::replica::traffic::show;
use crate::replica::{Command, Index, Member};
use crate::zab::connection::Connection;
use crate::zab::server::{Follower, Leading, Phase, Role};
use crate::zab::znodes::{
    Answer, Call, Change, Client, ClientMessage, Notice, SessionId, Sessions,
};
use crate::zab::{
    Epoch, Message, Packet, Peer, QuorumMessage, Record, Server, Settings, Txn, Zxid,
};
use splitbrain_core::{
    Cluster, Context, Effect, Input, Invariant, Journal, Links, NodeId, Purpose, Seed, SortedMap,
    Status, SyncId, Time, Violation,
};
use std::sync::Arc;

/// The state of one node, and the packets of a client so far.
#[derive(Clone)]
pub(super) struct State(Option<Peer>, ClientState);

/// The packets of a client of the tree, in order. The client itself stays in its initial state, so
/// the invariants can learn nothing from it.
#[derive(Clone, Default)]
pub(super) struct ClientState(Vec<(Direction, Packet<ClientMessage>)>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Sent,
    Received,
}

/// The session of the client with this index.
pub(super) fn session(index: usize) -> SessionId {
    SessionId { client: NodeId::from_index(index), since: Time::ZERO }
}

/// A packet of the only connection between two nodes.
pub(super) fn packet<M>(message: Option<(u64, M)>) -> Packet<M> {
    Packet { opened: Time::ZERO, started: Some(Time::ZERO), received: 0, message }
}

/// The request with which the client with this index opens its session.
pub(super) fn connect(index: usize) -> ClientMessage {
    let (session, watches) = (session(index), Vec::new());
    ClientMessage::Connect { session, number: 0, is_new: true, watches, seen: Zxid::ZERO }
}

impl From<ClientState> for State {
    fn from(packets: ClientState) -> State {
        let servers = [NodeId::from_index(0)].into();
        let member = Member { servers, settings: Settings::default() };
        State(Some(Peer::Client(handle(|cx| Client::start(&member, cx)))), packets)
    }
}

/// Each function adds a packet. The zxids have epoch 1.
impl ClientState {
    pub(super) fn new(index: usize) -> ClientState {
        ClientState::default().with(Direction::Sent, connect(index))
    }

    fn with(mut self, direction: Direction, message: ClientMessage) -> ClientState {
        let earlier = self.0.iter().filter(|(each, _)| *each == direction).count() as u64;
        self.0.push((direction, packet(Some((earlier + 1, message)))));
        self
    }

    pub(super) fn called(self, number: u64, call: &Call) -> ClientState {
        self.with(Direction::Sent, ClientMessage::Call(number, call.clone()))
    }

    pub(super) fn answered(self, number: u64, counter: u64, answer: Answer) -> ClientState {
        let zxid = Zxid { epoch: 1, counter };
        self.with(Direction::Received, ClientMessage::Answer { number, zxid, answer })
    }

    pub(super) fn notified(self, notice: Notice) -> ClientState {
        self.with(Direction::Received, ClientMessage::Event(notice.into()))
    }
}

/// Shows the invariant that n1 proposes an epoch to n2, and then gets this message from n2.
pub(super) fn acknowledge(invariant: &mut dyn Invariant<Peer>, epoch: Epoch, ack: QuorumMessage) {
    for (from, message) in [(0, QuorumMessage::NewEpoch(epoch)), (1, ack)] {
        let message = &Message::Quorum(packet(Some((1, message))));
        let event = (1 - from, Input::Message { from: NodeId::from_index(from), message });
        assert_eq!(show(invariant, (&[None, None], Time::ZERO), event, &[]), Ok(()));
    }
}

/// Lets a server or client handle an event, and ignores the effects.
fn handle<R>(event: impl FnOnce(&mut Context<'_, Peer>) -> R) -> R {
    let mut rng = Seed(0).stream(Purpose::User(0));
    let (mut next_sync, mut effects) = (SyncId(0), Vec::new());
    let id = NodeId::from_index(0);
    event(&mut Context::new(id, Time::ZERO, &mut rng, &mut next_sync, &mut effects, None))
}

impl State {
    pub(super) fn down() -> State {
        State(None, ClientState::default())
    }

    pub(super) fn peer(self) -> Option<Peer> {
        self.0
    }

    pub(super) fn new() -> State {
        let member = Member { servers: [].into(), settings: Settings::default() };
        let journal = Journal::from_records(vec![Record::AcceptedEpoch(0)]);
        State(
            Some(Peer::Server(handle(|cx| Server::start(&member, journal, cx)))),
            ClientState::default(),
        )
    }

    fn change(mut self, change: impl FnOnce(&mut Server)) -> State {
        let Some(Peer::Server(server)) = &mut self.0 else {
            unreachable!("the node is a server");
        };
        change(server);
        self
    }

    pub(super) fn epochs(self, accepted: Epoch, current: Epoch) -> State {
        self.change(|server| (server.accepted_epoch, server.current_epoch) = (accepted, current))
    }

    /// Accepts a transaction that writes this value.
    pub(super) fn accepted(self, epoch: Epoch, counter: u64, value: &str) -> State {
        let command = Command::Own { op: kv::Op::put("x", value) };
        let txn = Arc::new(Txn::Store(command));
        self.change(|server| server.history.push(Zxid { epoch, counter }, txn))
    }

    /// Opens the session of client 1 at server 0, with transaction 0.1.
    pub(super) fn connected(self) -> State {
        self.change_tree(0, 1, &Change::Connect(NodeId::from_index(0)))
    }

    /// Accepts a change of the tree, by the session of client 1.
    pub(super) fn change_tree(self, epoch: Epoch, counter: u64, change: &Change) -> State {
        let txn = Txn::Znodes { session: session(1), number: counter, change: change.clone() };
        self.change(|server| server.history.push(Zxid { epoch, counter }, Arc::new(txn)))
    }

    /// Accepts the change that request `number` of client 1 has caused.
    pub(super) fn request(self, counter: u64, number: u64, change: &Change) -> State {
        let txn = Txn::Znodes { session: session(1), number, change: change.clone() };
        self.change(|server| server.history.push(Zxid { epoch: 1, counter }, Arc::new(txn)))
    }

    /// Accepts a change of the data of the root.
    pub(super) fn set_root(self, epoch: Epoch, version: u64, data: &str) -> State {
        let change = Change::SetData { path: "/".into(), data: data.into(), version };
        self.change_tree(epoch, version, &change)
    }

    /// Delivers all accepted transactions.
    pub(super) fn delivered(self) -> State {
        self.change(|server| handle(|cx| server.deliver(server.history.last(), cx)))
    }

    /// Claims to have delivered one transaction, but has not applied it.
    pub(super) fn skipped_to(self, epoch: Epoch, counter: u64) -> State {
        self.change(|server| {
            (server.delivered, server.applied) = (Zxid { epoch, counter }, Index(1));
        })
    }

    /// Leads in this epoch.
    pub(super) fn leader(self, epoch: Epoch) -> State {
        self.epochs(epoch, epoch).change(|server| {
            server.role = Role::Leading(Leading {
                phase: Phase::Broadcast,
                since: Time::ZERO,
                epoch: Some(epoch),
                followers: SortedMap::new(),
                own_ack: None,
                sessions: Sessions::of(server.tree.clone()),
            });
        })
    }

    /// Adds a follower that has acknowledged the epoch and the history.
    pub(super) fn followed_by(self, index: usize, heard_at: Time) -> State {
        self.change(|server| {
            let Role::Leading(leading) = &mut server.role else {
                unreachable!("the server leads");
            };
            let mut follower = Follower::connected(Connection::open(heard_at));
            (follower.has_accepted, follower.ack) = (true, Some(Zxid::ZERO));
            leading.followers.insert(NodeId::from_index(index), follower);
        })
    }

    /// Adds a follower that has acknowledged all transactions of this leader.
    pub(super) fn acknowledged_by(self, index: usize) -> State {
        self.followed_by(index, Time::ZERO).change(|server| {
            if let Role::Leading(leading) = &mut server.role
                && let Some(follower) = leading.followers.get_mut(&NodeId::from_index(index))
            {
                follower.ack = Some(server.history.last());
            }
        })
    }
}

/// Calls the invariant for a cluster with these servers, once for each of them.
pub(super) fn observe(
    invariant: &mut dyn Invariant<Peer>,
    states: &[&State],
) -> Result<(), Violation> {
    observe_at(invariant, states, Time::ZERO)
}

/// Calls the invariant at this time.
pub(super) fn observe_at(
    invariant: &mut dyn Invariant<Peer>,
    states: &[&State],
    now: Time,
) -> Result<(), Violation> {
    let nodes: Vec<Option<Peer>> = states.iter().map(|state| state.0.clone()).collect();
    let up = |node: &Option<Peer>| if node.is_some() { Status::Up } else { Status::Down };
    let status: Vec<Status> = nodes.iter().map(up).collect();
    let links = Links::all_connected(nodes.len());
    let cluster = Cluster::new(now, &nodes, &status, &links);
    states.iter().enumerate().try_for_each(|(index, State(_, packets))| {
        let (node, server) = (NodeId::from_index(index), NodeId::from_index(0));
        // Packets of an earlier call appear again, like duplicates in a network.
        for (direction, packet) in &packets.0 {
            let message = Message::Client(packet.clone());
            if *direction == Direction::Sent {
                invariant.on_effects(cluster, node, &[Effect::Send { to: server, message }])?;
            } else {
                invariant.on_input(
                    cluster,
                    node,
                    Input::Message { from: server, message: &message },
                );
            }
        }
        invariant.observe(cluster, node)
    })
}
