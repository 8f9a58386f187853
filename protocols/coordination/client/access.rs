//! Reads and writes of the resource, with the fencing token of a held lock.

use super::super::message::{Access, AccessReply, Message, Verdict};
use super::super::op::{LockMode, Name, Ret};
use super::super::probes::PROBES;
use super::super::{Peer, Timer};
use super::{Client, NOT_HELD, Recipe, Running, prefix};
use crate::kv::Value;
use splitbrain_core::{Context, OpId, Outcome, probe};
use std::time::Duration;

impl Client {
    /// Writes to the resource, or reads it if `write` is `None`.
    pub(super) fn use_lock(
        &mut self,
        id: OpId,
        lock: Name,
        write: Option<Value>,
        cx: &mut Context<'_, Peer>,
    ) {
        let prefix = prefix("lock", &lock);
        let Some(held) = self.held_locks.get_mut(&prefix) else {
            cx.complete(id, Outcome::Fail(NOT_HELD));
            return;
        };
        let refusal = match (held.how, &write) {
            (LockMode::Exclusive, _) | (LockMode::Shared, None) => None,
            (LockMode::Shared, Some(_)) => Some("readers do not write"),
            // Such a lock has several holders, so a token does not exclude the others.
            (LockMode::Permit(_) | LockMode::Member, _) => Some("who is not alone fences nobody"),
        };
        if let Some(reason) = refusal {
            cx.complete(id, Outcome::Fail(reason));
            return;
        }
        held.accesses += 1;
        let access = Access { lock, token: held.token, nth: held.accesses, write };
        self.running = Some(Running {
            id,
            deadline: cx.now() + Duration::from_millis(self.settings.access_deadline_ms),
            recipe: Recipe::Access(prefix, access),
            request: OpId(u64::MAX),
        });
        self.send_access(false, cx);
    }

    /// Sends the access to the resource if the lock is still valid and the deadline has not passed.
    pub(super) fn send_access(&mut self, is_retry: bool, cx: &mut Context<'_, Peer>) {
        let Some(Running { recipe: Recipe::Access(prefix, access), deadline, .. }) = &self.running
        else {
            return;
        };
        let holds = self.held_locks.get(prefix).is_some_and(|held| held.token == access.token);
        if !holds {
            probe!(cx, "a client did not use a lock that it had lost");
        }
        if !holds || *deadline <= cx.now() {
            // The outcome is unknown, because an earlier attempt may still reach the resource. After
            // the deadline, the client also gives up the lock, because it cannot use the resource.
            let prefix = prefix.clone();
            bug!(KeepsUnusableLock => return self.end(Outcome::Info, cx));
            self.abandon(&prefix, cx);
            self.end(Outcome::Info, cx);
            return;
        }
        if is_retry {
            probe!(cx, "a lock holder repeated its request to the resource");
        }
        cx.send(self.resource, Message::Access(access.clone()));
        let retry_after = Duration::from_millis(self.settings.access_try_ms);
        cx.set_timer(Timer::Access, retry_after.min(deadline.since(cx.now())));
    }

    pub(super) fn on_access_reply(&mut self, reply: AccessReply, cx: &mut Context<'_, Peer>) {
        let Some(Running { recipe: Recipe::Access(prefix, access), .. }) = &self.running else {
            return;
        };
        let AccessReply { lock, token, nth, verdict } = reply;
        if (&lock, token, nth) != (&access.lock, access.token, access.nth) {
            return;
        }
        let ret = match verdict {
            Verdict::Accepted(_) if access.write.is_some() => Ret::Written,
            Verdict::Accepted(value) => Ret::Value(value),
            Verdict::Refused(seen) => {
                let prefix = prefix.clone();
                self.abandon(&prefix, cx);
                Ret::Fenced { seen }
            }
        };
        cx.cancel_timer(Timer::Access);
        self.end(Outcome::Ok(ret), cx);
    }
}
