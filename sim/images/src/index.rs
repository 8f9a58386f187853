//! What `stat` shows for the files of an image, whatever the real file system says.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};

use crate::error::Problem;
use crate::store::{read_record, write_record};

/// The attributes of one file. They depend only on the image, and use the numbers of Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Attributes {
    /// The root has 2, and the other files follow without gaps. Hard links share a number.
    pub inode: u64,
    /// The number of names. For a folder, it is 2 plus the number of its folders.
    pub links: u64,
    /// The type and permissions, as in `st_mode`.
    pub mode: u32,
    /// The owner.
    pub user: u32,
    /// The group.
    pub group: u32,
    /// The time of the last change, since 1970.
    pub modified_s: i64,
    /// `st_rdev` of a device, otherwise 0.
    pub device: u64,
    /// `st_size`. It is 4096 for a folder.
    pub bytes: u64,
}

/// The attributes of all files in the root of an image.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Index {
    /// All paths, one after the other. Reading the index then needs no allocation for each file.
    paths: Vec<u8>,
    /// The start and end of a path, and its attributes. The paths are sorted as bytes.
    files: Vec<(usize, usize, Attributes)>,
}

impl Index {
    /// Returns the attributes of a path such as `/etc/passwd` or `etc/passwd`.
    ///
    /// This follows no symbolic link and no `..`, so the caller must have resolved them.
    pub fn get(&self, path_in_root: &Path) -> Option<&Attributes> {
        let find = |path: &[u8]| {
            let found = self.files.binary_search_by(|file| self.paths[file.0..file.1].cmp(path));
            found.ok().map(|position| &self.files[position].2)
        };
        let given = path_in_root.as_os_str().as_bytes();
        find(given).or_else(|| {
            let mut path = Vec::with_capacity(given.len() + 1);
            for part in path_in_root.components() {
                if !matches!(part, Component::RootDir | Component::CurDir) {
                    path.push(b'/');
                    path.extend_from_slice(part.as_os_str().as_bytes());
                }
            }
            match path.as_slice() {
                [] => find(b"/"),
                path if path == given => None,
                path => find(path),
            }
        })
    }

    /// Returns all absolute paths, sorted as bytes. So a folder comes before its content.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Path, &Attributes)> {
        self.files.iter().map(|(start, end, attributes)| {
            (Path::new(OsStr::from_bytes(&self.paths[*start..*end])), attributes)
        })
    }

    pub(crate) fn write(file: &Path, mut files: Vec<(Vec<u8>, Attributes)>) -> Result<(), Problem> {
        files.sort_by(|a, b| a.0.cmp(&b.0));
        let mut index = Self::default();
        for (path, attributes) in files {
            let start = index.paths.len();
            index.paths.extend_from_slice(&path);
            index.files.push((start, index.paths.len(), attributes));
        }
        write_record(file, &(index.paths, index.files))
    }

    pub(crate) fn read(file: &Path) -> Result<Self, Problem> {
        read_record(file).map(|(paths, files)| Self { paths, files })
    }
}
