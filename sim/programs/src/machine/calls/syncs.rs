//! Calls that make files durable.

use super::arguments::{Fd, Flags, Pointer};
use super::{Answer, Call, OnSignal, Reply, SUCCESS, fail};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::{Action, Machine};
use splitbrain::Purpose;
use splitbrain::engine::parts::keyed;
use splitbrain::volume::{FileId, Mark, PAGE_BYTES, SyncScope};
use splitbrain::world::{CrashPoint, TraceKind};
use std::fs;
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use syscalls::Sysno;

/// A sync for which a thread waits.
#[derive(Clone, Debug)]
pub(crate) struct PendingSync {
    scopes: Vec<SyncScope>,
    mark: Mark,
    /// What the call returns if the sync succeeds.
    pub(super) result: i64,
}

/// A shared mapping of a file.
struct Mapping<'a> {
    addresses: Range<u64>,
    offset: u64,
    inode: u64,
    real: &'a Path,
}

impl Mapping<'_> {
    /// A line of `/proc/PID/maps` has the range, the permissions, the offset, the device, the inode
    /// and the path.
    fn parse(line: &str) -> Option<Mapping<'_>> {
        let fields: Vec<&str> = line.splitn(6, ' ').collect();
        let &[range, permissions, offset, _, inode, real] = &fields[..] else { return None };
        let ((start, end), number) =
            (range.split_once('-')?, |it: &str| u64::from_str_radix(it, 16).ok());
        permissions.ends_with('s').then_some(Mapping {
            addresses: number(start)?..number(end)?,
            offset: number(offset)?,
            inode: inode.parse().ok()?,
            real: Path::new(real.trim_start()),
        })
    }
}

impl Machine {
    /// Returns the file or folder of any descriptor, if it is on the disk.
    fn entry_to_sync(&mut self, call: &Call, descriptor: Fd) -> SysResult<Option<FileId>> {
        if let Some(open) = self.open_file(call, descriptor) {
            return Ok(Some(open.file));
        }
        if self.simulated(call, descriptor).is_some() {
            return fail(libc::EINVAL);
        }
        let path = self.descriptor_path(call, descriptor);
        let real =
            fs::read_link(&path).ok().filter(|_| descriptor.0 >= 0).ok_or(Errno(libc::EBADF))?;
        let disk = &mut self.hosts[call.host.index()].disk;
        if !disk.contains(&real) {
            self.files(call).warn_of_sync(&real);
            return Ok(None);
        }
        Ok(disk.find_inode(path.metadata()?.ino()).or_else(|| disk.find(&real).ok()))
    }

    /// `fsync` and `fdatasync`.
    pub(super) fn fsync(&mut self, call: &Call, descriptor: Fd) -> Answer {
        let scope = if call.is(Sysno::fsync) { SyncScope::File } else { SyncScope::Data };
        self.sync(call, |machine| {
            Ok((machine.entry_to_sync(call, descriptor)?.map(scope).into_iter().collect(), 0))
        })
    }

    /// `sync` and `syncfs`. Only the second one reports errors.
    pub(super) fn sync_all(&mut self, call: &Call, descriptor: Fd) -> Answer {
        let answer = self.sync(call, |machine| {
            if call.is(Sysno::syncfs) {
                machine.real(call, Sysno::fcntl, &[descriptor.into(), libc::F_GETFD as u64])?;
            }
            Ok((vec![SyncScope::Everything], 0))
        });
        if call.is(Sysno::sync) { answer.or(SUCCESS) } else { answer }
    }

    /// It neither flushes the cache of the disk nor commits the journal, so it makes nothing durable.
    /// If it waits for the writes, it reports their failure.
    pub(super) fn sync_file_range(
        &mut self,
        call: &Call,
        descriptor: Fd,
        offset: i64,
        length: i64,
        flags: Flags,
    ) -> Answer {
        const WRITE_AND_WAIT: i32 =
            (libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER) as i32;
        if self.simulated(call, descriptor).is_some() {
            return fail(libc::ESPIPE);
        }
        let file = self.entry_to_sync(call, descriptor)?;
        flags.only(WRITE_AND_WAIT | libc::SYNC_FILE_RANGE_WAIT_BEFORE as i32)?;
        let end = offset.checked_add(length).filter(|_| offset >= 0 && length >= 0);
        let end = end.ok_or(Errno(libc::EINVAL))?;
        let disk = &mut self.hosts[call.host.index()].disk;
        let fails = disk.is_failing && flags.0 & WRITE_AND_WAIT == WRITE_AND_WAIT;
        let Some(file) = file.filter(|_| fails) else { return SUCCESS };
        let bytes = offset as u64..if length == 0 { u64::MAX } else { end as u64 };
        let scopes = [SyncScope::DataRange(file, bytes)];
        let mark = disk.begin_sync(&scopes);
        disk.end_sync(&scopes, mark);
        self.stats.syncs_failed += 1;
        fail(libc::EIO)
    }

    /// With `MS_SYNC`, syncs the parts of files that are mapped at these addresses.
    pub(super) fn msync(
        &mut self,
        call: &Call,
        start: Pointer,
        length: u64,
        flags: Flags,
    ) -> Answer {
        flags.only(libc::MS_SYNC | libc::MS_ASYNC | libc::MS_INVALIDATE)?;
        if !flags.has(libc::MS_SYNC) || flags.has(libc::MS_ASYNC) {
            return Ok(Reply::Real);
        }
        self.sync(call, |machine| {
            // The kernel checks the addresses.
            machine.real(
                call,
                Sysno::msync,
                &[start.0, length, (flags.0 & !libc::MS_SYNC) as u64],
            )?;
            let end = start.0.saturating_add(length.next_multiple_of(PAGE_BYTES));
            let text = fs::read(format!("/proc/{}/maps", machine.threads[call.thread].tracee.id))?;
            let (text, disk) =
                (String::from_utf8_lossy(&text), &machine.hosts[call.host.index()].disk);
            let scope = |Mapping { addresses, offset, inode, real }| {
                let part = start.0.max(addresses.start)..end.min(addresses.end);
                let file =
                    disk.find_inode(inode).filter(|_| !part.is_empty() && disk.contains(real))?;
                let in_file = |address: u64| offset + (address - addresses.start);
                Some(SyncScope::DataRange(file, in_file(part.start)..in_file(part.end)))
            };
            Ok((text.lines().filter_map(Mapping::parse).filter_map(scope).collect(), 0))
        })
    }

    /// Waits for a sync. `begin` runs only once for each call. It returns what to sync, and the
    /// result of the call.
    pub(super) fn sync(
        &mut self,
        call: &Call,
        begin: impl FnOnce(&mut Machine) -> SysResult<(Vec<SyncScope>, i64)>,
    ) -> Answer {
        let (node, now) = (call.host, self.now);
        let (sync, delay_ns) = if let Some(sync) = self.progress(call).sync.take() {
            (sync, None)
        } else {
            let (scopes, result) = begin(self)?;
            if scopes.is_empty() {
                return Ok(Reply::Value(result));
            }
            let disk = &mut self.hosts[node.index()].disk;
            let mark = disk.begin_sync(&scopes);
            let draw =
                keyed(self.seed.key(Purpose::Disk), [node.index() as u64, now.as_nanos(), mark.0]);
            // A sync ends after those that began before it.
            disk.busy_until =
                disk.busy_until.max(now + Duration::from_nanos(disk.delays.draw(draw)));
            let delay_ns = disk.busy_until.since(now).as_nanos() as i64;
            self.report_file(call, scopes[0].file(), Action::SyncStarted);
            (PendingSync { scopes, mark, result }, Some(delay_ns))
        };
        if !self.has_timed_out(call, delay_ns) || self.reach(node, CrashPoint::BeforeSync) {
            self.progress(call).sync = Some(sync);
            return Ok(Reply::Wait(OnSignal::KeepsWaiting));
        }
        if !self.hosts[node.index()].disk.end_sync(&sync.scopes, sync.mark) {
            self.stats.syncs_failed += 1;
            return fail(libc::EIO);
        }
        self.stats.syncs += 1;
        self.report_file(call, sync.scopes[0].file(), Action::SyncEnded);
        self.trace(None, || TraceKind::Synced { node });
        self.reach(node, CrashPoint::AfterSync);
        Ok(Reply::Value(sync.result))
    }

    /// Reports an action with the present name of a file, or with an empty one for all files.
    pub(super) fn report_file(
        &mut self,
        call: &Call,
        file: Option<FileId>,
        action: fn(PathBuf) -> Action,
    ) {
        self.report(call.host, |machine| {
            let volume = machine.hosts[call.host.index()].disk.volume();
            file.map_or(Some(PathBuf::new()), |file| volume.path_of(file)).map(action)
        });
    }
}
