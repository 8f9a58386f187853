//! Turns the lines that nodes print into messages, and records the problems of nodes.

use super::Cluster;
use crate::message::{Message, Place, shortened};
use crate::nodes::Line;
use crate::services;
use crate::verdict::Problem;
use splitbrain_core::NodeId;

/// The test ends early if this number of messages is on the way at the same time. Nodes that pass on
/// each message to all others cause an endless storm, and every round takes longer than the last.
const STORM_MESSAGES: usize = 100_000;

/// A node may print any number of different wrong lines. Only so many of them are reported.
const WRONG_LINES_MAX: usize = 100;

impl Cluster {
    /// Takes a line that a node has printed.
    pub(super) fn take_line(&mut self, node: usize, line: Line) {
        let message = match line {
            Line::Complete(line) if line.trim_ascii().is_empty() => return,
            Line::Complete(line) => Message::parse(&line).map_err(|reason| {
                format!("printed a line that is not a message: {reason}\n    {}", shortened(&line))
            }),
            Line::TooLong(start) => {
                Err(format!("printed a line of more than 16 MiB\n    {}", shortened(&start)))
            }
        };
        match message {
            Ok(message) => self.take_message(node, &message),
            Err(what) => self.report_line(node, &what),
        }
    }

    fn take_message(&mut self, node: usize, message: &Message) {
        let Message { src, dest, body, .. } = message;
        if self.place(src).is_none() {
            let what = format!("sent a message with the `src` {src:?}, which does not exist");
            self.report_line(node, &what);
        }
        let Some(to) = self.place(dest) else {
            let body = shortened(body.to_string().as_bytes());
            let what = format!("sent a message to {dest:?}, which does not exist\n    {body}");
            return self.report_line(node, &what);
        };
        self.hear(node, to);
        self.send(Place::Node(node), to, message);
        self.detect_storm(node);
    }

    fn report_line(&mut self, node: usize, what: &str) {
        if self.meters[node].wrong_lines < WRONG_LINES_MAX {
            self.meters[node].wrong_lines += 1;
            self.report(node, what);
        }
    }

    /// Ends the test if too many messages are on the way.
    fn detect_storm(&mut self, node: usize) {
        if self.links.on_the_way >= STORM_MESSAGES && !self.record.has_storm {
            self.record.has_storm = true;
            let what = format!(
                "and other nodes cause a message storm: {STORM_MESSAGES} messages are on the way at the same \
                 time, so the test ends early"
            );
            self.report(node, &what);
        }
    }

    fn place(&self, address: &str) -> Option<Place> {
        if let Some(node) = self.plan.names.iter().position(|name| name == address) {
            return Some(Place::Node(node));
        }
        if let Some(service) = services::NAMES.iter().position(|name| *name == address) {
            return Some(Place::Service(service));
        }
        let client = address.strip_prefix('c')?.parse().ok()?;
        (client < self.addresses.len()).then_some(Place::Client(client))
    }

    /// Records a problem of a node. Repetitions are ignored.
    pub(super) fn report(&mut self, node: usize, what: &str) {
        if !self.record.problems.iter().any(|known| known.node == node && known.what == what) {
            self.stage.note(NodeId::from_index(node), what.lines().next().unwrap_or_default());
            self.record.problems.push(Problem {
                at: self.shown_now(),
                node,
                what: what.to_owned(),
            });
        }
    }
}
