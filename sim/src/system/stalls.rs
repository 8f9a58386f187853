//! Lets the threads of services stall, and records these stalls as faults of the run.
//!
//! The engine decides when a stall begins and ends. So stalls are no part of the agenda of faults or
//! of the ledger, and no requirement of the scenario counts them.

use super::stage::Stage;
use super::{HostEvent, Stall, StallPlan, TimedStall};
use crate::fault::{ServiceFault, Timed};
use crate::span::Span;

#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// The stalls that have happened, with the times that users see.
    happened: Vec<Timed<ServiceFault>>,
    are_possible: bool,
}

impl Stalls {
    /// `script` has the faults of a scripted run. Without it, the engine draws the stalls.
    pub(super) fn begin(&mut self, stage: &mut Stage<'_>, script: Option<&[Timed<ServiceFault>]>) {
        let longest = stage.system.longest_stalls(stage.scenario.additions.availability.as_ref());
        let given = |it: &Timed<ServiceFault>| {
            let stall = Stall { label: None, ..it.fault.stall()?.clone() };
            Some(TimedStall { at: stage.epoch + it.at.0, lasting: it.lasting.0, stall })
        };
        let given: Option<Vec<_>> = script.map(|all| all.iter().filter_map(given).collect());
        self.are_possible = !longest.is_empty() || given.as_ref().is_some_and(|it| !it.is_empty());
        if self.are_possible {
            let drawn = StallPlan::Drawn { longest, duration: stage.scenario.duration.0 };
            stage.runner.begin_stalls(given.map_or(drawn, StallPlan::Given));
        }
    }

    pub(super) fn end(&self, stage: &mut Stage<'_>) {
        if self.are_possible {
            stage.runner.end_stalls();
        }
    }

    pub(super) fn on_stall(&mut self, stage: &mut Stage<'_>, stalled: TimedStall) {
        let (at, lasting) = (Span(stalled.at.since(stage.epoch)), Span(stalled.lasting));
        let (node, fault) = (stalled.stall.node, ServiceFault::Stall(Box::new(stalled.stall)));
        let names = &stage.system.names;
        stage.note_fault(&[node], || fault.describe(names));
        self.happened.push(Timed { at, lasting, fault });
    }

    /// Returns the stalls of a run that has ended. Those after its verdict are in its digest, too.
    pub(super) fn take(&mut self, stage: &mut Stage<'_>) -> Vec<Timed<ServiceFault>> {
        for event in stage.runner.take_events() {
            if let HostEvent::Stalled(stalled) = event {
                self.on_stall(stage, stalled);
            }
        }
        std::mem::take(&mut self.happened)
    }
}
