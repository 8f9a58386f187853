//! Translates what a machine reports into events for the harness.

use super::observer::Observer;
use super::redaction::Redaction;
use super::words;
use crate::machine::{self, Ending, Event, Machine, Notice, Output, RequestId, spins};
use serde_json::Value;
use splitbrain::NodeId;
use splitbrain::system::{HostEvent, ProgramId, RecordFile};
use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) struct Process {
    pub(super) id: ProgramId,
    pub(super) host: NodeId,
    pub(super) is_observed: bool,
}

#[derive(Clone, Default)]
pub(super) struct Inbox {
    /// The names of the hosts.
    pub(super) names: Vec<String>,
    /// The programs that run as processes, until they end or are killed.
    pub(super) running: BTreeMap<machine::ProgramId, Process>,
    pub(super) requests: BTreeMap<u64, RequestId>,
    last_request: u64,
    pub(super) redaction: Redaction,
    pub(super) observer: Observer,
    pub(super) events: Vec<HostEvent>,
    /// The lines without a line break that the harness has not seen, by their program and by whether
    /// they are in its standard output.
    pub(super) unfinished: BTreeMap<(ProgramId, bool), Vec<u8>>,
}

impl Inbox {
    pub(super) fn new(names: Vec<String>, redaction: Redaction) -> Inbox {
        Inbox { names, redaction, ..Inbox::default() }
    }

    pub(super) fn has_news(&self) -> bool {
        !self.events.is_empty() || !self.unfinished.is_empty() || self.observer.has_news()
    }

    pub(super) fn process(&self, id: ProgramId) -> Option<machine::ProgramId> {
        self.running.iter().find(|(_, process)| process.id == id).map(|(real, _)| *real)
    }

    /// Ends the run if a host lacks space without a fault, before its programs get the blame.
    pub(super) fn check_space(&mut self, machine: &mut Machine, suspect: Option<NodeId>) {
        let exhaustion = machine.take_exhaustion(suspect);
        let reason = exhaustion.map(|(host, it)| words::exhaustion(it, &self.names[host.index()]));
        self.events.extend(reason.map(HostEvent::GaveUp));
    }

    pub(super) fn on_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Line { program, file, bytes, ending } => {
                let Some(Process { id: program, .. }) = self.running.get(&program) else { return };
                // A process that was killed may have written half a line.
                if ending != Ending::Missing || serde_json::from_slice::<Value>(&bytes).is_ok() {
                    let text = self.redaction.text_of(&bytes);
                    self.events.push(HostEvent::Record {
                        program: *program,
                        file: RecordFile::ALL[file],
                        text,
                    });
                }
            }
            Notice::Unfinished { program, output, bytes } => {
                let Some(process) = self.running.get(&program) else { return };
                self.unfinished.insert((process.id, output == Output::Standard), bytes);
                self.unfinished.retain(|_, bytes| !bytes.is_empty());
            }
            Notice::Request(machine::Request { id, host: from, method, target, body }) => {
                self.last_request += 1;
                self.requests.insert(self.last_request, id);
                self.events.push(HostEvent::Request {
                    id: self.last_request,
                    from,
                    method,
                    target,
                    body,
                });
            }
            Notice::Stalled(stall) => self.events.push(HostEvent::Stalled(stall)),
            Notice::ClientLeft(id) => self.requests.retain(|_, other| *other != id),
        }
    }

    pub(super) fn on_event(&mut self, machine: &mut Machine, event: Event) {
        let now = machine.now();
        match event {
            Event::Trace { mut kind, sent_at } => {
                self.redaction.apply_to(&mut kind);
                self.events.push(HostEvent::Trace { kind, sent_at });
            }
            Event::Reached { host, point } => self.events.push(HostEvent::Reached { host, point }),
            // The supervisor has the included clients.
            Event::Wake(_) => {}
            // The kernel closes connections after a crash, and an interrupted setup begins again, so
            // these moments are of no use for faults.
            Event::Acted { host, action } => {
                if self.running.values().any(|process| process.host == host && process.is_observed)
                {
                    self.observer.on_action(now, host, action);
                }
            }
            Event::Line { program, output, bytes, .. } => {
                let Some(process) = self.running.get(&program) else { return };
                let text = self.redaction.text_of(&bytes);
                if self.observer.is_on && process.is_observed {
                    self.observer.on_line(now, process.host, &text);
                }
                self.events.push(HostEvent::Line {
                    program: process.id,
                    is_standard: output == Output::Standard,
                    text,
                });
            }
            Event::Exited { program, status } => {
                // Other processes of a program that has failed could still print.
                machine.kill(program);
                let ended = self.running.remove(&program);
                self.check_space(
                    machine,
                    ended.as_ref().map(|it| it.host).filter(|_| !status.success()),
                );
                self.events.extend(ended.map(|it| HostEvent::Exited { program: it.id, status }));
            }
            Event::NeverWaits { program, what } => {
                let Some(Process { id, host, .. }) = self.running.remove(&program) else { return };
                self.events.push(if spins::is_undecided(machine, program) {
                    let name = &self.names[host.index()];
                    HostEvent::GaveUp(format!("a program of {name} {what}"))
                } else {
                    HostEvent::NeverWaits { program: id, what }
                });
            }
            Event::TooManyThreads { program, what } => {
                let ended = self.running.remove(&program);
                self.events
                    .extend(ended.map(|it| HostEvent::TooManyThreads { program: it.id, what }));
            }
            Event::OutOfMemory { program, name, limit_bytes } => {
                let Some(&Process { id: program, .. }) = self.running.get(&program) else { return };
                self.events.push(HostEvent::OutOfMemory { program, name, limit_bytes });
            }
        }
    }
}
