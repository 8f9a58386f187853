//! All faults of a run in one list: those of its script, of its services and of its drivers.

use crate::case::Case;
use crate::fault::{AnyFault, Fault, Timed};
use crate::node_names::NodeNames;
use crate::run::{Incident, IncidentKind, Report};
use crate::span::Span;
use crate::threads::FEW_STALLS;
use serde::Serialize;
use splitbrain_core::{NodeId, Time};
use std::ops::Range;

/// A fault of any kind that has happened in a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RunFault {
    /// The start, measured from the start of the run.
    pub at: Span,
    /// The duration. It is zero for a single event, such as a reset of connections.
    pub lasting: Span,
    /// Describes the fault with the names of its hosts, and names the driver that has requested it.
    pub description: String,
    /// The exact times. Those above are rounded for a stall and for a fault of a driver, which can
    /// begin at any moment.
    #[serde(skip)]
    period: Range<Time>,
    #[serde(skip)]
    pub(super) fault: AnyFault,
    #[serde(skip)]
    pub(super) origin: Origin,
}

/// Who has caused a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// It has this position in [`Report::injected`].
    Injected(usize),
    /// The driver on this host.
    Driver(NodeId),
}

impl Origin {
    /// Completes the description of a fault.
    pub(super) fn describe(self, fault: &str, names: &NodeNames) -> String {
        match self {
            Origin::Injected(_) => fault.to_owned(),
            Origin::Driver(host) => format!("{fault}, as {} requests", names.of(host)),
        }
    }

    /// Looks a fault up in a list that has an entry for each injected fault.
    pub(super) fn is_needed(self, needed: &[Option<bool>]) -> Option<bool> {
        match self {
            Origin::Injected(position) => needed.get(position).copied().flatten(),
            Origin::Driver(_) => None,
        }
    }
}

impl RunFault {
    /// Returns the faults of a traced run, in the order of their starts.
    pub(crate) fn all_of(report: &Report) -> Vec<RunFault> {
        let system = report.trace.as_ref().map(|trace| &*trace.system);
        let names = system.map_or(const { &NodeNames::NUMBERED }, |system| &system.names);
        let injected = (0..).map(Origin::Injected).zip(report.injected());
        let requested = system.iter().flat_map(|system| &system.faults_of_drivers);
        let requested = requested.map(|(host, fault)| (Origin::Driver(*host), fault.clone()));
        let described = |(origin, Timed { at, lasting, fault }): (Origin, Timed<AnyFault>)| {
            let description = origin.describe(&fault.describe(names), names);
            let period = Time::ZERO + at.0..Time::ZERO + at.0.saturating_add(lasting.0);
            let [at, lasting] = [at, lasting].map(|span| match origin {
                _ if fault.stall().is_some() => span.rounded(),
                Origin::Injected(_) => span,
                Origin::Driver(_) => Span::from_millis(span.0.as_millis() as u64),
            });
            RunFault { at, lasting, description, period, fault, origin }
        };
        let mut all: Vec<RunFault> = injected.chain(requested).map(described).collect();
        all.sort_by_key(RunFault::start);
        all
    }

    /// Like [`all_of`](RunFault::all_of). Of many stalls, only those stay that the violation needs.
    pub(super) fn shown_of(report: &Report, needed: &[Option<bool>]) -> Vec<RunFault> {
        let mut all = RunFault::all_of(report);
        if all.iter().filter(|it| it.fault.stall().is_some()).count() > FEW_STALLS {
            all.retain(|it| {
                it.fault.stall().is_none() || it.origin.is_needed(needed) == Some(true)
            });
        }
        all
    }

    /// Equal faults of two runs have equal keys.
    pub(crate) fn key(&self) -> String {
        match self.fault.stall() {
            Some(it) => format!("{:?}", (&self.period, it.node, &it.site, it.visit)),
            None => format!("{:?}", (&self.period, &self.fault, &self.description)),
        }
    }

    pub(super) fn start(&self) -> Time {
        self.period.start
    }

    /// Whether this fault has damaged the disk in an incident.
    pub(super) fn explains(&self, incident: &Incident, case: &dyn Case, report: &Report) -> bool {
        let is_of_its_kind = match (&self.fault, &incident.kind) {
            (AnyFault::Node(fault), IncidentKind::Losses(_)) => {
                matches!(fault, Fault::Crash { .. } | Fault::CrashAt { .. })
            }
            (AnyFault::Node(Fault::Corrupt { .. }), IncidentKind::WrongBit { .. }) => true,
            _ => false,
        };
        let period = self.start()..=self.end(case.duration(), report.virtual_time);
        is_of_its_kind
            && period.contains(&incident.at)
            && self.fault.nodes().contains(&incident.host)
    }

    /// Injected faults end with the safety phase, which has this duration. Those of drivers may last
    /// until the end of the run.
    pub(super) fn end(&self, duration: Span, run_end: Time) -> Time {
        let latest = match self.origin {
            Origin::Injected(_) => run_end.min(Time::ZERO + duration.0),
            Origin::Driver(_) => run_end,
        };
        self.period.end.min(latest).max(self.start())
    }
}
