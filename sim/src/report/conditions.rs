//! Describes the nodes, the network and the disks of a scenario in one line.

use super::explain::counted;
use crate::case::{Case, LoadedCase, system_of};
use crate::network::{Bursts, Capacity, Latency, LinkProfile};
use crate::scenario::NetworkSpec;
use crate::scenario::system::{Group, Role, System};
use crate::span::Span;
use std::fmt::Write as _;

/// Links with their own properties are described one by one if there are at most this many.
const LINKS_MAX: usize = 4;

/// Describes the cluster: `3 servers and 1 client; messages take 1ms to 10ms, 1/10 are lost; syncs
/// take 1ms`.
pub(super) fn conditions(case: &dyn Case) -> String {
    let mut text = system_of(case).map_or_else(|| cluster(case), groups);
    let network = case.network();
    let _ = write!(text, "; {}", link(&network.profile()));
    let NetworkSpec { links, sync, .. } = network;
    if links.len() <= LINKS_MAX {
        for special in links {
            let [from, to] = [special.from, special.to].map(|node| case.node_names().of(node));
            let _ = write!(text, "; {from} to {to}: {}", link(&special.profile(network)));
        }
    } else {
        let _ = write!(text, "; {} links have their own properties", links.len());
    }
    for description in case.describe_nodes() {
        let _ = write!(text, "; {description}");
    }
    if case.as_loaded().is_none_or(LoadedCase::has_disks) {
        let _ = write!(text, "; syncs take {}", latency(sync));
    }
    text
}

fn cluster(case: &dyn Case) -> String {
    // An engine can add hosts that are neither servers nor clients.
    let nodes = case.as_loaded().map_or(case.nodes(), |loaded| loaded.cluster().nodes());
    match (counted(case.servers(), "server"), nodes - case.servers()) {
        (servers, 0) => servers,
        (servers, clients) => format!("{servers} and {}", counted(clients, "client")),
    }
}

/// For example `services: 2 x api, db; driver: shop`.
fn groups(system: &System) -> String {
    let describe = |group: &Group| match (group.replicas, group.hosts().count()) {
        (1, 1) => group.name.clone(),
        (first, most) if first == most => format!("{first} x {}", group.name),
        (first, most) => format!("{first} to {most} x {}", group.name),
    };
    let of_role = |role: Role| {
        let groups = system.groups.iter().filter(|group| group.role == role);
        let names: Vec<String> = groups.map(describe).collect();
        let plural = if names.len() == 1 { "" } else { "s" };
        (!names.is_empty()).then(|| format!("{}{plural}: {}", noun(role), names.join(", ")))
    };
    let all = [Role::Service, Role::Job, Role::Driver].into_iter().filter_map(of_role);
    all.collect::<Vec<_>>().join("; ")
}

pub(super) fn noun(role: Role) -> &'static str {
    match role {
        Role::Service => "service",
        Role::Driver => "driver",
        Role::Job => "job",
    }
}

fn link(profile: &LinkProfile) -> String {
    let mut text = format!("messages take {}", latency(&profile.latency));
    for (ratio, effect) in [(profile.loss, "are lost"), (profile.duplication, "are duplicated")] {
        if !ratio.is_never() {
            let _ = write!(text, ", {ratio} {effect}");
        }
    }
    if let Some(Bursts { good, bad, loss }) = profile.bursts {
        let _ = write!(text, ", {loss} are lost in bursts of {bad}, {good} apart");
    }
    if let Some(Capacity { bytes_per_s, queue_bytes }) = profile.capacity {
        let _ =
            write!(text, ", bandwidth {bytes_per_s} bytes/s with a queue of {queue_bytes} bytes");
    }
    text
}

fn latency(latency: &Latency) -> String {
    let Latency { min, mean, tail, tail_max } = latency;
    let max = Span((mean.0 * 2).saturating_sub(min.0));
    let mut text = min.to_string();
    if max > *min {
        let _ = write!(text, " to {max}");
    }
    if !tail.is_never() {
        let _ = write!(text, ", {tail} up to {tail_max}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::Ratio;

    #[test]
    fn the_description_of_a_link_contains_all_its_faults() {
        let bad = LinkProfile {
            loss: Ratio::new(1, 10).unwrap(),
            bursts: Some(Bursts {
                good: Span::from_secs(1),
                bad: Span::from_millis(100),
                loss: Ratio::new(1, 2).unwrap(),
            }),
            capacity: Some(Capacity { bytes_per_s: 1000, queue_bytes: 64 }),
            ..LinkProfile::default()
        };
        let expected = "messages take 1ms to 10ms, 1/10 are lost, \
            1/2 are lost in bursts of 100ms, 1s apart, \
            bandwidth 1000 bytes/s with a queue of 64 bytes";
        assert_eq!(link(&bad), expected);
        assert_eq!(link(&bad.plain()), "messages take 1ms to 10ms");
    }
}
