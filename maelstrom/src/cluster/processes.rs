//! Starts, feeds and ends the processes of the nodes, and watches how they use their pipes.

use super::Cluster;
use crate::message::shortened;
use crate::nodes::{Event, Line, Obstacle, SECOND_NS};
use splitbrain_core::{NodeId, Time};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

/// A node that prints more than this within a second is stopped.
const FLOOD_BYTES_MAX: usize = 256 << 20;

/// A node that reads nothing from a full pipe for this long does not read its input.
const STALL_MAX: Duration = Duration::from_secs(5);

/// Reading a message of this size takes about as long as a system call.
const EVENT_BYTES: usize = 1024;

/// An interpreter computes for about as long at its start as this many system calls take.
const START_EVENTS: u64 = 2000;

/// What a node has printed and read recently.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Meter {
    /// The second of the test in which the node has printed `printed_bytes`.
    second: u64,
    printed_bytes: usize,
    /// The backlog of the input after the last line.
    backlog_bytes: usize,
    /// When the node was last seen to read, or had no backlog, or could not run.
    pub(super) read_at: Time,
    /// The number of its lines that were reported as wrong.
    pub(super) wrong_lines: usize,
}

impl Cluster {
    /// Lets the nodes run until this time, or until they do something. Returns whether this is worth
    /// calling again before the next event.
    pub(super) fn run_nodes(&mut self, until: Time) -> anyhow::Result<bool> {
        let (until_ns, now_ns) = (until.as_nanos(), self.nodes.now_ns());
        // A replay holds the clock at a recorded arrival until a node has sent this message.
        let hold = self.replay.as_mut().and_then(|replay| replay.hold(until_ns, now_ns));
        let (clock_max_ns, wait_ns) = hold.unwrap_or((until_ns, until_ns));
        let events = self.nodes.run_until(wait_ns)?;
        let now_ns = self.nodes.now_ns();
        self.stage.advance(Time::from_nanos(now_ns.min(clock_max_ns)));
        let has_acted = !events.is_empty() || hold.is_some();
        if !has_acted {
            self.record.late_ns_max = self.record.late_ns_max.max(now_ns.saturating_sub(until_ns));
        }
        for (node, event) in events {
            self.observe(node, event);
        }
        Ok(has_acted)
    }

    pub(super) fn start(&mut self, node: usize) -> anyhow::Result<()> {
        self.meters[node] =
            Meter { wrong_lines: self.meters[node].wrong_lines, ..Meter::default() };
        self.stage.count_events(START_EVENTS);
        self.send_init(node);
        if let Err(error) = self.nodes.start(node) {
            let Some(Obstacle::NoInterpreter) = error.downcast_ref() else { return Err(error) };
            self.stop(node, &error.to_string());
        }
        Ok(())
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.nodes.kill(node);
        if self.set_down(node) {
            self.nodes.set_paused(node, false);
        }
    }

    pub(super) fn write_line(&mut self, node: usize, line: &str) {
        let (meter, now) = (&mut self.meters[node], self.stage.now());
        let backlog_bytes = self.nodes.backlog_bytes(node);
        if backlog_bytes == 0 || backlog_bytes < meter.backlog_bytes {
            meter.read_at = now;
        } else if now.since(meter.read_at) > STALL_MAX {
            self.report(node, "does not read its input");
        }
        self.nodes.send(node, line);
        self.meters[node].backlog_bytes = self.nodes.backlog_bytes(node);
    }

    fn observe(&mut self, node: usize, event: Event) {
        let line = match event {
            Event::Logged(line) => {
                return self.stage.log(NodeId::from_index(node), || shortened(&line));
            }
            _ if self.is_down(node) => return,
            Event::Ended(status) => return self.stop(node, &self.explain_end(node, status)),
            Event::Printed(line) => line,
        };
        let (meter, second) = (&mut self.meters[node], self.stage.now().as_nanos() / SECOND_NS);
        if second != meter.second {
            (meter.second, meter.printed_bytes) = (second, 0);
        }
        let (Line::Complete(bytes) | Line::TooLong(bytes)) = &line;
        self.stage.count_events((bytes.len() / EVENT_BYTES) as u64);
        meter.printed_bytes += bytes.len() + 1;
        if meter.printed_bytes > FLOOD_BYTES_MAX {
            return self.stop(node, "prints without end: more than 256 MiB within a second");
        }
        self.take_line(node, line);
    }

    /// Reports the problem of a node that cannot continue, and ends its processes.
    fn stop(&mut self, node: usize, what: &str) {
        self.report(node, what);
        self.stage.halt(NodeId::from_index(node));
        self.kill(node);
    }

    /// Describes how a node ended, with the last lines of its log.
    fn explain_end(&self, node: usize, status: ExitStatus) -> String {
        let how = match (status.code(), status.signal()) {
            (Some(code), _) => format!("ended with exit status {code}"),
            (None, signal) => format!("was ended by signal {}", signal.unwrap_or_default()),
        };
        how + &self.nodes.last_lines(node)
    }
}
