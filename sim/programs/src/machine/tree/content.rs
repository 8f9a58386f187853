//! The files with which a mount starts.

use super::layer::COPIED_BYTES_MAX;
use super::mounts::TEMPORARY;
use super::nodes::{Node, key_of};
use super::{Content, Mount, Status, View, fail};
use crate::machine::host::files::write_and_close;
use crate::machine::trace::tracee::SysResult;
use std::collections::BTreeSet;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

impl View<'_> {
    /// Creates the real folder or file of a mount.
    pub(super) fn start_mount(&mut self, index: usize) -> SysResult<()> {
        let Mount { at, real, content, mode, device, .. } = self.tree.mounts[index].clone();
        match content {
            // A host does not have the real temporary files.
            Content::OfRoot
                if self.tree.base.is_image()
                    || TEMPORARY.iter().all(|(temporary, _)| at != Path::new(temporary)) =>
            {
                let source = self.tree.base.real_path(&at);
                if source.symlink_metadata().is_ok_and(|it| it.is_dir()) {
                    return self.copy_all(source, real, device);
                }
            }
            Content::Real(source) => return self.copy_all(source, real, device),
            Content::Bytes(bytes, owner) => {
                write_and_close(&real, |mut file| {
                    file.write_all(&bytes)?;
                    file.set_permissions(fs::Permissions::from_mode(0o700))
                })?;
                let (inode, mode) = (self.nodes.new_inode(device), libc::S_IFREG | mode);
                let status =
                    Status { device, inode, mode, owner, ..Status::at(self.now_ns.into()) };
                self.nodes
                    .all
                    .insert(key_of(&real.metadata()?), Node { status, ..Node::default() });
                return Ok(());
            }
            Content::OfRoot | Content::Empty => {}
        }
        Ok(fs::create_dir_all(real)?)
    }

    fn copy_all(&mut self, source: PathBuf, real: PathBuf, device: u64) -> SysResult<()> {
        let (mut left, mut copied_bytes) = (vec![(source, real)], 0);
        while let Some((source, real)) = left.pop() {
            let file = source.symlink_metadata()?;
            let mut status = self.tree.base.describe(&source, &file, self.tree.user);
            copied_bytes += status.bytes;
            if copied_bytes > COPIED_BYTES_MAX {
                return fail(libc::EFBIG);
            }
            (status.device, status.inode) = (device, self.nodes.new_inode(device));
            self.copy(&source, &real, Node { status, ..Node::default() }, true)?;
            if file.is_dir() {
                let names = source.read_dir()?.map(|entry| Ok(entry?.file_name()));
                let names: BTreeSet<_> = names.collect::<io::Result<_>>()?;
                left.extend(names.iter().map(|name| (source.join(name), real.join(name))));
            }
        }
        Ok(())
    }
}
