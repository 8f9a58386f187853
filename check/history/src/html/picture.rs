//! Draws a small picture of a violation, for lists of failures.

use super::focus::{Focus, is_leading};
use super::{NodeEventKind, Run, write_escaped};
use std::io::{self, Write};

const WIDTH: f64 = 360.0;
const LEFT: f64 = 40.0;
const RIGHT: f64 = 8.0;
const TOP: f64 = 18.0;
const ROW: f64 = 20.0;

const ROWS_MAX: usize = 6;
const MESSAGES_MAX: usize = 150;
const FAULTS_MAX: usize = 20;

/// The picture shows at least this time before the violation.
const LEAD_NS: u64 = 500_000_000;

/// These colours are visible on a light and on a dark background.
const RED: &str = "#e5484d";
const ORANGE: &str = "#f08c00";
const PURPLE: &str = "#a259d9";
const GREY: &str = "#8e95a0";

/// Writes an `svg` element for an HTML page. It shows the nodes of the violation with their roles,
/// faults, messages and contradicting operations.
///
/// # Errors
/// If the output fails.
pub fn write_picture(run: Run<'_>, mut output: impl Write) -> io::Result<()> {
    let focus = Focus::of(run);
    let mut nodes = focus.nodes.clone();
    nodes
        .extend((0..run.diagram.servers).filter(|node| !focus.nodes.contains(node)).take(ROWS_MAX));
    nodes.truncate(ROWS_MAX);
    nodes.sort_unstable();
    let (from_ns, until_ns) = shown_time(run, &focus);
    Picture { run, nodes, from_ns, until_ns, output: &mut output }.write(&focus)
}

/// Returns the time from the first event that belongs to the violation up to the violation.
fn shown_time(Run { page, diagram, .. }: Run<'_>, focus: &Focus) -> (u64, u64) {
    let marked = page.operations.iter().filter_map(|shown| page.bars.get(shown.operation));
    let answered = marked.clone().filter_map(|bar| Some(bar.completed?.time_ns)).max();
    let until_ns =
        answered.or(diagram.violation.map(|(_, at_ns)| at_ns)).unwrap_or(diagram.end_ns).max(1);
    let sent = focus.messages.iter().map(|&index| diagram.messages[index].sent_ns);
    let mut faults = diagram.faults.iter().map(|fault| fault.from_ns);
    let first = marked.map(|bar| bar.invoked.time_ns).chain(sent).min();
    let first = first.or_else(|| faults.rfind(|from_ns| *from_ns <= until_ns)).unwrap_or(0);
    let length_ns = until_ns.saturating_sub(first).max(LEAD_NS);
    (until_ns.saturating_sub(length_ns + length_ns / 5), until_ns)
}

struct Picture<'a, 'b> {
    run: Run<'a>,
    nodes: Vec<usize>,
    from_ns: u64,
    until_ns: u64,
    output: &'b mut dyn Write,
}

impl Picture<'_, '_> {
    fn x(&self, at_ns: u64) -> f64 {
        let passed_ns = at_ns.clamp(self.from_ns, self.until_ns) - self.from_ns;
        LEFT + passed_ns as f64 / (self.until_ns - self.from_ns) as f64 * (WIDTH - LEFT - RIGHT)
    }

    fn y(&self, node: usize) -> Option<f64> {
        Some(TOP + (self.nodes.iter().position(|shown| *shown == node)? as f64 + 0.5) * ROW)
    }

    fn line(&mut self, [x, y, to_x, to_y]: [f64; 4], colour: &str, width: f64) -> io::Result<()> {
        writeln!(
            self.output,
            "<line x1=\"{x:.1}\" y1=\"{y:.1}\" x2=\"{to_x:.1}\" y2=\"{to_y:.1}\" \
             stroke=\"{colour}\" stroke-width=\"{width}\"/>"
        )
    }

    fn text(&mut self, x: f64, y: f64, anchor: &str, text: &str) -> io::Result<()> {
        write!(
            self.output,
            "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" fill=\"currentColor\">"
        )?;
        write_escaped(text, self.output)?;
        writeln!(self.output, "</text>")
    }

    fn write(&mut self, focus: &Focus) -> io::Result<()> {
        let Run { page, diagram, .. } = self.run;
        let bottom = TOP + self.nodes.len() as f64 * ROW;
        writeln!(
            self.output,
            "<svg class=\"picture\" viewBox=\"0 0 {WIDTH} {}\" font-size=\"11\" role=\"img\" \
             aria-label=\"the nodes of the violation over time\">",
            bottom + 16.0
        )?;
        self.write_faults(bottom)?;
        for node in self.nodes.clone() {
            self.write_node(node)?;
        }
        self.write_messages(focus)?;
        let marked = page.operations.iter().map(|shown| shown.operation);
        for operation in marked.chain(focus.quoted) {
            let y = diagram.places.get(operation).and_then(|node| self.y(*node));
            if let (Some(y), Some(bar)) = (y, page.bars.get(operation)) {
                let x = self.x(bar.invoked.time_ns);
                let end = self.x(bar.completed.map_or(self.until_ns, |point| point.time_ns));
                self.line([x.min(end - 3.0), y, end, y], PURPLE, 9.0)?;
            }
        }
        let right = WIDTH - RIGHT;
        self.line([right, TOP - 4.0, right, bottom], RED, 2.0)?;
        for (x, anchor, at_ns) in [(LEFT, "start", self.from_ns), (right, "end", self.until_ns)] {
            self.text(
                x,
                bottom + 12.0,
                anchor,
                &format!("{:.3} s", (at_ns / 1_000_000) as f64 / 1e3),
            )?;
        }
        writeln!(self.output, "</svg>")
    }

    /// Shades the faults, and names the last one.
    fn write_faults(&mut self, bottom: f64) -> io::Result<()> {
        let (from_ns, until_ns) = (self.from_ns, self.until_ns);
        let faults = self.run.diagram.faults.iter().rev();
        let faults = faults.filter(|fault| fault.needed != Some(false));
        let faults = faults.filter(|fault| fault.from_ns <= until_ns && fault.until_ns >= from_ns);
        for (index, fault) in faults.take(FAULTS_MAX).enumerate() {
            let (x, end) = (self.x(fault.from_ns), self.x(fault.until_ns));
            let middle = f64::midpoint(TOP, bottom);
            self.line([x, middle, end.max(x + 1.0), middle], &format!("{RED}20"), bottom - TOP)?;
            if index == 0 {
                let words: String = fault.words.chars().take(44).collect();
                self.text(WIDTH - RIGHT, TOP - 7.0, "end", &words)?;
            }
        }
        Ok(())
    }

    /// Draws the line of a node. It is orange while the node leads, and missing while it is down.
    fn write_node(&mut self, node: usize) -> io::Result<()> {
        let diagram = self.run.diagram;
        let y = self.y(node).unwrap_or_default();
        self.text(0.0, y + 4.0, "start", diagram.nodes.get(node).map_or("", String::as_str))?;
        // Each change: its time, whether the node leads, and whether it runs.
        let mut changes = vec![(0, false, true)];
        for event in diagram.events.iter().filter(|event| event.node == node) {
            let (_, leads, runs) = changes[changes.len() - 1];
            changes.push(match event.kind {
                NodeEventKind::Role => (event.at_ns, is_leading(event.words), runs),
                NodeEventKind::Up => (event.at_ns, leads, true),
                NodeEventKind::Down | NodeEventKind::Paused => (event.at_ns, leads, false),
                NodeEventKind::Note | NodeEventKind::Synced => continue,
            });
        }
        changes.push((self.until_ns, false, false));
        for pair in changes.windows(2) {
            let ((from_ns, leads, runs), x) = (pair[0], self.x(pair[1].0));
            if runs && self.x(from_ns) < x {
                let (colour, width) = if leads { (ORANGE, 6.0) } else { (GREY, 2.0) };
                self.line([self.x(from_ns), y, x, y], colour, width)?;
            }
        }
        Ok(())
    }

    /// Draws the messages of the violation, and an even sample of the others.
    fn write_messages(&mut self, focus: &Focus) -> io::Result<()> {
        let messages = &self.run.diagram.messages;
        let line_of = |index: usize| {
            let message = &messages[index];
            let ended_ns = message.ended_ns.filter(|_| message.lost.is_none())?;
            let is_shown = self.from_ns <= message.sent_ns && ended_ns <= self.until_ns;
            let (from, to) = (self.y(message.from)?, self.y(message.to)?);
            is_shown.then(|| [self.x(message.sent_ns), from, self.x(ended_ns), to])
        };
        let all: Vec<[f64; 4]> = (0..messages.len()).filter_map(line_of).collect();
        let important: Vec<[f64; 4]> = focus.messages.iter().copied().filter_map(line_of).collect();
        let pale = format!("{GREY}70");
        for line in all.iter().step_by(all.len() / MESSAGES_MAX + 1) {
            self.line(*line, &pale, 0.6)?;
        }
        important.into_iter().try_for_each(|line| self.line(line, RED, 1.5))
    }
}
