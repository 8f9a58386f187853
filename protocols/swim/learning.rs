//! How a member reacts to updates (section 4.2 of the paper).

use super::node::{Entry, PROBES};
use super::{Member, State, Timer, Update};
use splitbrain_core::{Context, NodeId, probe};
use std::time::Duration;

impl Member {
    /// Learns an update, and passes it on if it is new.
    pub(super) fn learn(&mut self, update: Update, cx: &mut Context<'_, Self>) {
        let Update { member, incarnation, state, .. } = update;
        if member == self.id && !bug!(NeverRefutes) {
            self.refute(update, cx);
            return;
        }
        let Some(entry) = self.entries.get_mut(&member) else {
            // Old suspicions and deaths must not bring back a member that was forgotten.
            if state == State::Alive {
                self.add(update, cx);
            }
            return;
        };
        if state == State::Suspect && update.version() == (entry.incarnation, entry.state) {
            self.confirm(update, cx);
            return;
        }
        let is_old = update.version() <= (entry.incarnation, entry.state);
        bug!(RevivesOnOldNews if entry.state == State::Dead && state == State::Alive
            => let is_old = incarnation < entry.incarnation);
        if is_old {
            return;
        }
        if state == State::Suspect && self.config.settings.suspicion_periods == 0 {
            self.declare_dead(member, incarnation, cx);
            return;
        }
        let before = std::mem::replace(&mut entry.state, state);
        bug!(DiesInOldIncarnation if !state.is_listed() => let incarnation = entry.incarnation);
        entry.incarnation = incarnation;
        entry.since = cx.now();
        entry.suspected_by.clear();
        if before == State::Suspect && !bug!(KeepsRefutedSuspicion) {
            cx.cancel_timer(Timer::Suspicion(member));
        }
        if state == State::Suspect {
            entry.suspected_by.push(update.by);
            probe!(cx, "a member was suspected");
            let suspicion = self.config.settings.suspicion(self.group_size(), 0);
            cx.set_timer(Timer::Suspicion(member), suspicion);
        }
        if before != state {
            cx.note(format_args!("learns from {} that {member} is {state:?}", update.by));
        }
        self.changes += u64::from(before.is_listed() != state.is_listed());
        self.news.add(update);
    }

    /// Adds a member that was unknown.
    fn add(&mut self, update: Update, cx: &mut Context<'_, Self>) {
        let Update { member, incarnation, state, .. } = update;
        cx.note(format_args!("learns that {member} is a member"));
        let entry = Entry { incarnation, state, since: cx.now(), suspected_by: Vec::new() };
        self.entries.insert(member, entry);
        // A random position: otherwise, all members would ping a new one at the same time.
        let position = cx.rng().index(self.ping_order.len() + 1);
        self.ping_order.insert(position, member);
        self.next_ping += usize::from(position < self.next_ping);
        self.changes += 1;
        self.news.add(update);
    }

    /// Declares a member dead and tells the others.
    pub(super) fn declare_dead(
        &mut self,
        member: NodeId,
        incarnation: u32,
        cx: &mut Context<'_, Self>,
    ) {
        self.deaths_declared += 1;
        self.learn(Update { member, incarnation, state: State::Dead, by: self.id }, cx);
    }

    /// Refutes what others say about this member, if it is not true. A higher incarnation number
    /// replaces all earlier statements, and only this member may choose it.
    fn refute(&mut self, update: Update, cx: &mut Context<'_, Self>) {
        if update.version() <= (self.incarnation, State::Alive) {
            return;
        }
        bug!(StaysGone if update.state == State::Left => return);
        bug!(IgnoresEarlierProcess if update.state == State::Alive => return);
        match update.state {
            State::Suspect => probe!(cx, "a member refuted a suspicion"),
            State::Dead => probe!(cx, "a member refuted its death"),
            // The statement is from before the last restart or return of this member.
            State::Alive | State::Left => {
                probe!(cx, "a member learned the incarnation of its earlier process");
            }
        }
        if matches!(update.state, State::Suspect | State::Dead) {
            // The member may have been too slow to answer.
            self.lose_health(1);
        }
        self.incarnation = update.incarnation + 1;
        bug!(KeepsIncarnation => self.incarnation = update.incarnation);
        cx.note(format_args!("refutes that it is {:?}", update.state));
        self.news.add(self.statement());
        // The refutation must arrive before the suspicion ends, so it does not wait for a ping.
        self.spread_news(cx);
    }

    /// With Lifeguard, shortens a suspicion that another member confirms, and passes the
    /// confirmation on.
    fn confirm(&mut self, update: Update, cx: &mut Context<'_, Self>) {
        let (settings, size) = (self.config.settings, self.group_size());
        let Some(entry) = self.entries.get_mut(&update.member) else { return };
        let is_known = entry.suspected_by.contains(&update.by);
        if !settings.lifeguard
            || is_known
            || entry.suspected_by.len() > settings.confirmations(size)
        {
            return;
        }
        probe!(cx, "a suspicion was confirmed");
        entry.suspected_by.push(update.by);
        let suspicion = settings.suspicion(size, entry.suspected_by.len() - 1);
        let rest = (entry.since + suspicion).since(cx.now());
        cx.set_timer(Timer::Suspicion(update.member), rest);
        self.news.add(update);
    }

    /// Merges the list of another member into the list of this one. If the other member considers a
    /// listed member dead, this member only suspects it. So after a partition, the members of both
    /// sides can refute that they are dead.
    pub(super) fn merge(&mut self, from: NodeId, list: Vec<Update>, cx: &mut Context<'_, Self>) {
        for mut update in list {
            if update.state == State::Dead && self.lists(update.member) {
                update = Update { state: State::Suspect, by: from, ..update };
            }
            self.learn(update, cx);
        }
    }

    /// Removes members that died or left a long time ago.
    pub(super) fn forget_dead_members(&mut self, cx: &mut Context<'_, Self>) {
        let forget = Duration::from_millis(self.config.settings.forget_ms);
        bug!(ForgetsDeadEarly => let forget = forget / 1_000);
        let now = cx.now();
        let is_old = |entry: &Entry| !entry.state.is_listed() && now.since(entry.since) > forget;
        let old: Vec<NodeId> =
            self.entries.iter().filter(|(_, entry)| is_old(entry)).map(|(&id, _)| id).collect();
        for member in old {
            probe!(cx, "a member was forgotten");
            self.entries.remove(&member);
            if let Some(position) = self.ping_order.iter().position(|&id| id == member) {
                self.ping_order.remove(position);
                self.next_ping -= usize::from(position < self.next_ping);
            }
            self.news.forget(member);
        }
    }
}
