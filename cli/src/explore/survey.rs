//! Explores many scopes with one budget of states, from the smallest upward.
//!
//! Most bugs need few operations, timers and faults. So scopes go in the order of their
//! [sizes](Ranges::size), and the cheapest goes first among those of one size. An order by cost
//! alone would spend the budget on scopes such as one server with nine crashes.
//!
//! Each scope gets only a share of the budget. A scope that needs more stays incomplete, but larger
//! scopes are still tried: the search visits short runs first, so it often finds a violation after
//! a tiny part of a scope.

use super::limits::{Limits, Ranges};
use splitbrain::explore::{Explored, ExploredScenario};
use std::collections::BTreeSet;

/// The budget suffices for this number of scopes that stay incomplete. A scope whose cluster differs
/// from that of the required scope gets half a share.
const SHARES: usize = 16;

/// The result of a scope.
#[derive(Debug)]
pub(super) struct Tried {
    pub(super) limits: Limits,
    pub(super) result: ExploredScenario,
}

impl Tried {
    pub(super) fn states(&self) -> usize {
        let (Explored::Holds { states, .. }
        | Explored::Violated { states, .. }
        | Explored::TooLarge { states, .. }) = self.result.explored;
        states
    }

    pub(super) fn is_complete(&self) -> bool {
        matches!(self.result.explored, Explored::Holds { .. })
    }

    pub(super) fn is_violated(&self) -> bool {
        matches!(self.result.explored, Explored::Violated { .. })
    }
}

/// The limits of a survey.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) ranges: Ranges,
    /// The number of states for all scopes together.
    pub(super) budget: usize,
    /// The scope that is explored even if the budget does not suffice for it.
    pub(super) required: Limits,
    /// The maximum number of states for the required scope.
    pub(super) required_states_max: usize,
}

/// A scope whose smaller neighbours were all tried. The order of the fields is the order of the
/// scopes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    size: u32,
    /// An estimate of the cost: the states of its smaller neighbours together.
    cost: usize,
    limits: Limits,
}

/// The results of many scopes.
#[derive(Debug)]
pub(super) struct Survey {
    /// The last result of each scope, in the order of their first tries.
    pub(super) tried: Vec<Tried>,
    /// The number of states of all tries.
    pub(super) states: usize,
    waiting: BTreeSet<Waiting>,
    required: Limits,
}

impl Survey {
    /// Explores scopes until one violates a property or the budget is used up. `explore` explores
    /// one scope, with a maximum number of states.
    pub(super) fn run<E>(
        request: &Request,
        mut explore: impl FnMut(Limits, usize) -> Result<ExploredScenario, E>,
    ) -> Result<Survey, E> {
        let &Request { ref ranges, budget, required, required_states_max } = request;
        let waiting = BTreeSet::from([Waiting { size: 0, cost: 0, limits: ranges.smallest() }]);
        let mut survey = Survey { tried: Vec::new(), states: 0, waiting, required };
        while let Some((limits, states_max)) = survey.choose(budget) {
            let is_new = survey.of(limits).is_none();
            if survey.record(limits, explore(limits, states_max)?).is_violated() {
                return Ok(survey);
            }
            if is_new {
                survey.add_scopes_above(limits, ranges);
            }
        }
        let is_done = |it: &Tried| it.is_complete() || it.states() > required_states_max;
        if !survey.of(required).is_some_and(is_done) {
            survey.record(required, explore(required, required_states_max)?);
        }
        Ok(survey)
    }

    /// Returns the next scope and its maximum number of states, if the budget allows another try.
    fn choose(&mut self, budget: usize) -> Option<(Limits, usize)> {
        let left = budget.checked_sub(self.states).filter(|left| *left > 0)?;
        if let Some(Waiting { limits, .. }) = self.waiting.pop_first() {
            let shares = if limits.nodes == self.required.nodes { SHARES } else { 2 * SHARES };
            return Some((limits, left.min(budget.div_ceil(shares))));
        }
        // The ranges have no more scopes, so an incomplete scope gets the rest.
        let incomplete = self.incomplete().next()?;
        (left > incomplete.states()).then_some((incomplete.limits, left))
    }

    fn record(&mut self, limits: Limits, result: ExploredScenario) -> &Tried {
        let tried = Tried { limits, result };
        self.states += tried.states();
        let position = self.tried.iter().position(|earlier| earlier.limits == limits);
        let position = position.unwrap_or(self.tried.len());
        match self.tried.get_mut(position) {
            Some(earlier) => *earlier = tried,
            None => self.tried.push(tried),
        }
        &self.tried[position]
    }

    /// Adds each larger neighbour whose smaller neighbours were all tried now.
    fn add_scopes_above(&mut self, limits: Limits, ranges: &Ranges) {
        for limits in ranges.above(limits) {
            let states = |below| self.of(below).map(Tried::states);
            if let Some(cost) = ranges.below(limits).map(states).sum() {
                self.waiting.insert(Waiting { size: ranges.size(limits), cost, limits });
            }
        }
    }

    fn of(&self, limits: Limits) -> Option<&Tried> {
        self.tried.iter().find(|tried| tried.limits == limits)
    }

    /// Returns the scope that decides the verdict: the one with a violation, or the required one.
    pub(super) fn decisive(&self) -> &Tried {
        let violated = self.tried.iter().find(|tried| tried.is_violated());
        violated.or(self.of(self.required)).expect("only a violation skips the required scope")
    }

    /// Whether a complete scope includes this one.
    fn covers(&self, limits: Limits) -> bool {
        self.tried.iter().any(|tried| tried.is_complete() && tried.limits.includes(limits))
    }

    /// Returns the scopes that had too many states and that no complete scope includes, in the order
    /// of their tries.
    pub(super) fn incomplete(&self) -> impl Iterator<Item = &Tried> {
        self.tried.iter().filter(|tried| !tried.is_violated() && !self.covers(tried.limits))
    }

    /// Returns the complete scopes that no other complete scope includes, in ascending order.
    pub(super) fn largest_complete(&self) -> Vec<&Tried> {
        let complete = || self.tried.iter().filter(|tried| tried.is_complete());
        let is_largest = |tried: &&Tried| {
            !complete().any(|it| it.limits != tried.limits && it.limits.includes(tried.limits))
        };
        let mut largest: Vec<&Tried> = complete().filter(is_largest).collect();
        largest.sort_by_key(|tried| tried.limits);
        largest
    }

    /// Returns the scope with the violation, or else the smallest scope that is not complete,
    /// preferably with the cluster of the required scope. Also returns a number of states that finds
    /// the violation, or gets further than the last try.
    pub(super) fn worth_trying(&self) -> Option<(Limits, usize)> {
        let decisive = self.decisive();
        if decisive.is_violated() {
            return Some((decisive.limits, decisive.states()));
        }
        let incomplete = self.incomplete().map(|it| (it.limits, it.states().saturating_mul(4)));
        let untried = self.waiting.iter().filter(|it| !self.covers(it.limits));
        let scopes = incomplete.chain(untried.map(|it| (it.limits, 0)));
        scopes.min_by_key(|(limits, _)| limits.nodes != self.required.nodes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain::explore::Scope;

    const REQUIRED: [u8; 5] = [3, 1, 1, 0, 0];

    /// Surveys a model in which each step in a limit triples the states. `bug` is the smallest scope
    /// with a violation, and the number of states before it. Also returns all tries.
    fn survey(
        ranges: Ranges,
        budget: usize,
        bug: Option<([u8; 5], usize)>,
    ) -> (Survey, Vec<([u8; 5], usize)>) {
        let required = REQUIRED.into();
        let request = Request { ranges, budget, required, required_states_max: 1_000_000 };
        let mut tries = Vec::new();
        let survey = Survey::run(&request, |limits, states_max| {
            tries.push((limits.numbers(), states_max));
            let states = 3_usize.pow(limits.numbers().into_iter().map(u32::from).sum());
            let explored = match bug {
                Some((scope, states)) if limits.includes(scope.into()) && states <= states_max => {
                    Explored::Violated { what: String::new(), steps: Vec::new(), states }
                }
                _ if states > states_max => Explored::TooLarge { states: states_max + 1, steps: 1 },
                _ => Explored::Holds { states, steps: 1 },
            };
            Ok::<_, ()>(ExploredScenario { operations: vec![], scope: Scope::default(), explored })
        });
        (survey.unwrap(), tries)
    }

    fn all() -> Ranges {
        Ranges([1..=9, 0..=9, 1..=9, 0..=9, 0..=9])
    }

    #[test]
    fn scopes_go_from_the_smallest_upward_within_the_budget() {
        let (survey, tries) = survey(all(), 20_000, None);
        assert_eq!(tries[0].0, [1, 0, 1, 0, 0]);
        assert!(tries.iter().map(|(limits, _)| all().size((*limits).into())).is_sorted());
        assert!((20_000..=20_001).contains(&survey.states), "{}", survey.states);
        for one_limit in [[3, 2, 1, 0, 0], [3, 0, 3, 0, 0], [3, 0, 1, 2, 0], [3, 0, 1, 0, 2]] {
            assert!(survey.of(one_limit.into()).unwrap().is_complete(), "{one_limit:?}");
        }
        let largest = survey.largest_complete();
        for tried in survey.tried.iter().filter(|tried| tried.is_complete()) {
            let including = largest.iter().filter(|it| it.limits.includes(tried.limits));
            let is_listed = largest.iter().any(|it| it.limits == tried.limits);
            assert!(matches!((including.count(), is_listed), (1, true) | (1.., false)));
        }
        let (next, _) = survey.worth_trying().unwrap();
        assert_eq!(next.nodes, 3);
        assert!(!survey.of(next).is_some_and(Tried::is_complete));
    }

    #[test]
    fn a_short_violation_is_found_above_an_incomplete_scope_and_ends_the_survey() {
        let bug = [3, 0, 2, 1, 0];
        let (survey, tries) =
            survey(Ranges([3..=3, 0..=9, 1..=9, 0..=9, 0..=9]), 1_600, Some((bug, 90)));
        assert!(!survey.of([3, 0, 2, 0, 0].into()).unwrap().is_complete());
        assert_eq!(tries.last().unwrap().0, bug);
        assert_eq!(survey.worth_trying(), Some((bug.into(), 90)));
    }

    #[test]
    fn the_required_scope_is_explored_with_any_budget() {
        for budget in [1, 100, 3_000] {
            let (survey, _) = survey(all(), budget, None);
            assert_eq!(survey.decisive().limits, REQUIRED.into());
            assert!(survey.decisive().is_complete(), "{budget}");
            let (next, _) = survey.worth_trying().unwrap();
            assert!(!survey.decisive().limits.includes(next), "{budget}: {next:?}");
        }
        let (survey, _) = survey(all(), 1, Some((REQUIRED, 200)));
        assert!(survey.decisive().is_violated());
    }

    #[test]
    fn incomplete_scopes_get_the_rest_of_the_budget() {
        let (survey, tries) = survey(Ranges([3..=3, 1..=1, 1..=3, 0..=0, 0..=0]), 8_000, None);
        let timers: Vec<u8> = tries.iter().map(|(limits, _)| limits[2]).collect();
        assert_eq!(timers, [1, 2, 3, 2, 3]);
        assert_eq!(survey.worth_trying(), None);
    }
}
