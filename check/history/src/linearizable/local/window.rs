//! Decides whether the target of one [window](super) can be legal. Operations are indexes in the
//! list of items.

use super::Stop;
use crate::Effect;
use crate::linearizable::machine::{Item, Machine};
use crate::linearizable::transitions::steps_of;
use rustc_hash::{FxHashMap, FxHashSet};

/// Most writes of unknown outcome take effect soon or never. So this number of the latest ones are
/// tried before all others.
const RECENT: usize = 4;

/// Stands for all states that [cannot grow](crate::Model::can_grow) into one that the target
/// accepts.
const HOPELESS: u32 = u32::MAX;

#[derive(Clone)]
pub(super) struct Anchor {
    pub(super) index: usize,
    pub(super) state: u32,
    /// The answered writes that were open at its call.
    pub(super) open: Vec<usize>,
}

pub(super) struct Window<'a> {
    pub(super) anchor: &'a Anchor,
    pub(super) target: Item,
    /// Each with the bits of the required writes that must come before it.
    pub(super) required: Vec<(usize, u64)>,
    /// The answered helpers.
    helpers: Vec<usize>,
}

/// The result for a window.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Found {
    /// The target can be legal, with these helpers on the way to it.
    Legal(Used),
    Illegal,
    GaveUp,
}

/// The last helper that has determined the state, and the last other one after it.
pub(super) type Used = [Option<usize>; 2];

/// A point on the way from the anchor to the target.
#[derive(Clone, Copy)]
struct Point {
    state: u32,
    /// The bits of the required writes so far.
    done: u64,
    used: Used,
}

/// The writes of unknown outcome that change one state, apart from those that determine the state.
#[derive(Default)]
struct Changes {
    /// The number of the writes in [`Explorer::dependent`] that have been tried.
    tried: usize,
    /// Each with the next state.
    writes: Vec<(usize, u32)>,
}

/// What all windows of a history share.
pub(super) struct Explorer<'a> {
    machine: &'a dyn Machine,
    items: &'a [Item],
    /// For each kind, the state that it determines.
    after: Vec<Option<u32>>,
    /// Whether states grow, and each write builds on the state or determines it.
    only_grows: bool,
    /// All writes of unknown outcome.
    unknown: Vec<usize>,
    /// Those that determine the state, each with this state.
    determining: Vec<(usize, u32)>,
    /// All others.
    dependent: Vec<usize>,
    changes: FxHashMap<u32, Changes>,
    /// For each write, a target that is illegal without it.
    witnesses: Vec<Option<usize>>,
    steps: u64,
    steps_max: u64,
}

impl<'a> Explorer<'a> {
    pub(super) fn new(machine: &'a dyn Machine, items: &'a [Item], steps_max: u64) -> Self {
        let kinds = machine.kinds();
        let after: Vec<_> = (0..kinds.len() as u32).map(|kind| machine.state_after(kind)).collect();
        let writes = || kinds.iter().zip(&after).filter(|(kind, _)| !kind.is_read_only);
        let only_grows = writes().any(|(kind, _)| kind.effect == Effect::Builds)
            && writes().all(|(kind, after)| kind.effect == Effect::Builds || after.is_some());
        let (mut unknown, mut determining, mut dependent) = (Vec::new(), Vec::new(), Vec::new());
        for (index, item) in items.iter().enumerate() {
            if item.returned.is_none() && !kinds[item.kind as usize].is_read_only {
                unknown.push(index);
                match after[item.kind as usize] {
                    Some(state) => determining.push((index, state)),
                    None => dependent.push(index),
                }
            }
        }
        Explorer {
            machine,
            items,
            after,
            only_grows,
            unknown,
            determining,
            dependent,
            changes: FxHashMap::default(),
            witnesses: vec![None; items.len()],
            steps: 0,
            steps_max,
        }
    }

    pub(super) fn spend(&mut self, steps: u64) -> Result<(), Stop> {
        self.steps += steps;
        if self.steps > self.steps_max { Err(Stop::OutOfSteps) } else { Ok(()) }
    }

    pub(super) fn state_after(&self, kind: u32) -> Option<u32> {
        self.after[kind as usize]
    }

    pub(super) fn has_witness(&self, write: usize) -> bool {
        self.witnesses[write].is_some()
    }

    pub(super) fn set_witness(&mut self, write: usize, target: usize) {
        self.witnesses[write] = Some(target);
    }

    /// Returns the witness of a write, if it shows that the write took effect before the anchor.
    fn witness_before(&self, anchor: &Anchor, write: usize) -> Option<Item> {
        let witness = self.witnesses[write]?;
        let has_returned = self.items[witness].returned < Some(self.items[anchor.index].called);
        (has_returned || witness == anchor.index).then_some(self.items[witness])
    }

    /// Returns the IDs of the witnesses of all open writes that took effect before the anchor.
    pub(super) fn witnesses_before(&self, anchor: &Anchor) -> Vec<u32> {
        self.unknown
            .iter()
            .chain(&anchor.open)
            .filter_map(|write| self.witness_before(anchor, *write))
            .map(|witness| witness.id)
            .collect()
    }

    /// Returns `None` if there are too many required writes.
    pub(super) fn window<'w>(
        &mut self,
        anchor: &'w Anchor,
        target: usize,
    ) -> Result<Option<Window<'w>>, Stop> {
        let items = self.items;
        let helpers = anchor.open.clone();
        let mut window = Window { anchor, target: items[target], required: Vec::new(), helpers };
        let later = anchor.index + 1..items.len();
        for index in later.take_while(|index| Some(items[*index].called) < items[target].returned) {
            self.spend(1)?;
            let Item { kind, called, returned, .. } = items[index];
            let is_read_only = self.machine.kinds()[kind as usize].is_read_only;
            if index == target || returned.is_none() || is_read_only {
                continue;
            }
            if Some(called) < items[anchor.index].returned || returned > Some(items[target].called)
            {
                window.helpers.push(index);
                continue;
            }
            if window.required.len() == u64::BITS as usize - 1 {
                return Ok(None);
            }
            let earlier = window.required.iter().enumerate();
            let earlier = earlier.filter(|(_, (other, _))| items[*other].returned < Some(called));
            let earlier = earlier.fold(0, |bits, (place, _)| bits | 1 << place);
            window.required.push((index, earlier));
        }
        Ok(Some(window))
    }

    /// Looks for a way to the target that does not use the write `without`. Takes about `limit`
    /// steps at most.
    pub(super) fn explore(
        &mut self,
        window: &Window<'_>,
        without: Option<usize>,
        limit: u64,
    ) -> Result<Found, Stop> {
        // The first two tries have fewer helpers, so they can only show that the target is legal.
        let mut found = Found::Illegal;
        for (recent, limit) in [(Some(0), limit / 4), (Some(RECENT), limit / 4), (None, limit)] {
            let end = self.steps_max.min(self.steps + limit);
            found = self.search(window, recent, without, end);
            self.spend(1)?;
            if matches!(found, Found::Legal(_)) {
                break;
            }
        }
        Ok(found)
    }

    /// Uses this number of the latest writes of unknown outcome, or all of them. Gives up after the
    /// step `end`.
    fn search(
        &mut self,
        window: &Window<'_>,
        recent: Option<usize>,
        without: Option<usize>,
        end: u64,
    ) -> Found {
        let (machine, items) = (self.machine, self.items);
        let all = (1_u64 << window.required.len()) - 1;
        let is_goal = |Point { state, done, .. }| {
            done == all && state != HOPELESS && machine.is_legal(state, window.target.kind)
        };
        let is_called = |write: usize| Some(items[write].called) < window.target.returned;
        let called = self.unknown.partition_point(|write| is_called(*write));
        let state = self.unless_hopeless(window, window.anchor.state);
        let start = Point { state, done: 0, used: [None; 2] };
        if is_goal(start) {
            return Found::Legal(start.used);
        }
        let (mut stack, mut visited) = (vec![start], FxHashSet::from_iter([(state, 0)]));
        // A write that determines the state has the same effect at all points with the same bits.
        let mut determined = FxHashSet::default();
        while let Some(point) = stack.pop() {
            let mut helpers = Vec::new();
            if let Some(recent) = recent {
                for index in called.saturating_sub(recent)..called {
                    let write = self.unknown[index];
                    helpers.extend(self.step(point.state, write).map(|next| (write, next)));
                }
            } else {
                if determined.insert(point.done) {
                    helpers.extend(self.determining.iter().take_while(|one| is_called(one.0)));
                }
                let Some(changes) = self.changes(point.state, &is_called, end) else {
                    return Found::GaveUp;
                };
                helpers.extend(changes.iter().take_while(|one| is_called(one.0)));
            }
            for &write in &window.helpers {
                helpers.extend(self.step(point.state, write).map(|next| (write, next)));
            }
            helpers.retain(|(write, _)| {
                Some(*write) != without && self.witness_before(window.anchor, *write).is_none()
            });
            let after = |(write, state): (usize, u32)| match self.state_after(items[write].kind) {
                Some(_) => Point { state, used: [Some(write), None], ..point },
                None => Point { state, used: [point.used[0], Some(write)], ..point },
            };
            let mut next: Vec<Point> = helpers.into_iter().map(after).collect();
            // The stack returns the required writes first.
            self.add_required(window, point, &mut next);
            self.steps += 1 + next.len() as u64;
            for mut point in next {
                point.state = self.unless_hopeless(window, point.state);
                if visited.insert((point.state, point.done)) {
                    if is_goal(point) {
                        return Found::Legal(point.used);
                    }
                    stack.push(point);
                }
            }
            if self.steps > end {
                return Found::GaveUp;
            }
        }
        Found::Illegal
    }

    /// Adds the points after the required writes that can come next.
    fn add_required(&mut self, window: &Window<'_>, point: Point, next: &mut Vec<Point>) {
        let required = window.required.iter().enumerate().filter_map(|(place, (write, bits))| {
            let is_next = point.done & 1 << place == 0 && point.done & bits == *bits;
            is_next.then_some((*write, point.done | 1 << place))
        });
        for (write, done) in required {
            next.extend(self.step(point.state, write).map(|state| Point { state, done, ..point }));
        }
    }

    /// Returns the [`Changes`] of a state, at least for the writes that were called. Returns `None`
    /// if that takes until after the step `end`.
    fn changes(
        &mut self,
        state: u32,
        is_called: &impl Fn(usize) -> bool,
        end: u64,
    ) -> Option<&[(usize, u32)]> {
        if state == HOPELESS {
            return Some(&[]);
        }
        let mut changes = self.changes.remove(&state).unwrap_or_default();
        while let Some(&write) = self.dependent.get(changes.tried).filter(|one| is_called(**one))
            && self.steps <= end
        {
            let next = self.step(state, write).filter(|next| *next != state);
            changes.writes.extend(next.map(|next| (write, next)));
            changes.tried += 1;
        }
        let changes = self.changes.entry(state).or_insert(changes);
        (self.steps <= end).then_some(&changes.writes)
    }

    fn step(&mut self, state: u32, write: usize) -> Option<u32> {
        let kind = self.items[write].kind;
        self.steps += 1;
        if state == HOPELESS {
            return Some(self.after[kind as usize].unwrap_or(HOPELESS));
        }
        let next = self.machine.step(state, kind)?;
        self.steps += steps_of(next.heap_bytes);
        Some(next.state)
    }

    fn unless_hopeless(&self, window: &Window<'_>, state: u32) -> u32 {
        let target = window.target.kind;
        let is_hopeless = self.only_grows
            && state != HOPELESS
            && self.machine.kinds()[target as usize].is_read_only
            && !self.machine.can_grow(state, target);
        if is_hopeless { HOPELESS } else { state }
    }
}
