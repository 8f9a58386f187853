//! Writes the events of the kernel into the trace.

use super::{TraceDetail, TraceKind, World};
use splitbrain_core::{Node, NodeId};

impl<N: Node> World<N> {
    /// Records an event that appears in a timeline.
    pub(super) fn trace_note(&mut self, what: impl FnOnce() -> TraceKind) {
        if let Some(trace) = &mut self.trace {
            trace.push(self.now, what());
        }
    }

    /// Records an event that appears only in a full trace.
    #[inline]
    pub(super) fn trace_detail(&mut self, what: impl FnOnce() -> TraceKind) {
        if let Some(trace) = &mut self.trace
            && trace.detail == TraceDetail::Everything
        {
            trace.push(self.now, what());
        }
    }

    /// Whether the trace contains messages.
    #[inline]
    pub(super) fn traces_details(&self) -> bool {
        self.trace.as_ref().is_some_and(|trace| trace.detail == TraceDetail::Everything)
    }

    #[cold]
    pub(super) fn trace_send(&mut self, from: NodeId, to: NodeId, message: &N::Message) {
        if let Some(trace) = &mut self.trace {
            trace.sending(self.queue.next_sequence(), self.now);
            trace.push(self.now, TraceKind::Send { from, to, message: format!("{message:?}") });
        }
    }

    #[cold]
    pub(super) fn trace_delivery(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: &N::Message,
        sequence: u64,
    ) {
        self.trace_detail(|| TraceKind::Deliver { from, to, message: format!("{message:?}") });
        self.trace_sent_at(sequence);
    }

    /// Adds to the last event of the trace the time at which its message was sent. `sequence` is
    /// the number of the delivery in the queue.
    #[cold]
    pub(super) fn trace_sent_at(&mut self, sequence: u64) {
        if let Some(trace) = &mut self.trace
            && let Some(sent_at) = trace.sent_at(sequence)
        {
            trace.set_sent_at(sent_at);
        }
    }

    /// Records the current status of a node.
    pub(super) fn trace_status(&mut self, node: NodeId) {
        if let Some(trace) = &mut self.trace {
            trace.set_status(self.now, node, self.status[node.index()]);
        }
        if self.moments.is_some() {
            self.record_roles(node);
        }
    }
}
