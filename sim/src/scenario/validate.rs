//! Validates a scenario after it was parsed: ranges of values, and values that depend on each
//! other.

mod source;

pub(crate) use source::{too_late, validate_source};

use super::full::FullScenario;
use super::invalid::Invalid;
use super::spec::{Expect, ExpectedVerdict, LinkSpec, ScenarioOf};
use super::work;
use crate::network::Degradation;
use std::time::Duration;

/// Returns an error if values contradict each other or are out of range.
pub(crate) fn validate<S>(scenario: &FullScenario<S>) -> Result<(), Invalid> {
    if scenario.duration.0.is_zero() {
        return Err(Invalid::new(&["duration"], "expected more than 0s, for example \"30s\""));
    }
    if scenario.converge_within.0.is_zero() {
        return Err(Invalid::new(
            &["converge_within"],
            "expected more than 0s, for example \"10s\"",
        ));
    }
    if let Some(within) = scenario.leader_within {
        let wrong = |message: &str| Err(Invalid::new(&["leader_within"], message));
        if within.0.is_zero() {
            return wrong("expected more than 0s, for example \"3s\"");
        }
        if within > scenario.converge_within {
            let max = scenario.converge_within;
            return wrong(&format!("expected at most {max}, the value of converge_within"));
        }
    }
    if scenario.workload.think.0 < Duration::from_millis(1) {
        // Without a pause, a client could start any number of operations at the same virtual time,
        // if they end immediately.
        let message = "expected at least 1ms";
        return Err(Invalid::new(&["workload", "think"], message));
    }
    let at = |path: &[&str], result: Result<(), String>| {
        result.map_err(|message| Invalid::new(path, message))
    };
    at(&["workload", "mix"], scenario.workload.mix.validate())?;
    let network = &scenario.network;
    at(&["network", "latency"], network.latency.validate())?;
    at(&["network", "sync"], network.sync.validate())?;
    // `Degradation` validates these two properties in the same way as for a fault.
    let special = Degradation {
        bursts: network.bursts,
        capacity: network.capacity,
        ..Degradation::default()
    };
    at(&["network"], special.validate_parts())?;
    for (index, link) in network.links.iter().enumerate() {
        at(&["network", "links", &index.to_string()], validate_link(scenario, link))?;
    }
    let (additions, nodes) = (&scenario.additions, scenario.cluster.nodes());
    additions.regions.validate(nodes)?;
    additions.node_settings.validate(nodes, &additions.regions)?;
    if let Some(availability) = &additions.availability {
        availability.validate(scenario.workload.think, &additions.regions)?;
    }
    for (index, spec) in scenario.nemesis.iter().enumerate() {
        validate_source(scenario, spec, additions.keys_of_source(index)).map_err(
            |(key, message)| Invalid::new(&["nemesis", &index.to_string(), key], message),
        )?;
    }
    work::validate(scenario)?;
    let Expect { verdict, property, within_seeds } = &scenario.expect;
    match verdict {
        ExpectedVerdict::Violation if property.is_none() => {
            Err(Invalid::new(&["expect"], "verdict = \"violation\" needs a `property`"))
        }
        ExpectedVerdict::Valid | ExpectedVerdict::Unrecoverable
            if property.is_some() || within_seeds.is_some() =>
        {
            Err(Invalid::new(
                &["expect"],
                "`property` and `within_seeds` need verdict = \"violation\"",
            ))
        }
        _ => Ok(()),
    }
}

fn validate_link<S>(scenario: &ScenarioOf<S>, link: &LinkSpec) -> Result<(), String> {
    let nodes = scenario.cluster.nodes();
    if let Some(node) = [link.from, link.to].into_iter().find(|node| node.index() >= nodes) {
        return Err(format!("{node} does not exist: the cluster has {nodes} nodes"));
    }
    link.degradation().validate_parts()
}
