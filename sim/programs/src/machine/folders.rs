//! The files and folders that the owner gives to hosts.

use super::Machine;
use super::host::files::{self, DATA_FOLDER, SHARED_FOLDER};
use super::trace::tracee::{Errno, SysResult};
use super::tree::{
    Base, Caller as _, Content, Follow, Mount, New, Origin, Owner, Reset, Storage, View,
};
use splitbrain::NodeId;
use splitbrain::system::{Volume, VolumeKind};
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Component, Path, PathBuf};

impl Machine {
    /// Lets the machine itself use the tree of a host.
    pub(super) fn administer<T>(
        &mut self,
        host: NodeId,
        work: impl FnOnce(&mut View<'_>) -> T,
    ) -> T {
        let host = &mut self.hosts[host.index()];
        let administrator = host.tree.administrator();
        work(&mut host.view(&mut self.nodes, &administrator))
    }

    /// Lets a fault remove files of a host.
    pub(crate) fn clear_files(&mut self, host: NodeId, reset: Reset) {
        if let Err(errno) = self.administer(host, |view| view.reset(reset)) {
            let (name, error) = (self.names.of(host).to_owned(), io::Error::from(errno));
            self.warn(|| format!("a fault could not reset the files of {name}: {error}"));
        }
    }

    /// Creates a durable file in the data folder of a host. `path` is relative to this folder.
    ///
    /// # Errors
    /// Fails if the real file cannot be written.
    pub fn create_file(&mut self, host: NodeId, path: &Path, content: &[u8]) -> io::Result<()> {
        let seen = Path::new(DATA_FOLDER).join(path);
        Ok(self.administer(host, |view| write_file(view, &seen, content, 0o644))?)
    }

    /// Like [`create_file`](Machine::create_file), but `path` can also be an absolute path in any
    /// folder of the host, such as `/splitbrain/bin/stop`. It never changes a real file.
    pub(crate) fn install_file(
        &mut self,
        host: NodeId,
        path: &Path,
        content: &[u8],
        is_executable: bool,
    ) -> io::Result<()> {
        let seen = Path::new(DATA_FOLDER).join(path);
        let mounts = self.hosts[host.index()].tree.mounts().iter();
        let mount =
            mounts.filter(|it| seen.starts_with(&it.at)).max_by_key(|it| it.at.iter().count());
        if mount.is_none_or(|it| matches!(it.storage, Storage::Real | Storage::System))
            || path.components().any(|part| part == Component::ParentDir)
        {
            let text = format!("{} is outside of the folders of the host", path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        let mode = if is_executable { 0o755 } else { 0o644 };
        Ok(self.administer(host, |view| write_file(view, &seen, content, mode))?)
    }

    /// Gives a host a root of its own: a base, which it only reads, and a layer for its
    /// changes. Call this before its first program starts. With `expects_disk`, the report names
    /// programs that sync files in the layer.
    pub(crate) fn set_root(
        &mut self,
        host: NodeId,
        base: Base,
        expects_disk: bool,
    ) -> io::Result<()> {
        self.hosts[host.index()].syncing_programs = expects_disk.then(BTreeSet::new);
        Ok(self.administer(host, |view| view.set_base(base))?)
    }

    /// Lets the programs of a host change nothing in its root.
    pub(crate) fn protect_root(&mut self, host: NodeId) {
        self.hosts[host.index()].tree.protect_root();
    }

    /// Gives a host a file that it can only read, and that no fault touches.
    pub(crate) fn mount_file(
        &mut self,
        id: NodeId,
        at: &Path,
        bytes: &[u8],
        (owner, mode): (Owner, u32),
    ) -> io::Result<()> {
        let host = &self.hosts[id.index()];
        let mount = Mount::new(at, host.files.volume(host.tree.mounts().len()), Storage::Kept);
        let content = Content::Bytes(bytes.into(), owner);
        let mount = Mount { content, mode, is_read_only: true, ..mount };
        Ok(self.administer(id, |view| view.mount(mount))?)
    }

    /// Names the bound folders that a host has changed, while other hosts still see the old files.
    pub(crate) fn diverged_folders(&self) -> impl Iterator<Item = (NodeId, &Path)> {
        self.names.hosts().flat_map(|host| {
            let mounts = self.hosts[host.index()].tree.mounts().iter();
            let changed = mounts.filter(|it| it.has_twins && !it.is_read_only && it.real.exists());
            changed.map(move |mount| (host, &*mount.at))
        })
    }

    /// Lets a host see [`SHARED_FOLDER`]. It is one folder for all such hosts, is empty at first, and
    /// no fault touches it.
    pub(crate) fn share_folder_with(&mut self, host: NodeId) -> io::Result<()> {
        let mount = Mount::shared(SHARED_FOLDER, self.sandbox.shared(0), 0);
        Ok(self.administer(host, |view| view.mount(mount))?)
    }

    /// Adds a mount to a host that has its own root. A real folder is relative to `folder`, and is
    /// created if it is missing. `all` has all volumes of the host.
    pub(crate) fn add_volume(
        &mut self,
        id: NodeId,
        volume: &Volume,
        all: &[&Volume],
        folder: &Path,
    ) -> io::Result<()> {
        let host = &self.hosts[id.index()];
        let (at, own) = (&volume.target, host.files.volume(host.tree.mounts().len()));
        let shown =
            volume.bound.as_ref().map(|it| shown_by(&folder.join(it))).transpose()?.flatten();
        let mut mount = match &volume.kind {
            _ if let Some(real) = shown => {
                // The real path of a descriptor tells its mount, so one real file can be below only
                // one layer. An inner folder gets a copy.
                let holds_it = |other: &&Volume| {
                    let outer =
                        other.bound.as_ref().and_then(|it| folder.join(it).canonicalize().ok());
                    outer.is_some_and(|it| {
                        real.starts_with(&it) && (it != real || other.target < *at)
                    })
                };
                let is_layered = real.is_dir() && !all.iter().any(holds_it);
                let storage = if is_layered { Storage::Layered } else { Storage::Kept };
                let has_twins = is_layered
                    && matches!(volume.kind, VolumeKind::Shared(_) | VolumeKind::OfHost(..));
                Mount {
                    content: Content::Real(real),
                    has_twins,
                    ..Mount::new(at, own.clone(), storage)
                }
            }
            VolumeKind::Durable => Mount::new(at, own.clone(), Storage::Durable),
            VolumeKind::Temporary => Mount::new(at, own.clone(), Storage::Temporary),
            VolumeKind::Shared(number) => {
                Mount::shared(at, self.sandbox.shared(number + 1), number + 1)
            }
            VolumeKind::OfHost(owner, target) => {
                let mounts = self.hosts[owner.index()].tree.mounts();
                let Some(other) = mounts.iter().find(|it| it.declared_at == Path::new(target))
                else {
                    return Err(io::ErrorKind::NotFound.into());
                };
                Mount { device: other.device, ..Mount::new(at, other.real.clone(), Storage::Kept) }
            }
            VolumeKind::Real(source) => {
                let source = folder.join(source);
                let is_missing = !source.exists() && !volume.is_read_only;
                let created = if is_missing { std::fs::create_dir_all(&source) } else { Ok(()) };
                let real = created.and_then(|()| source.canonicalize()).map_err(|error| {
                    io::Error::new(error.kind(), format!("{}: {error}", source.display()))
                })?;
                Mount::new(at, real, Storage::Real)
            }
            _ => return Err(io::ErrorKind::Unsupported.into()),
        };
        mount.is_read_only = volume.is_read_only;
        if volume.is_filled {
            mount.content = Content::OfRoot;
        }
        let is_durable = mount.storage == Storage::Durable;
        self.administer(id, |view| view.mount(mount)).map_err(|errno| match errno {
            Errno(libc::EFBIG) if volume.bound.is_some() => {
                io::Error::other("its copy would have more than 1 GiB: bind only the folder above it")
            }
            errno if volume.bound.is_some() => errno.into(),
            Errno(libc::EFBIG) => io::Error::other(
                "this machine has more than 1 GiB there: add `:nocopy` to start with an empty folder",
            ),
            Errno(libc::EACCES) => io::Error::other(
                "you cannot read all files that this machine has there: add `:nocopy` to start with \
                 an empty folder",
            ),
            errno => errno.into(),
        })?;
        if is_durable {
            self.hosts[id.index()].disk.add_folder(own, at.into());
        }
        Ok(())
    }
}

/// Returns the real path of a bound file or folder, unless there is nothing to show. People bind a
/// missing or empty folder to keep the data of a server, so it belongs on the simulated disk.
fn shown_by(bound: &Path) -> io::Result<Option<PathBuf>> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", bound.display()));
    let real = match bound.canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        real => real.map_err(named)?,
    };
    if real.is_file() {
        return Ok(Some(real));
    }
    let is_placeholder = |name: std::ffi::OsString| name == ".gitkeep" || name == ".gitignore";
    let mut entries = real.read_dir().map_err(named)?.flatten();
    Ok(entries.any(|entry| !is_placeholder(entry.file_name())).then_some(real))
}

/// Creates or replaces a file, and creates the folders above it.
pub(super) fn write_file(
    view: &mut View<'_>,
    seen: &Path,
    content: &[u8],
    mode: u32,
) -> SysResult<()> {
    view.create_folders(seen.parent().unwrap_or(seen))?;
    let found = view.resolve(None, seen, Follow::Yes)?;
    let entry = match &found.entry {
        // A link of a program must not lead the machine to a file of the user.
        _ if found.is_real() => return Err(Errno(libc::EROFS)),
        Some(entry) => view.prepare_resize(entry, 0)?,
        None => view.create(&found, New::Node { mode: libc::S_IFREG | mode, device: 0 })?,
    };
    if entry.origin != Origin::Own {
        return Err(Errno(libc::EROFS));
    }
    files::write_and_close(&entry.real, |mut file| {
        file.set_len(0)?;
        file.write_all(content)
    })?;
    view.touch(&entry);
    view.set_mode(&entry, mode)
}
