//! Calls on pseudo-terminals. The requests are those of `ioctl_tty(2)`.

use super::buffers::Transfer;
use super::time::MILLISECOND_NS;
use super::{Answer, Call, Flags, Pointer, Reply, SUCCESS, fail, jobs};
use crate::machine::Machine;
use crate::machine::objects::{ALL_EVENTS, Kind, ObjectId, READABLE};
use crate::machine::terminal::{
    CONTROLLING_DEVICE, Level, MASTER_DEVICE, MODES_BYTES, MODES_WITH_SPEEDS_BYTES, SLAVE_MAJOR,
    Side, Terminal,
};
use crate::machine::trace::tracee::{Errno, SysResult};
use splitbrain::NodeId;

/// The group `tty`, which owns the slaves.
const GROUP: u32 = 5;

/// No write finds more room than this.
const WRITTEN_BYTES_MAX: usize = 16 << 10;

/// Opens `/dev/ptmx`, `/dev/tty` or a slave.
pub(super) fn open(machine: &mut Machine, call: &Call, device: u64, flags: Flags) -> Answer {
    let (process, host) = (&machine.processes[call.process], &mut machine.hosts[call.host.index()]);
    let number = match device {
        MASTER_DEVICE => host.terminals.create((process.credentials.user.for_files, GROUP))?,
        CONTROLLING_DEVICE => host.family[process.pid].terminal.ok_or(Errno(libc::ENXIO))?,
        _ => libc::minor(device),
    };
    if device != MASTER_DEVICE {
        match host.terminals.named().find(|(other, _)| *other == number) {
            Some((_, terminal)) if terminal.is_exclusive => return fail(libc::EBUSY),
            Some((_, terminal)) if terminal.is_unlocked => {}
            _ => return fail(libc::EIO),
        }
    }
    let side = Side { number, device, access: flags.0 & libc::O_ACCMODE };
    let object = machine.add_object(call.host, Kind::Terminal(side));
    let terminal = &mut machine.hosts[call.host.index()].terminals[number];
    if side.is_master() {
        terminal.master = Some(object);
    } else {
        terminal.slaves.push(object);
        terminal.had_slave = true;
    }
    let descriptor = machine.install(call, object, flags)?;
    if !side.is_master() && !flags.has(libc::O_NOCTTY) {
        // A process that cannot get the terminal still opens it.
        let _ = jobs::acquire(machine, call, side);
    }
    Ok(Reply::Value(descriptor))
}

/// Call this when the last reference to a side is gone.
pub(crate) fn close(machine: &mut Machine, host: NodeId, object: ObjectId, side: Side) {
    if side.is_master() {
        jobs::hang_up(machine, host, side.number);
    }
    for other in machine.hosts[host.index()].terminals.close(object, side) {
        machine.notify(other, ALL_EVENTS);
    }
}

/// A call on a descriptor of a terminal.
pub(super) struct TerminalCall<'a> {
    pub(super) machine: &'a mut Machine,
    pub(super) call: &'a Call,
    pub(super) object: ObjectId,
    pub(super) side: Side,
}

impl TerminalCall<'_> {
    fn terminal(&mut self) -> &mut Terminal {
        &mut self.machine.hosts[self.call.host.index()].terminals[self.side.number]
    }

    fn levels(&mut self) -> [Level; 2] {
        [true, false].map(|is_master| self.terminal().level(is_master))
    }

    /// Tells the master and the slaves what has changed, and sends the signals that were typed. A
    /// signal can end the caller.
    fn finish(mut self, before: [Level; 2], answer: Answer) -> Answer {
        let (after, terminal) = (self.levels(), self.terminal());
        let (signals, control) = (terminal.discipline.take_signals(), terminal.control);
        let sides = [Vec::from_iter(terminal.master), terminal.slaves.clone()];
        for (objects, (old, new)) in sides.into_iter().zip(before.into_iter().zip(after)) {
            // Further bytes are news for an edge-triggered `epoll`.
            let repeated = if new.unread_bytes > old.unread_bytes { READABLE } else { 0 };
            for object in objects.into_iter().filter(|_| old != new) {
                self.machine.notify(object, new.events & (!old.events | repeated));
            }
        }
        let Some(control) = control else { return answer };
        jobs::signal_group(self.machine, self.call, control.foreground, &signals, answer)
    }

    /// Returns the answer of the call if a job in the background makes it.
    fn check_job(&mut self, signal: i32) -> Option<Answer> {
        jobs::check(self.machine, self.call, self.side, signal)
    }

    pub(super) fn read(mut self, transfer: &Transfer) -> Answer {
        let (call, wanted) = (self.call, transfer.buffers.bytes());
        if self.side.access == libc::O_WRONLY {
            return fail(libc::EBADF);
        }
        if self.terminal().master.is_none() {
            // Only a read that has waited for input notices the hang-up as an error.
            return match self.machine.progress(call) {
                progress if progress.has_started && progress.moved_bytes == 0 => fail(libc::EIO),
                progress => Ok(Reply::Value(progress.moved_bytes as i64)),
            };
        }
        if wanted == 0 {
            return SUCCESS;
        }
        let before = self.levels();
        let answer = if self.side.is_master() {
            self.read_output(transfer)
        } else if let Some(answer) = self.check_job(libc::SIGTTIN) {
            return answer;
        } else {
            self.read_input(transfer)
        };
        self.finish(before, answer)
    }

    fn read_output(&mut self, transfer: &Transfer) -> Answer {
        let bytes = self.terminal().discipline.read_output(transfer.buffers.bytes());
        match bytes.is_empty() {
            true if self.terminal().has_lost_slaves() => fail(libc::EIO),
            true => self.machine.wait_until_ready(self.call, self.object),
            false => {
                Ok(Reply::Value(transfer.buffers.scatter(self.call.memory, 0, &bytes)? as i64))
            }
        }
    }

    /// Without `ICANON`, `VMIN` and `VTIME` say how long the read waits.
    fn read_input(&mut self, transfer: &Transfer) -> Answer {
        let (call, wanted) = (self.call, transfer.buffers.bytes());
        let mut moved = self.machine.progress(call).moved_bytes;
        let discipline = &mut self.terminal().discipline;
        let is_canonical = discipline.is_canonical();
        let [least, tenths] = [libc::VMIN, libc::VTIME].map(|it| discipline.modes().character(it));
        if let Some(bytes) = discipline.read_input(wanted - moved) {
            moved += transfer.buffers.scatter(call.memory, moved, &bytes)?;
            if is_canonical || moved >= wanted.min(least.into()) {
                return Ok(Reply::Value(moved as i64));
            }
            // The timer runs between two bytes.
            let progress = self.machine.progress(call);
            (progress.moved_bytes, progress.deadline) = (moved, None);
        }
        let has_timer = !is_canonical && (least == 0 || tenths > 0 && moved > 0);
        let timeout_ns = has_timer.then(|| i64::from(tenths) * 100 * MILLISECOND_NS);
        if self.machine.has_timed_out(call, timeout_ns) {
            return Ok(Reply::Value(moved as i64));
        }
        self.machine.progress(call).has_started = true;
        self.machine.wait_until_ready(call, self.object)
    }

    pub(super) fn write(mut self, transfer: &Transfer) -> Answer {
        let (call, total, is_master) = (self.call, transfer.buffers.bytes(), self.side.is_master());
        let mut moved = self.machine.progress(call).moved_bytes;
        if self.side.access == libc::O_RDONLY {
            return fail(libc::EBADF);
        }
        if self.terminal().master.is_none() {
            return if moved > 0 { Ok(Reply::Value(moved as i64)) } else { fail(libc::EIO) };
        }
        if self.terminal().discipline.modes().local(libc::TOSTOP)
            && let Some(answer) = self.check_job(libc::SIGTTOU)
        {
            return answer;
        }
        let before = self.levels();
        while moved < total {
            let length = (total - moved).min(WRITTEN_BYTES_MAX);
            let bytes = transfer.buffers.gather(call.memory, moved, length)?;
            let discipline = &mut self.terminal().discipline;
            let count =
                if is_master { discipline.type_in(&bytes) } else { discipline.write(&bytes) };
            if count == 0 {
                break;
            }
            self.machine.record_bytes(call, &bytes[..count]);
            moved += count;
        }
        self.machine.progress(call).moved_bytes = moved;
        let answer = if moved == total {
            Ok(Reply::Value(total as i64))
        } else {
            self.machine.wait_until_ready(call, self.object)
        };
        self.finish(before, answer)
    }

    pub(super) fn control(mut self, request: u64, argument: Pointer) -> Answer {
        if self.terminal().master.is_none() {
            return fail(if request == libc::TIOCSPGRP { libc::ENOTTY } else { libc::EIO });
        }
        let changes = matches!(
            request,
            libc::TCSETS..=libc::TCSETSF
                | libc::TCSETS2..=libc::TCSETSF2
                | libc::TCSBRK
                | libc::TCSBRKP
                | libc::TCXONC
                | libc::TCFLSH
                | libc::TIOCSPGRP
        );
        if changes && let Some(answer) = self.check_job(libc::SIGTTOU) {
            let is_orphan = answer == fail(libc::EIO) && request == libc::TIOCSPGRP;
            return if is_orphan { fail(libc::ENOTTY) } else { answer };
        }
        let (call, side, before) = (self.call, self.side, self.levels());
        match request {
            libc::TIOCSCTTY
            | libc::TIOCNOTTY
            | libc::TIOCGPGRP
            | libc::TIOCSPGRP
            | libc::TIOCGSID => jobs::control(self.machine, call, side, request, argument),
            libc::TIOCGPTPEER if side.is_master() => {
                let device = libc::makedev(SLAVE_MAJOR, side.number);
                open(self.machine, call, device, Flags(argument.0 as i32))
            }
            libc::TIOCPKT | libc::TIOCSTI | libc::TIOCSETD => {
                let what = format!("ioctl {request:#x} of a terminal");
                self.machine.not_simulated(call, &what).or(fail(libc::ENOTTY))
            }
            _ => match self.configure(request, argument)?.zip(self.terminal().control) {
                Some((signal, control)) => {
                    jobs::signal_group(self.machine, call, control.foreground, &[signal], SUCCESS)
                }
                None => self.finish(before, SUCCESS),
            },
        }
    }

    /// Returns the signal that the foreground group gets.
    fn configure(&mut self, request: u64, argument: Pointer) -> SysResult<Option<i32>> {
        let (memory, is_master, value) =
            (self.call.memory, self.side.is_master(), argument.0 as i32);
        let (number, terminal) = (self.side.number, self.terminal());
        let discipline = &mut terminal.discipline;
        let has_speeds = matches!(request, libc::TCGETS2 | libc::TCSETS2..=libc::TCSETSF2);
        let modes_bytes = if has_speeds { MODES_WITH_SPEEDS_BYTES } else { MODES_BYTES };
        match request {
            libc::TCGETS | libc::TCGETS2 => {
                memory.write(argument, &discipline.modes().encode()[..modes_bytes])?;
            }
            libc::TCSETS..=libc::TCSETSF | libc::TCSETS2..=libc::TCSETSF2 => {
                let modes = discipline.modes().replaced_with(&memory.read(argument, modes_bytes)?);
                if modes.local(libc::EXTPROC) {
                    return self.machine.not_simulated(self.call, "EXTPROC").and(Ok(None));
                }
                if matches!(request, libc::TCSETSF | libc::TCSETSF2) {
                    discipline.discard_lines();
                }
                discipline.set_modes(modes);
            }
            libc::TCFLSH if (libc::TCIFLUSH..=libc::TCIOFLUSH).contains(&value) => {
                discipline.discard(is_master, [value != libc::TCOFLUSH, value != libc::TCIFLUSH]);
            }
            libc::TCXONC if is_master => {
                return self.machine.not_simulated(self.call, "tcflow on a master").and(Ok(None));
            }
            libc::TCXONC => match value {
                libc::TCOOFF | libc::TCOON => discipline.suspend(value == libc::TCOOFF),
                libc::TCIOFF => discipline.send_character(libc::VSTOP),
                libc::TCION => discipline.send_character(libc::VSTART),
                _ => return fail(libc::EINVAL),
            },
            // All output has left at once, and there is no line for a break.
            libc::TCSBRK | libc::TCSBRKP => {}
            libc::TIOCOUTQ | libc::TIOCGETD => memory.set_int(argument, 0)?,
            libc::FIONREAD if is_master => {
                memory.set_int(argument, discipline.output_bytes() as i32)?;
            }
            libc::FIONREAD => memory.set_int(argument, discipline.input_bytes() as i32)?,
            libc::TIOCGWINSZ => memory.write(argument, &terminal.window)?,
            libc::TIOCSWINSZ => {
                let old = terminal.window;
                memory.read_into(argument, &mut terminal.window)?;
                return Ok((old != terminal.window).then_some(libc::SIGWINCH));
            }
            // The master cannot be opened again anyway.
            libc::TIOCEXCL | libc::TIOCNXCL if is_master => {}
            libc::TIOCEXCL | libc::TIOCNXCL => terminal.is_exclusive = request == libc::TIOCEXCL,
            libc::TIOCGPTN if is_master => memory.set_int(argument, number as i32)?,
            libc::TIOCSPTLCK if is_master => terminal.is_unlocked = memory.int(argument)? == 0,
            libc::TIOCGPTLCK if is_master => {
                memory.set_int(argument, (!terminal.is_unlocked).into())?;
            }
            libc::TIOCSIG
                if is_master && [libc::SIGINT, libc::SIGQUIT, libc::SIGTSTP].contains(&value) =>
            {
                return Ok(Some(value));
            }
            libc::TCFLSH | libc::TIOCSIG => return fail(libc::EINVAL),
            _ => return fail(libc::ENOTTY),
        }
        Ok(None)
    }
}
