//! Functions that shorten lists and scripts. The faults and operations of a script are called its
//! decisions.

use super::faults;
use crate::fault::{ServiceFault, Timed};
use crate::run::{Request, Script};
use crate::scenario::renumbered;
use crate::span::Span;
use serde_json::Value;
use splitbrain_core::NodeId;

/// Returns a copy of a list without the `size` items that start at this index.
pub(super) fn without_range<T: Clone>(items: &[T], index: usize, size: usize) -> Vec<T> {
    let end = items.len().min(index + size);
    [&items[..index], &items[end..]].concat()
}

/// Returns the decisions before this time.
pub(super) fn before(script: &Script<Value>, end: Span) -> Script<Value> {
    let mut script = script.clone();
    if let Some(faults) = &mut script.faults {
        faults.retain(|fault| fault.at < end);
    }
    if let Some(operations) = &mut script.operations {
        operations.retain(|operation| operation.at < end);
    }
    script
}

pub(super) fn last_decision(script: &Script<Value>) -> Span {
    let faults = super::faults_of(script).iter().map(|fault| fault.at);
    let operations = super::operations_of(script).iter().map(|operation| operation.at);
    faults.chain(operations).max().unwrap_or_default()
}

/// Moves all decisions to earlier times, so that the time before the first one is halved. Also
/// returns by how much they moved.
pub(super) fn move_earlier(
    script: &Script<Value>,
    service_faults: &mut [Timed<ServiceFault>],
) -> (Script<Value>, Span) {
    let mut script = script.clone();
    let faults = script.faults.iter_mut().flatten().map(|fault| &mut fault.at);
    let faults = faults.chain(service_faults.iter_mut().map(|fault| &mut fault.at));
    let operations = script.operations.iter_mut().flatten();
    let mut times: Vec<&mut Span> =
        faults.chain(operations.map(|operation| &mut operation.at)).collect();
    let first = times.iter().map(|at| at.0.as_millis() as u64).min();
    let by = Span::from_millis(first.unwrap_or(0).div_ceil(2));
    for at in &mut times {
        at.0 = at.0.saturating_sub(by.0);
    }
    (script, by)
}

/// Adapts a script to a cluster without this node, and drops the operations of the node.
/// `invoked_at` lists the nodes at which operations start. `invoked_at_after` lists them for the
/// smaller cluster, with their new IDs.
pub(super) fn without_node(
    script: &Script<Value>,
    removed: NodeId,
    invoked_at: &[NodeId],
    invoked_at_after: &[NodeId],
) -> Script<Value> {
    let client = |client: u32| {
        let node = renumbered(*invoked_at.get(client as usize)?, removed)?;
        let index = invoked_at_after.iter().position(|&other| other == node)?;
        u32::try_from(index).ok()
    };
    let operation = |request: &Request<Value>| {
        Some(Request { client: client(request.client)?, ..request.clone() })
    };
    let fault = |injection: &crate::Injection| {
        Some(crate::Injection {
            fault: faults::without_node(&injection.fault, removed)?,
            ..injection.clone()
        })
    };
    Script {
        faults: script.faults.as_ref().map(|faults| faults.iter().filter_map(fault).collect()),
        operations: script
            .operations
            .as_ref()
            .map(|operations| operations.iter().filter_map(operation).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_range_removes_consecutive_items() {
        let items = [1, 2, 3, 4, 5];
        assert_eq!(without_range(&items, 0, 2), [3, 4, 5]);
        assert_eq!(without_range(&items, 3, 9), [1, 2, 3]);
        assert!(without_range(&items, 0, 5).is_empty());
    }

    #[test]
    fn clients_keep_their_operations_when_another_node_is_removed() {
        let n = NodeId::from_index;
        let request = |client| Request { at: Span::from_secs(1), client, op: Value::from(client) };
        let script = Script { faults: None, operations: Some(vec![request(0), request(1)]) };
        // The cluster has two servers and two clients. Remove a server, then a client.
        let without_server = without_node(&script, n(0), &[n(2), n(3)], &[n(1), n(2)]);
        assert_eq!(without_server, script);
        let without_client = without_node(&script, n(2), &[n(2), n(3)], &[n(2)]);
        let left = without_client.operations.unwrap();
        assert_eq!((left.len(), left[0].client, &left[0].op), (1, 0, &Value::from(1)));
    }
}
