//! The property `fresh-reads`, for protocols that answer reads without appending them to their log.
//!
//! `linearizability` notices a stale read only if a client has changed the same key at the right
//! moment. This invariant compares the read with the state of all servers at its arrival, so it
//! needs no such write.

use super::traffic::sent;
use super::{Answer, Index, Reply, Request, RequestId};
use splitbrain_core::{Cluster, Effect, Input, Invariant, Node, NodeId, NodeMap, Violation};
use std::collections::BTreeMap;

/// The state of a server that [`FreshReads`] needs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadState {
    /// The server knows that the log is committed up to here.
    pub(crate) committed: Index,
    /// Its latest answers include the log at most up to here.
    pub(crate) applied: Index,
    /// The term or epoch, if the server leads.
    pub(crate) leads: Option<u64>,
}

/// What a message means for a read. The number identifies the read among those of its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadStep {
    Request(u64),
    /// The server answers from its state.
    Answer(u64),
    /// The server tells another one to answer with the log up to this position.
    Position(u64, Index),
    Refusal(u64),
}

impl ReadStep {
    pub(crate) fn of_request(request: &Request) -> Option<ReadStep> {
        let Request::Read { nonce, .. } = request else { return None };
        Some(ReadStep::Request(*nonce))
    }

    pub(crate) fn of_reply(reply: &Reply) -> Option<ReadStep> {
        let RequestId::Other { nonce } = reply.request else { return None };
        let is_done = matches!(reply.answer, Answer::Done(_));
        Some(if is_done { ReadStep::Answer(nonce) } else { ReadStep::Refusal(nonce) })
    }
}

/// A type of node whose servers answer reads.
pub(crate) trait ServesReads: Node {
    /// The state of the server, if this node is one and promises fresh reads.
    fn read_state(&self) -> Option<ReadState>;

    /// What this message means for a read.
    fn read_step(message: &Self::Message) -> Option<ReadStep>;
}

/// The answer to a read includes everything that any server knew to be committed when the read
/// arrived. A leader does not answer a read that arrived after a later leader had been elected
/// (dissertation §6.4).
#[derive(Clone, Debug, Default)]
pub(crate) struct FreshReads {
    /// The greatest index that any server has known to be committed, and the first such server.
    committed: (Index, NodeId),
    /// The latest term with a leader, and that leader.
    elected: (u64, NodeId),
    /// The reads that each server has not answered, by their sender and number. A read can arrive
    /// several times.
    open: NodeMap<BTreeMap<(NodeId, u64), Vec<Arrival>>>,
}

/// The state of the cluster when a read arrived.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    committed: (Index, NodeId),
    /// If the server believed that it led: the later leader, with its term.
    successor: Option<(u64, NodeId)>,
}

impl Arrival {
    /// Why the server must not answer with the log up to `index`.
    fn objection(&self, index: Index) -> Option<String> {
        if let Some((term, successor)) = self.successor {
            return Some(format!(
                "as the leader, but {successor} had become the leader of term {term}"
            ));
        }
        let (committed, by) = self.committed;
        (index < committed).then(|| {
            format!("with the log up to {index}, but {by} had committed it up to {committed}")
        })
    }
}

impl FreshReads {
    #[inline]
    fn record(&mut self, id: NodeId, state: ReadState) {
        if state.committed > self.committed.0 {
            self.committed = (state.committed, id);
        }
        if let Some(term) = state.leads.filter(|term| *term > self.elected.0) {
            self.elected = (term, id);
        }
    }

    fn arrive(&mut self, id: NodeId, read: (NodeId, u64), state: ReadState) {
        let is_replaced = state.leads.is_some_and(|term| term < self.elected.0);
        let successor = is_replaced.then_some(self.elected);
        let arrival = Arrival { committed: self.committed, successor };
        self.open.or_default(id).entry(read).or_default().push(arrival);
    }

    /// Checks a message of a server. Returns the description of a violation.
    fn check(&mut self, id: NodeId, to: NodeId, step: ReadStep, applied: Index) -> Option<String> {
        let (number, index) = match step {
            ReadStep::Request(_) => return None,
            ReadStep::Answer(number) => (number, Some(applied)),
            ReadStep::Position(number, index) => (number, Some(index)),
            ReadStep::Refusal(number) => (number, None),
        };
        let open = self.open.get_mut(&id)?;
        let arrivals = open.get_mut(&(to, number))?;
        // A message does not say which copy of a request it answers. So each message ends the copy
        // that leaves the server the most freedom.
        if let Some(index) = index {
            let Some(place) = arrivals.iter().position(|it| it.objection(index).is_none()) else {
                let what = arrivals.last()?.objection(index)?;
                return Some(format!("{id} answered a read {what} before the read arrived"));
            };
            arrivals.remove(place);
        } else {
            arrivals.pop();
        }
        if arrivals.is_empty() {
            open.remove(&(to, number));
        }
        None
    }
}

impl<N: ServesReads> Invariant<N> for FreshReads {
    fn property(&self) -> &'static str {
        "fresh-reads"
    }

    fn observe(&mut self, cluster: Cluster<'_, N>, touched: NodeId) -> Result<(), Violation> {
        if let Some(state) = cluster.node(touched).and_then(N::read_state) {
            self.record(touched, state);
        }
        Ok(())
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    #[inline]
    fn on_input(&mut self, cluster: Cluster<'_, N>, node: NodeId, input: Input<'_, N>) {
        if let Input::Start = input {
            self.open.remove(&node);
        } else if let Input::Message { from, message } = input
            && let Some(ReadStep::Request(number)) = N::read_step(message)
            && let Some(state) = cluster.node(node).and_then(N::read_state)
        {
            self.arrive(node, (from, number), state);
        }
    }

    #[inline]
    fn on_effects(
        &mut self,
        cluster: Cluster<'_, N>,
        node: NodeId,
        effects: &[Effect<N>],
    ) -> Result<(), Violation> {
        if self.open.get(&node).is_none_or(BTreeMap::is_empty) {
            return Ok(());
        }
        let found = sent(effects).find_map(|(to, message)| {
            let step = N::read_step(message)?;
            self.check(node, to, step, cluster.node(node)?.read_state()?.applied)
        });
        found.map_or(Ok(()), |what| Invariant::<N>::violated(self, what))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(committed: u64, leads: Option<u64>) -> ReadState {
        ReadState { committed: Index(committed), applied: Index(committed), leads }
    }

    #[test]
    fn an_answer_must_include_what_was_committed_when_its_read_arrived() {
        let [n1, n2, client] = [0, 1, 2].map(NodeId::from_index);
        let mut invariant = FreshReads::default();
        invariant.arrive(n1, (client, 1), server(3, None));
        invariant.record(n2, server(5, Some(1)));
        invariant.arrive(n1, (client, 2), server(3, None));
        assert_eq!(invariant.check(n1, client, ReadStep::Answer(1), Index(3)), None);
        assert_eq!(
            invariant.check(n1, client, ReadStep::Position(2, Index(4)), Index(5)).unwrap(),
            "n1 answered a read with the log up to 4, but n2 had committed it up to 5 before the \
             read arrived"
        );
    }

    #[test]
    fn a_replaced_leader_may_answer_only_the_copies_from_before_the_election() {
        let [n1, n2, client] = [0, 1, 2].map(NodeId::from_index);
        let (mut invariant, leader) = (FreshReads::default(), server(3, Some(1)));
        invariant.record(n1, leader);
        invariant.arrive(n1, (client, 1), leader);
        invariant.record(n2, server(3, Some(2)));
        invariant.arrive(n1, (client, 1), leader);
        invariant.arrive(n1, (client, 1), leader);
        let mut check = |step| invariant.check(n1, client, step, Index(3));
        assert_eq!(check(ReadStep::Refusal(1)), None);
        assert_eq!(check(ReadStep::Answer(1)), None);
        let violation = check(ReadStep::Answer(1)).unwrap();
        assert!(violation.contains("n2 had become the leader of term 2"), "{violation}");
    }
}
