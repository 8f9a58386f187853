//! Tests with a chosen order of messages, for situations that random runs rarely reach.

use super::{Log, Message, Peer, Server, Settings, invariants};
use crate::replica::{self, Command, Index, Request, Settings as _, Timer};
use splitbrain_core::{
    Cluster, Context, Effect, Input, Invariant, Journal, Links, Node, NodeId, Purpose, Seed,
    Status, SyncId, Time, Violation,
};
use std::sync::Arc;

/// Three servers. A message waits until the test delivers it.
struct Network {
    nodes: Vec<Option<Peer>>,
    /// Sender, receiver and message.
    sent: Vec<(usize, usize, Message)>,
    invariants: Vec<Box<dyn Invariant<Peer>>>,
    violation: Option<Violation>,
    now_ms: u64,
}

impl Network {
    fn new() -> Network {
        let (nodes, invariants) = (vec![None; 3], invariants::all());
        let mut network =
            Network { nodes, sent: Vec::new(), invariants, violation: None, now_ms: 0 };
        (0..3).for_each(|index| network.start(index, vec![super::NewCluster]));
        network
    }

    fn step(
        &mut self,
        index: usize,
        event: impl FnOnce(&mut Option<Peer>, &mut Context<'_, Peer>),
    ) {
        let (mut rng, mut next_sync) = (Seed(0).stream(Purpose::User(0)), SyncId(0));
        self.now_ms += 1;
        let (id, now, mut effects) =
            (NodeId::from_index(index), Time::from_millis(self.now_ms), vec![]);
        let mut cx = Context::new(id, now, &mut rng, &mut next_sync, &mut effects, None);
        event(&mut self.nodes[index], &mut cx);
        for effect in effects {
            if let Effect::Send { to, message } = effect {
                self.sent.push((index, to.index(), message));
            }
        }
        let links = Links::all_connected(3);
        let cluster = Cluster::new(now, &self.nodes, &[Status::Up; 3], &links);
        let checked = self.invariants.iter_mut().try_for_each(|each| each.observe(cluster, id));
        self.violation = self.violation.take().or(checked.err());
    }

    fn start(&mut self, index: usize, records: Vec<super::NewCluster>) {
        let config = &replica::cluster(3, 0, Settings::default())[index];
        let journal = Journal::from_records(records);
        self.step(index, |node, cx| *node = Some(Peer::start(config, journal, cx)));
    }

    fn timeout(&mut self, index: usize) {
        self.step(index, |node, cx| node.as_mut().unwrap().on_timer(Timer::Election, cx));
    }

    fn receive(&mut self, from: usize, to: usize, message: Message) {
        let from = NodeId::from_index(from);
        self.step(to, |node, cx| node.as_mut().unwrap().on_message(from, message, cx));
    }

    /// Delivers the waiting messages of this kind on one link.
    fn deliver(&mut self, from: usize, to: usize, kind: &str) {
        let is_due = |(sender, receiver, message): &mut (usize, usize, Message)| {
            (*sender, *receiver) == (from, to)
                && format!("{message:?}").starts_with(&format!("{kind} "))
        };
        let due: Vec<_> = self.sent.extract_if(.., is_due).collect();
        assert!(!due.is_empty(), "no {kind} from {from} to {to}");
        for (_, _, message) in due {
            self.receive(from, to, message);
        }
    }

    fn crash_and_recover(&mut self, index: usize) {
        self.start(index, Vec::new());
        for other in (0..3).filter(|other| *other != index) {
            self.deliver(index, other, "Recovery");
            self.deliver(other, index, "RecoveryResponse");
        }
    }

    /// Changes a server in a way that the protocol would not.
    fn damage(&mut self, index: usize, change: impl FnOnce(&mut Server)) {
        self.step(index, |node, _| change(node.as_mut().unwrap().server_mut().unwrap()));
    }

    fn server(&self, index: usize) -> &Server {
        self.nodes[index].as_ref().unwrap().server().unwrap()
    }

    /// Commits a command in view 0, without server 1.
    fn commit_without_server_1(&mut self) {
        self.receive(9, 0, Message::Request(Request::Register { nonce: 7 }));
        self.deliver(0, 2, "Prepare");
        self.deliver(2, 0, "PrepareOk");
        assert_eq!(self.server(0).commit, Index(1));
    }

    /// Starts view 1 with the servers 1 and 2.
    fn change_view(&mut self) {
        self.timeout(1);
        self.deliver(1, 2, "StartViewChange");
        self.deliver(2, 1, "DoViewChange");
    }

    fn violated(&self) -> Option<&'static str> {
        self.violation.as_ref().map(|violation| violation.property)
    }
}

/// Both servers of a view change crash and recover into view 0, one after the other.
fn forget_a_view_change() -> Network {
    let mut network = Network::new();
    network.timeout(1);
    network.crash_and_recover(1);
    network.deliver(1, 2, "StartViewChange");
    network.crash_and_recover(2);
    network.commit_without_server_1();
    network
}

#[test]
fn a_vote_from_before_a_crash_does_not_count() {
    let mut network = forget_a_view_change();
    network.deliver(2, 1, "DoViewChange");
    assert!(!network.server(1).is_primary());
    assert_eq!(network.violated(), None);
}

#[test]
fn without_incarnations_such_a_vote_starts_a_view_beside_the_old_one() {
    let mut network = forget_a_view_change();
    network.damage(1, |server| server.known = super::Incarnations::default());
    network.deliver(2, 1, "DoViewChange");
    assert!(network.server(1).is_primary() && network.server(1).log.is_empty());
    assert_eq!(network.violated(), Some("views-kept"));
}

#[test]
fn a_server_that_confirms_commands_counts_although_it_claims_to_recover() {
    let mut network = Network::new();
    network.change_view();
    let mut invariant = invariants::ViewsKept::default();
    let mut show = |nodes: &[Option<Peer>], index, effects: &[Effect<Peer>]| {
        let event = (index, Input::Timer(Timer::Heartbeat));
        replica::traffic::show(&mut invariant, (nodes, Time::ZERO), event, effects)
    };
    network.start(2, Vec::new());
    assert_eq!(show(&network.nodes, 1, &[]), Ok(()));
    let message = Message::PrepareOk { view: 0, index: Index(1) };
    let what = show(&network.nodes, 2, &[Effect::Send { to: NodeId::from_index(0), message }])
        .unwrap_err();
    assert!(what.starts_with("view 1 has started, but"), "{what}");
}

#[test]
fn a_new_primary_gets_a_committed_command_from_a_voter() {
    let mut network = Network::new();
    network.commit_without_server_1();
    network.change_view();
    assert!(network.server(1).is_primary());
    assert_eq!((network.server(1).last(), network.violated()), (Index(1), None));
}

#[test]
fn a_view_without_a_committed_command_is_a_violation() {
    let mut network = Network::new();
    network.commit_without_server_1();
    network.damage(2, |server| server.log = Log::new());
    network.change_view();
    assert_eq!(network.violated(), Some("primary-completeness"));
}

#[test]
fn another_command_at_the_same_position_is_a_violation() {
    let mut network = Network::new();
    network.commit_without_server_1();
    network.damage(2, |server| server.log = vec![Arc::new(Command::Noop)]);
    network.receive(0, 2, Message::Commit { view: 0, commit: Index(1) });
    assert_eq!(network.violated(), Some("state-machine-safety"));
}

#[test]
fn errors_name_the_invalid_setting() {
    assert_eq!(Settings::default().check(3), Ok(()));
    assert!(Settings::default().check(2).unwrap_err().starts_with("cluster.servers is 2"));
    let error = Settings { heartbeat_ms: 250, ..Settings::default() }.check(3).unwrap_err();
    assert!(error.starts_with("heartbeat_ms (250) must be at most timeout_ms - 1"), "{error}");
}
