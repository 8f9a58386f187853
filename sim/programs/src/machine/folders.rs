//! The files and folders that the owner gives to hosts.

use super::Machine;
use super::host::files::{self, DATA_FOLDER};
use super::host::identities::Identities;
use splitbrain::NodeId;
use std::io;
use std::path::{Component, Path};

impl Machine {
    /// Creates a durable file in the data folder of a host. `path` is relative to this folder.
    ///
    /// # Errors
    /// Fails if the real file cannot be written.
    pub fn create_file(&mut self, host: NodeId, path: &Path, content: &[u8]) -> io::Result<()> {
        files::create(&self.hosts[host.index()].files.data().join(path), content, false)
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
        let files = &self.hosts[host.index()].files;
        let real = files.real_path(&Path::new(DATA_FOLDER).join(path));
        if !files.contains(&real) || path.components().any(|part| part == Component::ParentDir) {
            let text = format!("{} is outside of the folders of the host", path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        let is_new = !real.exists();
        files::create(&real, content, is_executable)?;
        if is_new {
            self.identities(host, &real).forget(&real);
        } else {
            self.touch(host, &real);
        }
        Ok(())
    }

    /// Lets a host see [`SHARED_FOLDER`](files::SHARED_FOLDER). It is one folder for all such hosts,
    /// is empty at first, and no fault touches it.
    pub(crate) fn share_folder_with(&mut self, host: NodeId) -> io::Result<()> {
        self.hosts[host.index()].files.attach_shared_folder(&self.sandbox)
    }

    /// Returns the identities of the file system that has a file of a host.
    pub(super) fn identities(&mut self, host: NodeId, real: &Path) -> &mut Identities {
        let host = &mut self.hosts[host.index()];
        if host.files.is_shared(real) { &mut self.shared_identities } else { &mut host.identities }
    }

    /// Sets the time at which a file of a host was modified to now.
    pub(super) fn touch(&mut self, host: NodeId, real: &Path) {
        let now_ns = self.hosts[host.index()].clock.shown_ns(true);
        self.identities(host, real).set_modified(real, now_ns);
    }
}
