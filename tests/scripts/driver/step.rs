//! Runs the steps of a node and prints their effects.

use super::Protocol;
use super::script::{Envelope, MessageOf, Script};
use splitbrain::{
    Cluster, Context, Effect, Input, Invariant, Node, NodeId, Outcome, Status, Violation,
};
use std::fmt::Write as _;

impl<P: Protocol> Script<P> {
    /// Starts a node with its durable records.
    pub(super) fn start(&mut self, id: NodeId) {
        self.show_input(id, Input::Start);
        let process = &mut self.processes[id.index()];
        let (config, journal) = (&self.configs[id.index()], process.journal());
        let found = if process.is_new() { 0 } else { journal.len() };
        let (node, effects, notes) =
            process.call(self.now, |cx| P::Node::start(config, journal, cx));
        self.nodes[id.index()] = Some(node);
        self.status[id.index()] = Status::Up;
        match found {
            0 => self.print(format_args!("{id}: starts")),
            _ => self.print(format_args!("{id}: starts, with {found} record(s)")),
        }
        self.carry_out(id, effects, &notes);
        self.settle(id);
    }

    pub(super) fn deliver_one(&mut self, number: u64) {
        let Envelope { from, to, message, .. } = self.take(number);
        let text = P::message(&message);
        if self.status[to.index()] == Status::Down {
            self.print(format_args!("{from} -x {to}: {text} (down)"));
            return;
        }
        self.print(format_args!("{to} <- {from}: {text}"));
        self.show_input(to, Input::Message { from, message: &message });
        self.step(to, |node, cx| node.on_message(from, message, cx));
    }

    /// Runs a handler of a running node, and carries out its effects.
    pub(super) fn step(
        &mut self,
        id: NodeId,
        handler: impl FnOnce(&mut P::Node, &mut Context<'_, P::Node>),
    ) {
        self.handle(id, handler);
        self.settle(id);
    }

    fn handle(
        &mut self,
        id: NodeId,
        handler: impl FnOnce(&mut P::Node, &mut Context<'_, P::Node>),
    ) {
        let Some(node) = &mut self.nodes[id.index()] else {
            unreachable!("{id} is up");
        };
        let ((), effects, notes) =
            self.processes[id.index()].call(self.now, |cx| handler(node, cx));
        self.carry_out(id, effects, &notes);
    }

    /// Completes syncs if they are automatic, and checks the invariants.
    pub(super) fn settle(&mut self, id: NodeId) {
        while self.auto_sync && self.complete_sync(id) {}
        self.observe(id);
    }

    /// Completes the oldest pending sync of a node, if there is one.
    pub(super) fn complete_sync(&mut self, id: NodeId) -> bool {
        let Some((sync, output)) = self.processes[id.index()].finish_sync() else {
            return false;
        };
        for effect in output {
            self.send_output(id, effect);
        }
        self.show_input(id, Input::Synced(sync));
        self.handle(id, |node, cx| node.on_synced(sync, cx));
        true
    }

    fn carry_out(&mut self, id: NodeId, effects: Vec<Effect<P::Node>>, notes: &[String]) {
        for note in notes {
            self.print(format_args!("  {note}"));
        }
        self.check(|invariant, cluster| {
            if invariant.reads_traffic() {
                invariant.on_effects(cluster, id, &effects)
            } else {
                Ok(())
            }
        });
        for effect in effects {
            match effect {
                Effect::Halt(reason) => {
                    self.print(format_args!("{id}: halts: {reason}"));
                    self.stop(id);
                    return;
                }
                Effect::SetTimer { timer, .. } => {
                    self.processes[id.index()].timers.insert(timer);
                }
                Effect::CancelTimer(timer) => {
                    self.processes[id.index()].timers.remove(&timer);
                }
                Effect::Append(ref record) => {
                    self.print(format_args!("  appends {}", P::record(record)));
                    self.processes[id.index()].push(effect);
                }
                Effect::Compact(ref records) | Effect::CompactInBackground(ref records) => {
                    let list: Vec<String> = records.iter().map(P::record).collect();
                    self.print(format_args!("  compacts to {}", list.join(", ")));
                    self.processes[id.index()].push(effect);
                }
                Effect::Sync(_) => {
                    if !self.auto_sync {
                        self.print(format_args!("  syncs"));
                    }
                    self.processes[id.index()].push(effect);
                }
                Effect::Probe(index) => {
                    self.print(format_args!("  reached: {}", <P::Node as Node>::PROBES[index]));
                }
                Effect::Send { .. } | Effect::Complete { .. }
                    if self.processes[id.index()].has_pending_sync() =>
                {
                    if !self.auto_sync {
                        self.print(format_args!("  holds {}", Self::text(&effect)));
                    }
                    self.processes[id.index()].push(effect);
                }
                output => self.send_output(id, output),
            }
        }
    }

    fn send_output(&mut self, id: NodeId, effect: Effect<P::Node>) {
        let mut text = Self::text(&effect);
        // The mark `(eager)` is only shown if the message overtakes waiting output.
        let overtakes = !self.auto_sync && self.processes[id.index()].has_pending_sync();
        if overtakes && matches!(effect, Effect::SendEager { .. }) {
            text.push_str(" (eager)");
        }
        match effect {
            Effect::Send { to, message } | Effect::SendEager { to, message } => {
                if to.index() < self.nodes.len() && self.links.connected(id, to) {
                    self.print(format_args!("  {text}"));
                    self.send(id, to, message);
                } else {
                    self.print(format_args!("  {} (cut)", text.replacen("->", "-x", 1)));
                }
            }
            Effect::Complete { id: op, .. } => match self.unanswered.remove(&op) {
                Some(_) => self.print(format_args!("  {text}")),
                None => self.print(format_args!("  {text} (ignored: answered before)")),
            },
            _ => unreachable!("this is not output"),
        }
    }

    fn text(effect: &Effect<P::Node>) -> String {
        match effect {
            Effect::Send { to, message } | Effect::SendEager { to, message } => {
                format!("-> {to}: {}", P::message(message))
            }
            Effect::Complete { id, outcome } => match outcome {
                Outcome::Ok(ret) => format!("op{} -> ok {}", id.0, P::ret(ret)),
                Outcome::Fail(reason) => format!("op{} -> fail: {reason}", id.0),
                Outcome::Info => format!("op{} -> info", id.0),
            },
            _ => unreachable!("this is not output"),
        }
    }

    pub(super) fn show_input(&mut self, id: NodeId, input: Input<'_, P::Node>) {
        let cluster = Cluster::new(self.now, &self.nodes, &self.status, &self.links);
        for invariant in self.invariants.iter_mut().filter(|it| it.reads_traffic()) {
            invariant.on_input(cluster, id, input);
        }
    }

    pub(super) fn observe(&mut self, touched: NodeId) {
        self.check(|invariant, cluster| invariant.observe(cluster, touched));
    }

    /// Prints each violation, and drops its invariant.
    fn check(
        &mut self,
        check: impl Fn(&mut dyn Invariant<P::Node>, Cluster<'_, P::Node>) -> Result<(), Violation>,
    ) {
        let cluster = Cluster::new(self.now, &self.nodes, &self.status, &self.links);
        let printed = &mut self.printed;
        self.invariants.retain_mut(|invariant| match check(&mut **invariant, cluster) {
            Ok(()) => true,
            Err(violation) => {
                let _ = writeln!(printed, "VIOLATION of {violation}");
                false
            }
        });
    }

    pub(super) fn send(&mut self, from: NodeId, to: NodeId, message: MessageOf<P>) {
        self.in_flight.push(Envelope { number: self.next_number, from, to, message });
        self.next_number += 1;
    }
}
