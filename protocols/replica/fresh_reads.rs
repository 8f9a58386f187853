//! The property `fresh-reads`, for protocols that answer reads without appending them to their log.
//!
//! `linearizability` notices a stale read only if a client has changed the same key at the right
//! moment. This invariant compares the read with the state of all servers at its arrival, so it
//! needs no such write.

use super::Index;
use splitbrain_core::{Cluster, Invariant, Node, NodeId, NodeMap, Violation};
use std::collections::VecDeque;
use std::fmt;

/// The invariant checks at most this many answers of one event: the last ones.
const ANSWERS_MAX: usize = 8;

/// The invariant remembers this many reads for each server, and skips the answers to older ones.
/// It needs a limit, because some reads never get an answer.
const ARRIVALS_MAX: usize = 1024;

/// Identifies a read among those that a server has received since it started.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ReadNumber(u64);

/// Records the reads of a server for [`FreshReads`]. The server itself never uses this state.
#[derive(Clone, Copy, Default)]
pub(crate) struct ReadCounter {
    latest: ReadNumber,
    answers: u64,
    /// A ring of the latest answers. Each has its read, and the position up to which it includes
    /// the log.
    answered: [(ReadNumber, Index); ANSWERS_MAX],
}

// Exploration compares states by their `Debug` text. States that differ only in these numbers
// behave the same, so the text leaves them out.
impl fmt::Debug for ReadNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReadNumber")
    }
}

impl fmt::Debug for ReadCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReadCounter")
    }
}

impl ReadCounter {
    /// Records that a read has arrived.
    pub(crate) fn arrive(&mut self) -> ReadNumber {
        self.latest.0 += 1;
        self.latest
    }

    /// Records that the server has answered this read with the state after the entry at `index`.
    pub(crate) fn answer(&mut self, read: ReadNumber, index: Index) {
        self.answered[self.answers as usize % ANSWERS_MAX] = (read, index);
        self.answers += 1;
    }

    /// Returns the answers after the first `known` ones, if the ring still has them.
    fn answers_after(&self, known: u64) -> impl Iterator<Item = (ReadNumber, Index)> {
        let first = known.max(self.answers.saturating_sub(ANSWERS_MAX as u64));
        (first..self.answers).map(|nth| self.answered[nth as usize % ANSWERS_MAX])
    }

    /// A number that increases with each read and with each answer.
    #[inline]
    pub(crate) fn changes(&self) -> u64 {
        self.latest.0 + self.answers
    }
}

/// The state of a server that [`FreshReads`] needs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ReadState {
    pub(crate) reads: ReadCounter,
    /// The server knows that the log is committed up to here.
    pub(crate) committed: Index,
    /// The term or epoch, if the server leads.
    pub(crate) leads: Option<u64>,
}

/// A type of node whose servers record their reads.
pub(crate) trait CountsReads: Node {
    /// The state of the server, if this node is one.
    fn read_state(&self) -> Option<ReadState>;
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
    /// The reads of each server since it started.
    servers: NodeMap<SeenReads>,
}

#[derive(Clone, Debug, Default)]
struct SeenReads {
    counter: ReadCounter,
    /// In the order of their numbers.
    arrivals: VecDeque<Arrival>,
}

/// The state of the cluster when a read arrived.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    read: ReadNumber,
    committed: (Index, NodeId),
    /// If the server believed that it led: the later leader, with its term.
    successor: Option<(u64, NodeId)>,
}

impl FreshReads {
    /// Checks a server after an event. Returns the description of a violation.
    #[inline]
    fn check(&mut self, id: NodeId, state: Option<ReadState>) -> Option<String> {
        let Some(state) = state else {
            self.servers.remove(&id);
            return None;
        };
        if state.committed > self.committed.0 {
            self.committed = (state.committed, id);
        }
        if let Some(term) = state.leads.filter(|term| *term > self.elected.0) {
            self.elected = (term, id);
        }
        let known = self.servers.get(&id).map_or(0, |seen| seen.counter.changes());
        if known == state.reads.changes() { None } else { self.check_reads(id, &state) }
    }

    fn check_reads(&mut self, id: NodeId, state: &ReadState) -> Option<String> {
        let (now, seen) = (state.reads, self.servers.or_default(id));
        let before = std::mem::replace(&mut seen.counter, now);
        if now.latest > before.latest {
            let is_replaced = state.leads.is_some_and(|term| term < self.elected.0);
            let successor = is_replaced.then_some(self.elected);
            if seen.arrivals.len() == ARRIVALS_MAX {
                seen.arrivals.pop_front();
            }
            seen.arrivals.push_back(Arrival {
                read: now.latest,
                committed: self.committed,
                successor,
            });
        }
        now.answers_after(before.answers)
            .find_map(|(read, index)| seen.check_answer(id, read, index))
    }
}

impl SeenReads {
    fn check_answer(&self, id: NodeId, read: ReadNumber, index: Index) -> Option<String> {
        let arrival = self.arrivals.iter().rfind(|arrival| arrival.read == read)?;
        if let Some((term, successor)) = arrival.successor {
            return Some(format!(
                "{id} answered a read as the leader, but {successor} had become the leader of term \
                 {term} before the read arrived"
            ));
        }
        let (committed, by) = arrival.committed;
        (index < committed).then(|| {
            format!(
                "{id} answered a read with the log up to {index}, but {by} had committed it up to \
                 {committed} before the read arrived"
            )
        })
    }
}

impl<N: CountsReads> Invariant<N> for FreshReads {
    fn property(&self) -> &'static str {
        "fresh-reads"
    }

    fn observe(&mut self, cluster: Cluster<'_, N>, touched: NodeId) -> Result<(), Violation> {
        match self.check(touched, cluster.node(touched).and_then(N::read_state)) {
            Some(what) => Invariant::<N>::violated(self, what),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(committed: u64, leads: Option<u64>) -> ReadState {
        ReadState { reads: ReadCounter::default(), committed: Index(committed), leads }
    }

    #[test]
    fn an_answer_must_include_what_was_committed_when_its_read_arrived() {
        let [n1, n2] = [0, 1].map(NodeId::from_index);
        let (mut invariant, mut follower) = (FreshReads::default(), server(3, None));
        let early = follower.reads.arrive();
        assert_eq!(invariant.check(n1, Some(follower)), None);
        assert_eq!(invariant.check(n2, Some(server(5, Some(1)))), None);
        // The commit counts although its server has crashed.
        assert_eq!(invariant.check(n2, None), None);
        let late = follower.reads.arrive();
        follower.reads.answer(early, Index(3));
        assert_eq!(invariant.check(n1, Some(follower)), None);
        follower.reads.answer(late, Index(4));
        assert_eq!(
            invariant.check(n1, Some(follower)).unwrap(),
            "n1 answered a read with the log up to 4, but n2 had committed it up to 5 before the \
             read arrived"
        );
    }

    #[test]
    fn a_replaced_leader_may_answer_only_the_reads_from_before_the_election() {
        let [n1, n2] = [0, 1].map(NodeId::from_index);
        let (mut invariant, mut leader) = (FreshReads::default(), server(3, Some(1)));
        let early = leader.reads.arrive();
        assert_eq!(invariant.check(n1, Some(leader)), None);
        assert_eq!(invariant.check(n2, Some(server(3, Some(2)))), None);
        let late = leader.reads.arrive();
        leader.reads.answer(early, Index(3));
        assert_eq!(invariant.check(n1, Some(leader)), None);
        leader.leads = None;
        leader.reads.answer(late, Index(3));
        let violation = invariant.check(n1, Some(leader)).unwrap();
        assert!(violation.contains("n2 had become the leader of term 2"), "{violation}");
    }

    #[test]
    fn a_fresh_answer_does_not_hide_a_stale_one_of_the_same_event() {
        let n1 = NodeId::from_index(0);
        let (mut invariant, mut leader) = (FreshReads::default(), server(3, Some(1)));
        for _ in 0..2 * ARRIVALS_MAX {
            leader.reads.arrive();
            assert_eq!(invariant.check(n1, Some(leader)), None);
        }
        assert_eq!(invariant.servers[&NodeId::from_index(0)].arrivals.len(), ARRIVALS_MAX);
        let stale = leader.reads.latest;
        let fresh = leader.reads.arrive();
        leader.reads.answer(stale, Index(2));
        leader.reads.answer(fresh, Index(3));
        let violation = invariant.check(n1, Some(leader)).unwrap();
        assert!(violation.contains("with the log up to 2"), "{violation}");
    }

    #[test]
    fn a_restarted_server_numbers_its_reads_again() {
        let n1 = NodeId::from_index(0);
        let mut invariant = FreshReads::default();
        for (committed, is_fresh) in [(3, true), (2, false)] {
            let mut state = server(committed, None);
            let read = state.reads.arrive();
            state.reads.answer(read, state.committed);
            assert_eq!(invariant.check(n1, Some(state)).is_none(), is_fresh);
            assert_eq!(invariant.check(n1, None), None);
        }
    }
}
