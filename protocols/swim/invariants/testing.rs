//! Members for the unit tests of the invariants.

use crate::swim::{self, Content, Member, Message, Settings, State, Update};
use splitbrain_core::{
    Cluster, Context, Effect, Input, Invariant, Journal, Links, Node as _, NodeId, Purpose, Seed,
    Status, SyncId, Time, Violation,
};

/// Four members whose lists are set by a test.
pub(super) struct TestCluster {
    members: Vec<Option<Member>>,
    status: Vec<Status>,
    pub(super) links: Links,
}

pub(super) fn n(number: usize) -> NodeId {
    NodeId::from_index(number - 1)
}

fn call<R>(id: NodeId, handler: impl FnOnce(&mut Context<'_, Member>) -> R) -> R {
    let (mut rng, mut sync) = (Seed(0).stream(Purpose::User(0)), SyncId(0));
    let mut effects = Vec::new();
    handler(&mut Context::new(id, Time::ZERO, &mut rng, &mut sync, &mut effects, None))
}

impl TestCluster {
    /// Creates four members that list each other.
    pub(super) fn new() -> TestCluster {
        let configs = swim::cluster(4, 4, Settings::default());
        let start = |(index, config)| {
            let id = NodeId::from_index(index);
            Some(call(id, |cx| Member::start(config, Journal::empty(), cx)))
        };
        let members = configs.iter().enumerate().map(start).collect();
        let mut cluster =
            TestCluster { members, status: vec![Status::Up; 4], links: Links::all_connected(4) };
        for observer in 1..=4 {
            for member in (1..=4).filter(|&member| member != observer) {
                cluster.set(observer, member, 0, State::Alive);
            }
        }
        cluster
    }

    pub(super) fn set(&mut self, observer: usize, member: usize, incarnation: u32, state: State) {
        let update = Update { member: n(member), incarnation, state, by: n(member) };
        let observer_state = self.members[observer - 1].as_mut().unwrap();
        call(n(observer), |cx| observer_state.learn(update, cx));
    }

    /// Like `set`, but the invariant sees a message with the news.
    pub(super) fn tell(
        &mut self,
        invariant: &mut impl Invariant<Member>,
        observer: usize,
        member: usize,
        incarnation: u32,
        state: State,
    ) {
        let updates = vec![Update { member: n(member), incarnation, state, by: n(member) }];
        let message = &Message { incarnation: 0, updates, content: Content::News };
        self.show(invariant, 0, observer, Input::Message { from: n(member), message }, []);
        self.set(observer, member, incarnation, state);
    }

    /// Shows the invariant an input of a member, and the messages that it sends with the
    /// incarnation number 0.
    pub(super) fn show(
        &self,
        invariant: &mut impl Invariant<Member>,
        ms: u64,
        member: usize,
        input: Input<'_, Member>,
        sent: impl IntoIterator<Item = Content>,
    ) {
        let cluster = Cluster::new(Time::from_millis(ms), &self.members, &self.status, &self.links);
        let message = |content| Message { incarnation: 0, updates: Vec::new(), content };
        let send = |content| Effect::Send { to: n(4), message: message(content) };
        let effects: Vec<Effect<Member>> = sent.into_iter().map(send).collect();
        invariant.on_input(cluster, n(member), input);
        invariant.on_effects(cluster, n(member), &effects).unwrap();
    }

    pub(super) fn member(&mut self, number: usize) -> &mut Member {
        self.members[number - 1].as_mut().unwrap()
    }

    pub(super) fn crash(&mut self, number: usize) {
        self.members[number - 1] = None;
        self.status[number - 1] = Status::Down;
    }

    /// Calls the invariant for an event at every member, at each of these times.
    pub(super) fn observe(
        &self,
        invariant: &mut impl Invariant<Member>,
        times_ms: impl IntoIterator<Item = u64>,
    ) -> Result<(), Violation> {
        times_ms.into_iter().try_for_each(|ms| {
            let now = Time::from_millis(ms);
            let cluster = Cluster::new(now, &self.members, &self.status, &self.links);
            (1..=4).try_for_each(|number| invariant.observe(cluster, n(number)))
        })
    }
}
