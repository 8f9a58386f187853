//! The states of the tree after each transaction.

use super::model::Model;
use super::server;
use super::transcript::{Step, is_read};
use crate::zab::znodes::{Action, Answer, Change, SessionId, WatchEvent};
use crate::zab::{Peer, Server, Txn, Zxid};
use splitbrain_core::{Cluster, NodeId, SortedMap};
use std::collections::VecDeque;
use std::sync::Arc;

/// Number of states that are kept. Clients that are further behind are not checked.
const STATES_MAX: usize = 300;

/// A change of the tree that was delivered.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) zxid: Zxid,
    pub(super) session: SessionId,
    /// The number of the request in its session.
    pub(super) number: u64,
    pub(super) change: Change,
}

/// Whether a transaction changes znodes at the request of a client.
pub(super) fn changes_znodes(change: &Change) -> bool {
    !matches!(change, Change::Connect(_) | Change::Close | Change::Nothing | Change::Refused(_))
}

/// Reads the changes that any server has delivered, each once.
#[derive(Clone, Debug, Default)]
pub(super) struct Deliveries {
    last: Zxid,
}

impl Deliveries {
    /// Whether this server has delivered transactions that were not read yet.
    #[inline]
    pub(super) fn has_new(&self, server: &Server) -> bool {
        server.delivered() > self.last
    }

    /// Returns the changes that this server is the first to deliver. `None` if the server has
    /// already compacted some of them.
    pub(super) fn read(&mut self, server: &Server) -> Option<Vec<Delivery>> {
        if !self.has_new(server) {
            return Some(Vec::new());
        }
        let (read, delivered) = (self.last, server.delivered());
        self.last = delivered;
        let new = server.history().after(read).take_while(|(zxid, _)| *zxid <= delivered);
        let change = |(zxid, txn): (Zxid, &Arc<Txn>)| match &**txn {
            Txn::Znodes { session, number, change } => {
                let (session, number, change) = (*session, *number, change.clone());
                Some(Delivery { zxid, session, number, change })
            }
            Txn::Store(_) => None,
        };
        (read >= server.history().base()).then(|| new.filter_map(change).collect())
    }
}

/// The tree after each of the latest transactions that any server has delivered. It results from the
/// calls that the clients have made, not from the changes that the leader has derived from them.
#[derive(Clone, Debug)]
pub(super) struct Reference {
    deliveries: Deliveries,
    /// The calls without a transaction, and the servers to which they were sent.
    calls: SortedMap<(SessionId, u64), (NodeId, Action)>,
    /// The transaction of each request to connect, by its session and number.
    connects: SortedMap<(SessionId, u64), Zxid>,
    states: VecDeque<State>,
}

/// A transaction and its result.
#[derive(Clone, Debug, Default)]
struct State {
    zxid: Zxid,
    tree: Model,
    /// The answer to its call.
    answer: Option<Answer>,
    is_multi: bool,
}

impl Default for Reference {
    fn default() -> Reference {
        Reference {
            deliveries: Deliveries::default(),
            calls: SortedMap::new(),
            connects: SortedMap::new(),
            states: [State::default()].into(),
        }
    }
}

impl Reference {
    /// Reads the new calls of a client, or the transactions that a server is the first to deliver.
    pub(super) fn read(
        &mut self,
        cluster: &Cluster<'_, Peer>,
        touched: NodeId,
        steps: &[(SessionId, Step)],
    ) {
        for (session, step) in steps {
            if let Step::Call { number, action, server } = step
                && !is_read(action)
            {
                self.calls.insert((*session, *number), (*server, action.clone()));
            }
        }
        if let Some(server) = server(cluster, touched).filter(|it| self.deliveries.has_new(it)) {
            self.deliver(server);
        }
    }

    fn deliver(&mut self, server: &Server) {
        let deliveries = self.deliveries.read(server);
        let is_complete = deliveries.is_some();
        for Delivery { zxid, session, number, change } in deliveries.unwrap_or_default() {
            let mut tree = self.states[self.states.len() - 1].tree.next();
            let (mut answer, mut is_multi) = (None, false);
            match change {
                Change::Connect(server) => {
                    self.connects.insert((session, number), zxid);
                    tree.connect(session, server);
                }
                Change::Close => tree.close(zxid, session),
                _ => {
                    if let Some((server, call)) = self.calls.remove(&(session, number)) {
                        let created = match change.answer() {
                            Answer::Created(path) => vec![path],
                            Answer::Children(paths) => paths,
                            _ => Vec::new(),
                        };
                        answer = Some(tree.call(zxid, session, server, &call, &created));
                        is_multi = matches!(call, Action::Multi(_));
                    } else if changes_znodes(&change) {
                        // The call is older than this reference.
                        return self.copy(server);
                    }
                }
            }
            self.states.push_back(State { zxid, tree, answer, is_multi });
        }
        if !is_complete {
            self.copy(server);
        }
        let surplus = self.states.len().saturating_sub(STATES_MAX);
        self.states.drain(..surplus);
    }

    /// Continues with the state of this server, because the latest transactions are not known.
    fn copy(&mut self, server: &Server) {
        let (zxid, tree) = (server.delivered(), Model::copy_of(server.tree()));
        self.states = [State { zxid, tree, ..State::default() }].into();
    }

    /// The state after all transactions up to this one. `None` if the state is too old to be kept.
    /// It is also unknown if only one server has delivered the transaction, and this server crashed
    /// in the same event in which it answered a client.
    pub(super) fn at(&self, zxid: Zxid) -> Option<&Model> {
        let next = self.states.partition_point(|state| state.zxid <= zxid);
        let state = self.states.get(next.checked_sub(1)?)?;
        (zxid <= self.deliveries.last).then_some(&state.tree)
    }

    /// The known transactions after `after`, up to `through`.
    fn between(&self, after: Zxid, through: Zxid) -> impl DoubleEndedIterator<Item = &State> {
        let next = |zxid| self.states.partition_point(|state| state.zxid <= zxid);
        self.states.range(next(after)..next(after.max(through)))
    }

    /// The changes of znodes after `after`, up to `through`. `None` if some are not known.
    pub(super) fn events(
        &self,
        after: Zxid,
        through: Zxid,
    ) -> Option<impl Iterator<Item = &WatchEvent>> {
        self.at(after).and(self.at(through))?;
        Some(self.between(after, through).flat_map(|state| state.tree.events()))
    }

    /// The last `multi` after `after`, up to `through`, and the right answer to it.
    pub(super) fn last_multi(&self, after: Zxid, through: Zxid) -> Option<(Zxid, &Answer)> {
        let state = self.between(after, through).rfind(|state| state.is_multi)?;
        Some((state.zxid, state.answer.as_ref()?))
    }

    /// The transaction of a request to connect, if it is known.
    pub(super) fn connected(&self, session: SessionId, number: u64) -> Option<Zxid> {
        self.connects.get(&(session, number)).copied()
    }

    /// The right answer to the call with this transaction, if it is known.
    pub(super) fn answer(&self, zxid: Zxid) -> Option<&Answer> {
        let place = self.states.binary_search_by_key(&zxid, |state| state.zxid).ok()?;
        self.states[place].answer.as_ref()
    }
}
