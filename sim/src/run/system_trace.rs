//! The part of a trace that only a system of services has.

use super::{Incident, IncidentKind};
use crate::environment::Environment;
use crate::fault::{AnyFault, ServiceFault, Timed};
use crate::node_names::NodeNames;
use crate::span::Span;
use crate::threads::{FEW_STALLS, ThreadStack};
use crate::volume::{FileSystems, Outage};
use crate::world::{Trace, TraceEvent};
use splitbrain_core::{NodeId, Time};

/// What the run of a system records besides its events. A run that has a [`ServiceFault`] returns
/// this even if no trace was requested, because its [`Script`](super::Script) cannot hold one.
#[derive(Clone, Debug, Default)]
pub(crate) struct SystemTrace {
    pub(crate) names: NodeNames,
    /// The faults of services that the scenario or the replay file has caused.
    pub(crate) faults: Vec<Timed<ServiceFault>>,
    /// The start of the first operation since which its client has had no success. Shrinking looks for
    /// the decisive stall there. Only a run with `faults` has this.
    pub(crate) stuck_since: Option<Span>,
    /// The positions of the stalls in [`Trace::events`], in ascending order.
    pub(crate) stall_events: Vec<usize>,
    /// The threads of the services at the violation, each with its host.
    pub(crate) stacks: Vec<(NodeId, ThreadStack)>,
    /// Whether the violation is that something has not answered or ended in time.
    pub(crate) is_hang: bool,
    /// The faults that drivers have caused, each with the host of its driver. A replay does not
    /// contain them: the drivers cause them again.
    pub(crate) faults_of_drivers: Vec<(NodeId, Timed<AnyFault>)>,
    /// The notes before all services were ready. Their times count from the start of the hosts, and
    /// all other times of the run count from the end of this period.
    pub(crate) start: Vec<TraceEvent>,
    /// The positions of the notes in [`Trace::events`] that are lines
    /// of a program, in ascending order. The harness has written the other notes.
    pub(crate) log_lines: Vec<usize>,
    /// What has happened to disks and programs, in order. Services on tokio have the losses, too.
    pub(crate) incidents: Vec<Incident>,
    /// What the violation is about, if a program has said that: `order 52`.
    pub(crate) subjects: Vec<String>,
    /// The hosts at which the violation has shown.
    pub(crate) violation_hosts: Vec<NodeId>,
    /// The options with which `splitbrain check` judges the history of the run.
    pub(crate) check_arguments: Vec<String>,
    /// The file systems that allow the states after all losses of power, if one has lost anything.
    pub(crate) possible_on: Option<FileSystems>,
    /// What the programs have taken from this machine.
    pub(crate) environment: Option<Environment>,
}

impl Trace {
    /// The line between the start of a system and its run.
    pub const READY_LINE: &str = "all services are ready; the time of the run starts here";

    /// Describes each event in a line, with the names of the nodes. The lines of a system of services
    /// begin with its start, which [`events`](Trace::events) does not contain.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let SystemTrace { names, start, .. } = &*self.system;
        let describe = |event: &TraceEvent| event.describe(names);
        let ready = (!start.is_empty()).then(|| Trace::READY_LINE.to_owned());
        start.iter().map(describe).chain(ready).chain(self.events.iter().map(describe))
    }

    /// Records what a loss of power has undone, and on which file systems this can happen.
    #[doc(hidden)]
    pub fn add_outage(&mut self, at: Time, host: NodeId, outage: &Outage) {
        if !outage.losses.is_empty() {
            let so_far = self.system.possible_on.unwrap_or(outage.possible_on);
            self.system.possible_on = Some(so_far.and(outage.possible_on));
            let kind = IncidentKind::Losses(outage.losses.clone());
            self.system.incidents.push(Incident { at, host, kind });
        }
    }

    /// Whether the event at this position is one of too many stalls to show them all.
    pub(crate) fn is_summarised(&self, index: usize) -> bool {
        let stalls = &self.system.stall_events;
        stalls.len() > FEW_STALLS && stalls.binary_search(&index).is_ok()
    }

    /// Whether a program has printed the event at this position.
    pub(crate) fn is_log_line(&self, index: usize) -> bool {
        self.system.log_lines.binary_search(&index).is_ok()
    }
}
