//! The keep-alives of TCP. The times are the defaults of Linux, from tcp(7).

use super::socket::Socket;
use crate::machine::Machine;
use crate::machine::objects::ObjectId;
use crate::machine::timers::{Timer, TimerKey};
use splitbrain::Time;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct KeepAlive {
    pub(super) heard_at: Time,
    unanswered: i32,
    timer: Option<TimerKey>,
}

impl Machine {
    /// Call this when the options of a socket or its connection have changed.
    pub(crate) fn schedule_keep_alive(&mut self, id: ObjectId) {
        let socket = self.socket_mut(id);
        let old = socket.keep_alive.timer.take();
        let is_on = socket.channel.is_some() && socket.is_on(libc::SOL_SOCKET, libc::SO_KEEPALIVE);
        let (idle, interval, _) = keep_alive_settings(socket);
        let at = socket.keep_alive.heard_at + idle + interval * socket.keep_alive.unanswered as u32;
        self.timers.cancel(old);
        if is_on {
            let timer = self.timers.set(at.max(self.now), Timer::KeepAlive(id));
            self.socket_mut(id).keep_alive.timer = Some(timer);
        }
    }

    pub(crate) fn keep_alive(&mut self, id: ObjectId) {
        let Some(socket) = self.get_socket(id) else { return };
        let Some(channel) = socket.channel.and_then(|channel| self.channels.get(channel)) else {
            return;
        };
        let ((from, to), (idle, _, count)) = (channel.link, keep_alive_settings(socket));
        let is_answered = self.links().mutually_connected(from, to) && self.hosts[to.index()].is_on;
        let is_known = self.get_socket(channel.receiver).is_some_and(|peer| peer.channel.is_some());
        let now = self.now;
        let state = &mut self.socket_mut(id).keep_alive;
        if now < state.heard_at + idle {
            state.unanswered = 0;
        } else if state.unanswered >= count {
            return self.break_connection(id, libc::ETIMEDOUT);
        } else if !is_answered {
            state.unanswered += 1;
        } else if is_known {
            (state.heard_at, state.unanswered) = (now, 0);
        } else {
            return self.on_reset(id);
        }
        self.schedule_keep_alive(id);
    }
}

/// Returns the idle time before the first probe, the time between probes, and their number.
fn keep_alive_settings(socket: &Socket) -> (Duration, Duration, i32) {
    let option =
        |name, default| socket.option(libc::IPPROTO_TCP, name).unwrap_or(default).clamp(1, 32_767);
    let seconds = |name, default| Duration::from_secs(option(name, default) as u64);
    (
        seconds(libc::TCP_KEEPIDLE, 7200),
        seconds(libc::TCP_KEEPINTVL, 75),
        option(libc::TCP_KEEPCNT, 9),
    )
}
