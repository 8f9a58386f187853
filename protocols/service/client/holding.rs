//! The leases of a client: when to renew each, and until when the client may rely on it.
//!
//! The time to live of a lease starts when the client *sends* the request to grant or renew it, not
//! when the answer arrives. When the client's own clock shows that this time is over, the client
//! treats the lease as lost. The client needs no message for this. (In consul #18271, the holder of
//! a lock waited for a message that it had lost the lock.) After a pause, an answer can be handled
//! before the timer that removes the lease. It then extends the lease, which has existed all the time.

use crate::kv::LeaseId;
use splitbrain_core::{SortedMap, Time};
use std::time::Duration;

/// The maximum number of renewal requests per lease whose answers still count. Answers to older
/// requests are ignored, so that the memory does not grow while no server answers.
const UNANSWERED_MAX: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HeldLeases {
    held: SortedMap<LeaseId, HeldLease>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct HeldLease {
    ttl: Duration,
    /// From this time on the client may not rely on the lease.
    assured_until: Time,
    /// The time of the latest request to grant or renew the lease.
    requested_at: Time,
    /// The time of the next renewal request. If all requests are answered, there are three within
    /// the time to live, so that one may be lost.
    renew_at: Time,
    /// The nonces and times of the unanswered renewal requests, the oldest first. Requests that are
    /// older than the time to live are removed, because their answers could not extend the lease.
    unanswered_requests: Vec<(u64, Time)>,
}

impl HeldLeases {
    /// Adds a lease that was granted. `requested_at` is the time of the request.
    pub(super) fn add(&mut self, lease: LeaseId, ttl: Duration, requested_at: Time) {
        let lease_state = HeldLease {
            ttl,
            assured_until: requested_at + ttl,
            requested_at,
            renew_at: requested_at + ttl / 3,
            unanswered_requests: Vec::new(),
        };
        self.held.insert(lease, lease_state);
    }

    /// Returns the time until which the client may rely on a lease, or `None` if it does not hold
    /// the lease.
    pub(super) fn assured_until(&self, lease: LeaseId) -> Option<Time> {
        self.held.get(&lease).map(|held| held.assured_until)
    }

    /// Returns all leases, with the time until which the client may rely on each.
    pub(super) fn iter(&self) -> impl Iterator<Item = (LeaseId, Time)> {
        self.held.iter().map(|(id, held)| (*id, held.assured_until))
    }

    /// Returns the time to live of a lease, and the time of the latest request to grant or renew it.
    pub(super) fn timing(&self, lease: LeaseId) -> Option<(Duration, Time)> {
        self.held.get(&lease).map(|held| (held.ttl, held.requested_at))
    }

    /// Removes a lease. Returns whether the client held it.
    pub(super) fn remove(&mut self, lease: LeaseId) -> bool {
        self.held.remove(&lease).is_some()
    }

    /// Handles the answer to a renewal. The time to live restarts at the time at which the request
    /// with this nonce was sent.
    pub(super) fn extend(&mut self, lease: LeaseId, nonce: u64) {
        let Some(held) = self.held.get_mut(&lease) else {
            return;
        };
        let Some(nth) = held.unanswered_requests.iter().position(|(sent, _)| *sent == nonce) else {
            return;
        };
        let (_, sent_at) = held.unanswered_requests[nth];
        held.assured_until = held.assured_until.max(sent_at + held.ttl);
        held.renew_at = sent_at + held.ttl / 3;
        // Answers to earlier requests would not extend the lease further.
        held.unanswered_requests.drain(..=nth);
    }

    /// Returns whether the request with this nonce is unanswered.
    pub(super) fn awaits(&self, lease: LeaseId, nonce: u64) -> bool {
        let held = self.held.get(&lease);
        held.is_some_and(|held| held.unanswered_requests.iter().any(|(sent, _)| *sent == nonce))
    }

    /// Removes and returns the leases that have expired because no renewal was answered in time.
    pub(super) fn remove_expired(&mut self, now: Time) -> Vec<LeaseId> {
        let expired = self.iter().filter(|(_, assured_until)| *assured_until <= now);
        let expired: Vec<LeaseId> = expired.map(|(id, _)| id).collect();
        for id in &expired {
            self.held.remove(id);
        }
        expired
    }

    /// Returns the next lease whose renewal is due, the nonce for the request, and whether an
    /// earlier request is unanswered. Counts the request as sent.
    pub(super) fn next_renewal(
        &mut self,
        now: Time,
        retry_after: Duration,
        new_nonce: impl FnOnce() -> u64,
    ) -> Option<(LeaseId, u64, bool)> {
        let mut due = self.held.iter_mut();
        let (id, held) = due.find(|(_, held)| held.renew_at <= now)?;
        held.unanswered_requests.retain(|(_, sent_at)| *sent_at + held.ttl > now);
        let unanswered = !held.unanswered_requests.is_empty();
        let nonce = new_nonce();
        if held.unanswered_requests.len() == UNANSWERED_MAX {
            held.unanswered_requests.remove(0);
        }
        held.unanswered_requests.push((nonce, now));
        held.requested_at = now;
        // This must be later than `now`, or the caller would get the same lease again and again.
        held.renew_at = now + retry_after.min(held.ttl / 3).max(Duration::from_nanos(1));
        bug!(RenewsOnce => held.renew_at = now + held.ttl);
        Some((*id, nonce, unanswered))
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.held.values().map(|held| held.renew_at.min(held.assured_until)).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TTL: Duration = Duration::from_secs(3);
    const RETRY: Duration = Duration::from_millis(500);

    fn lease() -> LeaseId {
        LeaseId::new(7).unwrap()
    }

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    /// Sends the next renewal, if one is due. Returns whether an earlier request is unanswered.
    fn renew(held_leases: &mut HeldLeases, now: u64, nonce: u64) -> Option<bool> {
        let next = held_leases.next_renewal(at(now), RETRY, || nonce);
        next.map(|(_, _, unanswered)| unanswered)
    }

    #[test]
    fn the_time_to_live_starts_at_the_request_and_not_at_its_answer() {
        let mut held_leases = HeldLeases::default();
        held_leases.add(lease(), TTL, at(0));
        assert_eq!(held_leases.next_due(), Some(at(1000)));
        assert_eq!(renew(&mut held_leases, 999, 1), None);
        assert_eq!(renew(&mut held_leases, 1000, 1), Some(false));
        assert!(held_leases.awaits(lease(), 1) && !held_leases.awaits(lease(), 2));
        // The time at which the answer arrives does not matter.
        held_leases.extend(lease(), 1);
        assert_eq!(held_leases.assured_until(lease()), Some(at(4000)));
        assert_eq!(held_leases.next_due(), Some(at(2000)));
    }

    #[test]
    fn a_request_is_repeated_and_each_answer_extends_the_lease() {
        let mut held_leases = HeldLeases::default();
        held_leases.add(lease(), TTL, at(0));
        assert_eq!(renew(&mut held_leases, 1000, 1), Some(false));
        assert_eq!(renew(&mut held_leases, 1400, 2), None);
        assert_eq!(renew(&mut held_leases, 1500, 2), Some(true));
        held_leases.extend(lease(), 1);
        assert_eq!(held_leases.assured_until(lease()), Some(at(4000)));
        held_leases.extend(lease(), 2);
        held_leases.extend(lease(), 1);
        assert_eq!(held_leases.assured_until(lease()), Some(at(4500)));
    }

    #[test]
    fn a_client_drops_an_expired_lease_by_its_own_clock() {
        let mut held_leases = HeldLeases::default();
        held_leases.add(lease(), TTL, at(0));
        renew(&mut held_leases, 1000, 1);
        assert!(held_leases.remove_expired(at(2999)).is_empty());
        assert_eq!(held_leases.remove_expired(at(3000)), [lease()]);
        // This answer arrives too late.
        held_leases.extend(lease(), 1);
        assert_eq!(held_leases.assured_until(lease()), None);
        assert_eq!(held_leases.next_due(), None);
        assert!(!held_leases.remove(lease()));
    }
}
