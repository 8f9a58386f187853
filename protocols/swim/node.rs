//! The member: joining, leaving, exchanging lists, and the handlers.

use super::detection::{Ping, Relay};
use super::news::News;
use super::{Config, Content, Message, NoRecord, Op, ProbeId, Ret, Settings, State, Timer, Update};
use splitbrain_core::{Context, Journal, Node, NodeId, NodeMap, OpId, Outcome, Time, probe};
use std::collections::VecDeque;
use std::time::Duration;

/// Rare situations. Each of them must occur in some test run, or else its code is not tested.
pub(super) const PROBES: &[&str] = &[
    "a member answered only an indirect probe",
    "a member was suspected",
    "a member refuted a suspicion",
    "a member refuted its death",
    "a member learned the incarnation of its earlier process",
    "a suspicion was confirmed",
    "a slow member waited longer for answers",
    "a member that was considered dead answered an exchange",
    "a member was forgotten",
];

/// Number of members that get urgent news directly. They pass it on.
const URGENT_RECEIVERS: u64 = 3;

/// What a member knows about another one.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) incarnation: u32,
    pub(super) state: State,
    /// Time at which the member got this state.
    pub(super) since: Time,
    /// The members that suspect it. Empty in the other states.
    pub(super) suspected_by: Vec<NodeId>,
}

/// A member of a group that finds its members and their failures by gossip.
#[derive(Clone, Debug)]
pub struct Member {
    pub(super) id: NodeId,
    pub(super) config: Config,
    pub(super) incarnation: u32,
    /// Whether the member has left the group. It then ignores all messages.
    pub(super) is_away: bool,
    /// All other members that it knows, including dead ones.
    pub(super) entries: NodeMap<Entry>,
    /// The order in which members are pinged, and the position of the next one.
    pub(super) ping_order: Vec<NodeId>,
    pub(super) next_ping: usize,
    /// The ping of the current period.
    pub(super) ping: Option<Ping>,
    pub(super) pings_started: u64,
    /// Pings for other members that are not answered yet, oldest first.
    pub(super) relays: VecDeque<Relay>,
    /// Lifeguard's counter of bad health (see `detection.rs`). It is 0 for a healthy member.
    pub(super) health: u32,
    pub(super) news: News,
    /// When the next exchange of lists is due. `Timer::Exchange` also expires for each gossip.
    exchange_at: Time,
    /// The unreachable member that was tried last in an exchange.
    pub(super) last_tried: Option<NodeId>,
    /// Number of changes of the list of members.
    pub(super) changes: u64,
    /// Number of members that it has declared dead itself.
    pub(super) deaths_declared: u64,
    /// See [`Member::unhealthy_probes`].
    pub(super) unhealthy_probes: u64,
}

impl Member {
    /// Returns the members that are alive or suspected, in ascending order of ID. The member itself
    /// is included, unless it has left.
    pub fn members(&self) -> Vec<NodeId> {
        let listed = self.entries.iter().filter(|(_, entry)| entry.state.is_listed());
        let mut members: Vec<NodeId> = listed.map(|(id, _)| *id).collect();
        if !self.is_away {
            let position = members.partition_point(|&id| id < self.id);
            members.insert(position, self.id);
        }
        members
    }

    /// Returns the other members that are alive or suspected, in a circle: first those with a higher
    /// ID than `last`, then the rest.
    pub(crate) fn others_after(&self, last: Option<NodeId>) -> impl Iterator<Item = NodeId> {
        let higher = last.into_iter().flat_map(|last| self.entries.after(last));
        let rest = self.entries.iter().take_while(move |(id, _)| last.is_none_or(|it| **id <= it));
        higher.chain(rest).filter(|(_, entry)| entry.state.is_listed()).map(|(id, _)| *id)
    }

    /// Returns whether another member is in the list of members.
    pub fn lists(&self, id: NodeId) -> bool {
        self.state_of(id).is_some_and(State::is_listed)
    }

    /// Returns the state of another member, or `None` if it is unknown.
    pub fn state_of(&self, id: NodeId) -> Option<State> {
        self.entries.get(&id).map(|entry| entry.state)
    }

    /// Returns a number that increases whenever the list of members changes.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// Returns the incarnation number of this member.
    pub fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// Returns whether the member has left the group.
    pub fn is_away(&self) -> bool {
        self.is_away
    }

    /// Returns how many members this member has declared dead itself. Does not count deaths that it
    /// has learned from others.
    pub fn deaths_declared(&self) -> u64 {
        self.deaths_declared
    }

    /// Returns how many pings suggest that this member itself is slow or has bad links: the target
    /// has not answered, and at least one relay has not answered either. A ping without relays
    /// counts, too. Counts from the latest start or return.
    pub fn unhealthy_probes(&self) -> u64 {
        self.unhealthy_probes
    }

    /// Starts with an empty list of members, and contacts the group.
    fn join(id: NodeId, config: &Config, incarnation: u32, cx: &mut Context<'_, Self>) -> Member {
        let mut member = Member::new(id, config, incarnation, cx);
        member.news.add(member.statement());
        for &contact in config.contacts.iter().filter(|&&contact| contact != id) {
            member.send(contact, Content::Exchange(member.list()), cx);
        }
        member.start_timers(cx);
        member
    }

    /// Starts as one of the first `members` nodes, which already know each other. This saves the
    /// time in which a large group would form.
    pub fn start_in_group(config: &Config, members: usize, cx: &mut Context<'_, Self>) -> Member {
        let id = cx.id();
        let mut member = Member::new(id, config, 0, cx);
        for other in (0..members).map(NodeId::from_index).filter(|&other| other != id) {
            let (state, since) = (State::Alive, cx.now());
            let entry = Entry { incarnation: 0, state, since, suspected_by: Vec::new() };
            member.entries.insert(other, entry);
            member.ping_order.push(other);
        }
        cx.rng().shuffle(&mut member.ping_order);
        member.start_timers(cx);
        member
    }

    fn new(id: NodeId, config: &Config, incarnation: u32, cx: &Context<'_, Self>) -> Member {
        Member {
            id,
            config: config.clone(),
            incarnation,
            is_away: false,
            entries: NodeMap::new(),
            ping_order: Vec::new(),
            next_ping: 0,
            ping: None,
            pings_started: 0,
            relays: VecDeque::new(),
            health: 0,
            news: News::default(),
            exchange_at: cx.now(),
            last_tried: None,
            changes: 0,
            deaths_declared: 0,
            unhealthy_probes: 0,
        }
    }

    /// The first intervals are random, so that members which start together do not act together.
    fn start_timers(&mut self, cx: &mut Context<'_, Self>) {
        let settings = self.config.settings;
        let first = cx.rng().duration(Duration::ZERO..=Duration::from_millis(settings.period_ms));
        cx.set_timer(Timer::Period, first);
        let first = cx.rng().duration(Duration::ZERO..=settings.exchange(self.group_size()));
        self.exchange_at = cx.now() + first;
        let gossip = |ms| cx.rng().duration(Duration::ZERO..=Duration::from_millis(ms));
        let first = settings.gossip_ms.map_or(first, gossip);
        cx.set_timer(Timer::Exchange, first);
    }

    /// Contacts these members if they are not in the list. Use this for addresses that are only
    /// found while the member runs. An address that does not answer does no harm.
    pub fn contact(&mut self, addresses: &[NodeId], cx: &mut Context<'_, Self>) {
        for &address in addresses {
            if !self.is_away && address != self.id && !self.lists(address) {
                self.send(address, Content::Exchange(self.list()), cx);
            }
        }
    }

    /// Announces that the member leaves, and stops taking part. If all announcements are lost, the
    /// others notice the silence.
    pub fn leave(&mut self, cx: &mut Context<'_, Self>) {
        cx.note(format_args!("leaves the group"));
        let farewell = Update { state: State::Left, ..self.statement() };
        self.news.add(farewell);
        self.spread_news(cx);
        self.is_away = true;
    }

    /// Sends the latest updates to a few random members immediately.
    pub(super) fn spread_news(&mut self, cx: &mut Context<'_, Self>) {
        for receiver in self.random_members(URGENT_RECEIVERS, None, cx) {
            self.send(receiver, Content::News, cx);
        }
    }

    /// Returns the statement of this member about itself.
    pub(super) fn statement(&self) -> Update {
        let Member { id, incarnation, .. } = *self;
        Update { member: id, incarnation, state: State::Alive, by: id }
    }

    /// Returns statements about all members that this member knows.
    fn list(&self) -> Vec<Update> {
        let others = self.entries.iter().map(|(&member, entry)| Update {
            member,
            incarnation: entry.incarnation,
            state: entry.state,
            by: entry.suspected_by.first().copied().unwrap_or(self.id),
        });
        others.chain([self.statement()]).collect()
    }

    /// Returns the number of known members, including dead ones, for the formulas that depend on
    /// the size of the group.
    pub(super) fn group_size(&self) -> usize {
        self.entries.len() + 1
    }

    /// Sends a message with the latest updates. If this member does not consider the receiver
    /// alive, the message says so, and the receiver can refute it.
    pub(super) fn send(&mut self, to: NodeId, content: Content, cx: &mut Context<'_, Self>) {
        let settings = &self.config.settings;
        let transmissions = settings.transmissions(self.group_size());
        let mut updates = self.news.take(settings.updates_max as usize, transmissions);
        if let Some(entry) = self.entries.get(&to).filter(|entry| entry.state != State::Alive) {
            updates.retain(|update| update.member != to);
            let Entry { incarnation, state, .. } = *entry;
            updates.push(Update { member: to, incarnation, state, by: self.id });
        }
        cx.send(to, Message { incarnation: self.incarnation, updates, content });
    }

    /// Returns up to `max` random members that are alive, without `excluded`.
    pub(super) fn random_members(
        &self,
        max: u64,
        excluded: Option<NodeId>,
        cx: &mut Context<'_, Self>,
    ) -> Vec<NodeId> {
        let alive = self.entries.iter().filter(|(_, entry)| entry.state == State::Alive);
        let alive = alive.map(|(&id, _)| id).filter(|&id| Some(id) != excluded);
        let mut members: Vec<NodeId> = alive.collect();
        let max = members.len().min(max as usize);
        for position in 0..max {
            let other = position + cx.rng().index(members.len() - position);
            members.swap(position, other);
        }
        members.truncate(max);
        members
    }

    /// Gossips, and exchanges lists if this is due.
    fn on_exchange_timer(&mut self, cx: &mut Context<'_, Self>) {
        let Settings { gossip_ms, gossip_nodes, .. } = self.config.settings;
        if gossip_ms.is_some() && !self.news.is_empty() {
            for receiver in self.random_members(gossip_nodes, None, cx) {
                if !self.news.is_empty() {
                    self.send(receiver, Content::News, cx);
                }
            }
        }
        if gossip_ms.is_none() || self.exchange_at <= cx.now() {
            self.exchange(cx);
            self.exchange_at = cx.now() + self.config.settings.exchange(self.group_size());
        }
        let next = gossip_ms.map_or(self.exchange_at.since(cx.now()), Duration::from_millis);
        cx.set_timer(Timer::Exchange, next);
    }

    /// Exchanges lists with a random member and with one that seems to be unreachable. The first
    /// exchange delivers the content of lost updates. The second one reunites the two sides of a
    /// partition after it has ended.
    fn exchange(&mut self, cx: &mut Context<'_, Self>) {
        self.forget_dead_members(cx);
        let is_unreachable = |id: NodeId| match self.state_of(id) {
            None => self.config.contacts.contains(&id) && id != self.id,
            Some(state) => state == State::Dead && !bug!(ContactsOnlyLive),
        };
        let known = self.entries.keys().chain(self.config.contacts.iter()).copied();
        let unreachable = known.filter(|&id| is_unreachable(id));
        // The unreachable member with the next ID after the last one that was tried, or else the
        // lowest ID.
        let unreachable =
            unreachable.min_by_key(|&id| (self.last_tried.is_some_and(|last| id <= last), id));
        self.last_tried = unreachable.or(self.last_tried);
        let random = self.random_members(1, None, cx);
        for partner in unreachable.into_iter().chain(random) {
            self.send(partner, Content::Exchange(self.list()), cx);
        }
    }
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;
    type Record = NoRecord;
    type Op = Op;
    type Ret = Ret;
    type Config = Config;
    const PROBES: &'static [&'static str] = PROBES;

    const ROLES: &'static [&'static str] = &["member", "away"];

    /// Joins the group. After a restart, the others may know a higher incarnation number of this
    /// member. It learns the number from their answers.
    fn start(config: &Config, _: Journal<NoRecord>, cx: &mut Context<'_, Self>) -> Member {
        Member::join(cx.id(), config, 0, cx)
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Context<'_, Self>) {
        if self.is_away {
            return;
        }
        let Message { incarnation, updates, content } = message;
        self.learn(Update { member: from, incarnation, state: State::Alive, by: from }, cx);
        for update in updates {
            self.learn(update, cx);
        }
        match content {
            Content::Ping(ping) => self.send(from, Content::Ack(ping), cx),
            Content::Ack(ping) if ping.origin == self.id => self.on_ack(from, ping, cx),
            Content::Ack(ping) => {
                self.relays.retain(|relay| relay.ping != ping);
                self.send(ping.origin, Content::Ack(ping), cx);
            }
            Content::PingRequest { probe: ping, target } => self.relay(ping, target, cx),
            Content::Nack(ProbeId { number, .. }) => self.on_nack(number),
            Content::Exchange(list) => {
                self.merge(from, list, cx);
                self.send(from, Content::ExchangeReply(self.list()), cx);
            }
            Content::ExchangeReply(list) => {
                if self.state_of(from) == Some(State::Dead) {
                    probe!(cx, "a member that was considered dead answered an exchange");
                }
                self.merge(from, list, cx);
            }
            Content::News => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_, Self>) {
        match timer {
            Timer::Return => {
                cx.note(format_args!("joins the group again"));
                let incarnation = self.incarnation + 1;
                bug!(StaysGone => let incarnation = self.incarnation);
                *self = Member::join(self.id, &self.config, incarnation, cx);
            }
            // All other timers were set before the member left.
            _ if self.is_away => {}
            Timer::Period => self.on_period(cx),
            Timer::Ack => self.on_ack_timeout(cx),
            Timer::Relay => self.on_relay_timeout(cx),
            Timer::Suspicion(suspect) => self.on_suspicion_timeout(suspect, cx),
            Timer::Exchange => self.on_exchange_timer(cx),
        }
    }

    fn on_invoke(&mut self, id: OpId, op: Op, cx: &mut Context<'_, Self>) {
        let outcome = match op {
            _ if self.is_away => Outcome::Fail("the member has left"),
            Op::Members => Outcome::Ok(Ret::Members(self.members())),
            Op::Leave { lasting_ms } => {
                self.leave(cx);
                cx.set_timer(Timer::Return, Duration::from_millis(lasting_ms));
                Outcome::Ok(Ret::Left)
            }
        };
        cx.complete(id, outcome);
    }

    fn role(&self) -> &'static str {
        if self.is_away { "away" } else { "member" }
    }

    /// Counts 12 bytes for each statement.
    fn size_bytes(message: &Message) -> usize {
        let list = match &message.content {
            Content::Exchange(list) | Content::ExchangeReply(list) => list.len(),
            _ => 1,
        };
        12 * (1 + message.updates.len() + list)
    }
}
