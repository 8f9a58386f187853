//! Validates the parts of a scenario that depend on its protocol and its engine.

use super::erased::{ErasedProtocol, Facts};
use super::node_settings::own_settings;
use super::settings::{AnyScenario, AnySettings};
use crate::engine::EngineFeature;
use crate::nemesis::usable_sources;
use crate::run::HARNESS_PROPERTIES;
use crate::scenario::{
    AVAILABILITY, FaultKind, FaultSpec, FullScenario, Invalid, LinkSpec, NetworkSpec, OneOrMany,
    UnsyncedKind, Victims, WorkloadSpec, did_you_mean,
};
use crate::world::CrashPoint;
use splitbrain_core::NodeId;

/// Validates a scenario, and completes the settings of its single nodes.
pub(super) fn validate_for_protocol(
    protocol: &dyn ErasedProtocol,
    scenario: &mut FullScenario<AnySettings>,
) -> Result<(), Invalid> {
    let facts = protocol.facts();
    let servers = scenario.cluster.servers.get();
    if servers > facts.servers_max {
        let Facts { servers_max, name, .. } = facts;
        let message = format!("{servers} is out of range: expected 1 to {servers_max} for {name}");
        return Err(Invalid::new(&["cluster", "servers"], message));
    }
    validate_for_engine(protocol, scenario)?;
    validate_strikes(facts, scenario)?;
    protocol.validate(scenario)?;
    validate_regions(protocol, scenario)?;
    scenario.own_settings = own_settings(protocol, scenario)?;
    for (index, spec) in scenario.nemesis.iter().enumerate() {
        validate_fault(facts, scenario, spec).map_err(|(key, message)| {
            Invalid::new(&["nemesis", &index.to_string(), key], message)
        })?;
    }
    validate_properties(protocol, scenario)?;
    validate_required_probes(protocol, scenario)
}

/// Validates the workload and the settings of a protocol whose nodes are all of one type.
pub(super) fn validate_nodes(
    protocol: &dyn ErasedProtocol,
    scenario: &AnyScenario,
) -> Result<(), Invalid> {
    let (facts, system) = (protocol.facts(), &scenario.additions.system);
    if let Some(key) = system.first_key_of_programs() {
        let message = format!("{} has no real programs: expected no such key", facts.name);
        return Err(Invalid::new(&[key], message));
    }
    validate_mix(facts, &scenario.workload)?;
    protocol.validate_settings(scenario).map_err(|message| {
        // If the default settings are invalid as well, the problem is probably the cluster.
        let with_defaults = scenario.clone().with_settings(protocol.default_settings());
        let is_cluster = protocol.validate_settings(&with_defaults).is_err();
        Invalid::new(&[if is_cluster { "cluster" } else { "settings" }], message)
    })?;
    if protocol.invoked_at(scenario).is_empty() {
        let message = "no clients: set `cluster.clients` to at least 1";
        return Err(Invalid::new(&["cluster"], message));
    }
    if scenario.leader_within.is_some() && !facts.has_leader {
        let message = format!("{} has no leader to wait for", facts.name);
        return Err(Invalid::new(&["leader_within"], message));
    }
    Ok(())
}

fn validate_regions(
    protocol: &dyn ErasedProtocol,
    scenario: &FullScenario<AnySettings>,
) -> Result<(), Invalid> {
    let (facts, regions) = (protocol.facts(), &scenario.additions.regions);
    if let Some(name) = regions.names().find(|name| facts.roles.contains(name)) {
        let message = format!("`{name}` is a role of {}: expected another name", facts.name);
        return Err(Invalid::new(&["regions", name], message));
    }
    // An engine supports these latencies if it supports single links with them.
    for (name, _, latency) in regions.latencies() {
        let node = NodeId::from_index(0);
        let link = LinkSpec {
            from: node,
            to: node,
            latency: Some(latency),
            loss: None,
            duplication: None,
            bursts: None,
            capacity: None,
        };
        let network = NetworkSpec { latency, links: vec![link], ..scenario.network.clone() };
        protocol.refuse(EngineFeature::Network(&network)).map_err(|reason| {
            let message =
                format!("regions cannot have latencies, because {} {reason}", facts.engine);
            Invalid::new(&["regions", name], message)
        })?;
    }
    if let Some(name) = scenario.additions.availability.as_ref().and_then(|it| it.region.as_ref()) {
        let is_inside = |node: &NodeId| regions.region_of(*node) == Some(name);
        if !protocol.invoked_at(scenario).iter().any(is_inside) {
            let message = format!("no operation starts in {name}: expected a region with a client");
            return Err(Invalid::new(&[AVAILABILITY, "region"], message));
        }
    }
    Ok(())
}

fn validate_awaited_probe(facts: &Facts, probe: &str) -> Result<(), String> {
    let kinds = facts.observed_probe_kinds;
    let expected = if let [first, ..] = kinds {
        if probe.split_once(':').is_some_and(|(kind, _)| kinds.contains(&kind)) {
            return Ok(());
        }
        format!(
            ": expected `KIND: TEXT`, such as `{first}: leader`; the kinds are {}",
            kinds.join(", ")
        )
    } else if facts.all_probes().any(|name| name == probe) {
        return Ok(());
    } else {
        did_you_mean(probe, facts.all_probes())
    };
    Err(format!("`{probe}` is not a probe of {}{expected}", facts.name))
}

fn validate_strikes(facts: &Facts, scenario: &FullScenario<AnySettings>) -> Result<(), Invalid> {
    let message = if scenario.additions.strikes.is_never() {
        return Ok(());
    } else if !facts.can_wait_for_probes() {
        format!("{} cannot wait for a probe: expected 0", facts.engine)
    } else if scenario.additions.availability.is_some() {
        "additional faults would exceed the limit of `[availability]`: expected 0".to_owned()
    } else if usable_sources(&scenario.nemesis).is_empty() {
        "no faults to use: expected a `[[nemesis]]` table, for example with crashes or partitions"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(Invalid::new(&["strikes"], message))
}

/// Returns the key that is invalid, and the reason.
fn validate_fault(
    facts: &Facts,
    scenario: &AnyScenario,
    spec: &FaultSpec,
) -> Result<(), (&'static str, String)> {
    let regions = &scenario.additions.regions;
    let by_progress = matches!(spec.victims, Some(Victims::Behind | Victims::Ahead));
    if !facts.has_progress && (by_progress || spec.until_behind.is_some()) {
        let key = if by_progress { "victims" } else { "until_behind" };
        let message = format!(
            "the nodes of {} do not report their progress, so none can be behind or ahead",
            facts.name
        );
        return Err((key, message));
    }
    for point in spec.point.iter().flat_map(OneOrMany::as_slice) {
        if let CrashPoint::Probe(probe) = point
            && !facts.node_probes().any(|name| name == probe)
        {
            let hint = did_you_mean(probe, facts.node_probes());
            return Err(("point", format!("`{probe}` is not a probe of {}{hint}", facts.name)));
        }
    }
    for probe in spec.when.iter().flat_map(OneOrMany::as_slice) {
        validate_awaited_probe(facts, probe).map_err(|message| ("when", message))?;
    }
    if let Some(Victims::Role(role)) = &spec.victims
        && scenario.additions.system.services.is_empty()
        && !facts.roles.contains(&&**role)
        && regions.nodes(role).is_none()
    {
        let roles = facts.roles.join(", ");
        let names = Victims::words().chain(facts.roles.iter().copied()).chain(regions.names());
        let hint = did_you_mean(role, names);
        let regions = match regions.names().collect::<Vec<_>>().join(", ") {
            names if names.is_empty() => names,
            names => format!(" a region ({names}),"),
        };
        let message = format!(
            "`{role}` is not a valid victim: expected {}, a role of {} ({roles}),{regions} or a node like n1{hint}",
            Victims::names(),
            facts.name
        );
        return Err(("victims", message));
    }
    Ok(())
}

/// The properties that a scenario has before it runs.
pub(super) fn properties(protocol: &dyn ErasedProtocol, scenario: &AnyScenario) -> Vec<String> {
    let availability = scenario.additions.availability.as_ref().map(|_| AVAILABILITY);
    let mut all = protocol.properties(scenario);
    all.extend(HARNESS_PROPERTIES.into_iter().chain(availability).map(str::to_owned));
    all
}

/// The names of properties in a scenario, each with the path of its key.
pub(super) fn named_properties(
    scenario: &AnyScenario,
) -> impl Iterator<Item = ([&'static str; 2], &String)> {
    let skipped = scenario.checks.skip.iter().map(|name| (["checks", "skip"], name));
    skipped.chain(scenario.expect.property.iter().map(|name| (["expect", "property"], name)))
}

/// Whether `typed` is this name with a wrong case, or with one wrong letter in each four.
fn is_typo_of(typed: &str, name: &str) -> bool {
    strsim::osa_distance(&typed.to_lowercase(), &name.to_lowercase()) <= name.len() / 4
}

fn validate_properties(
    protocol: &dyn ErasedProtocol,
    scenario: &AnyScenario,
) -> Result<(), Invalid> {
    let properties = properties(protocol, scenario);
    // Programs name their assertions only when they run, so the summary warns of other names.
    let may_be_assertion = |typed: &str| {
        !scenario.additions.system.services.is_empty()
            && typed != AVAILABILITY
            && !properties.iter().any(|name| is_typo_of(typed, name))
    };
    let mut named = named_properties(scenario);
    let unknown = named.find(|(_, name)| !properties.contains(name) && !may_be_assertion(name));
    let Some((path, name)) = unknown else { return Ok(()) };
    let message = if name == AVAILABILITY {
        "`availability` needs the table [availability], with `outage_max`".to_owned()
    } else {
        format!(
            "`{name}` is not a property of {}: expected one of {}{}",
            protocol.facts().name,
            properties.join(", "),
            did_you_mean(name, properties.iter().map(String::as_str))
        )
    };
    Err(Invalid::new(&path, message))
}

fn validate_required_probes(
    protocol: &dyn ErasedProtocol,
    scenario: &AnyScenario,
) -> Result<(), Invalid> {
    let facts = protocol.facts();
    let probes: Vec<&str> = facts.all_probes().collect();
    for (index, probe) in scenario.require.probes.iter().enumerate() {
        if !probes.contains(&probe.as_str()) {
            // The list is long, so a hint replaces it.
            let mut advice = did_you_mean(probe, probes.iter().copied());
            if advice.is_empty() {
                advice = format!(": expected one of `{}`", probes.join("`, `"));
            }
            let message = format!("`{probe}` is not a probe of {}{advice}", facts.name);
            return Err(Invalid::new(&["require", "probes", &index.to_string()], message));
        }
    }
    Ok(())
}

/// Checks that the engine supports everything that the scenario needs.
fn validate_for_engine(
    protocol: &dyn ErasedProtocol,
    scenario: &AnyScenario,
) -> Result<(), Invalid> {
    let facts = protocol.facts();
    let require = |path: &[&str], feature: EngineFeature<'_>| {
        protocol
            .refuse(feature)
            .map_err(|reason| Invalid::new(path, format!("{} {reason}", facts.engine)))
    };
    if let Some(disk) = scenario.additions.disk {
        if !facts.has_files {
            let message =
                format!("{} does not simulate files: expected no such table", facts.engine);
            return Err(Invalid::new(&["disk"], message));
        }
        if disk.size_mib.is_some() && !facts.runs_programs {
            let message =
                format!("{} has disks without a limit: expected no such key", facts.engine);
            return Err(Invalid::new(&["disk", "size_mib"], message));
        }
    }
    let network = &scenario.network;
    require(&["network"], EngineFeature::Network(network))?;
    for link in &network.links {
        let with_link = network.with_profile(link.profile(network));
        require(&["network", "links"], EngineFeature::Network(&with_link))?;
    }
    for (index, spec) in scenario.nemesis.iter().enumerate() {
        let path = ["nemesis", &index.to_string(), "fault"];
        for kind in spec.fault.as_slice() {
            require(&path, EngineFeature::Fault(kind.name()))?;
        }
        if spec.fault.as_slice().contains(&FaultKind::Degrade) {
            let degraded = network.with_profile(network.profile().degraded(&spec.degradation()));
            require(&path, EngineFeature::Network(&degraded))?;
        }
    }
    for (index, spec) in scenario.nemesis.iter().enumerate() {
        if !facts.can_wait_for_probes() && spec.when.is_some() {
            let message = format!("{} cannot wait for a probe", facts.engine);
            return Err(Invalid::new(&["nemesis", &index.to_string(), "when"], message));
        }
        let unsynced = spec.unsynced.as_ref().map_or(&[][..], OneOrMany::as_slice);
        if !facts.keeps_unsynced && unsynced.iter().any(|kind| *kind != UnsyncedKind::Lost) {
            let message = format!("{} always loses unsynced data: expected `lost`", facts.engine);
            return Err(Invalid::new(&["nemesis", &index.to_string(), "unsynced"], message));
        }
    }
    for (index, probe) in scenario.require.probes.iter().enumerate() {
        if !facts.node_probes().any(|name| name == probe) {
            let path = ["require", "probes", &index.to_string()];
            require(&path, EngineFeature::KernelProbe(probe))?;
        }
    }
    Ok(())
}

/// Checks that the protocol has the special operations that the workload requests.
pub(super) fn validate_mix(facts: &Facts, workload: &WorkloadSpec) -> Result<(), Invalid> {
    let Some(name) = workload.mix.names().find(|name| !facts.mix.contains(name)) else {
        return Ok(());
    };
    let expected = match facts.mix {
        [] => "this protocol has none".to_owned(),
        names => format!(
            "expected one of {}{}",
            names.join(", "),
            did_you_mean(name, names.iter().copied())
        ),
    };
    let message = format!("`{name}` is not a special operation of {}: {expected}", facts.name);
    Err(Invalid::new(&["workload", "mix", name], message))
}
