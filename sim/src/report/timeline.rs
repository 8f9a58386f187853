//! Draws a run as text: time runs downwards, and each node has a column.

use crate::fault::to_map;
use crate::node_names::NodeNames;
use crate::protocol::Contradiction;
use crate::run::Finding;
use crate::world::{Trace, TraceEvent, TraceKind};
use splitbrain_core::{NodeId, Time};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Options of a [`timeline`].
#[derive(Clone, Debug)]
pub struct Timeline<'a> {
    /// The number of nodes that get a column, starting with the first.
    pub nodes: usize,
    /// The start of the timeline. The first row shows the last note of each node before this time.
    pub from: Time,
    /// The end of the timeline.
    pub until: Time,
    /// Whether to show client operations.
    pub operations: bool,
    /// Operations that are always shown and marked. `*1`, `*2`, .. mark the operations of the
    /// counterexample in its order, and `*` marks other operations that the counterexample
    /// mentions.
    pub marked: Option<&'a Contradiction>,
    /// The maximum number of rows. If there are more, the earliest rows without a mark are left
    /// out.
    pub rows_max: usize,
    /// The width of the whole timeline in characters.
    pub width: usize,
    /// The finding to show in the last row.
    pub finding: Option<&'a Finding>,
    /// The final state of each node, shown below the last row. May be empty.
    pub states: &'a [String],
}

pub(super) const TIME_WIDTH: usize = 9;
const COLUMN_MIN: usize = 11;

#[derive(Debug)]
enum Row {
    /// Notes of one or more nodes, by column.
    Cells(BTreeMap<usize, String>),
    /// Text across all columns. The rest of the line is filled with this character.
    Across(String, char),
}

/// Draws a timeline. Faults are written across all columns, and notes of a node in its column.
pub fn timeline(trace: &Trace, options: &Timeline<'_>) -> String {
    timeline_of(trace, &(0..options.nodes).map(NodeId::from_index).collect::<Vec<_>>(), options)
}

/// Like [`timeline`], with a column for each of these nodes.
pub(super) fn timeline_of(trace: &Trace, columns: &[NodeId], options: &Timeline<'_>) -> String {
    let column_width =
        (options.width.saturating_sub(TIME_WIDTH + 2) / columns.len().max(1)).max(COLUMN_MIN);
    let mut rows = rows(trace, columns, options);
    let left_out = leave_out(&mut rows, options.rows_max, |row| row.marked);
    let header = to_map(columns.iter().map(|node| trace.system.names.of(*node)).enumerate());
    let mut text = String::new();
    draw(&mut text, "time", &Row::Cells(header), columns.len(), column_width, ' ');
    let before = notes_before(trace, columns, options);
    if !before.is_empty() {
        draw(&mut text, "before", &Row::Cells(before), columns.len(), column_width, '|');
    }
    if left_out > 0 {
        let note = format!("({left_out} earlier rows left out)");
        draw(&mut text, "..", &Row::Across(note, ' '), columns.len(), column_width, ' ');
    }
    for TimedRow { at, row, .. } in &rows {
        draw(&mut text, &at.to_string(), row, columns.len(), column_width, '|');
    }
    if let Some(finding) = options.finding {
        let row = Row::Across(format!("!! {} ", finding.property), '!');
        draw(&mut text, &finding.at.to_string(), &row, columns.len(), column_width, '|');
    }
    let states = columns
        .iter()
        .map(|node| options.states.get(node.index()).cloned().unwrap_or_default())
        .enumerate();
    let states = to_map(states.filter(|(_, words)| !words.is_empty()));
    if !states.is_empty() {
        draw(&mut text, "end", &Row::Cells(states), columns.len(), column_width, '|');
    }
    text
}

/// Removes the earliest rows without a mark until at most `rows_max` are left. Returns how many it
/// removed.
pub(super) fn leave_out<R>(rows: &mut Vec<R>, rows_max: usize, is_marked: fn(&R) -> bool) -> usize {
    let mut too_many = rows.len().saturating_sub(rows_max);
    let before = rows.len();
    rows.retain(|line| {
        let left_out = too_many > 0 && !is_marked(line);
        too_many -= usize::from(left_out);
        !left_out
    });
    before - rows.len()
}

/// Returns the marks of operations by the index of the event that starts or ends them.
pub(super) fn marks(trace: &Trace, marked: &Contradiction) -> BTreeMap<usize, String> {
    let mark = |operation: usize| {
        let mut operations = marked.operations.iter();
        let mentioned = marked.mentioned.contains(&operation);
        match operations.position(|&marked| marked == operation) {
            Some(index) => Some(format!("*{} ", index + 1)),
            None => mentioned.then(|| "* ".to_owned()),
        }
    };
    let mut marks = BTreeMap::new();
    let mut open = BTreeMap::new();
    let mut operations = 0;
    for (index, event) in trace.events.iter().enumerate() {
        match &event.what {
            TraceKind::Invoke { process, .. } => {
                if let Some(mark) = mark(operations) {
                    marks.insert(index, mark.clone());
                    open.insert(*process, mark);
                }
                operations += 1;
            }
            TraceKind::End { process, .. } => {
                if let Some(mark) = open.remove(process) {
                    marks.insert(index, mark);
                }
            }
            _ => {}
        }
    }
    marks
}

/// Returns the last note of each node before the start of the timeline.
fn notes_before(
    trace: &Trace,
    columns: &[NodeId],
    options: &Timeline<'_>,
) -> BTreeMap<usize, String> {
    let mut notes = BTreeMap::new();
    for event in trace.events.iter().take_while(|event| event.at < options.from) {
        if let TraceKind::Note { node, words } = &event.what
            && let Some(column) = columns.iter().position(|shown| shown == node)
        {
            notes.insert(column, words.clone());
        }
    }
    notes
}

#[derive(Debug)]
struct TimedRow {
    at: Time,
    row: Row,
    /// Whether it shows a marked operation.
    marked: bool,
}

fn rows(trace: &Trace, columns: &[NodeId], options: &Timeline<'_>) -> Vec<TimedRow> {
    let mut rows: Vec<TimedRow> = Vec::new();
    let marks = options.marked.map(|marked| marks(trace, marked));
    let marks = marks.unwrap_or_default();
    // The time and column of the last row, if a single node wrote it. More notes of this node at
    // the same time are added to that row.
    let mut last_cell = None;
    for (index, event) in trace.events.iter().enumerate() {
        if !(options.from..=options.until).contains(&event.at) || trace.is_summarised(index) {
            continue;
        }
        let mark = marks.get(&index).map(String::as_str);
        let Some(row) = row(event, mark, columns, &trace.system.names, options) else {
            continue;
        };
        let cell = match &row {
            Row::Cells(cells) => cells.first_key_value().map(|(&column, _)| (event.at, column)),
            Row::Across(..) => None,
        };
        match (rows.last_mut(), row) {
            (Some(TimedRow { row: Row::Cells(cells), marked, .. }), Row::Cells(more))
                if cell.is_some() && cell == last_cell =>
            {
                *marked |= mark.is_some();
                for (column, words) in more {
                    let _ = write!(cells.entry(column).or_default(), ", {words}");
                }
            }
            (_, row) => rows.push(TimedRow { at: event.at, row, marked: mark.is_some() }),
        }
        last_cell = cell;
    }
    rows
}

fn row(
    event: &TraceEvent,
    mark: Option<&str>,
    columns: &[NodeId],
    names: &NodeNames,
    options: &Timeline<'_>,
) -> Option<Row> {
    let operations = options.operations || mark.is_some();
    let (node, words) = match &event.what {
        TraceKind::Fault { words, .. } => return Some(Row::Across(format!("== {words} "), '=')),
        TraceKind::Note { node, words } if columns.contains(node) => (*node, words.clone()),
        TraceKind::Start { node, incarnation: 1.. } if columns.contains(node) => {
            (*node, "restarts".to_owned())
        }
        TraceKind::Invoke { node, process, op } if operations => {
            (*node, format!("{process} invokes {op}"))
        }
        TraceKind::End { node, process, outcome } if operations => {
            (*node, format!("{process} {outcome}"))
        }
        _ => return None,
    };
    let mark = mark.unwrap_or_default();
    if let Some(column) = columns.iter().position(|shown| *shown == node) {
        Some(Row::Cells(to_map(std::iter::once((column, format!("{mark}{words}"))))))
    } else {
        // An event at a node without a column is written across all columns, with its name.
        Some(Row::Across(format!("{mark}{}: {words}", names.of(node)), ' '))
    }
}

/// Appends a row to the text. `empty` marks the columns of nodes without text in this row.
fn draw(text: &mut String, time: &str, row: &Row, nodes: usize, column_width: usize, empty: char) {
    let cells = match row {
        Row::Across(words, fill) => {
            let width = column_width * nodes;
            let lines = wrap(words, width);
            for (number, line) in (1..).zip(&lines) {
                // Only the last line is filled. There is a space before the filling.
                let fills = number == lines.len() && line.chars().count() + 1 < width;
                let fill = if fills { *fill } else { ' ' };
                let rest = width.saturating_sub(line.chars().count() + 1);
                let rest: String = std::iter::repeat_n(fill, rest).collect();
                let time = if number == 1 { time } else { "" };
                push_line(text, &format!("{time:>TIME_WIDTH$}  {line} {rest}"));
            }
            return;
        }
        Row::Cells(cells) => cells,
    };
    let wrapped: Vec<Vec<String>> = (0..nodes)
        .map(|index| cells.get(&index).map_or(Vec::new(), |words| wrap(words, column_width - 1)))
        .collect();
    for line in 0..wrapped.iter().map(Vec::len).max().unwrap_or(0) {
        let cell = |lines: &Vec<String>| match lines.get(line) {
            Some(words) => format!("{words:<column_width$}"),
            None => format!("{:<column_width$}", empty.to_string()),
        };
        let time = if line == 0 { time } else { "" };
        push_line(
            text,
            &format!("{time:>TIME_WIDTH$}  {}", wrapped.iter().map(cell).collect::<String>()),
        );
    }
}

/// Breaks text at spaces into lines of at most `width` characters. A longer word gets a line of its
/// own.
pub(super) fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= width => {
                let _ = write!(line, " {word}");
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

pub(super) fn push_line(text: &mut String, line: &str) {
    text.push_str(line.trim_end());
    text.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::TraceDetail;
    use splitbrain_history::ProcessId;

    #[test]
    fn faults_cross_all_columns_and_notes_stay_in_their_column() {
        let n = NodeId::from_index;
        let mut trace = Trace::new(TraceDetail::Notes);
        let mut push = |ms, what| trace.push(Time::from_millis(ms), what);
        push(0, TraceKind::Start { node: n(0), incarnation: 0 });
        let note = |node, words: &str| TraceKind::Note { node, words: words.to_owned() };
        push(10, note(n(2), "becomes coordinator"));
        push(12, note(n(1), "obeys n3"));
        push(
            2000,
            TraceKind::Fault { nodes: vec![n(0)], words: "partition halves: n1 n2 | n3".into() },
        );
        push(
            2251,
            TraceKind::Note { node: n(1), words: "suspects n3: no heartbeat for 250ms".into() },
        );
        push(2251, TraceKind::Note { node: n(1), words: "starts an election".into() });
        push(2300, TraceKind::Start { node: n(0), incarnation: 1 });
        push(2400, TraceKind::Invoke { node: n(3), process: ProcessId(0), op: "get x".into() });
        let finding = Finding {
            property: "split-brain".into(),
            what: String::new(),
            at: Time::from_millis(2500),
        };
        let all = Timeline {
            nodes: 3,
            from: Time::from_millis(100),
            until: Time::MAX,
            operations: true,
            marked: None,
            rows_max: 20,
            width: 72,
            finding: Some(&finding),
            states: &[],
        };
        insta::assert_snapshot!(timeline(&trace, &all), @r"
          time  n1                  n2                  n3
        before  |                   obeys n3            becomes coordinator
        2.000s  == partition halves: n1 n2 | n3 ============================
        2.251s  |                   suspects n3: no     |
                |                   heartbeat for       |
                |                   250ms, starts an    |
                |                   election            |
        2.300s  restarts            |                   |
        2.400s  n4: p0 invokes get x
        2.500s  !! split-brain !!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!!
        ");
        let last = Timeline {
            rows_max: 1,
            operations: false,
            width: 0,
            from: Time::ZERO,
            finding: None,
            ..all
        };
        insta::assert_snapshot!(timeline(&trace, &last), @r"
          time  n1         n2         n3
            ..  (4 earlier rows left out)
        2.300s  restarts   |          |
        ");
    }
}
