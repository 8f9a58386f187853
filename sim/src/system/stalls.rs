//! Lets the threads of services stall, and records these stalls as faults of the run.
//!
//! The engine decides when a stall begins and ends. So stalls are no part of the agenda of faults or
//! of the ledger, and no requirement of the scenario counts them.

use super::stage::Stage;
use super::{HostEvent, Stall, StallPlan, TimedStall};
use crate::case::RunUpdate;
use crate::fault::{ServiceFault, Timed};
use crate::span::Span;
use crate::threads::FEW_STALLS;
use crate::world::{TraceEvent, TraceKind};
use splitbrain_core::Time;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(super) struct Stalls {
    /// The stalls that have happened, with the times that users see.
    happened: Vec<Timed<ServiceFault>>,
    are_possible: bool,
    /// The stalls of a script that the engine does not know yet, in order.
    future: VecDeque<TimedStall>,
}

/// The engine gets the stalls of a script in parts of this length. Until the first part that differs,
/// two runs then make the same calls, and can share a snapshot.
const PART: Duration = Duration::from_millis(500);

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
        if let Some(mut given) = given {
            given.sort_by_key(|stall| stall.at);
            self.future = given.into();
            self.act(stage);
        } else if self.are_possible {
            stage
                .runner
                .begin_stalls(StallPlan::Drawn { longest, duration: stage.scenario.duration.0 });
        }
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.future.front().map(start_of_part)
    }

    pub(super) fn act(&mut self, stage: &mut Stage<'_>) {
        let count = self.future.partition_point(|it| start_of_part(it) <= stage.now());
        if count > 0 {
            stage.runner.begin_stalls(StallPlan::Given(self.future.drain(..count).collect()));
        }
    }

    pub(super) fn end(&mut self, stage: &mut Stage<'_>) {
        self.future.clear();
        if self.are_possible {
            stage.runner.end_stalls();
        }
    }

    pub(super) fn on_stall(&mut self, stage: &mut Stage<'_>, stalled: TimedStall) {
        let (at, lasting) = (Span(stalled.at.since(stage.epoch)), Span(stalled.lasting));
        let (node, fault) = (stalled.stall.node, ServiceFault::Stall(Box::new(stalled.stall)));
        let (names, now) = (&stage.system.names, stage.shown_now());
        let words = || format!("{}, for {}", fault.describe(names), lasting.rounded());
        let event =
            |words| TraceEvent { at: now, what: TraceKind::Fault { nodes: vec![node], words } };
        if let Some(trace) = &mut stage.trace {
            trace.system.stall_events.push(trace.events.len());
            trace.events.push(event(words()));
        }
        // Hundreds of stalls would hide the logs that a watcher prints.
        match self.happened.len() {
            ..FEW_STALLS => stage.update(RunUpdate::Event(&event(words()))),
            FEW_STALLS => {
                stage.update(RunUpdate::Event(&event("further stalls are not shown".into())));
            }
            _ => {}
        }
        self.happened.push(Timed { at, lasting, fault });
    }

    /// Whether the stalls since this time of the engine add up to at least half of that period.
    pub(super) fn dominate(&self, stage: &Stage<'_>, since: Time) -> bool {
        let (since, now) = (stage.shown_time(since), stage.shown_now());
        let end = now.min(Time::ZERO + stage.scenario.duration.0);
        let overlap = |stall: &Timed<ServiceFault>| {
            let from = Time::ZERO + stall.at.0;
            (from + stall.lasting.0).min(end).since(from.max(since))
        };
        let stalled: Duration = self.happened.iter().map(overlap).sum();
        !stalled.is_zero() && stalled * 2 >= now.since(since)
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

/// The harness acts after the programs of an instant, so a part does not include its first instant.
fn start_of_part(stall: &TimedStall) -> Time {
    let before_ns = stall.at.as_nanos().saturating_sub(1);
    Time::ZERO + Duration::from_nanos(before_ns - before_ns % PART.as_nanos() as u64)
}
