//! Calls that take paths. The real kernel runs them, with the paths that belong to the host.

use super::{Answer, Call, Reply, fail, has};
use crate::machine::host::disk::OpenFile;
use crate::machine::host::system_files::SystemFile;
use crate::machine::lines::{Destination, Printer};
use crate::machine::objects::{Kind, RealFile};
use crate::machine::trace::tracee::SysResult;
use crate::machine::trace::vdso;
use crate::machine::{Action, Machine};
use splitbrain::world::CrashPoint;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use syscalls::Sysno;

const PATH_BYTES_MAX: usize = libc::PATH_MAX as usize;

/// A path in the arguments of a call.
pub(super) struct Named {
    /// The path that the program has given.
    pub(super) seen: PathBuf,
    /// The descriptor of the folder at which a relative path starts, if the call takes one.
    pub(super) folder: Option<u64>,
}

impl Named {
    pub(super) fn is_empty(&self) -> bool {
        self.seen.as_os_str().is_empty()
    }
}

/// Returns the descriptor that a path such as `/dev/stdout` stands for.
fn descriptor_in(path: &Path) -> Option<u64> {
    let path = path.to_str()?;
    let standard =
        ["/dev/stdin", "/dev/stdout", "/dev/stderr"].iter().position(|name| *name == path);
    let number =
        || path.strip_prefix("/dev/fd/").or(path.strip_prefix("/proc/self/fd/"))?.parse().ok();
    standard.map(|number| number as u64).or_else(number)
}

impl Machine {
    /// The path under which this process finds a descriptor of a program.
    pub(super) fn descriptor_path(&self, call: &Call, descriptor: impl Into<super::Fd>) -> PathBuf {
        let thread = self.threads[call.thread].tracee.id;
        match descriptor.into().0 {
            libc::AT_FDCWD => format!("/proc/{thread}/cwd").into(),
            descriptor => format!("/proc/{thread}/fd/{descriptor}").into(),
        }
    }

    /// Translates the path in argument `index`. `folder` is the index of its folder. A call with two
    /// paths needs a different `slot` for each.
    pub(super) fn translate(
        &mut self,
        call: &Call,
        arguments: &mut [u64; 6],
        folder: Option<usize>,
        index: usize,
        slot: u64,
    ) -> SysResult<Named> {
        let bytes = if arguments[index] == 0 {
            Vec::new()
        } else {
            call.memory.string(arguments[index], PATH_BYTES_MAX)?
        };
        let seen = PathBuf::from(OsString::from_vec(bytes));
        let system_file = self.system_file(call, &seen);
        let files = &self.hosts[call.host.index()].files;
        let real = match system_file {
            Some(SystemFile::Missing) => return fail(libc::ENOENT),
            Some(SystemFile::Real(real)) => real,
            Some(SystemFile::Content(text)) => {
                let real = files.system().join(seen.to_string_lossy().replace('/', "-"));
                if fs::read(&real).ok().is_none_or(|old| old != text.as_bytes()) {
                    fs::write(&real, text)?;
                }
                real
            }
            None => files.real_path(&seen),
        };
        if real.as_os_str() != seen.as_os_str() {
            arguments[index] = vdso::SCRATCH + slot * 2 * PATH_BYTES_MAX as u64;
            call.memory.write(arguments[index], &[real.as_os_str().as_bytes(), &[0]].concat())?;
        }
        Ok(Named { seen, folder: folder.map(|folder| arguments[folder]) })
    }

    /// Returns the real, absolute path of an entry, without links before its last name. `None` if
    /// its folder does not exist.
    pub(crate) fn resolve(&self, call: &Call, folder: Option<u64>, seen: &Path) -> Option<PathBuf> {
        let start = self.descriptor_path(call, folder.unwrap_or(libc::AT_FDCWD as u64));
        let path = start.join(self.hosts[call.host.index()].files.real_path(seen));
        match (path.parent(), seen.file_name()) {
            (Some(parent), Some(_)) => Some(parent.canonicalize().ok()?.join(path.file_name()?)),
            _ => path.canonicalize().ok(),
        }
    }

    pub(super) fn resolve_named(&self, call: &Call, named: &Named) -> Option<PathBuf> {
        self.resolve(call, named.folder, &named.seen)
    }

    /// Runs the call, with its own arguments if they are unchanged. That is faster.
    fn pass(&mut self, call: &Call, arguments: [u64; 6]) -> Answer {
        if arguments == call.arguments {
            Ok(Reply::Real)
        } else {
            self.real_with(call, arguments).map(Reply::Value)
        }
    }

    pub(super) fn pass_with_path(
        &mut self,
        call: &Call,
        folder: Option<usize>,
        index: usize,
    ) -> Answer {
        let mut arguments = call.arguments;
        self.translate(call, &mut arguments, folder, index, 0)?;
        self.pass(call, arguments)
    }

    /// Call this after an entry of a folder was created or removed.
    fn touch_parent(&mut self, call: &Call, real: &Path) {
        let files = &self.hosts[call.host.index()].files;
        if let Some(parent) = real.parent().filter(|parent| files.contains(parent)) {
            self.touch(call.host, parent);
        }
    }

    /// Returns the number of the line file with this real path.
    pub(super) fn line_file_at(&self, call: &Call, real: &Path) -> Option<usize> {
        self.line_files.find(&self.hosts[call.host.index()].files.seen_path(real))
    }

    /// Follows the writes to a new descriptor, if it belongs to a line file or to a shared file.
    fn follow_writes(&mut self, call: &Call, descriptor: i64, flags: u64) -> SysResult<()> {
        let files = &self.hosts[call.host.index()].files;
        if !has(flags, libc::O_WRONLY | libc::O_RDWR)
            || self.line_files.is_empty() && !files.has_shared_folder()
        {
            return Ok(());
        }
        // Only the kernel knows where a link to `/dev/stdout` leads.
        let path = self.descriptor_path(call, descriptor as u64);
        let real = fs::read_link(&path)?;
        let file = match self.line_file_at(call, &real) {
            Some(number) => RealFile::Lines(Printer::new(
                self.processes[call.process].program,
                Destination::File(number),
            )),
            None if files.is_shared(&real) => RealFile::Shared(path.metadata()?.ino()),
            None => return Ok(()),
        };
        if has(flags, libc::O_TRUNC) && matches!(file, RealFile::Shared(_)) {
            self.touch(call.host, &real);
        }
        let object = self.add_object(call.host, Kind::File(file));
        self.set_descriptor(call.process, descriptor as i32, Some(object));
        Ok(())
    }

    /// Names a change of a real file in the report. All hosts and all runs share such a file.
    pub(super) fn check_private(&mut self, call: &Call, real: &Path) {
        let is_special = ["/dev", "/proc"].iter().any(|folder| real.starts_with(folder));
        if !is_special && !self.hosts[call.host.index()].files.contains(real) {
            let program = self.processes[call.process].name.clone();
            self.warn(|| {
                format!(
                    "{program} changes {}, a real file that all nodes and runs share: use {{data}}",
                    real.display()
                )
            });
        }
    }

    pub(super) fn open_path(
        &mut self,
        call: &Call,
        folder: Option<usize>,
        index: usize,
        flags: u64,
    ) -> Answer {
        let mut arguments = call.arguments;
        let named = self.translate(call, &mut arguments, folder, index, 0)?;
        if ["/dev/random", "/dev/urandom"].iter().any(|name| named.seen == Path::new(name)) {
            let object = self.add_object(call.host, Kind::Random);
            return self.install(call, object, flags).map(Reply::Value);
        }
        if let Some(object) =
            descriptor_in(&named.seen).and_then(|number| self.simulated(call, number))
        {
            self.retain(object);
            return self.install(call, object, flags & libc::O_CLOEXEC as u64).map(Reply::Value);
        }
        if !has(flags, libc::O_WRONLY | libc::O_RDWR | libc::O_CREAT) {
            self.notice_certificates(call, named.folder, &named.seen);
            self.note_read_file(call, named.folder, &named.seen);
            return self.pass(call, arguments);
        }
        // The disk could not follow a file without a name. Programs then create one with a name.
        if has(flags, libc::O_TMPFILE & !libc::O_DIRECTORY) {
            return fail(libc::EOPNOTSUPP);
        }
        // In this process, `/dev/stdout` would lead to another file.
        let of_descriptor =
            descriptor_in(&named.seen).map(|number| self.descriptor_path(call, number));
        let Some(entry) = of_descriptor.or_else(|| self.resolve_named(call, &named)) else {
            return self.pass(call, arguments);
        };
        let real = entry.canonicalize().unwrap_or(entry);
        let kind = real.metadata().map(|metadata| metadata.file_type()).ok();
        if kind.is_some_and(|kind| kind.is_fifo()) {
            return self.open_named_pipe(call, &real, flags);
        }
        let (now, disk) = (self.now, &mut self.hosts[call.host.index()].disk);
        if !disk.contains(&real) || kind.is_some_and(|kind| !kind.is_file()) {
            let descriptor = self.real_with(call, arguments)?;
            self.check_private(call, &real);
            if kind.is_none() {
                self.touch_parent(call, &real);
                self.identities(call.host, &real).forget(&real);
            }
            self.follow_writes(call, descriptor, flags)?;
            return Ok(Reply::Value(descriptor));
        }
        if kind.is_none() && disk.is_full && has(flags, libc::O_CREAT) {
            return fail(libc::ENOSPC);
        }
        if has(flags, libc::O_TRUNC)
            && !has(flags, libc::O_EXCL)
            && let Ok(file) = disk.open(&real)
        {
            disk.will_resize(now, &file, 0);
        }
        let descriptor = self.real_with(call, arguments)?;
        if kind.is_none() {
            self.touch_parent(call, &real);
            self.identities(call.host, &real).forget(&real);
        }
        let disk = &mut self.hosts[call.host.index()].disk;
        if kind.is_none() {
            disk.has_created(now, real.clone());
        }
        // This fails for a new file without the permission to read. Its content counts as durable.
        if let Ok(file) = disk.open(&real) {
            let file = RealFile::Data(OpenFile { file, is_synchronous: has(flags, libc::O_DSYNC) });
            let object = self.add_object(call.host, Kind::File(file));
            self.set_descriptor(call.process, descriptor as i32, Some(object));
        }
        Ok(Reply::Value(descriptor))
    }

    /// The calls that create, remove or rename an entry of a folder, except for `open`.
    pub(super) fn change_names(&mut self, call: &Call, kind: Sysno) -> Answer {
        use Sysno as S;
        // The indexes of the folder and the path: of the old entry, if there are two, and of the
        // entry that the call creates or removes.
        let (old, (folder, index)) = match kind {
            S::mkdir | S::unlink | S::rmdir => (None, (None, 0)),
            S::mkdirat | S::unlinkat => (None, (Some(0), 1)),
            S::symlink | S::link | S::rename => (Some((None, 0)), (None, 1)),
            S::symlinkat => (Some((None, 0)), (Some(1), 2)),
            _ => (Some((Some(0), 1)), (Some(2), 3)),
        };
        let mut arguments = call.arguments;
        let named = self.translate(call, &mut arguments, folder, index, 0)?;
        let old = old
            .map(|(folder, index)| self.translate(call, &mut arguments, folder, index, 1))
            .transpose()?;
        let old = old.and_then(|old| self.resolve_named(call, &old));
        let Some(real) = self.resolve_named(call, &named) else {
            return self.pass(call, arguments);
        };
        let (removes, renames) = (
            matches!(kind, S::unlink | S::unlinkat | S::rmdir),
            matches!(kind, S::rename | S::renameat | S::renameat2),
        );
        if kind == S::renameat2 && has(arguments[4], libc::RENAME_EXCHANGE as i32) {
            return self.not_simulated(call, "RENAME_EXCHANGE");
        }
        let (now, disk) = (self.now, &self.hosts[call.host.index()].disk);
        let is_on_disk = disk.contains(&real);
        let files = &self.hosts[call.host.index()].files;
        let moves = |is_in: &dyn Fn(&Path) -> bool| {
            old.as_ref().is_some_and(|old| is_in(old) != is_in(&real))
        };
        let links = matches!(kind, S::link | S::linkat);
        // After this error, `mv` copies the file, and so the lines of a line file are not lost.
        if renames
            && (moves(&|path| disk.contains(path)) || self.line_file_at(call, &real).is_some())
            || (renames || links) && moves(&|path| files.is_shared(path))
        {
            return fail(libc::EXDEV);
        }
        if is_on_disk && disk.is_full && !removes && !renames && !real.exists() {
            return fail(libc::ENOSPC);
        }
        let replaced = if is_on_disk && (removes || renames) { disk.keep(&real) } else { None };
        self.real_with(call, arguments)?;
        self.check_private(call, &real);
        self.touch_parent(call, &real);
        self.report(call.host, |machine| {
            let name = |real| machine.hosts[call.host.index()].disk.name_of(real);
            match old.as_deref() {
                Some(old) if renames => {
                    Some(Action::Renamed { from: name(old)?, to: name(&real)? })
                }
                _ if removes => name(&real).map(Action::Removed),
                _ => None,
            }
        });
        if matches!(kind, S::mkdir | S::mkdirat | S::symlink | S::symlinkat) {
            self.identities(call.host, &real).forget(&real);
        }
        let disk = &mut self.hosts[call.host.index()].disk;
        match (old.filter(|_| renames), replaced) {
            _ if !is_on_disk => {}
            (Some(old), replaced) => {
                disk.has_renamed(now, old, real, replaced);
                self.reach(call.host, CrashPoint::Compaction);
            }
            (None, Some(removed)) => disk.has_removed(now, removed),
            (None, None) if removes => {}
            (None, None) => disk.has_created(now, real),
        }
        Ok(Reply::Value(0))
    }

    pub(super) fn getcwd(&mut self, call: &Call, buffer: u64, capacity: u64) -> Answer {
        let real = fs::read_link(self.descriptor_path(call, libc::AT_FDCWD as u64))?;
        let mut bytes =
            self.hosts[call.host.index()].files.seen_path(&real).into_os_string().into_vec();
        bytes.push(0);
        if bytes.len() as u64 > capacity {
            return fail(libc::ERANGE);
        }
        call.memory.write(buffer, &bytes).map(|()| Reply::Value(bytes.len() as i64))
    }

    pub(super) fn readlink(&mut self, call: &Call, folder: Option<usize>, index: usize) -> Answer {
        let mut arguments = call.arguments;
        let [buffer, capacity] = [arguments[index + 1], u64::from(arguments[index + 2] as u32)];
        let named = self.translate(call, &mut arguments, folder, index, 0)?;
        let target = if named.seen == Path::new("/proc/self") {
            self.processes[call.process].pid.to_string().into()
        } else {
            let scratch = vdso::SCRATCH + 2 * PATH_BYTES_MAX as u64;
            (arguments[index + 1], arguments[index + 2]) = (scratch, PATH_BYTES_MAX as u64);
            let length = self.real_with(call, arguments)?;
            let real =
                PathBuf::from(OsString::from_vec(call.memory.read(scratch, length as usize)?));
            self.hosts[call.host.index()].files.seen_path(&real)
        };
        let bytes = target.as_os_str().as_bytes();
        let bytes = bytes.get(..capacity as usize).unwrap_or(bytes);
        call.memory.write(buffer, bytes)?;
        Ok(Reply::Value(bytes.len() as i64))
    }
}
