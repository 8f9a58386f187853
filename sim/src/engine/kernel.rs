//! The kernel as an [`Engine`].

use super::{Engine, KERNEL};
use crate::network::{Latency, LinkProfile, LinkSet};
use crate::world::{Ended, Stats, Stop, Trace, TraceDetail, Unsynced, World, WorldConfig};
use splitbrain_core::{Cluster, Invariant, Node, NodeId, OpId, Seed, Time};
use splitbrain_history::{History, ProcessId};

impl<N: Node> Engine<N> for World<N> {
    const NAME: &'static str = KERNEL;
    const REPLAYS_IN_COMMAND: bool = true;

    fn new(seed: Seed, config: &WorldConfig, nodes: Vec<N::Config>) -> Self {
        World::new(seed, config, nodes)
    }
    fn kernel(&mut self) -> Option<&mut World<N>> {
        Some(self)
    }
    fn now(&self) -> Time {
        World::now(self)
    }
    fn cluster(&self) -> Cluster<'_, N> {
        World::cluster(self)
    }
    fn history(&self) -> &History<N::Op, N::Ret> {
        World::history(self)
    }
    fn into_history(self) -> History<N::Op, N::Ret> {
        World::into_history(self)
    }
    fn stats(&self) -> Stats {
        *World::stats(self)
    }
    fn digest(&self) -> u64 {
        World::digest(self)
    }
    fn probes(&self) -> Vec<u64> {
        World::probes(self).map(|(_, times)| times).collect()
    }
    fn trace(&mut self, detail: TraceDetail) {
        World::trace(self, detail);
    }
    fn take_trace(&mut self) -> Option<Trace> {
        World::take_trace(self)
    }
    fn trace_fault(&mut self, nodes: &[NodeId], description: impl FnOnce() -> String) {
        World::trace_fault(self, nodes, description);
    }
    fn invoke(&mut self, process: ProcessId, node: NodeId, op: N::Op) -> OpId {
        World::invoke(self, process, node, op)
    }
    fn take_ended(&mut self) -> Vec<Ended<N::Ret>> {
        World::take_ended(self).collect()
    }
    fn run_until(&mut self, until: Time, invariants: &mut Vec<Box<dyn Invariant<N>>>) -> Stop {
        World::run_until(self, until, invariants)
    }
    fn set_links(&mut self, profile: &LinkProfile) {
        World::set_links(self, profile);
    }
    fn set_sync_latency(&mut self, latency: &Latency) {
        World::set_sync_latency(self, latency);
    }
    fn cut(&mut self, cuts: &LinkSet, cut_in_flight: bool) {
        World::cut(self, cuts, cut_in_flight);
    }
    fn mend(&mut self, cuts: &LinkSet) {
        World::mend(self, cuts);
    }
    fn crash_keeping(&mut self, node: NodeId, unsynced: Unsynced) {
        World::crash_keeping(self, node, unsynced);
    }
    fn wipe(&mut self, node: NodeId) {
        World::wipe(self, node);
    }
    fn hold_down(&mut self, node: NodeId) {
        World::hold_down(self, node);
    }
    fn let_up(&mut self, node: NodeId) {
        World::release_hold(self, node);
    }
    fn pause(&mut self, node: NodeId) {
        World::pause(self, node);
    }
    fn resume(&mut self, node: NodeId) {
        World::resume(self, node);
    }
    fn restart_halted(&mut self, node: NodeId) {
        World::restart_halted(self, node);
    }
    fn incarnation(&self, node: NodeId) -> u32 {
        World::incarnation(self, node)
    }
    fn is_running_or_starting(&self, node: NodeId) -> bool {
        World::is_running_or_starting(self, node)
    }
    fn halted(&self, node: NodeId) -> Option<&str> {
        World::halted(self, node)
    }
    fn durable_records(&self, node: NodeId) -> usize {
        World::durable_records(self, node)
    }
    fn is_syncing(&self, node: NodeId) -> bool {
        World::is_syncing(self, node)
    }
    fn is_corrupt(&self, node: NodeId, position: usize) -> bool {
        World::is_corrupt(self, node, position)
    }
}
