//! What each member must know of the others, according to the messages that it has received.

use crate::swim::{Content, Member, State, Update};
use splitbrain_core::{Cluster, Input, NodeId, NodeMap, SortedMap, Time};
use std::time::Duration;

/// Returns a member, unless it is down or has left. In both cases it forgets all others.
pub(super) fn in_group(cluster: Cluster<'_, Member>, id: NodeId) -> Option<&Member> {
    cluster.node(id).filter(|member| !member.is_away)
}

/// The highest incarnation number that each member has received for each other one. The numbers in
/// the member's list are no substitute, because a bug can store a wrong one.
#[derive(Clone, Debug, Default)]
pub(super) struct Heard {
    /// The number 0 is left out, which keeps the maps of a large group small.
    observers: NodeMap<SortedMap<NodeId, u32>>,
}

impl Heard {
    pub(super) fn on_input(
        &mut self,
        cluster: Cluster<'_, Member>,
        node: NodeId,
        input: Input<'_, Member>,
    ) {
        let Input::Message { from, message } = input else { return };
        let Some(observer) = in_group(cluster, node) else { return };
        let list = match &message.content {
            Content::Exchange(list) | Content::ExchangeReply(list) => &list[..],
            _ => &[],
        };
        let incarnation = message.incarnation;
        let sender = Update { member: from, incarnation, state: State::Alive, by: from };
        let heard = self.observers.or_default(node);
        for update in message.updates.iter().chain(list).chain([&sender]) {
            // Of an unknown member, only the news that it is alive counts.
            if update.incarnation > 0
                && update.member != node
                && (update.state == State::Alive || observer.entries.contains_key(&update.member))
            {
                let highest = heard.or_default(update.member);
                *highest = update.incarnation.max(*highest);
            }
        }
    }

    /// Forgets the members that `touched` has forgotten.
    pub(super) fn update(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) {
        let observer = in_group(cluster, touched);
        if let Some(heard) = self.observers.get_mut(&touched) {
            heard.retain(|id, _| observer.is_some_and(|it| it.entries.contains_key(id)));
        }
    }

    pub(super) fn of(&self, observer: NodeId, member: NodeId) -> u32 {
        self.observers.get(&observer).and_then(|heard| heard.get(&member)).copied().unwrap_or(0)
    }

    /// Returns the members of which `observer` has heard a number above 0.
    pub(super) fn by(&self, observer: NodeId) -> impl Iterator<Item = (NodeId, u32)> {
        self.observers.get(&observer).into_iter().flatten().map(|(id, heard)| (*id, *heard))
    }
}

/// The members that each member considers dead or gone.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownEnds {
    pub(super) heard: Heard,
    observers: NodeMap<Observer>,
}

#[derive(Clone, Debug, Default)]
struct Observer {
    ends: SortedMap<NodeId, End>,
    /// The observer's clock at the previous update.
    updated_at: Time,
}

/// An observer knows that an incarnation of a member has ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct End {
    pub(super) incarnation: u32,
    /// The observer has known it at least since this true time.
    pub(super) since: Time,
    /// The observer has not known it before this time of its own clock.
    not_before: Time,
}

impl KnownEnds {
    /// Handles an event at `touched`. Returns a member that `touched` lists again without news of a
    /// later incarnation.
    pub(super) fn update(
        &mut self,
        cluster: Cluster<'_, Member>,
        touched: NodeId,
    ) -> Option<(NodeId, End)> {
        self.heard.update(cluster, touched);
        let Some(member) = in_group(cluster, touched) else {
            self.observers.remove(&touched);
            return None;
        };
        let Observer { ends, updated_at } = self.observers.or_default(touched);
        let clock = cluster.clock(touched);
        let not_before = std::mem::replace(updated_at, clock);
        let forget = Duration::from_millis(member.config.settings.forget_ms);
        let mut revived = None;
        ends.retain(|id, end| match member.state_of(*id) {
            // The end still counts if the observer has forgotten it too early.
            None => clock.since(end.not_before) <= forget,
            Some(state) => {
                if state.is_listed() && self.heard.of(touched, *id) <= end.incarnation {
                    revived = Some((*id, *end));
                }
                !state.is_listed()
            }
        });
        for (&id, entry) in member.entries.iter().filter(|(_, entry)| !entry.state.is_listed()) {
            let incarnation = entry.incarnation.max(self.heard.of(touched, id));
            let new = End { incarnation, since: cluster.now, not_before };
            let end = ends.or_insert(id, new);
            if end.incarnation < incarnation {
                *end = new;
            }
        }
        revived
    }

    pub(super) fn of(&self, observer: NodeId, member: NodeId) -> Option<End> {
        self.observers.get(&observer)?.ends.get(&member).copied()
    }
}
