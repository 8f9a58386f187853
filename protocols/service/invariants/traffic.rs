//! Shows the messages, operations and answers of the service to its properties.

use super::super::{Message, Op, Peer, Ret};
use super::Property;
use splitbrain_core::{Cluster, Effect, Input, Invariant, Node, NodeId, OpId, Outcome, Violation};

/// A node that is, or may contain, a node of the service.
pub(crate) trait ShowsService: Node {
    fn service_peer(&self) -> Option<&Peer>;

    fn service_message(message: &Self::Message) -> Option<&Message>;

    /// Whether another kind of message is an answer from the local store of a server.
    fn is_local_answer(_: &Self::Message) -> bool {
        false
    }

    /// Returns an operation that goes straight to the service.
    fn service_op(_: &Self::Op) -> Option<&Op> {
        None
    }

    /// Returns an answer that comes straight from the service.
    fn service_ret(_: &Self::Ret) -> Option<&Ret> {
        None
    }
}

impl ShowsService for Peer {
    fn service_peer(&self) -> Option<&Peer> {
        Some(self)
    }

    fn service_message(message: &Message) -> Option<&Message> {
        Some(message)
    }

    fn service_op(op: &Op) -> Option<&Op> {
        Some(op)
    }

    fn service_ret(ret: &Ret) -> Option<&Ret> {
        Some(ret)
    }
}

/// An effect of a node of the service.
#[derive(Clone, Copy, Debug)]
pub(super) enum Output<'a> {
    Message(&'a Message),
    /// See [`ShowsService::is_local_answer`].
    LocalAnswer,
    /// The end of an operation, with its result if it has one.
    Answer(OpId, Option<&'a Ret>),
}

/// A property that keeps its own record of the traffic. The messages of Raft are left out.
pub(super) trait ReadsTraffic: Property {
    fn on_message(&mut self, _node: NodeId, _message: &Message) {}

    fn on_operation(&mut self, _node: NodeId, _id: OpId, _op: &Op) {}

    fn on_output<N: ShowsService>(
        &mut self,
        cluster: Cluster<'_, N>,
        node: NodeId,
        output: Output<'_>,
    ) -> Result<(), String>;
}

/// Makes a property an invariant that reads traffic.
#[derive(Debug)]
pub(super) struct WithTraffic<P>(pub(super) P);

impl<N: ShowsService, P: ReadsTraffic> Invariant<N> for WithTraffic<P> {
    fn property(&self) -> &'static str {
        self.0.property()
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, N>, node: NodeId, input: Input<'_, N>) {
        match input {
            Input::Message { message, .. } => match N::service_message(message) {
                None | Some(Message::Raft(_)) => {}
                Some(message) => self.0.on_message(node, message),
            },
            Input::Operation { id, op } => {
                if let Some(op) = N::service_op(op) {
                    self.0.on_operation(node, id, op);
                }
            }
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, N>,
        node: NodeId,
        effects: &[Effect<N>],
    ) -> Result<(), Violation> {
        let mut outputs = effects.iter().filter_map(output);
        let checked = outputs.try_for_each(|output| self.0.on_output(cluster, node, output));
        checked.map_err(|what| Violation { property: self.0.property(), what })
    }

    fn observe(&mut self, cluster: Cluster<'_, N>, touched: NodeId) -> Result<(), Violation> {
        let checked = self.0.check(cluster, touched, N::service_peer);
        checked.map_err(|what| Violation { property: self.0.property(), what })
    }
}

fn output<N: ShowsService>(effect: &Effect<N>) -> Option<Output<'_>> {
    match effect {
        Effect::Send { message, .. } | Effect::SendEager { message, .. } => {
            match N::service_message(message) {
                Some(Message::Raft(_)) => None,
                Some(message) => Some(Output::Message(message)),
                None => N::is_local_answer(message).then_some(Output::LocalAnswer),
            }
        }
        Effect::Complete { id, outcome: Outcome::Ok(ret) } => {
            Some(Output::Answer(*id, N::service_ret(ret)))
        }
        Effect::Complete { id, .. } => Some(Output::Answer(*id, None)),
        _ => None,
    }
}
