//! The result of a test: its text, its statistics and its files.

use crate::elements::Elements;
use crate::history;
use crate::recording::{self, Recording};
use crate::settings::Plan;
use crate::store::{self, write_edn};
use crate::verdict::{JournalEntry, Record, Unanswered};
use serde_json::{Value, json};
use splitbrain::case::Case;
use splitbrain::report::{run_page, write_report_into};
use splitbrain::run::{self, RunRecord, Verdict};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

/// The verdict on a test, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TestVerdict {
    Valid,
    Unknown,
    Invalid,
}

/// The maximum number of lines to print for each reason.
const LINES_MAX: usize = 12;

/// A test in real time reports its delay if an event was later than this.
const LATE_MS_MAX: u64 = 100;

/// A finished test.
#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) plan: Plan,
    /// What the harness knows about the test.
    pub(crate) run: run::Report,
    pub(crate) record: Record,
    warnings: BTreeSet<String>,
    /// Whether the nodes used the virtual clock.
    pub(crate) is_virtual: bool,
    took: Duration,
    /// The statistics of the elements, if the workload has some.
    elements: Option<Elements>,
}

impl Report {
    pub(crate) fn new(
        plan: Plan,
        run: RunRecord,
        mut record: Record,
        is_virtual: bool,
        took: Duration,
    ) -> Report {
        let (warnings, mut run) = (run.coverage.warnings, run.report);
        // The harness has properties of its own.
        if record.reasons.is_empty() && run.verdict != Verdict::Valid {
            record.reasons.push(run.verdict.to_string());
        }
        // No script can repeat a run in real time.
        run.operations.take_if(|_| !is_virtual);
        let has_elements = matches!(plan.workload.name, "broadcast" | "g-set");
        let elements = has_elements.then(|| Elements::new(&record.history));
        Report { plan, run, record, warnings, is_virtual, took, elements }
    }

    pub(crate) fn result(&self) -> TestVerdict {
        match self.run.verdict {
            Verdict::Valid => TestVerdict::Valid,
            Verdict::Unknown(_) => TestVerdict::Unknown,
            Verdict::Invalid(_) => TestVerdict::Invalid,
        }
    }

    /// Whether the test could not begin, or no operation succeeded.
    pub(crate) fn has_no_answers(&self) -> bool {
        let is_ok = |event: &history::Event| event.kind == history::Kind::Ok;
        self.record.failure.is_some()
            || !self.record.history.is_empty() && !self.record.history.iter().any(is_ok)
    }

    /// `wants_faults` says whether the user has asked for faults.
    pub(crate) fn print(&self, wants_faults: bool) -> String {
        let plan = &self.plan;
        let counts = self.record.counts();
        let sum = |place: usize| counts.values().map(|counts| counts[place]).sum::<usize>();
        let verdict = match self.result() {
            TestVerdict::Valid => "valid",
            TestVerdict::Unknown => "unknown",
            TestVerdict::Invalid => "invalid",
        };
        let mut text = format!("{}, seed {}: {verdict}\n", plan.workload.name, self.run.seed);
        for reason in self.record.reasons.iter().take(10) {
            for line in reason.lines().take(LINES_MAX) {
                let _ = writeln!(text, "  {line}");
            }
            let more = reason.lines().count().saturating_sub(LINES_MAX);
            if more > 0 {
                let _ = writeln!(text, "  and {more} more lines in results.json");
            }
        }
        if self.record.reasons.len() > 10 {
            let _ = writeln!(text, "  and {} more", self.record.reasons.len() - 10);
        }
        for (name, unanswered) in plan.names.iter().zip(&self.record.unanswered) {
            if let Unanswered { requests: requests @ 2.., since: Some(since) } = unanswered {
                let since = since.as_secs_f64();
                let _ = writeln!(
                    text,
                    "  {name} did not answer its last {requests} requests: the first client stopped waiting at {since:.3} s"
                );
            }
        }
        for warning in &self.warnings {
            let _ = writeln!(text, "  warning: {warning}");
        }
        let late_ms = self.record.late_ns_max / 1_000_000;
        if late_ms > LATE_MS_MAX {
            let _ = writeln!(
                text,
                "  this machine was too slow for real time: events were up to {late_ms} ms late"
            );
        }
        let seconds = self.run.virtual_time.as_secs_f64();
        let clock = if self.is_virtual { "virtual" } else { "real" };
        let _ = writeln!(
            text,
            "  {} nodes, {} operations ({} ok, {} failed, {} unknown), {seconds:.0} {clock} seconds in {:.1} s",
            plan.names.len(),
            sum(0) + sum(1) + sum(2),
            sum(0),
            sum(1),
            sum(2),
            self.took.as_secs_f64()
        );
        match (self.run.faults.len(), wants_faults) {
            (0, false) => {}
            (0, true) => text.push_str(
                "  no fault happened: use a longer --time-limit or a shorter --nemesis-interval\n",
            ),
            (faults, _) => {
                let _ = writeln!(text, "  faults: {faults}");
            }
        }
        let net = Messages::count(&self.record.journal, self.operations());
        let _ = writeln!(
            text,
            "  messages per operation: {:.1}, of which {:.1} between servers",
            net.all.per_operation, net.servers.per_operation
        );
        let stable_ms = |percent| self.elements.as_ref()?.stable_ms(percent);
        if let [Some(median), Some(p95), Some(p99), Some(maximum)] =
            [50, 95, 99, 100].map(stable_ms)
        {
            let _ = writeln!(
                text,
                "  milliseconds until an element was stable: median {median}, p95 {p95}, p99 {p99}, maximum {maximum}"
            );
        }
        text
    }

    fn operations(&self) -> usize {
        self.record.history.iter().filter(|event| event.kind == history::Kind::Invoke).count()
    }

    /// Returns the results, with the names of Maelstrom where it has the same values.
    fn results(&self) -> Value {
        let valid = match self.result() {
            TestVerdict::Valid => json!(true),
            TestVerdict::Unknown => json!("unknown"),
            TestVerdict::Invalid => json!(false),
        };
        let net = Messages::count(&self.record.journal, self.operations());
        let mut workload = json!({ "valid?": valid, "reasons": self.record.reasons });
        for (name, value) in self.elements.iter().flat_map(|elements| &elements.results) {
            workload[*name] = value.clone();
        }
        let of_function = self.record.counts();
        let count = |[ok, fail, info]: [usize; 3]| {
            let count = ok + fail + info;
            json!({ "count": count, "ok-count": ok, "fail-count": fail, "info-count": info })
        };
        let sums = [0, 1, 2].map(|place| of_function.values().map(|counts| counts[place]).sum());
        let mut stats = count(sums);
        let by_f = of_function.iter().map(|(f, counts)| ((*f).to_owned(), count(*counts)));
        stats["by-f"] = Value::Object(by_f.collect());
        let ok_fraction = sums[0] as f64 / sums.iter().sum::<usize>().max(1) as f64;
        json!({
            "valid?": valid,
            "seed": self.run.seed.0,
            "net": { "all": net.all.json(), "clients": net.clients.json(), "servers": net.servers.json() },
            "availability": { "ok-fraction": ok_fraction },
            "stats": stats,
            "workload": workload,
        })
    }

    /// Writes the files of a test: the results, the history and the page. With `has_replay`, a
    /// failure also gets the files of a failure folder.
    pub(crate) fn write(
        &self,
        folder: &Path,
        case: &dyn Case,
        has_replay: bool,
    ) -> anyhow::Result<()> {
        let write = |name: &str, text: &[u8]| store::write(folder, name, text);
        let results = self.results();
        write("results.json", format!("{results:#}\n").as_bytes())?;
        let mut edn = String::new();
        write_edn(&results, &mut edn);
        for (text, keyword) in [
            (":valid? \"unknown\"", ":valid? :unknown"),
            (":outcome \"stable\"", ":outcome :stable"),
        ] {
            edn = edn.replace(text, keyword);
        }
        write("results.edn", (edn + "\n").as_bytes())?;
        write("history.edn", &history::edn(&self.record.history)?)?;
        write("history.txt", &history::lines(&self.record.history)?)?;
        if !self.is_virtual {
            let recording = Recording::of(&self.record.journal, &self.record.drawn, self.run.seed);
            write(recording::FILE, &serde_json::to_vec(&recording)?)?;
        }
        if has_replay && write_report_into(folder, case, &self.run)?.is_some() {
            return Ok(());
        }
        write("run.html", &run_page(case, &self.run))
    }
}

/// The numbers of messages, as Maelstrom reports them.
struct Messages {
    all: Counts,
    /// The messages to and from clients.
    clients: Counts,
    /// The messages between nodes, and to and from services.
    servers: Counts,
}

#[derive(Default)]
struct Counts {
    sent: usize,
    received: usize,
    per_operation: f64,
}

impl Messages {
    fn count(journal: &[JournalEntry], operations: usize) -> Messages {
        let count = |fits: &dyn Fn(bool) -> bool| {
            let mut counts = Counts::default();
            for sent in journal.iter().filter(|sent| fits(sent.id.is_of_client())) {
                counts.sent += 1;
                counts.received += usize::from(sent.arrival.is_some());
            }
            counts.per_operation = counts.sent as f64 / operations.max(1) as f64;
            counts
        };
        Messages {
            all: count(&|_| true),
            clients: count(&|client| client),
            servers: count(&|client| !client),
        }
    }
}

impl Counts {
    fn json(&self) -> Value {
        json!({ "send-count": self.sent, "recv-count": self.received, "msg-count": self.sent, "msgs-per-op": self.per_operation })
    }
}
