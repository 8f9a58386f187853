//! Moves the clone of a disk to the copies of its files.

use super::{Disk, real};
use crate::machine::snapshot::{FileCopy, RealName};
use std::io;
use std::os::fd::AsRawFd as _;
use std::path::PathBuf;
use std::rc::Rc;

impl Disk {
    pub(crate) fn reopen_files(&mut self, copy: &mut FileCopy) -> io::Result<()> {
        for reader in self.readers.values_mut() {
            let old = PathBuf::from(format!("/proc/self/fd/{}", reader.as_raw_fd()));
            let new = copy.locate(&RealName::of_handle(&old)?, Some(&old))?;
            *reader = Rc::new(real::open_to_read(&new)?);
        }
        Ok(())
    }

    pub(crate) fn relocate(&mut self, copy: &FileCopy) {
        self.trash = copy.path(&self.trash);
        self.folders.iter_mut().for_each(|(real, _)| *real = copy.path(real));
        self.inodes.values_mut().for_each(|inode| *inode = copy.inode(*inode));
        self.by_inode = self.by_inode.iter().map(|(old, file)| (copy.inode(*old), *file)).collect();
    }
}
