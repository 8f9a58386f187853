//! The future events of a machine, ordered by time and then by sequence number.

use super::Machine;
use super::calls::alarms::AlarmId;
use super::net::stack::SocketId;
use super::net::wires::Flight;
use super::objects::ObjectId;
use super::process::ThreadId;
use super::threads::{spins, stalls};
use splitbrain::{NodeId, Time};
use std::collections::BTreeMap;

#[derive(Clone)]
pub(super) enum Timer {
    /// The deadline of a waiting thread.
    Thread(ThreadId),
    /// The end of a stall.
    Stall(NodeId, ThreadId),
    /// The verdict on a thread that has run for too long.
    Runaway(ThreadId),
    Alarm(AlarmId),
    /// An object with `O_ASYNC` sends `SIGIO`.
    Readiness(ObjectId, i32),
    /// A busy or slow host can run again.
    HostIsFree,
    /// The alarm of an included client.
    Wake(NodeId),
    Arrival(Box<Flight>),
    /// A connection repeats, probes or gives up.
    Socket(NodeId, SocketId),
    /// A socket of a built-in server needs attention.
    Serve(ObjectId),
}

pub(super) type TimerKey = (Time, u64);

#[derive(Clone, Default)]
pub(super) struct Timers {
    queue: BTreeMap<TimerKey, Timer>,
    sequence: u64,
}

impl Timers {
    pub(super) fn set(&mut self, at: Time, timer: Timer) -> TimerKey {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), timer);
        (at, self.sequence)
    }

    pub(super) fn cancel(&mut self, key: Option<TimerKey>) {
        if let Some(key) = key {
            self.queue.remove(&key);
        }
    }

    pub(super) fn next_at(&self) -> Option<Time> {
        self.queue.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes and returns the packets in flight that match.
    pub(super) fn take_flights(&mut self, matches: impl Fn(&Flight) -> bool) -> Vec<Flight> {
        let is_taken = |_: &TimerKey, timer: &mut Timer| matches!(timer, Timer::Arrival(flight) if matches(flight));
        let flight =
            |(_, timer)| if let Timer::Arrival(flight) = timer { Some(*flight) } else { None };
        self.queue.extract_if(.., is_taken).filter_map(flight).collect()
    }
}

impl Machine {
    /// Handles all timers that are due. No program runs meanwhile.
    pub(super) fn fire_timers(&mut self) {
        while let Some(entry) = self.timers.queue.first_entry()
            && entry.key().0 <= self.now
        {
            match entry.remove() {
                Timer::Thread(thread) => self.wake(thread),
                Timer::Stall(host, thread) => stalls::release(self, host, thread),
                Timer::Runaway(thread) => spins::judge(self, thread, false),
                Timer::Alarm(alarm) => self.ring(alarm),
                Timer::Readiness(object, signal) => self.signal_readiness(object, signal),
                Timer::HostIsFree => {}
                Timer::Wake(host) => self.wake_client(host),
                Timer::Arrival(flight) => self.arrive(*flight),
                Timer::Socket(host, id) => self.with_stack(host, |stack| stack.on_timer(id)),
                Timer::Serve(socket) => self.serve(socket),
            }
        }
    }
}
