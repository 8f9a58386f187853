//! Compares two runs: their settings, faults, operations and verdicts, and the first event that
//! differs.

mod events;
mod explain;
mod settings;

pub use crate::case::RunInput;
pub use events::{ComparedEvent, FirstDifference, InRun, first_difference};
pub(crate) use explain::{NearestRun, nearest_run};
pub use settings::SettingDifference;

use crate::fault::Injection;
use crate::report::RunFault;
use crate::run::{Report, Request};
use crate::span::Span;
use crate::world::{TraceDetail, TraceEvent};
use serde::Serialize;
use serde_json::Value;
use splitbrain_core::Time;
use std::collections::BTreeMap;
use thiserror::Error;

/// The differences between two runs, A and B.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The result of run A, with its trace.
    pub a: Report,
    /// The result of run B, with its trace.
    pub b: Report,
    /// The settings that differ.
    pub settings: Vec<SettingDifference>,
    /// When the shorter run ended. Later faults and operations of the other run are not compared.
    pub compared_until: Time,
    /// The faults of nodes, links and disks that were injected. [`all_faults`](Comparison::all_faults)
    /// also compares the other ones.
    pub faults: ListDifference<Injection>,
    /// The operations that clients started.
    pub operations: ListDifference<Request<Value>>,
    /// The first event that differs. `None` if all events are the same.
    pub first_difference: Option<FirstDifference>,
}

impl Comparison {
    /// Returns whether the same happened in both runs. Settings without an effect may differ.
    pub fn is_same(&self) -> bool {
        self.first_difference.is_none()
            && self.all_faults().is_same()
            && self.operations.is_same()
            && self.a.verdict == self.b.verdict
    }

    /// Compares all faults, including those of services and those that drivers have caused.
    pub fn all_faults(&self) -> ListDifference<RunFault> {
        let [a, b] = [&self.a, &self.b].map(RunFault::all_of);
        let is_compared = |fault: &&RunFault| Time::ZERO + fault.at.0 <= self.compared_until;
        let lists = [&a, &b].map(|faults| faults.iter().filter(is_compared).collect());
        list_difference(lists, RunFault::key)
    }
}

/// The differences between a list of run A and the same list of run B.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListDifference<T> {
    /// The items that are only in run A.
    pub only_a: Vec<T>,
    /// The items that are only in run B.
    pub only_b: Vec<T>,
    /// The number of items that are in both runs.
    pub same: usize,
}

impl<T> ListDifference<T> {
    /// Returns whether both lists are the same.
    pub fn is_same(&self) -> bool {
        self.only_a.is_empty() && self.only_b.is_empty()
    }
}

/// The runs belong to different protocols, so their events have nothing in common.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("run A tests {a} and run B tests {b}: expected two runs of the same protocol")]
pub struct DifferentProtocols {
    /// The protocol of run A.
    pub a: String,
    /// The protocol of run B.
    pub b: String,
}

/// Runs both inputs and compares the runs.
///
/// # Errors
/// Fails if the runs belong to different protocols.
pub fn compare(a: &RunInput, b: &RunInput) -> Result<Comparison, DifferentProtocols> {
    let inputs = [a, b];
    let scenarios = inputs.map(|run| run.case.scenario_json(run.seed));
    let protocols = [0, 1].map(|run| scenarios[run]["protocol"].as_str().unwrap_or_default());
    if protocols[0] != protocols[1] {
        let [a, b] = protocols.map(str::to_owned);
        return Err(DifferentProtocols { a, b });
    }
    let settings = settings::differences(inputs, &scenarios);
    let [a, b] = inputs.map(|run| run.run(Some(TraceDetail::Everything)));
    let compared_until = a.virtual_time.min(b.virtual_time);
    let is_compared = |at: Span| Time::ZERO + at.0 <= compared_until;
    let faults = [&a, &b].map(|report| {
        let faults = report.faults.iter();
        faults.filter(|fault| is_compared(fault.at)).collect()
    });
    let operations = [&a, &b].map(|report| {
        let operations = report.operations.iter().flatten();
        operations.filter(|operation| is_compared(operation.at)).collect()
    });
    Ok(Comparison {
        settings,
        compared_until,
        faults: list_difference(faults, json),
        operations: list_difference(operations, json),
        first_difference: first_difference(events_of(&a), events_of(&b)),
        a,
        b,
    })
}

fn events_of(report: &Report) -> &[TraceEvent] {
    report.trace.as_ref().map_or(&[], |trace| &trace.events)
}

fn json(item: &impl Serialize) -> String {
    // Faults and operations can always be written as JSON, because replay files contain them.
    serde_json::to_string(item).unwrap_or_default()
}

/// Items with the same key are the same.
fn list_difference<T: Clone>([a, b]: [Vec<&T>; 2], key: fn(&T) -> String) -> ListDifference<T> {
    let keys = |items: &[&T]| -> Vec<String> { items.iter().copied().map(key).collect() };
    let (only_a, only_b) = unmatched(&keys(&a), &keys(&b));
    let pick = |items: &[&T], indexes: &[usize]| -> Vec<T> {
        indexes.iter().map(|&index| items[index].clone()).collect()
    };
    ListDifference {
        same: a.len() - only_a.len(),
        only_a: pick(&a, &only_a),
        only_b: pick(&b, &only_b),
    }
}

/// Returns the positions of the keys in `a` that have no equal key in `b`, and of those in `b` that
/// have none in `a`. Each key matches at most one other key.
fn unmatched(a: &[String], b: &[String]) -> (Vec<usize>, Vec<usize>) {
    // The positions of each key in `b`, the last one first, so that `pop` returns the first one.
    let mut open: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, key) in b.iter().enumerate().rev() {
        open.entry(key).or_default().push(index);
    }
    let mut only_a = Vec::new();
    for (index, key) in a.iter().enumerate() {
        if open.get_mut(key.as_str()).and_then(Vec::pop).is_none() {
            only_a.push(index);
        }
    }
    let mut only_b: Vec<usize> = open.into_values().flatten().collect();
    only_b.sort_unstable();
    (only_a, only_b)
}

#[cfg(test)]
mod tests {
    use super::unmatched;

    #[test]
    fn each_item_matches_one_equal_item() {
        let keys = |text: &str| text.chars().map(String::from).collect::<Vec<_>>();
        assert_eq!(unmatched(&keys("abcb"), &keys("bbad")), (vec![2], vec![3]));
        assert_eq!(unmatched(&keys("aa"), &keys("aaa")), (vec![], vec![2]));
        assert_eq!(unmatched(&keys("xyx"), &keys("")), (vec![0, 1, 2], vec![]));
    }
}
