//! Artificial server states for the tests of the invariants.

use crate::kv;
use crate::replica::{Command, Index, Member};
use crate::zab::connection::Connection;
use crate::zab::server::{Follower, Leading, Phase, Role};
use crate::zab::znodes::{
    Answer, Call, Change, Client, ClientConnection, SessionId, Sessions, Watch,
};
use crate::zab::{Epoch, Peer, Record, Server, Settings, Txn, Zxid};
use splitbrain_core::{
    Cluster, Context, Invariant, Journal, Links, NodeId, Purpose, Seed, SortedMap, Status, SyncId,
    Time, Violation,
};
use std::sync::Arc;

/// The state of one node.
#[derive(Clone)]
pub(super) struct State(Option<Peer>);

/// The state of a client of the tree.
#[derive(Clone)]
pub(super) struct ClientState(Client);

/// The session of the client with this index.
pub(super) fn session(index: usize) -> SessionId {
    SessionId { client: NodeId::from_index(index), since: Time::ZERO }
}

impl From<ClientState> for State {
    fn from(client: ClientState) -> State {
        State(Some(Peer::Client(client.0)))
    }
}

/// Each function adds an event. The zxids have epoch 1.
impl ClientState {
    pub(super) fn new(index: usize) -> ClientState {
        let servers = [NodeId::from_index(0)].into();
        let member = Member { servers, settings: Settings::default() };
        ClientState(handle(|cx| Client::start(&member, cx)).with_session(session(index)))
    }

    pub(super) fn called(self, number: u64, call: &Call) -> ClientState {
        ClientState(self.0.with_call(number, call.clone()))
    }

    pub(super) fn answered(mut self, number: u64, counter: u64, answer: Answer) -> ClientState {
        let zxid = Zxid { epoch: 1, counter };
        handle(|cx| self.0.on_answer(number, zxid, answer, cx));
        self
    }

    pub(super) fn notified(mut self, watch: &Watch) -> ClientState {
        self.0.on_event(watch.clone());
        self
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
        State(None)
    }

    pub(super) fn new() -> State {
        let member = Member { servers: [].into(), settings: Settings::default() };
        let journal = Journal::from_records(vec![Record::AcceptedEpoch(0)]);
        State(Some(Peer::Server(handle(|cx| Server::start(&member, journal, cx)))))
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

    /// Has received a ping of a leader.
    pub(super) fn pinged(self, at: Time) -> State {
        self.change(|server| server.reports.pinged_at = Some(at))
    }

    /// Has sent or received a report that names the session of this client.
    pub(super) fn reported(self, client: usize, at: Time) -> State {
        self.change(|server| server.reports.record(&[session(client)], at))
    }

    /// Is connected to this client.
    pub(super) fn serving(self, client: usize, heard_at: Time) -> State {
        let connection = ClientConnection::heard(session(client), heard_at);
        self.change(|server| {
            server.clients.insert(NodeId::from_index(client), connection);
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
    (0..nodes.len()).try_for_each(|index| invariant.observe(cluster, NodeId::from_index(index)))
}
