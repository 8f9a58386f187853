//! What a connection does when time passes: it repeats, probes, and gives up. The times are the
//! defaults of Linux, from tcp(7) and ip-sysctl.rst.

use super::segment::Body;
use super::settings::Delay;
use super::{Connection, Reader, State};
use splitbrain::Time;
use std::time::Duration;

const SYN_TIMEOUT: Duration = Duration::from_secs(1);
const TIMEOUT_MIN: Duration = Duration::from_millis(200);
const TIMEOUT_MAX: Duration = Duration::from_mins(2);
/// The time of 15 retransmissions.
const GIVE_UP_AFTER: Duration = Duration::from_secs(924);
/// The time of 8 retransmissions, for a socket that was closed.
const ORPHAN_GIVES_UP_AFTER: Duration = Duration::from_secs(102);
const CORK_TIME: Duration = Duration::from_millis(200);
pub(super) const TIME_WAIT: Duration = Duration::from_mins(1);

/// The estimator of RFC 6298.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RoundTrip {
    pub(super) mean: Duration,
    pub(super) deviation: Duration,
    measured_at: Option<Time>,
}

impl RoundTrip {
    /// Takes one sample in each round trip.
    pub(super) fn measure(&mut self, sent_at: Time, now: Time) {
        // Linux recovers from most losses without its timeout, and this model does not. So one
        // outlier must not make the timeout long.
        let sample = now.since(sent_at).min(self.timeout() * 2);
        match self.measured_at {
            None => (self.mean, self.deviation) = (sample, sample / 2),
            Some(at) if sent_at < at => return,
            Some(_) => {
                self.deviation = (self.deviation * 3 + self.mean.abs_diff(sample)) / 4;
                self.mean = (self.mean * 7 + sample) / 8;
            }
        }
        self.measured_at = Some(now);
    }

    pub(super) fn timeout(&self) -> Duration {
        (self.mean + (self.deviation * 4).max(TIMEOUT_MIN)).min(TIMEOUT_MAX)
    }
}

/// A wait for the answer to a `SYN`, for an acknowledgement, or for a window.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retry {
    pub(super) since: Time,
    pub(super) count: u32,
    due: Time,
}

impl Connection {
    /// When [`on_timer`](Connection::on_timer) has something to do.
    pub(crate) fn deadline(&self) -> Option<Time> {
        let retry = self.retry.map(|retry| retry.due);
        [retry, self.corked_until, self.ends_at, self.keep_alive_at()].into_iter().flatten().min()
    }

    pub(crate) fn on_timer(&mut self, now: Time) {
        if self.ends_at.is_some_and(|at| at <= now) {
            return self.end(None);
        }
        if self.corked_until.take_if(|at| *at <= now).is_some() {
            self.transmit_with(now, Delay::Never);
        }
        if let Some(retry) = self.retry.filter(|retry| retry.due <= now) {
            self.try_again(now, retry);
        }
        if self.keep_alive_at().is_some_and(|at| at <= now) {
            self.keep_alive(now);
        }
    }

    /// Starts or stops the timers that depend on the queue of the sender.
    pub(super) fn watch_queue(&mut self, now: Time) {
        if !self.sender.is_flying() && !self.sender.is_window_closed() {
            self.retry = None;
        } else if self.retry.is_none() {
            self.wait_for_answer(now, now, 0);
        }
        let is_held = self.delay() == Delay::Cork && self.sender.unsent_bytes() > 0;
        self.corked_until = is_held.then(|| self.corked_until.unwrap_or(now + CORK_TIME));
    }

    pub(super) fn wait_for_answer(&mut self, now: Time, since: Time, count: u32) {
        let first = if self.state.is_opening() { SYN_TIMEOUT } else { self.round_trip.timeout() };
        let due = now + (first * (1 << count.min(10))).min(TIMEOUT_MAX);
        let limit = self.settings.user_timeout.map_or(due, |timeout| since + timeout);
        self.retry = Some(Retry { since, count, due: due.min(limit).max(now) });
    }

    fn try_again(&mut self, now: Time, Retry { since, count, .. }: Retry) {
        let is_over = match self.settings.user_timeout {
            _ if self.state.is_opening() && count >= self.settings.syn_retries => true,
            Some(timeout) => now.since(since) >= timeout,
            None if self.state.is_opening() => false,
            None if self.reader == Reader::Gone => now.since(since) >= ORPHAN_GIVES_UP_AFTER,
            None if self.sender.is_flying() => now.since(since) >= GIVE_UP_AFTER,
            // A peer that answers may keep its window closed forever.
            None => now.since(since.max(self.heard_at)) >= GIVE_UP_AFTER,
        };
        if is_over {
            return self.end(Some(libc::ETIMEDOUT));
        }
        if self.state.is_opening() {
            self.send_offer(true);
        } else if let Some(piece) = self.sender.on_timeout() {
            self.send_piece(now, piece, true);
        } else {
            self.send(Body::Probe, false);
        }
        self.wait_for_answer(now, since, count + 1);
    }

    fn keep_alive_at(&self) -> Option<Time> {
        let is_idle = self.state.is_open() && self.retry.is_none();
        let keep_alive = self.settings.keep_alive.filter(|_| is_idle)?;
        Some(match self.probes {
            Some((_, last_at)) => last_at + keep_alive.interval,
            None => self.heard_at + keep_alive.idle,
        })
    }

    fn keep_alive(&mut self, now: Time) {
        let sent = self.probes.map_or(0, |(count, _)| count);
        let is_over = match self.settings.user_timeout {
            Some(timeout) => sent > 0 && now.since(self.heard_at) >= timeout,
            None => self.settings.keep_alive.is_some_and(|keep_alive| sent >= keep_alive.probes),
        };
        if is_over {
            return self.abort(Some(libc::ETIMEDOUT));
        }
        self.probes = Some((sent + 1, now));
        self.send(Body::Probe, false);
    }

    /// A closed socket does not wait forever for the `FIN` of its peer.
    pub(super) fn limit_orphan(&mut self, now: Time) {
        if self.reader == Reader::Gone && self.state == State::FinWait2 {
            match self.settings.fin_timeout {
                Some(timeout) => self.ends_at = Some(now + timeout),
                None => self.abort(None),
            }
        }
    }
}
