//! The files of an archive of images, which is a folder or a tar file.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use tar::EntryType;

use crate::error::Problem;
use crate::limits;
use crate::stream::{Compression, HeaderGuard};

pub(crate) struct Archive {
    files: Files,
    json_files: Cell<u64>,
}

enum Files {
    Folder(PathBuf),
    Tar(File, BTreeMap<String, Member>),
}

enum Member {
    File {
        offset: u64,
        bytes: u64,
    },
    /// The old form of `docker save` stores a repeated layer as a link.
    Link(String),
}

pub(crate) enum Opened {
    Ready(Archive),
    /// The manifest can be the last file, so such an archive must be decompressed as a whole.
    Compressed(File),
}

/// Removes `.` and `..` from a path. Returns nothing if it leaves the archive.
fn clean(path: &str) -> Option<String> {
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop()?,
            _ => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

impl Archive {
    pub(crate) fn open(path: &Path) -> Result<Opened, Problem> {
        let unreadable = |error| Problem::Unreadable(path.to_owned(), error);
        let metadata = fs::metadata(path).map_err(unreadable)?;
        if metadata.is_dir() {
            let files = Files::Folder(path.to_owned());
            return Ok(Opened::Ready(Self { files, json_files: Cell::new(0) }));
        }
        if !metadata.is_file() {
            return Err(unreadable(io::Error::other("expected a regular file or a folder")));
        }
        limits::BYTES.check(metadata.len())?;
        let mut file = File::open(path).map_err(unreadable)?;
        let mut start = Vec::new();
        (&file).take(Compression::MAGIC_BYTES).read_to_end(&mut start).map_err(unreadable)?;
        file.rewind().map_err(unreadable)?;
        match Compression::of(&start) {
            Compression::None => Self::of_tar(file).map(Opened::Ready),
            _ => Ok(Opened::Compressed(file)),
        }
    }

    /// Reads only the headers.
    pub(crate) fn of_tar(mut file: File) -> Result<Self, Problem> {
        let length = file.seek(SeekFrom::End(0)).map_err(Problem::of_reading)?;
        file.rewind().map_err(Problem::of_reading)?;
        let guard = HeaderGuard::default();
        let mut tar = tar::Archive::new(guard.watch(&file));
        let mut entries = tar.entries_with_seek().map_err(Problem::of_reading)?;
        let mut members = BTreeMap::new();
        let mut count = 0;
        while let Some(entry) = guard.next(&mut entries)? {
            count += 1;
            limits::MEMBERS.check(count)?;
            let (path, target) = (entry.path_bytes(), entry.link_name_bytes().unwrap_or_default());
            limits::PATH_BYTES.check(path.len().max(target.len()) as u64)?;
            let (path, target) = (String::from_utf8_lossy(&path), String::from_utf8_lossy(&target));
            let member = match entry.header().entry_type() {
                EntryType::Regular | EntryType::Continuous => {
                    let (offset, bytes) = (entry.raw_file_position(), entry.size());
                    if offset.saturating_add(bytes) > length {
                        return Err(Problem::cut_short());
                    }
                    Member::File { offset, bytes }
                }
                EntryType::Symlink if !target.starts_with('/') => {
                    Member::Link(format!("{path}/../{target}"))
                }
                EntryType::Symlink | EntryType::Link => Member::Link(target.into_owned()),
                _ => continue,
            };
            members.extend(clean(&path).map(|path| (path, member)));
        }
        Ok(Self { files: Files::Tar(file, members), json_files: Cell::new(0) })
    }

    /// Returns the content of a file, whose limit is its size. Only the latest result may be read.
    pub(crate) fn file(&self, name: &str) -> Result<Option<io::Take<File>>, Problem> {
        let Some(mut name) = clean(name) else { return Ok(None) };
        match &self.files {
            Files::Folder(folder) => {
                let path = folder.join(name);
                let opened = match fs::metadata(&path) {
                    Ok(metadata) if metadata.is_file() => {
                        File::open(&path).map(|file| Some(file.take(metadata.len())))
                    }
                    Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                    _ => Ok(None),
                };
                opened.map_err(|error| Problem::Unreadable(path, error))
            }
            Files::Tar(file, members) => {
                for _ in 0..limits::FOLLOWED_LINKS {
                    match members.get(&name) {
                        Some(&Member::File { offset, bytes }) => {
                            let mut file = file.try_clone().map_err(Problem::of_reading)?;
                            file.seek(SeekFrom::Start(offset)).map_err(Problem::of_reading)?;
                            return Ok(Some(file.take(bytes)));
                        }
                        Some(Member::Link(target)) => name = clean(target).unwrap_or_default(),
                        None => break,
                    }
                }
                Ok(None)
            }
        }
    }

    pub(crate) fn json(&self, name: &str) -> Result<Option<Vec<u8>>, Problem> {
        self.json_files.set(self.json_files.get() + 1);
        limits::JSON_FILES.check(self.json_files.get())?;
        let Some(mut file) = self.file(name)? else { return Ok(None) };
        limits::JSON_BYTES.check(file.limit())?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(Problem::of_reading)?;
        Ok(Some(bytes))
    }
}
