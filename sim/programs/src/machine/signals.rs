//! Signals, their queues and their actions, as `signal(7)` describes them.

use super::family::CONTINUED;
use super::trace::sys::SignalInfo;
use super::trace::tracee::{Errno, SysResult};
use std::collections::{BTreeMap, VecDeque};

/// The first real-time signal of the kernel. The C library keeps the first two for itself.
pub(crate) const FIRST_REAL_TIME: i32 = 32;

/// The signals that stop a process by default.
pub(crate) const STOPPING: u64 =
    bit(libc::SIGSTOP) | bit(libc::SIGTSTP) | bit(libc::SIGTTIN) | bit(libc::SIGTTOU);

/// The signals that a process can neither block nor catch.
pub(crate) const UNBLOCKABLE: u64 = bit(libc::SIGKILL) | bit(libc::SIGSTOP);

pub(crate) const fn bit(number: i32) -> u64 {
    1 << (number - 1)
}

/// A signal with the fields of its `siginfo_t`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Signal {
    pub(crate) number: i32,
    pub(crate) code: i32,
    /// The ID of the sending process, or of the timer.
    pub(crate) sender: i32,
    /// The real user of the sender, or the overruns of the timer.
    pub(crate) user: u32,
    /// The status of a child, or the value of a timer or of `sigqueue`.
    pub(crate) value: u64,
}

impl Signal {
    /// The number 0 only tests whether a signal could be sent.
    pub(crate) fn new(number: i32, code: i32, (sender, user): (i32, u32)) -> SysResult<Signal> {
        let signal = Signal { number, code, sender, user, value: 0 };
        if (0..=64).contains(&number) { Ok(signal) } else { Err(Errno(libc::EINVAL)) }
    }

    pub(crate) fn of_kernel(number: i32) -> Signal {
        Signal { number, code: libc::SI_KERNEL, sender: 0, user: 0, value: 0 }
    }

    /// The sender is outside of the host, so it has no ID there.
    pub(crate) fn of_owner(number: i32) -> Option<Signal> {
        Signal::new(number, libc::SI_USER, (0, 0)).ok().filter(|_| number != 0)
    }

    pub(crate) fn of_timer(number: i32, timer: i32, value: u64) -> SysResult<Signal> {
        Ok(Signal { value, ..Signal::new(number, libc::SI_TIMER, (timer, 0))? })
    }

    /// `status` is that of `wait`.
    pub(crate) fn of_child((sender, user): (i32, u32), status: i32) -> Signal {
        let (code, value) = match libc::WTERMSIG(status) {
            _ if status == CONTINUED => (libc::CLD_CONTINUED, libc::SIGCONT),
            0 => (libc::CLD_EXITED, libc::WEXITSTATUS(status)),
            0x7f => (libc::CLD_STOPPED, libc::WSTOPSIG(status)),
            signal => (libc::CLD_KILLED, signal),
        };
        Signal { number: libc::SIGCHLD, code, sender, user, value: value as u64 }
    }

    /// Takes the other fields from the first words of a `siginfo_t`.
    pub(crate) fn with_info(number: i32, [_, code, ids, value]: [u64; 4]) -> SysResult<Signal> {
        Ok(Signal { value, ..Signal::new(number, code as i32, (ids as i32, (ids >> 32) as u32))? })
    }

    pub(crate) fn info(self) -> SignalInfo {
        let ints = [self.number, 0, self.code, 0, self.sender, self.user as i32];
        let mut info = [0; 128];
        info[..24].copy_from_slice(ints.map(i32::to_le_bytes).as_flattened());
        info[24..32].copy_from_slice(&self.value.to_le_bytes());
        info
    }

    /// The `signalfd_siginfo`.
    pub(crate) fn descriptor_info(self) -> SignalInfo {
        let mut ints = [0; 32];
        (ints[0], ints[2]) = (self.number, self.code);
        let (sender, user) = if self.code == libc::SI_TIMER { (6, 8) } else { (3, 4) };
        (ints[sender], ints[user]) = (self.sender, self.user as i32);
        let [low, high] = [self.value as i32, (self.value >> 32) as i32];
        if self.code > 0 {
            ints[10] = low;
        } else {
            ints[11..14].copy_from_slice(&[low, low, high]);
        }
        let mut info = [0; 128];
        info.copy_from_slice(ints.map(i32::to_le_bytes).as_flattened());
        info
    }
}

/// Signals that wait for their delivery.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pending(BTreeMap<i32, VecDeque<Signal>>);

impl Pending {
    pub(crate) fn bits(&self) -> u64 {
        self.0.keys().fold(0, |bits, &number| bits | bit(number))
    }

    pub(crate) fn count(&self) -> usize {
        self.0.values().map(VecDeque::len).sum()
    }

    /// Removes the oldest signal with the lowest number of a set.
    pub(crate) fn take(&mut self, set: u64) -> Option<Signal> {
        let (&number, queue) = self.0.iter_mut().find(|(number, _)| set & bit(**number) != 0)?;
        let signal = queue.pop_front();
        if queue.is_empty() {
            self.0.remove(&number);
        }
        signal
    }

    /// Makes a signal that was taken the next one of its number.
    pub(crate) fn put_back(&mut self, signal: Signal) {
        self.0.entry(signal.number).or_default().push_front(signal);
    }

    /// Real-time signals queue up, and others merge. A timer has at most one signal in the queue.
    pub(crate) fn add(&mut self, signal: Signal) {
        let queue = self.0.entry(signal.number).or_default();
        let is_of_timer = |it: &Signal| it.code == libc::SI_TIMER && it.sender == signal.sender;
        if is_of_timer(&signal)
            && let Some(earlier) = queue.iter_mut().find(|it| is_of_timer(it))
        {
            earlier.user = earlier.user.saturating_add(signal.user + 1).min(i32::MAX as u32);
        } else if queue.is_empty() || signal.number >= FIRST_REAL_TIME {
            queue.push_back(signal);
        }
    }

    pub(crate) fn discard(&mut self, set: u64) {
        self.0.retain(|number, _| set & bit(*number) == 0);
    }
}

/// The `sigaction` of each signal that has one: handler, flags, restorer and mask.
#[derive(Clone, Debug, Default)]
pub(crate) struct Actions(pub(crate) BTreeMap<i32, [u64; 4]>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Nothing,
    Ends,
    Stops,
    RunsHandler,
}

impl Actions {
    pub(crate) fn has_flag(&self, number: i32, flag: i32) -> bool {
        self.0.get(&number).is_some_and(|action| action[1] as i32 & flag != 0)
    }

    fn handler(&self, number: i32) -> usize {
        self.0.get(&number).map_or(libc::SIG_DFL, |action| action[0] as usize)
    }

    pub(crate) fn is_ignored(&self, number: i32) -> bool {
        self.handler(number) == libc::SIG_IGN
    }

    pub(crate) fn effect(&self, number: i32) -> Effect {
        match (self.handler(number), number) {
            (libc::SIG_IGN, _)
            | (libc::SIG_DFL, libc::SIGCHLD | libc::SIGURG | libc::SIGWINCH | libc::SIGCONT) => {
                Effect::Nothing
            }
            (libc::SIG_DFL, _) if bit(number) & STOPPING != 0 => Effect::Stops,
            (libc::SIG_DFL, _) => Effect::Ends,
            _ => Effect::RunsHandler,
        }
    }

    pub(crate) fn keeps_ended_children(&self) -> bool {
        !self.is_ignored(libc::SIGCHLD) && !self.has_flag(libc::SIGCHLD, libc::SA_NOCLDWAIT)
    }

    /// Applies `exec`: only the ignored signals keep their action, without its flags.
    pub(crate) fn reset_handlers(&mut self) {
        self.0.retain(|_, action| action[0] as usize == libc::SIG_IGN);
        self.0.values_mut().for_each(|action| action[1..].fill(0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_time_signals_queue_up() {
        let mut pending = Pending::default();
        for (number, value) in [(41, 1), (40, 2), (10, 3), (40, 4), (10, 5)] {
            pending.add(Signal::with_info(number, [0, libc::SI_QUEUE as u64, 0, value]).unwrap());
        }
        let values: Vec<u64> = std::iter::from_fn(|| Some(pending.take(u64::MAX)?.value)).collect();
        assert_eq!((values, pending.bits()), (vec![3, 2, 4, 1], 0));
    }

    #[test]
    fn a_timer_counts_overruns_instead() {
        let mut pending = Pending::default();
        for timer in [0, 1, 0, 0] {
            pending.add(Signal::of_timer(40, timer, 0).unwrap());
        }
        assert_eq!((pending.count(), pending.take(bit(40)).map(|it| it.user)), (2, Some(2)));
    }
}
