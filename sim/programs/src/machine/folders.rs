//! The files and folders that the owner gives to hosts.

use super::Machine;
use super::host::files::{self, DATA_FOLDER, SHARED_FOLDER};
use super::trace::tracee::{Errno, SysResult};
use super::tree::{Base, Caller as _, Follow, Mount, New, Origin, Reset, Storage, View};
use splitbrain::NodeId;
use splitbrain::system::{Volume, VolumeKind};
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Component, Path};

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
    pub(super) fn clear_files(&mut self, host: NodeId, reset: Reset) {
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

    /// Gives a host a root of its own: this real folder, which it only reads, and a layer for its
    /// changes. Call this before its first program starts. With `expects_disk`, the report names
    /// programs that sync files in the layer.
    pub(crate) fn set_root(
        &mut self,
        host: NodeId,
        base: &Path,
        expects_disk: bool,
    ) -> io::Result<()> {
        let base = Base::new(base)?;
        self.hosts[host.index()].syncing_programs = expects_disk.then(BTreeSet::new);
        Ok(self.administer(host, |view| view.set_base(base))?)
    }

    /// Lets a host see [`SHARED_FOLDER`]. It is one folder for all such hosts, is empty at first, and
    /// no fault touches it.
    pub(crate) fn share_folder_with(&mut self, host: NodeId) -> io::Result<()> {
        let mount = Mount::shared(SHARED_FOLDER, self.sandbox.shared(0), 0);
        Ok(self.administer(host, |view| view.mount(mount))?)
    }

    /// Adds a mount to a host that has its own root. A real folder is relative to `folder`, and is
    /// created if it is missing.
    pub(crate) fn add_volume(
        &mut self,
        id: NodeId,
        volume: &Volume,
        folder: &Path,
    ) -> io::Result<()> {
        let host = &mut self.hosts[id.index()];
        let (at, own) = (&volume.target, host.files.volume(host.tree.mounts().len()));
        let mut mount = match &volume.kind {
            VolumeKind::Durable => Mount::new(at, own.clone(), Storage::Durable),
            VolumeKind::Temporary => Mount::new(at, own.clone(), Storage::Temporary),
            VolumeKind::Shared(number) => {
                Mount::shared(at, self.sandbox.shared(number + 1), number + 1)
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
        (mount.is_read_only, mount.is_filled) = (volume.is_read_only, volume.is_filled);
        self.administer(id, |view| view.mount(mount)).map_err(|errno| match errno {
            Errno(libc::EFBIG) => io::Error::other(
                "this machine has more than 1 GiB there: add `:nocopy` to start with an empty folder",
            ),
            Errno(libc::EACCES) => io::Error::other(
                "you cannot read all files that this machine has there: add `:nocopy` to start with \
                 an empty folder",
            ),
            errno => errno.into(),
        })?;
        if volume.kind == VolumeKind::Durable {
            self.hosts[id.index()].disk.add_folder(own, at.into());
        }
        Ok(())
    }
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
