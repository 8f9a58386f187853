//! The shape of a failure: a summary that is the same for most seeds with the same cause, and
//! different for different causes.

use super::clues::Clues;
use super::{Best, Limits, Repeater, faults_of, is_slow, operations_of, shrink_failed, steps};
use crate::case::{Case, RunInput, service_faults};
use crate::fault::{self, AnyFault, STALL, Timed};
use crate::run::{Report, Script, Verdict, operation_kind};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_core::Seed;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The number of steps for finding the shape of a failure. It is constant, because the shape
/// depends on it. Most runs cannot be shrunk much further after this many steps.
pub const SHAPE_BUDGET_STEPS: u64 = 1_000_000;

/// The number of steps for finding the shape of a short run, as a multiple of the steps of this run.
/// Most of its faults and operations are removed within a few runs. Later runs would only improve
/// the network and the times, which are not part of the shape.
const SHAPE_BUDGET_RUNS: u64 = 50;

/// A slow run is only shrunk for its shape if the budget covers this many runs.
const SHAPE_RUNS_MIN: u64 = 10;

/// The shape of a run that is not shrunk has this many faults, apart from stalls.
const SUSPECTS: usize = 2;

/// The shape of a failing run: the kinds of faults, the number of servers that each of them
/// affects, and the kinds of operations. Times, order, node IDs, keys and values are ignored. If
/// the run still fails when an operation is replaced by one of another kind, the shape contains the
/// alphabetically first of these kinds.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FailureShape {
    /// All faults, sorted by kind and number of servers.
    pub faults: Vec<FaultShape>,
    /// The kinds of operations.
    pub operations: BTreeSet<String>,
}

/// A fault in the shape of a failure.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultShape {
    /// The kind of the fault, as in [`Fault::kind`](crate::Fault::kind).
    pub kind: String,
    /// The number of servers that it affects. Clients are not counted, because their position in a
    /// partition is random.
    pub servers: usize,
}

impl FailureShape {
    /// Finds the shape of a failing seed. The run is shrunk in at most [`SHAPE_BUDGET_STEPS`]
    /// steps, and short runs in fewer. A few more runs then simplify its operations. The result
    /// does not depend on the number of threads. If these steps cover only a few runs of real
    /// programs or services, the shape has the faults and operations that are nearest to the violation.
    ///
    /// Returns `None` if the faults and operations of the run do not reproduce the failure. This is
    /// always the case for the property `determinism`, because only a campaign checks it.
    pub fn of(case: &dyn Case, seed: Seed, property: &str) -> Option<FailureShape> {
        let report = case.run(seed, &Script::DRAWN, None);
        let same = matches!(&report.verdict, Verdict::Invalid(found) if found.property == property);
        same.then(|| FailureShape::of_report(case, &report, &|| false)).flatten()
    }

    /// Like [`FailureShape::of`], for a run that has just failed. If `stop` returns true, the search
    /// ends early, and its result means nothing.
    pub(crate) fn of_report(
        case: &dyn Case,
        report: &Report,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Option<FailureShape> {
        let cost = steps(case, report);
        if is_slow(case, cost) && cost > SHAPE_BUDGET_STEPS / SHAPE_RUNS_MIN {
            return FailureShape::guess(case, report);
        }
        let limits = Limits { steps: (cost * SHAPE_BUDGET_RUNS).min(SHAPE_BUDGET_STEPS), stop };
        let shrunk = shrink_failed(case, report, limits, false, &mut |_, _| {})?.shrunk;
        let (property, repeater) = (&shrunk.finding.property, Repeater::new(stop));
        let violates = |script: &Script<Value>| {
            let (case, script) = (Arc::clone(&shrunk.case), script.clone());
            let report = repeater.run_unless_stopped(&RunInput { case, seed: shrunk.seed, script });
            let verdict = report.map(|report| report.verdict);
            matches!(verdict, Some(Verdict::Invalid(finding)) if finding.property == *property)
        };
        let plain = with_canonical_operations(&shrunk.script, &report.script(), violates);
        let faults = fault::merge(faults_of(&plain), service_faults(&*shrunk.case));
        Some(FailureShape::new(&faults, &plain, shrunk.case.servers()))
    }

    /// Returns the shape of the most likely cause, without any further run.
    fn guess(case: &dyn Case, report: &Report) -> Option<FailureShape> {
        let (Verdict::Invalid(finding), Some(_)) = (&report.verdict, &report.operations) else {
            return None;
        };
        let (case, script) = (Arc::from(case.repeating(report)?), report.script());
        let best = Best::new(RunInput { case, seed: report.seed, script }, report, finding);
        let (clues, all) = (Clues::of(&best), best.faults());
        let suspects = clues.suspects.iter().take(SUSPECTS).map(|&position| &all[position]);
        let stall = all.iter().find(|it| it.fault.stall().is_some());
        let faults: Vec<Timed<AnyFault>> = suspects.chain(stall).cloned().collect();
        let operations = clues.core.iter().map(|&it| operations_of(&best.script)[it].clone());
        let script = Script { faults: None, operations: Some(operations.collect()) };
        let mut shape = FailureShape::new(&faults, &script, best.case.servers());
        shape.faults.dedup();
        Some(shape)
    }

    /// Returns whether `other` contains this shape: removing faults, servers and operations from
    /// `other` can result in this shape. Shrinking does not always find the smallest run, so the
    /// same cause can produce larger and smaller shapes. A failure whose shape contains that of an
    /// earlier failure is therefore assumed to have the same cause.
    pub fn fits_in(&self, other: &FailureShape) -> bool {
        self.operations.is_subset(&other.operations)
            && by_kind(&self.faults).into_iter().all(|(kind, sizes)| {
                let others = by_kind(&other.faults).remove(kind).unwrap_or_default();
                // Both lists start with the largest fault, so comparing them pair by pair is
                // enough.
                sizes.len() <= others.len()
                    && sizes.iter().zip(others).all(|(size, other)| *size <= other)
            })
    }

    /// Returns the shape of a script for a cluster with this many servers. Faults and operations
    /// that the script does not define are missing in the shape.
    pub fn of_script(script: &Script<Value>, servers: usize) -> FailureShape {
        FailureShape::new(&fault::merge(faults_of(script), &[]), script, servers)
    }

    /// `script` has the operations.
    fn new(faults: &[Timed<AnyFault>], script: &Script<Value>, servers: usize) -> FailureShape {
        let fault = |injection: &Timed<AnyFault>| FaultShape {
            kind: injection.fault.kind().to_owned(),
            servers: injection.fault.nodes().iter().filter(|node| node.index() < servers).count(),
        };
        let mut faults: Vec<FaultShape> = faults.iter().map(fault).collect();
        faults.sort();
        // The budget of a shape rarely covers the removal of stalls, so their number says nothing.
        faults.dedup_by(|next, first| next == first && first.kind == STALL);
        let operations = operations_of(script)
            .iter()
            .map(|request| operation_kind(&request.op).to_owned())
            .collect();
        FailureShape { faults, operations }
    }
}

/// Replaces each kind of operation by the alphabetically first kind that also causes the failure.
/// Many failures only need some traffic, and the kinds of operations that remain after shrinking
/// are random. The replacements are taken from the original script.
fn with_canonical_operations(
    script: &Script<Value>,
    drawn: &Script<Value>,
    violates: impl Fn(&Script<Value>) -> bool,
) -> Script<Value> {
    let mut samples: BTreeMap<&str, &Value> = BTreeMap::new();
    for request in operations_of(drawn) {
        samples.entry(operation_kind(&request.op)).or_insert(&request.op);
    }
    let mut plain = script.clone();
    for (&name, _) in samples.iter().rev() {
        if operations_of(&plain).iter().all(|request| operation_kind(&request.op) != name) {
            continue;
        }
        for (_, &sample) in samples.range(..name) {
            let mut other = plain.clone();
            for request in other.operations.iter_mut().flatten() {
                if operation_kind(&request.op) == name {
                    request.op = sample.clone();
                }
            }
            if violates(&other) {
                plain = other;
                break;
            }
        }
    }
    plain
}

/// Groups the faults by kind. Each group lists the numbers of affected servers, the largest first.
fn by_kind(faults: &[FaultShape]) -> BTreeMap<&str, Vec<usize>> {
    let mut kinds: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    // A shape from a file may not be sorted.
    for fault in faults {
        kinds.entry(&fault.kind).or_default().push(fault.servers);
    }
    for sizes in kinds.values_mut() {
        sizes.sort_unstable_by_key(|&size| std::cmp::Reverse(size));
    }
    kinds
}

impl FailureShape {
    /// For example `2 x crash of 1, partition of 5`, or `no fault`.
    pub fn describe_faults(&self) -> String {
        let mut counted: BTreeMap<&FaultShape, usize> = BTreeMap::new();
        for fault in &self.faults {
            *counted.entry(fault).or_default() += 1;
        }
        let describe = |(fault, times): (&&FaultShape, &usize)| {
            let FaultShape { kind, servers } = fault;
            match times {
                1 => format!("{kind} of {servers}"),
                times => format!("{times} x {kind} of {servers}"),
            }
        };
        let faults: Vec<String> = counted.iter().map(describe).collect();
        if faults.is_empty() { "no fault".to_owned() } else { faults.join(", ") }
    }
}

/// For example `2 x crash of 1, partition of 5; get, put`.
impl fmt::Display for FailureShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operations: Vec<&str> = self.operations.iter().map(String::as_str).collect();
        let operations = if operations.is_empty() { vec!["no operation"] } else { operations };
        write!(f, "{}; {}", self.describe_faults(), operations.join(", "))
    }
}

/// Creates a shape from (kind, number of servers) pairs and kinds of operations.
#[cfg(test)]
pub(crate) fn shape(faults: &[(&str, usize)], operations: &[&str]) -> FailureShape {
    let fault = |&(kind, servers): &(&str, usize)| FaultShape { kind: kind.to_owned(), servers };
    FailureShape {
        faults: faults.iter().map(fault).collect(),
        operations: operations.iter().map(|&name| name.to_owned()).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::Request;
    use crate::{Fault, InFlight, Injection, Shape, Span};
    use splitbrain_core::{NodeId, Purpose};

    fn nodes(indexes: &[usize]) -> Vec<NodeId> {
        indexes.iter().copied().map(NodeId::from_index).collect()
    }

    fn script(faults: Vec<(u64, Fault)>, operations: &[&str]) -> Script<Value> {
        let injection = |(at, fault)| Injection {
            at: Span::from_millis(at),
            lasting: Span::from_millis(at + 7),
            fault,
        };
        let request = |(nth, text): (usize, &&str)| Request {
            at: Span::from_millis(nth as u64),
            client: nth as u32,
            op: serde_json::from_str(text).unwrap(),
        };
        Script {
            faults: Some(faults.into_iter().map(injection).collect()),
            operations: Some(operations.iter().enumerate().map(request).collect()),
        }
    }

    #[test]
    fn times_victims_order_clients_keys_and_values_do_not_matter() {
        let cut = |servers: &[usize]| {
            let ids = nodes(servers);
            let mut rng = Seed(1).stream(Purpose::Nemesis(0));
            Fault::Partition {
                shape: Shape::Halves,
                flap: None,
                in_flight: InFlight::Keep,
                cuts: Shape::Halves.draw(&ids, &nodes(&[5, 6]), None, &mut rng),
            }
        };
        let one = script(
            vec![
                (10, Fault::Crash { nodes: nodes(&[0]), unsynced: crate::world::Unsynced::Lost }),
                (20, cut(&[0, 1, 2])),
                (30, Fault::Pause { nodes: nodes(&[1, 2]) }),
            ],
            &[r#"{"put":{"key":"a"}}"#, r#"{"f":"read"}"#, r#""noop""#],
        );
        let other = script(
            vec![
                (1, Fault::Pause { nodes: nodes(&[3, 4, 6]) }),
                (2, cut(&[2, 3, 4])),
                (3, Fault::Crash { nodes: nodes(&[2, 5]), unsynced: crate::world::Unsynced::Lost }),
            ],
            &[
                r#""noop""#,
                r#"{"f":"read","key":1}"#,
                r#"{"put":{"key":"b"}}"#,
                r#"{"put":{"key":"c"}}"#,
            ],
        );
        let shape = FailureShape::of_script(&one, 5);
        assert_eq!(shape, FailureShape::of_script(&other, 5));
        assert_eq!(shape.to_string(), "crash of 1, partition of 3, pause of 2; noop, put, read");
        let open = Script::DRAWN;
        assert_eq!(FailureShape::of_script(&open, 5).to_string(), "no fault; no operation");
    }

    #[test]
    fn operations_whose_kind_does_not_matter_become_the_first_kind() {
        let drawn = script(vec![], &[r#"{"put":1}"#, r#"{"put":2}"#, r#""get""#, r#""cas""#]);
        let left = script(vec![], &[r#"{"put":2}"#, r#""get""#]);
        let kinds = |violates: &dyn Fn(&[&str]) -> bool| {
            let of = |script: &Script<Value>| {
                let names: Vec<String> = operations_of(script)
                    .iter()
                    .map(|request| operation_kind(&request.op).to_owned())
                    .collect();
                violates(&names.iter().map(String::as_str).collect::<Vec<_>>())
            };
            let plain = with_canonical_operations(&left, &drawn, of);
            FailureShape::of_script(&plain, 0).to_string()
        };
        assert_eq!(kinds(&|_| true), "no fault; cas");
        assert_eq!(kinds(&|names| names.contains(&"put")), "no fault; cas, put");
        assert_eq!(kinds(&|names| names == ["put", "get"]), "no fault; get, put");
        assert_eq!(kinds(&|names| names == ["get", "get"]), "no fault; get");
    }

    #[test]
    fn kinds_numbers_and_sizes_matter() {
        let small = shape(&[("crash", 1), ("crash", 2)], &["get"]);
        for (larger, fits) in [
            (shape(&[("crash", 1), ("crash", 2)], &["get"]), true),
            (shape(&[("crash", 2), ("crash", 1)], &["get", "put"]), true),
            (shape(&[("crash", 2), ("crash", 2)], &["get"]), true),
            (shape(&[("pause", 1), ("crash", 3), ("crash", 1), ("crash", 1)], &["get"]), true),
            (shape(&[("crash", 1), ("crash", 1)], &["get"]), false),
            (shape(&[("crash", 5)], &["get"]), false),
            (shape(&[("crash", 1), ("pause", 2)], &["get"]), false),
            (shape(&[("crash", 1), ("crash", 2)], &["put"]), false),
            (shape(&[], &[]), false),
        ] {
            assert_eq!(small.fits_in(&larger), fits, "{larger}");
        }
        assert!(shape(&[], &[]).fits_in(&small));
        assert_eq!(
            shape(&[("crash", 1), ("crash", 1), ("crash", 2)], &[]).to_string(),
            "2 x crash of 1, crash of 2; no operation"
        );
    }
}
