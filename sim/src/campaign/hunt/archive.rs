//! Remembers the situations that runs have reached, and the recipe that reaches each of them best.

use super::recipe::Recipe;
use crate::case::GuidedRun;
use crate::nemesis::Strike;
use crate::network::derive;
use crate::world::MomentEvent;
use splitbrain_core::{NodeId, Rng, Seed};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of situations of each kind. It limits the memory and the time of each choice.
const SITUATIONS_MAX: usize = 20_000;

/// Added to the events of a run when its rate is computed. Otherwise a run in which the cluster
/// never works would be the best one.
const EVENTS_OVERHEAD: f64 = 500.0;

/// A situation that runs can have in common. The numbers of probes are positions in
/// [`Archive::probes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Situation {
    Probe(u32),
    /// One node has reached two different probes, one directly after the other.
    Sequence(u32, u32),
    /// A hash of the roles of all nodes.
    Roles(u64),
}

const PROBES: usize = 0;
const SEQUENCES: usize = 1;
const ROLES: usize = 2;

impl Situation {
    fn kind(self) -> usize {
        match self {
            Situation::Probe(_) => PROBES,
            Situation::Sequence(..) => SEQUENCES,
            Situation::Roles(_) => ROLES,
        }
    }
}

/// A situation that at least one run has reached.
#[derive(Debug)]
struct Reached {
    situation: Situation,
    /// Number of runs that have reached the situation.
    runs: u64,
    /// Number of occurrences in these runs.
    times: u64,
    /// Number of runs that have inherited `recipe` or an earlier recipe of this situation.
    heirs: u64,
    recipe: Arc<Recipe>,
    /// Occurrences per event in the run of `recipe`.
    rate: f64,
}

#[derive(Debug)]
struct KnownProbe {
    text: Arc<str>,
    /// Number of strikes that were bound to it.
    strikes: u64,
}

#[derive(Debug)]
pub(super) struct Archive {
    /// The declared probes, followed by the observed ones in the order of their discovery.
    probes: Vec<KnownProbe>,
    observed_positions: BTreeMap<Arc<str>, u32>,
    /// The situations of each kind, in the order in which they were first reached.
    situations: [Vec<Reached>; 3],
    /// The index of each situation in its list in `situations`.
    positions: BTreeMap<Situation, usize>,
    /// Selects the first source for the strikes at each probe.
    key: u64,
}

impl Archive {
    pub(super) fn new(declared: &[&str], key: u64) -> Archive {
        let probe = |text: &&str| KnownProbe { text: (*text).into(), strikes: 0 };
        Archive {
            probes: declared.iter().map(probe).collect(),
            observed_positions: BTreeMap::new(),
            situations: Default::default(),
            positions: BTreeMap::new(),
            key,
        }
    }

    /// Adds the situations that a run with this recipe has reached.
    pub(super) fn add(&mut self, recipe: &Arc<Recipe>, run: &GuidedRun) {
        let observed = |(text, node): &(Arc<str>, NodeId)| {
            Some((*node, MomentEvent::Probe(self.position_of_observed(text)?)))
        };
        let observed: Vec<_> = run.observed.iter().filter_map(observed).collect();
        let moments = run.moments.iter().map(|moment| (moment.node, moment.event));
        let mut situations = situations_of(&mut moments.chain(observed));
        situations.sort_unstable();
        let events = run.report.stats.events as f64 + EVENTS_OVERHEAD;
        for occurrences in situations.chunk_by(|one, other| one == other) {
            self.add_one(occurrences[0], occurrences.len() as u64, events, recipe);
        }
    }

    /// Returns `None` for a new probe if the archive is full.
    fn position_of_observed(&mut self, text: &Arc<str>) -> Option<u32> {
        if !self.observed_positions.contains_key(text) && self.probes.len() < SITUATIONS_MAX {
            self.observed_positions.insert(text.clone(), self.probes.len() as u32);
            self.probes.push(KnownProbe { text: text.clone(), strikes: 0 });
        }
        self.observed_positions.get(text).copied()
    }

    fn add_one(&mut self, situation: Situation, times: u64, events: f64, recipe: &Arc<Recipe>) {
        let (all, rate) = (&mut self.situations[situation.kind()], times as f64 / events);
        let Some(&position) = self.positions.get(&situation) else {
            if all.len() < SITUATIONS_MAX {
                self.positions.insert(situation, all.len());
                let recipe = recipe.clone();
                all.push(Reached { situation, runs: 1, times, heirs: 0, recipe, rate });
            }
            return;
        };
        let reached = &mut all[position];
        reached.runs += 1;
        reached.times += times;
        // The best rate is partly luck. It decays, so that other recipes can replace its recipe.
        reached.rate *= 0.95;
        if rate > reached.rate {
            (reached.rate, reached.recipe) = (rate, recipe.clone());
        }
    }

    /// Chooses a situation, and prefers those with few runs and few heirs. Returns its recipe, and
    /// its last probe if it has one.
    pub(super) fn choose_recipe(&mut self, rng: &mut Rng) -> Option<(Arc<Recipe>, Option<u32>)> {
        let kinds: Vec<usize> = (0..=ROLES).filter(|&it| !self.situations[it].is_empty()).collect();
        let all = &mut self.situations[*rng.pick(&kinds)?];
        let position = choose(all, &|reached| reached.runs.saturating_mul(1 + reached.heirs), rng)?;
        let reached = &mut all[position];
        reached.heirs += 1;
        let probe = match reached.situation {
            Situation::Probe(probe) | Situation::Sequence(_, probe) => Some(probe),
            Situation::Roles(_) => None,
        };
        Some((reached.recipe.clone(), probe))
    }

    /// Chooses a probe that some run has reached, and prefers rare ones.
    pub(super) fn choose_probe(&self, rng: &mut Rng) -> Option<u32> {
        let all = &self.situations[PROBES];
        match all[choose(all, &|reached| reached.times.isqrt(), rng)?].situation {
            Situation::Probe(probe) => Some(probe),
            _ => None,
        }
    }

    /// Returns a new strike at a probe. The strikes at one probe take the sources in turn, so each
    /// combination of a probe and a source is tried before one is repeated.
    pub(super) fn strike_at(&mut self, probe: u32, rng: &mut Rng) -> Strike {
        let first = derive(self.key, probe.into()) >> 1;
        let KnownProbe { text, strikes } = &mut self.probes[probe as usize];
        *strikes += 1;
        Strike { probe: text.clone(), source: first + *strikes, seed: Seed(rng.next_u64()) }
    }

    /// Number of sequences of two probes, and number of combinations of roles.
    pub(super) fn counts(&self) -> (u64, u64) {
        (self.situations[SEQUENCES].len() as u64, self.situations[ROLES].len() as u64)
    }
}

/// Returns the situations of a run, once for each occurrence.
fn situations_of(moments: &mut dyn Iterator<Item = (NodeId, MomentEvent)>) -> Vec<Situation> {
    let mut situations = Vec::new();
    let mut last_probes: Vec<Option<u32>> = Vec::new();
    for (node, event) in moments {
        match event {
            MomentEvent::Roles(hash) => situations.push(Situation::Roles(hash)),
            MomentEvent::Probe(probe) => {
                situations.push(Situation::Probe(probe));
                last_probes.resize(last_probes.len().max(node.index() + 1), None);
                let before = last_probes[node.index()].replace(probe).filter(|&it| it != probe);
                situations.extend(before.map(|before| Situation::Sequence(before, probe)));
            }
        }
    }
    situations
}

/// Draws a position. Its probability is inversely proportional to `commonness`, which is at least 1.
fn choose(all: &[Reached], commonness: &dyn Fn(&Reached) -> u64, rng: &mut Rng) -> Option<usize> {
    let weight = |reached: &Reached| 1 + (1 << 40) / commonness(reached);
    let mut rest = rng.below(all.iter().map(weight).sum::<u64>().max(1));
    all.iter().position(|reached| {
        let is_chosen = rest < weight(reached);
        rest = rest.saturating_sub(weight(reached));
        is_chosen
    })
}
