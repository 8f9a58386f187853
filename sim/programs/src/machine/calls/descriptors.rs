//! Calls that create, copy, change and close descriptors.

use super::time::MILLISECOND_NS;
use super::{Answer, Call, OnSignal, Reply, SUCCESS, fail, has};
use crate::machine::Machine;
use crate::machine::net::interfaces;
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::trace::tracee::{Errno, SysResult};
use syscalls::Sysno;

/// A thread that waits for the lock of a file tries again after this time.
const LOCK_RETRY_NS: i64 = 10 * MILLISECOND_NS;

impl Machine {
    #[expect(clippy::unnecessary_wraps, reason = "all calls have the same type")]
    pub(super) fn close_descriptor(&mut self, call: &Call, descriptor: u64) -> Answer {
        self.set_descriptor(call.process, descriptor as i32, None);
        Ok(Reply::Real)
    }

    pub(super) fn close_range(&mut self, call: &Call, first: u64, last: u64, flags: u64) -> Answer {
        self.real_with(call, call.arguments)?;
        if !has(flags, libc::CLOSE_RANGE_CLOEXEC as i32) {
            let numbers = self.processes[call.process].descriptors.keys().copied();
            let closed: Vec<i32> = numbers
                .filter(|&number| (first as u32..=last as u32).contains(&(number as u32)))
                .collect();
            for number in closed {
                self.set_descriptor(call.process, number, None);
            }
        }
        SUCCESS
    }

    /// For all calls that return a copy of their first argument.
    pub(super) fn duplicate(&mut self, call: &Call) -> Answer {
        let object = self.object_of(call, call.arguments[0]);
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
        descriptor: u64,
        command: u64,
        argument: u64,
    ) -> Answer {
        let object = match (command as i32, self.simulated(call, descriptor)) {
            (libc::F_DUPFD | libc::F_DUPFD_CLOEXEC, _) => return self.duplicate(call),
            (libc::F_SETLKW | libc::F_OFD_SETLKW, None) => {
                // Both commands follow the variant that does not wait.
                let locked = self.real(call, Sysno::fcntl, &[descriptor, command - 1, argument]);
                return self.retry_lock(call, locked);
            }
            (libc::F_GETLK | libc::F_OFD_GETLK, None) => return self.test_lock(call, argument),
            (libc::F_GETFD | libc::F_SETFD, _) | (_, None) => return Ok(Reply::Real),
            (_, Some(object)) => &mut self.objects[object],
        };
        match command as i32 {
            libc::F_GETFL => {
                let access = match &object.kind {
                    Kind::Pipe(end) if !end.writes => libc::O_RDONLY,
                    Kind::Pipe(end) if !end.reads => libc::O_WRONLY,
                    Kind::Printer(_) => libc::O_WRONLY,
                    _ => libc::O_RDWR,
                };
                Ok(Reply::Value(
                    (access | if object.is_nonblocking { libc::O_NONBLOCK } else { 0 }).into(),
                ))
            }
            libc::F_SETFL => {
                object.is_nonblocking = has(argument, libc::O_NONBLOCK);
                SUCCESS
            }
            libc::F_GETPIPE_SZ | libc::F_SETPIPE_SZ => {
                let Kind::Pipe(end) = object.kind else { return fail(libc::EBADF) };
                let pipe = &mut self.pipes.all[end.pipe];
                if command as i32 == libc::F_SETPIPE_SZ {
                    pipe.set_capacity(argument as u32)?;
                }
                Ok(Reply::Value(pipe.capacity_bytes() as i64))
            }
            libc::F_SETOWN => SUCCESS,
            _ => fail(libc::EINVAL),
        }
    }

    pub(super) fn flock(&mut self, call: &Call, descriptor: u64, operation: u64) -> Answer {
        if has(operation, libc::LOCK_NB | libc::LOCK_UN) {
            return Ok(Reply::Real);
        }
        let locked = self.real(call, Sysno::flock, &[descriptor, operation | libc::LOCK_NB as u64]);
        self.retry_lock(call, locked)
    }

    /// Replaces the real ID of the process that holds a lock.
    fn test_lock(&mut self, call: &Call, lock: u64) -> Answer {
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
        descriptor: u64,
        request: u64,
        argument: u64,
    ) -> Answer {
        let request = u64::from(request as u32);
        let id = match (request, self.simulated(call, descriptor)) {
            (libc::FIOCLEX | libc::FIONCLEX, _) | (libc::FIONREAD | libc::FIONBIO, None) => {
                return Ok(Reply::Real);
            }
            // Other requests could change a real device, or copy a file past the simulated disk.
            (_, None) => return fail(libc::ENOTTY),
            (_, Some(id)) => id,
        };
        match (request, self.get_socket(id)) {
            (libc::FIONBIO, _) => self.objects[id].is_nonblocking = call.memory.int(argument)? != 0,
            (libc::FIONREAD, None) if let Kind::Pipe(end) = self.objects[id].kind => {
                call.memory.set_int(argument, self.pipes.all[end.pipe].bytes() as i32)?;
            }
            (libc::FIOASYNC, _) => {}
            (libc::FIONREAD, Some(socket)) => {
                let is_datagram = socket.style == libc::SOCK_DGRAM;
                let bytes =
                    if is_datagram { socket.inbox.first_bytes() } else { socket.inbox.bytes() };
                call.memory.set_int(argument, bytes as i32)?;
            }
            (libc::TIOCOUTQ, Some(socket)) => {
                let channel = socket.channel.and_then(|channel| self.channels.get(channel));
                call.memory
                    .set_int(argument, channel.map_or(0, |channel| channel.queued_bytes) as i32)?;
            }
            (libc::SIOCGIFNAME..=libc::SIOCGIFINDEX, Some(_)) => {
                interfaces::ioctl(call, request, argument)?;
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

    pub(super) fn eventfd(&mut self, call: &Call, value: u64, flags: u64) -> Answer {
        let counter = Kind::Counter {
            value: (value as u32).into(),
            is_semaphore: has(flags, libc::EFD_SEMAPHORE),
        };
        let object = self.add_object(call.host, counter);
        self.install(call, object, flags).map(Reply::Value)
    }

    pub(super) fn inotify(&mut self, call: &Call) -> Answer {
        if call.is(Sysno::inotify_add_watch) {
            let program = self.processes[call.process].name.clone();
            self.warn(|| {
                format!("{program} uses `inotify`, which is not simulated: it reports no changes")
            });
            return Ok(Reply::Value(1));
        }
        if call.is(Sysno::inotify_rm_watch) {
            return SUCCESS;
        }
        let flags = if call.is(Sysno::inotify_init1) { call.arguments[0] } else { 0 };
        let object = self.add_object(call.host, Kind::Silent);
        self.install(call, object, flags).map(Reply::Value)
    }
}
