//! Calls that create, copy, change and close descriptors.

use super::terminals::TerminalCall;
use super::time::MILLISECOND_NS;
use super::{Answer, Call, Fd, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::process::ProcessId;
use crate::machine::signals::Signal;
use crate::machine::trace::tracee::{Errno, SysResult};
use syscalls::Sysno;

/// A thread that waits for the lock of a file tries again after this time.
const LOCK_RETRY_NS: i64 = 10 * MILLISECOND_NS;

/// The flags of `F_SETFL`, other than `O_NONBLOCK`.
const STATUS_FLAGS: i32 = libc::O_APPEND | libc::O_ASYNC | libc::O_DIRECT | libc::O_NOATIME;

// Commands of asm-generic/fcntl.h.
const F_SETSIG: i32 = 10;
const F_SETOWN_EX: i32 = 15;
const F_GETOWN_EX: i32 = 16;
const F_OWNER_PGRP: i32 = 2;

impl Machine {
    #[expect(clippy::unnecessary_wraps, reason = "all calls have the same type")]
    pub(super) fn close_descriptor(&mut self, call: &Call, descriptor: Fd) -> Answer {
        if self.lingers(call, descriptor) {
            return Ok(Reply::Wait(OnSignal::KeepsWaiting));
        }
        self.set_descriptor(call.process, descriptor.0, None);
        Ok(Reply::Real)
    }

    pub(super) fn close_range(
        &mut self,
        call: &Call,
        first: u32,
        last: u32,
        flags: Flags,
    ) -> Answer {
        // All threads of a process have one table of descriptors here.
        if flags.has(libc::CLOSE_RANGE_UNSHARE as i32)
            && self.processes[call.process].threads.len() > 1
        {
            return self.not_simulated(call, "CLOSE_RANGE_UNSHARE");
        }
        self.real_with(call, call.arguments)?;
        if !flags.has(libc::CLOSE_RANGE_CLOEXEC as i32) {
            let numbers = self.processes[call.process].descriptors.keys().copied();
            let closed: Vec<i32> =
                numbers.filter(|&number| (first..=last).contains(&(number as u32))).collect();
            for number in closed {
                self.set_descriptor(call.process, number, None);
            }
        }
        SUCCESS
    }

    /// For all calls that return a copy of their first argument.
    pub(super) fn duplicate(&mut self, call: &Call, descriptor: Fd) -> Answer {
        let object = self.object_of(call, descriptor);
        let copy = self.real_with(call, call.arguments)?;
        if let Some(object) = object {
            self.retain(object);
        }
        self.set_descriptor(call.process, copy as i32, object);
        Ok(Reply::Value(copy))
    }

    pub(super) fn fcntl(
        &mut self,
        call: &Call,
        descriptor: Fd,
        command: i32,
        argument: u64,
    ) -> Answer {
        match (command, self.simulated(call, descriptor)) {
            (libc::F_DUPFD | libc::F_DUPFD_CLOEXEC, _) => self.duplicate(call, descriptor),
            (libc::F_SETLKW | libc::F_OFD_SETLKW, None) => {
                // Both commands follow the variant that does not wait.
                let arguments = [descriptor.into(), command as u64 - 1, argument];
                let locked = self.real(call, Sysno::fcntl, &arguments);
                self.retry_lock(call, locked)
            }
            (libc::F_GETLK | libc::F_OFD_GETLK, None) => self.test_lock(call, Pointer(argument)),
            // A kernel without leases and `dnotify` answers the same. They would send real signals.
            (libc::F_SETLEASE | libc::F_NOTIFY, _) => fail(libc::EINVAL),
            (libc::F_SETOWN | F_SETOWN_EX, None) => self.not_simulated(call, "F_SETOWN on a file"),
            (F_SETSIG, Some(_)) if argument != 0 => self.not_simulated(call, "F_SETSIG"),
            (libc::F_GETFD | libc::F_SETFD, _) | (_, None) => Ok(Reply::Real),
            (_, Some(id)) => self.control_object(call, id, command, argument),
        }
    }

    fn control_object(&mut self, call: &Call, id: ObjectId, command: i32, argument: u64) -> Answer {
        let (object, pointer) = (&mut self.objects[id], Pointer(argument));
        match (command, &object.kind) {
            (libc::F_GETFL, kind) => {
                let access = match kind {
                    Kind::Pipe(end) if !end.writes => libc::O_RDONLY,
                    Kind::Pipe(end) if !end.reads => libc::O_WRONLY,
                    Kind::Printer(_) => libc::O_WRONLY,
                    Kind::Watches => libc::O_RDONLY,
                    Kind::Terminal(side) => side.access,
                    _ => libc::O_RDWR,
                };
                let waiting = if object.is_nonblocking { libc::O_NONBLOCK } else { 0 };
                return Ok(Reply::Value((access | waiting | object.status_flags).into()));
            }
            (libc::F_SETFL, kind) => {
                let flags = Flags(argument as i32);
                if flags.has(libc::O_DIRECT) && !matches!(kind, Kind::Pipe(_)) {
                    return fail(libc::EINVAL);
                }
                object.is_nonblocking = flags.has(libc::O_NONBLOCK);
                object.status_flags = flags.0 & STATUS_FLAGS;
            }
            (libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ, &Kind::Pipe(end)) => {
                let pipe = &mut self.pipes.all[end.pipe];
                if command == libc::F_SETPIPE_SZ {
                    pipe.set_capacity(argument as u32)?;
                }
                let (bytes, writers) = (pipe.capacity_bytes(), pipe.writers().to_vec());
                for writer in writers {
                    self.notify(writer, 0);
                }
                return Ok(Reply::Value(bytes as i64));
            }
            (libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ, _) => return fail(libc::EBADF),
            (libc::F_SETOWN, _) => object.signal_target = argument as i32,
            (libc::F_GETOWN, _) => return Ok(Reply::Value(object.signal_target.into())),
            (F_SETOWN_EX, _) => {
                let (kind, id) = (call.memory.int(pointer)?, call.memory.int(pointer + 4)?);
                object.signal_target = match kind {
                    1 => id,
                    F_OWNER_PGRP => id.wrapping_neg(),
                    _ => return self.not_simulated(call, "F_OWNER_TID"),
                };
            }
            (F_GETOWN_EX, _) => {
                let target = object.signal_target;
                call.memory.set_int(pointer, if target < 0 { F_OWNER_PGRP } else { 1 })?;
                call.memory.set_int(pointer + 4, target.wrapping_abs())?;
            }
            (F_SETSIG, _) => {}
            _ => return fail(libc::EINVAL),
        }
        SUCCESS
    }

    /// Sends `SIGIO` or `SIGURG` to the owner of an object.
    pub(crate) fn signal_readiness(&mut self, id: ObjectId, signal: i32) {
        let Some(object) = self.objects.get(id).filter(|it| it.signal_target != 0) else { return };
        let (target, host) = (object.signal_target, &self.hosts[object.host.index()]);
        let is_target = |&id: &ProcessId| {
            let process = &self.processes[id];
            process.pid == target || host.family[process.pid].group == target.wrapping_neg()
        };
        let targets: Vec<_> = host.processes.values().copied().filter(is_target).collect();
        for process in targets {
            self.signal_process(process, Signal::of_kernel(signal));
        }
    }

    pub(super) fn flock(&mut self, call: &Call, descriptor: Fd, operation: Flags) -> Answer {
        self.files(call).warn_of_lock(descriptor);
        if operation.has(libc::LOCK_NB | libc::LOCK_UN) {
            return Ok(Reply::Real);
        }
        let arguments = [descriptor.into(), Flags(operation.0 | libc::LOCK_NB).into()];
        let locked = self.real(call, Sysno::flock, &arguments);
        self.retry_lock(call, locked)
    }

    /// Replaces the real ID of the process that holds a lock.
    fn test_lock(&mut self, call: &Call, lock: Pointer) -> Answer {
        self.real_with(call, call.arguments)?;
        let (address, mut processes) = (lock + 24, self.hosts[call.host.index()].processes.iter());
        let real = call.memory.int(address)?;
        let holder = processes
            .find(|(_, id)| self.threads[self.processes[**id].threads[0]].tracee.process == real);
        call.memory.set_int(address, holder.map_or(real.min(0), |(pid, _)| *pid)).and(SUCCESS)
    }

    fn retry_lock(&mut self, call: &Call, locked: SysResult<i64>) -> Answer {
        if !matches!(locked, Err(Errno(libc::EAGAIN | libc::EACCES))) {
            return locked.map(Reply::Value);
        }
        self.progress(call).deadline =
            Some(self.hosts[call.host.index()].clock.after(LOCK_RETRY_NS));
        Ok(Reply::Wait(OnSignal::MayRestart))
    }

    pub(super) fn ioctl(
        &mut self,
        call: &Call,
        descriptor: Fd,
        request: u32,
        argument: u64,
    ) -> Answer {
        let request = u64::from(request);
        let id = match (request, self.simulated(call, descriptor)) {
            (libc::FIOCLEX | libc::FIONCLEX, _) | (libc::FIONREAD | libc::FIONBIO, None) => {
                return Ok(Reply::Real);
            }
            (_, None)
                if descriptor.0 < 0 || !self.descriptor_path(call, descriptor).is_symlink() =>
            {
                return fail(libc::EBADF);
            }
            // Other requests could change a real device, or copy a file past the simulated disk.
            (_, None) => return fail(libc::ENOTTY),
            (_, Some(id)) => id,
        };
        match (request, self.socket(id)) {
            (libc::FIONBIO, _) => self.objects[id].is_nonblocking = call.memory.int(argument)? != 0,
            (libc::FIONREAD, None) if let Kind::Pipe(end) = self.objects[id].kind => {
                call.memory.set_int(argument, self.pipes.all[end.pipe].bytes() as i32)?;
            }
            (libc::FIONREAD, None) if let Kind::Watches = self.objects[id].kind => {
                call.memory.set_int(argument, self.watches.queued_bytes(id) as i32)?;
            }
            (libc::FIOASYNC, _) => {
                let flag = if call.memory.int(argument)? == 0 { 0 } else { libc::O_ASYNC };
                let flags = &mut self.objects[id].status_flags;
                *flags = *flags & !libc::O_ASYNC | flag;
            }
            (_, Some(socket)) => self.control_socket(call, socket, request, Pointer(argument))?,
            _ if let Kind::Terminal(side) = self.objects[id].kind => {
                let terminal = TerminalCall { machine: self, call, object: id, side };
                return terminal.control(request, Pointer(argument));
            }
            _ => return fail(libc::ENOTTY),
        }
        SUCCESS
    }

    /// Gives the caller descriptors for two objects, and writes their numbers to `result`.
    pub(super) fn install_pair(
        &mut self,
        call: &Call,
        (a, b): (ObjectId, ObjectId),
        flags: u64,
        result: u64,
    ) -> Answer {
        let first = self.install(call, a, flags).inspect_err(|_| self.release(b))?;
        let second = self.install(call, b, flags)?;
        call.memory.set_words(result, &[(first | second << 32) as u64]).and(SUCCESS)
    }
}
