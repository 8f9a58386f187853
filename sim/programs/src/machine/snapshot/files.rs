//! Copies the real folder of a machine, and the files that have lost their names.

use super::refuse;
use crate::machine::host::files::write_and_close;
use crate::machine::trace::sys;
use rustix::fs::{CWD, FileType, MemfdFlags, Mode, OFlags, SealFlags};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

/// A real device and inode.
pub(crate) type Key = (u64, u64);

/// The device of files that no longer exist, but that the machine still knows.
const GONE: u64 = u64::MAX;

/// The kernel adds this to the path of a file whose name was removed.
const DELETED: &[u8] = b" (deleted)";

/// An open or mapped file, as `/proc` shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RealName {
    pub(super) key: Key,
    pub(super) path: PathBuf,
    /// Whether the file has lost this path. It may have others.
    pub(super) is_removed: bool,
}

impl RealName {
    pub(super) fn new(key: Key, shown: &Path) -> RealName {
        let has_name = || shown.symlink_metadata().is_ok_and(|it| it.ino() == key.1);
        let old = shown.as_os_str().as_bytes().strip_suffix(DELETED).filter(|_| !has_name());
        let path = old.map_or(shown, |old| Path::new(OsStr::from_bytes(old))).to_owned();
        RealName { key, path, is_removed: old.is_some() }
    }

    /// `handle` is the path of a descriptor in `/proc`.
    pub(crate) fn of_handle(handle: &Path) -> io::Result<RealName> {
        let file = handle.metadata()?;
        Ok(RealName::new((file.dev(), file.ino()), &handle.read_link()?))
    }

    /// The name for `memfd_create`, if the file is only in memory.
    pub(super) fn memory_name(&self) -> Option<&[u8]> {
        match self.path.as_os_str().as_bytes() {
            _ if !self.is_removed => None,
            b"/dev/zero" => Some(super::SHARED_MEMORY.as_bytes()),
            path => path.strip_prefix(b"/memfd:"),
        }
    }
}

/// The copies of the files of a machine.
pub(crate) struct FileCopy {
    from: PathBuf,
    to: PathBuf,
    from_device: u64,
    keys: BTreeMap<Key, Key>,
    /// A path of the copy of each file that is no folder.
    paths: BTreeMap<Key, PathBuf>,
    /// The names that only exist until [`finish`](FileCopy::finish).
    temporary: Vec<PathBuf>,
    /// The copies under the names that they have lost.
    removed: BTreeMap<RealName, File>,
    seals: Vec<(File, SealFlags)>,
    buffer: Vec<u8>,
    bytes_max: u64,
    pub(super) bytes: u64,
    pub(super) count: u64,
}

fn handle_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

impl FileCopy {
    /// Copies a folder with its holes, hard links and modes.
    pub(super) fn new(
        (from, from_device): (&Path, u64),
        to: &Path,
        bytes_max: u64,
    ) -> io::Result<FileCopy> {
        // The machine that runs needs the other half.
        let free_bytes = sys::space(&File::open(to)?)?.free_bytes;
        let mut copy = FileCopy {
            from: from.to_owned(),
            to: to.to_owned(),
            from_device,
            keys: BTreeMap::new(),
            paths: BTreeMap::new(),
            temporary: Vec::new(),
            removed: BTreeMap::new(),
            seals: Vec::new(),
            buffer: vec![0; 1 << 18],
            bytes_max: bytes_max.min(free_bytes / 2),
            bytes: 0,
            count: 0,
        };
        let mut left = vec![copy.from.clone()];
        while let Some(folder) = left.pop() {
            for entry in folder.read_dir()? {
                let entry = entry?;
                let (old, file) = (entry.path(), entry.metadata()?);
                copy.copy_entry(&old, &file)?;
                left.extend(file.is_dir().then_some(old));
            }
        }
        Ok(copy)
    }

    fn copy_entry(&mut self, old: &Path, file: &Metadata) -> io::Result<()> {
        let (key, new) = ((file.dev(), file.ino()), self.path(old));
        self.count += 1;
        if let Some(other) = self.paths.get(&key) {
            return fs::hard_link(other, new);
        }
        match FileType::from_raw_mode(file.mode()) {
            FileType::Directory => fs::create_dir(&new)?,
            FileType::Symlink => std::os::unix::fs::symlink(old.read_link()?, &new)?,
            FileType::RegularFile if file.mode() & 0o111 != 0 => {
                write_and_close(&new, |it| self.copy_content(&File::open(old)?, it))?;
            }
            FileType::RegularFile => self.copy_content(&File::open(old)?, &File::create(&new)?)?,
            kind => rustix::fs::mknodat(CWD, &new, kind, Mode::RUSR, 0)?,
        }
        let copy = new.symlink_metadata()?;
        if copy.mode() != file.mode() {
            fs::set_permissions(&new, file.permissions())?;
        }
        self.keys.insert(key, (copy.dev(), copy.ino()));
        if !file.is_dir() {
            self.paths.insert(key, new);
        }
        Ok(())
    }

    fn copy_content(&mut self, old: &File, new: &File) -> io::Result<()> {
        let size_bytes = old.metadata()?.len();
        for range in sys::data_ranges(old, 0..size_bytes) {
            self.charge(range.end - range.start)?;
            for start in range.clone().step_by(self.buffer.len()) {
                let bytes = self.buffer.len().min((range.end - start) as usize);
                old.read_exact_at(&mut self.buffer[..bytes], start)?;
                new.write_all_at(&self.buffer[..bytes], start)?;
            }
        }
        new.set_len(size_bytes)
    }

    /// Counts bytes that the copy needs.
    pub(super) fn charge(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes += bytes;
        if self.bytes > self.bytes_max { refuse("the files are too large") } else { Ok(()) }
    }

    /// The real folder of the new machine.
    pub(super) fn folder(&self) -> &Path {
        &self.to
    }

    /// Whether each machine needs its own copy of this file.
    pub(super) fn is_private(&self, name: &RealName) -> bool {
        name.path.starts_with(&self.from) || name.memory_name().is_some()
    }

    /// Whether the content of a private file was copied.
    pub(super) fn has(&self, key: Key) -> bool {
        self.paths.contains_key(&key)
    }

    /// Translates a real path. One outside of the machine stays as it is.
    pub(crate) fn path(&self, old: &Path) -> PathBuf {
        match old.strip_prefix(&self.from) {
            Ok(rest) if rest.as_os_str().is_empty() => self.to.clone(),
            Ok(rest) => self.to.join(rest),
            Err(_) => old.to_owned(),
        }
    }

    /// Translates a real device and inode. The key of a file that is gone must not become that of a copy.
    pub(crate) fn key(&mut self, old: Key) -> Key {
        let is_gone = old.0 == self.from_device || old.0 == GONE;
        let unused = (GONE, self.keys.len() as u64);
        if is_gone { *self.keys.entry(old).or_insert(unused) } else { self.known_key(old) }
    }

    /// Like [`key`](FileCopy::key), for a file that may be outside of the machine.
    pub(crate) fn known_key(&self, old: Key) -> Key {
        self.keys.get(&old).copied().unwrap_or(old)
    }

    /// Translates the inode of a file of the machine. No file has the inode 0.
    pub(crate) fn inode(&self, old: u64) -> u64 {
        let new = self.keys.get(&(self.from_device, old));
        new.filter(|key| key.0 != GONE).map_or(0, |key| key.1)
    }

    /// The copy of the working folder of a real process, if it needs one.
    pub(super) fn working_folder(&self, pid: i32) -> io::Result<Option<PathBuf>> {
        match RealName::of_handle(Path::new(&format!("/proc/{pid}/cwd")))? {
            name if !self.is_private(&name) => Ok(None),
            name if name.is_removed => refuse("a working folder was removed"),
            name => Ok(Some(self.path(&name.path))),
        }
    }

    /// Returns the path through which a new description of a private file must be opened. `/proc`
    /// then shows the same name for it. `content` is a path of the old file. Without one, a file that
    /// has no copy yet starts empty.
    pub(crate) fn locate(
        &mut self,
        name: &RealName,
        content: Option<&Path>,
    ) -> io::Result<PathBuf> {
        if !name.is_removed {
            return Ok(self.path(&name.path));
        }
        if let Some(file) = self.removed.get(name) {
            return Ok(handle_of(file));
        }
        let path = self.path(&name.path);
        let is_unnamed = path.file_name().is_some_and(|it| it.as_bytes().starts_with(b"#"));
        let file = if let Some(memory_name) = name.memory_name() {
            let flags = MemfdFlags::CLOEXEC | MemfdFlags::ALLOW_SEALING;
            let file = File::from(rustix::fs::memfd_create(memory_name, flags)?);
            self.adopt(name.key, handle_of(&file), content)?;
            if let Some(old) = content {
                self.seals
                    .push((file.try_clone()?, rustix::fs::fcntl_get_seals(File::open(old)?)?));
            }
            file
        } else if is_unnamed && !self.has(name.key) {
            // Only a file from `O_TMPFILE` can get a name after it has had none.
            let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
            let file = File::from(rustix::fs::open(path.with_file_name(""), flags, Mode::RWXU)?);
            self.adopt(name.key, handle_of(&file), content)?;
            file
        } else {
            if !self.has(name.key) {
                let temporary = self.to.join(format!("removed-{}", self.temporary.len()));
                self.temporary.push(temporary.clone());
                self.adopt(name.key, temporary, content)?;
            }
            open_as_removed(&self.paths[&name.key], &path, &self.to.join("displaced"))?
        };
        let handle = handle_of(&file);
        self.removed.insert(name.clone(), file);
        Ok(handle)
    }

    /// Makes the file at `new` the copy of one that has no name.
    fn adopt(&mut self, key: Key, new: PathBuf, content: Option<&Path>) -> io::Result<()> {
        let old = content.map(File::open).transpose()?;
        let file = File::options().write(true).create(true).truncate(false).open(&new)?;
        if let Some(old) = old {
            if !old.metadata()?.is_file() {
                return refuse("an open folder was removed");
            }
            self.copy_content(&old, &file)?;
            file.set_permissions(old.metadata()?.permissions())?;
        }
        let copy = file.metadata()?;
        self.keys.insert(key, (copy.dev(), copy.ino()));
        self.paths.insert(key, new);
        Ok(())
    }

    /// Call this when all processes have their files.
    pub(super) fn finish(self) -> io::Result<()> {
        for (file, seals) in &self.seals {
            rustix::fs::fcntl_add_seals(file, *seals)?;
        }
        self.temporary.iter().try_for_each(fs::remove_file)
    }
}

/// Opens a file under a further name, and removes this name. A file that has the name waits at `aside`.
fn open_as_removed(file: &Path, name: &Path, aside: &Path) -> io::Result<File> {
    let folders = name.ancestors().skip(1);
    let missing = folders.take_while(|folder| !folder.exists()).last();
    name.parent().map_or(Ok(()), fs::create_dir_all)?;
    let is_taken = fs::rename(name, aside).is_ok();
    fs::hard_link(if file == name { aside } else { file }, name)?;
    let handle = rustix::fs::open(name, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    fs::remove_file(name)?;
    if is_taken {
        fs::rename(aside, name)?;
    }
    missing.map_or(Ok(()), fs::remove_dir_all)?;
    Ok(handle.into())
}
