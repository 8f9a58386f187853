//! Tries each kind of fault of a scenario once, before the first run. Rust cannot tell whether an
//! engine has replaced the default of a method, so only a call shows that one is missing.

use super::inject::{self, Controls};
use crate::engine::MissingMethod;
use crate::fault::Fault;
use crate::network::LinkSet;
use crate::panics;
use crate::scenario::{FaultKind, FaultSpec, FullScenario, Invalid, NetworkSpec};
use crate::span::Span;
use crate::world::CrashPoint;
use splitbrain_core::NodeId;
use std::collections::BTreeMap;

const FIRST: NodeId = NodeId::from_index(0);

/// Returns a fault that calls the same optional methods as all faults of its kind. `None` if the
/// kind only needs methods that every engine has.
fn sample(kind: FaultKind, spec: &FaultSpec, network: &NetworkSpec, last: NodeId) -> Option<Fault> {
    let (nodes, time) = (vec![FIRST], Span::from_millis(1));
    let links: LinkSet = [(FIRST, last)].into_iter().collect();
    Some(match kind {
        FaultKind::Partition | FaultKind::Crash | FaultKind::Wipe | FaultKind::Pause => {
            return None;
        }
        FaultKind::Degrade => Fault::Degrade { links, by: spec.degradation() },
        FaultKind::Clog | FaultKind::Swizzle => Fault::Clog { links },
        FaultKind::CrashAt => Fault::CrashAt { nodes, point: CrashPoint::BeforeSync },
        FaultKind::Slow => Fault::Slow { nodes, per_event: time },
        FaultKind::Drift => Fault::Drift { ppm: BTreeMap::from([(FIRST, 1)]) },
        FaultKind::Jump => Fault::Jump { by_ms: BTreeMap::from([(FIRST, 1)]) },
        FaultKind::Strobe => Fault::Strobe { nodes, by_ms: 1, every: time },
        FaultKind::SlowSync => Fault::SlowSync { nodes, sync: network.sync },
        FaultKind::FailSync => Fault::FailSync { nodes },
        FaultKind::FullDisk => Fault::FullDisk { nodes },
        FaultKind::Corrupt => Fault::Corrupt { records: BTreeMap::from([(FIRST, 0)]) },
    })
}

/// Names the first key of a scenario that needs a missing method. The engine must be a new one, and
/// is of no use afterwards.
pub(super) fn rehearse<S>(
    engine: &mut dyn Controls,
    scenario: &FullScenario<S>,
) -> Result<(), Invalid> {
    let (network, last) = (&scenario.network, NodeId::from_index(engine.node_count().max(1) - 1));
    let key = if network.links.is_empty() { "regions" } else { "network" };
    attempt(&[key], &mut || {
        let regions = &scenario.additions.regions;
        regions.special_links(network, &mut |from, to, it| engine.set_link(from, to, &it));
    })?;
    for (index, spec) in scenario.nemesis.iter().enumerate() {
        for fault in spec.fault.as_slice().iter().filter_map(|it| sample(*it, spec, network, last))
        {
            attempt(&["nemesis", &index.to_string(), "fault"], &mut || {
                let undo = inject::start(engine, &fault, fault.nodes());
                inject::undo(engine, &undo);
            })?;
        }
    }
    Ok(())
}

/// A panic is no error here: a method may refuse a sample that no run would give it, such as a
/// record that does not exist.
fn attempt(path: &[&str], calls: &mut dyn FnMut()) -> Result<(), Invalid> {
    match panics::catch(|| MissingMethod::catch(calls)) {
        Ok(Err(missing)) => Err(Invalid::new(path, missing.to_string())),
        Ok(Ok(())) | Err(_) => Ok(()),
    }
}
