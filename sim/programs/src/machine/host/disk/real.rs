//! Reads and changes the real files of a disk, whatever their permissions are.

use crate::machine::host::files;
use crate::machine::trace::sys;
use splitbrain::volume::{PAGE_BYTES, Repair};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::Path;

/// A real file system with less space counts as full. A failed write leaves a few blocks.
const SPACE_MIN_BYTES: u64 = 1 << 20;

pub(super) fn is_full(folder: &Path) -> bool {
    let space = File::open(folder).and_then(|folder| sys::space(&folder));
    space.is_ok_and(|space| space.free_bytes < SPACE_MIN_BYTES || space.lacks_inodes)
}

fn with_permission<T>(path: &Path, work: impl Fn() -> io::Result<T>) -> io::Result<T> {
    match work() {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let permissions = path.metadata()?.permissions();
            fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
            let result = work();
            fs::set_permissions(path, permissions).and(result)
        }
        result => result,
    }
}

pub(super) fn open_to_read(path: &Path) -> io::Result<File> {
    with_permission(path, || File::open(path))
}

/// The part beyond the end of the file has zeros.
pub(super) fn read_page(file: &File, offset: u64) -> [u8; PAGE_BYTES as usize] {
    let mut page = [0; PAGE_BYTES as usize];
    let _ = file.read_at(&mut page, offset);
    page
}

pub(super) fn change(path: &Path, change: impl Fn(&File) -> io::Result<()>) -> io::Result<()> {
    // `write_and_close` would create a missing file.
    path.metadata()?;
    with_permission(path, || files::write_and_close(path, &change))
}

pub(super) fn repair(path: &Path, repair: &Repair) -> io::Result<()> {
    change(path, |file| {
        file.set_len(repair.size_bytes)?;
        repair.patches.iter().try_for_each(|patch| file.write_all_at(&patch.bytes, patch.offset))
    })
}

/// Moves an entry to the trash, which may have another name of it already.
pub(super) fn move_away(path: &Path, trash: &Path) {
    let _ = fs::rename(path, trash);
    // `rename` leaves two names of the same file as they are.
    let _ = fs::remove_file(path);
}

/// A file stays in the trash, because it may get several names.
pub(super) fn bring_back(trash: &Path, path: &Path) -> io::Result<()> {
    if trash.symlink_metadata()?.is_dir() {
        fs::rename(trash, path)
    } else {
        fs::hard_link(trash, path)
    }
}

pub(super) fn remove(path: &Path) {
    if fs::remove_file(path).is_err_and(|error| error.kind() != io::ErrorKind::NotFound) {
        let _ = fs::remove_dir_all(path);
    }
}

pub(super) fn empty(folder: &Path) {
    fs::read_dir(folder).into_iter().flatten().flatten().for_each(|entry| remove(&entry.path()));
}
