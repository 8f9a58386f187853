//! Tests of services in a few lines, without a scenario file.

use super::{CRASHES, CRASHES_BEFORE_SYNC, Failure, PARTITIONS, PAUSES, nemesis_tables, run};
use crate::campaign::Summary;
use crate::case::{Case, ProtocolEntry};
use crate::engine::{Engine, EngineFeature};
use crate::protocol::{Given, OpOf, Protocol, RetOf};
use crate::scenario::ScenarioError;
use crate::service::{Process, ProcessInfo, Service};
use serde::Serialize;
use serde::de::DeserializeOwned;
use splitbrain_core::Rng;
use splitbrain_history::Model;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

/// What a test of a [`Service`] needs: the operations of the clients, and a model that says which
/// answers are correct.
pub trait Tested: Service<Op: Serialize + DeserializeOwned, Ret: Serialize> {
    /// The history of every run must be linearizable with respect to this model.
    type Model: Model<Op = Self::Op, Ret = Self::Ret> + Default;

    /// Returns the next operation of a client. `nth` is different for every operation of a run. Use
    /// it for written values, so that a read shows which write it saw.
    fn operation(nth: u64, rng: &mut Rng) -> Self::Op;

    /// Returns operations that must succeed after the faults have ended, usually a read of each key.
    /// They run at as many clients as there are servers. Let each client read from its own server:
    /// this shows a server that has lost its data.
    fn final_operations() -> Vec<Self::Op> {
        Vec::new()
    }
}

/// A [`Protocol`] that runs a service and checks its history.
#[derive(Debug)]
pub struct ServiceProtocol<S>(PhantomData<fn(S)>);

impl<S: Tested> Protocol for ServiceProtocol<S> {
    type Node = Process<S>;
    type Settings = ();
    const NAME: &'static str = "service-under-test";
    crate::linearizable!(S::Model::default());

    fn nodes(given: Given<'_, ()>) -> Vec<ProcessInfo> {
        ProcessInfo::all(given.cluster.servers.get(), given.cluster.clients.get())
    }
    fn operation(
        _: Given<'_, ()>,
        nth: u64,
        _: Option<(&OpOf<Self>, &RetOf<Self>)>,
        rng: &mut Rng,
    ) -> S::Op {
        S::operation(nth, rng)
    }
    fn final_operations(_: Given<'_, ()>) -> Vec<S::Op> {
        S::final_operations()
    }
}

/// A test of a service in engine `E`.
///
/// By default, five clients start up to 300 operations at three servers in 20 seconds of virtual
/// time, in each of 20 seeds, without faults. Messages take 5 to 35 ms.
#[derive(Clone, Debug)]
#[must_use = "call `run`"]
pub struct ServiceTest<S, E> {
    name: String,
    seeds: u64,
    servers: usize,
    clients: usize,
    duration: String,
    operations: usize,
    /// The minimum and the mean time that a message takes.
    latency: [String; 2],
    /// The lines of each `[[nemesis]]` table.
    faults: Vec<String>,
    /// The table `[disk]`, or nothing.
    disk: String,
    report_dir: PathBuf,
    types: PhantomData<fn(S) -> E>,
}

impl<S: Tested, E: Engine<Process<S>> + 'static> ServiceTest<S, E> {
    /// Creates a test. Its name is that of the current test function.
    pub fn new() -> Self {
        let thread = std::thread::current();
        ServiceTest {
            name: thread.name().unwrap_or("service").replace("::", "-"),
            seeds: 20,
            servers: 3,
            clients: 5,
            duration: "20s".to_owned(),
            operations: 300,
            latency: ["5ms", "20ms"].map(str::to_owned),
            faults: Vec::new(),
            disk: String::new(),
            report_dir: default_report_dir(),
            types: PhantomData,
        }
    }

    /// Number of seeds to run.
    pub fn seeds(mut self, seeds: u64) -> Self {
        self.seeds = seeds;
        self
    }

    /// Number of servers.
    pub fn servers(mut self, servers: usize) -> Self {
        self.servers = servers;
        self
    }

    /// Number of clients. Each runs one operation at a time.
    pub fn clients(mut self, clients: usize) -> Self {
        self.clients = clients;
        self
    }

    /// Duration of the phase with faults, for example `30s`.
    pub fn duration(mut self, duration: &str) -> Self {
        duration.clone_into(&mut self.duration);
        self
    }

    /// Maximum number of operations of all clients together.
    pub fn operations(mut self, operations: usize) -> Self {
        self.operations = operations;
        self
    }

    /// The minimum and the mean time that a message takes, for example `1ms` and `10ms`.
    pub fn latency(mut self, min: &str, mean: &str) -> Self {
        self.latency = [min, mean].map(str::to_owned);
        self
    }

    /// Splits the network in different ways again and again, each time for half a second to two
    /// seconds. A single server is cut off from its clients.
    pub fn partitions(self) -> Self {
        self.faults(PARTITIONS)
    }

    /// Kills a random server every few seconds, and restarts it after up to two seconds. If the
    /// engine simulates syncs, further crashes strike just before a sync is durable.
    pub fn crashes(self) -> Self {
        let has_syncs = E::refuse(EngineFeature::Fault("crash-at")).is_ok();
        let test = self.faults(CRASHES);
        if has_syncs { test.faults(CRASHES_BEFORE_SYNC) } else { test }
    }

    /// Pauses a random server every few seconds, for up to two seconds.
    pub fn pauses(self) -> Self {
        self.faults(PAUSES)
    }

    /// Adds a source of faults: the lines of a `[[nemesis]]` table of a scenario.
    pub fn faults(mut self, lines: &str) -> Self {
        self.faults.push(lines.to_owned());
        self
    }

    /// The folder for the files of a failing run. The default is `splitbrain` in the target folder.
    pub fn report_dir(mut self, folder: impl Into<PathBuf>) -> Self {
        self.report_dir = folder.into();
        self
    }

    /// The rules for what a crash leaves of files: `ext4`, which is the default, `xfs` or `posix`.
    pub fn file_system(mut self, name: &str) -> Self {
        self.disk = format!("[disk]\nfile_system = {name:?}\n");
        self
    }

    /// Returns the scenario, for functions that need one.
    ///
    /// # Errors
    /// A value is invalid, or the engine does not support it.
    pub fn case(&self) -> Result<Box<dyn Case>, ScenarioError> {
        let ServiceTest { name, servers, clients, duration, operations, faults, disk, .. } = self;
        let [min, mean] = &self.latency;
        let faults = nemesis_tables(faults, *servers, *clients);
        let text = format!(
            "summary = 'a test of a service'\nprotocol = {:?}\nduration = {duration:?}\n\
            [cluster]\nservers = {servers}\nclients = {clients}\n\
            [network]\nlatency = {{ min = {min:?}, mean = {mean:?} }}\n\
            [workload]\noperations = {operations}\n{disk}{faults}",
            ServiceProtocol::<S>::NAME
        );
        let entry = ProtocolEntry::on::<ServiceProtocol<S>, E>();
        entry.load(name, &text, Path::new("the scenario of this test"), &[])
    }

    /// Runs the seeds as [`testing::run`](run) does.
    ///
    /// # Errors
    /// A seed violates a property, or a value is invalid.
    pub fn run(&self) -> Result<Summary, Failure> {
        let case = self.case().map_err(|error| error.to_string())?;
        run(&*case, self.seeds, &self.report_dir)
    }
}

impl<S: Tested, E: Engine<Process<S>> + 'static> Default for ServiceTest<S, E> {
    fn default() -> Self {
        ServiceTest::new()
    }
}

/// Returns the folder `splitbrain` in the target folder. A test program is in `target/debug/deps`.
pub fn default_report_dir() -> PathBuf {
    let program = std::env::current_exe().unwrap_or_default();
    let target = program.ancestors().nth(3).filter(|folder| folder.is_dir());
    target.map_or_else(std::env::temp_dir, Path::to_owned).join("splitbrain")
}
