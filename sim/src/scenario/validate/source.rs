//! Validates a `[[nemesis]]` table.

use crate::fault::{valid_jump, valid_ppm};
use crate::network::Shape;
use crate::scenario::system::System;
use crate::scenario::{
    AnyKind, FaultKind, FaultSpec, FullScenario, ScenarioOf, ServiceFaultKind, ServiceKeys, Victims,
};
use crate::span::Span;
use splitbrain_core::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// An invalid source of faults: the key and the reason.
type InvalidFault = (&'static str, String);

pub(crate) fn validate_source<S>(
    scenario: &FullScenario<S>,
    spec: &FaultSpec,
    keys: &ServiceKeys,
) -> Result<(), InvalidFault> {
    let (kinds, all_kinds) = (spec.fault.as_slice(), keys.all_kinds(spec));
    if all_kinds.is_empty() {
        return Err(("fault", "expected at least one kind".to_owned()));
    }
    validate_times(scenario.duration, spec)?;
    validate_keys(&all_kinds, spec, keys)?;
    for &kind in &all_kinds {
        validate_victims(scenario, kind, spec)?;
    }
    validate_values(kinds, spec)?;
    let system = scenario.system.as_deref().filter(|system| !system.is_short_form);
    let regions = &scenario.additions.regions;
    let region = regions.victims(spec.victims.as_ref());
    let selection = match (system, &spec.victims) {
        (Some(system), Some(Victims::Role(text))) if region.is_none() => {
            Some(system.selection(text).map_err(|message| ("victims", message))?)
        }
        _ => None,
    };
    match (system, keys.kinds.first()) {
        (Some(system), _) => validate_for_system(system, spec, keys, selection.as_ref())?,
        (None, Some(kind)) => return Err(("fault", format!("`{}` needs [services]", kind.name()))),
        (None, None) => {}
    }
    let nodes = scenario.cluster.nodes();
    if !kinds.contains(&FaultKind::Partition) {
        return if spec.between.is_some() { validate_cuts(nodes, spec) } else { Ok(()) };
    }
    if let Some(region) = region {
        return validate_cut_off_region(nodes, region, spec);
    }
    if let Some((quantity, hosts)) = selection.filter(|(quantity, _)| !quantity.is_one()) {
        // Only `all` selects all of them.
        let cut_off = hosts.into_iter().skip(usize::from(quantity != Victims::All));
        return validate_cut_off_region(nodes, &cut_off.collect(), spec);
    }
    validate_cuts(nodes, spec)?;
    validate_shape(scenario.cluster.servers.get(), spec)
}

/// `selection` is the meaning of the victims, if they name services.
fn validate_for_system(
    system: &System,
    spec: &FaultSpec,
    keys: &ServiceKeys,
    selection: Option<&(Victims, Vec<NodeId>)>,
) -> Result<(), InvalidFault> {
    use ServiceFaultKind::{AddReplica, RemoveReplica, Stop, Upgrade};
    let all_servers = (0..system.cluster().servers.get()).map(NodeId::from_index).collect();
    let (quantity, hosts) = match (selection, &spec.victims) {
        (Some((quantity, hosts)), _) => (Some(quantity), hosts.clone()),
        (None, Some(Victims::Node(node))) => (None, vec![*node]),
        (None, victims) => (victims.as_ref(), all_servers),
    };
    let services = || hosts.iter().filter_map(|&host| system.service(host));
    let wrong = |message: &str| Err(("victims", message.to_owned()));
    if matches!(quantity, Some(Victims::Leader | Victims::Follower))
        && services().all(|service| service.leader.is_none())
    {
        return wrong("no leader is known: expected the key `leader` in the service");
    }
    if quantity == Some(&Victims::Minority) && hosts.len() < 3 {
        return wrong("these hosts have no minority: expected `one`, or at least 3 replicas");
    }
    let hits_driver = quantity == Some(&Victims::Client) || services().count() < hosts.len();
    let group = |host: &NodeId| system.member(*host).map(|member| member.group);
    let is_one_service = hosts.iter().all(|host| group(host) == hosts.first().and_then(group));
    for &kind in &keys.kinds {
        let name = kind.name();
        match kind {
            Stop | Upgrade | AddReplica | RemoveReplica if hits_driver => {
                return wrong(&format!("`{name}` does not work for drivers: expected services"));
            }
            Upgrade if keys.command.is_some() && !is_one_service => {
                return wrong(
                    "the command replaces that of one service: expected `all of SERVICE`",
                );
            }
            AddReplica
                if services().all(|it| it.replicas_max.is_none_or(|max| max == it.replicas))
                    && !keys.kinds.contains(&RemoveReplica) =>
            {
                return wrong(
                    "there is no replica to add: expected a higher `replicas_max` in the service",
                );
            }
            RemoveReplica
                if services()
                    .all(|it| it.replicas_max.unwrap_or(it.replicas) == it.replicas_min) =>
            {
                return wrong(
                    "there is no replica to remove: expected more than `replicas_min` in the service",
                );
            }
            _ => {}
        }
    }
    Ok(())
}

fn validate_cut_off_region(
    nodes: usize,
    region: &BTreeSet<NodeId>,
    spec: &FaultSpec,
) -> Result<(), InvalidFault> {
    let given = spec.given_keys();
    let mut others = ["shape", "cuts", "between", "until_behind"].into_iter();
    if let Some(key) = others.find(|key| given.iter().any(|given| given == key)) {
        return Err((key, format!("expected no `{key}`: the partition cuts off all its victims")));
    }
    if region.len() == nodes {
        let message = "the victims are all nodes: expected at least one node outside of them";
        return Err(("victims", message.to_owned()));
    }
    Ok(())
}

/// Checks that every key belongs to one of the kinds, and that no required key is missing.
fn validate_keys(
    kinds: &[AnyKind],
    spec: &FaultSpec,
    keys: &ServiceKeys,
) -> Result<(), InvalidFault> {
    let lasts = kinds.iter().find(|kind| !keys.is_instant(**kind));
    match (lasts, keys.lacks_lasting) {
        (Some(kind), true) => {
            return Err(("fault", format!("a fault of kind {} needs `lasting`", kind.name())));
        }
        (None, false) => {
            let name = kinds[0].name();
            return Err(("lasting", format!("expected no `lasting`: `{name}` is a single event")));
        }
        _ => {}
    }
    let mut given = spec.given_keys();
    given.extend(keys.given().map(|(key, _)| key.to_owned()));
    let allows = |kind: AnyKind, key: &str| kind.allowed_keys().contains(&key);
    if let Some(key) = given.iter().find(|key| !kinds.iter().any(|kind| allows(*kind, key))) {
        let owners = AnyKind::all().filter(|kind| allows(*kind, key));
        let owners: Vec<&str> = owners.map(AnyKind::name).collect();
        return Err(("fault", format!("`{key}` needs fault = {}", owners.join(" or "))));
    }
    for kind in kinds {
        let is_missing = |key: &&&str| !given.iter().any(|given| given == **key);
        if let Some(key) = kind.required_keys().iter().find(is_missing) {
            return Err(("fault", format!("a fault of kind {} needs `{key}`", kind.name())));
        }
    }
    Ok(())
}

fn validate_values(kinds: &[FaultKind], spec: &FaultSpec) -> Result<(), InvalidFault> {
    if kinds.contains(&FaultKind::Degrade) {
        spec.degradation().validate().map_err(|message| ("fault", message))?;
    }
    let min = Span::from_millis(1);
    for (key, span) in [("flap", spec.flap), ("spread", spec.spread), ("period", spec.period)] {
        if let Some(span) = span.filter(|&span| span < min) {
            return Err((key, format!("{span} is too short: expected at least {min}")));
        }
    }
    if let Some(per_event) = &spec.per_event {
        ascending("per_event", per_event.as_slice())?;
    }
    if let Some(sync) = &spec.sync {
        sync.validate().map_err(|message| ("sync", message))?;
    }
    validate_range("ppm", spec.ppm, valid_ppm, "expected a drift other than 0")?;
    validate_range("by_ms", spec.by_ms, valid_jump, "expected a jump other than 0")?;
    let longest = spec.lasting.as_slice().last().copied().unwrap_or_default();
    if let Some(flap) = spec.flap.filter(|&flap| flap >= longest) {
        return Err((
            "flap",
            format!("{flap} is not shorter than the partition, which lasts {longest}"),
        ));
    }
    if spec.unsynced.as_ref().is_some_and(|list| list.as_slice().is_empty()) {
        return Err(("unsynced", "expected at least one of lost, kept, torn".to_owned()));
    }
    if spec.point.as_ref().is_some_and(|list| list.as_slice().is_empty()) {
        return Err(("point", "expected at least one point".to_owned()));
    }
    Ok(())
}

fn validate_cuts(nodes: usize, spec: &FaultSpec) -> Result<(), InvalidFault> {
    let shapes = spec.shape.as_ref().map_or(&[][..], |shape| shape.as_slice());
    let key = if spec.between.is_some() { "between" } else { "cuts" };
    if spec.between.is_some() && spec.cuts.is_some() {
        return Err((key, "expected either `between` or `cuts`, not both".to_owned()));
    }
    let Some(cuts) = &spec.named_cuts() else {
        if spec.direction.is_some() && spec.fault.as_slice() == [FaultKind::Partition] {
            let message = "expected `between`, which names the nodes".to_owned();
            return Err(("direction", message));
        }
        if shapes.contains(&Shape::Named) {
            return Err((
                "shape",
                "expected `between` or `cuts` instead, which name the nodes".to_owned(),
            ));
        }
        return Ok(());
    };
    let message = match cuts.nodes().into_iter().find(|node| node.index() >= nodes) {
        Some(node) => format!("{node} does not exist: the cluster has {nodes} nodes"),
        None if cuts.iter().next().is_none() => {
            let example = match key {
                "between" => "[[\"n1\", \"n2\"], [\"n3\"]]",
                _ => "{ n1 = [\"n2\"] }",
            };
            format!("expected the nodes that are cut off from each other, like {example}")
        }
        None if cuts.iter().any(|(from, to)| from == to) => {
            "a node cannot be cut off from itself".to_owned()
        }
        None if spec.shape.is_some() || spec.victims.is_some() => {
            format!("expected no `shape` and no `victims`, because `{key}` names the nodes")
        }
        None => return Ok(()),
    };
    Err((key, message))
}

fn validate_shape(servers: usize, spec: &FaultSpec) -> Result<(), InvalidFault> {
    let shapes = spec.shape.as_ref().map_or(&Shape::ALL[..], |shape| shape.as_slice());
    if shapes.is_empty() {
        return Err(("shape", "expected at least one shape".to_owned()));
    }
    // A random shape that cuts nothing is skipped. A shape that is named in the scenario must cut
    // something.
    let named = |shape: Shape| spec.shape.is_some() && shapes.contains(&shape);
    let needed = match () {
        () if spec.named_cuts().is_some() => 1,
        () if named(Shape::MajoritiesRing) => 4,
        () if named(Shape::Partial) => 3,
        () => 2,
    };
    if servers < needed {
        let message =
            format!("this shape needs at least {needed} servers: the cluster has {servers}");
        return Err(("shape", message));
    }
    if spec.until_behind.is_some() && spec.victims.is_none() {
        let message = "expected `victims`: the node that has to fall behind";
        return Err(("until_behind", message.to_owned()));
    }
    Ok(())
}

fn validate_times(duration: Span, spec: &FaultSpec) -> Result<(), InvalidFault> {
    match (&spec.at, &spec.every) {
        (Some(_), Some(_)) | (None, None) => {
            let message = "expected either `at` (fixed times) or `every` (random ones)";
            return Err(("fault", message.to_owned()));
        }
        (Some(at), None) => validate_fixed(duration, at.as_slice(), spec)?,
        (None, Some(every)) => {
            ascending("every", every.as_slice())?;
            let shortest = every.as_slice()[0];
            if shortest.0 < Duration::from_millis(2) {
                return Err(("every", format!("{shortest} is too short: expected at least 2ms")));
            }
        }
    }
    let from = spec.from.unwrap_or_default();
    let until = spec.until.unwrap_or(duration);
    if from >= until || from >= duration {
        let message =
            format!("no fault can start: {from} is not before the end, {}", until.min(duration));
        return Err((if spec.from.is_some() { "from" } else { "until" }, message));
    }
    if spec.when.as_ref().is_some_and(|when| when.as_slice().is_empty()) {
        return Err(("when", "expected at least one probe".to_owned()));
    }
    ascending("lasting", spec.lasting.as_slice())
}

fn validate_fixed(duration: Span, at: &[Span], spec: &FaultSpec) -> Result<(), InvalidFault> {
    if at.is_empty() {
        return Err(("at", "expected at least one time".to_owned()));
    }
    if let Some(late) = at.iter().find(|at| **at >= duration) {
        return Err(("at", too_late(*late, duration)));
    }
    if spec.from.is_some() || spec.until.is_some() {
        return Err(("at", "`from` and `until` need `every`".to_owned()));
    }
    Ok(())
}

/// The error for a fault that starts after the safety phase.
pub(crate) fn too_late(at: Span, duration: Span) -> String {
    format!("{at} is too late: faults end after {duration} (`duration`)")
}

/// Checks an optional range of two numbers: both must be valid, in ascending order, and not both
/// zero.
fn validate_range<N: Copy + Default + PartialOrd>(
    key: &'static str,
    numbers: Option<[N; 2]>,
    valid: impl Fn(N) -> Result<(), String>,
    if_zero: &str,
) -> Result<(), InvalidFault> {
    let Some([min, max]) = numbers else {
        return Ok(());
    };
    valid(min).and_then(|()| valid(max)).map_err(|message| (key, message))?;
    if min > max {
        return Err((key, "expected two numbers in ascending order".to_owned()));
    }
    if min == N::default() && max == min {
        return Err((key, if_zero.to_owned()));
    }
    Ok(())
}

/// Checks a list of one duration, or of two in ascending order.
fn ascending(key: &'static str, spans: &[Span]) -> Result<(), InvalidFault> {
    match spans {
        [one] if !one.0.is_zero() => Ok(()),
        [min, max] if !min.0.is_zero() && min <= max => Ok(()),
        _ => {
            let expected = "expected one duration, or two in ascending order: [\"1s\", \"3s\"]";
            Err((key, expected.to_owned()))
        }
    }
}

fn validate_victims<S>(
    scenario: &ScenarioOf<S>,
    kind: AnyKind,
    spec: &FaultSpec,
) -> Result<(), InvalidFault> {
    let is_partition = kind == AnyKind::Node(FaultKind::Partition);
    let servers = scenario.cluster.servers.get();
    let nodes = scenario.cluster.nodes();
    let message = match &spec.victims {
        Some(Victims::Node(node)) if node.index() >= nodes => {
            format!("{node} does not exist: the cluster has {nodes} nodes")
        }
        Some(Victims::Client) if scenario.cluster.clients.get() == 0 => {
            "this cluster has no clients".to_owned()
        }
        Some(Victims::Minority) if servers < 3 => {
            format!("{servers} servers have no minority: expected `one`, or at least 3 servers")
        }
        Some(Victims::Client) if is_partition => {
            "the victim of a partition must be a server: clients join one side at random".to_owned()
        }
        Some(Victims::Node(node)) if is_partition && node.index() >= servers => {
            format!("the victim of a partition must be a server: {node} is a client")
        }
        Some(victims) if is_partition && !victims.is_one() => {
            "a partition accepts a single victim: expected `one`, `leader`, `rolling` or a node like n1"
                .to_owned()
        }
        Some(_) => return Ok(()),
        None if is_partition => return Ok(()),
 None if spec.between.is_some() && kind.allowed_keys().contains(&"between") => return Ok(()),
        None => "this fault needs victims".to_owned(),
    };
    Err(("victims", message))
}
