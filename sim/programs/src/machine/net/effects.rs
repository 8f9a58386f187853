//! Runs the calls of a [`Stack`], and carries out their effects.

use super::stack::{Effect, SocketId, Stack, Write};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::timers::Timer;
use crate::quirks::{Quirk, Quirks};
use splitbrain::NodeId;

/// A socket with its object.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handle {
    pub(crate) host: NodeId,
    pub(crate) object: ObjectId,
    pub(crate) id: SocketId,
}

impl Machine {
    /// Call this before the first program starts. Otherwise, the machine has no quirks.
    pub(crate) fn set_quirks(&mut self, quirks: Quirks) {
        for host in &mut self.hosts {
            host.stack.has_small_buffers = quirks.has(Quirk::SmallBuffers);
        }
        self.quirks = quirks;
    }

    pub(crate) fn stack(&self, host: NodeId) -> &Stack {
        &self.hosts[host.index()].stack
    }

    pub(crate) fn with_stack<T>(&mut self, host: NodeId, call: impl FnOnce(&mut Stack) -> T) -> T {
        let stack = &mut self.hosts[host.index()].stack;
        stack.now = self.now;
        let result = call(stack);
        for effect in stack.finish() {
            self.carry_out(host, effect);
        }
        result
    }

    /// `None` unless the object is a socket.
    pub(crate) fn socket(&self, object: ObjectId) -> Option<Handle> {
        let found = self.objects.get(object)?;
        let Kind::Socket(id) = found.kind else { return None };
        Some(Handle { host: found.host, object, id })
    }

    /// Creates the object of a socket, with one reference.
    pub(crate) fn add_socket(&mut self, host: NodeId, id: SocketId) -> Handle {
        let object = self.add_object(host, Kind::Socket(id));
        self.hosts[host.index()].stack.attach(id, object);
        Handle { host, object, id }
    }

    fn carry_out(&mut self, host: NodeId, effect: Effect) {
        match effect {
            Effect::Notify(object, events) => self.notify(object, events),
            Effect::Urgent(object) => {
                self.timers.set(self.now, Timer::Readiness(object, libc::SIGURG));
            }
            Effect::Transmit(Some(to), packet, flow) => self.transmit((host, to), packet, flow),
            Effect::Transmit(None, packet, flow) => {
                for to in (0..self.hosts.len()).map(NodeId::from_index) {
                    if to != host
                        && self.names.addresses.connects(host, to)
                        && self.stack(to).listens_to(packet.to.ip())
                    {
                        self.transmit((host, to), packet.clone(), flow);
                    }
                }
            }
            Effect::Timer(at, socket) => _ = self.timers.set(at, Timer::Socket(host, socket)),
            Effect::Hold(object) => self.retain(object),
            Effect::Release(object) => self.release(object),
            Effect::Wrote(write) => self.on_write(host, &write),
            Effect::Finished(flow) => self.wires.stories.finish(flow),
            Effect::Happened(object, happening) => self.tell_watch(host, object, &happening),
            Effect::Unreachable(to) => {
                self.stats.dropped_unknown_node += 1;
                self.warn(|| {
                    format!("a program has tried to reach {to}, which is outside the simulation")
                });
            }
            Effect::Ignored(option) => self.warn(|| {
                format!("a program sets `{option}`, which is not simulated: it has no effect")
            }),
        }
    }

    fn on_write(&mut self, host: NodeId, write: &Write) {
        let (link, port) = ((host, write.to), write.port);
        self.ledger.add_route(link, port);
        // The stack has had these buffers since the start, but only a write makes them matter.
        self.quirks.applies(Quirk::SmallBuffers);
        let (is_observed, is_tracing) = (self.observes_link(link), self.is_tracing());
        if is_observed || is_tracing {
            let decoded = self.wires.stories.add(write, is_tracing);
            if is_observed {
                self.report(host, |machine| Some(machine.sent(port, &decoded, &write.bytes)));
            }
        }
    }
}
