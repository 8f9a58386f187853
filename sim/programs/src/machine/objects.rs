//! The things that descriptors refer to: sockets, pipes, timers and so on.
//!
//! A simulated descriptor has a real placeholder with the same number, so the kernel still chooses
//! the numbers and handles `FD_CLOEXEC`. The placeholder is a socket that is never connected, so
//! calls that the filter lets pass, such as `lseek`, fail as they should.

use super::Machine;
use super::arena::Id;
use super::builtin::REACTION;
use super::calls::alarms::AlarmId;
use super::calls::epoll::Epoll;
use super::calls::{Call, Fd, terminals, with_watches};
use super::host::disk::OpenFile;
use super::lines::Printer;
use super::net::stack::{Happening, SocketId};
use super::process::{ProcessId, ThreadId};
use super::timers::Timer;
use super::trace::tracee::SysResult;
use splitbrain::NodeId;
use syscalls::Sysno;

pub(super) type ObjectId = Id<Object>;

// The events of `poll` and `epoll`, which use the same bits.
pub(super) const READABLE: u32 = (libc::EPOLLIN | libc::EPOLLRDNORM) as u32;
pub(super) const WRITABLE: u32 = (libc::EPOLLOUT | libc::EPOLLWRNORM) as u32;
pub(super) const URGENT: u32 = libc::EPOLLPRI as u32;
pub(super) const FAILED: u32 = libc::EPOLLERR as u32;
pub(super) const HUNG_UP: u32 = libc::EPOLLHUP as u32;
pub(super) const PEER_CLOSED: u32 = libc::EPOLLRDHUP as u32;
pub(super) const ALL_EVENTS: u32 = u32::MAX;

#[derive(Clone)]
pub(crate) struct Object {
    pub(super) host: NodeId,
    pub(super) kind: Kind,
    /// The number of descriptors, messages and queues that keep the object open.
    references: u32,
    pub(super) is_nonblocking: bool,
    /// Its other flags of `F_SETFL`.
    pub(super) status_flags: i32,
    /// The process, or the negated group, that gets `SIGIO` with `O_ASYNC`.
    pub(super) signal_target: i32,
    pub(super) owner: Owner,
    pub(super) waiters: Vec<ThreadId>,
    /// The `epoll` objects that watch it, each with the descriptor under which it was added.
    pub(super) watchers: Vec<(ObjectId, i32)>,
}

impl Object {
    pub(super) fn is_unshared(&self) -> bool {
        self.references == 1
    }
}

/// Who uses an object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Program,
    IncludedClient,
    Builtin,
}

#[derive(Clone)]
pub(super) enum Kind {
    Socket(SocketId),
    Pipe(super::pipe::End),
    Epoll(Epoll),
    Counter(super::calls::counters::Counter),
    /// A `timerfd`.
    Timer(AlarmId),
    /// A `signalfd`.
    Signals {
        process: ProcessId,
        mask: u64,
    },
    /// A `pidfd`, with the ID of its process.
    Process(i32),
    /// `/dev/urandom`.
    Random,
    /// An `inotify` descriptor.
    Watches,
    Terminal(super::terminal::Side),
    /// Holds the descriptor of a connection while `accept` runs.
    Reserved,
    Printer(Printer),
    /// A file that is open for writing. Its descriptor is real.
    File(RealFile),
}

#[derive(Clone)]
pub(super) enum RealFile {
    /// A file on the simulated disk.
    Data(OpenFile),
    /// Another file of the machine, with the real number of its inode.
    Plain(u64),
    Lines(Printer),
}

impl Machine {
    /// Creates an object with one reference.
    pub(super) fn add_object(&mut self, host: NodeId, kind: Kind) -> ObjectId {
        if let Kind::File(RealFile::Data(open)) = &kind {
            self.hosts[host.index()].disk.hold(open.file);
        }
        self.objects.insert(Object {
            host,
            kind,
            references: 1,
            is_nonblocking: false,
            status_flags: 0,
            signal_target: 0,
            owner: Owner::Program,
            waiters: Vec::new(),
            watchers: Vec::new(),
        })
    }

    /// The inode that `fstat` and `/proc` show. Both ends of a pipe have the same one.
    pub(super) fn inode_of(&self, id: ObjectId) -> u64 {
        match &self.objects[id].kind {
            Kind::Pipe(end) => 2 * u64::from(end.pipe.number()) + 2,
            _ => 2 * u64::from(id.number()) + 1,
        }
    }

    pub(super) fn retain(&mut self, id: ObjectId) {
        self.objects[id].references += 1;
    }

    /// Gives up a reference. The last one closes the object.
    pub(super) fn release(&mut self, id: ObjectId) {
        let Some(object) = self.objects.get_mut(id) else { return };
        object.references -= 1;
        if object.references > 0 {
            return;
        }
        let Some(object) = self.objects.remove(id) else { return };
        for waiter in object.waiters {
            self.wake(waiter);
        }
        for (epoll, descriptor) in object.watchers {
            if let Some(Kind::Epoll(epoll)) =
                self.objects.get_mut(epoll).map(|epoll| &mut epoll.kind)
            {
                epoll.remove(descriptor, id);
            }
        }
        if matches!(object.kind, Kind::File(_)) {
            with_watches(self, |watches| watches.has_closed(id));
        }
        match object.kind {
            Kind::Socket(socket) => {
                self.tell_watch(object.host, id, &Happening::Closed);
                self.with_stack(object.host, |stack| stack.close(socket));
            }
            Kind::Pipe(end) => {
                for partner in self.pipes.close(id, end) {
                    self.notify(partner, ALL_EVENTS);
                }
            }
            Kind::Timer(alarm) => self.delete_alarm(alarm),
            Kind::Watches => self.watches.destroy(id),
            Kind::Terminal(side) => terminals::close(self, object.host, id, side),
            Kind::File(RealFile::Data(open)) => {
                self.hosts[object.host.index()].disk.release(open.file);
            }
            Kind::Printer(mut printer) | Kind::File(RealFile::Lines(mut printer)) => {
                printer.close(&mut self.events, &mut self.notices);
            }
            _ => {}
        }
    }

    /// Gives the caller a descriptor for an object, and takes over one reference. `flags` may
    /// contain `O_CLOEXEC` and `O_NONBLOCK`.
    pub(super) fn install(
        &mut self,
        call: &Call,
        object: ObjectId,
        flags: impl Into<u64>,
    ) -> SysResult<i64> {
        let flags = flags.into();
        self.objects[object].is_nonblocking |= flags & libc::O_NONBLOCK as u64 != 0;
        let arguments =
            [libc::AF_UNIX as u64, libc::SOCK_STREAM as u64 | flags & libc::O_CLOEXEC as u64];
        match self.threads[call.thread].tracee.call(Sysno::socket, &arguments) {
            Ok(descriptor) => {
                self.set_descriptor(call.process, descriptor as i32, Some(object));
                Ok(descriptor as i64)
            }
            Err(errno) => {
                self.release(object);
                Err(errno)
            }
        }
    }

    /// Changes what a descriptor refers to, and takes over one reference.
    pub(super) fn set_descriptor(&mut self, id: ProcessId, number: i32, object: Option<ObjectId>) {
        let descriptors = &mut self.processes[id].descriptors;
        let old = match object {
            Some(object) => descriptors.insert(number, object),
            None => descriptors.remove(&number),
        };
        if let Some(old) = old {
            self.release(old);
        }
    }

    /// Returns the object of a descriptor, which may be a real file.
    pub(super) fn object_of(&self, call: &Call, descriptor: impl Into<Fd>) -> Option<ObjectId> {
        self.processes[call.process].descriptors.get(&descriptor.into().0).copied()
    }

    /// Returns the object of a descriptor that has only a placeholder in the real kernel.
    pub(super) fn simulated(&self, call: &Call, descriptor: impl Into<Fd>) -> Option<ObjectId> {
        let object = self.object_of(call, descriptor)?;
        (!matches!(self.objects[object].kind, Kind::File(_))).then_some(object)
    }

    /// Returns the events of `poll` that hold now.
    pub(super) fn readiness(&self, id: ObjectId) -> u32 {
        let readable_if = |is_readable: bool| if is_readable { READABLE } else { 0 };
        match &self.objects[id].kind {
            Kind::Socket(socket) => self.stack(self.objects[id].host).readiness(*socket),
            Kind::Pipe(end) => self.pipes.all[end.pipe].readiness(*end),
            Kind::Epoll(epoll) => readable_if(epoll.has_events(self)),
            Kind::Counter(counter) => counter.readiness(),
            Kind::Timer(alarm) => readable_if(self.alarms[*alarm].expirations > 0),
            Kind::Signals { process, mask } => readable_if(self.pending_in(*process) & mask != 0),
            Kind::Process(pid) => {
                readable_if(!self.hosts[self.objects[id].host.index()].processes.contains_key(pid))
            }
            Kind::Random | Kind::File(_) => READABLE | WRITABLE,
            Kind::Printer(_) => WRITABLE,
            Kind::Watches => readable_if(self.watches.has_events(id)),
            Kind::Terminal(side) => {
                let terminals = &self.hosts[self.objects[id].host.index()].terminals;
                terminals[side.number].level(side.is_master()).events
            }
            Kind::Reserved => 0,
        }
    }

    /// Tells all who wait for an object that these events may have begun.
    pub(super) fn notify(&mut self, id: ObjectId, events: u32) {
        let Some(object) = self.objects.get_mut(id) else { return };
        let (waiters, watchers) = (std::mem::take(&mut object.waiters), object.watchers.clone());
        // The signal can end a process, which the caller does not expect.
        if object.status_flags & libc::O_ASYNC != 0 && object.signal_target != 0 && events != 0 {
            self.timers.set(self.now, Timer::Readiness(id, libc::SIGIO));
        }
        match (object.owner, object.host) {
            (Owner::Program, _) => {}
            (Owner::IncludedClient, host) => self.wake_client(host),
            (Owner::Builtin, _) => _ = self.timers.set(self.now + REACTION, Timer::Serve(id)),
        }
        for waiter in waiters {
            self.wake(waiter);
        }
        for (watcher, descriptor) in watchers {
            if let Some(Kind::Epoll(epoll)) =
                self.objects.get_mut(watcher).map(|epoll| &mut epoll.kind)
                && epoll.mark(descriptor, id, events)
            {
                self.notify(watcher, READABLE);
            }
        }
    }
}
