//! Functions that examine all members, for the property `convergence`.

use super::{Key, Member};
use crate::names::Keys;
use splitbrain_core::{Cluster, NodeId, SortedSet};

/// Checks that all running members agree on the members and the registrations, that the
/// registrations match the processes, that no unique name and no child has two processes, and that
/// all children run.
///
/// # Errors
/// The first difference.
pub fn converged(cluster: Cluster<'_, Member>) -> Result<(), String> {
    let expected: Vec<NodeId> = cluster.running().map(|(id, _)| id).collect();
    let Some((first, reference)) = cluster.running().next() else { return Ok(()) };
    let lists_all = |id: NodeId, member: &Member| match member.swim.members() {
        members if members == expected => Ok(()),
        members => Err(format!("{id} lists {members:?}, but {expected:?} are running")),
    };
    // All lists of members together have n² entries, so the registrations are compared first. A
    // wrong list may be the cause of their difference.
    let differs = |(_, member): &(_, &Member)| member.registrations != reference.registrations;
    if let Some((id, member)) = cluster.running().find(differs) {
        lists_all(first, reference)?;
        lists_all(id, member)?;
        return Err(format!("{id} and {first} have different registrations"));
    }
    let mut processes = SortedSet::new();
    for (id, member) in cluster.running() {
        lists_all(id, member)?;
        processes.extend(member.processes.iter().map(|(key, process)| (key, process.dot)));
    }
    let registrations = reference.registrations.iter();
    let registered = registrations.filter(|(_, key)| !matches!(key, Key::Wanted(_)));
    let registered: SortedSet<_> = registered.map(|(dot, key)| (key, *dot)).collect();
    if let Some((key, dot)) = registered.iter().find(|entry| !processes.contains(*entry)) {
        return Err(format!(
            "{key:?} is registered on {}, but does not run there",
            dot.replica.node
        ));
    }
    if let Some((key, dot)) = processes.iter().find(|entry| !registered.contains(*entry)) {
        return Err(format!("{key:?} runs on {}, but is not registered", dot.replica.node));
    }
    for (key, _) in &registered {
        let is_unique = !matches!(key, Key::Name(_)) || reference.settings.keys == Keys::Unique;
        if is_unique && reference.registrations.of(key).count() > 1 {
            return Err(format!("{key:?} has several processes"));
        }
    }
    let runs = |child| reference.registrations.of(&Key::Child(child)).next().is_some();
    match reference.registrations.wanted().find(|&child| !runs(child.clone())) {
        Some(child) => Err(format!("no member runs the child {child}")),
        None => Ok(()),
    }
}
