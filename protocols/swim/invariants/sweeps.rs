//! Checks the invariants less often in large groups, to save time.

use super::knowledge::in_group;
use crate::swim::{Member, Settings};
use splitbrain_core::{Cluster, Effect, Input, Invariant, NodeId, Status, Time, Violation};
use std::time::Duration;

/// Up to this number of members, the invariants examine every event.
pub(in crate::swim) const SMALL_GROUP_MAX: usize = 99;
/// The number of protocol periods between two examinations of a larger group.
const PERIODS: u64 = 5;

/// An invariant reads the whole list of a member at each event, which is too slow in a large group.
/// There, this wrapper checks all members every five periods: a *sweep*. Between sweeps, it checks
/// a member only when this member stops, starts, refutes a statement or forgets another member. So
/// it can miss a violation that lasts less than five periods.
#[derive(Clone, Debug)]
pub(super) struct InSweeps<I> {
    inner: I,
    interval: Duration,
    swept_at: Time,
    /// For each member after its latest event: its process, and the length of its list.
    seen: Vec<(Process, usize)>,
}

/// The status of a member, and if it is in the group, its incarnation number.
type Process = (Status, Option<u32>);

impl<I: Invariant<Member> + 'static> InSweeps<I> {
    pub(super) fn wrap(inner: I, settings: &Settings) -> Box<dyn Invariant<Member>> {
        let interval = Duration::from_millis(PERIODS * settings.period_ms);
        Box::new(InSweeps { inner, interval, swept_at: Time::ZERO, seen: Vec::new() })
    }
}

impl<I: Invariant<Member>> Invariant<Member> for InSweeps<I> {
    fn property(&self) -> &'static str {
        self.inner.property()
    }

    fn reads_traffic(&self) -> bool {
        self.inner.reads_traffic()
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        self.inner.on_input(cluster, node, input);
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Member>,
        node: NodeId,
        effects: &[Effect<Member>],
    ) -> Result<(), Violation> {
        self.inner.on_effects(cluster, node, effects)
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        if cluster.len() <= SMALL_GROUP_MAX {
            return self.inner.observe(cluster, touched);
        }
        self.seen.resize(cluster.len(), ((Status::Up, Some(0)), 0));
        let member = in_group(cluster, touched);
        let process = (cluster.status(touched), member.map(Member::incarnation));
        let known = member.map_or(0, Member::group_size);
        let before = std::mem::replace(&mut self.seen[touched.index()], (process, known));
        if process != before.0 || known < before.1 {
            self.inner.observe(cluster, touched)?;
        }
        if cluster.now.since(self.swept_at) < self.interval {
            return Ok(());
        }
        self.swept_at = cluster.now;
        cluster.running().try_for_each(|(id, _)| self.inner.observe(cluster, id))
    }
}
