//! Starts and ends faults through the methods of an [`Engine`].

use crate::engine::Engine;
use crate::fault::Fault;
use crate::network::{Degradation, InFlight, Latency, LinkProfile, LinkSet};
use crate::world::{CrashPoint, FaultId, Unsynced};
use splitbrain_core::{Node, NodeId, Status};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::time::Duration;

/// An engine with nodes of the type `N`.
pub(super) struct Controlled<'a, N, E>(pub(super) &'a mut E, pub(super) PhantomData<N>);

/// Declares [`Controls`] with these methods of [`Engine`], and passes their calls on to the engine.
macro_rules! controls {
    (
        reading { $(fn $read:ident($($read_name:ident: $read_type:ty),*) -> $value:ty;)* }
        changing { $(fn $change:ident($($name:ident: $type:ty),*) $(-> $result:ty)?;)* }
    ) => {
        /// An [`Engine`] without the type of its nodes, so that this file is compiled once.
        pub(super) trait Controls {
            fn node_count(&self) -> usize;
            fn status(&self, node: NodeId) -> Status;
            $(fn $read(&self, $($read_name: $read_type),*) -> $value;)*
            $(fn $change(&mut self, $($name: $type),*) $(-> $result)?;)*
        }

        impl<N: Node, E: Engine<N>> Controls for Controlled<'_, N, E> {
            fn node_count(&self) -> usize {
                self.0.cluster().len()
            }
            fn status(&self, node: NodeId) -> Status {
                self.0.cluster().status(node)
            }
            $(fn $read(&self, $($read_name: $read_type),*) -> $value {
                self.0.$read($($read_name),*)
            })*
            $(fn $change(&mut self, $($name: $type),*) $(-> $result)? {
                self.0.$change($($name),*)
            })*
        }
    };
}

controls! {
    reading {
        fn incarnation(node: NodeId) -> u32;
        fn is_running_or_starting(node: NodeId) -> bool;
        fn durable_records(node: NodeId) -> usize;
        fn is_corrupt(node: NodeId, position: usize) -> bool;
    }
    changing {
        fn trace_fault(nodes: &[NodeId], description: &dyn Fn() -> String);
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

/// The action that ends an active fault.
#[derive(Clone, Debug)]
pub(crate) enum Undo {
    /// Ends an entry of the [ledger](crate::engine::ledger).
    InLedger(FaultId),
    ReconnectLinks(LinkSet),
    Unclog(LinkSet),
    /// The nodes that the fault holds down.
    Restart(Vec<NodeId>),
    /// The paused nodes with their incarnations. A node that has crashed since the pause is not
    /// resumed.
    Resume(Vec<(NodeId, u32)>),
    /// Ends a fault that the engine identifies by an ID. The text and the nodes are for the trace.
    EndFault(FaultId, &'static str, Vec<NodeId>),
    RemoveSlowdown(Vec<NodeId>, Duration),
    RemoveDrift(BTreeMap<NodeId, i32>),
    JumpBack(BTreeMap<NodeId, i64>),
    RestoreSyncs(Vec<NodeId>),
    FreeDisk(Vec<NodeId>),
    /// The damage is permanent.
    Permanent,
}

/// Starts a fault, as [`Nodes::start_fault`](super::controls::Nodes::start_fault) describes it.
pub(super) fn inject(world: &mut dyn Controls, mut fault: Fault) -> Option<(Fault, Undo)> {
    let count = world.node_count();
    let feasible = |node: NodeId| match &fault {
        Fault::Crash { .. } => world.is_running_or_starting(node),
        Fault::Pause { .. } => world.status(node) == Status::Up,
        Fault::Corrupt { records } => {
            let position = records.get(&node).copied().unwrap_or(0) as usize;
            position < world.durable_records(node) && !world.is_corrupt(node, position)
        }
        _ => node.index() < count,
    };
    let victims: Vec<NodeId> = fault.nodes().into_iter().filter(|&n| feasible(n)).collect();
    fault.retain(&|node| victims.contains(&node));
    if fault.nodes().is_empty() {
        return None;
    }
    world.trace_fault(&victims, &|| fault.to_string());
    let undo = start(world, &fault, victims);
    Some((fault, undo))
}

pub(super) fn start(world: &mut dyn Controls, fault: &Fault, victims: Vec<NodeId>) -> Undo {
    match fault {
        Fault::Partition { cuts, in_flight, .. } => {
            world.cut(cuts, *in_flight == InFlight::Cut);
            Undo::ReconnectLinks(cuts.clone())
        }
        Fault::Crash { unsynced, .. } => {
            for &node in &victims {
                world.crash_keeping(node, *unsynced);
            }
            hold_down(world, victims)
        }
        Fault::Wipe { .. } => {
            for &node in &victims {
                world.wipe(node);
            }
            hold_down(world, victims)
        }
        Fault::Pause { .. } => {
            for &node in &victims {
                world.pause(node);
            }
            Undo::Resume(victims.iter().map(|&node| (node, world.incarnation(node))).collect())
        }
        Fault::Degrade { links, by } => {
            Undo::EndFault(world.degrade(links, *by), "links are normal again", victims)
        }
        Fault::Clog { links } => {
            world.clog(links);
            Undo::Unclog(links.clone())
        }
        Fault::SlowSync { sync, .. } => {
            let fault = world.slow_syncs(&victims, sync);
            Undo::EndFault(fault, "syncs are no longer slow", victims)
        }
        Fault::CrashAt { point, .. } => {
            Undo::EndFault(world.arm(&victims, point), "no more planned crashes", victims)
        }
        Fault::Slow { per_event, .. } => {
            for &node in &victims {
                world.slow_down(node, per_event.0, true);
            }
            Undo::RemoveSlowdown(victims, per_event.0)
        }
        Fault::Drift { ppm } => {
            for (&node, &ppm) in ppm {
                world.drift(node, ppm);
            }
            Undo::RemoveDrift(ppm.clone())
        }
        Fault::Jump { by_ms } => {
            for (&node, &by_ms) in by_ms {
                world.jump(node, nanoseconds(by_ms));
            }
            Undo::JumpBack(by_ms.clone())
        }
        Fault::Strobe { by_ms, every, .. } => {
            let fault = world.strobe(&victims, nanoseconds(*by_ms), every.0);
            Undo::EndFault(fault, "wall clocks no longer jump", victims)
        }
        Fault::FailSync { .. } => {
            for &node in &victims {
                world.fail_syncs(node, true);
            }
            Undo::RestoreSyncs(victims)
        }
        Fault::FullDisk { .. } => {
            for &node in &victims {
                world.fill_disk(node, true);
            }
            Undo::FreeDisk(victims)
        }
        Fault::Corrupt { records } => {
            for (&node, &position) in records {
                world.corrupt(node, position as usize);
            }
            Undo::Permanent
        }
    }
}

fn nanoseconds(ms: i64) -> i64 {
    ms.saturating_mul(1_000_000)
}

fn hold_down(world: &mut dyn Controls, nodes: Vec<NodeId>) -> Undo {
    for &node in &nodes {
        world.hold_down(node);
    }
    Undo::Restart(nodes)
}

fn trace(world: &mut dyn Controls, nodes: &[NodeId], description: &str) {
    world.trace_fault(nodes, &|| description.to_owned());
}

pub(super) fn undo(world: &mut dyn Controls, undo: &Undo) {
    match undo {
        Undo::ReconnectLinks(cuts) => {
            world.mend(cuts);
            let nodes: Vec<NodeId> = cuts.nodes().into_iter().collect();
            world.trace_fault(&nodes, &|| format!("partition heals: {cuts}"));
        }
        Undo::Restart(nodes) => {
            for &node in nodes {
                world.let_up(node);
            }
        }
        Undo::Resume(nodes) => {
            for &(node, incarnation) in nodes {
                if world.incarnation(node) == incarnation && world.status(node) == Status::Paused {
                    world.resume(node);
                    world.trace_fault(&[node], &|| format!("resume {node}"));
                }
            }
        }
        Undo::Unclog(links) => {
            let nodes: Vec<NodeId> = links.nodes().into_iter().collect();
            world.trace_fault(&nodes, &|| format!("unclog {}", links.describe()));
            world.unclog(links);
        }
        Undo::EndFault(fault, description, nodes) => {
            world.end_fault(*fault);
            trace(world, nodes, description);
        }
        Undo::Permanent | Undo::InLedger(_) => {}
        Undo::RemoveSlowdown(nodes, by) => {
            for &node in nodes {
                world.slow_down(node, *by, false);
            }
            trace(world, nodes, "no longer slow");
        }
        Undo::RemoveDrift(ppm) => {
            for (&node, &ppm) in ppm {
                world.drift(node, -ppm);
            }
            let nodes: Vec<NodeId> = ppm.keys().copied().collect();
            trace(world, &nodes, "clocks no longer drift");
        }
        Undo::JumpBack(by_ms) => {
            for (&node, &by_ms) in by_ms {
                world.jump(node, nanoseconds(-by_ms));
            }
            let nodes: Vec<NodeId> = by_ms.keys().copied().collect();
            trace(world, &nodes, "wall clocks jump back");
        }
        Undo::RestoreSyncs(nodes) => {
            for &node in nodes {
                world.fail_syncs(node, false);
            }
            trace(world, nodes, "syncs no longer fail");
            restart_halted(world, nodes);
        }
        Undo::FreeDisk(nodes) => {
            for &node in nodes {
                world.fill_disk(node, false);
            }
            trace(world, nodes, "the disk has free space again");
            restart_halted(world, nodes);
        }
    }
}

/// Restarts processes that have halted themselves, because the cause may be fixed.
pub(super) fn restart_halted(world: &mut dyn Controls, nodes: &[NodeId]) {
    for &node in nodes {
        world.restart_halted(node);
    }
}
