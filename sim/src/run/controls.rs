//! The part of an [`Engine`] that does not depend on the type of the nodes.

use super::simulation::TypedSimulation;
use crate::engine::Engine;
use crate::network::{Degradation, Latency, LinkProfile, LinkSet};
use crate::protocol::Protocol;
use crate::world::{
    CrashPoint, FaultId, Moment, Stats, Trace, TraceDetail, Unsynced, World, probes,
};
use splitbrain_core::{NodeId, Status, Time};
use std::sync::Arc;
use std::time::Duration;

/// Declares [`Controls`] with these methods of [`Engine`], and passes their calls on to the engine.
macro_rules! controls {
    (
        reading { $(fn $read:ident($($read_name:ident: $read_type:ty),*) -> $value:ty;)* }
        changing { $(fn $change:ident($($name:ident: $type:ty),*) $(-> $result:ty)?;)* }
    ) => {
        /// Reads and changes a simulated cluster. [`Engine`] documents the methods.
        pub(super) trait Controls {
            $(fn $read(&self, $($read_name: $read_type),*) -> $value;)*
            $(fn $change(&mut self, $($name: $type),*) $(-> $result)?;)*
        }

        impl<P: Protocol, E: Engine<P::Node>> Controls for TypedSimulation<'_, P, E> {
            $(fn $read(&self, $($read_name: $read_type),*) -> $value {
                self.engine.$read($($read_name),*)
            })*
            $(fn $change(&mut self, $($name: $type),*) $(-> $result)? {
                self.engine.$change($($name),*)
            })*
        }
    };
}

controls! {
    reading {
        fn now() -> Time;
        fn stats() -> Stats;
        fn digest() -> u64;
        fn probes() -> Vec<u64>;
        fn incarnation(node: NodeId) -> u32;
        fn is_running_or_starting(node: NodeId) -> bool;
        fn halted(node: NodeId) -> Option<&str>;
        fn durable_records(node: NodeId) -> usize;
        fn is_syncing(node: NodeId) -> bool;
        fn is_corrupt(node: NodeId, position: usize) -> bool;
    }
    changing {
        fn trace(detail: TraceDetail);
        fn take_trace() -> Option<Trace>;
        fn observe_probes(is_on: bool);
        fn take_observed_probes() -> Vec<(Arc<str>, NodeId)>;
        fn trace_fault(nodes: &[NodeId], description: &dyn Fn() -> String);
        fn set_links(profile: &LinkProfile);
        fn set_sync_latency(latency: &Latency);
        fn set_link(from: NodeId, to: NodeId, profile: &LinkProfile);
        fn degrade(links: &LinkSet, by: Degradation) -> FaultId;
        fn clog(links: &LinkSet);
        fn unclog(links: &LinkSet);
        fn slow_syncs(nodes: &[NodeId], latency: &Latency) -> FaultId;
        fn arm(nodes: &[NodeId], point: &CrashPoint) -> FaultId;
        fn slow_down(node: NodeId, by: Duration, more: bool);
        fn drift(node: NodeId, by_ppm: i32);
        fn jump(node: NodeId, by_ns: i64);
        fn strobe(nodes: &[NodeId], by_ns: i64, every: Duration) -> FaultId;
        fn fail_syncs(node: NodeId, more: bool);
        fn fill_disk(node: NodeId, more: bool);
        fn corrupt(node: NodeId, position: usize);
        fn end_fault(fault: FaultId);
        fn cut(cuts: &LinkSet, cut_in_flight: bool);
        fn mend(cuts: &LinkSet);
        fn crash_keeping(node: NodeId, unsynced: Unsynced);
        fn wipe(node: NodeId);
        fn hold_down(node: NodeId);
        fn let_up(node: NodeId);
        fn pause(node: NodeId);
        fn resume(node: NodeId);
        fn restart_halted(node: NodeId);
    }
}

/// Reads the nodes, and watches their declared probes. Only the kernel can watch these: the other
/// engines refuse scenarios with faults that wait for one.
pub(super) trait Nodes: Controls {
    /// The number of nodes: servers and clients.
    fn node_count(&self) -> usize;
    fn status(&self, node: NodeId) -> Status;
    /// Returns the role and the progress of a node, unless it is down.
    fn role_and_progress(&self, node: NodeId) -> Option<(&'static str, u64)>;
    fn leader(&self) -> Option<NodeId>;
    /// The probes that [`await_probes`](Nodes::await_probes) accepts.
    fn awaitable_probes(&mut self) -> Vec<&'static str>;
    /// Lets the engine return when a node reaches one of these probes.
    fn await_probes(&mut self, probes: &mut dyn Iterator<Item = &str>);
    /// Returns the awaited probes that nodes have reached since the last call.
    fn take_reached_probes(&mut self) -> Vec<(&'static str, NodeId)>;
    fn record_moments(&mut self);
    fn take_moments(&mut self) -> Vec<Moment>;
}

impl<P: Protocol, E: Engine<P::Node>> Nodes for TypedSimulation<'_, P, E> {
    fn node_count(&self) -> usize {
        self.engine.cluster().len()
    }

    fn status(&self, node: NodeId) -> Status {
        self.engine.cluster().status(node)
    }

    fn role_and_progress(&self, node: NodeId) -> Option<(&'static str, u64)> {
        use splitbrain_core::Node as _;
        self.engine.cluster().node(node).map(|state| (state.role(), state.progress()))
    }

    fn leader(&self) -> Option<NodeId> {
        P::leader(self.engine.cluster())
    }

    fn awaitable_probes(&mut self) -> Vec<&'static str> {
        self.engine.kernel().map_or(Vec::new(), |_| probes::names::<P::Node>().collect())
    }

    fn await_probes(&mut self, probes: &mut dyn Iterator<Item = &str>) {
        if let Some(world) = self.engine.kernel() {
            world.await_probes(probes);
        }
    }

    fn take_reached_probes(&mut self) -> Vec<(&'static str, NodeId)> {
        self.engine.kernel().map_or(Vec::new(), World::take_reached_probes)
    }

    fn record_moments(&mut self) {
        if let Some(world) = self.engine.kernel() {
            world.record_moments();
        }
    }

    fn take_moments(&mut self) -> Vec<Moment> {
        self.engine.kernel().map_or(Vec::new(), World::take_moments)
    }
}
