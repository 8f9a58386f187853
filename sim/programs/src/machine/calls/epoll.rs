//! `epoll`, with level-triggered, edge-triggered and one-shot entries.

use super::poll::milliseconds;
use super::time::Unit;
use super::{Answer, Call, Fd, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::objects::{ALL_EVENTS, FAILED, HUNG_UP, Kind, ObjectId, READABLE};
use crate::machine::trace::tracee::{Errno, SysResult};
use std::collections::{BTreeMap, VecDeque};
use syscalls::Sysno;

/// As in Linux, an entry belongs to a descriptor and to the object that it had at that time.
type Key = (i32, u32);

#[derive(Clone)]
struct Entry {
    object: ObjectId,
    /// The wanted events with the flags. 0 after a one-shot entry was reported.
    events: u32,
    data: [u8; 8],
    is_candidate: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Epoll {
    entries: BTreeMap<Key, Entry>,
    /// The entries that may be ready. A wait only looks at these.
    candidates: VecDeque<Key>,
}

impl Epoll {
    /// Notes that events of an object may have begun. Returns whether its entry wants them.
    pub(crate) fn mark(&mut self, descriptor: i32, object: ObjectId, events: u32) -> bool {
        let key = (descriptor, object.number());
        let Some(entry) = self.entries.get_mut(&key).filter(|entry| entry.events & events != 0)
        else {
            return false;
        };
        if !std::mem::replace(&mut entry.is_candidate, true) {
            self.candidates.push_back(key);
        }
        true
    }

    pub(crate) fn remove(&mut self, descriptor: i32, object: ObjectId) -> bool {
        let key = (descriptor, object.number());
        let entry = self.entries.remove(&key);
        if entry.as_ref().is_some_and(|entry| entry.is_candidate) {
            self.candidates.retain(|other| *other != key);
        }
        entry.is_some()
    }

    pub(crate) fn has_events(&self, machine: &Machine) -> bool {
        let mut entries = self.candidates.iter().map(|key| &self.entries[key]);
        entries.any(|entry| machine.readiness(entry.object) & entry.events != 0)
    }
}

impl Machine {
    fn epoll(&mut self, id: ObjectId) -> SysResult<&mut Epoll> {
        if let Kind::Epoll(epoll) = &mut self.objects[id].kind {
            Ok(epoll)
        } else {
            fail(libc::EINVAL)
        }
    }

    /// Returns the simulated object of a descriptor. `if_real` is the error for another open one.
    fn pollable(&self, call: &Call, descriptor: Fd, if_real: i32) -> SysResult<ObjectId> {
        let is_pollable = |&object: &ObjectId| !matches!(self.objects[object].kind, Kind::Random);
        self.simulated(call, descriptor).filter(is_pollable).ok_or_else(|| {
            let is_open = descriptor.0 >= 0 && self.descriptor_path(call, descriptor).is_symlink();
            Errno(if is_open { if_real } else { libc::EBADF })
        })
    }

    pub(super) fn epoll_create(&mut self, call: &Call, size: i32) -> Answer {
        if size <= 0 { fail(libc::EINVAL) } else { self.epoll_create1(call, Flags(0)) }
    }

    pub(super) fn epoll_create1(&mut self, call: &Call, flags: Flags) -> Answer {
        let flags = flags.only(libc::EPOLL_CLOEXEC)?;
        let object = self.add_object(call.host, Kind::Epoll(Epoll::default()));
        self.install(call, object, flags).map(Reply::Value)
    }

    /// Returns whether `outer` is `inner`, or watches it directly or through other objects.
    fn contains(&self, outer: ObjectId, inner: ObjectId) -> bool {
        let watchers = self.objects.get(inner).map_or(&[][..], |object| &object.watchers);
        outer == inner || watchers.iter().any(|&(watcher, _)| self.contains(outer, watcher))
    }

    pub(super) fn epoll_ctl(
        &mut self,
        call: &Call,
        epoll: Fd,
        operation: i32,
        descriptor: Fd,
        event: Pointer,
    ) -> Answer {
        let mut bytes = [0; 12];
        if operation != libc::EPOLL_CTL_DEL {
            call.memory.read_into(event, &mut bytes)?;
        }
        let [a, b, c, d, data @ ..] = bytes;
        let events = u32::from_le_bytes([a, b, c, d]) | FAILED | HUNG_UP;
        let id = self.pollable(call, epoll, libc::EINVAL)?;
        let object = self.pollable(call, descriptor, libc::EPERM)?;
        let (descriptor, key) = (descriptor.0, (descriptor.0, object.number()));
        // `EPOLLEXCLUSIVE` wakes "one or more" waiters, so waking all is legal.
        let is_exclusive = |events: u32| events & libc::EPOLLEXCLUSIVE as u32 != 0;
        let was_exclusive =
            self.epoll(id)?.entries.get(&key).is_some_and(|old| is_exclusive(old.events));
        let is_valid = match operation {
            libc::EPOLL_CTL_ADD => !is_exclusive(events) || events & libc::EPOLLONESHOT as u32 == 0,
            libc::EPOLL_CTL_MOD => !is_exclusive(events) && !was_exclusive,
            _ => operation == libc::EPOLL_CTL_DEL,
        };
        if !is_valid || id == object {
            return fail(libc::EINVAL);
        }
        match (operation, self.epoll(id)?.entries.contains_key(&key)) {
            (libc::EPOLL_CTL_ADD, true) => return fail(libc::EEXIST),
            (libc::EPOLL_CTL_ADD, false) if self.contains(object, id) => return fail(libc::ELOOP),
            (libc::EPOLL_CTL_ADD, false) => self.objects[object].watchers.push((id, descriptor)),
            (_, false) => return fail(libc::ENOENT),
            (_, true) => drop(self.epoll(id)?.remove(descriptor, object)),
        }
        if operation == libc::EPOLL_CTL_DEL {
            self.objects[object].watchers.retain(|watcher| *watcher != (id, descriptor));
            return SUCCESS;
        }
        self.epoll(id)?.entries.insert(key, Entry { object, events, data, is_candidate: false });
        if self.readiness(object) & events != 0
            && self.epoll(id)?.mark(descriptor, object, ALL_EVENTS)
        {
            self.notify(id, READABLE);
        }
        SUCCESS
    }

    pub(super) fn epoll_wait(
        &mut self,
        call: &Call,
        descriptor: Fd,
        list: Pointer,
        count_max: i32,
        timeout: u64,
        mask: u64,
    ) -> Answer {
        let id = self.pollable(call, descriptor, libc::EINVAL)?;
        if count_max <= 0 {
            return fail(libc::EINVAL);
        }
        let (mut bytes, mut ready) = (Vec::new(), 0);
        for _ in 0..self.epoll(id)?.candidates.len() {
            let epoll = self.epoll(id)?;
            let Some(key) = epoll.candidates.pop_front_if(|_| ready < count_max as usize) else {
                break;
            };
            let object = epoll.entries[&key].object;
            let readiness = self.readiness(object);
            let epoll = self.epoll(id)?;
            let Some(entry) = epoll.entries.get_mut(&key) else { continue };
            let (events, flags) = (readiness & entry.events, entry.events as i32);
            entry.is_candidate = events != 0 && flags & (libc::EPOLLET | libc::EPOLLONESHOT) == 0;
            epoll.candidates.extend(entry.is_candidate.then_some(key));
            if events != 0 {
                bytes.extend(events.to_le_bytes().into_iter().chain(entry.data));
                ready += 1;
                if flags & libc::EPOLLONESHOT != 0 {
                    entry.events = 0;
                }
                self.processes[call.process].favourites.add(key.0);
            }
        }
        let timeout_ns = if call.is(Sysno::epoll_pwait2) {
            Unit::Nanoseconds.read(call.memory, timeout)?
        } else {
            milliseconds(timeout as i32)
        };
        if self.stops_polling(call, ready, timeout_ns) {
            return call.memory.write(list, &bytes).map(|()| Reply::Value(ready as i64));
        }
        self.wait_for(call, id);
        self.wait_with_mask(call, if call.is(Sysno::epoll_wait) { 0 } else { mask })
    }
}
