//! Follows a path name by name, with the rules of `path_resolution(7)` and `openat2(2)`.

use super::{Entry, Name, Origin, Owner, View, bytes, fail};
use crate::machine::credentials::Credentials;
use crate::machine::trace::tracee::{Errno, SysResult};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

const LINKS_MAX: u32 = 40;
const NAME_BYTES_MAX: usize = 255;
const CACHED_MAX: usize = 4_096;

/// What the system has at a path, such as `/proc/self`.
pub(crate) enum Special {
    Missing,
    Real {
        real: PathBuf,
        owner: Owner,
    },
    /// A character device that the machine simulates.
    Device {
        number: u64,
        permissions: u32,
        owner: Owner,
    },
    /// With `handle`, the link leads to this real descriptor, whatever its target says.
    Link {
        target: PathBuf,
        handle: Option<PathBuf>,
    },
}

/// What happens if the last name of a path is a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Follow {
    Yes,
    /// It is only followed if the path ends with a slash.
    No,
    /// The call is about the name itself.
    Never,
}

/// The end of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Last {
    Name(OsString),
    Dot,
    DotDot,
    Root,
}

/// Where a path leads. Its last name may not exist.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub(super) folder: Entry,
    pub(super) last: Last,
    pub(crate) entry: Option<Entry>,
    pub(super) has_slash: bool,
    /// The link of the system that has led to a descriptor, such as `/proc/7/fd/1`.
    pub(crate) through: Option<PathBuf>,
}

impl Found {
    pub(crate) fn existing(self) -> SysResult<Entry> {
        match self.entry {
            Some(entry) if self.has_slash && !entry.is_folder() => fail(libc::ENOTDIR),
            entry => entry.ok_or(Errno(libc::ENOENT)),
        }
    }

    pub(super) fn name(&self) -> Option<&OsStr> {
        if let Last::Name(name) = &self.last { Some(name) } else { None }
    }

    pub(crate) fn last_name(&self) -> Option<Name> {
        self.name().map(|name| Name { folder: self.folder.file(), name: name.to_owned() })
    }

    /// The path of the last name, as programs see it.
    pub(crate) fn seen(&self) -> PathBuf {
        self.folder.seen.join(self.name().unwrap_or_default())
    }

    /// The real path of the last name, unless its folder is in the base.
    pub(crate) fn real(&self) -> PathBuf {
        self.folder.real.join(self.name().unwrap_or_default())
    }

    /// Whether the last name is on the real disk.
    pub(crate) fn is_real(&self) -> bool {
        self.folder.origin == Origin::Real
    }
}

/// The folders to which paths have led, with the number of links on the way.
#[derive(Clone, Default)]
pub(super) struct Cache {
    generation: u64,
    user: Credentials,
    folders: BTreeMap<Vec<u8>, (Entry, u32)>,
}

impl Cache {
    pub(super) fn entries(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.folders.values_mut().map(|(entry, _)| entry)
    }
}

/// Somebody who uses a tree.
pub(crate) trait Caller: Sized {
    fn view(&mut self) -> View<'_>;

    /// Returns `None` if the system has nothing of its own at this path.
    fn special(&mut self, seen: &Path) -> Option<Special>;

    /// The folder of `chroot`, as a path in the whole tree.
    fn root(&self) -> Option<&Path>;

    /// Follows a path. A relative one needs the folder `start`.
    fn resolve(&mut self, start: Option<Entry>, path: &Path, follow: Follow) -> SysResult<Found> {
        self.resolve_with(start, path, follow, 0)
    }

    /// `rules` has flags such as `RESOLVE_BENEATH`.
    fn resolve_with(
        &mut self,
        start: Option<Entry>,
        path: &Path,
        follow: Follow,
        rules: u64,
    ) -> SysResult<Found> {
        if bytes(path).is_empty() {
            return fail(libc::ENOENT);
        }
        if start.as_ref().is_some_and(|start| !start.is_folder()) {
            return fail(libc::ENOTDIR);
        }
        let is_scoped = rules & (libc::RESOLVE_BENEATH | libc::RESOLVE_IN_ROOT) != 0;
        let scope = if is_scoped { start.clone() } else { None };
        let start = start.filter(|_| !path.is_absolute());
        Walk { caller: self, rules, scope, links: 0, is_lasting: true }.path(
            start,
            bytes(path),
            follow,
        )
    }
}

/// The machine itself, which does not use the files of the system.
impl Caller for View<'_> {
    fn view(&mut self) -> View<'_> {
        View { tree: self.tree, nodes: self.nodes, user: self.user, now_ns: self.now_ns }
    }

    fn root(&self) -> Option<&Path> {
        None
    }

    fn special(&mut self, _: &Path) -> Option<Special> {
        None
    }
}

struct Walk<'a, C> {
    caller: &'a mut C,
    rules: u64,
    /// The folder that the path must not leave.
    scope: Option<Entry>,
    links: u32,
    /// Whether the result so far is the same for all processes, as long as no folder changes.
    is_lasting: bool,
}

impl<C: Caller> Walk<'_, C> {
    fn has(&self, rules: u64) -> bool {
        self.rules & rules != 0
    }

    fn path(&mut self, start: Option<Entry>, path: &[u8], follow: Follow) -> SysResult<Found> {
        let end = path.iter().rposition(|&byte| byte != b'/').map_or(0, |last| last + 1);
        if end == 0 {
            let folder = self.root(start.as_ref())?;
            let entry = Some(folder.clone());
            return Ok(Found { folder, last: Last::Root, entry, has_slash: true, through: None });
        }
        let middle = path[..end].iter().rposition(|&byte| byte == b'/').map_or(0, |at| at + 1);
        let (folder, has_slash) = (self.folder(start, &path[..middle])?, end < path.len());
        let follows = follow == Follow::Yes || follow == Follow::No && has_slash;
        let mut found = self.step(folder, &path[middle..end], follows)?;
        found.has_slash |= has_slash;
        Ok(found)
    }

    /// Where an absolute path starts. `from` is the folder of the link that has it.
    fn root(&mut self, from: Option<&Entry>) -> SysResult<Entry> {
        let root = match &self.scope {
            _ if self.has(libc::RESOLVE_BENEATH) => return fail(libc::EXDEV),
            Some(scope) => scope.clone(),
            None => match self.caller.root().map(Path::to_owned) {
                Some(root) => self.entry_at(&root)?,
                None => self.caller.view().top()?,
            },
        };
        from.map_or(Ok(()), |from| self.check_crossing(from, &root)).map(|()| root)
    }

    fn check_crossing(&self, from: &Entry, to: &Entry) -> SysResult<()> {
        let is_refused = self.has(libc::RESOLVE_NO_XDEV) && from.mount != to.mount;
        if is_refused { fail(libc::EXDEV) } else { Ok(()) }
    }

    /// Follows all names of a path, which must lead to a folder.
    fn folder(&mut self, start: Option<Entry>, path: &[u8]) -> SysResult<Entry> {
        let key = match &start {
            _ if self.rules != 0 || path.is_empty() || self.caller.root().is_some() => None,
            Some(start) if path[0] != b'/' => {
                let is_named = !start.is_removed && !start.is_detached;
                is_named.then(|| [bytes(&start.seen), b"\0", path].concat())
            }
            _ => Some(path.to_vec()),
        };
        if let Some((folder, links)) = key.as_ref().and_then(|key| self.cached(key)) {
            self.count_links(links)?;
            return Ok(folder);
        }
        let (links, was_lasting) = (self.links, std::mem::replace(&mut self.is_lasting, true));
        let mut folder = match start {
            Some(start) if path.first() != Some(&b'/') => start,
            start => self.root(start.as_ref())?,
        };
        for name in path.split(|&byte| byte == b'/').filter(|name| !name.is_empty()) {
            folder = self.step(folder, name, true)?.existing()?;
            if !folder.is_folder() {
                return fail(libc::ENOTDIR);
            }
        }
        if let Some(key) = key.filter(|_| self.is_lasting) {
            let (links, view) = (self.links - links, self.caller.view());
            folder.is_plain = view.is_plain(&folder);
            view.tree.folders.folders.insert(key, (folder.clone(), links));
        }
        self.is_lasting &= was_lasting;
        Ok(folder)
    }

    fn cached(&mut self, key: &[u8]) -> Option<(Entry, u32)> {
        let View { tree, nodes, user, .. } = self.caller.view();
        let cache = &mut tree.folders;
        if cache.generation != nodes.generation
            || cache.user != *user
            || cache.folders.len() >= CACHED_MAX
        {
            let (generation, user) = (nodes.generation, user.clone());
            *cache = Cache { generation, user, folders: BTreeMap::new() };
        }
        cache.folders.get(key).cloned()
    }

    fn count_links(&mut self, links: u32) -> SysResult<()> {
        self.links += links;
        if self.links > LINKS_MAX { fail(libc::ELOOP) } else { Ok(()) }
    }

    /// Follows one name.
    fn step(&mut self, folder: Entry, name: &[u8], follows: bool) -> SysResult<Found> {
        self.caller.view().check(&folder, libc::X_OK)?;
        let (folder, last, entry) = match name {
            b"." => {
                let entry = self.caller.view().refreshed(folder.clone())?;
                (folder, Last::Dot, Some(entry))
            }
            b".." => {
                let entry = self.parent(&folder)?;
                (folder, Last::DotDot, Some(entry))
            }
            _ if folder.is_removed => (folder, Last::Name(OsStr::from_bytes(name).into()), None),
            _ if name.len() > NAME_BYTES_MAX => return fail(libc::ENAMETOOLONG),
            _ => {
                let name = OsStr::from_bytes(name);
                let (folder, entry) = self.child(folder, name)?;
                (folder, Last::Name(name.to_owned()), entry)
            }
        };
        match entry {
            Some(link) if follows && link.is_link() => self.follow(folder, last, link),
            entry => {
                entry.iter().try_for_each(|entry| self.check_crossing(&folder, entry))?;
                Ok(Found { folder, last, entry, has_slash: false, through: None })
            }
        }
    }

    /// Returns the folder that has an entry, and that entry.
    fn child(&mut self, folder: Entry, name: &OsStr) -> SysResult<(Entry, Option<Entry>)> {
        let (seen, mut view) = (folder.seen.join(name), self.caller.view());
        if folder.is_plain {
            return view.stored(&folder, name, seen, None).map(|entry| (folder, entry));
        }
        let folder = view.holder(folder, &seen)?;
        let may_be_special = view.may_be_special(&folder, &seen);
        let special = if may_be_special { self.caller.special(&seen) } else { None };
        self.is_lasting &= special.is_none();
        let entry = self.caller.view().child(&folder, name, special)?;
        Ok((folder, entry))
    }

    fn parent(&mut self, folder: &Entry) -> SysResult<Entry> {
        if self.scope.as_ref().is_some_and(|scope| scope.seen == folder.seen) {
            let is_refused = self.has(libc::RESOLVE_BENEATH);
            return if is_refused { fail(libc::EXDEV) } else { Ok(folder.clone()) };
        }
        if self.caller.root() == Some(&folder.seen) {
            return Ok(folder.clone());
        }
        if folder.is_detached {
            // Only the real kernel knows the parent of a folder without a usable name.
            let real = folder.real.join("..");
            let opened = File::open(&real)?;
            let handle = format!("/proc/self/fd/{}", opened.as_raw_fd());
            let parent = self.caller.view().opened(Path::new(&handle))?;
            return Ok(if parent.is_detached { Entry { real, ..parent } } else { parent });
        }
        self.entry_at(folder.seen.parent().unwrap_or(&folder.seen))
    }

    /// Returns the entry at a path without links, whatever the permissions on the way are.
    fn entry_at(&mut self, seen: &Path) -> SysResult<Entry> {
        let mut entry = self.caller.view().top()?;
        for name in seen.iter().skip(1) {
            entry = self.child(entry, name)?.1.ok_or(Errno(libc::ENOENT))?;
        }
        Ok(entry)
    }

    fn follow(&mut self, folder: Entry, last: Last, link: Entry) -> SysResult<Found> {
        self.count_links(1)?;
        if self.has(libc::RESOLVE_NO_SYMLINKS) {
            return fail(libc::ELOOP);
        }
        let Some((_, Some(handle))) = &link.link else {
            return self.path(Some(folder), bytes(&link.target()?), Follow::Yes);
        };
        if self.has(libc::RESOLVE_NO_MAGICLINKS) {
            return fail(libc::ELOOP);
        }
        if self.scope.is_some() || self.has(libc::RESOLVE_NO_XDEV) {
            return fail(libc::EXDEV);
        }
        let entry = Some(self.caller.view().opened(handle).map_err(|_| Errno(libc::ENOENT))?);
        Ok(Found { folder, last, entry, has_slash: false, through: Some(link.seen) })
    }
}
