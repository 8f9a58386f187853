//! An engine of another crate that has only the required methods, and counts no events.

use super::{Single, Singles};
use crate::case::{Case, ProtocolEntry};
use crate::engine::Engine;
use crate::network::{Latency, LinkProfile, LinkSet};
use crate::panics;
use crate::run::{Script, Unknown, Verdict};
use crate::shrink::steps;
use crate::world::{Ended, Stats, Stop, Trace, TraceDetail, Unsynced, World, WorldConfig};
use splitbrain_core::{Cluster, Invariant, Node, NodeId, OpId, Seed, Time};
use splitbrain_history::models::register::{Op, Ret};
use splitbrain_history::{History, ProcessId};
use std::cell::Cell;
use std::path::Path;

/// `STEPS` is the cost of an event or an operation.
pub(super) struct Minimal<const STEPS: u64>(World<Single>);

thread_local! {
    /// The number of runs that this thread has begun.
    pub(super) static RUNS: Cell<u64> = const { Cell::new(0) };
}

macro_rules! forward {
    ($(fn $method:ident(&self $(, $name:ident: $type:ty)*) -> $result:ty;)*) => {
        $(fn $method(&self $(, $name: $type)*) -> $result {
            Engine::$method(&self.0 $(, $name)*)
        })*
    };
    ($(fn $method:ident(&mut self $(, $name:ident: $type:ty)*) $(-> $result:ty)?;)*) => {
        $(fn $method(&mut self $(, $name: $type)*) $(-> $result)? {
            Engine::$method(&mut self.0 $(, $name)*)
        })*
    };
}

impl<const STEPS: u64> Engine<Single> for Minimal<STEPS> {
    const NAME: &'static str = "minimal";
    const STEPS_PER_EVENT: u64 = STEPS;

    fn new(seed: Seed, config: &WorldConfig, nodes: Vec<<Single as Node>::Config>) -> Self {
        RUNS.set(RUNS.get() + 1);
        Minimal(World::new(seed, config, nodes))
    }
    fn into_history(self) -> History<Op, Ret> {
        self.0.into_history()
    }
    fn stats(&self) -> Stats {
        Stats { events: 0, ..*self.0.stats() }
    }
    forward! {
        fn now(&self) -> Time;
        fn cluster(&self) -> Cluster<'_, Single>;
        fn history(&self) -> &History<Op, Ret>;
        fn digest(&self) -> u64;
        fn probes(&self) -> Vec<u64>;
        fn incarnation(&self, node: NodeId) -> u32;
        fn is_running_or_starting(&self, node: NodeId) -> bool;
        fn halted(&self, node: NodeId) -> Option<&str>;
        fn durable_records(&self, node: NodeId) -> usize;
        fn is_syncing(&self, node: NodeId) -> bool;
    }
    forward! {
        fn trace(&mut self, detail: TraceDetail);
        fn take_trace(&mut self) -> Option<Trace>;
        fn trace_fault(&mut self, nodes: &[NodeId], description: impl FnOnce() -> String);
        fn invoke(&mut self, process: ProcessId, node: NodeId, op: Op) -> OpId;
        fn take_ended(&mut self) -> Vec<Ended<Ret>>;
        fn run_until(&mut self, until: Time, all: &mut Vec<Box<dyn Invariant<Single>>>) -> Stop;
        fn set_links(&mut self, profile: &LinkProfile);
        fn set_sync_latency(&mut self, latency: &Latency);
        fn cut(&mut self, cuts: &LinkSet, cut_in_flight: bool);
        fn mend(&mut self, cuts: &LinkSet);
        fn crash_keeping(&mut self, node: NodeId, unsynced: Unsynced);
        fn wipe(&mut self, node: NodeId);
        fn hold_down(&mut self, node: NodeId);
        fn let_up(&mut self, node: NodeId);
        fn pause(&mut self, node: NodeId);
        fn resume(&mut self, node: NodeId);
        fn restart_halted(&mut self, node: NodeId);
        // Its counterpart `unclog` is missing.
        fn clog(&mut self, links: &LinkSet);
    }
}

fn case(more: &str) -> Box<dyn Case> {
    let text = format!(
        "summary = 's'\nprotocol = 'singles'\nduration = '5s'\ncluster = {{ servers = 2 }}\n{more}"
    );
    ProtocolEntry::on::<Singles, Minimal<1>>()
        .load("test", &text, Path::new("test.toml"), &[])
        .unwrap()
}

fn fault(kind: &str) -> String {
    format!("[[nemesis]]\nfault = '{kind}'\nvictims = 'n1'\nat = '1s'\nlasting = '1s'")
}

#[test]
fn a_missing_method_is_named_before_the_run_and_is_no_violation() {
    let link = "network.links = [{ from = 'n1', to = 'n2', loss = '1/2' }]".to_owned();
    for (tables, place, method) in [
        (fault("full-disk"), "6: nemesis.0.fault", "fill_disk"),
        (fault("clog"), "6: nemesis.0.fault", "unclog"),
        (link, "5: network", "set_link"),
    ] {
        let (case, lack) = (case(&tables), format!("the engine minimal lacks `Engine::{method}`"));
        let error = case.check_machine().unwrap_err();
        assert!(error.starts_with(&format!("test.toml:{place}: {lack}")), "{error}");
        let verdict = case.run(Seed(0), &Script::DRAWN, None).verdict;
        assert!(
            matches!(&verdict, Verdict::Unknown(Unknown::GaveUp(why)) if why.starts_with(&lack)),
            "{verdict}"
        );
    }
    let crashes = case(&fault("crash"));
    assert_eq!(crashes.check_machine(), Ok(()));
    assert_eq!(crashes.run(Seed(0), &Script::DRAWN, None).verdict, Verdict::Valid);
}

#[test]
fn a_direct_call_of_a_missing_method_panics_with_its_name() {
    let mut engine = Minimal::<1>::new(Seed(0), &WorldConfig::default(), Vec::new());
    let message = panics::catch(|| engine.jump(NodeId::from_index(0), 1)).unwrap_err();
    assert!(message.contains("lacks `Engine::jump`"), "{message}");
}

#[test]
fn a_run_without_counted_events_still_costs_steps() {
    let case = case("");
    let mut report = case.run(Seed(0), &Script::DRAWN, None);
    assert!(report.stats.events == 0 && steps(&*case, &report) >= 2_500);
    report.stats.ops_invoked = 100_000;
    assert!(steps(&*case, &report) >= 100_000);
}
