//! The resource that locks protect: one register per lock, which checks fencing tokens.
//!
//! A lock with a lease cannot stop two clients from acting as its holder at the same time: one of
//! them may be paused, or its message may be delayed. The resource can stop the earlier holder. It
//! stores the greatest token that it has seen, and refuses writes with a smaller one (M. Kleppmann,
//! *How to do distributed locking*, 2016; sequencers in M. Burrows, *The Chubby lock service*, OSDI
//! 2006, section 2.4). It refuses reads only after a write with a greater token, because several
//! readers can share a lock. The resource writes a token to disk before it replies, so that a crash
//! does not make it forget the token.

use super::message::{Access, AccessReply, Message, Verdict};
use super::op::Name;
use super::probes::PROBES;
use super::{Peer, Record};
use crate::kv::{Revision, Value};
use splitbrain_core::{Context, Damage, Journal, NodeId, SyncId, probe};
use std::collections::{BTreeMap, VecDeque};

/// The resource compacts its journal when it has more records than this, and more than two for each
/// register.
const RECORDS_MAX: usize = 200;

/// The register that one lock protects, with the tokens of its users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FencedRegister {
    /// The greatest accepted token.
    pub seen: Revision,
    /// The token of the latest write, and the write's number among the accesses with that token.
    pub written: (Revision, u64),
    /// The current value.
    pub value: Option<Value>,
}

impl FencedRegister {
    pub(super) fn check_and_apply(&mut self, access: &Access) -> Verdict {
        let Access { token, nth, write, .. } = access;
        match write {
            Some(_) if bug!(IgnoresTokens) && *token < self.written.0 => {
                (self.written, self.value) = ((*token, *nth), write.clone());
            }
            Some(_) if bug!(AcceptsLateWrite) && *token < self.written.0 => {
                self.value.clone_from(write);
            }
            // Either a late write of an earlier holder, or a copy of an accepted write. (A holder
            // starts its next write after the reply to the last one.)
            Some(_) if (*token, *nth) <= self.written => {
                if *token < self.written.0 {
                    return Verdict::Refused(self.seen);
                }
                return Verdict::Accepted(None);
            }
            // A newer holder has already read the register. This write would change the value that
            // the newer holder relies on.
            Some(_) if *token < self.seen && !bug!(IgnoresTokens) => {
                return Verdict::Refused(self.seen);
            }
            Some(value) => {
                (self.written, self.value) = ((*token, *nth), Some(value.clone()));
            }
            // Readers share a lock, so a read is refused only after a write with a newer token.
            None if *token < self.written.0 && !bug!(IgnoresTokens) => {
                return Verdict::Refused(self.seen);
            }
            None => {}
        }
        self.seen = self.seen.max(*token);
        Verdict::Accepted(self.value.clone())
    }

    /// Applies an access without checking the token's age. Only retries are ignored.
    fn apply_unfenced(&mut self, access: &Access) -> Verdict {
        let Access { token, nth, write, .. } = access;
        if let Some(value) = write {
            if *token == self.written.0 && *nth <= self.written.1 {
                return Verdict::Accepted(None);
            }
            (self.written, self.value) = ((*token, *nth), Some(value.clone()));
        }
        self.seen = self.seen.max(*token);
        Verdict::Accepted(self.value.clone())
    }
}

/// An accepted access whose record is durable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfirmedAccess {
    /// The lock's name.
    pub lock: Name,
    /// The client's token.
    pub token: Revision,
    /// The number of this access among all accesses with this token.
    pub nth: u64,
    /// Whether the access was a write.
    pub is_write: bool,
}

/// The node that stores the registers.
#[derive(Clone, Debug)]
pub struct Resource {
    /// Whether the resource checks tokens.
    fenced: bool,
    registers: BTreeMap<Name, FencedRegister>,
    /// Number of records in the journal.
    records: usize,
    /// The accepted accesses whose records are not durable yet, each with the sync that makes its
    /// record durable.
    pending: VecDeque<(SyncId, ConfirmedAccess)>,
    /// The accesses that the latest event confirmed.
    confirmed: Vec<ConfirmedAccess>,
    /// The number of accesses that this incarnation has confirmed.
    confirmed_count: u64,
}

impl Resource {
    /// The register of each lock.
    pub fn registers(&self) -> &BTreeMap<Name, FencedRegister> {
        &self.registers
    }

    /// Returns how many accesses this incarnation has confirmed, and the accesses that the latest
    /// event confirmed.
    pub fn confirmed(&self) -> (u64, &[ConfirmedAccess]) {
        (self.confirmed_count, &self.confirmed)
    }

    pub(super) fn start(
        fenced: bool,
        journal: Journal<Record>,
        cx: &mut Context<'_, Peer>,
    ) -> Resource {
        let mut resource = Resource {
            fenced,
            registers: BTreeMap::new(),
            records: journal.len(),
            pending: VecDeque::new(),
            confirmed: Vec::new(),
            confirmed_count: 0,
        };
        for record in journal {
            match record {
                Ok(Record::Mark(lock, register)) => {
                    resource.registers.insert(lock, register);
                }
                Ok(Record::Raft(_)) => unreachable!("the resource writes only registers"),
                // The resource had not replied yet, so no client depends on this record.
                Err(Damage::Torn) => {}
                Err(Damage::Corrupt) => {
                    // The record may contain the greatest token, so the resource must not continue.
                    cx.halt("a register in the resource's journal is corrupt");
                    return resource;
                }
            }
        }
        resource
    }

    pub(super) fn on_access(&mut self, from: NodeId, access: &Access, cx: &mut Context<'_, Peer>) {
        self.confirmed.clear();
        let register = self.registers.entry(access.lock.clone()).or_default();
        let before = (register.seen, register.written);
        let verdict = if self.fenced {
            register.check_and_apply(access)
        } else {
            register.apply_unfenced(access)
        };
        if let Verdict::Refused(seen) = verdict {
            probe!(cx, "a resource refused an old token");
            cx.note(format_args!(
                "refuses token {} from {from}: it has seen token {seen}",
                access.token
            ));
        }
        if (register.seen, register.written) != before {
            let record = Record::Mark(access.lock.clone(), register.clone());
            self.write(record, cx);
            let confirmed = ConfirmedAccess {
                lock: access.lock.clone(),
                token: access.token,
                nth: access.nth,
                is_write: access.write.is_some(),
            };
            self.pending.push_back((cx.sync(), confirmed));
        }
        let reply = AccessReply {
            lock: access.lock.clone(),
            token: access.token,
            nth: access.nth,
            verdict,
        };
        // If a sync is pending, the reply is sent after the sync.
        cx.send(from, Message::AccessReply(reply));
    }

    fn write(&mut self, record: Record, cx: &mut Context<'_, Peer>) {
        self.records += 1;
        if self.records <= RECORDS_MAX.max(2 * self.registers.len()) {
            cx.append(record);
            return;
        }
        let registers = self.registers.iter();
        let records =
            registers.map(|(lock, register)| Record::Mark(lock.clone(), register.clone()));
        let records: Vec<Record> = records.collect();
        self.records = records.len();
        cx.compact(records);
    }

    pub(super) fn on_synced(&mut self, sync: SyncId) {
        self.confirmed.clear();
        while self.pending.front().is_some_and(|(pending, _)| *pending <= sync) {
            let confirmed = self.pending.pop_front();
            self.confirmed.extend(confirmed.map(|(_, confirmed)| confirmed));
        }
        self.confirmed_count += self.confirmed.len() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(token: u64, nth: u64, value: &str) -> Access {
        Access { write: Some(value.into()), ..read(token, nth) }
    }

    fn read(token: u64, nth: u64) -> Access {
        Access { lock: "l1".into(), token: Revision(token), nth, write: None }
    }

    fn accepted(value: &str) -> Verdict {
        Verdict::Accepted(Some(value.into()))
    }

    #[test]
    fn older_tokens_are_refused() {
        let mut register = FencedRegister::default();
        assert_eq!(register.check_and_apply(&write(5, 1, "a")), accepted("a"));
        assert_eq!(register.check_and_apply(&write(7, 1, "b")), accepted("b"));
        let refused = Verdict::Refused(Revision(7));
        assert_eq!(register.check_and_apply(&write(5, 2, "c")), refused);
        assert_eq!(register.check_and_apply(&read(5, 3)), refused);
        assert_eq!(register.check_and_apply(&read(7, 2)), accepted("b"));
    }

    #[test]
    fn delayed_write_does_not_overwrite_a_later_one_with_the_same_token() {
        let mut register = FencedRegister::default();
        register.check_and_apply(&write(5, 1, "a"));
        register.check_and_apply(&write(5, 2, "b"));
        assert_eq!(register.check_and_apply(&write(5, 1, "a")), Verdict::Accepted(None));
        assert_eq!(register.check_and_apply(&read(5, 3)), accepted("b"));
    }

    #[test]
    fn readers_fence_earlier_writers_but_not_each_other() {
        let mut register = FencedRegister::default();
        register.check_and_apply(&write(5, 1, "a"));
        assert_eq!(register.check_and_apply(&read(9, 1)), accepted("a"));
        assert_eq!(register.check_and_apply(&read(8, 1)), accepted("a"));
        let late = register.check_and_apply(&write(5, 2, "b"));
        assert_eq!(late, Verdict::Refused(Revision(9)));
        assert_eq!(register.check_and_apply(&read(9, 2)), accepted("a"));
    }
}
