//! What a test has recorded, and the properties that it violates.

use crate::history::{self, Event, Kind};
use crate::recording::{Arrival, MessageId};
use crate::settings::Plan;
use splitbrain::protocol::{Contradiction, Judgement};
use splitbrain_core::Time;
use std::collections::BTreeMap;

pub(crate) const STARTUP: &str = "startup";
pub(crate) const STORM: &str = "message-storm";
const PROTOCOL: &str = "protocol";

/// A shorter test has fewer successes, so a violation of this property is not worth shrinking.
pub(crate) const ANSWERS: &str = "answers";

/// The name and the rule of each property. Each workload names the property of its history.
pub(crate) const PROPERTIES: &[(&str, &str)] = &[
    (STARTUP, "all nodes answer `init` and `topology` within 10 s"),
    (STORM, "fewer than 100,000 messages are on the way at the same time"),
    (PROTOCOL, "nodes keep running, read their input, and print only correct messages"),
    (ANSWERS, "enough operations of each kind succeed"),
    ("uniqueness", "no ID is returned twice"),
    ("elements", "the reads at the end contain all elements"),
    ("sum", "the reads at the end return the sum of all additions"),
    ("linearizability", "clients see a single copy of the data, which each write changes once"),
    ("isolation", "transactions have the required isolation levels"),
    ("log-order", "no message of a log is lost, repeated or out of order"),
];

/// A finding names this many reasons.
const REASONS_MAX: usize = 10;

/// A message between two participants.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct JournalEntry {
    pub(crate) id: MessageId,
    pub(crate) sent_at: Time,
    pub(crate) arrival: Option<Arrival>,
    /// The text of the body.
    pub(crate) words: String,
}

/// A node has violated the protocol, has ended, or does not read its input.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Problem {
    pub(crate) at: Time,
    pub(crate) node: usize,
    pub(crate) what: String,
}

/// Requests of clients that a node has not answered.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Unanswered {
    pub(crate) requests: usize,
    /// When the first of these clients stopped waiting.
    pub(crate) since: Option<Time>,
}

/// What has happened in a test.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) history: Vec<Event>,
    pub(crate) journal: Vec<JournalEntry>,
    /// When each operation began, except for the final ones.
    pub(crate) drawn: Vec<Arrival>,
    pub(crate) problems: Vec<Problem>,
    /// For each node, the requests of clients without an answer since its last answer. Requests
    /// during a fault do not count.
    pub(crate) unanswered: Vec<Unanswered>,
    /// Why the test could not begin.
    pub(crate) failure: Option<String>,
    /// Whether the test has ended early because of a message storm.
    pub(crate) has_storm: bool,
    /// In real time, the longest time by which an event was late, because the machine was too slow.
    pub(crate) late_ns_max: u64,
    /// Why the test is not valid. [`judge`](Record::judge) fills this list.
    pub(crate) reasons: Vec<String>,
}

impl Record {
    /// Returns for each function how many operations succeeded, failed, and have an unknown
    /// outcome.
    pub(crate) fn counts(&self) -> BTreeMap<&'static str, [usize; 3]> {
        let mut counts: BTreeMap<&'static str, [usize; 3]> = BTreeMap::new();
        for event in &self.history {
            let place = match event.kind {
                Kind::Invoke => continue,
                Kind::Ok => 0,
                Kind::Fail => 1,
                Kind::Info => 2,
            };
            counts.entry(event.operation.f).or_default()[place] += 1;
        }
        counts
    }

    /// Checks all properties that are not skipped. Returns the first violated one, with the reasons
    /// of all.
    pub(crate) fn judge(
        &mut self,
        plan: &Plan,
        is_skipped: &dyn Fn(&str) -> bool,
    ) -> anyhow::Result<Option<(String, Judgement)>> {
        let of_history = plan.workload.property;
        let (mut found, mut gave_up) = (Vec::new(), None);
        let mut contradiction = Contradiction::default();
        if let Some(model) = plan.model.filter(|_| !is_skipped(of_history)) {
            match history::judge(model, &self.history, &plan.levels)? {
                Judgement::Invalid { what, contradiction: operations } => {
                    contradiction = operations;
                    found.push((of_history, what));
                }
                Judgement::Unknown(reason) => gave_up = Some(reason),
                Judgement::Valid => {}
            }
        }
        found.extend(self.failure.clone().map(|what| (STARTUP, what)));
        found.extend(self.describe_problems(plan).into_iter().map(|what| (PROTOCOL, what)));
        found.extend(self.missing_answers(plan).into_iter().map(|what| (ANSWERS, what)));
        found.retain(|(property, _)| !is_skipped(property));
        let first = found.first().map(|(property, _)| (*property).to_owned());
        self.reasons = found.into_iter().map(|(_, what)| what).collect();
        let what = self.reasons[..self.reasons.len().min(REASONS_MAX)].join("\n");
        self.reasons
            .extend(gave_up.as_ref().map(|reason| format!("the checker gave up: {reason}")));
        let unknown = gave_up.map(|reason| (of_history.to_owned(), Judgement::Unknown(reason)));
        Ok(first.map(|property| (property, Judgement::Invalid { what, contradiction })).or(unknown))
    }

    /// Describes the problems, each with the time when it was first noticed. A faulty program often
    /// has the same problem in all nodes, so each problem is listed once, with the names of its nodes.
    fn describe_problems(&self, plan: &Plan) -> Vec<String> {
        let mut different: Vec<(&Problem, Vec<&str>)> = Vec::new();
        for problem in &self.problems {
            let name = plan.names[problem.node].as_str();
            match different.iter_mut().find(|(known, _)| known.what == problem.what) {
                Some((_, names)) => names.push(name),
                None => different.push((problem, vec![name])),
            }
        }
        let words = |(problem, names): &(&Problem, Vec<&str>)| {
            format!("{:.3} s: {} {}", problem.at.as_secs_f64(), names.join(", "), problem.what)
        };
        different.iter().map(words).collect()
    }

    fn missing_answers(&self, plan: &Plan) -> Vec<String> {
        let (counts, mut reasons) = (self.counts(), Vec::new());
        for (f, [ok, failed, unknown]) in &counts {
            let missing = failed + unknown;
            // In a short test, each compare-and-set may find another value than it expects.
            if *ok == 0 && !matches!(*f, "cas" | "crash") {
                reasons.push(format!("no `{f}` succeeded, of {missing}"));
            } else if *f == "echo" && missing > 0 {
                // Like Maelstrom. Its other workloads accept requests without an answer.
                reasons.push(format!("{missing} of {} requests got no echo", ok + missing));
            }
        }
        // The crash of a client says nothing about the nodes.
        let requests = || counts.iter().filter(|(f, _)| **f != "crash").map(|(_, counts)| counts);
        let ok: usize = requests().map(|[ok, ..]| ok).sum();
        let total: usize = requests().flatten().sum();
        let share = ok as f64 / total.max(1) as f64;
        if let Some(needed) = plan.settings.availability.filter(|it| total > 0 && share < *it) {
            reasons.push(format!(
                "{:.1} % of the operations succeeded, expected {:.1} %",
                share * 100.0,
                needed * 100.0
            ));
        }
        reasons
    }
}
