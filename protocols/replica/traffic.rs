//! Reads the effects of a handler, for invariants that keep their own record.

use splitbrain_core::{Effect, Node, NodeId};

/// The messages among these effects, each with its receiver.
pub(crate) fn sent<N: Node>(effects: &[Effect<N>]) -> impl Iterator<Item = (NodeId, &N::Message)> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Send { to, message } | Effect::SendEager { to, message } => Some((*to, message)),
        _ => None,
    })
}

/// Shows one event to an invariant. `nodes` is the state both before and after the event.
#[cfg(test)]
pub(crate) fn show<N: Node>(
    invariant: &mut dyn splitbrain_core::Invariant<N>,
    (nodes, now): (&[Option<N>], splitbrain_core::Time),
    (node, input): (usize, splitbrain_core::Input<'_, N>),
    effects: &[Effect<N>],
) -> Result<(), String> {
    use splitbrain_core::{Cluster, Links, Status};
    let up = |node: &Option<N>| if node.is_some() { Status::Up } else { Status::Down };
    let status: Vec<Status> = nodes.iter().map(up).collect();
    let (links, node) = (Links::all_connected(nodes.len()), NodeId::from_index(node));
    let cluster = Cluster::new(now, nodes, &status, &links);
    assert!(invariant.reads_traffic());
    invariant.on_input(cluster, node, input);
    let checked = invariant.on_effects(cluster, node, effects);
    invariant.observe(cluster, node).and(checked).map_err(|violation| violation.what)
}
