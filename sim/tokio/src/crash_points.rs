//! Crashes at points in the work of a process, for the fault `crash-at`.
//!
//! A process cannot stop in the middle of a call. So it runs to the end of its step, but nothing
//! that it does after the point has an effect: the disk ignores it, and its packets are discarded.

use crate::context::{self, Role, lock};
use crate::network;
use splitbrain::NodeId;
use splitbrain::world::CrashPoint;
use std::sync::Mutex;

#[derive(Default)]
pub(crate) struct CrashPoints(Mutex<State>);

#[derive(Default)]
struct State {
    armed: Vec<CrashPoint>,
    reached: Option<CrashPoint>,
    is_dead: bool,
}

impl CrashPoints {
    pub(crate) fn arm(&self, points: Vec<CrashPoint>) {
        lock(&self.0).armed = points;
    }

    /// The point at which the process has crashed.
    pub(crate) fn reached(&self) -> Option<CrashPoint> {
        lock(&self.0).reached.clone()
    }

    /// Keeps the destructors of a killed process from changing its disk.
    pub(crate) fn kill(&self) {
        lock(&self.0).is_dead = true;
    }

    pub(crate) fn is_dead(&self) -> bool {
        lock(&self.0).is_dead
    }

    /// Returns whether the process is dead, because of this point or an earlier one.
    pub(crate) fn reach(&self, point: CrashPoint) -> bool {
        let mut state = lock(&self.0);
        if !state.is_dead && state.armed.contains(&point) {
            (state.reached, state.is_dead) = (Some(point), true);
            if context::role() == Some(Role::Runtime) {
                network::mark_crash();
            }
        }
        state.is_dead
    }

    /// Reaches `after-send` if the process has sent data in this step. Call this only in the thread
    /// of the run.
    pub(crate) fn check_sent(&self, node: NodeId) {
        let is_armed = lock(&self.0).armed.contains(&CrashPoint::AfterSend);
        if is_armed && network::has_sent_data(node) {
            self.reach(CrashPoint::AfterSend);
        }
    }
}

/// Runs a sync of the current process, unless the process crashes first.
pub(crate) fn around_sync(sync: impl FnOnce()) {
    if let Some(context) = context::current()
        && !context.has_crashed()
        && !context.crash_points.reach(CrashPoint::BeforeSync)
    {
        sync();
        context.crash_points.reach(CrashPoint::AfterSync);
    }
}

/// Reaches the point `compaction`, because programs replace a journal with a `rename`.
pub(crate) fn after_rename() {
    if let Some(context) = context::current() {
        context.crash_points.reach(CrashPoint::Compaction);
    }
}
