//! Writes the sentences about the cause of a failure.

use super::super::explain::counted;
use super::super::folder::shell_word;
use super::super::wording::{Layout, name, unreliable_messages};
use super::{Conclusion, Outcome};
use crate::case::{Case, RunSize};
use crate::fault::{AnyFault, Timed};
use crate::replay::Proof;
use crate::run::{Report, Verdict};
use crate::scenario::NetworkSpec;
use std::path::Path;

/// More faults than this are only counted. The list of events on the page names them.
const LISTED_MAX: usize = 3;

/// The words for one kind of failure.
#[derive(Clone, Copy)]
struct Terms {
    failure: &'static str,
    /// What happens in a run without the failure.
    success: &'static str,
}

const VIOLATION: Terms = Terms { failure: "violation", success: "nothing is violated" };
const UNRECOVERABLE: Terms = Terms { failure: "failure", success: "the cluster recovers" };

/// How a user can continue an unfinished search.
#[derive(Clone, Copy)]
pub(super) enum Advice {
    ShorterDuration,
    PageOrShrink,
    Shrink,
}

/// Writes about one failing run.
pub(super) struct Writer {
    faults: Vec<Timed<AnyFault>>,
    layout: Layout,
    terms: Terms,
    /// Whether drivers have caused faults. No replay can remove these.
    has_requests: bool,
}

impl Writer {
    pub(super) fn new(case: &dyn Case, report: &Report) -> Writer {
        let trace = report.trace.as_ref();
        Writer {
            faults: report.injected(),
            layout: Layout::of(case),
            terms: if let Verdict::Unknown(_) = report.verdict { UNRECOVERABLE } else { VIOLATION },
            has_requests: trace.is_some_and(|trace| !trace.system.faults_of_drivers.is_empty()),
        }
    }

    /// Describes the result of a search. Some sentences may be empty.
    pub(super) fn outcome(&self, outcome: &Outcome, network: &NetworkSpec) -> [String; 2] {
        let Terms { failure, success } = self.terms;
        let conclusion = match outcome.conclusion {
            Conclusion::Unknown => String::new(),
            Conclusion::NoFault => self.needs_no_fault(),
            Conclusion::SomeFault => format!("The {failure} needs at least one of the faults."),
            Conclusion::NoSingleFault => "No single fault was found to be the cause.".to_owned(),
            Conclusion::Needs { operations } => self.needs(&outcome.needed, operations),
        };
        let network = if outcome.needs_unreliable_network {
            format!("Without {}, {success}.", unreliable_messages(network))
        } else {
            String::new()
        };
        [conclusion, network]
    }

    /// Describes what shrinking has shown, and how certain it is. Some sentences may be empty.
    pub(super) fn proof(&self, proof: &Proof, needed: &[Option<bool>]) -> [String; 4] {
        let small = proof.shrunk_to.map(RunSize::from);
        let faults = small.map_or(self.faults.len(), |size| size.faults + size.stalls);
        let reduced = small.map(|size| {
            let (size, tests) = (size.describe(" and "), !proof.needed.is_empty());
            let tests = if tests { ", and has tested the faults there" } else { "" };
            format!("Shrinking has reduced this run to {size} in the folder `shrunk`{tests}.")
        });
        let reduced = reduced.unwrap_or_default();
        if proof.needed.is_empty() {
            let conclusion = if faults == 0 { self.needs_no_fault() } else { String::new() };
            let hint = small
                .filter(|_| faults > 0)
                .map(|_| "Its page says what is known about the cause.");
            return [conclusion, reduced, hint.unwrap_or_default().to_owned(), String::new()];
        }
        let (all, one) = match proof.needed.len() {
            1 => ("the fault", "it"),
            _ => ("all these faults", "one of them"),
        };
        let others = counted(proof.other_seeds as usize, "other seed");
        let certainty = match (proof.other_seeds, proof.failing_seeds) {
            (0, _) => {
                "Only one seed was tested, so a fault may just have changed the timing.".to_owned()
            }
            (_, 0) => format!(
                "This is only shown for one seed: {others} did not fail even with {all}, so the timing matters too."
            ),
            (_, failing) => {
                format!("Of {others}, {failing} failed with {all}, and none without {one}.")
            }
        };
        let open = match faults.saturating_sub(proof.needed.len()) {
            0 => String::new(),
            open => format!("Nothing is known about {}.", counted(open, "other fault")),
        };
        [self.needs(needed, 0), reduced, certainty, open]
    }

    fn no_fault(&self) -> &'static str {
        if self.has_requests { "no fault besides those of the drivers" } else { "no fault" }
    }

    fn needs_no_fault(&self) -> String {
        let failure = self.terms.failure;
        if self.faults.is_empty() || self.has_requests {
            format!("The {failure} needs {}.", self.no_fault())
        } else {
            format!("The {failure} also happens without the injected faults.")
        }
    }

    /// Describes what the failure needs. `operations` is the number of operations if all of them are
    /// needed, and otherwise 0.
    fn needs(&self, needed: &[Option<bool>], operations: usize) -> String {
        let Terms { failure, success } = self.terms;
        let needed = self.faults.iter().zip(needed).filter(|(_, needed)| **needed == Some(true));
        let needed: Vec<&Timed<AnyFault>> = needed.map(|(injection, _)| injection).collect();
        let all_operations = counted(operations, "operation");
        if needed.len() > LISTED_MAX {
            let all = if needed.len() == self.faults.len() { "all " } else { "" };
            let and = match operations {
                0 => String::new(),
                1 => " and the operation".to_owned(),
                _ => format!(" and all {all_operations}"),
            };
            return format!("The {failure} needs {all}{} faults{and}.", needed.len());
        }
        let name = |injection: &Timed<AnyFault>| name(&injection.fault, &self.layout);
        let with_time = |injection: &&Timed<AnyFault>| {
            let own = name(injection);
            let is_unique = needed.iter().filter(|other| name(other) == own).count() == 1;
            if is_unique { own } else { format!("{own} at {}", injection.shown_at()) }
        };
        let mut causes: Vec<String> = needed.iter().map(with_time).collect();
        match operations {
            0 => {}
            _ if causes.is_empty() => {
                return format!("The {failure} needs {}, only {all_operations}.", self.no_fault());
            }
            1 => causes.push("the operation".to_owned()),
            _ => causes.push(format!("any one of the {all_operations}")),
        }
        match &causes[..] {
            [] => String::new(),
            [only] => format!("Without {only}, {success}."),
            [first @ .., last] => format!("Without {} or {last}, {success}.", first.join(", ")),
        }
    }
}

/// Says that the search was not finished. `saved` is the folder or the replay file of the run.
pub(super) fn unfinished(advice: Advice, saved: Option<&Path>) -> String {
    let saved = saved.map_or_else(|| "FOLDER".to_owned(), |it| shell_word(&it.to_string_lossy()));
    let shrink = format!("`splitbrain shrink {saved}` removes the faults that do not matter");
    let advice = match advice {
        Advice::ShorterDuration => "A shorter `duration` makes it cheaper".to_owned(),
        Advice::PageOrShrink => format!(
            "To continue it: `splitbrain replay {saved} --html FILE` searches ten times as long, and {shrink}"
        ),
        Advice::Shrink => format!("To continue it: {shrink}"),
    };
    format!("The search for the cause was not finished, so some faults may not matter. {advice}.")
}

/// Joins the sentences that are not empty.
pub(super) fn paragraph(sentences: impl IntoIterator<Item = String>) -> String {
    sentences.into_iter().filter(|it| !it.is_empty()).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Fault;
    use crate::span::Span;
    use crate::world::Unsynced;
    use splitbrain_core::NodeId;

    #[test]
    fn the_cause_names_only_what_is_needed() {
        let nodes = vec![NodeId::from_index(2)];
        let injection = |fault| Timed {
            at: Span::default(),
            lasting: Span::from_secs(1),
            fault: AnyFault::Node(fault),
        };
        let faults = [
            injection(Fault::Pause { nodes: nodes.clone() }),
            injection(Fault::Crash { nodes: nodes.clone(), unsynced: Unsynced::Lost }),
            injection(Fault::Wipe { nodes }),
        ];
        let writer = |faults: &[Timed<AnyFault>]| Writer {
            faults: faults.to_vec(),
            layout: Layout { servers: 3, ..Layout::default() },
            terms: VIOLATION,
            has_requests: false,
        };
        let words =
            |needed: [Option<bool>; 3], operations| writer(&faults).needs(&needed, operations);
        let one = [Some(true), Some(false), None];
        assert_eq!(words(one, 0), "Without the pause of n3, nothing is violated.");
        assert_eq!(
            words([Some(true); 3], 2),
            "Without the pause of n3, the crash of n3, the wiped disk of n3 or any one of the \
             2 operations, nothing is violated."
        );
        let crash =
            || Fault::Crash { nodes: vec![NodeId::from_index(1)], unsynced: Unsynced::Lost };
        let crashes = [(); 4].map(|()| injection(crash()));
        assert_eq!(
            writer(&crashes[..2]).needs(&[Some(true); 2], 0),
            "Without the crash of n2 at 0s or the crash of n2 at 0s, nothing is violated."
        );
        assert_eq!(
            writer(&crashes).needs(&[Some(true); 4], 1),
            "The violation needs all 4 faults and the operation."
        );
        assert_eq!(words([None; 3], 0), "");
        assert_eq!(words([None; 3], 2), "The violation needs no fault, only 2 operations.");
    }
}
