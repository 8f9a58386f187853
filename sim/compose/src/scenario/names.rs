//! Gives each service a name that a scenario allows.

use std::collections::{BTreeMap, BTreeSet};

use super::Service;
use crate::error::Place;
use crate::node::Node;

const NAME_BYTES_MAX: usize = 60;
const SUFFIX: &str = "-service";

/// The words for victims, and the names of other hosts.
const RESERVED: [&str; 13] = [
    "ahead",
    "all",
    "behind",
    "client",
    "follower",
    "leader",
    "localhost",
    "majority",
    "minority",
    "one",
    "rolling",
    "splitbrain",
    "syncing",
];

pub(super) fn choose<'a>(
    running: &BTreeMap<&'a str, &'a Node>,
    warnings: &mut Vec<(Place, String)>,
) -> BTreeMap<&'a str, String> {
    let services = || running.iter().map(|(name, node)| Service { name, node });
    let replicated: BTreeSet<String> =
        services().filter(|service| may_have_replicas(*service)).map(|s| spelled(s.name)).collect();
    let is_free = |name: &str, service: Service<'_>| {
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
        let is_replica = (name.rsplit_once('-'))
            .is_some_and(|(other, number)| replicated.contains(other) && is_number(number));
        // The victims `client` are the drivers anyway.
        let is_reserved = RESERVED.contains(&name) && !(name == "client" && service.is_driver());
        !(is_replica || is_reserved || name.strip_prefix('n').is_some_and(is_number))
    };
    let (kept, renamed): (Vec<_>, Vec<_>) =
        services().partition(|s| spelled(s.name) == s.name && is_free(s.name, *s));
    let mut names: BTreeMap<_, _> = kept.iter().map(|s| (s.name, s.name.to_owned())).collect();
    for service in renamed {
        let mut name = spelled(service.name);
        let stem = name[..name.len().min(NAME_BYTES_MAX - SUFFIX.len() - 3)].to_owned();
        let mut attempt = 0;
        while !is_free(&name, service) || names.values().any(|other| *other == name) {
            attempt += 1;
            name = format!(
                "{stem}{SUFFIX}{}",
                if attempt > 1 { attempt.to_string() } else { String::new() }
            );
        }
        warnings.push(service.node.spot.warning(format!(
            "the service `{}` is called `{name}` in faults and reports; programs can use both names",
            service.name
        )));
        names.insert(service.name, name);
    }
    names
}

fn may_have_replicas(service: Service<'_>) -> bool {
    let own = |key| service.node.at(&[super::EXTENSION, key]).is_some();
    service.replicas() > 1 || own("replicas") || own("replicas_max")
}

/// The name in the letters of host names. Names of services are ASCII.
fn spelled(name: &str) -> String {
    let prefix = if name.starts_with(|c: char| c.is_ascii_alphabetic()) { "" } else { "service-" };
    let mut name = format!("{prefix}{}", name.to_ascii_lowercase().replace('.', "-"));
    name.truncate(NAME_BYTES_MAX);
    name
}
