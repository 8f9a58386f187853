//! What the faults of a run need from the cluster.

use super::inject::Undo;
use crate::fault::AnyFault;
use crate::nemesis::ServerState;
use crate::network::{InFlight, Latency, LinkProfile};
use crate::node_names::NodeNames;
use crate::world::{FaultId, Moment, Stats, Trace, TraceDetail};
use splitbrain_core::{NodeId, Status, Time};
use std::sync::Arc;

/// Reads the nodes of a run, and starts and ends faults. [`Engine`](crate::engine::Engine)
/// documents the methods of the same names.
pub(crate) trait Nodes {
    fn now(&self) -> Time;
    fn stats(&self) -> Stats;
    fn digest(&self) -> u64;
    fn probes(&self) -> Vec<u64>;
    fn trace(&mut self, detail: TraceDetail);
    fn take_trace(&mut self) -> Option<Trace>;
    fn trace_fault(&mut self, nodes: &[NodeId], description: &str);

    /// The number of nodes: servers and clients.
    fn node_count(&self) -> usize;
    fn names(&self) -> &NodeNames;
    fn status(&self, node: NodeId) -> Status;
    fn halted(&self, node: NodeId) -> Option<&str>;
    fn server_state(&self, node: NodeId) -> ServerState;
    /// Returns the progress of a node, unless it is down.
    fn progress(&self, node: NodeId) -> Option<u64>;
    fn leader(&self) -> Option<NodeId>;

    fn set_links(&mut self, profile: &LinkProfile);
    fn set_link(&mut self, from: NodeId, to: NodeId, profile: &LinkProfile);
    fn set_sync_latency(&mut self, latency: &Latency);
    /// Starts a fault now. Returns the actual fault and the action that ends it, or `None` if the
    /// fault has no effect on any node. The actual fault contains only the nodes that it can affect:
    /// for example, a process that is down cannot crash.
    fn start_fault(&mut self, fault: AnyFault) -> Option<(AnyFault, Undo)>;
    /// `is_healed` says whether this is a flapping partition that is healed at the moment.
    fn end_fault(&mut self, undo: &Undo, is_healed: bool);
    /// Whether a fault has turned out to have no effect, such as a command that has failed.
    fn has_failed(&self, _fault: FaultId) -> bool {
        false
    }
    /// Heals a flapping partition, or with `returns`, cuts its links again.
    fn flap(&mut self, undo: &Undo, returns: Option<InFlight>);
    /// Restarts the processes that have halted themselves, because the cause may be fixed.
    fn restart_halted(&mut self);
    /// The time until which a program has asked for a break without faults.
    fn quiet_until(&self) -> Time {
        Time::ZERO
    }

    fn observe_probes(&mut self, is_on: bool);
    fn take_observed_probes(&mut self) -> Vec<(Arc<str>, NodeId)>;

    // Only nodes that are state machines declare probes.

    /// The probes that [`await_probes`](Nodes::await_probes) accepts.
    fn awaitable_probes(&mut self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Lets the engine return when a node reaches one of these probes.
    fn await_probes(&mut self, _probes: &mut dyn Iterator<Item = &str>) {}
    /// Returns the awaited probes that nodes have reached since the last call.
    fn take_reached_probes(&mut self) -> Vec<(&'static str, NodeId)> {
        Vec::new()
    }
    fn record_moments(&mut self) {}
    fn take_moments(&mut self) -> Vec<Moment> {
        Vec::new()
    }
}
