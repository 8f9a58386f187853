//! Simplifies a run from which no more faults and operations can be removed: milder faults, earlier
//! times, fewer nodes and a better network.

use super::{Best, Candidate, Shrinking, faults, faults_of, list, network};
use crate::case::{Change, service_faults, with_service_faults};
use crate::fault::Injection;
use crate::scenario::NetworkSpec;
use crate::span::Span;
use std::sync::Arc;

/// The maximum number of steps for repeating a simplified run with other seeds. A step is one event
/// of a run. Runs with milder faults are not repeated.
const REPEAT_STEPS: u64 = 10_000;

impl Shrinking<'_> {
    /// Applies all simplifications until none of them succeeds.
    pub(super) fn simplify(&mut self) {
        while self.improve_network()
            | self.move_earlier()
            | self.weaken_faults()
            | self.shorten_stalls()
            | self.remove_nodes(REPEAT_STEPS)
            | self.remove_each_once(0)
        {}
    }

    /// Makes each fault milder or shorter, or lets it affect fewer nodes.
    fn weaken_faults(&mut self) -> bool {
        let mut is_simpler = false;
        let mut index = 0;
        while index < faults_of(&self.best.script).len() && !self.search.exhausted {
            let candidate = |milder: Injection| {
                let mut script = self.best.script.clone();
                if let Some(faults) = &mut script.faults {
                    faults[index] = milder;
                }
                Candidate { case: None, script }
            };
            let milder = faults::milder_injections(&faults_of(&self.best.script)[index]);
            let candidates = milder.into_iter().map(candidate).collect();
            match self.take_first(candidates, 0) {
                Some(_) => is_simpler = true,
                None => index += 1,
            }
        }
        is_simpler
    }

    /// Moves all faults and operations to earlier times, so that the time before the first one is
    /// halved.
    fn move_earlier(&mut self) -> bool {
        self.take_repeatedly(REPEAT_STEPS, |best| {
            let mut of_services = service_faults(&*best.case).to_vec();
            let (script, by) = list::move_earlier(&best.script, &mut of_services);
            let duration = Span(best.case.duration().0.saturating_sub(by.0));
            let case = with_service_faults(&best.case, best.seed, of_services);
            let case = case.changed(&Change::Duration(duration));
            let candidate = |case| Candidate { case: Some(Arc::from(case)), script };
            case.map(candidate).into_iter().collect()
        })
    }

    /// Improves the network and the disks.
    fn improve_network(&mut self) -> bool {
        let is_simpler = self.take_repeatedly(REPEAT_STEPS, |best| {
            let networks = network::simpler_networks(best.case.network());
            networks.into_iter().filter_map(|network| with_network(best, network)).collect()
        });
        is_simpler | self.improve_links()
    }

    /// Tries to make the links reliable one by one. The result is only kept if few unreliable links
    /// remain, because a long list of links is harder to read than one setting for all of them.
    fn improve_links(&mut self) -> bool {
        let before = self.best.clone();
        let nodes = before.case.nodes();
        let listed = network::link_by_link(before.case.network(), nodes);
        let Some(candidate) = listed.and_then(|network| with_network(&before, network)) else {
            return false;
        };
        if self.take_first(vec![candidate], 0).is_none() {
            return false;
        }
        let mut size = self.best.case.network().links.len();
        while size > 0 {
            let mut from = 0;
            loop {
                let network = self.best.case.network();
                let starts: Vec<usize> = (from..network.links.len()).step_by(size).collect();
                let candidate = |&start: &usize| {
                    let links = list::without_range(&network.links, start, size);
                    with_network(&self.best, NetworkSpec { links, ..network.clone() })
                };
                let candidates = starts.iter().filter_map(candidate).collect();
                let Some(index) = self.take_first(candidates, 0) else { break };
                from = starts[index];
            }
            size /= 2;
        }
        let are_few = self.best.case.network().links.len() <= nodes;
        if !are_few {
            self.best = before;
        }
        are_few
    }
}

/// Returns the same run with another network.
fn with_network(best: &Best, network: NetworkSpec) -> Option<Candidate> {
    let case = best.case.changed(&Change::Network(network))?;
    Some(Candidate { case: Some(Arc::from(case)), script: best.script.clone() })
}
