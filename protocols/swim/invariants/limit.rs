//! The time limit of an invariant.

use crate::swim::Settings;
use std::time::Duration;

/// A limit that depends on the size of the group. It is computed once, because its logarithms cost
/// more than the check of an event.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limit {
    settings: Settings,
    formula: fn(&Settings, usize) -> Duration,
    /// The size of the group, and the result for it.
    known: Option<(usize, Duration)>,
}

impl Limit {
    pub(super) fn new(settings: &Settings, formula: fn(&Settings, usize) -> Duration) -> Limit {
        Limit { settings: *settings, formula, known: None }
    }

    /// Returns the limit for a group with this many members.
    #[inline]
    pub(super) fn of(&mut self, members: usize) -> Duration {
        match self.known {
            Some((known, limit)) if known == members => limit,
            _ => self.known.insert((members, (self.formula)(&self.settings, members))).1,
        }
    }
}
