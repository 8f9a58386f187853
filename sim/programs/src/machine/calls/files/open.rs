//! `open` and its variants.

use super::inotify::{subject, with_watches};
use super::{At, CURRENT, FileCall};
use crate::machine::calls::{Answer, Fd, Flags, Pointer, Reply, fail, terminals};
use crate::machine::host::disk::OpenFile;
use crate::machine::lines::{Destination, Printer};
use crate::machine::objects::{Kind, ObjectId, RealFile};
use crate::machine::terminal;
use crate::machine::trace::tracee::SysResult;
use crate::machine::tree::{Caller as _, Entry, Follow, Name, Opening, Origin, View};
use std::path::Path;
use syscalls::Sysno;

/// `O_TMPFILE` without `O_DIRECTORY`.
const UNNAMED: i32 = libc::O_TMPFILE & !libc::O_DIRECTORY;
/// `VALID_OPEN_FLAGS` of linux/fcntl.h.
const KNOWN: i32 = 0o37_777_703;
/// The flags that count beside `O_PATH`.
const OF_PATH: i32 = libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW | libc::O_CLOEXEC;

impl FileCall<'_> {
    /// Unlike `openat`, this call refuses what it does not know.
    pub(super) fn openat2(&mut self, at: At, how: Pointer, size_bytes: usize) -> Answer {
        match size_bytes {
            ..24 => return fail(libc::EINVAL),
            4097.. => return fail(libc::E2BIG),
            _ if self.call.memory.read(how + 24, size_bytes - 24)?.iter().any(|&it| it != 0) => {
                return fail(libc::E2BIG);
            }
            _ => {}
        }
        let [wide_flags, mode, rules] = self.call.memory.words(how)?;
        let flags = Flags(wide_flags as i32);
        flags.only(if flags.has(libc::O_PATH) { OF_PATH } else { KNOWN })?;
        let mode_max = if flags.has(libc::O_CREAT | UNNAMED) { 0o7777 } else { 0 };
        let scopes = libc::RESOLVE_BENEATH | libc::RESOLVE_IN_ROOT;
        let is_unknown = wide_flags >> 32 != 0 || rules >= 2 * libc::RESOLVE_CACHED;
        if is_unknown || mode > mode_max || rules & scopes == scopes {
            return fail(libc::EINVAL);
        }
        if rules & libc::RESOLVE_CACHED != 0 && flags.has(libc::O_CREAT | libc::O_TRUNC | UNNAMED) {
            return fail(libc::EAGAIN);
        }
        self.open(at, flags, mode as u32, rules)
    }

    pub(super) fn open(&mut self, at: At, flags: Flags, mode: u32, rules: u64) -> Answer {
        let flags = if flags.has(libc::O_PATH) { Flags(flags.0 & OF_PATH) } else { flags };
        let (creates, is_unnamed) = (flags.has(libc::O_CREAT), flags.has(UNNAMED));
        if creates && flags.has(libc::O_DIRECTORY)
            || is_unnamed && !(flags.has(libc::O_DIRECTORY) && flags.has(libc::O_ACCMODE))
        {
            return fail(libc::EINVAL);
        }
        let path = self.read_path(at.1)?;
        let has_slash = path.as_os_str().as_encoded_bytes().ends_with(b"/");
        let follow = match flags.has(libc::O_NOFOLLOW) {
            _ if creates && (has_slash || flags.has(libc::O_EXCL)) => Follow::Never,
            true => Follow::No,
            false => Follow::Yes,
        };
        let found = self.walk(at.0, &path, follow, rules)?;
        if let Some(object) = self.object_behind(&found)
            && !flags.has(libc::O_PATH | libc::O_DIRECTORY)
        {
            return self.reopen(object, flags);
        }
        // A copy in the layer starts with this content, too.
        if let Some(entry) = &found.entry
            && entry.is_file()
            && !flags.has(libc::O_TRUNC | libc::O_PATH)
            && (entry.origin == Origin::Base || !flags.has(libc::O_ACCMODE))
        {
            self.machine.note_read_file(entry);
        }
        let (now, mode) = (self.machine.now, self.masked(mode));
        let name = match &found.entry {
            _ if is_unnamed || !flags.has(libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) => None,
            Some(entry) if found.through.is_some() => self.name_of(entry),
            _ => found.last_name(),
        };
        let (entry, descriptor) = match self.view().open(found, flags.0)? {
            Opening::Existing(entry) => return self.open_existing(&path, &entry, name, flags),
            Opening::New { folder, seen, real } => {
                self.check_space(&real, false)?;
                let descriptor = self.open_real(&real, flags.0, first_mode(&folder, mode))?;
                let entry = self.view().has_created(&folder, [seen, real], mode)?;
                let created = subject(&entry, name.clone());
                with_watches(self.machine, |watches| {
                    watches.has_created(&created);
                    watches.has_used(&created, libc::IN_OPEN);
                });
                let disk = &mut self.machine.hosts[self.call.host.index()].disk;
                if disk.contains(&entry.real) {
                    disk.has_created(now, entry.real.clone());
                }
                (entry, descriptor)
            }
            Opening::Unnamed { folder } => {
                self.check_space(&folder.real, false)?;
                let descriptor =
                    self.open_real(&folder.real, flags.0, first_mode(&folder, mode))?;
                let handle = self.machine.descriptor_path(self.call, descriptor);
                let may_get_name = !flags.has(libc::O_EXCL);
                let entry =
                    self.view().has_created_unnamed(&folder, &handle, mode, may_get_name)?;
                if entry.origin == Origin::Real {
                    return Ok(Reply::Value(descriptor.0.into()));
                }
                (entry, descriptor)
            }
        };
        Ok(self.follow_writes(&entry, name, descriptor, flags))
    }

    /// Opens a simulated descriptor again, through a path such as `/dev/stdout`.
    fn reopen(&mut self, object: ObjectId, flags: Flags) -> Answer {
        let (object, flags) = match self.machine.objects[object].kind {
            Kind::Pipe(end) => {
                let access =
                    (flags.0 & libc::O_ACCMODE != libc::O_WRONLY, flags.has(libc::O_ACCMODE));
                (self.machine.open_end(self.call.host, end.pipe, access), flags)
            }
            Kind::Terminal(side) => {
                return terminals::open(self.machine, self.call, side.device, flags);
            }
            Kind::Printer(_) | Kind::Random => {
                self.machine.retain(object);
                (object, Flags(flags.0 & libc::O_CLOEXEC))
            }
            _ => return fail(libc::ENXIO),
        };
        self.machine.install(self.call, object, flags).map(Reply::Value)
    }

    /// `path` is what the caller has given.
    fn open_existing(
        &mut self,
        path: &Path,
        entry: &Entry,
        name: Option<Name>,
        flags: Flags,
    ) -> Answer {
        if !flags.has(libc::O_PATH) {
            self.tell_watches(entry, libc::IN_OPEN);
        }
        let (machine, call) = (&mut *self.machine, self.call);
        let writes = entry.is_file() && flags.has(libc::O_ACCMODE | libc::O_TRUNC);
        match entry.kind() {
            _ if flags.has(libc::O_PATH) => {}
            libc::S_IFIFO => return machine.open_named_pipe(call, &entry.real, flags),
            libc::S_IFCHR if terminal::is_device(entry.status.special_device) => {
                return terminals::open(machine, call, entry.status.special_device, flags);
            }
            libc::S_IFCHR if entry.real == *"/dev/random" || entry.real == *"/dev/urandom" => {
                let object = machine.add_object(call.host, Kind::Random);
                return machine.install(call, object, flags).map(Reply::Value);
            }
            libc::S_IFREG if !writes => machine.notice_certificates(call.host, path, entry),
            _ => {}
        }
        let real_flags = View::real_flags(entry, flags.0);
        let is_unchanged = real_flags == flags.0 && path.as_os_str() == entry.real.as_os_str();
        // The arguments are right as they are, which is faster.
        if !writes && is_unchanged && path.is_absolute() && !call.is(Sysno::openat2) {
            return Ok(Reply::Real);
        }
        let disk = &mut machine.hosts[call.host.index()].disk;
        if flags.has(libc::O_TRUNC)
            && disk.contains(&entry.real)
            && let Ok(file) = disk.open(&entry.real)
        {
            disk.will_resize(machine.now, file, 0);
        }
        let descriptor = self.open_real(&entry.real, real_flags, 0)?;
        if !writes {
            return Ok(Reply::Value(descriptor.0.into()));
        }
        if flags.has(libc::O_TRUNC) {
            self.view().touch(entry);
            self.tell_watches(entry, libc::IN_MODIFY);
        }
        Ok(self.follow_writes(entry, name, descriptor, flags))
    }

    fn open_real(&mut self, real: &Path, flags: i32, mode: u32) -> SysResult<Fd> {
        let arguments = [CURRENT.into(), self.place_path(real)?, Flags(flags).into(), mode.into()];
        Ok(Fd(self.machine.real(self.call, Sysno::openat, &arguments)? as i32))
    }

    /// Makes the writes to a new descriptor reach the disk, a line file, or the time of the file.
    fn follow_writes(
        &mut self,
        entry: &Entry,
        name: Option<Name>,
        descriptor: Fd,
        flags: Flags,
    ) -> Reply {
        let (machine, call) = (&mut *self.machine, self.call);
        let host = &mut machine.hosts[call.host.index()];
        let is_synchronous = flags.has(libc::O_DSYNC);
        let file = match (entry.origin, machine.line_files.find(&entry.seen)) {
            (Origin::Own, Some(number)) => {
                let program = machine.processes[call.process].program;
                Some(RealFile::Lines(Printer::new(program, Destination::File(number))))
            }
            (Origin::Own, None) if host.tree.is_durable(entry) => {
                let file = host.disk.open(&entry.real).ok();
                file.map(|file| RealFile::Data(OpenFile { file, is_synchronous }))
            }
            (Origin::Own, None) => Some(RealFile::Plain(entry.real_inode())),
            _ => None,
        };
        if let Some(file) = file {
            let object = machine.add_object(call.host, Kind::File(file));
            machine.set_descriptor(call.process, descriptor.0, Some(object));
            if flags.has(libc::O_ACCMODE) {
                machine.watches.add_writer(object, subject(entry, name));
            }
        }
        if entry.origin == Origin::Real {
            self.warn_of_real_change(&entry.real);
        } else if is_synchronous {
            self.warn_of_sync(&entry.real);
        }
        Reply::Value(descriptor.0.into())
    }

    /// Checks a `truncate`. Returns the file, unless it is a line file, which must stay empty.
    pub(in crate::machine::calls) fn prepare_resize(
        &mut self,
        path: Pointer,
        size_bytes: u64,
    ) -> SysResult<Option<Entry>> {
        if (size_bytes as i64) < 0 {
            return fail(libc::EINVAL);
        }
        let entry = self.find(super::Target::Path(At(CURRENT, path), Flags(0)))?;
        let entry = self.view().prepare_resize(&entry, size_bytes)?;
        if entry.origin == Origin::Real {
            self.warn_of_real_change(&entry.real);
        }
        Ok(self.machine.line_files.find(&entry.seen).is_none().then_some(entry))
    }

    /// Ends a `truncate`.
    pub(in crate::machine::calls) fn resize(&mut self, entry: &Entry, size_bytes: u64) -> Answer {
        let arguments = [self.place_path(&entry.real)?, size_bytes];
        self.machine.real(self.call, Sysno::truncate, &arguments)?;
        self.view().touch(entry);
        self.tell_watches(entry, libc::IN_MODIFY);
        Ok(Reply::Value(0))
    }
}

/// The real mode of a new file, until the tree has set it. On the real disk, it is the final one.
fn first_mode(folder: &Entry, mode: u32) -> u32 {
    if folder.origin == Origin::Real { mode } else { mode & 0o755 | 0o600 }
}
