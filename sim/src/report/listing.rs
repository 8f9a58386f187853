//! Lists a run of real programs as text, with one row for each event. Their log lines are too long
//! for the columns of a timeline.

use super::logs::{LogLine, Routine, Severity};
use super::story::{StepKind, Story};
use super::timeline::{TIME_WIDTH, Timeline, leave_out, marks, push_line, wrap};
use crate::node_names::NodeNames;
use crate::world::{Trace, TraceKind};
use splitbrain_core::{NodeId, Time};
use std::collections::{BTreeMap, BTreeSet};

/// All log lines are shown if they have at most this many bytes together.
const LOG_BYTES_MAX: usize = 1_500;

/// Otherwise, this many errors are shown, and this many last lines of the host of the violation.
const ERRORS_MAX: usize = 8;
const LAST_LINES: usize = 5;

/// A row has at most this many lines.
const LINES_MAX: usize = 3;

#[derive(Debug)]
pub(super) struct Row {
    at: Time,
    /// A host, or the two hosts of a message. `None` for a fault.
    place: Option<String>,
    words: String,
    is_marked: bool,
}

/// Returns a row for each step.
pub(super) fn story_rows(story: &Story, names: &NodeNames) -> Vec<Row> {
    let rows = story.steps.iter().map(|step| {
        let (place, rest) = match step.kind {
            StepKind::Line(host) | StepKind::Incident(host) => {
                (Some(names.of(host)), String::new())
            }
            StepKind::Message { from, to, losses, .. } => {
                let link = format!("{} -> {}", names.of(from), names.of(to));
                (Some(link), describe_losses(losses))
            }
            StepKind::Fault { until, .. } => (None, describe_end(until)),
        };
        Row { at: step.at, place, words: format!("{}{rest}", step.words), is_marked: false }
    });
    rows.collect()
}

/// Returns the remark after a fault that ends at this time.
pub(super) fn describe_end(until: Option<Time>) -> String {
    until.map(|until| format!(", until {until}")).unwrap_or_default()
}

/// Returns the remark after a message that was lost this often.
pub(super) fn describe_losses(losses: usize) -> String {
    match losses {
        0 => String::new(),
        1 => " (lost)".to_owned(),
        _ => format!(" (lost {losses} times)"),
    }
}

/// The log lines of a listing.
pub(super) struct Logs {
    /// Their positions in the trace.
    shown: BTreeSet<usize>,
    /// The number of the other lines.
    pub(super) left_out: usize,
}

impl Logs {
    /// Chooses the lines that may explain the finding. Errors count at the hosts of `is_relevant`,
    /// unless they are routine. The lines that the finding quotes are neither shown nor counted.
    pub(super) fn choose(
        trace: &Trace,
        options: &Timeline<'_>,
        routine: &Routine,
        is_relevant: &dyn Fn(NodeId) -> bool,
    ) -> Logs {
        let violation_hosts = &trace.system.violation_hosts;
        let quoted = options.finding.map_or("", |finding| &finding.what);
        let lines = LogLine::all_of(trace).filter(|LogLine { at, host, words, .. }| {
            let is_quoted = || quoted.lines().any(|line| line.ends_with(words.trim_start()));
            (options.from..=options.until).contains(at)
                && !(violation_hosts.contains(host) && is_quoted())
        });
        let lines: Vec<LogLine<'_>> = lines.collect();
        if lines.iter().map(|line| line.words.len()).sum::<usize>() <= LOG_BYTES_MAX {
            return Logs { shown: lines.iter().map(|line| line.position).collect(), left_out: 0 };
        }
        let mut seen = BTreeSet::new();
        let errors = lines.iter().rev().filter(|line| {
            is_relevant(line.host)
                && line.severity() == Severity::Error
                && !routine.contains(line)
                && seen.insert((line.host, line.template()))
        });
        let last = lines.iter().rev().filter(|line| violation_hosts.contains(&line.host));
        let shown = errors.take(ERRORS_MAX).chain(last.take(LAST_LINES));
        let shown: BTreeSet<usize> = shown.map(|line| line.position).collect();
        Logs { left_out: lines.len() - shown.len(), shown }
    }
}

/// Returns the rows of the faults, restarts, new leaders and operations, of what the harness has
/// seen, and of these log lines.
pub(super) fn event_rows(trace: &Trace, options: &Timeline<'_>, logs: &Logs) -> Vec<Row> {
    let marks = options.marked.map(|marked| marks(trace, marked)).unwrap_or_default();
    let name = |host: &NodeId| Some(trace.system.names.of(*host));
    let mut rows: Vec<Row> = Vec::new();
    for (index, event) in trace.events.iter().enumerate() {
        let mark = marks.get(&index).map_or("", String::as_str);
        let shows_operation = options.operations || !mark.is_empty();
        let (place, words) = match &event.what {
            TraceKind::Fault { .. } if trace.is_summarised(index) => continue,
            TraceKind::Fault { words, .. } => (None, words.clone()),
            TraceKind::Note { .. } if trace.is_log_line(index) && !logs.shown.contains(&index) => {
                continue;
            }
            TraceKind::Note { node, words } => (name(node), words.clone()),
            TraceKind::Start { node, incarnation: 1.. } => (name(node), "restarts".to_owned()),
            TraceKind::Invoke { node, process, op } if shows_operation => {
                (name(node), format!("{mark}{process} invokes {op}"))
            }
            TraceKind::End { node, process, outcome } if shows_operation => {
                (name(node), format!("{mark}{process} {outcome}"))
            }
            _ => continue,
        };
        rows.push(Row { at: event.at, place, words, is_marked: !mark.is_empty() });
    }
    let leaders = trace.picture_data.roles.iter().filter(|(.., role)| !role.is_empty());
    rows.extend(leaders.map(|(at, host, role)| Row {
        at: *at,
        place: name(host),
        words: format!("becomes {role}"),
        is_marked: false,
    }));
    rows.retain(|row| (options.from..=options.until).contains(&row.at));
    rows.sort_by_key(|row| row.at);
    // A check says again and again that its property holds. Only the last time is news.
    rows.reverse();
    rows.dedup_by(|earlier, later| earlier.place == later.place && earlier.words == later.words);
    rows.reverse();
    rows
}

/// Draws the rows, the finding, and the hosts that are down or lead at the end.
pub(super) fn draw(mut rows: Vec<Row>, names: &NodeNames, options: &Timeline<'_>) -> String {
    let left_out = leave_out(&mut rows, options.rows_max, |row| row.is_marked);
    let places = rows.iter().filter_map(|row| row.place.as_ref());
    let place_width = places.map(String::len).fold("host".len(), usize::max);
    let mut table =
        Table { text: String::new(), place_width, width: options.width - TIME_WIDTH - 2 };
    table.push("time", "host", "event");
    if left_out > 0 {
        table.push("..", "", &format!("({left_out} earlier rows left out)"));
    }
    for Row { at, place, words, .. } in &rows {
        match place {
            Some(place) => table.push(&at.to_string(), place, words),
            None => table.push_across(*at, words, '='),
        }
    }
    if let Some(finding) = options.finding {
        table.push_across(finding.at, &finding.property, '!');
    }
    let mut by_state: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for (index, state) in options.states.iter().enumerate().filter(|(_, it)| !it.is_empty()) {
        by_state.entry(state).or_default().push(NodeId::from_index(index));
    }
    for (state, hosts) in by_state {
        table.push("end", "", &format!("{state}: {}", names.list(&hosts)));
    }
    table.text
}

struct Table {
    text: String,
    place_width: usize,
    /// The width without the column of the times.
    width: usize,
}

impl Table {
    fn push(&mut self, time: &str, place: &str, words: &str) {
        let place_width = self.place_width;
        let mut lines = wrap(words, self.width.saturating_sub(place_width + 2).max(40));
        if lines.len() > LINES_MAX {
            lines.truncate(LINES_MAX);
            lines[LINES_MAX - 1].push_str(" ..");
        }
        for (number, line) in lines.iter().enumerate() {
            let (time, place) = if number == 0 { (time, place) } else { ("", "") };
            push_line(
                &mut self.text,
                &format!("{time:>TIME_WIDTH$}  {place:<place_width$}  {line}"),
            );
        }
    }

    fn push_across(&mut self, at: Time, words: &str, fill: char) {
        let line = format!("{fill}{fill} {words} ");
        let rest = std::iter::repeat_n(fill, self.width.saturating_sub(line.chars().count()));
        push_line(
            &mut self.text,
            &format!("{at:>TIME_WIDTH$}  {line}{}", rest.collect::<String>()),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Contradiction;
    use crate::run::Finding;
    use crate::world::TraceDetail;
    use splitbrain_history::ProcessId;

    /// Ten hosts log all the time. Two of them have errors.
    #[test]
    fn a_listing_of_ten_hosts_has_only_what_matters() {
        let host = NodeId::from_index;
        let mut trace = Trace::new(TraceDetail::Notes);
        let names = (1..=8).map(|it| format!("api-{it}")).chain(["db".into(), "shop".into()]);
        trace.system.names = NodeNames::new(names.collect());
        trace.system.violation_hosts = vec![host(9)];
        let mut push = |ms, is_log, what| {
            trace.system.log_lines.extend(bool::then_some(is_log, trace.events.len()));
            trace.push(Time::from_millis(ms), what);
        };
        let note = |index, words: &str| TraceKind::Note { node: host(index), words: words.into() };
        for ms in 0..180 {
            push(ms, true, note(ms as usize % 9, "has served another request"));
        }
        let (node, process) = (host(9), ProcessId(0));
        push(200, false, TraceKind::Invoke { node, process, op: "read x".into() });
        push(210, false, TraceKind::End { node, process, outcome: "ok 1".into() });
        push(220, false, TraceKind::Invoke { node, process, op: "read x".into() });
        push(300, false, TraceKind::Fault { nodes: vec![host(8)], words: "crash db".into() });
        push(300, false, note(8, "loses 2 writes"));
        push(310, true, note(1, "ERROR: attempt 1 has failed"));
        push(320, true, note(2, "ERROR: this host does not matter"));
        push(410, true, note(1, &format!("ERROR: attempt 2 has failed{}", ", again".repeat(40))));
        push(420, true, note(1, "ERROR: attempt 3 has failed"));
        push(500, false, TraceKind::Start { node: host(8), incarnation: 1 });
        push(600, false, TraceKind::End { node, process, outcome: "ok 0".into() });
        push(600, true, note(9, "compares its reads"));
        push(600, true, note(9, "x went back"));
        trace.set_role(Time::from_millis(550), host(8), "leader");
        let (what, at) = ("x went back".to_owned(), Time::from_millis(600));
        let options = Timeline {
            nodes: 10,
            from: Time::ZERO,
            until: at,
            operations: false,
            marked: Some(&Contradiction { operations: vec![1], mentioned: Vec::new() }),
            rows_max: 20,
            width: 70,
            finding: Some(&Finding { property: "monotonic".into(), what, at }),
            states: &["down", "", "down"].map(str::to_owned),
        };
        let logs = Logs::choose(&trace, &options, &Routine::default(), &|it| it != host(2));
        assert_eq!(logs.left_out, 182);
        let text = draw(event_rows(&trace, &options, &logs), &trace.system.names, &options);
        insta::assert_snapshot!(text, @r"
          time  host   event
        0.220s  shop   *1 p0 invokes read x
        0.300s  == crash db ===============================================
        0.300s  db     loses 2 writes
        0.410s  api-2  ERROR: attempt 2 has failed, again, again, again,
                       again, again, again, again, again, again, again,
                       again, again, again, again, again, again, again, ..
        0.420s  api-2  ERROR: attempt 3 has failed
        0.500s  db     restarts
        0.550s  db     becomes leader
        0.600s  shop   *1 p0 ok 0
        0.600s  shop   compares its reads
        0.600s  !! monotonic !!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!
           end         down: api-1 api-3
        ");
    }
}
