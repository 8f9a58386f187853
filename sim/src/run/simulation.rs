//! What the phases of a run need from the tested system: a protocol in an engine, or services.
//!
//! The phases, clients and faults of a run only see the trait object [`Simulation`], so they are
//! compiled once and not for each protocol. They call it a few times per operation or fault. The
//! loop over the events stays inside the engine.

use super::controls::Nodes;
use super::{Coverage, Verdict};
use crate::fault::{ServiceFault, Timed};
use crate::protocol::Judgement;
use serde_json::Value;
use splitbrain_core::{NodeId, Rng, Seed, Time};
use splitbrain_history::ProcessId;

/// The source of an operation.
pub(crate) enum OperationSource<'a> {
    /// The protocol draws it. `nth` is different for every operation of a run.
    Drawn { nth: u64, rng: &'a mut Rng },
    /// It has this position in the script.
    Scripted(usize),
    /// It has this position among the final operations.
    Final(usize),
}

/// An operation of the last phase.
#[derive(Clone, Debug)]
pub(crate) struct FinalRead {
    /// The clients that know its workload. `None` if all do.
    pub(crate) clients: Option<Vec<usize>>,
    /// `None` if any of these clients can run it, through any server.
    pub(crate) through: Option<Route>,
}

/// The way of a [`FinalRead`] to one server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Route {
    pub(crate) client: usize,
    /// The server, or the node of the client if only the client knows its server.
    pub(crate) node: NodeId,
    /// Whether a failure violates a property. Otherwise, it causes a warning.
    pub(crate) is_required: bool,
    /// The position of a read of the first round. If this client has run it, this one is left out.
    pub(crate) unless_run: Option<usize>,
}

/// An operation that has ended, without its result.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndedOperation {
    pub(crate) client: usize,
    pub(crate) outcome: OutcomeKind,
    /// Whether this final operation must run again, for example because a queue is not empty yet.
    pub(crate) runs_again: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutcomeKind {
    Ok,
    Fail,
    Info,
}

/// The checks of a system after its faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LateChecks {
    /// Before the final reads: what must become true in time.
    Eventually,
    /// After the final reads: what must be true now.
    AtEnd,
}

/// The tested system in its engine. [`Protocol`](crate::protocol::Protocol) documents the methods
/// of the same names. The methods with a default do something only for real programs.
pub(crate) trait Simulation: Nodes {
    /// The first step of a run: starts the system, and waits until it is ready. The clock of the run
    /// then shows zero.
    fn start(&mut self) -> Result<(), Verdict> {
        Ok(())
    }
    /// Begins the second step, with the seed of its faults and operations.
    fn continue_with(&mut self, _seed: Seed) {}
    /// Lets threads stall until the faults end: as among these faults of a script, or at random.
    fn begin_stalls(&mut self, _script: Option<&[Timed<ServiceFault>]>) {}
    /// Returns the stalls that have happened, in order. Call this at the end of the run.
    fn take_stalls(&mut self) -> Vec<Timed<ServiceFault>> {
        Vec::new()
    }
    /// Adds the stacks of threads to the trace, if they may explain the violation that has ended the run.
    /// `is_hang` says that its property is about answers that have not come.
    fn record_stacks(&mut self, _is_hang: bool) {}
    /// The start of the first operation since which its client has had no success.
    fn stuck_since(&self) -> Option<Time> {
        None
    }
    /// Runs until this time, or until the harness must act. Returns whether operations have ended.
    fn run_until(&mut self, until: Time) -> Result<bool, Verdict>;
    /// The operations per second of all clients together, if this replaces their think time.
    fn rate(&self) -> Option<f64> {
        None
    }
    /// Whether faults leave the clients and their links alone.
    fn protects_clients(&self) -> bool {
        false
    }
    /// Whether all drivers have done their work.
    fn is_finished(&self) -> bool {
        false
    }
    /// Called when the faults have ended.
    fn end_workload(&mut self) {}
    fn begin_checks(&mut self, _checks: LateChecks) {}
    /// Whether some of the checks that have begun have no result yet. Each has its own time limit.
    fn has_open_checks(&self) -> bool {
        false
    }
    /// The number of faults that the tested programs have caused themselves.
    fn own_faults(&self) -> usize {
        0
    }
    /// Adds what only the system knows about the run.
    fn add_coverage(&mut self, _coverage: &mut Coverage) {}
    fn invoked_at(&self) -> &[NodeId];
    /// Starts an operation of a client.
    fn invoke(&mut self, client: usize, process: ProcessId, source: OperationSource<'_>);
    /// Returns an operation of the safety phase as JSON. `position` is its index in the order in
    /// which the operations started.
    fn started_operation(&self, position: usize) -> Value;
    fn take_ended(&mut self) -> Vec<EndedOperation>;
    /// Asks the protocol for its final operations.
    fn prepare_final_operations(&mut self) -> Vec<FinalRead>;
    fn describe_final_operation(&self, position: usize) -> String;
    fn is_led(&self) -> bool;
    fn converged(&self) -> Result<(), String>;
    fn can_be_live(&self, damaged: &[NodeId]) -> bool;
    /// Checks the histories whose properties are not skipped. Returns the worst result, with its
    /// property.
    fn judge(&mut self, is_skipped: &dyn Fn(&str) -> bool) -> Option<(String, Judgement)>;
    fn state_in_words(&self, node: NodeId) -> Option<String>;
    /// Describes what the seed has chosen inside the engine.
    fn describe_choices(&self) -> Option<String> {
        None
    }
}
