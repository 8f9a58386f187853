//! The choices that make up a run of the search. A new run can inherit them from an earlier one.

use crate::case::{Case, Change, LoadedCase};
use crate::nemesis::{AimedFault, FaultPlan, Strike, log_uniform};
use crate::network::derive;
use crate::scenario::{FaultSpec, OneOrMany};
use crate::span::Span;
use splitbrain_core::{Purpose, Rng, Seed};
use std::sync::Arc;

/// Each choice is a seed and not a value. So a recipe also fits if its `[draw]` values change the
/// cluster or the sources of faults.
#[derive(Clone, Debug)]
pub(super) struct Recipe {
    /// Selects the values of the `[draw]` table.
    draw: Seed,
    /// For each source of faults: decides whether it is active, its rate and the length of its
    /// faults.
    sources: Vec<Seed>,
    /// Whether the safety phase takes half of its time. Such a run reaches the checks after healing
    /// sooner, but may miss a bug that needs a long timeout to show.
    is_short: bool,
    pub(super) strikes: Vec<Strike>,
}

impl Recipe {
    /// Draws a recipe without strikes.
    pub(super) fn new(case: &dyn Case, rng: &mut Rng) -> Recipe {
        Recipe {
            draw: Seed(rng.next_u64()),
            sources: case.nemesis().iter().map(|_| Seed(rng.next_u64())).collect(),
            is_short: rng.below(4) == 0,
            strikes: Vec::new(),
        }
    }

    /// Returns a similar recipe: some choices are drawn again, and some strikes are removed.
    pub(super) fn varied(&self, case: &dyn Case, rng: &mut Rng) -> Recipe {
        let (mut varied, other) = (self.clone(), Recipe::new(case, rng));
        let mut changes = |percent| rng.below(100) < percent;
        if changes(15) {
            varied.draw = other.draw;
        }
        if changes(20) {
            varied.is_short = other.is_short;
        }
        for (source, other) in varied.sources.iter_mut().zip(other.sources) {
            if changes(20) {
                *source = other;
            }
        }
        varied.strikes.retain(|_| !changes(30));
        varied
    }

    /// Returns the scenario of a run with this recipe, and its sources of faults.
    pub(super) fn prepare(&self, case: &dyn Case, seed: Seed) -> (Arc<dyn Case>, FaultPlan) {
        let drawn = case.changed(&Change::AsDrawn(self.draw));
        // The requirements are for the duration and the faults of the scenario.
        let relaxed = drawn.and_then(|drawn| drawn.changed(&Change::RequireNothing));
        let whole = relaxed.expect("both changes are possible for every scenario");
        let half = Span::from_millis(whole.duration().0.as_millis() as u64 / 2);
        let can_shorten = || whole.nemesis().iter().all(|spec| last_start(spec) < half);
        let short =
            (self.is_short && can_shorten()).then(|| whole.changed(&Change::Duration(half)));
        let case: Arc<dyn Case> = short.flatten().unwrap_or(whole).into();
        if case.as_loaded().is_some_and(LoadedCase::draws_service_faults) {
            // A plan cannot hold these sources, so they keep the ranges of the scenario.
            let drawn_from = Some(Span::default());
            return (case, FaultPlan { drawn_from, seed, ..FaultPlan::default() });
        }
        let source = |(index, spec): (usize, &FaultSpec)| {
            // A `[draw]` table can add sources.
            let choice = self.sources.get(index).copied();
            let spec = narrowed(spec, choice.unwrap_or(Seed(derive(self.draw.0, index as u64))))?;
            Some(AimedFault { spec, targets_probe_node: false })
        };
        let aimed = case.nemesis().iter().enumerate().filter_map(source).collect();
        (case, FaultPlan { aimed, seed, ..FaultPlan::default() })
    }
}

/// The time that a run must reach, or the source would lose a fixed fault or its whole phase.
fn last_start(spec: &FaultSpec) -> Span {
    let fixed = spec.at.iter().flat_map(OneOrMany::as_slice).copied();
    fixed.chain(spec.from).max().unwrap_or_default()
}

/// Returns the source with the choices of this seed, or `None` if it is not active. All values stay
/// within the ranges of the scenario.
fn narrowed(spec: &FaultSpec, choice: Seed) -> Option<FaultSpec> {
    let mut rng = choice.stream(Purpose::Nemesis(0));
    if spec.chance.is_some_and(|chance| !rng.chance(chance)) {
        return None;
    }
    let mut spec = FaultSpec { chance: None, ..spec.clone() };
    if let Some(every) = &mut spec.every {
        let (min, max) = every.range().into_inner();
        *every = OneOrMany::One(Span(log_uniform(&mut rng, min, max)));
    }
    // Uniform lengths are rarely short: only 1 % of the faults from 10 ms to 8 s end within 100 ms.
    // Some bugs need a restart before the peers have noticed the crash.
    if rng.below(2) == 0 {
        let (min, max) = spec.lasting.range().into_inner();
        let typical = log_uniform(&mut rng, min, max);
        let range = [min.max(typical / 2), max.min(typical * 2)];
        spec.lasting = OneOrMany::Many(range.map(Span).to_vec());
    }
    Some(spec)
}
