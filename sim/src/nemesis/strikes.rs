//! All strikes of a run: those of a guided search, or those that the seed draws.

use super::source::Source;
use super::strike::{ArmedStrike, Strike, usable_sources};
use crate::network::derive;
use crate::scenario::FaultSpec;
use splitbrain_core::{NodeId, Purpose, Ratio, Seed, Time};
use std::collections::BTreeSet;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The maximum number of faults of all strikes in a run. The cost of a fault grows with the number
/// of simultaneous faults, and programs can have thousands of probes.
const FAULTS_MAX: usize = 500;

#[derive(Clone, Debug, Default)]
pub(super) struct Strikes {
    /// The number of faults so far.
    faults: usize,
    armed: Vec<ArmedStrike>,
    /// Set if the seed draws the strikes.
    lottery: Option<Lottery>,
    /// The number of servers. The other nodes are clients.
    servers: usize,
}

/// Decides for each probe whether it gets a strike. The decision depends only on the seed and the
/// text, so a new probe does not change the strikes of the others.
#[derive(Clone, Debug)]
struct Lottery {
    key: u64,
    share: Ratio,
    sources: Vec<FaultSpec>,
    until: Time,
    /// The observed probes with a strike. The engine reveals their texts during the run.
    winners: BTreeSet<Arc<str>>,
}

impl Lottery {
    fn draw(&self, probe: &str) -> Option<ArmedStrike> {
        let hash = xxh3_64_with_seed(probe.as_bytes(), self.key);
        if !self.share.hits(hash) {
            return None;
        }
        let (source, seed) = (derive(hash, 1), Seed(derive(hash, 2)));
        let sources: Vec<&FaultSpec> = self.sources.iter().collect();
        ArmedStrike::new(&Strike { probe: probe.into(), source, seed }, &sources, self.until)
    }
}

/// The parts of a scenario that strikes depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StrikeContext<'a> {
    pub(crate) specs: &'a [FaultSpec],
    pub(crate) servers: usize,
    /// The end of the safety phase.
    pub(crate) until: Time,
}

impl Strikes {
    pub(super) fn planned(strikes: &[Strike], context: StrikeContext<'_>) -> Strikes {
        let sources = usable_sources(context.specs);
        let arm = |strike| ArmedStrike::new(strike, &sources, context.until);
        let armed = strikes.iter().filter_map(arm).collect();
        Strikes { faults: 0, armed, lottery: None, servers: context.servers }
    }

    /// Gives a strike to this share of the probes. `declared` are the probes that are known before
    /// the run.
    pub(super) fn drawn(
        seed: Seed,
        share: Ratio,
        declared: &[&str],
        context: StrikeContext<'_>,
    ) -> Strikes {
        let lottery = Lottery {
            // No source of a scenario has this number.
            key: seed.key(Purpose::Nemesis(u32::MAX)),
            share,
            sources: usable_sources(context.specs).into_iter().cloned().collect(),
            until: context.until,
            winners: BTreeSet::new(),
        };
        let armed = declared.iter().filter_map(|probe| lottery.draw(probe)).collect();
        Strikes { faults: 0, armed, lottery: Some(lottery), servers: context.servers }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.armed.is_empty() && self.lottery.is_none()
    }

    pub(super) fn awaited_probes(&self) -> impl Iterator<Item = &str> {
        self.armed.iter().filter(|strike| strike.faults_left > 0).map(|strike| &*strike.probe)
    }

    /// Lets an observed probe take part in the lottery.
    pub(super) fn discover(&mut self, probe: &str) {
        if let Some(lottery) = &mut self.lottery
            && !lottery.winners.contains(probe)
            && let Some(strike) = lottery.draw(probe)
        {
            lottery.winners.insert(strike.probe.clone());
            self.armed.push(strike);
        }
    }

    /// Returns a source for each fault that this probe causes.
    pub(super) fn on_probe(&mut self, probe: &str, node: NodeId, now: Time) -> Vec<Source> {
        let is_server = node.index() < self.servers;
        let bound = self.armed.iter_mut().filter(|strike| *strike.probe == *probe);
        let due = bound.filter_map(|strike| strike.on_probe(node, is_server, now));
        let sources: Vec<Source> = due.take(FAULTS_MAX - self.faults).collect();
        self.faults += sources.len();
        sources
    }
}
