//! A small chart of how many continuations of a run fail, by the moment at which they begin.

use super::write_escaped;
use std::io::{self, Write};

// The size of the plot, and the room for its labels, in pixels.
const WIDTH: f64 = 420.0;
const HEIGHT: f64 = 40.0;
const LEFT: f64 = 56.0;
const TOP: f64 = 6.0;

/// The share of failing continuations over time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Curve {
    words: String,
    runs: u32,
    points: Vec<(u64, u32)>,
}

impl Curve {
    /// Each point has a time in nanoseconds, and how many of `runs` continuations fail. They are in order.
    pub fn new(words: String, runs: u32, points: Vec<(u64, u32)>) -> Curve {
        Curve { words, runs, points }
    }

    /// Writes a row for the list of facts.
    pub(super) fn write(&self, output: &mut dyn Write) -> io::Result<()> {
        let (runs, end_ns) = (self.runs, self.points.last().map_or(0, |(at_ns, _)| *at_ns));
        let place = |&(at_ns, failing): &(u64, u32)| {
            let (x, y) =
                (at_ns as f64 / end_ns.max(1) as f64, f64::from(failing) / f64::from(runs.max(1)));
            (LEFT + WIDTH * x, TOP + HEIGHT * (1.0 - y))
        };
        let seconds =
            |at_ns: u64| format!("{}.{:03}s", at_ns / 1_000_000_000, at_ns / 1_000_000 % 1000);
        write!(output, r#"<div><dt>When</dt><dd id="when">"#)?;
        write_escaped(&self.words, output)?;
        let (right, bottom) = (LEFT + WIDTH, TOP + HEIGHT);
        let (width, height, top_label, below) =
            (right + TOP, bottom + 16.0, TOP + 8.0, bottom + 14.0);
        write!(
            output,
            r#"<svg viewBox="0 0 {width} {height}" role="img" aria-label="failing continuations over time">
<path d="M{LEFT} {TOP}V{bottom}H{right}"/>
<text y="{top_label}">{runs} fail</text><text y="{bottom}">0 fail</text>
<text x="{LEFT}" y="{below}">0s</text><text x="{right}" y="{below}" text-anchor="end">{}</text>"#,
            seconds(end_ns)
        )?;
        let line: Vec<String> =
            self.points.iter().map(place).map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        write!(output, r#"<polyline points="{}"/>"#, line.join(" "))?;
        for point @ (at_ns, failing) in &self.points {
            let ((x, y), at) = (place(point), seconds(*at_ns));
            write!(
                output,
                r#"<circle cx="{x:.1}" cy="{y:.1}" r="3"><title>{at}: {failing} of {runs}</title></circle>"#
            )?;
        }
        write!(output, "</svg></dd></div>")
    }
}
