//! The calls of a [`Runner`] as data.

use crate::engine::{HostState, LinkState};
use crate::network::LinkSet;
use crate::system::{Command, DnsTable, IncludedClient, ProgramId, Runner, Signal, StallPlan};
use crate::world::Unsynced;
use serde_json::Value;
use splitbrain_core::{NodeId, Seed, Time};
use std::any::Any;
use std::rc::Rc;

/// The result of a call, with the type of its method.
pub(super) type Answer = Rc<dyn Any>;

/// A call that changes the hosts. Each has the name and the arguments of its method.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Call {
    /// The first call of each run. The text has all that the engine gets.
    Create(String),
    SetHost(NodeId, Box<HostState>),
    SetLink(NodeId, NodeId, Box<LinkState>),
    RunUntil(Time),
    TakeEvents,
    TakeUnfinishedLines,
    Begin,
    Reseed(Seed),
    PowerOn(NodeId),
    Stop(NodeId, Option<Unsynced>),
    Corrupt(NodeId, u32),
    Wipe(NodeId),
    SyncDisk(NodeId),
    CreateFile(NodeId, Box<[String; 2]>),
    TakeContacts(NodeId),
    Start(NodeId, Box<Command>),
    StartClient(NodeId, Box<IncludedClient>),
    WriteLine(ProgramId, String),
    Signal(ProgramId, Signal),
    Kill(ProgramId),
    BeginStalls(Box<StallPlan>),
    EndStalls,
    DropInFlight(Box<LinkSet>),
    ResetConnections(Box<LinkSet>),
    Publish(Box<DnsTable>),
    Answer(u64, u16, Box<Value>),
    ObserveProbes(bool),
    TakeProbes,
}

impl Call {
    pub(super) fn apply(&self, runner: &mut dyn Runner) -> Answer {
        match self {
            Call::TakeEvents => return Rc::new(runner.take_events()),
            Call::TakeUnfinishedLines => return Rc::new(runner.take_unfinished_lines()),
            Call::Stop(host, unsynced) => return Rc::new(runner.stop(*host, *unsynced)),
            Call::Corrupt(host, number) => return Rc::new(runner.corrupt(*host, *number)),
            Call::CreateFile(host, it) => {
                return Rc::new(runner.create_file(*host, &it[0], &it[1]));
            }
            Call::TakeContacts(host) => return Rc::new(runner.take_contacts(*host)),
            Call::Start(host, command) => return Rc::new(runner.start(*host, command)),
            Call::StartClient(host, client) => return Rc::new(runner.start_client(*host, client)),
            Call::DropInFlight(links) => return Rc::new(runner.drop_in_flight(links)),
            Call::ResetConnections(links) => return Rc::new(runner.reset_connections(links)),
            Call::TakeProbes => return Rc::new(runner.take_probes()),
            Call::Create(_) => {}
            Call::SetHost(host, state) => runner.set_host(*host, state),
            Call::SetLink(from, to, state) => runner.set_link(*from, *to, state),
            Call::RunUntil(until) => runner.run_until(*until),
            Call::Begin => runner.begin(),
            Call::Reseed(seed) => runner.reseed(*seed),
            Call::PowerOn(host) => runner.power_on(*host),
            Call::Wipe(host) => runner.wipe(*host),
            Call::SyncDisk(host) => runner.sync_disk(*host),
            Call::WriteLine(program, line) => runner.write_line(*program, line),
            Call::Signal(program, signal) => runner.signal(*program, *signal),
            Call::Kill(program) => runner.kill(*program),
            Call::BeginStalls(plan) => runner.begin_stalls((**plan).clone()),
            Call::EndStalls => runner.end_stalls(),
            Call::Publish(table) => runner.publish(table),
            Call::Answer(request, status, body) => runner.answer(*request, *status, body),
            Call::ObserveProbes(is_on) => runner.observe_probes(*is_on),
        }
        Rc::new(())
    }

    /// Whether this call does the same as an earlier one, which has ended at this time.
    pub(super) fn repeats(&self, earlier: &Call, ended_at: Time) -> bool {
        match (self, earlier) {
            // Events have ended the earlier call, and would end this one, too.
            (Call::RunUntil(own), Call::RunUntil(other)) if ended_at < *other => ended_at <= *own,
            _ => self == earlier,
        }
    }
}

/// A call that changes nothing. Runs can differ in these, and still have the same hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Query {
    Inspect(NodeId),
    Stacks(NodeId),
    Stats,
    Digest,
    Warnings,
    UsedQuirks,
    Hints,
}

impl Query {
    pub(super) fn apply(self, runner: &dyn Runner) -> Answer {
        match self {
            Query::Inspect(host) => Rc::new(runner.inspect(host)),
            Query::Stacks(host) => Rc::new(runner.stacks(host)),
            Query::Stats => Rc::new(runner.stats()),
            Query::Digest => Rc::new(runner.digest()),
            Query::Warnings => Rc::new(runner.warnings()),
            Query::UsedQuirks => Rc::new(runner.used_quirks()),
            Query::Hints => Rc::new(runner.hints()),
        }
    }
}
