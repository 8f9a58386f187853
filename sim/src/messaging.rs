//! Runs servers that exchange whole messages, and whose engine brings the clients and the workload.
//!
//! The harness owns everything that does not depend on the content of a message: the phases, the
//! times of operations, the faults, the network, the trace and the digest. The engine owns the
//! processes, and the format of messages and operations. This module is the interface between the
//! two. It is for the engines of this project, and may change in any release.

mod simulation;
mod stage;

pub use crate::case::messaging::{enlarged, run_on};
pub(crate) use simulation::MessageSimulation;
pub use stage::{Loss, Stage};

use crate::case::EngineSettings;
use crate::environment::Environment;
use crate::network::Latency;
use crate::protocol::Judgement;
use crate::run::Verdict;
use crate::scenario::ClusterSpec;
use crate::system::Restored;
use serde::de::DeserializeOwned;
use serde_json::Value;
use splitbrain_core::{NodeId, Rng, Status, Time};
use splitbrain_history::ProcessId;
use std::fmt::Debug;
use std::time::Duration;

/// Describes an engine, and creates its [`Testbed`] for each run.
/// [`Engine`](crate::engine::Engine) documents the items of the same names.
#[expect(missing_docs, reason = "see `Engine`")]
pub trait MessageEngine: 'static {
    /// The table `[settings]` of a scenario.
    type Settings: EngineSettings + Clone + Debug + Send + Sync + DeserializeOwned;

    const NAME: &'static str;
    const STEPS_PER_EVENT: u64;
    const LIKELY_LEAK: &'static str;
    /// The name and the rule of each property that the engine checks.
    const PROPERTIES: &'static [(&'static str, &'static str)];

    /// Validates the settings, and returns the hosts of their runs.
    ///
    /// # Errors
    /// A setting is invalid.
    fn layout(settings: &Self::Settings, cluster: ClusterSpec) -> Result<Layout, InvalidSetting>;

    /// # Errors
    /// The workload has no such operation.
    fn check_operation(settings: &Self::Settings, op: &Value) -> Result<(), String>;

    /// # Errors
    /// This machine lacks what a setting needs.
    fn check_machine(
        settings: &Self::Settings,
        recorded: Option<&Environment>,
    ) -> Result<(), InvalidSetting>;

    /// Compares the environment of a replay file with this machine.
    fn restore(recorded: &Environment) -> Restored;

    /// Creates the hosts. All servers are down.
    ///
    /// # Errors
    /// This machine cannot run them.
    fn create(
        settings: &Self::Settings,
        stage: Stage,
        recorded: Option<&Environment>,
    ) -> Result<Box<dyn Testbed>, String>;
}

/// A key of the table `[settings]`, and what is wrong with its value.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{key}: {message}")]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct InvalidSetting {
    pub key: &'static str,
    pub message: String,
}

/// The hosts of a run, and their pace. The hosts are numbered in the order of the three lists.
#[derive(Clone, Debug)]
pub struct Layout {
    /// The names of the servers. Only they and the links between them have faults.
    pub servers: Vec<String>,
    /// The names of the clients. Those beyond `cluster.clients` run no operations.
    pub clients: Vec<String>,
    /// The names of the hosts that serve the servers. Their links have the latency of the network.
    pub services: Vec<String>,
    /// The latency of the links of the clients.
    pub client_latency: Latency,
    /// Whether a message overtakes only those that the tail of the latency has delayed.
    pub is_ordered: bool,
    /// The operations per second, of all clients together.
    pub rate: f64,
    /// The time between the end of the faults and the final operations.
    pub recovery: Duration,
}

/// How an operation has ended, in words for the trace.
#[derive(Clone, Debug, Hash)]
pub enum Ending {
    /// It has returned this answer.
    Ok(String),
    /// It has had no effect, for this reason.
    Fail(String),
    /// Its outcome is unknown.
    Info,
}

/// The processes and clients of one run. They report what they do to their [`Stage`]. All times are
/// those of [`Stage::now`].
pub trait Testbed {
    /// The stage with which the testbed was created.
    fn stage(&self) -> &Stage;
    /// Like [`stage`](Testbed::stage).
    fn stage_mut(&mut self) -> &mut Stage;

    /// Starts, kills, pauses or resumes a server. Only a server that is up gets paused.
    fn change_status(&mut self, server: NodeId, old: Status, new: Status);
    /// Runs until the servers can take operations.
    ///
    /// # Errors
    /// The run cannot continue.
    fn wait_until_ready(&mut self) -> Result<(), Verdict>;
    /// Runs until this time, or until [operations have ended](Stage::has_ended_operations). It
    /// returns only when nothing more is due at the current time.
    ///
    /// # Errors
    /// The run cannot continue.
    fn run_until(&mut self, until: Time) -> Result<(), Verdict>;

    /// The server to which a client sends its requests.
    fn server_of(&self, client: usize) -> NodeId;
    /// Draws the next operation of a client.
    fn draw(&mut self, client: usize, rng: &mut Rng) -> Value;
    /// The operations that each client runs at the end, in this order.
    fn final_operations(&self) -> Vec<Value>;
    /// Describes an operation in a few words.
    fn describe(&self, op: &Value) -> String;
    /// Starts an operation of a client that is free.
    fn invoke(&mut self, client: usize, process: ProcessId, op: &Value, is_final: bool);

    /// Checks the properties that are not skipped. Returns the worst result, with its property.
    fn judge(&mut self, is_skipped: &dyn Fn(&str) -> bool) -> Option<(String, Judgement)>;
    /// Ends all processes. Returns what they have done that the engine does not simulate.
    fn finish(&mut self) -> Vec<String>;
    /// The history as JSON, one event per line.
    fn history_jsonl(&self) -> Vec<u8>;
    /// What the processes have taken from this machine.
    fn environment(&self) -> Option<Environment>;
}
