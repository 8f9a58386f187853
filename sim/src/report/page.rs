//! Shows a run as an HTML page.

use super::annotations;
use super::cause::{Cause, Explanation, PAGE_STEPS_MAX};
use super::conditions::{conditions, noun};
use super::diagram::{Operations, faults, messages, node_events, operations};
use super::difference::{change, difference, difference_between};
use super::key_events::Scene;
use super::listing::{describe_end, describe_losses};
use super::logs::Routine;
use super::stacks::Stacks;
use super::stalls;
use super::story::{Step, StepKind, Story};
use super::wording::Layout;
use crate::case::{Case, system_of};
use crate::compare::Comparison;
use crate::node_names::NodeNames;
use crate::run::{Basis, Finding, Refutation, Report, Unknown, Verdict};
use crate::shrink::Limits;
use crate::world::Trace;
use splitbrain_core::NodeId;
use splitbrain_history::html::{self, Diagram, Extras, Page};
use splitbrain_history::{Bar, Counterexample, Shown};

/// The page shows this verdict like a violation, because faults cause it too.
const UNRECOVERABLE: &str = "unrecoverable";

/// The list beside the picture has room for this many steps of a story.
const STORY_STEPS_MAX: usize = 14;

/// Returns an HTML page that shows the nodes, messages, faults and operations of a run. The run
/// must be traced with [`TraceDetail::Everything`](crate::world::TraceDetail::Everything).
///
/// If the run violates a property, it is repeated with small changes, to find the cause and the
/// most similar run that does not fail. These runs have a budget of two million events.
pub fn run_page(case: &dyn Case, report: &Report) -> Vec<u8> {
    page_of(case, report, &Explanation::of(case, report, Limits::steps(PAGE_STEPS_MAX), None))
}

/// Like [`run_page`], with an explanation that is already known.
pub(super) fn page_of(case: &dyn Case, report: &Report, repeated: &Explanation) -> Vec<u8> {
    let mut shown = ShownRun::new(case, report, &repeated.cause);
    let nearest = repeated.nearest.as_ref().map(|nearest| &nearest.report);
    let passing =
        nearest.filter(|it| it.verdict == Verdict::Valid).and_then(|it| it.trace.as_ref());
    shown.add_key_events(case, report, &repeated.cause.needed, passing);
    let layout = Layout::of(case);
    let other = repeated.nearest.as_ref().map(|nearest| {
        let first = nearest.first_difference.as_ref();
        shown.diagram.difference = first.map(|first| difference(first, &nearest.change, &layout));
        "This run".clone_into(&mut shown.extras.caption);
        let mut other = ShownRun::new(case, &nearest.report, &Cause::default());
        other.extras.caption = format!("The same seed {}", change(&nearest.change, &layout));
        // The other run continues long after the violation. This part would only enlarge the page.
        other.end_at(shown.diagram.end_ns.saturating_mul(5) / 4);
        other
    });
    shown.page_with(other.as_ref())
}

/// Returns an HTML page that shows two runs side by side, and marks their first difference. `cases`
/// and `names` belong to run A and run B.
pub fn comparison_page(
    cases: [&dyn Case; 2],
    names: [&str; 2],
    comparison: &Comparison,
) -> Vec<u8> {
    let mut a = ShownRun::new(cases[0], &comparison.a, &Cause::default());
    let mut b = ShownRun::new(cases[1], &comparison.b, &Cause::default());
    let passing = Some(&comparison.b).filter(|it| it.verdict == Verdict::Valid);
    a.add_key_events(cases[0], &comparison.a, &[], passing.and_then(|it| it.trace.as_ref()));
    let first = comparison.first_difference.as_ref();
    a.diagram.difference =
        first.map(|first| difference_between(first, cases.map(Case::node_names)));
    a.extras.opens_side_by_side = true;
    a.extras.caption = format!("A: {}", names[0]);
    b.extras.caption = format!("B: {}", names[1]);
    a.page_with(Some(&b))
}

/// Returns the nodes that the violation of a traced run concerns, in ascending order. The page of
/// the run shows them first. Messages lead to some of them, so the run should be traced with
/// [`TraceDetail::Everything`](crate::world::TraceDetail::Everything).
pub fn violation_nodes(case: &dyn Case, report: &Report) -> Vec<NodeId> {
    let shown = ShownRun::new(case, report, &Cause::default());
    if shown.diagram.violation.is_none() {
        return Vec::new();
    }
    html::involved_nodes(shown.run(&shown.page())).into_iter().map(NodeId::from_index).collect()
}

/// Returns a small picture of the violation of a traced run, as an `svg` element for an HTML page.
pub fn violation_picture(case: &dyn Case, report: &Report) -> String {
    let shown = ShownRun::new(case, report, &Cause::default());
    let mut text = Vec::new();
    // Writing to memory cannot fail.
    let _ = html::write_picture(shown.run(&shown.page()), &mut text);
    String::from_utf8_lossy(&text).into_owned()
}

/// The content of the page of one run.
struct ShownRun<'a> {
    title: String,
    summary: &'a str,
    verdict: &'static str,
    why: String,
    bars: Vec<Bar>,
    contradicting: Vec<Shown>,
    counterexample: Option<&'a Counterexample>,
    diagram: Diagram<'a>,
    extras: Extras,
}

impl<'a> ShownRun<'a> {
    fn new(case: &'a dyn Case, report: &'a Report, cause: &Cause) -> ShownRun<'a> {
        let end = report.virtual_time;
        let (verdict, why, violation) = match &report.verdict {
            Verdict::Valid => ("valid", String::new(), None),
            Verdict::Invalid(finding) => (
                "invalid",
                describe_finding(case, report, finding),
                Some((&*finding.property, finding.at)),
            ),
            Verdict::Unknown(Unknown::Unrecoverable(reason)) => (
                "unknown",
                format!("The cluster cannot recover: {reason}{}", sole_roles(case, report)),
                Some((UNRECOVERABLE, end)),
            ),
            Verdict::Unknown(reason) => ("unknown", reason.to_string(), None),
        };
        let trace = report.trace.as_ref();
        let Operations { bars, places } = trace.map(operations).unwrap_or_default();
        let mut extras = Extras::default();
        extras.conditions = conditions(case);
        extras.curve = super::continuations::shown(case, report);
        let stacks = Stacks::of(report);
        extras.threads = stacks.as_ref().map(Stacks::long).unwrap_or_default();
        let stalls = stalls::summary(report).map(|summary| format!("Not shown: {summary}."));
        let why_parts = [stacks.and_then(|it| it.sentence()), Some(cause.words.clone()), stalls];
        let why_parts: Vec<String> =
            why_parts.into_iter().flatten().filter(|it| !it.is_empty()).collect();
        extras.notes_are_logs = case.runs_programs();
        if let Some(recorded) = trace.map(|trace| &trace.picture_data) {
            extras.holds = annotations::holds(&recorded.holds, end);
            let marks = recorded.marks.iter();
            extras.marks.extend(marks.filter_map(|mark| annotations::mark(mark, &bars, &places)));
            extras.marks.extend(annotations::conflicts(&recorded.holds, end));
        }
        // The page already has the descriptions of the operations.
        let marked =
            |&operation: &usize| Shown { operation, words: String::new(), optional: false };
        let refutation = match basis(report) {
            Some(Basis::Refuted(refutation)) => Some(refutation),
            _ => None,
        };
        extras.headline = refutation.and_then(|it| wrong_answer(it, &places, case.node_names()));
        let diagram = Diagram {
            nodes: (0..case.nodes())
                .map(|it| case.node_names().of(NodeId::from_index(it)))
                .collect(),
            servers: case.servers(),
            end_ns: end.as_nanos(),
            violation: violation.map(|(property, at)| (property, at.as_nanos())),
            rule: violation.map_or("", |(property, _)| rule(case, report, property)),
            places,
            mentioned: &report.contradiction.mentioned,
            events: trace.map(node_events).unwrap_or_default(),
            messages: trace.map(messages).unwrap_or_default(),
            faults: faults(case, report, &cause.needed),
            cause: why_parts.join(" "),
            difference: None,
            states: report.states.as_deref().unwrap_or_default(),
        };
        add_system(&mut extras, case, report, &diagram.messages, cause);
        ShownRun {
            title: format!("{}, seed {}", case.name(), report.seed),
            summary: case.summary(),
            verdict,
            why,
            bars,
            contradicting: report.contradiction.operations.iter().map(marked).collect(),
            counterexample: refutation.map(|it| &it.counterexample),
            diagram,
            extras,
        }
    }

    /// `passing` is the trace of a similar run that does not fail.
    fn add_key_events(
        &mut self,
        case: &dyn Case,
        report: &Report,
        needed: &[Option<bool>],
        passing: Option<&Trace>,
    ) {
        let has_incidents = report.trace.as_ref().is_some_and(|it| !it.system.incidents.is_empty());
        if case.runs_programs() || has_incidents {
            let involved = html::involved_nodes(self.run(&self.page()));
            self.extras.key_events = Scene::of(case, report, &self.bars, involved)
                .map(|scene| scene.key_events(needed, &Routine::of(report, needed, passing)));
        }
    }

    /// Removes everything that begins after this time, unless the run has a violation.
    fn end_at(&mut self, end_ns: u64) {
        let ShownRun { bars, diagram, extras, .. } = self;
        if diagram.violation.is_some() || diagram.end_ns <= end_ns {
            return;
        }
        diagram.end_ns = end_ns;
        diagram.states = &[];
        diagram.events.retain(|event| event.at_ns <= end_ns);
        diagram.messages.retain(|message| message.sent_ns <= end_ns);
        diagram.faults.retain(|fault| fault.from_ns <= end_ns);
        bars.retain(|bar| bar.invoked.time_ns <= end_ns);
        diagram.places.truncate(bars.len());
        extras.holds.retain(|hold| hold.from_ns <= end_ns);
        extras.marks.retain(|mark| {
            mark.from_ns <= end_ns && mark.operations.iter().all(|&index| index < bars.len())
        });
    }

    fn page(&self) -> Page<'_> {
        Page {
            title: &self.title,
            verdict: self.verdict,
            summary: self.summary,
            why: &self.why,
            bars: &self.bars,
            timed: true,
            operations: &self.contradicting,
            counterexample: self.counterexample,
        }
    }

    fn run<'b>(&'b self, page: &'b Page<'b>) -> html::Run<'b> {
        html::Run { page, diagram: &self.diagram, extras: &self.extras }
    }

    fn page_with(&self, other: Option<&ShownRun<'_>>) -> Vec<u8> {
        let other = other.map(|other| (other, other.page()));
        let other = other.as_ref().map(|(other, page)| other.run(page));
        let mut text = Vec::new();
        // Writing to memory cannot fail.
        let _ = html::write_runs(self.run(&self.page()), other, &mut text);
        text
    }
}

/// Adds what only a system of services has.
fn add_system(
    extras: &mut Extras,
    case: &dyn Case,
    report: &Report,
    messages: &[html::Message<'_>],
    cause: &Cause,
) {
    let Some((system, trace)) = system_of(case).zip(report.trace.as_ref()) else { return };
    let hosts = (0..case.nodes()).map(NodeId::from_index);
    let noun = |host| system.member(host).map_or("host", |member| noun(member.group.role));
    extras.node_nouns = hosts.map(|host| noun(host).to_owned()).collect();
    let found_at = &trace.system.violation_hosts;
    extras.quotes_program = !found_at.is_empty();
    // A check only looks at the other hosts.
    let involved = found_at.iter().filter(|host| system.member(**host).is_some());
    extras.involved = involved.map(|host| host.index()).collect();
    if let Some(mut story) = Story::of(case, report, messages, &cause.needed) {
        extras.involved.extend(story.hosts().into_iter().map(NodeId::index));
        let mut subject = html::Subject::default();
        subject.left_out = story.shorten(STORY_STEPS_MAX);
        subject.steps = story.steps.iter().map(|step| page_step(step, &system.names)).collect();
        subject.names = story.subjects;
        extras.subject = Some(subject);
    }
}

fn page_step(Step { at, kind, words, .. }: &Step, names: &NodeNames) -> html::Step {
    let (item, words) = match *kind {
        StepKind::Line(host) => (html::StepItem::Note(host.index()), words.clone()),
        StepKind::Incident(host) => (html::StepItem::Incident(host.index()), words.clone()),
        StepKind::Message { index, from, to, losses } => {
            let (from, to, lost) = (names.of(from), names.of(to), describe_losses(losses));
            (html::StepItem::Message(index), format!("{from} \u{2192} {to}{lost}: {words}"))
        }
        StepKind::Fault { index, until } => {
            (html::StepItem::Fault(index), format!("{words}{}", describe_end(until)))
        }
    };
    html::Step::new(at.as_nanos(), item, words)
}

fn basis(report: &Report) -> Option<&Basis> {
    report.trace.as_ref()?.basis.as_deref()
}

/// Returns the text of a finding for the page. It does not mention healing if the run has no faults.
fn describe_finding(case: &dyn Case, report: &Report, finding: &Finding) -> String {
    match basis(report) {
        Some(Basis::Overdue(overdue)) if report.faults.is_empty() && system_of(case).is_none() => {
            overdue.describe(&format!("the first {}", case.duration()))
        }
        _ => finding.what.clone(),
    }
}

/// Names nodes instead of processes, because the page shows nodes. `places` has the node of each
/// operation.
fn wrong_answer(refutation: &Refutation, places: &[usize], names: &NodeNames) -> Option<String> {
    refutation.counterexample.wrong_answer(&|Shown { operation, words, .. }| match refutation
        .words
        .get(operation)
        .zip(places.get(*operation))
    {
        Some((words, node)) => format!("{words} at {}", names.of(NodeId::from_index(*node))),
        None => words.clone(),
    })
}

/// Explains why the cluster depends on a server with a damaged disk: `. Only n1 has the role
/// storage`. Such a node has one role during the whole run, and no other node ever has it.
fn sole_roles(case: &dyn Case, report: &Report) -> String {
    let Some(Basis::Unrecoverable(damaged)) = basis(report) else { return String::new() };
    let roles = report.trace.iter().flat_map(|trace| &trace.picture_data.roles);
    let roles = roles.filter(|(.., role)| !role.is_empty());
    let sentence = |node: NodeId| {
        let (.., own) = roles.clone().find(|(_, other, _)| *other == node)?;
        let is_sole = roles.clone().all(|(_, other, role)| (*other == node) == (role == own));
        is_sole.then(|| format!(". Only {} has the role \"{own}\"", case.node_names().of(node)))
    };
    damaged.iter().copied().filter_map(sentence).collect()
}

/// Returns what a property demands, in a few words. Empty if the property has no description.
fn rule<'a>(case: &'a dyn Case, report: &Report, property: &str) -> &'a str {
    let has_no_faults = report.injected().iter().all(|it| it.fault.stall().is_some());
    case.describe_property(property).unwrap_or(match property {
        "linearizability" => "clients see a single copy of the data, which each write changes once",
        "leader-after-healing" if has_no_faults => "in the end, there is a leader",
        "convergence" if has_no_faults && system_of(case).is_some() => {
            "in the end, all services are ready, and all drivers and checks finish"
        }
        "convergence" if has_no_faults => "in the end, the nodes agree",
        "leader-after-healing" => "after the faults have ended, there is soon a leader",
        "convergence" => "after the faults have ended, the cluster recovers",
        "final-reads" => "after the cluster has recovered, all operations succeed",
        UNRECOVERABLE => "no check has failed, but the cluster has stopped and cannot recover",
        _ => "",
    })
}
