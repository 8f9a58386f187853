//! The state machine: a key-value store with client sessions. Sessions ensure that each operation
//! takes effect at most once, even if its request is sent several times (dissertation §6.3, Figure
//! 6.1).

use super::{Command, Index, SessionId, reach};
use crate::kv;
use serde::{Deserialize, Serialize};
use splitbrain_core::{Context, Node, NodeId};
use std::collections::BTreeMap;

/// A server's answer to a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The session is open.
    Registered(SessionId),
    /// The result of the operation.
    Done(kv::Ret),
    /// The members are as requested. Contains the index of the log entry with this membership. The
    /// entry may be older than the request.
    Changed(Index),
    /// The requested server already leads, or the former leader has stepped down.
    Transferred,
    /// The session does not exist: it has expired or was never opened. This request had no effect.
    NoSuchSession,
    /// This server does not lead, and did nothing. It names the leader, if known.
    NotLeader(Option<NodeId>),
    /// The server has too many waiting requests, or is transferring leadership. It did nothing.
    Busy,
    /// The leader has refused the request, or has given it up.
    Refused(Refusal),
}

/// Why a membership change or a leadership transfer was refused or given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// No voter would be left, or the requested leader is not a voter.
    NoVoter,
    /// Another change is in progress.
    UnderWay,
    /// The leader is new, and does not yet know what earlier leaders have committed.
    NewLeader,
    /// A server did not catch up in time, or did not win the election. The change or transfer may
    /// still complete.
    TooSlow,
    /// Only members can be promoted.
    NotAMember,
}

impl Refusal {
    /// The reason in words. These texts are part of a run's digest, so they must not change.
    pub fn words(self) -> &'static str {
        match self {
            Refusal::NoVoter => "no voter would be left, or the one who is to lead is none",
            Refusal::UnderWay => "another change is under way",
            Refusal::NewLeader => "the leader has committed nothing yet",
            Refusal::TooSlow => "it took too long",
            Refusal::NotAMember => "the server is not a member",
        }
    }
}

/// The state of a client session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The number of the latest operation performed. Zero if there is none. Operations with lower
    /// numbers are never performed any more.
    sequence: u64,
    /// The result of that operation, for retries. A client has one operation at a time, so earlier
    /// results are not needed.
    ret: Option<kv::Ret>,
    /// The latest entry that used the session. The least recently used session expires first.
    last_used: Index,
}

impl Session {
    /// The number of the latest operation performed. Zero if there is none.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// The result of that operation.
    pub fn ret(&self) -> Option<&kv::Ret> {
        self.ret.as_ref()
    }

    /// The latest entry that used the session.
    pub fn last_used(&self) -> Index {
        self.last_used
    }

    /// The approximate size in a message, in bytes.
    pub(crate) fn size_bytes(&self) -> usize {
        32 + self.ret.as_ref().map_or(0, kv::Ret::size_bytes)
    }
}

/// The state machine: the result of applying the committed log. Servers that have applied the same
/// entries have the same state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Machine {
    store: kv::Store,
    sessions: BTreeMap<SessionId, Session>,
}

impl Machine {
    pub(crate) fn new(store: kv::Store, sessions: BTreeMap<SessionId, Session>) -> Machine {
        Machine { store, sessions }
    }

    /// The key-value store.
    pub fn store(&self) -> &kv::Store {
        &self.store
    }

    /// The sessions that have not expired.
    pub fn sessions(&self) -> &BTreeMap<SessionId, Session> {
        &self.sessions
    }

    pub(crate) fn read(&self, op: &kv::Op) -> Answer {
        Answer::Done(self.store.read(op))
    }

    /// Applies the command at the next position at a server, and counts the probes. Returns the
    /// answer for the client, if it may still wait for one.
    pub(crate) fn execute<N: Node>(
        &mut self,
        index: Index,
        command: &Command,
        cx: &mut Context<'_, N>,
    ) -> Option<Answer> {
        let applied = self.apply(index, command);
        if applied.expired > 0 {
            reach!(cx, "a session expired");
        }
        match &applied.answer {
            Some(_) if applied.is_old => {
                reach!(cx, "a retry was committed, but not executed again");
            }
            None if applied.is_old => {
                reach!(cx, "an operation was committed after its client had given it up");
            }
            Some(Answer::NoSuchSession) => {
                reach!(cx, "an operation of a session that had expired was refused");
            }
            _ => {}
        }
        applied.answer
    }

    pub(crate) fn apply(&mut self, index: Index, command: &Command) -> Applied {
        match command {
            Command::Noop | Command::Members(_) => Applied::new(None),
            Command::Register { sessions_max, .. } => {
                let expired = self.register(index, *sessions_max as usize);
                Applied { expired, ..Applied::new(Some(Answer::Registered(SessionId(index)))) }
            }
            Command::Apply { session, sequence, op } => {
                self.apply_once(index, *session, *sequence, op)
            }
            Command::Own { op } => {
                self.store.apply(op);
                Applied::new(None)
            }
        }
    }

    /// Opens a session. Returns the number of sessions that expired because of it.
    fn register(&mut self, index: Index, sessions_max: usize) -> usize {
        let new = Session { last_used: index, ..Session::default() };
        self.sessions.insert(SessionId(index), new);
        let mut expired = 0;
        while self.sessions.len() > sessions_max {
            let by_use = self.sessions.iter().map(|(id, session)| (session.last_used, *id));
            let Some((_, oldest)) = by_use.min() else {
                break;
            };
            self.sessions.remove(&oldest);
            expired += 1;
        }
        expired
    }

    fn apply_once(
        &mut self,
        index: Index,
        session: SessionId,
        sequence: u64,
        op: &kv::Op,
    ) -> Applied {
        let Some(session) = self.sessions.get_mut(&session) else {
            // The session has expired or was never opened. An earlier request for the same
            // operation may have been performed, so performing this request could apply the
            // operation twice.
            return Applied::new(Some(Answer::NoSuchSession));
        };
        session.last_used = index;
        let is_old = sequence <= session.sequence;
        if sequence < session.sequence {
            // The client gave up this operation before it began a later one. The operation must not
            // take effect any more, and the client does not wait for its result.
            return Applied { is_old, ..Applied::new(None) };
        }
        // If the client has repeated its request, both copies may be committed. Only the first
        // takes effect, and the second gets the same result.
        if sequence > session.sequence || bug!(AppliesRetryTwice) {
            session.ret = Some(self.store.apply(op));
            session.sequence = sequence;
        }
        Applied { is_old, ..Applied::new(session.ret.clone().map(Answer::Done)) }
    }
}

/// The outcome of applying an entry.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Applied {
    /// The answer for the client, if it still waits for one.
    pub(crate) answer: Option<Answer>,
    /// Whether the entry was a repeated or outdated client operation, and so did not change the
    /// store.
    pub(crate) is_old: bool,
    /// The number of sessions that expired.
    pub(crate) expired: usize,
}

impl Applied {
    fn new(answer: Option<Answer>) -> Applied {
        Applied { answer, is_old: false, expired: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn swap(sequence: u64, expected: Option<&str>, value: &str) -> Command {
        Command::Apply {
            session: SessionId(Index(1)),
            sequence,
            op: kv::Op::CompareAndSet {
                key: "x".into(),
                expected: expected.map(Into::into),
                value: value.into(),
            },
        }
    }

    fn register(sessions_max: u32) -> Command {
        Command::Register { nonce: 7, sessions_max }
    }

    #[test]
    fn a_repeated_or_outdated_operation_has_no_effect() {
        let mut machine = Machine::default();
        let swapped = |yes| Some(Answer::Done(kv::Ret::Swapped(yes)));
        let registered = Some(Answer::Registered(SessionId(Index(1))));
        for (index, command, answer) in [
            (1, register(9), registered),
            (2, swap(1, None, "1"), swapped(true)),
            // A retry that was performed again would return `false`.
            (3, swap(1, None, "1"), swapped(true)),
            (4, swap(3, Some("1"), "3"), swapped(true)),
            // The client gave up operation 2 before it began operation 3.
            (5, swap(2, Some("3"), "2"), None),
            (6, Command::Noop, None),
        ] {
            let applied = machine.apply(Index(index), &command);
            assert_eq!(applied.is_old, index == 3 || index == 5);
            assert_eq!(applied.answer, answer, "{index}");
        }
        assert_eq!(machine.store().get("x").map(AsRef::as_ref), Some("3"));
    }

    #[test]
    fn an_operation_without_a_session_has_no_effect() {
        let mut machine = Machine::default();
        let applied = machine.apply(Index(2), &swap(1, None, "1"));
        assert_eq!(applied.answer, Some(Answer::NoSuchSession));
        assert_eq!(machine, Machine::default());
    }

    #[test]
    fn the_least_recently_used_session_expires() {
        let mut machine = Machine::default();
        for index in 1..=2 {
            assert_eq!(machine.apply(Index(index), &register(2)).expired, 0);
        }
        machine.apply(Index(3), &swap(1, None, "1"));
        assert_eq!(machine.apply(Index(4), &register(2)).expired, 1);
        let left: Vec<u64> = machine.sessions().keys().map(|id| id.0.0).collect();
        assert_eq!(left, [1, 4]);
        // The limit is lower than for the earlier entries.
        assert_eq!(machine.apply(Index(5), &register(1)).expired, 2);
        let applied = machine.apply(Index(6), &swap(1, None, "2"));
        assert_eq!(applied.answer, Some(Answer::NoSuchSession));
    }
}
