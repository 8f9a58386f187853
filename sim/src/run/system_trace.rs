//! The part of a trace that only a system of services has.

use crate::environment::Environment;
use crate::fault::{AnyFault, ServiceFault, Timed};
use crate::world::TraceEvent;

/// What the run of a system records besides its events. A run that has a [`ServiceFault`] returns
/// this even if no trace was requested, because its [`Script`](super::Script) cannot hold one.
#[derive(Clone, Debug, Default)]
pub(crate) struct SystemTrace {
    /// The faults of services that the scenario or the replay file has caused.
    pub(crate) faults: Vec<Timed<ServiceFault>>,
    /// The faults that drivers have caused. A replay does not contain them: the drivers cause them
    /// again.
    pub(crate) faults_of_drivers: Vec<Timed<AnyFault>>,
    /// The notes before all services were ready. Their times count from the start of the hosts, and
    /// all other times of the run count from the end of this period.
    pub(crate) start: Vec<TraceEvent>,
    /// The positions of the notes in [`Trace::events`](crate::world::Trace::events) that are lines
    /// of a program, in ascending order. The harness has written the other notes.
    pub(crate) log_lines: Vec<usize>,
    /// What the violation is about, if a program has said that: `order 52`.
    pub(crate) subjects: Vec<String>,
    /// The hosts at which the violation has shown.
    pub(crate) violation_hosts: Vec<splitbrain_core::NodeId>,
    /// The options with which `splitbrain check` judges the history of the run.
    pub(crate) check_arguments: Vec<String>,
    /// What the programs have taken from this machine.
    pub(crate) environment: Option<Environment>,
}
