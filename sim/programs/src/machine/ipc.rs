//! The semaphores and the shared memory of System V, as `sysvipc(7)` describes them. Real ones would
//! outlive the run, and all hosts would share them.

use super::credentials::Credentials;
use super::trace::tracee::{Errno, SysResult};
use std::collections::BTreeMap;

/// `SEMMSL`, `SEMVMX` and `SHMMNI` of Linux.
const SEMAPHORES_MAX: usize = 32_000;
pub(crate) const VALUE_MAX: i32 = 32_767;
const ENTRIES_MAX: usize = 4_096;

const INVALID: Errno = Errno(libc::EINVAL);

#[derive(Clone, Debug)]
pub(crate) struct Entry<T> {
    pub(crate) key: i32,
    pub(crate) owner: (u32, u32),
    creator: (u32, u32),
    pub(crate) mode: u32,
    /// The wall time of the creation or of the last `IPC_SET`.
    pub(crate) changed_s: u64,
    pub(crate) content: T,
}

impl<T> Entry<T> {
    /// `wanted` consists of `R_OK` and `W_OK`.
    pub(crate) fn check(&self, user: &Credentials, wanted: i32) -> SysResult<()> {
        let allows = |owner| user.may_access(owner, self.mode, wanted);
        if allows(self.owner) || allows(self.creator) { Ok(()) } else { Err(Errno(libc::EACCES)) }
    }

    pub(crate) fn check_owner(&self, user: &Credentials) -> SysResult<()> {
        let is_owner = [self.owner.0, self.creator.0].contains(&user.user.effective);
        if is_owner { Ok(()) } else { Err(Errno(libc::EPERM)) }
    }

    /// The words of `ipc64_perm`.
    pub(crate) fn permissions(&self) -> [u64; 6] {
        let pair = |low: u32, high: u32| u64::from(low) | u64::from(high) << 32;
        let Entry { key, owner, creator, mode, .. } = *self;
        [pair(key as u32, owner.0), pair(owner.1, creator.0), pair(creator.1, mode), 0, 0, 0]
    }

    /// Applies `IPC_SET` with the first words of `ipc64_perm`.
    pub(crate) fn set_permissions(&mut self, [user, group, mode]: [u64; 3], now_s: u64) {
        self.owner = ((user >> 32) as u32, group as u32);
        (self.mode, self.changed_s) = (self.mode & !0o777 | (mode >> 32) as u32 & 0o777, now_s);
    }
}

pub(crate) trait Content: Sized {
    /// The number of semaphores or bytes.
    fn size(&self) -> usize;
    fn with_size(size: usize) -> Option<Self>;
}

#[derive(Clone, Debug)]
pub(crate) struct Table<T> {
    pub(crate) entries: BTreeMap<i32, Entry<T>>,
    next_id: i32,
}

impl<T> Default for Table<T> {
    fn default() -> Table<T> {
        Table { entries: BTreeMap::new(), next_id: 0 }
    }
}

impl<T: Content> Table<T> {
    /// `semget` or `shmget`. Returns the ID, and whether the entry is new.
    pub(crate) fn open(
        &mut self,
        (key, size, flags): (i32, usize, i32),
        user: &Credentials,
        now_s: u64,
    ) -> SysResult<(i32, bool)> {
        let (creates, is_private) = (flags & libc::IPC_CREAT != 0, key == libc::IPC_PRIVATE);
        match self.entries.iter().find(|(_, entry)| entry.key == key && !is_private) {
            Some(_) if creates && flags & libc::IPC_EXCL != 0 => Err(Errno(libc::EEXIST)),
            Some((_, entry)) if entry.content.size() < size => Err(INVALID),
            Some((&id, entry)) => {
                entry.check(user, (flags >> 6 | flags >> 3 | flags) & 6).map(|()| (id, false))
            }
            None if !creates && !is_private => Err(Errno(libc::ENOENT)),
            None if self.entries.len() >= ENTRIES_MAX => Err(Errno(libc::ENOSPC)),
            None => {
                let content = T::with_size(size).filter(|_| size > 0).ok_or(INVALID)?;
                let (owner, mode) =
                    ((user.user.effective, user.group.effective), flags as u32 & 0o777);
                let entry = Entry { key, owner, creator: owner, mode, changed_s: now_s, content };
                self.entries.insert(self.next_id, entry);
                self.next_id += 1;
                Ok((self.next_id - 1, true))
            }
        }
    }

    pub(crate) fn get(&mut self, id: i32) -> SysResult<&mut Entry<T>> {
        self.entries.get_mut(&id).ok_or(INVALID)
    }
}

/// A segment of shared memory. Its bytes are in a file.
#[derive(Clone, Debug, Default)]
pub(crate) struct Segment {
    pub(crate) bytes: usize,
    pub(crate) creator_pid: i32,
    /// The process of the last `shmat` or `shmdt`, and the wall times of these calls.
    pub(crate) last_pid: i32,
    pub(crate) attached_s: u64,
    pub(crate) detached_s: u64,
    /// The processes that have it, each with its address.
    pub(crate) attachments: Vec<(i32, u64)>,
}

/// `SHM_DEST`, the bit in the mode of a segment that ends with its last attachment.
pub(crate) const DESTROYED: u32 = 0o1000;

impl Content for Segment {
    fn size(&self) -> usize {
        self.bytes
    }

    fn with_size(bytes: usize) -> Option<Segment> {
        (bytes < 1 << 47).then(|| Segment { bytes, ..Segment::default() })
    }
}

/// A `struct sembuf`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) index: usize,
    pub(crate) change: i32,
    pub(crate) flags: i32,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Semaphores {
    /// Each value, with the process that has last used it.
    pub(crate) values: Vec<(i32, i32)>,
    /// What the end of a process adds to a semaphore, by the process and the index.
    undo: BTreeMap<(i32, usize), i32>,
    pub(crate) operated_s: u64,
}

impl Content for Semaphores {
    fn size(&self) -> usize {
        self.values.len()
    }

    fn with_size(count: usize) -> Option<Semaphores> {
        (count <= SEMAPHORES_MAX)
            .then(|| Semaphores { values: vec![(0, 0); count], ..Self::default() })
    }
}

impl Semaphores {
    /// Applies all operations or none. Returns the one that must wait, if there is one.
    pub(crate) fn apply(&mut self, pid: i32, all: &[Operation]) -> SysResult<Option<Operation>> {
        if all.iter().any(|operation| operation.index >= self.values.len()) {
            return Err(Errno(libc::EFBIG));
        }
        let mut new = BTreeMap::new();
        for &operation @ Operation { index, change, .. } in all {
            let value = new.entry(index).or_insert(self.values[index].0);
            if *value + change < 0 || change == 0 && *value != 0 {
                return Ok(Some(operation));
            }
            *value += change;
            if *value > VALUE_MAX {
                return Err(Errno(libc::ERANGE));
            }
        }
        for (index, value) in new {
            self.values[index] = (value, pid);
        }
        for operation in all.iter().filter(|it| it.flags & libc::SEM_UNDO != 0) {
            let undo = self.undo.entry((pid, operation.index)).or_default();
            *undo = undo.saturating_sub(operation.change);
        }
        Ok(None)
    }

    pub(crate) fn set(&mut self, pid: i32, index: usize, value: i32) {
        self.values[index] = (value, pid);
        self.undo.retain(|(_, other), _| *other != index);
    }

    /// Applies `SEM_UNDO` for a process that has ended. Returns whether it had used that flag.
    pub(crate) fn undo(&mut self, pid: i32) -> bool {
        let mut has_changed = false;
        for ((_, index), change) in self.undo.extract_if((pid, 0)..(pid + 1, 0), |_, _| true) {
            self.values[index] =
                (self.values[index].0.saturating_add(change).clamp(0, VALUE_MAX), pid);
            has_changed = true;
        }
        has_changed
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Ipc {
    pub(crate) semaphores: Table<Semaphores>,
    pub(crate) segments: Table<Segment>,
}

impl Ipc {
    /// Gives a child the attachments of its parent.
    pub(crate) fn fork(&mut self, parent: i32, child: i32) {
        for entry in self.segments.entries.values_mut() {
            let attachments = &mut entry.content.attachments;
            let own = attachments.iter().filter(|(pid, _)| *pid == parent);
            let inherited: Vec<_> = own.map(|(_, address)| (child, *address)).collect();
            attachments.extend(inherited);
        }
    }

    /// Removes the attachments that match. Returns the IDs of the segments that have ended.
    pub(crate) fn detach(&mut self, matches: impl Fn(i32, u64) -> bool) -> Vec<i32> {
        let ended = self.segments.entries.extract_if(.., |_, entry| {
            entry.content.attachments.retain(|&(pid, address)| !matches(pid, address));
            entry.mode & DESTROYED != 0 && entry.content.attachments.is_empty()
        });
        ended.map(|(id, _)| id).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_atomic_and_can_be_undone() {
        let mut set = Semaphores::with_size(2).unwrap();
        let operation = |index, change| Operation { index, change, flags: libc::SEM_UNDO };
        let both = [operation(0, 2), operation(1, -1)];
        assert_eq!((set.apply(7, &both), set.values[0].0), (Ok(Some(both[1])), 0));
        set.set(8, 1, 1);
        assert_eq!((set.apply(7, &both), &set.values[..]), (Ok(None), &[(2, 7), (0, 7)][..]));
        assert!(!set.undo(8) && set.undo(7));
        assert_eq!(set.values, [(0, 7), (1, 7)]);
    }

    #[test]
    fn a_removed_segment_ends_with_its_last_attachment() {
        let (mut ipc, user) = (Ipc::default(), Credentials::default());
        assert_eq!(ipc.segments.open((5, 9, 0), &user, 0), Err(Errno(libc::ENOENT)));
        assert_eq!(ipc.segments.open((5, 9, libc::IPC_CREAT | 0o600), &user, 0), Ok((0, true)));
        let other = Credentials::new(7, 7, Vec::new());
        assert_eq!(ipc.segments.open((5, 0, 0o400), &other, 0), Err(Errno(libc::EACCES)));
        let entry = ipc.segments.get(0).unwrap();
        entry.content.attachments.push((10, 0x1000));
        entry.mode |= DESTROYED;
        ipc.fork(10, 11);
        assert_eq!(ipc.detach(|pid, _| pid == 10), [0; 0]);
        assert_eq!(ipc.detach(|pid, _| pid == 11), [0]);
    }
}
