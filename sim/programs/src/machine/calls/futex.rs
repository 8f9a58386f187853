//! `futex`, on which all locks and condition variables of threads are built.

use super::time::Unit;
use super::{Answer, Call, Flags, OnSignal, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::host::clock::Deadline;
use crate::machine::process::ThreadId;
use crate::machine::trace::sys;
use crate::machine::trace::tracee::{Errno, Memory, SysResult};
use crate::machine::trace::vdso::board::{self, Board, Waiters};
use crate::quirks::Quirk;
use splitbrain::NodeId;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FutexKey {
    /// The number of a process, and an address in it.
    Private(u32, u64),
    /// Processes can map shared memory at different addresses, but the offset in the page is the
    /// same. A wake with this key wakes all its waiters. That is legal: they check their word again.
    Shared(u64),
}

impl FutexKey {
    pub(crate) fn shared(address: u64) -> FutexKey {
        FutexKey::Shared(address % 0x1000)
    }
}

/// The waiters of each futex of a host, in order, each with its bit set.
#[derive(Clone, Default)]
pub(crate) struct Futexes {
    waiters: BTreeMap<FutexKey, VecDeque<(ThreadId, u32)>>,
    /// For each bucket of the board, the number of its waiters and the XOR of their keys.
    buckets: Vec<(u32, u64)>,
    /// The buckets that the board does not show yet.
    changed: BTreeSet<usize>,
}

/// The part of the keys on the board that stands for a process. Late processes of a run have none.
pub(super) fn tag(process: u32) -> Option<u64> {
    let number = u16::try_from(process).ok()?.checked_add(1)?;
    Some(u64::from(number) << board::ADDRESS_BITS)
}

impl Futexes {
    fn add(&mut self, key: FutexKey, thread: ThreadId, bits: u32) {
        self.waiters.entry(key).or_default().push_back((thread, bits));
        self.count(key, 1);
    }

    pub(crate) fn remove(&mut self, key: FutexKey, thread: ThreadId) {
        self.take(key, usize::MAX, |(waiter, _)| waiter == thread);
    }

    /// Removes and returns the first waiters that match.
    fn take(
        &mut self,
        key: FutexKey,
        limit: usize,
        matches: impl Fn((ThreadId, u32)) -> bool,
    ) -> Vec<ThreadId> {
        let mut taken = Vec::new();
        let Entry::Occupied(mut waiters) = self.waiters.entry(key) else { return taken };
        waiters.get_mut().retain(|&waiter| {
            let is_taken = taken.len() < limit && matches(waiter);
            taken.extend(is_taken.then_some(waiter.0));
            !is_taken
        });
        if waiters.get().is_empty() {
            waiters.remove();
        }
        for _ in &taken {
            self.count(key, -1);
        }
        taken
    }

    fn count(&mut self, key: FutexKey, change: i32) {
        // The board answers no wake of other futexes.
        if let FutexKey::Private(process, address) = key
            && let Some(tag) = tag(process).filter(|_| address >> board::ADDRESS_BITS == 0)
        {
            let bucket = board::bucket(tag | address);
            self.buckets.resize(board::BUCKETS, (0, 0));
            let (count, keys) = &mut self.buckets[bucket];
            (*count, *keys) = (count.wrapping_add_signed(change), *keys ^ (tag | address));
            self.changed.insert(bucket);
        }
    }

    pub(super) fn publish(&mut self, board: Board<'_>) {
        while let Some(bucket) = self.changed.pop_last() {
            let waiters = match self.buckets[bucket] {
                (0, _) => Waiters::None,
                (1, key) => Waiters::One(key),
                _ => Waiters::Several,
            };
            board.set_waiters(bucket, waiters);
        }
    }
}

const ANY_BITS: u32 = u32::MAX;

// The parts of the word of a lock with priority inheritance, or of a robust one.
const WAITERS: i32 = libc::FUTEX_WAITERS as i32;
const OWNER_DIED: i32 = libc::FUTEX_OWNER_DIED as i32;
const OWNER: i32 = libc::FUTEX_TID_MASK as i32;

/// `ROBUST_LIST_LIMIT` of linux/futex.h. A damaged list can be a ring.
const ROBUST_LOCKS_MAX: usize = 2048;

impl Machine {
    pub(super) fn futex(
        &mut self,
        call: &Call,
        address: u64,
        operation: Flags,
        value: u32,
    ) -> Answer {
        let [_, _, _, timeout, second_address, third_value] = call.arguments;
        let (second_value, third_value) = (timeout as u32, third_value as u32);
        let key = |address| {
            let private = FutexKey::Private(call.process.number(), address);
            if operation.has(libc::FUTEX_PRIVATE_FLAG) {
                private
            } else {
                FutexKey::shared(address)
            }
        };
        let absolute = |is_wall| {
            let ns = Unit::Nanoseconds.read(call.memory, timeout)?;
            SysResult::Ok(ns.map(|ns| Deadline { is_wall, ns }))
        };
        let (host, is_wall) = (call.host, operation.has(libc::FUTEX_CLOCK_REALTIME));
        let command = operation.0 & 0x7f;
        let woken = match command {
            _ if !address.is_multiple_of(4) => return fail(libc::EINVAL),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third_value == 0 => {
                return fail(libc::EINVAL);
            }
            libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {
                if self.progress(call).result.is_some() {
                    return SUCCESS;
                }
                let mut deadline = None;
                if self.progress(call).futex.is_none() {
                    if call.memory.int(address)? != value as i32 {
                        return fail(libc::EAGAIN);
                    }
                    // futex(2) allows this: an earlier user of the word may wake it late.
                    if self.quirks.strikes(Quirk::SpuriousWakeups) {
                        return SUCCESS;
                    }
                    let bits = if command == libc::FUTEX_WAIT {
                        let ns = Unit::Nanoseconds.read(call.memory, timeout)?;
                        deadline = ns.map(|ns| self.hosts[host.index()].clock.after(ns));
                        ANY_BITS
                    } else {
                        deadline = absolute(is_wall)?;
                        third_value
                    };
                    self.join_waiters(call, key(address), bits);
                }
                if self.has_passed(call, deadline) {
                    return fail(libc::ETIMEDOUT);
                }
                return Ok(Reply::Wait(if timeout == 0 {
                    OnSignal::MayRestart
                } else {
                    OnSignal::Fails
                }));
            }
            libc::FUTEX_WAKE => self.futex_wake(host, key(address), value, ANY_BITS),
            libc::FUTEX_WAKE_BITSET => self.futex_wake(host, key(address), value, third_value),
            libc::FUTEX_CMP_REQUEUE if call.memory.int(address)? != third_value as i32 => {
                return fail(libc::EAGAIN);
            }
            // Moving waiters to another futex only saves time, so they are woken instead.
            libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
                self.futex_wake(host, key(address), value.saturating_add(second_value), ANY_BITS)
            }
            libc::FUTEX_WAKE_OP => {
                let old = call.memory.int(second_address)?;
                call.memory.set_int(second_address, apply(third_value, old))?;
                let mut woken = self.futex_wake(host, key(address), value, ANY_BITS);
                if compare(third_value, old) {
                    woken += self.futex_wake(host, key(second_address), second_value, ANY_BITS);
                }
                woken
            }
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 => {
                let deadline = absolute(is_wall || command == libc::FUTEX_LOCK_PI)?;
                return self.lock(call, address, key(address), deadline);
            }
            libc::FUTEX_TRYLOCK_PI => {
                return if try_lock(call, address)? { SUCCESS } else { fail(libc::EAGAIN) };
            }
            libc::FUTEX_UNLOCK_PI if call.memory.int(address)? & OWNER != call.tid => {
                return fail(libc::EPERM);
            }
            libc::FUTEX_UNLOCK_PI => {
                call.memory.set_int(address, 0)?;
                self.futex_wake(host, key(address), u32::MAX, ANY_BITS);
                0
            }
            libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_CMP_REQUEUE_PI => {
                return self.not_simulated(call, "FUTEX_WAIT_REQUEUE_PI");
            }
            _ => return fail(libc::ENOSYS),
        };
        Ok(Reply::Value(woken))
    }

    fn join_waiters(&mut self, call: &Call, key: FutexKey, bits: u32) {
        self.hosts[call.host.index()].futexes.add(key, call.thread, bits);
        self.progress(call).futex = Some(key);
    }

    /// Takes a lock with priority inheritance. All threads have the same priority here.
    fn lock(
        &mut self,
        call: &Call,
        address: u64,
        key: FutexKey,
        deadline: Option<Deadline>,
    ) -> Answer {
        if try_lock(call, address)? {
            return SUCCESS;
        }
        if self.has_passed(call, deadline) {
            return fail(libc::ETIMEDOUT);
        }
        // With this bit, the owner calls the kernel to unlock.
        call.memory.set_int(address, call.memory.int(address)? | WAITERS)?;
        self.hosts[call.host.index()].futexes.remove(key, call.thread);
        self.join_waiters(call, key, ANY_BITS);
        Ok(Reply::Wait(OnSignal::KeepsWaiting))
    }

    /// Marks the robust locks of a thread that is about to end, so that the next owner gets
    /// `EOWNERDEAD`. The real kernel does not recognise them, because they contain the virtual ID.
    pub(crate) fn abandon_robust_locks(&mut self, id: ThreadId) {
        let thread = &self.threads[id];
        if thread.tracee.ended.is_some() {
            return;
        }
        let (memory, tid, host) = (thread.tracee.memory(), thread.tid, thread.host);
        let (process, head) = (thread.process.number(), sys::robust_list(thread.tracee.id));
        for address in head.map(|head| robust_locks(memory, head)).unwrap_or_default() {
            if let Ok(word) = memory.int(address)
                && word & OWNER == tid
            {
                let _ = memory.set_int(address, word & WAITERS | OWNER_DIED);
                for key in [FutexKey::shared(address), FutexKey::Private(process, address)] {
                    self.futex_wake(host, key, u32::MAX, ANY_BITS);
                }
            }
        }
    }

    /// Returns the number of woken threads.
    pub(super) fn futex_wake(&mut self, host: NodeId, key: FutexKey, count: u32, bits: u32) -> i64 {
        let count = count as usize;
        let limit = if matches!(key, FutexKey::Shared(_)) { usize::MAX } else { count.max(1) };
        let woken = self.hosts[host.index()].futexes.take(key, limit, |(_, own)| own & bits != 0);
        for &thread in &woken {
            self.wake_with(thread, 0);
        }
        woken.len().min(count) as i64
    }
}

/// Returns whether the caller has got a lock with priority inheritance.
fn try_lock(call: &Call, address: u64) -> SysResult<bool> {
    let word = call.memory.int(address)?;
    match word & OWNER {
        0 => call.memory.set_int(address, word & OWNER_DIED | WAITERS | call.tid).map(|()| true),
        owner if owner == call.tid => Err(Errno(libc::EDEADLK)),
        _ => Ok(false),
    }
}

/// Returns the addresses of the words in a list of `get_robust_list`.
fn robust_locks(memory: Memory, head: u64) -> Vec<u64> {
    let Ok([first, offset, pending]) = memory.words(head) else { return Vec::new() };
    // The lowest bit of a pointer means priority inheritance.
    let next = |entry: &u64| memory.words(*entry).ok().map(|[next]| next & !1);
    let listed = std::iter::successors(Some(first & !1), next).take_while(|&entry| entry != head);
    let entries = listed.take(ROBUST_LOCKS_MAX).chain((pending != 0).then_some(pending & !1));
    entries.map(|entry| entry.wrapping_add(offset)).collect()
}

/// Applies the comparison that `FUTEX_WAKE_OP` encodes.
fn compare(encoded: u32, old: i32) -> bool {
    let order = old.cmp(&((encoded << 20) as i32 >> 20));
    match encoded >> 24 & 15 {
        0 => order.is_eq(),
        1 => order.is_ne(),
        2 => order.is_lt(),
        3 => order.is_le(),
        4 => order.is_gt(),
        _ => order.is_ge(),
    }
}

/// Applies the operation that `FUTEX_WAKE_OP` encodes.
fn apply(encoded: u32, old: i32) -> i32 {
    let (operation, argument) = (encoded >> 28, (encoded << 8) as i32 >> 20);
    let argument = if operation & 8 == 0 { argument } else { 1 << (argument & 31) };
    match operation & 7 {
        0 => argument,
        1 => old.wrapping_add(argument),
        2 => old | argument,
        3 => old & !argument,
        _ => old ^ argument,
    }
}
