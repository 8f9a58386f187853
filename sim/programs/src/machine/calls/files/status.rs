//! Calls that describe files and folders.

use super::{At, CURRENT, FileCall, LOOKUP, Target};
use crate::machine::calls::{Answer, Fd, Flags, Pointer, Reply, SUCCESS, fail};
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::terminal;
use crate::machine::trace::tracee::SysResult;
use crate::machine::tree::{
    Caller as _, END_OF_LISTING, Entry, Follow, Found, Origin, Status, Storage, View,
};
use splitbrain::volume::FileSystem;
use std::os::unix::ffi::OsStrExt as _;
use syscalls::Sysno;

const BLOCK_BYTES: u64 = 4096;

/// The flags of `statx` that have no effect on a local file system.
const IGNORED: i32 = libc::AT_NO_AUTOMOUNT | libc::AT_STATX_SYNC_TYPE;

/// The entries of `getdents` and of `getdents64`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ListFormat {
    Old,
    New,
}

fn words(time_ns: i128) -> [u64; 2] {
    [time_ns.div_euclid(1_000_000_000) as u64, time_ns.rem_euclid(1_000_000_000) as u64]
}

fn pair(low: u32, high: u32) -> u64 {
    u64::from(low) | u64::from(high) << 32
}

/// The space of a file, in units of 512 bytes. A short link needs none.
fn sectors(status: &Status) -> u64 {
    let is_link = status.mode & libc::S_IFMT == libc::S_IFLNK;
    if is_link && status.bytes < 60 { 0 } else { status.bytes.next_multiple_of(BLOCK_BYTES) / 512 }
}

impl FileCall<'_> {
    fn status(&mut self, target: Target) -> SysResult<(Entry, Status)> {
        let (entry, object) = self.find_with_object(target)?;
        let status = self.view().status(&entry);
        if let Some(&Kind::Terminal(side)) = object.map(|it| &self.machine.objects[it].kind) {
            // `ttyname` compares it with the file of the device, which a hang-up removes.
            let mut device = Status {
                mode: libc::S_IFCHR | 0o620,
                links: 0,
                special_device: side.device,
                ..status
            };
            if let Ok(file) =
                self.walk(CURRENT, side.path().as_ref(), Follow::Yes, 0).and_then(Found::existing)
            {
                device = file.status;
            }
            return Ok((entry, device));
        }
        Ok((entry, object.map_or(status, |object| self.status_of(object, status))))
    }

    /// Describes a simulated descriptor. Its placeholder keeps its owner, its times and its mode.
    fn status_of(&self, object: ObjectId, placeholder: Status) -> Status {
        let status = Status { inode: self.machine.inode_of(object), links: 1, ..placeholder };
        let permissions = Some(status.mode & 0o7777).filter(|&it| it != 0o777).unwrap_or(0o600);
        match &self.machine.objects[object].kind {
            Kind::Socket(_) => status,
            Kind::Pipe(end) => {
                let name = self.machine.pipes.all[end.pipe].name;
                let named =
                    name.and_then(|(_, device, inode)| self.machine.nodes.find((device, inode)));
                named.unwrap_or(Status { mode: libc::S_IFIFO | permissions, ..status })
            }
            Kind::Printer(_) => Status { mode: libc::S_IFIFO | permissions, ..status },
            Kind::Random => {
                let (mode, special_device) = (libc::S_IFCHR | 0o666, libc::makedev(1, 9));
                Status { mode, special_device, owner: (0, 0), ..status }
            }
            _ => Status { mode: permissions, ..status },
        }
    }

    pub(super) fn fstatat(&mut self, at: At, result: Pointer, flags: Flags) -> Answer {
        self.stat(Target::Path(at, Flags(flags.only(LOOKUP | IGNORED)?.0 & LOOKUP)), result)
    }

    pub(super) fn stat(&mut self, target: Target, result: Pointer) -> Answer {
        let (_, it) = self.status(target)?;
        let mut all = vec![it.device, it.inode, it.links, pair(it.mode, it.owner.0)];
        all.extend([it.owner.1.into(), it.special_device, it.bytes, BLOCK_BYTES, sectors(&it)]);
        all.extend([it.accessed_ns, it.modified_ns, it.changed_ns].map(words).as_flattened());
        all.extend([0; 3]);
        self.call.memory.set_words(result, &all).and(SUCCESS)
    }

    pub(super) fn statx(&mut self, at: At, flags: Flags, mask: u32, result: Pointer) -> Answer {
        let syncs = flags.only(LOOKUP | IGNORED)?.0 & libc::AT_STATX_SYNC_TYPE;
        if syncs == libc::AT_STATX_SYNC_TYPE || mask >> 31 != 0 {
            return fail(libc::EINVAL);
        }
        let (entry, it) = self.status(Target::Path(at, Flags(flags.0 & LOOKUP)))?;
        let is_top = self.view().tree.mount_of(&entry).at == entry.seen;
        let top = libc::STATX_ATTR_MOUNT_ROOT as u64;
        let known = libc::STATX_BASIC_STATS | libc::STATX_BTIME | libc::STATX_MNT_ID;
        let number = |device| pair(libc::major(device), libc::minor(device));
        let mut all = vec![pair(known, BLOCK_BYTES as u32), if is_top { top } else { 0 }];
        all.extend([pair(it.links as u32, it.owner.0), pair(it.owner.1, it.mode)]);
        all.extend([it.inode, it.bytes, sectors(&it), top]);
        let times = [it.accessed_ns, it.created_ns, it.changed_ns, it.modified_ns];
        all.extend(times.map(words).as_flattened());
        all.extend([number(it.special_device), number(it.device), it.device]);
        all.resize(32, 0);
        self.call.memory.set_words(result, &all).and(SUCCESS)
    }

    /// Each file system has 64 GiB, half of which is free unless the disk is full.
    pub(super) fn statfs(&mut self, target: Target, result: Pointer) -> Answer {
        /// `ST_VALID` of linux/statfs.h.
        const HAS_FLAGS: u64 = 0x20;
        let entry = self.find(target)?;
        let host = &self.machine.hosts[self.call.host.index()];
        let mount = host.tree.mount_of(&entry);
        let disk = host.tree.is_durable(&entry).then(|| host.disk.volume());
        let kind = match mount.storage {
            _ if disk.is_some_and(|it| it.rules() == FileSystem::Xfs) => libc::XFS_SUPER_MAGIC,
            Storage::System if mount.at == *"/proc" => libc::PROC_SUPER_MAGIC,
            Storage::System if mount.at == *"/sys" => libc::SYSFS_MAGIC,
            Storage::System if entry.seen.starts_with(terminal::FOLDER) => libc::DEVPTS_SUPER_MAGIC,
            Storage::System => libc::TMPFS_MAGIC,
            _ => libc::EXT4_SUPER_MAGIC,
        };
        let bytes = disk.map_or([64 << 30, 32 << 30], |it| [it.capacity_bytes(), it.free_bytes()]);
        let [blocks, free] = bytes.map(|bytes| bytes / BLOCK_BYTES);
        let read_only = if mount.is_read_only { libc::ST_RDONLY } else { 0 };
        let flags = HAS_FLAGS | libc::ST_NOSUID | libc::ST_NOATIME | read_only;
        let mut all = vec![kind as u64, BLOCK_BYTES, blocks, free, free, blocks, blocks / 2];
        all.extend([entry.status.device, 255, BLOCK_BYTES, flags, 0, 0, 0, 0]);
        self.call.memory.set_words(result, &all).and(SUCCESS)
    }

    pub(super) fn access(&mut self, at: At, wanted: Flags, flags: Flags) -> Answer {
        wanted.only(libc::R_OK | libc::W_OK | libc::X_OK)?;
        let target = Target::Path(at, Flags(flags.only(LOOKUP | libc::AT_EACCESS)?.0 & LOOKUP));
        let credentials = &mut self.machine.processes[self.call.process].credentials;
        // The real user also counts for the folders on the way.
        let real = (!flags.has(libc::AT_EACCESS)).then(|| credentials.of_real_user());
        let own = real.map(|real| std::mem::replace(credentials, real));
        let result =
            self.find(target).and_then(|entry| View::access(&self.view(), &entry, wanted.0));
        if let Some(own) = own {
            self.machine.processes[self.call.process].credentials = own;
        }
        result.and(SUCCESS)
    }

    pub(super) fn readlink(&mut self, at: At, buffer: Pointer, capacity: i32) -> Answer {
        if capacity <= 0 {
            return fail(libc::EINVAL);
        }
        let entry = self.find(Target::Path(at, Flags(LOOKUP)))?;
        if !entry.is_link() {
            let is_empty = self.call.memory.read(at.1, 1)? == [0];
            return fail(if is_empty { libc::ENOENT } else { libc::EINVAL });
        }
        let target = entry.target()?;
        let bytes = target.as_os_str().as_bytes();
        let bytes = bytes.get(..capacity as usize).unwrap_or(bytes);
        self.call.memory.write(buffer, bytes).map(|()| Reply::Value(bytes.len() as i64))
    }

    pub(super) fn list(
        &mut self,
        descriptor: Fd,
        buffer: Pointer,
        capacity: u32,
        format: ListFormat,
    ) -> Answer {
        let folder = self.find(Target::Open(descriptor))?;
        if !folder.is_folder() {
            return fail(libc::ENOTDIR);
        }
        let (position, _) = self.machine.file_position(self.call, descriptor.into())?;
        if position >= END_OF_LISTING && !folder.is_removed {
            return SUCCESS;
        }
        let is_described = folder.origin == Origin::System;
        let described =
            is_described.then(|| self.machine.system_entries(self.call.host, &folder.seen));
        let mut view = self.view();
        let entries = view.list(&folder, position, described.unwrap_or_default())?;
        let (mut bytes, mut complete) = (Vec::new(), (0, position));
        for (index, entry) in entries.iter().enumerate() {
            let next = entries.get(index + 1).map_or(END_OF_LISTING, |next| next.position);
            let (start, kind) = (bytes.len(), (entry.kind >> 12) as u8);
            let length = (20 + entry.name.len()).next_multiple_of(8);
            if start + length > capacity as usize {
                break;
            }
            bytes.resize(start + length, 0);
            let record = &mut bytes[start..];
            record[..8].copy_from_slice(&entry.inode.to_le_bytes());
            record[8..16].copy_from_slice(&next.to_le_bytes());
            record[16..18].copy_from_slice(&(length as u16).to_le_bytes());
            let (kind_at, name_at) =
                if format == ListFormat::New { (18, 19) } else { (length - 1, 18) };
            record[kind_at] = kind;
            record[name_at..][..entry.name.len()].copy_from_slice(entry.name.as_bytes());
            // No position lies between two entries with the same hash.
            if next != entry.position {
                complete = (bytes.len(), next);
            }
        }
        let (length, next) = complete;
        if length == 0 && !entries.is_empty() {
            return fail(libc::EINVAL);
        }
        self.call.memory.write(buffer, &bytes[..length])?;
        let arguments = [descriptor.into(), next, libc::SEEK_SET as u64];
        self.machine.real(self.call, Sysno::lseek, &arguments).map(|_| Reply::Value(length as i64))
    }
}
