//! The mounts of a host, what faults do to them, and the way back from a real path.

use super::nodes::key_of;
use super::{
    Base, Caller as _, Entry, Follow, New, Origin, Owner, Tree, View, bytes, fail, inside, joined,
};
use crate::machine::credentials::NOBODY;
use crate::machine::host::files::{DATA_FOLDER, OWN_FOLDER};
use crate::machine::trace::tracee::{Errno, SysResult};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{fs, io};

/// A host has at most this many mounts. Each has a device of its own.
const MOUNTS_MAX: u64 = 64;

/// A longer real path leaves no space for a further name within `PATH_MAX`.
const REAL_PATH_BYTES_MAX: usize = 3_800;

/// The temporary folders that each host has, with their real names.
pub(super) const TEMPORARY: [(&str, &str); 3] =
    [("/tmp", "tmp"), ("/var/tmp", "var-tmp"), ("/dev/shm", "shm")];

/// What happens to the changes in a mount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Storage {
    /// They go to the layer above the base. Only a wipe removes them.
    Layered,
    /// They go to the simulated disk.
    Durable,
    /// A loss of power removes them.
    Temporary,
    /// No fault touches them. Other hosts can have the same folder.
    Kept,
    /// They go to the real disk.
    Real,
    /// There are none: the files describe the host.
    System,
}

/// What a mount has at first.
#[derive(Clone, Debug)]
pub(crate) enum Content {
    Empty,
    /// A copy of what the root has at its path.
    OfRoot,
    /// A real file or folder. A layer lies above it, and each other mount has a copy.
    Real(PathBuf),
    /// The mount is one file.
    Bytes(Rc<[u8]>, Owner),
}

/// A fault that removes files.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reset {
    /// A container has ended. Docker gives the next one new temporary file systems.
    Restart,
    /// The disk has already lost its unsynced changes.
    PowerLoss,
    /// The host gets the files that it had at the start.
    Wipe,
}

#[derive(Clone, Debug)]
pub(crate) struct Mount {
    /// Its path as programs see it.
    pub(crate) at: PathBuf,
    /// Its path as it was given, which may have links.
    pub(crate) declared_at: PathBuf,
    pub(crate) real: PathBuf,
    pub(crate) storage: Storage,
    pub(crate) is_read_only: bool,
    pub(crate) content: Content,
    /// The permissions of its folder at the start.
    pub(crate) mode: u32,
    /// Whether other hosts have a layer above the same folder.
    pub(crate) has_twins: bool,
    /// 0 stands for the next device of the host.
    pub(crate) device: u64,
}

impl Mount {
    pub(crate) fn new(at: impl Into<PathBuf>, real: PathBuf, storage: Storage) -> Mount {
        let mode = if storage == Storage::Temporary { 0o1777 } else { 0o755 };
        let at: PathBuf = at.into();
        Mount {
            declared_at: at.clone(),
            at,
            real,
            storage,
            is_read_only: false,
            content: Content::Empty,
            has_twins: false,
            mode,
            device: 0,
        }
    }

    /// The mount of a folder that several hosts have. `number` tells such folders apart.
    pub(crate) fn shared(at: impl Into<PathBuf>, real: PathBuf, number: usize) -> Mount {
        let device = (1 << 19) + number as u64;
        Mount { mode: 0o777, device, ..Mount::new(at, real, Storage::Kept) }
    }
}

impl Tree {
    /// Creates a tree in the real folder `home`. Its root is the real one, until it
    /// [gets a base](View::set_base). `data` and `system` are the real folders of these files.
    pub(crate) fn new(
        home: &Path,
        [data, system]: [PathBuf; 2],
        host: usize,
        order: u64,
    ) -> io::Result<Tree> {
        let mut mounts = vec![
            Mount::new("/", "/".into(), Storage::Real),
            Mount::new(OWN_FOLDER, home.join("own"), Storage::Kept),
            Mount::new(DATA_FOLDER, data, Storage::Durable),
        ];
        for (at, name) in TEMPORARY {
            mounts.push(Mount::new(at, home.join(name), Storage::Temporary));
        }
        for mount in &mounts[1..] {
            fs::create_dir_all(&mount.real)?;
        }
        // The files in /etc that describe the host are in the same real folder.
        for at in ["/proc", "/sys", "/dev"] {
            mounts.push(Mount::new(at, system.join(&at[1..]), Storage::System));
        }
        let first_device = MOUNTS_MAX * (host as u64 + 1);
        for (mount, device) in mounts.iter_mut().zip(first_device..) {
            mount.device = device;
        }
        Ok(Tree {
            base: Base::new(Path::new("/"))?,
            sandbox: home.parent().unwrap_or(home).to_owned(),
            home: home.to_owned(),
            mounts,
            first_device,
            user: (NOBODY, NOBODY),
            visible: BTreeSet::new(),
            changed: BTreeMap::new(),
            moved: BTreeMap::new(),
            removed_folders: BTreeMap::new(),
            order,
            folders: super::resolve::Cache::default(),
            listing: super::listing::Cache::default(),
            stand_ins: BTreeMap::new(),
            too_large: None,
        })
    }

    /// Lets nothing in the root change from now on. The other mounts stay as they are.
    pub(crate) fn protect_root(&mut self) {
        self.mounts[0].is_read_only = true;
    }

    pub(crate) fn mounts(&self) -> &[Mount] {
        &self.mounts
    }

    /// The index of the mount at exactly this path.
    pub(super) fn mount_at(&self, seen: &Path) -> Option<usize> {
        self.mounts.iter().rposition(|mount| bytes(&mount.at) == bytes(seen))
    }

    /// Whether a mount is at this path or below it.
    pub(super) fn holds_mount(&self, seen: &Path) -> bool {
        self.mounts.iter().any(|mount| inside(&mount.at, seen).is_some())
    }

    /// Whether this real path is in the layer.
    pub(crate) fn is_in_layer(&self, real: &Path) -> bool {
        self.mounts
            .iter()
            .any(|it| it.storage == Storage::Layered && inside(real, &it.real).is_some())
    }

    /// Returns the mount, the origin and the present name of a real path. A file of the base that
    /// was removed has no name.
    fn place(&self, real: &Path) -> (usize, Origin, Option<PathBuf>) {
        let is_of_machine = inside(real, &self.sandbox).is_some();
        let mounts = self.mounts.iter().enumerate();
        let mounts = mounts.filter(|(_, it)| is_of_machine || matches!(it.storage, Storage::Real));
        let holders = mounts.filter_map(|(index, it)| Some((inside(real, &it.real)?, index, it)));
        match holders.min_by_key(|(rest, ..)| bytes(rest).len()) {
            Some((_, 0, Mount { storage: Storage::Real, .. })) | None => {}
            Some((rest, index, mount)) => {
                let origin = match mount.storage {
                    Storage::Real => Origin::Real,
                    Storage::System => Origin::System,
                    _ => Origin::Own,
                };
                return (index, origin, Some(joined(&mount.at, rest)));
            }
        }
        let root = Path::new("/");
        if is_of_machine && let Some(rest) = inside(real, &self.home) {
            // The folders for the files in /etc and for stand-ins mirror the root.
            return (0, Origin::System, Some(root.iter().chain(rest.iter().skip(1)).collect()));
        }
        let is_above = |it: &Mount| it.storage == Storage::System && inside(real, &it.at).is_some();
        if let Some(index) = self.mounts.iter().position(is_above)
            && !self.visible.iter().any(|seen| inside(real, seen).is_some())
        {
            // The real ID of a process differs between runs.
            let names = real.iter().enumerate().map(|(at, name)| {
                let is_pid = at == 2 && name.as_bytes().iter().all(u8::is_ascii_digit);
                if is_pid { OsStr::new("self") } else { name }
            });
            return (index, Origin::System, Some(names.collect()));
        }
        if self.mounts[0].storage == Storage::Real {
            return (0, Origin::Real, Some(real.to_owned()));
        }
        let mut above = real.ancestors().take_while(|_| !self.moved.is_empty());
        let moved = above.find_map(|old| Some((old, self.moved.get(old)?)));
        // The image may be in a bound folder.
        let lowers = self.mounts.iter().enumerate().filter_map(|(index, it)| match &it.content {
            Content::Real(lower) if it.storage == Storage::Layered => {
                Some((inside(real, lower)?, index))
            }
            _ => None,
        });
        let lower = lowers.min_by_key(|(rest, _)| bytes(rest).len());
        let seen = match moved {
            Some((old, new)) => new.as_ref().zip(inside(real, old)).map(|(a, b)| joined(a, b)),
            None => Some(lower.map_or(real.into(), |(rest, it)| joined(&self.mounts[it].at, rest))),
        };
        (lower.map_or(0, |(_, index)| index), Origin::Base, seen)
    }

    /// Translates what the kernel shows as the path of a descriptor or of a mapping.
    pub(crate) fn seen_path(&self, real: &Path) -> PathBuf {
        if !real.is_absolute() {
            return real.to_owned();
        }
        self.place(real).2.unwrap_or_else(|| {
            let old = Path::new("/").join(inside(real, &self.base.folder).unwrap_or(real));
            OsStr::from_bytes(&[bytes(&old), DELETED].concat()).into()
        })
    }
}

/// The kernel adds this to the path of a descriptor whose name was removed.
const DELETED: &[u8] = b" (deleted)";

impl View<'_> {
    /// Returns what a real descriptor refers to. `handle` is its path in `/proc`.
    pub(crate) fn opened(&mut self, handle: &Path) -> SysResult<Entry> {
        let file = handle.metadata().map_err(|_| Errno(libc::EBADF))?;
        let Ok(mut real) = handle.read_link() else {
            // The path is longer than the kernel can show.
            let device = self.nodes.all.get(&key_of(&file)).map(|node| node.status.device);
            let mount = self.tree.mounts.iter().position(|it| Some(it.device) == device);
            let origin = match (mount, self.tree.mounts[0].storage) {
                (Some(_), _) => Origin::Own,
                (None, Storage::Real) => Origin::Real,
                // Without its path, a file of the base cannot get a copy.
                (None, _) => return fail(libc::ENAMETOOLONG),
            };
            let entry = self.describe(mount.unwrap_or(0), origin, "?".into(), handle.into(), &file);
            return Ok(Entry { is_detached: true, ..entry });
        };
        let has_name = || real.symlink_metadata().is_ok_and(|it| key_of(&it) == key_of(&file));
        let old_name = bytes(&real).strip_suffix(DELETED).filter(|_| !has_name());
        let is_removed = old_name.is_some();
        if let Some(old_name) = old_name {
            real = OsStr::from_bytes(old_name).into();
        }
        let (mount, origin, seen) = match bytes(&real) {
            name if !name.starts_with(b"/") || is_removed && name.starts_with(b"/memfd:") => {
                (0, Origin::Anonymous, Some(real.clone()))
            }
            _ => self.tree.place(&real),
        };
        if origin == Origin::Base
            && self.tree.moved.contains_key(&real)
            && let Some(seen) = &seen
            && let Some(entry) = self.stored_in(mount, seen)?
        {
            return Ok(entry);
        }
        let is_gone = seen.is_none();
        let seen = seen.unwrap_or_else(|| real.clone());
        let mut entry = self.describe(mount, origin, seen, real, &file);
        entry.is_removed = is_removed || is_gone;
        if is_gone {
            entry.status.links = 0;
        } else if is_removed
            || origin == Origin::Anonymous
            || origin != Origin::Base && bytes(&entry.real).len() > REAL_PATH_BYTES_MAX
        {
            (entry.real, entry.is_detached) = (handle.to_owned(), true);
        }
        Ok(entry)
    }

    /// Puts a layer above this base. Programs then change no real files outside of real mounts.
    pub(crate) fn set_base(&mut self, base: Base) -> SysResult<()> {
        // In a container, these are ordinary folders of the image.
        if base.is_image() {
            self.tree.mounts.retain(|it| !["/tmp", "/var/tmp"].map(Path::new).contains(&&*it.at));
            for (mount, device) in self.tree.mounts.iter_mut().zip(self.tree.first_device..) {
                mount.device = device;
            }
        }
        let root = &mut self.tree.mounts[0];
        root.content = Content::Real(base.folder.clone());
        self.tree.base = base;
        (root.real, root.storage) = (self.tree.home.join("layer"), Storage::Layered);
        self.nodes.generation += 1;
        self.create_mount_parents()
    }

    /// Adds a mount, and the folders above it.
    pub(crate) fn mount(&mut self, mut mount: Mount) -> SysResult<()> {
        let (Some(parent), Some(name)) = (mount.at.parent(), mount.at.file_name()) else {
            return fail(libc::EBUSY);
        };
        let parent = self.create_folders(parent)?;
        let found = self.resolve(Some(parent), Path::new(name), Follow::Yes)?;
        mount.at = found.entry.as_ref().map_or_else(|| found.seen(), |entry| entry.seen.clone());
        if self.tree.mounts.iter().any(|it| (&it.at, &it.real) == (&mount.at, &mount.real)) {
            return Ok(());
        }
        let count = self.tree.mounts.len() as u64;
        if count == MOUNTS_MAX {
            return fail(libc::ENOSPC);
        }
        if mount.device == 0 {
            mount.device = self.tree.first_device + count;
        }
        let is_new =
            ![Storage::Real, Storage::Layered].contains(&mount.storage) && !mount.real.exists();
        self.tree.mounts.push(mount);
        self.nodes.generation += 1;
        if is_new { self.start_mount(count as usize) } else { Ok(()) }
    }

    /// Creates a folder and those above it, unless they exist.
    pub(crate) fn create_folders(&mut self, seen: &Path) -> SysResult<Entry> {
        let mut folder = self.top()?;
        for name in seen.iter().skip(1).map(Path::new) {
            let found = self.resolve(Some(folder), name, Follow::Yes)?;
            folder = if let Some(entry) = found.entry {
                entry
            } else {
                // A mount can be in one that programs cannot change.
                let mount = found.folder.mount;
                let is_own = self.tree.mounts[mount].storage != Storage::Real;
                let was_read_only = self.tree.mounts[mount].is_read_only;
                self.tree.mounts[mount].is_read_only &= !is_own;
                let created = self.create(&found, New::Folder(0o755));
                self.tree.mounts[mount].is_read_only = was_read_only;
                created?
            };
        }
        if folder.is_folder() { Ok(folder) } else { fail(libc::ENOTDIR) }
    }

    fn create_mount_parents(&mut self) -> SysResult<()> {
        // An image may lack the folder of `hosts` and `resolv.conf`.
        self.create_folders(Path::new("/etc"))?;
        for at in self.tree.mounts.iter().map(|it| it.at.clone()).collect::<Vec<_>>() {
            // The base may lack /dev, which the system has.
            if let Some(parent) = at.parent().filter(|parent| *parent != Path::new("/dev")) {
                self.create_folders(parent)?;
            }
        }
        Ok(())
    }

    pub(crate) fn reset(&mut self, reset: Reset) -> SysResult<()> {
        match reset {
            Reset::Restart => self.clear(&[Storage::Temporary]),
            Reset::PowerLoss => self.lose_power(),
            Reset::Wipe => self.wipe(),
        }
    }

    fn lose_power(&mut self) -> SysResult<()> {
        let durable = self.tree.mounts.iter().filter(|it| it.storage == Storage::Durable);
        let devices: Vec<u64> = durable.map(|it| it.device).collect();
        for node in self.nodes.all.values_mut().filter(|it| devices.contains(&it.status.device)) {
            node.names = None;
        }
        self.clear(&[Storage::Temporary])
    }

    fn wipe(&mut self) -> SysResult<()> {
        self.tree.changed.clear();
        self.tree.moved.clear();
        self.tree.removed_folders.clear();
        self.clear(&[Storage::Layered, Storage::Durable, Storage::Temporary])
    }

    fn clear(&mut self, storages: &[Storage]) -> SysResult<()> {
        self.nodes.generation += 1;
        for index in 0..self.tree.mounts.len() {
            let Mount { real, storage, device, .. } = &self.tree.mounts[index];
            if !storages.contains(storage) || !real.exists() {
                continue;
            }
            fs::remove_dir_all(real)?;
            self.nodes.all.retain(|_, node| node.status.device != *device);
            if *storage != Storage::Layered {
                self.start_mount(index)?;
            }
        }
        if self.tree.mounts[0].storage == Storage::Real {
            Ok(())
        } else {
            self.create_mount_parents()
        }
    }

    /// Lets the entry of a temporary folder that this path is in show through, if the base has it.
    pub(crate) fn show(&mut self, seen: &Path) {
        let first = |at: &str| Some(Path::new(at).join(seen.strip_prefix(at).ok()?.iter().next()?));
        for entry in TEMPORARY.iter().filter_map(|(at, _)| first(at)) {
            if entry.file_name().is_some()
                && self.tree.base.real_path(&entry).exists()
                && self.tree.visible.insert(entry)
            {
                self.nodes.generation += 1;
            }
        }
    }

    /// Lets all entries show through if this is a temporary folder.
    pub(crate) fn show_all(&mut self, seen: &Path) {
        if TEMPORARY.iter().any(|(at, _)| seen == Path::new(at))
            && self.tree.visible.insert(seen.to_owned())
        {
            self.nodes.generation += 1;
        }
    }
}
