//! Finds a contradiction between a few neighbouring operations, wherever they are in the history.
//! The usual one is a stale read.
//!
//! A search proves such a contradiction only after it has tried every order of all earlier
//! operations. But some operations [determine the state](crate::Model::state_after), whatever came
//! before them. Such an operation is an *anchor*. A *window* leads from an anchor to a later
//! operation, its *target*:
//!
//! * Writes that lie entirely between the two are *required*: each takes effect once.
//! * All other writes that can take effect between the two are *helpers*: each may take effect any
//!   number of times. Reads are left out.
//!
//! A window allows more orders than the history does. So if the target is illegal in all of them,
//! the history has no legal order.
//!
//! A write that stays open, such as one of unknown outcome, is a helper of all later windows, until
//! a target is illegal without it. It has then taken effect before this target, its *witness*.

mod explain;
mod window;

use super::machine::{Item, Machine};
use crate::Effect;
pub(super) use explain::explain;
use std::cmp::Reverse;
use window::{Anchor, Explorer, Found, Window};

/// Maximum number of steps of a window at first. The limit then grows for the undecided windows. So
/// a few hard windows do not hide an easy one that comes later.
const WINDOW_STEPS: u64 = 4_000;

/// Number of anchors that are tried for each target. The latest anchor has the fewest helpers, but
/// it can itself be a read of the old value.
const ANCHORS: usize = 3;

/// Operations that contradict each other, by their IDs.
#[derive(Clone, Debug)]
pub(super) struct Contradiction {
    anchor: u32,
    /// In order of invocation.
    required: Vec<u32>,
    target: u32,
    /// The witnesses of the open writes that took effect before the anchor.
    witnesses: Vec<u32>,
}

/// The reason why the look at the windows ends early.
pub(super) enum Stop {
    Found(Contradiction),
    OutOfSteps,
}

/// Looks at all windows, with at most `steps`. `items` must be in order of invocation.
pub(super) fn look(machine: &dyn Machine, items: &[Item], steps: u64) -> Result<(), Stop> {
    let mut finder = Finder { machine, items, explorer: Explorer::new(machine, items, steps) };
    // Most contradictions need only the latest anchor. To show that a write was needed costs as much
    // as a contradiction, and happens far more often. So only the second pass does that.
    for (anchors, finds_witnesses) in [(1, false), (ANCHORS, true)] {
        let mut undecided = finder.pass(anchors, finds_witnesses)?;
        let mut limit = WINDOW_STEPS;
        // Some windows have infinitely many states. They must leave steps for the second pass.
        while !undecided.is_empty() && limit < steps / 16 {
            limit *= 4;
            for (anchor, target) in std::mem::take(&mut undecided) {
                if !finder.decide(&anchor, target, limit, finds_witnesses)? {
                    undecided.push((anchor, target));
                }
            }
        }
        if finds_witnesses && !undecided.is_empty() {
            return Err(Stop::OutOfSteps);
        }
    }
    Ok(())
}

/// Operations are indexes in `items`.
struct Finder<'a> {
    machine: &'a dyn Machine,
    items: &'a [Item],
    explorer: Explorer<'a>,
}

impl Finder<'_> {
    /// Tries each answered operation as a target, with this number of anchors. Returns the anchors
    /// and targets of the undecided windows.
    fn pass(&mut self, count: usize, finds_witnesses: bool) -> Result<Vec<(Anchor, usize)>, Stop> {
        let items = self.items;
        let (mut open_writes, mut open_anchors) = (Vec::<usize>::new(), Vec::<Anchor>::new());
        let (mut anchors, mut undecided) = (Vec::new(), Vec::new());
        for (index, item) in items.iter().enumerate().filter(|(_, item)| item.returned.is_some()) {
            self.explorer.spend(1 + (open_anchors.len() + open_writes.len()) as u64 / 4)?;
            let has_returned = |other: usize| items[other].returned < Some(item.called);
            open_writes.retain(|write| !has_returned(*write));
            for anchor in open_anchors.extract_if(.., |anchor| has_returned(anchor.index)) {
                keep_latest(&mut anchors, anchor);
            }
            let kind = self.machine.kinds()[item.kind as usize];
            for anchor in anchors.iter().take(count).filter(|_| kind.effect == Effect::Other) {
                if !self.decide(anchor, index, WINDOW_STEPS, finds_witnesses)? {
                    undecided.push((anchor.clone(), index));
                }
            }
            if let Some(state) = self.explorer.state_after(item.kind) {
                open_anchors.push(Anchor { index, state, open: open_writes.clone() });
            }
            if !kind.is_read_only {
                open_writes.push(index);
            }
        }
        Ok(undecided)
    }

    /// Returns `false` if `limit` steps are not enough for this window.
    fn decide(
        &mut self,
        anchor: &Anchor,
        target: usize,
        limit: u64,
        finds_witnesses: bool,
    ) -> Result<bool, Stop> {
        let Some(window) = self.explorer.window(anchor, target)? else {
            return Ok(true);
        };
        let used = match self.explorer.explore(&window, None, limit)? {
            Found::Illegal => return Err(Stop::Found(self.contradiction(&window))),
            Found::GaveUp => return Ok(false),
            Found::Legal(used) => used,
        };
        let mut is_decided = true;
        for write in used.into_iter().flatten().filter(|_| finds_witnesses) {
            let has_returned =
                self.items[write].returned.is_some_and(|end| Some(end) < window.target.returned);
            if has_returned || self.explorer.has_witness(write) {
                continue;
            }
            match self.explorer.explore(&window, Some(write), limit)? {
                Found::Illegal => self.explorer.set_witness(write, target),
                Found::GaveUp => is_decided = false,
                Found::Legal(_) => {}
            }
        }
        Ok(is_decided)
    }

    fn contradiction(&self, window: &Window<'_>) -> Contradiction {
        Contradiction {
            anchor: self.items[window.anchor.index].id,
            required: window.required.iter().map(|(write, _)| self.items[*write].id).collect(),
            target: window.target.id,
            witnesses: self.explorer.witnesses_before(window.anchor),
        }
    }
}

/// Keeps the anchors that were called last, and only one for each state.
fn keep_latest(anchors: &mut Vec<Anchor>, anchor: Anchor) {
    match anchors.iter_mut().find(|other| other.state == anchor.state) {
        Some(other) if other.index < anchor.index => *other = anchor,
        Some(_) => {}
        None => anchors.push(anchor),
    }
    anchors.sort_unstable_by_key(|anchor| Reverse(anchor.index));
    anchors.truncate(ANCHORS);
}

#[cfg(test)]
mod tests;
