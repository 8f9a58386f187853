//! Reacts to what programs print, to their end, and to crash points.

use super::Supervisor;
use crate::machine::{Event, Output, ProgramId, printable};
use crate::protocol::LEADER;
use crate::settings::OnExit;
use crate::workload::parse_answer;
use splitbrain::NodeId;
use splitbrain::engine::Engine as _;
use splitbrain::engine::parts::EventTag;
use splitbrain::world::{CrashPoint, Unsynced};
use std::fmt::Write as _;
use std::process::ExitStatus;
use std::time::Duration;

/// The message about the end of a program shows this many of its last lines.
const LAST_LINES: usize = 20;

/// Traces and messages show this many characters of a line.
const LINE_CHARACTERS_MAX: usize = 400;

/// The delay of `on_exit = "restart"`.
const RESTART_AFTER: Duration = Duration::from_secs(1);

/// A server may end for this long after its disk has returned an error.
const SHUTDOWN_MAX: Duration = Duration::from_secs(10);

fn shown(line: &str) -> String {
    line.trim_end()
        .replace('\t', " ")
        .chars()
        .take(LINE_CHARACTERS_MAX)
        .flat_map(printable)
        .collect()
}

/// An answer is an object with the key `type`. Other objects are lines of a structured log.
fn is_answer(line: &str) -> bool {
    match serde_json::from_str::<serde_json::Value>(line) {
        Ok(value) => value.get("type").is_some(),
        Err(_) => line.trim_start().starts_with('{') && line.contains("type"),
    }
}

impl Supervisor {
    /// Lets everything happen that is due now. The harness acts only between instants, so a run does
    /// not depend on when else the harness gets control.
    pub(super) fn finish_instant(&mut self) {
        while self.finding.is_none() {
            let now = self.now();
            self.machine().run_until(now);
            let events = self.machine().take_events();
            let is_due = |node| self.next_due(node).is_some_and(|due| due <= now);
            if events.is_empty() && !self.all_nodes().any(is_due) {
                return;
            }
            for event in events {
                self.on_event(event);
            }
            for node in self.all_nodes() {
                self.act_if_due(node);
            }
        }
    }

    /// Returns the node of a program and its name. `None` if the program was killed.
    fn owner(&self, program: ProgramId) -> Option<(NodeId, String)> {
        self.states.iter().find_map(|state| {
            let (_, name) = state.programs.iter().find(|(id, _)| *id == program)?;
            Some((state.place.node, name.clone()))
        })
    }

    /// Whether a node can reach observed probes. The kernel closes connections after a crash, and
    /// an interrupted setup begins again, so these moments are of no use for faults.
    fn is_observed(&self, node: NodeId) -> bool {
        let state = &self.states[node.index()];
        self.observer.is_on
            && state.place.is_server()
            && !state.programs.is_empty()
            && state.setup.running.is_none()
    }

    fn on_event(&mut self, event: Event) {
        match event {
            Event::Trace { kind, sent_at } => {
                self.recorder.detail(self.now(), || kind);
                if let (Some(trace), Some(sent_at)) = (&mut self.recorder.trace, sent_at) {
                    trace.set_sent_at(sent_at);
                }
            }
            Event::Acted { host, action } if self.is_observed(host) => {
                self.observer.on_action(self.now(), host, action);
            }
            Event::Acted { .. } => {}
            Event::Wake(node) => self.poll_client(node),
            Event::Reached { host, point } => self.crash_at(host, &point),
            Event::Line { program, output, bytes, .. } => {
                if let Some((node, _)) = self.owner(program) {
                    self.on_line(node, output, &String::from_utf8_lossy(&bytes));
                }
            }
            Event::Exited { program, status } => {
                if let Some((node, name)) = self.owner(program) {
                    self.on_exit(node, program, &name, status);
                }
            }
            Event::NeverWaits { program, what } => {
                if let Some((node, name)) = self.owner(program) {
                    let advice = "It may spin until another thread changes a variable, which cannot \
                        happen here. If it only computes for long, raise `compute_max`.";
                    let lines = self.last_lines(node);
                    self.violate("livelock", format!("{name} on {node} {what}\n{advice}{lines}"));
                }
            }
        }
    }

    fn on_line(&mut self, node: NodeId, output: Output, line: &str) {
        let state = &mut self.states[node.index()];
        let is_server = state.place.is_server();
        if !is_server && output == Output::Standard && is_answer(line) {
            let Some(operation) = &state.operation else {
                return self.violate(
                    "panic",
                    format!("the client {node} answers without an operation: {}", shown(line)),
                );
            };
            return match parse_answer(&operation.op, line) {
                Ok(outcome) => self.end_operation(node, outcome),
                Err(reason) => self.violate(
                    "panic",
                    format!("the client {node} prints {}: {reason}", shown(line)),
                ),
            };
        }
        if state.last_lines.len() == LAST_LINES {
            state.last_lines.pop_front();
        }
        let text = shown(line);
        state.last_lines.push_back(text.clone());
        if !text.is_empty() {
            self.note(node, || text);
        }
        if self.is_observed(node) {
            self.observer.on_line(self.now(), node, line);
        }
        if is_server && self.settings.leader.as_ref().is_some_and(|text| line.contains(text)) {
            self.set_leader(node);
        }
    }

    fn set_leader(&mut self, leader: NodeId) {
        let now = self.now();
        let was_leader = self.nodes[leader.index()].as_ref().is_some_and(|node| node.is_leader);
        for node in self.all_nodes() {
            let Some(observed) = &mut self.nodes[node.index()] else { continue };
            observed.is_leader = node == leader;
            if let Some(trace) = &mut self.recorder.trace {
                trace.set_role(now, node, if node == leader { LEADER } else { "" });
            }
        }
        if !was_leader {
            self.crash_at(leader, &CrashPoint::RoleChange);
        }
    }

    fn crash_at(&mut self, node: NodeId, point: &CrashPoint) {
        let mut armed = self.states[node.index()].armed.iter_mut();
        let Some(armed) = armed.find(|armed| !armed.has_crashed && armed.point == *point) else {
            return;
        };
        armed.has_crashed = true;
        self.apply_faults(node);
        self.recorder.stats.crashes_at_a_point += 1;
        self.trace_fault(&[node], || format!("crash {node} {}", point.words()));
        self.crash_keeping(node, Unsynced::Lost);
        self.hold_down(node);
    }

    fn last_lines(&self, node: NodeId) -> String {
        let mut text = String::new();
        for line in &self.states[node.index()].last_lines {
            let _ = write!(text, "\n  {node}| {line}");
        }
        text
    }

    fn on_exit(&mut self, node: NodeId, program: ProgramId, name: &str, status: ExitStatus) {
        let state = &mut self.states[node.index()];
        let is_setup = state.setup.running.take_if(|setup| *setup == program).is_some();
        if is_setup && status.success() {
            state.setup.done += 1;
            state.programs.clear();
            self.machine().sync_disk(node);
            return self.start_programs(node);
        }
        let machine = self.machine.borrow();
        let failed_at =
            machine.disk_failed_at(node).filter(|at| machine.now() <= *at + SHUTDOWN_MAX);
        drop(machine);
        let has_reason = state.is_wiped || state.full_disks > 0 || failed_at.is_some();
        let may_halt = state.place.is_server() && has_reason;
        let restarts =
            state.place.is_server() && !is_setup && self.settings.on_exit == OnExit::Restart;
        let reason = format!("{name} on {node} has ended with {status}");
        // Reports of campaigns show only the first line of a message.
        let last = state.last_lines.iter().rfind(|line| !line.is_empty() && !line.starts_with(' '));
        let last = last.map_or(String::new(), |line| format!(", after `{line}`"));
        let message = format!("{reason}{last}{}", self.last_lines(node));
        if !may_halt && !restarts {
            return self.violate("panic", message);
        }
        self.recorder.stats.halts += 1;
        self.note(node, || format!("halts: {reason}"));
        self.stop(node, EventTag::Halt, None);
        let (now, state) = (self.now(), &mut self.states[node.index()]);
        state.halted = Some(message);
        // While its disk is faulty, the server waits for the end of that fault.
        if !state.has_faulty_disk() {
            state.starts_at = Some(now + RESTART_AFTER);
        }
    }
}
