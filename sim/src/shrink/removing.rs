//! Removes parts of the smallest failing run: stalls, time, nodes, operations and faults.

use super::slow::SLACK;
use super::{Best, Candidate, Shrinking, faults_of, list, operations_of};
use crate::case::{Change, service_faults, with_service_faults};
use crate::run::Script;
use crate::span::Span;
use splitbrain_core::{NodeId, Time};
use std::sync::Arc;
use std::time::Duration;

impl Shrinking<'_> {
    /// Tries to remove each part of the run once. Each smaller run may take this many steps with
    /// other seeds. Returns whether the run became smaller.
    pub(super) fn remove_each_once(&mut self, steps: u64) -> bool {
        self.remove_stalls(steps)
            | self.shorten()
            | self.remove_nodes(steps)
            | self.remove_operations(steps)
            | self.remove_faults(steps)
            | self.remove_service_faults(steps)
    }

    fn remove_operations(&mut self, steps: u64) -> bool {
        self.remove_items(steps, operations_of(&self.best.script).to_vec(), |best, kept| {
            let script = Script { faults: best.script.faults.clone(), operations: Some(kept) };
            Candidate { case: None, script }
        })
    }

    pub(super) fn remove_faults(&mut self, steps: u64) -> bool {
        self.remove_items(steps, faults_of(&self.best.script).to_vec(), |best, kept| {
            let script = Script { faults: Some(kept), operations: best.script.operations.clone() };
            Candidate { case: None, script }
        })
    }

    pub(super) fn remove_service_faults(&mut self, steps: u64) -> bool {
        let mut faults = service_faults(&*self.best.case).to_vec();
        faults.retain(|it| it.fault.stall().is_none());
        self.remove_items(steps, faults, |best, mut kept| {
            kept.extend(best.stalls());
            kept.sort_by_key(|fault| fault.at);
            let case = Some(with_service_faults(&best.case, best.seed, kept));
            Candidate { case, script: best.script.clone() }
        })
    }

    /// Tries to end the safety phase earlier: just after the violation, just after the last
    /// decision, or after half of its duration.
    fn shorten(&mut self) -> bool {
        // The runs without a fault are the proof for a slow run, so they must not end too early.
        let slack = if self.search.is_slow() { SLACK } else { Duration::from_millis(1) };
        self.take_repeatedly(0, |best| {
            let duration = best.case.duration();
            let ms = |ns: u128| Span(Duration::from_millis((ns / 1_000_000) as u64));
            let violation = ms(best.finding.at.since(Time::ZERO).as_nanos() + slack.as_nanos());
            // A stall only has an effect if it can last.
            let starts = service_faults(&*best.case).iter().map(|it| match it.fault.stall() {
                Some(_) => ms((it.at.0 + it.lasting.0).as_nanos()),
                None => it.at,
            });
            let last_decision = starts.fold(list::last_decision(&best.script), Span::max);
            let last_decision = last_decision.0 + Duration::from_millis(1);
            let ends = [violation, Span(last_decision), ms(duration.0.as_nanos() / 2)];
            let candidate = |end: Span| {
                let case = best.case.changed(&Change::Duration(end))?;
                let script = list::before(&best.script, end);
                Some(Candidate { case: Some(Arc::from(case)), script })
            };
            let shorter = ends.into_iter().filter(|&end| end < duration && !end.0.is_zero());
            shorter.filter_map(candidate).collect()
        })
    }

    /// Removes servers and clients, with their operations and faults.
    pub(super) fn remove_nodes(&mut self, steps: u64) -> bool {
        self.take_repeatedly(steps, |best| {
            let candidate = |removed| {
                let case = best.case.changed(&Change::WithoutNode(removed))?;
                let (before, after) = (best.case.invoked_at(), case.invoked_at());
                let script = list::without_node(&best.script, removed, &before, &after);
                Some(Candidate { case: Some(Arc::from(case)), script })
            };
            let nodes = (0..best.case.nodes()).rev().map(NodeId::from_index);
            nodes.filter_map(candidate).collect()
        })
    }

    /// Removes operations or faults: first many at the same time, then fewer. `with` returns the
    /// run that has only some of the items.
    pub(super) fn remove_items<T: Clone>(
        &mut self,
        steps: u64,
        mut items: Vec<T>,
        with: impl Fn(&Best, Vec<T>) -> Candidate,
    ) -> bool {
        let before = items.len();
        let mut size = items.len();
        while size > 0 {
            let mut from = 0;
            while from < items.len() && !self.search.exhausted {
                let starts: Vec<usize> = (from..items.len()).step_by(size).collect();
                let candidate =
                    |&start: &usize| with(&self.best, list::without_range(&items, start, size));
                let candidates = starts.iter().map(candidate).collect();
                let Some(index) = self.take_first(candidates, steps) else { break };
                // None of the items before this position could be removed.
                from = starts[index];
                items = list::without_range(&items, from, size);
            }
            size /= 2;
        }
        items.len() < before
    }
}
