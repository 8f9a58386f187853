//! The processes of a member: conflicts between processes with the same unique name, and the
//! supervisor.

use super::member::PROBES;
use super::{Dot, Key, Member, Ret};
use crate::discovery::Label;
use crate::names::{self, Keys};
use crate::swim::State;
use splitbrain_core::{Context, NodeId, OpId, Outcome, Time, probe};
use xxhash_rust::xxh3::xxh3_64;

/// A process with a name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Process {
    /// Its registration.
    pub(super) dot: Dot,
    /// When it registered the name.
    since: Time,
    /// The operation that started it. `None` for children of the supervisor.
    pub(super) op: Option<OpId>,
}

/// A process has lost its name to another one.
#[deprecated(note = "members do not record their losses")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// The name.
    pub key: Key,
    /// The registration of the process that lost it.
    pub loser: Dot,
    /// The registration of the process that keeps it.
    pub winner: Dot,
}

impl Member {
    pub(super) fn start_process(
        &mut self,
        key: Key,
        op: Option<OpId>,
        cx: &mut Context<'_, Member>,
    ) {
        let (dot, delta) = self.registrations.add_since(self.replica, key.clone(), cx.now());
        self.update(delta);
        cx.note(format_args!("starts {key:?}"));
        self.processes.insert(key, Process { dot, since: cx.now(), op });
    }

    /// Ends a process and removes its registration. Other registrations of the same name stay.
    pub(super) fn end_process(
        &mut self,
        key: &Key,
        lost_to: Option<NodeId>,
        cx: &mut Context<'_, Member>,
    ) {
        let Some(Process { dot, since, op }) = self.processes.remove(key) else { return };
        let delta = self.registrations.remove(self.replica, [dot]);
        bug!(RemovesWinner
            => let delta = self.registrations.remove(self.replica, self.registrations.of(key)));
        self.update(delta);
        if let Some(id) = op {
            let ended = names::Ret::ended(since, cx.now(), lost_to);
            cx.complete(id, Outcome::Ok(Ret::Names(ended)));
        }
    }

    /// Adapts the processes to the registrations and the list of members, if one of them has
    /// changed.
    pub(super) fn reconcile(&mut self, cx: &mut Context<'_, Member>) {
        let current = |member: &Member| (member.swim.changes(), member.sync.version());
        if self.swim.is_away() || self.reconciled == current(self) {
            return;
        }
        self.remove_ended(cx);
        self.resolve_conflicts(cx);
        self.supervise(cx);
        self.reconciled = current(self);
    }

    /// Removes registrations whose processes have ended: those from before a restart of this
    /// member, and those of members that are dead or have left. If such a member was only
    /// unreachable, it restores its registrations when it can be reached again.
    fn remove_ended(&mut self, cx: &mut Context<'_, Member>) {
        let mut ended = Vec::new();
        for replica in self.registrations.replicas().filter(|replica| *replica != self.replica) {
            let is_own = replica.node == cx.id();
            bug!(KeepsGoneMembers if !is_own => continue);
            let state = self.swim.state_of(replica.node);
            // A member that SWIM does not know yet may just have joined.
            if !is_own && state.is_none_or(State::is_listed) {
                continue;
            }
            // A request to run a child stays valid, even if the member that received it is gone.
            let dots = self.registrations.by(replica);
            let dots =
                dots.filter(|(_, key)| !matches!(key, Key::Wanted(_)) || bug!(RemovesWishes));
            let before = ended.len();
            ended.extend(dots.map(|(dot, _)| *dot));
            if ended.len() == before {
                continue;
            }
            if is_own {
                probe!(cx, "a restarted member removed the registrations of its earlier process");
            } else {
                probe!(cx, "the registrations of a member that was gone were removed");
            }
        }
        if !ended.is_empty() {
            let delta = self.registrations.remove(self.replica, ended);
            self.update(delta);
        }
    }

    /// Returns the registration of another member that has a better right to the name of a process.
    /// All members use the same order, so exactly one of the processes has no such rival.
    fn stronger_rival(&self, key: &Key, process: &Process) -> Option<Dot> {
        let own = process.dot.replica.node;
        if !self.settings.newest_wins {
            return self.registrations.of(key).next().filter(|dot| dot.replica.node < own);
        }
        let (since, dot) = self.registrations.newest(key)?;
        ((since, dot.replica.node) > (process.since, own)).then_some(dot)
    }

    /// Ends processes that have lost their unique name. If other members have removed the
    /// registration of a process that stays, restores this registration.
    fn resolve_conflicts(&mut self, cx: &mut Context<'_, Member>) {
        for (key, process) in self.processes.clone() {
            let is_unique = match key {
                Key::Name(_) => self.settings.keys == Keys::Unique,
                Key::Child(_) | Key::Wanted(_) => true,
            };
            bug!(ForbidsDuplicates => let is_unique = true);
            let winner = self.stronger_rival(&key, &process).filter(|_| is_unique);
            bug!(BothLoseName if is_unique => let winner =
                self.registrations.of(&key).find(|dot| dot.replica.node != cx.id()));
            if let Some(winner) = winner {
                if let Key::Name(_) = key {
                    probe!(cx, "a process lost its name to another process");
                } else {
                    probe!(cx, "a child ended, because another member also ran it");
                }
                cx.note(format_args!("{key:?} loses its name to {}", winner.replica.node));
                self.end_process(&key, Some(winner.replica.node), cx);
            } else if !self.registrations.contains(&process.dot) && !bug!(RemovesWinner) {
                probe!(cx, "a registration was restored, because others had removed it");
                // The time stays the same. Otherwise, a winner could lose to its own loser.
                let (dot, delta) =
                    self.registrations.add_since(self.replica, key.clone(), process.since);
                self.update(delta);
                self.processes.insert(key, Process { dot, ..process });
            }
        }
    }

    /// Starts the children that no member runs, if the hash of their name assigns them to this
    /// member. Ends those that must not run any more.
    fn supervise(&mut self, cx: &mut Context<'_, Member>) {
        // Usually no child is missing, and the list is not needed.
        let members = std::cell::LazyCell::new(|| self.swim.members());
        let is_own = |child: &Label| {
            let hash = xxh3_64(child.as_str().as_bytes());
            members[(hash % members.len() as u64) as usize] == cx.id()
        };
        let missing = self.registrations.wanted().filter(|&child| {
            self.registrations.of(&Key::Child(child.clone())).next().is_none() && is_own(child)
        });
        for child in missing.cloned().collect::<Vec<Label>>() {
            self.start_process(Key::Child(child), None, cx);
        }
        let keys: Vec<Key> = self.processes.keys().cloned().collect();
        for key in keys {
            if let Key::Child(child) = &key
                && self.registrations.of(&Key::Wanted(child.clone())).next().is_none()
            {
                self.end_process(&key, None, cx);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replicated_registry::{Settings, cluster};
    use splitbrain_core::{Journal, Node as _, Purpose, Seed, SyncId};

    fn call<R>(id: usize, ms: u64, handler: impl FnOnce(&mut Context<'_, Member>) -> R) -> R {
        let (mut rng, mut sync) = (Seed(0).stream(Purpose::User(0)), SyncId(0));
        let (id, now) = (NodeId::from_index(id), Time::from_millis(ms));
        handler(&mut Context::new(id, now, &mut rng, &mut sync, &mut Vec::new(), None))
    }

    /// Two members register a name at these times, and then learn of each other. Returns which of
    /// them keep their processes.
    fn survivors(newest_wins: bool, times_ms: [u64; 2]) -> [bool; 2] {
        let configs = cluster(2, 2, Settings { newest_wins, ..Settings::default() });
        let key = Key::Name(Label::new("a").unwrap());
        let members = [0, 1].map(|id| {
            call(id, times_ms[id], |cx| {
                let mut member = Member::start(&configs[id], Journal::empty(), cx);
                member.start_process(key.clone(), None, cx);
                member
            })
        });
        [0, 1].map(|id| {
            let mut member = members[id].clone();
            member.update(members[1 - id].registrations.clone());
            call(id, 100, |cx| member.reconcile(cx));
            member.processes.contains_key(&key)
        })
    }

    /// Source: `read` in `aw_lww_map.ex` of `delta_crdt_ex` 0.6.4 returns the value with the highest
    /// timestamp, and `process_diff` in `registry_impl.ex` of Horde ends the other process.
    #[test]
    fn the_newest_process_keeps_its_name_as_in_horde() {
        assert_eq!(survivors(true, [1, 2]), [false, true]);
        assert_eq!(survivors(true, [2, 1]), [true, false]);
        assert_eq!(survivors(true, [1, 1]), [false, true]);
        assert_eq!(survivors(false, [1, 2]), [true, false], "the lowest ID wins");
    }
}
