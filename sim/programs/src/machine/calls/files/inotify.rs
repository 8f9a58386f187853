//! The calls of inotify(7), and what the other calls on files tell its watches.

use super::{At, CURRENT, FileCall, Target};
use crate::machine::Machine;
use crate::machine::calls::{Answer, Fd, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::objects::{Kind, ObjectId, READABLE};
use crate::machine::timers::Timer;
use crate::machine::trace::tracee::SysResult;
use crate::machine::tree::{Caller as _, Entry, Follow, Found, Name, Origin};
use crate::machine::watches::{Subject, Watches};

const EVENTS: u32 = libc::IN_ALL_EVENTS | libc::IN_UNMOUNT | libc::IN_Q_OVERFLOW | libc::IN_IGNORED;
const BOTH_WAYS: u32 = libc::IN_MASK_ADD | libc::IN_MASK_CREATE;
const OPTIONS: u32 = BOTH_WAYS
    | libc::IN_ONLYDIR
    | libc::IN_DONT_FOLLOW
    | libc::IN_EXCL_UNLINK
    | libc::IN_ISDIR
    | libc::IN_ONESHOT;

/// Changes the watches, and wakes those who wait for their events.
pub(crate) fn with_watches<T>(machine: &mut Machine, change: impl FnOnce(&mut Watches) -> T) -> T {
    let result = change(&mut machine.watches);
    let mut woken = machine.watches.take_woken();
    woken.dedup();
    for instance in woken {
        machine.notify(instance, READABLE);
        // In a shared folder, the instance may be on a host that has had its turn.
        machine.timers.set(machine.now, Timer::HostIsFree);
    }
    result
}

pub(super) fn subject(entry: &Entry, name: Option<Name>) -> Subject {
    let name = name.filter(|name| name.folder.device == entry.status.device);
    Subject { file: entry.file(), is_folder: entry.is_folder(), name, is_removed: entry.is_removed }
}

/// Describes a name that is about to go, and tells whether it is the last one of its file.
pub(super) fn leaving(found: &Found) -> Option<(Subject, bool)> {
    let entry = found.entry.as_ref()?;
    Some((subject(entry, found.last_name()), entry.is_folder() || entry.status.links <= 1))
}

impl FileCall<'_> {
    pub(super) fn inotify_init(&mut self, flags: Flags) -> Answer {
        let (machine, call) = (&mut *self.machine, self.call);
        flags.only(libc::IN_CLOEXEC | libc::IN_NONBLOCK)?;
        let object = machine.add_object(call.host, Kind::Watches);
        machine.watches.create(object, call.host).inspect_err(|_| machine.release(object))?;
        machine.install(call, object, flags).map(Reply::Value)
    }

    fn instance(&mut self, descriptor: Fd) -> SysResult<ObjectId> {
        match self.find_with_object(Target::Open(descriptor))?.1 {
            Some(object) if matches!(self.machine.objects[object].kind, Kind::Watches) => {
                Ok(object)
            }
            _ => fail(libc::EINVAL),
        }
    }

    pub(super) fn add_watch(&mut self, descriptor: Fd, path: Pointer, mask: u32) -> Answer {
        if mask == 0 || mask & !(EVENTS | OPTIONS) != 0 || mask & BOTH_WAYS == BOTH_WAYS {
            return fail(libc::EINVAL);
        }
        let instance = self.instance(descriptor)?;
        let stays = if mask & libc::IN_DONT_FOLLOW == 0 { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
        let entry = self.find(Target::Path(At(CURRENT, path), Flags(stays)))?;
        if mask & libc::IN_ONLYDIR != 0 && !entry.is_folder() {
            return fail(libc::ENOTDIR);
        }
        self.view().check(&entry, libc::R_OK)?;
        let program = self.machine.processes[self.call.process].name.clone();
        if mask & (libc::IN_ACCESS | libc::IN_CLOSE_NOWRITE) != 0 {
            self.machine.warn(|| {
                format!("{program} uses `IN_ACCESS` or `IN_CLOSE_NOWRITE`, which are not simulated: `inotify` reports no reads")
            });
        }
        if entry.origin == Origin::Real && mask & (libc::IN_MODIFY | libc::IN_CLOSE_WRITE) != 0 {
            self.machine.warn(|| {
                format!("{program} watches {}, which is on the real disk: `inotify` reports no writes there", entry.seen.display())
            });
        }
        self.machine.watches.add(instance, entry.file(), mask).map(|it| Reply::Value(it.into()))
    }

    pub(super) fn remove_watch(&mut self, descriptor: Fd, number: i32) -> Answer {
        let instance = self.instance(descriptor)?;
        let has_existed = with_watches(self.machine, |watches| watches.remove(instance, number));
        if has_existed { SUCCESS } else { fail(libc::EINVAL) }
    }

    /// Finds the folder of an entry, whatever the permissions on the way are.
    pub(super) fn name_of(&mut self, entry: &Entry) -> Option<Name> {
        let Machine { hosts, nodes, .. } = self.machine;
        let host = &mut hosts[self.call.host.index()];
        let administrator = host.tree.administrator();
        let folder = entry.seen.parent().filter(|folder| folder.is_absolute())?;
        let found = host.view(nodes, &administrator).resolve(None, folder, Follow::Yes).ok()?;
        Some(Name { folder: found.entry?.file(), name: entry.seen.file_name()?.to_owned() })
    }

    /// Reports an event such as `IN_ATTRIB`.
    pub(super) fn tell_watches(&mut self, entry: &Entry, event: u32) {
        if !self.machine.watches.is_empty() {
            let subject = subject(entry, self.name_of(entry));
            with_watches(self.machine, |watches| watches.has_used(&subject, event));
        }
    }
}
