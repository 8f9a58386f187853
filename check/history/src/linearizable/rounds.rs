//! Searches groups of operations in rounds. In each round, every undecided group gets twice as many
//! steps as before. So an easy violation in one group is found before the search gives up at a hard
//! group.

use super::explain::Refuted;
use super::machine::{Item, Machine};
use super::search::{Progress, Search};
use super::{alike, impossible, local};
use crate::Undecided;
use std::rc::Rc;

/// Number of steps per operation in the first round.
const FIRST_SLICE: u64 = 100;

/// A look for a [local] contradiction is not repeated after it has had this many steps more than the
/// first round.
const LOCAL_STEPS_MAX: u64 = 4_000_000;

/// The groups that are not decided yet.
pub(super) struct Rounds<'a, 'b> {
    /// The steps that are left for all groups.
    left: &'b mut u64,
    /// The largest number of steps that a group got in the first round. In the second round, each
    /// group gets twice this number of steps. After that, the number doubles in each round.
    slice: u64,
    undecided: Vec<Pending<'a>>,
}

/// A group, and the search for its legal order.
struct Pending<'a> {
    /// The index of the group.
    number: usize,
    /// Number of operations at the start of the group that overlap with no other. They have only
    /// one order, so the search starts after them.
    serial: usize,
    /// The operations of the search.
    items: Vec<Item>,
    /// The state before the search.
    start: u32,
    machine: Rc<dyn Machine + 'a>,
    search: Search<'a>,
    /// The steps of the search in all rounds.
    searched: u64,
    /// The steps for the last look for a [local] contradiction, or `None` if another look is useless.
    looked: Option<u64>,
}

/// The result of all rounds, with the numbers of the groups.
pub(super) enum End {
    Valid,
    Invalid(usize, Refuted),
    /// An answer is [`impossible`]: the number of operations before the search, and its ID.
    Impossible(usize, (usize, u32)),
    /// A few neighbouring operations contradict each other.
    Local(usize, local::Contradiction),
    Undecided(Vec<(usize, Undecided)>),
}

impl<'a, 'b> Rounds<'a, 'b> {
    pub(super) fn new(left: &'b mut u64) -> Self {
        Rounds { left, slice: 0, undecided: Vec::new() }
    }

    pub(super) fn spend(&mut self, steps: u64) {
        *self.left = self.left.saturating_sub(steps);
    }

    /// Runs the first round of the group with the index `number`. `serial` is the number of
    /// operations before the search. Returns the violation, if one is found.
    pub(super) fn first(
        &mut self,
        (number, serial): (usize, usize),
        machine: Rc<dyn Machine + 'a>,
        items: Vec<Item>,
        start: u32,
    ) -> Option<Refuted> {
        let slice = FIRST_SLICE * (serial + items.len()) as u64;
        let search = Search::new(&machine, &items, start);
        let (searched, looked) = (0, Some(0));
        let mut pending =
            Pending { number, serial, items, start, machine, search, searched, looked };
        self.slice = self.slice.max(slice);
        match pending.advance(slice, self.left) {
            Progress::Valid => None,
            Progress::Invalid => Some(Refuted::by(&pending.search)),
            Progress::Paused => {
                self.undecided.push(pending);
                None
            }
        }
    }

    /// Continues until all groups are decided, or until no steps are left.
    pub(super) fn finish(self) -> End {
        let Rounds { left, mut slice, mut undecided } = self;
        for Pending { number, serial, items, start, machine, .. } in &undecided {
            if let Some(id) = impossible::find(&**machine, *start, items, *left) {
                return End::Impossible(*number, (*serial, id));
            }
        }
        for pending in &mut undecided {
            if let Some(contradiction) = pending.look_locally(*left) {
                return End::Local(pending.number, contradiction);
            }
        }
        // Groups that the first round did not decide start again, with the classes of their
        // interchangeable operations.
        for Pending { items, start, machine, search, .. } in &mut undecided {
            if alike::classify(&**machine, *start, items, *left).is_some() {
                *search = Search::new(machine, items, *start);
            }
        }
        while !undecided.is_empty() && *left > 0 {
            slice *= 2;
            let mut still = Vec::new();
            for mut pending in undecided {
                match pending.advance(slice, left) {
                    Progress::Valid => {}
                    Progress::Invalid => {
                        return End::Invalid(pending.number, Refuted::by(&pending.search));
                    }
                    Progress::Paused => match pending.look_locally(*left) {
                        Some(contradiction) => return End::Local(pending.number, contradiction),
                        None => still.push(pending),
                    },
                }
            }
            undecided = still;
        }
        if undecided.is_empty() {
            return End::Valid;
        }
        End::Undecided(undecided.iter().map(Pending::progress).collect())
    }
}

impl Pending<'_> {
    /// Continues the search for at most `slice` more steps, and subtracts them from `left`.
    fn advance(&mut self, slice: u64, left: &mut u64) -> Progress {
        let before = self.search.steps();
        let progress = self.search.run(before + slice.min(*left));
        *left = left.saturating_sub(self.search.steps() - before);
        self.searched += self.search.steps() - before;
        progress
    }

    /// Looks for a [local] contradiction, if the search has taken much longer than the last look. It
    /// gets as many steps as the search has taken, so that it costs a valid history little.
    fn look_locally(&mut self, left: u64) -> Option<local::Contradiction> {
        let steps = self.searched.min(left);
        if steps <= 3 * self.looked? {
            return None;
        }
        let has_limit_left = steps < LOCAL_STEPS_MAX + FIRST_SLICE * self.items.len() as u64;
        match local::look(&*self.machine, &self.items, steps) {
            Ok(()) => self.looked = None,
            Err(local::Stop::OutOfSteps) => self.looked = has_limit_left.then_some(steps),
            Err(local::Stop::Found(contradiction)) => return Some(contradiction),
        }
        None
    }

    /// Returns the progress of the search, without the name of the group.
    fn progress(&self) -> (usize, Undecided) {
        let undecided = Undecided {
            key: None,
            linearized: self.serial + self.search.furthest() as usize,
            operations: self.serial + self.search.required() as usize,
        };
        (self.number, undecided)
    }
}
