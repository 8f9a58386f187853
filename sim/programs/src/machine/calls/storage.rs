//! Calls that change the content of files or make it durable.

use super::buffers::{Buffers, Transfer};
use super::{Answer, Call, OnSignal, Reply, SUCCESS, fail, has};
use crate::machine::host::disk::{DataFile, OpenFile};
use crate::machine::objects::{Kind, RealFile};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::{Action, Machine};
use splitbrain::Purpose;
use splitbrain::engine::parts::keyed;
use splitbrain::world::{CrashPoint, TraceKind};
use std::fs;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use syscalls::Sysno;

/// What a sync makes durable.
#[derive(Clone, Copy)]
pub(super) enum Synced<'a> {
    Everything,
    Open { inode: u64, descriptor: u64 },
    Mapped { inode: u64, real: &'a Path },
}

impl Synced<'_> {
    fn inode(self) -> Option<u64> {
        match self {
            Synced::Everything => None,
            Synced::Open { inode, .. } | Synced::Mapped { inode, .. } => Some(inode),
        }
    }
}

impl Machine {
    /// Returns the current path of an open file in the data folder. Programs rename open files.
    fn current_name(&self, call: &Call, descriptor: u64) -> Option<PathBuf> {
        let real = fs::read_link(self.descriptor_path(call, descriptor)).ok()?;
        self.hosts[call.host.index()].disk.name_of(&real)
    }

    fn report_sync(&mut self, call: &Call, synced: Synced<'_>, action: fn(PathBuf) -> Action) {
        self.report(call.host, |machine| {
            let name = match synced {
                Synced::Everything => Some(PathBuf::new()),
                Synced::Open { descriptor, .. } => machine.current_name(call, descriptor),
                Synced::Mapped { real, .. } => machine.hosts[call.host.index()].disk.name_of(real),
            };
            name.map(action)
        });
    }

    fn real_file(&self, call: &Call, descriptor: u64) -> Option<&RealFile> {
        let object = self.object_of(call, descriptor)?;
        if let Kind::File(file) = &self.objects[object].kind { Some(file) } else { None }
    }

    fn open_file(&self, call: &Call, descriptor: u64) -> Option<OpenFile> {
        if let RealFile::Data(file) = self.real_file(call, descriptor)? {
            Some(file.clone())
        } else {
            None
        }
    }

    /// Call this before a call changes the file of its first argument. Returns `false` for a line
    /// file, which must stay empty.
    fn may_change(&mut self, call: &Call) -> bool {
        match self.real_file(call, call.arguments[0]) {
            Some(&RealFile::Plain(inode)) => {
                self.nodes.touch(inode, self.hosts[call.host.index()].clock.shown_ns(true));
                true
            }
            file => !matches!(file, Some(RealFile::Lines(_))),
        }
    }

    /// Returns the position of a real descriptor, and whether its writes append.
    pub(super) fn file_position(&self, call: &Call, descriptor: u64) -> SysResult<(u64, bool)> {
        let path =
            format!("/proc/{}/fdinfo/{}", self.threads[call.thread].tracee.id, descriptor as i32);
        let mut bytes = [0; 64];
        let length = fs::File::open(path)?.read(&mut bytes)?;
        // The text starts with `pos: 123` and `flags: 0100002`.
        let text = String::from_utf8_lossy(&bytes[..length]);
        let field =
            |index, radix| u64::from_str_radix(text.split_whitespace().nth(index)?, radix).ok();
        let (position, flags) = field(1, 10).zip(field(3, 8)).ok_or(Errno(libc::EIO))?;
        Ok((position, has(flags, libc::O_APPEND)))
    }

    /// Fails if the disk has no space for a file of this size. Sets the time of the modification.
    fn modify(&mut self, call: &Call, file: &DataFile, size_bytes: u64) -> SysResult<()> {
        let host = &mut self.hosts[call.host.index()];
        if host.disk.is_full && size_bytes > file.size_bytes() {
            return fail(libc::ENOSPC);
        }
        self.nodes.touch(file.inode, host.clock.shown_ns(true));
        Ok(())
    }

    /// A write to a descriptor that is not simulated.
    pub(super) fn write_file(&mut self, call: &Call) -> Answer {
        let [descriptor, buffer, count, offset, _, flags] = call.arguments;
        if !self.may_change(call)
            && let Some(id) = self.object_of(call, descriptor)
        {
            return self.print(call, id, &Transfer::of(call)?);
        }
        let Some(OpenFile { file, is_synchronous }) = self.open_file(call, descriptor) else {
            return if self.simulated(call, descriptor).is_some() {
                fail(libc::ESPIPE)
            } else {
                Ok(Reply::Real)
            };
        };
        let synced = Synced::Open { inode: file.inode, descriptor };
        if let Some(written) = self.progress(call).result {
            return self.wait_for_sync(call, synced, written);
        }
        let flags = if call.is(Sysno::pwritev2) { flags } else { 0 };
        let bytes = if call.is(Sysno::write) || call.is(Sysno::pwrite64) {
            count.min(1 << 31)
        } else {
            Buffers::list(call.memory, buffer, count)?.bytes() as u64
        };
        let (position, appends) = self.file_position(call, descriptor)?;
        let has_offset = !call.is(Sysno::write) && !call.is(Sysno::writev) && offset as i64 >= 0;
        let offset = match (appends || has(flags, libc::RWF_APPEND), has_offset) {
            (true, _) => file.size_bytes(),
            (false, true) => offset,
            (false, false) => position,
        };
        if bytes > 0 {
            self.modify(call, &file, offset + bytes)?;
            self.hosts[call.host.index()].disk.will_write(self.now, &file, offset, bytes);
            self.report(call.host, |machine| {
                machine.current_name(call, descriptor).map(Action::Wrote)
            });
        }
        if !is_synchronous && !has(flags, libc::RWF_DSYNC | libc::RWF_SYNC) {
            return Ok(Reply::Real);
        }
        let written = self.real_with(call, call.arguments)?;
        self.record_file_write(call, written);
        self.progress(call).result = Some(written);
        self.wait_for_sync(call, synced, written)
    }

    fn resize(&mut self, call: &Call, file: &Rc<DataFile>, size_bytes: u64) -> SysResult<()> {
        if (size_bytes as i64) < 0 {
            return fail(libc::EINVAL);
        }
        self.modify(call, file, size_bytes)?;
        self.hosts[call.host.index()].disk.will_resize(self.now, file, size_bytes);
        Ok(())
    }

    pub(super) fn truncate(&mut self, call: &Call, size_bytes: u64) -> Answer {
        if call.is(Sysno::ftruncate) {
            if !self.may_change(call) {
                return SUCCESS;
            }
            if let Some(open) = self.open_file(call, call.arguments[0]) {
                self.resize(call, &open.file, size_bytes)?;
            }
            return self.real_with(call, call.arguments).and(SUCCESS);
        }
        let path = super::Pointer(call.arguments[0]);
        let Some(entry) = self.files(call).prepare_resize(path, size_bytes)? else {
            return SUCCESS;
        };
        let disk = &self.hosts[call.host.index()].disk;
        if disk.contains(&entry.real) {
            self.resize(call, &disk.open(&entry.real)?, size_bytes)?;
        }
        self.files(call).resize(&entry, size_bytes)
    }

    /// Only sets the size. The files are in memory, and databases allocate far more than they use.
    pub(super) fn fallocate(
        &mut self,
        call: &Call,
        descriptor: u64,
        mode: u64,
        offset: u64,
        bytes: u64,
    ) -> Answer {
        if !self.may_change(call) {
            return SUCCESS;
        }
        let Some(OpenFile { file, .. }) = self.open_file(call, descriptor) else {
            return Ok(Reply::Real);
        };
        let end = offset.saturating_add(bytes);
        match mode as i32 {
            0 if end > file.size_bytes() => {
                self.resize(call, &file, end)?;
                self.real(call, Sysno::ftruncate, &[descriptor, end]).and(SUCCESS)
            }
            0 | libc::FALLOC_FL_KEEP_SIZE => self.modify(call, &file, end).and(SUCCESS),
            _ => fail(libc::EOPNOTSUPP),
        }
    }

    pub(super) fn fsync(&mut self, call: &Call, descriptor: u64) -> Answer {
        if self.simulated(call, descriptor).is_some() {
            return fail(libc::EINVAL);
        }
        if let Some(open) = self.open_file(call, descriptor) {
            return self.wait_for_sync(
                call,
                Synced::Open { inode: open.file.inode, descriptor },
                0,
            );
        }
        let path = self.descriptor_path(call, descriptor);
        let real = fs::read_link(&path).map_err(|_| Errno(libc::EBADF))?;
        if !self.hosts[call.host.index()].disk.contains(&real) {
            self.files(call).warn_of_sync(&real);
            return SUCCESS;
        }
        self.wait_for_sync(call, Synced::Open { inode: path.metadata()?.ino(), descriptor }, 0)
    }

    /// Syncs a file, or all files. The call then returns `result`.
    pub(super) fn wait_for_sync(&mut self, call: &Call, synced: Synced<'_>, result: i64) -> Answer {
        let (node, now) = (call.host, self.now);
        let mut delay_ns = None;
        if self.progress(call).sync_mark.is_none() {
            let disk = &mut self.hosts[node.index()].disk;
            let draw = keyed(
                self.seed.key(Purpose::Disk),
                [node.index() as u64, now.as_nanos(), disk.mark()],
            );
            // A sync ends after those that began before it.
            disk.busy_until =
                disk.busy_until.max(now + Duration::from_nanos(disk.delays.draw(draw)));
            delay_ns = Some(disk.busy_until.since(now).as_nanos() as i64);
            self.progress(call).sync_mark = Some(disk.mark());
            self.report_sync(call, synced, Action::SyncStarted);
        }
        if !self.has_timed_out(call, delay_ns) || self.reach(node, CrashPoint::BeforeSync) {
            return Ok(Reply::Wait(OnSignal::KeepsWaiting));
        }
        let mark = self.progress(call).sync_mark.unwrap_or(0);
        if !self.hosts[node.index()].disk.sync(synced.inode(), mark) {
            self.stats.syncs_failed += 1;
            return fail(libc::EIO);
        }
        self.stats.syncs += 1;
        self.report_sync(call, synced, Action::SyncEnded);
        self.trace(None, || TraceKind::Synced { node });
        self.reach(node, CrashPoint::AfterSync);
        Ok(Reply::Value(result))
    }

    /// `mmap` with `MAP_SHARED`.
    #[expect(clippy::unnecessary_wraps, reason = "all calls have the same type")]
    pub(super) fn map_shared(&mut self, call: &Call, access: u64, descriptor: u64) -> Answer {
        if has(access, libc::PROT_WRITE) && self.open_file(call, descriptor).is_some() {
            let program = self.processes[call.process].name.clone();
            self.warn(|| format!("{program} writes files through `mmap`: a loss of power only undoes the creation and the size of such a file"));
        }
        Ok(Reply::Real)
    }

    /// With `MS_SYNC`, syncs the file that is mapped at an address.
    pub(super) fn msync(&mut self, call: &Call, address: u64, flags: u64) -> Answer {
        if !has(flags, libc::MS_SYNC) {
            return SUCCESS;
        }
        let text = fs::read(format!("/proc/{}/maps", self.threads[call.thread].tracee.id))?;
        let disk = &self.hosts[call.host.index()].disk;
        // A line has the range, the permissions, the offset, the device, the inode and the path.
        let text = String::from_utf8_lossy(&text);
        let mapped = text.lines().find_map(|line| {
            let fields: Vec<&str> = line.splitn(6, ' ').collect();
            let (start, end) = fields[0].split_once('-')?;
            let range = u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?;
            let real = Path::new(fields.get(5)?.trim_start());
            let synced = Synced::Mapped { inode: fields[4].parse().ok()?, real };
            (range.contains(&address) && disk.contains(real)).then_some(synced)
        });
        mapped.map_or(SUCCESS, |synced| self.wait_for_sync(call, synced, 0))
    }
}
