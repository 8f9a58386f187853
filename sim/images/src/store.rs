//! The files of the cache, and the locks that protect them.
//!
//! | path in `images-v1` | content |
//! |---|---|
//! | `layers/DIGEST` | the numbered files of a layer, and the list of its entries |
//! | `roots/ID` | the root, index, configuration and size of an image |
//! | `names/DIGEST` | a name and its image |
//! | `sources/DIGEST` | the image that an engine or a compressed archive has provided |
//! | `unfinished` | what the holder of `lock` is building or deleting |
//!
//! Layers and images appear and disappear by a rename, so the end of a process never leaves a part
//! of one. Readers do not need `lock`. They hold a shared lock on the configuration of their image.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::archive::Archive;
use crate::config::ConfigFile;
use crate::digest::Digest;
use crate::error::{InCache, Problem};
use crate::index::Index;
use crate::layer::{self, Usage};
use crate::manifest::Manifest;
use crate::progress::{Progress, Report};
use crate::root;
use crate::stream::{self, Counting};
use crate::tree::Tree;

const LAYERS: &str = "layers";
const ROOTS: &str = "roots";
const UNFINISHED: &str = "unfinished";
const CONFIG: &str = "config.json";
const SIZE: &str = "bytes";
pub(crate) const INDEX: &str = "index";
pub(crate) const ROOT: &str = "root";

/// A map from text to the IDs of images, with one file for each key.
#[derive(Clone, Copy)]
pub(crate) enum Table {
    Names,
    Sources,
}

impl Table {
    fn folder(self) -> &'static str {
        match self {
            Self::Names => "names",
            Self::Sources => "sources",
        }
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = postcard::to_stdvec(value).expect("records have only lists of known length");
    bytes.extend_from_slice(Digest::of(&bytes).hex().as_bytes());
    bytes
}

/// Writes a value with its digest, so that a damaged file is never taken for valid.
pub(crate) fn write_record(file: &Path, value: &impl Serialize) -> Result<(), Problem> {
    fs::write(file, encode(value)).in_cache(file)
}

pub(crate) fn read_record<T: DeserializeOwned>(file: &Path) -> Result<T, Problem> {
    let bytes = fs::read(file).in_cache(file)?;
    let (content, digest) = bytes.split_at(bytes.len().saturating_sub(64));
    let is_intact = Digest::of(content).hex().as_bytes() == digest;
    is_intact.then(|| postcard::from_bytes(content).ok()).flatten().ok_or_else(|| damaged(file))
}

pub(crate) fn damaged(file: &Path) -> Problem {
    Problem::Cache(file.to_owned(), io::ErrorKind::InvalidData.into())
}

/// Turns a missing file into `None`.
fn if_present<T>(result: io::Result<T>, path: &Path) -> Result<Option<T>, Problem> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some).in_cache(path),
    }
}

/// A file that is locked until the value is dropped.
#[derive(Debug)]
pub(crate) struct Lock {
    file: File,
    process: u32,
}

impl Lock {
    fn new(file: File) -> Self {
        Self { file, process: std::process::id() }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        // A child shares the lock between `fork` and `exec`. It must neither prolong nor end it.
        if self.process == std::process::id() {
            let _ = self.file.unlock();
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Store {
    folder: PathBuf,
}

impl Store {
    /// The version in the name lets releases with different formats share a cache.
    pub(crate) fn within(cache: &Path) -> Self {
        Self { folder: cache.join("images-v1") }
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    fn path(&self, part: &str, digest: Digest) -> PathBuf {
        self.folder.join(part).join(digest.hex())
    }

    pub(crate) fn image_folder(&self, id: Digest) -> PathBuf {
        self.path(ROOTS, id)
    }

    /// Only the user may enter the store, since the real modes do not protect secrets in images.
    fn create(&self) -> Result<(), Problem> {
        if let Some(cache) = self.folder.parent() {
            fs::create_dir_all(cache).in_cache(cache)?;
        }
        for part in [LAYERS, ROOTS, Table::Names.folder(), Table::Sources.folder()] {
            let folder = self.folder.join(part);
            DirBuilder::new().recursive(true).mode(0o700).create(&folder).in_cache(&folder)?;
        }
        Ok(())
    }

    /// Returns a file without a name, which disappears when it is closed.
    pub(crate) fn temporary_file(&self) -> Result<File, Problem> {
        self.create()?;
        tempfile::tempfile_in(&self.folder).in_cache(&self.folder)
    }

    /// Copies a stream into a temporary file.
    pub(crate) fn spool(&self, input: impl Read, report: Report<'_>) -> Result<File, Problem> {
        let mut file = self.temporary_file()?;
        let mut input =
            Counting::new(input, |done_bytes| report(&Progress::Reading { done_bytes }));
        stream::copy(&mut input, &mut file, &self.folder, &mut vec![0; stream::BUFFER_BYTES])?;
        Ok(file)
    }

    /// Lists a part of the store. A file with another kind of name is not ours.
    fn digests(&self, part: &str) -> Result<BTreeSet<Digest>, Problem> {
        let folder = self.folder.join(part);
        let mut digests = BTreeSet::new();
        for entry in if_present(fs::read_dir(&folder), &folder)?.into_iter().flatten() {
            let name = entry.in_cache(&folder)?.file_name();
            digests.extend(name.to_str().filter(|name| name.len() == 64).and_then(Digest::parse));
        }
        Ok(digests)
    }

    pub(crate) fn images(&self) -> Result<BTreeSet<Digest>, Problem> {
        self.digests(ROOTS)
    }

    /// Returns the size of the files in the root of an image, or 0 if it cannot be read.
    pub(crate) fn image_bytes(&self, id: Digest) -> u64 {
        read_record(&self.image_folder(id).join(SIZE)).unwrap_or(0)
    }

    /// Returns the configuration of an image, and a lock that prevents its removal.
    pub(crate) fn open(&self, id: Digest) -> Result<Option<(ConfigFile, Lock)>, Problem> {
        let path = self.image_folder(id).join(CONFIG);
        loop {
            let Some(file) = if_present(File::open(&path), &path)? else { return Ok(None) };
            file.lock_shared().in_cache(&path)?;
            let mut lock = Lock::new(file);
            // The image may have been removed, and even added again, before the lock was granted.
            let locked = lock.file.metadata().in_cache(&path)?.ino();
            if if_present(fs::metadata(&path), &path)?.is_some_and(|now| now.ino() == locked) {
                let mut json = Vec::new();
                lock.file.read_to_end(&mut json).in_cache(&path)?;
                let config = serde_json::from_slice(&json).ok().filter(|_| Digest::of(&json) == id);
                return Ok(Some((config.ok_or_else(|| damaged(&path))?, lock)));
            }
        }
    }

    /// An unreadable entry counts as missing. The next use of its source replaces it.
    fn entry(&self, table: Table, file: Digest) -> Option<(String, Digest)> {
        read_record(&self.path(table.folder(), file)).ok()
    }

    pub(crate) fn entries(&self, table: Table) -> Result<Vec<(String, Digest)>, Problem> {
        let files = self.digests(table.folder())?;
        Ok(files.into_iter().filter_map(|file| self.entry(table, file)).collect())
    }

    pub(crate) fn recall(&self, table: Table, key: &str) -> Option<Digest> {
        self.entry(table, Digest::of(key.as_bytes())).map(|(_, id)| id)
    }

    pub(crate) fn remember(&self, table: Table, key: &str, id: Digest) -> Result<(), Problem> {
        if self.recall(table, key) == Some(id) {
            return Ok(());
        }
        let folder = self.folder.join(table.folder());
        let mut file = tempfile::NamedTempFile::new_in(&folder).in_cache(&folder)?;
        file.write_all(&encode(&(key, id))).in_cache(&folder)?;
        let path = self.path(table.folder(), Digest::of(key.as_bytes()));
        file.persist(&path).map(drop).map_err(|error| Problem::Cache(path, error.error))
    }

    /// Returns the size of all files. A file with several names counts once.
    pub(crate) fn bytes(&self) -> Result<u64, Problem> {
        let mut inodes = BTreeSet::new();
        let mut bytes = 0;
        let mut ahead = vec![self.folder.clone()];
        while let Some(folder) = ahead.pop() {
            for entry in if_present(fs::read_dir(&folder), &folder)?.into_iter().flatten() {
                let Some(entry) = if_present(entry, &folder)? else { break };
                match if_present(entry.metadata(), &folder)? {
                    Some(metadata) if metadata.is_dir() => ahead.push(entry.path()),
                    Some(metadata) if inodes.insert(metadata.ino()) => bytes += metadata.len(),
                    _ => {}
                }
            }
        }
        Ok(bytes)
    }

    /// Waits until no other process or thread adds or removes images.
    pub(crate) fn writer(&self, report: Report<'_>) -> Result<Writer<'_>, Problem> {
        self.create()?;
        let path = self.folder.join("lock");
        let file = File::options().append(true).create(true).open(&path).in_cache(&path)?;
        if file.try_lock().is_err() {
            report(&Progress::Waiting);
            file.lock().in_cache(&path)?;
        }
        let unfinished = self.folder.join(UNFINISHED);
        let writer = Writer { store: self, unfinished, _lock: Lock::new(file) };
        writer.tidy()?;
        Ok(writer)
    }
}

/// The right to add and remove images and layers.
pub(crate) struct Writer<'a> {
    store: &'a Store,
    unfinished: PathBuf,
    _lock: Lock,
}

impl Drop for Writer<'_> {
    fn drop(&mut self) {
        // The next writer tries again, and reports the error.
        let _ = self.tidy();
    }
}

impl Writer<'_> {
    fn tidy(&self) -> Result<(), Problem> {
        if_present(fs::remove_dir_all(&self.unfinished), &self.unfinished).map(drop)
    }

    /// Fills a new folder, and moves it to `path` when it is complete.
    fn build<T>(
        &self,
        path: &Path,
        fill: impl FnOnce(&Path) -> Result<T, Problem>,
    ) -> Result<T, Problem> {
        fs::create_dir(&self.unfinished).in_cache(&self.unfinished)?;
        let result = fill(&self.unfinished)?;
        fs::rename(&self.unfinished, path).in_cache(path)?;
        Ok(result)
    }

    fn delete(&self, path: &Path) -> Result<(), Problem> {
        fs::rename(path, &self.unfinished).in_cache(path)?;
        self.tidy()
    }

    /// Unpacks an image, unless it is in the store.
    pub(crate) fn add(
        &self,
        archive: &Archive,
        manifest: &Manifest,
        report: Report<'_>,
    ) -> Result<(), Problem> {
        let image = self.store.image_folder(manifest.id);
        if image.exists() {
            return Ok(());
        }
        let layers = manifest.layers.len();
        let total_bytes = manifest.layers.iter().map(|layer| layer.bytes).sum();
        let mut earlier_bytes = 0;
        let (mut tree, usage, mut folders) = (Tree::new(), Usage::default(), Vec::new());
        for (layer, file) in (1..).zip(&manifest.layers) {
            let folder = self.store.path(LAYERS, file.digest);
            let entries = if folder.exists() {
                layer::read(&folder, &usage)
            } else {
                let missing =
                    || Problem::MissingLayer { number: layer, layers, file: file.file.clone() };
                let input =
                    Counting::new(archive.file(&file.file)?.ok_or_else(missing)?, |bytes| {
                        let done_bytes = earlier_bytes + bytes;
                        report(&Progress::Unpacking { layer, layers, done_bytes, total_bytes });
                    });
                self.build(&folder, |folder| layer::unpack(input, file.digest, folder, &usage))
            };
            let applied = entries.and_then(|entries| tree.apply(entries));
            applied.map_err(|problem| problem.in_layer(file.digest))?;
            earlier_bytes += file.bytes;
            folders.push(folder);
        }
        report(&Progress::Merging);
        self.build(&image, |folder| {
            let created = root::create(&tree, &folders, &folder.join(ROOT))?;
            Index::write(&folder.join(INDEX), created.files)?;
            write_record(&folder.join(SIZE), &created.bytes)?;
            fs::write(folder.join(CONFIG), &manifest.config_json).in_cache(folder)
        })
    }

    /// Deletes the root of an image. Returns false if the image is in use.
    pub(crate) fn remove(&self, id: Digest) -> Result<bool, Problem> {
        let folder = self.store.image_folder(id);
        let path = folder.join(CONFIG);
        // NFS grants an exclusive lock only on a file that is open for writing.
        let lock = if_present(File::options().append(true).open(&path), &path)?.map(Lock::new);
        match lock.as_ref().map(|lock| lock.file.try_lock()) {
            Some(Err(TryLockError::WouldBlock)) => Ok(false),
            Some(Err(TryLockError::Error(error))) => Err(Problem::Cache(path, error)),
            _ => self.delete(&folder).map(|()| true),
        }
    }

    /// Deletes the layers and names that belong to no image.
    pub(crate) fn collect_garbage(&self) -> Result<(), Problem> {
        let store = self.store;
        let images = store.images()?;
        let mut unused = store.digests(LAYERS)?;
        // A root has its own links to its files, so it would also survive without its layers.
        for (config, _) in images.iter().filter_map(|&id| store.open(id).ok().flatten()) {
            for layer in config.layers() {
                unused.remove(layer);
            }
        }
        unused.into_iter().try_for_each(|layer| self.delete(&store.path(LAYERS, layer)))?;
        for table in [Table::Names, Table::Sources] {
            for file in store.digests(table.folder())? {
                if store.entry(table, file).is_none_or(|(_, id)| !images.contains(&id)) {
                    let path = store.path(table.folder(), file);
                    if_present(fs::remove_file(&path), &path)?;
                }
            }
        }
        Ok(())
    }
}
