//! The public operations: find, load, list and remove images.

use std::collections::BTreeMap;
use std::env;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::{Archive, Opened};
use crate::config::Config;
use crate::digest::Digest;
use crate::engine::{self, Inspected};
use crate::error::{Error, Problem};
use crate::index::Index;
use crate::manifest::{self, Form, Manifest};
use crate::progress::{Progress, Report};
use crate::reference::Reference;
use crate::store::{self, Lock, Store, Table, Writer};
use crate::stream;

/// A folder with unpacked images. Any number of processes and threads can use it at once.
#[derive(Clone, Debug)]
pub struct Cache {
    folder: PathBuf,
    store: Store,
    engines: Vec<PathBuf>,
}

/// An unpacked image. No process can remove it from the cache while this value or a clone exists.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Image {
    /// The digest of the configuration, with `sha256:`. It is the same from each source.
    pub id: String,
    /// The absolute path of the folder with the files. Images share these files, so nothing may
    /// change them.
    ///
    /// The real user owns all files. Their real mode is 644, or 755 for folders and programs.
    /// Devices and pipes are empty regular files. [`Image::index`] has the attributes of the image.
    /// Symbolic links are unchanged, so the caller must resolve them within this folder.
    pub root: PathBuf,
    /// How a container starts.
    pub config: Config,
    digest: Digest,
    index_file: PathBuf,
    _lock: Arc<Lock>,
}

/// An image in the cache.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listed {
    /// See [`Image::id`].
    pub id: String,
    /// The full names, such as `docker.io/library/redis:7`, sorted.
    pub names: Vec<String>,
    /// The size of its files, including those that it shares with other images.
    pub bytes: u64,
}

/// The result of [`Cache::clear`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cleared {
    /// The images that are gone.
    pub removed: Vec<Listed>,
    /// The images that stay, because a running process uses them.
    pub in_use: Vec<Listed>,
}

impl Image {
    /// Reads the attributes of all files. This takes linear time, so keep the result.
    ///
    /// # Errors
    /// The index in the cache is unreadable or damaged.
    pub fn index(&self) -> Result<Index, Error> {
        Index::read(&self.index_file).map_err(|problem| problem.about(&self.id))
    }
}

impl Cache {
    /// Returns the cache of the user: `$SPLITBRAIN_CACHE_DIR`, else `$XDG_CACHE_HOME/splitbrain`,
    /// else `~/.cache/splitbrain`. The folder is created with the first image.
    ///
    /// # Errors
    /// The variables are not set, and the user has no home folder.
    pub fn open() -> Result<Self, Error> {
        let variable =
            |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        // The XDG Base Directory Specification says to ignore a relative path.
        let caches = || {
            let folder = variable("XDG_CACHE_HOME").filter(|folder| folder.is_absolute());
            folder.or_else(|| Some(env::home_dir()?.join(".cache")))
        };
        let folder =
            variable("SPLITBRAIN_CACHE_DIR").or_else(|| Some(caches()?.join("splitbrain")));
        folder.map(Self::at).ok_or_else(|| Problem::NoCacheFolder.alone())
    }

    /// Returns the cache in this folder. The folder is created with the first image.
    pub fn at(folder: impl AsRef<Path>) -> Self {
        let folder = folder.as_ref();
        let folder = std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned());
        let engines = vec!["docker".into(), "podman".into()];
        Self { store: Store::within(&folder), folder, engines }
    }

    /// Sets the commands that are asked for images, in order. The default is `docker` and `podman`.
    #[must_use]
    pub fn with_engines(mut self, commands: &[&Path]) -> Self {
        self.engines = commands.iter().map(PathBuf::from).collect();
        self
    }

    /// Returns the absolute path of the cache.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns an image, and unpacks it if it is not in the cache.
    ///
    /// | reference | source |
    /// |---|---|
    /// | `redis:7`, `redis@sha256:..` | the first engine that has it, else the name in the cache |
    /// | `sha256:..` | the cache, else the first engine that has it |
    /// | `docker-archive:PATH[:NAME]` | the output of `docker save` |
    /// | `oci:PATH[:NAME]`, `oci-archive:PATH[:NAME]` | an OCI layout, as a folder or tar file |
    ///
    /// A relative path starts at `folder`. A tar file can be compressed with gzip or zstd. `NAME` is
    /// needed if an archive has several images. It can also be a position, such as `@0`.
    ///
    /// # Errors
    /// The reference is invalid, or no source has the image. The image is damaged, too large or not
    /// for Linux on x86-64. The cache cannot be written.
    pub fn find(
        &self,
        reference: &str,
        folder: &Path,
        progress: &mut dyn FnMut(&Progress),
    ) -> Result<Image, Error> {
        let found = Reference::parse(reference).and_then(|parsed| match parsed {
            Reference::Id(id) => self.find_id(id, progress),
            Reference::Name(name) => self.find_name(reference, &name, progress),
            Reference::Archive { form, path, name } => {
                self.find_in_archive(&folder.join(path), form, name, progress)
            }
        });
        found.map_err(|problem| problem.about(reference))
    }

    /// Unpacks all images of an archive or OCI layout, and remembers their names.
    ///
    /// # Errors
    /// The archive is unreadable or damaged. One of its images is too large or not for Linux on
    /// x86-64. The cache cannot be written.
    pub fn load(
        &self,
        archive_or_layout: &Path,
        progress: &mut dyn FnMut(&Progress),
    ) -> Result<Vec<Image>, Error> {
        let mut load = || {
            let archive = match Archive::open(archive_or_layout)? {
                Opened::Ready(archive) => archive,
                Opened::Compressed(file) => self.decompress(file, progress)?,
            };
            let manifests = manifest::all(&archive)?;
            let writer = self.store.writer(progress)?;
            let mut images = Vec::new();
            for manifest in &manifests {
                images.push(self.add(&writer, &archive, manifest, progress)?);
                for name in &manifest.names {
                    self.store.remember(Table::Names, name, manifest.id)?;
                }
            }
            Ok(images)
        };
        load().map_err(|problem: Problem| problem.about(archive_or_layout.display()))
    }

    /// Returns the images in the cache, sorted by their names.
    ///
    /// # Errors
    /// The cache cannot be read.
    pub fn list(&self) -> Result<Vec<Listed>, Error> {
        let listed = self.listed().map_err(Problem::alone)?;
        Ok(listed.into_iter().map(|(_, listed)| listed).collect())
    }

    /// Returns the size of all images and layers. A shared file counts once.
    ///
    /// # Errors
    /// The cache cannot be read.
    pub fn total_bytes(&self) -> Result<u64, Error> {
        self.store.bytes().map_err(Problem::alone)
    }

    /// Removes an image with all its names, and the layers that no other image has. The reference
    /// is a name, an ID, or at least the first 4 digits of an ID.
    ///
    /// # Errors
    /// The image is not in the cache or is in use. The cache cannot be written.
    pub fn remove(&self, reference: &str) -> Result<Listed, Error> {
        let remove = || {
            // The first look avoids the creation of an empty cache.
            self.select(reference)?;
            let writer = self.store.writer(&mut |_| {})?;
            let (id, listed) = self.select(reference)?;
            if !writer.remove(id)? {
                return Err(Problem::InUse);
            }
            writer.collect_garbage().map(|()| listed)
        };
        remove().map_err(|problem| problem.about(reference))
    }

    /// Removes all images that are not in use. Other files in the folder of the cache stay.
    ///
    /// # Errors
    /// The cache cannot be written.
    pub fn clear(&self) -> Result<Cleared, Error> {
        let clear = || {
            let mut cleared = Cleared::default();
            if self.store.folder().exists() {
                let writer = self.store.writer(&mut |_| {})?;
                for (id, listed) in self.listed()? {
                    if writer.remove(id)? { &mut cleared.removed } else { &mut cleared.in_use }
                        .push(listed);
                }
                writer.collect_garbage()?;
            }
            Ok(cleared)
        };
        clear().map_err(Problem::alone)
    }

    fn listed(&self) -> Result<Vec<(Digest, Listed)>, Problem> {
        let mut names: BTreeMap<Digest, Vec<String>> = BTreeMap::new();
        for (name, id) in self.store.entries(Table::Names)? {
            names.entry(id).or_default().push(name);
        }
        let describe = |id| {
            let mut names = names.remove(&id).unwrap_or_default();
            names.sort();
            (id, Listed { id: Digest::to_string(&id), names, bytes: self.store.image_bytes(id) })
        };
        let mut listed: Vec<_> = self.store.images()?.into_iter().map(describe).collect();
        listed.sort_by(|a, b| a.1.names.cmp(&b.1.names));
        Ok(listed)
    }

    fn select(&self, reference: &str) -> Result<(Digest, Listed), Problem> {
        let mut listed = self.listed()?;
        let named = match Reference::parse(reference) {
            Ok(Reference::Name(name)) => self.store.recall(Table::Names, &name),
            _ => None,
        };
        let digits = reference.strip_prefix("sha256:").unwrap_or(reference);
        listed.retain(|(id, _)| match named {
            Some(named) => *id == named,
            None => digits.len() >= 4 && id.hex().starts_with(digits),
        });
        if listed.len() > 1 {
            return Err(Problem::SeveralInCache);
        }
        listed.pop().ok_or(Problem::NotInCache)
    }

    fn cached(&self, id: Digest) -> Result<Option<Image>, Problem> {
        let folder = self.store.image_folder(id);
        Ok(self.store.open(id)?.map(|(config, lock)| Image {
            id: id.to_string(),
            root: folder.join(store::ROOT),
            config: config.into_config(),
            digest: id,
            index_file: folder.join(store::INDEX),
            _lock: Arc::new(lock),
        }))
    }

    fn recall(&self, table: Table, key: &str) -> Result<Option<Image>, Problem> {
        self.store.recall(table, key).map_or(Ok(None), |id| self.cached(id))
    }

    /// Looks for an ID as an engine shows it.
    fn cached_from_engine(&self, id: Digest) -> Result<Option<Image>, Problem> {
        match self.cached(id)? {
            None => self.recall(Table::Sources, &id.to_string()),
            image => Ok(image),
        }
    }

    fn add(
        &self,
        writer: &Writer<'_>,
        archive: &Archive,
        manifest: &Manifest,
        report: Report<'_>,
    ) -> Result<Image, Problem> {
        writer.add(archive, manifest, report)?;
        let damaged = || store::damaged(&self.store.image_folder(manifest.id));
        self.cached(manifest.id)?.ok_or_else(damaged)
    }

    fn find_id(&self, id: Digest, report: Report<'_>) -> Result<Image, Problem> {
        match self.cached_from_engine(id)? {
            Some(image) => Ok(image),
            None => self.ask_engines(&id.to_string(), report),
        }
    }

    /// The engines get the name as it was given, since Podman also looks for it in `localhost/`.
    fn find_name(&self, given: &str, name: &str, report: Report<'_>) -> Result<Image, Problem> {
        match self.ask_engines(given, report) {
            Ok(image) => self.store.remember(Table::Names, name, image.digest).map(|()| image),
            Err(missing @ Problem::Missing(_)) => self.recall(Table::Names, name)?.ok_or(missing),
            Err(problem) => Err(problem),
        }
    }

    fn ask_engines(&self, reference: &str, report: Report<'_>) -> Result<Image, Problem> {
        let mut refusals = Vec::new();
        for engine in &self.engines {
            match engine::inspect(engine, reference) {
                Ok(inspected) => return self.take_from_engine(engine, &inspected, report),
                Err(refusal) => refusals.push((engine.display().to_string(), refusal)),
            }
        }
        Err(Problem::Missing(refusals))
    }

    fn take_from_engine(
        &self,
        engine: &Path,
        &Inspected { id, ref platform }: &Inspected,
        report: Report<'_>,
    ) -> Result<Image, Problem> {
        if let Some(image) = self.cached_from_engine(id)? {
            return Ok(image);
        }
        platform.check()?;
        let writer = self.store.writer(report)?;
        // The previous writer may have wanted the same image.
        if let Some(image) = self.cached_from_engine(id)? {
            return Ok(image);
        }
        let archive = Archive::of_tar(engine::save(engine, id, &self.store, report)?)?;
        let manifest = manifest::one(&archive, Form::Docker, None)?;
        let image = self.add(&writer, &archive, &manifest, report)?;
        if manifest.id != id {
            self.store.remember(Table::Sources, &id.to_string(), manifest.id)?;
        }
        Ok(image)
    }

    fn decompress(&self, file: File, report: Report<'_>) -> Result<Archive, Problem> {
        Archive::of_tar(self.store.spool(stream::decompressed(file)?, report)?)
    }

    fn find_in_archive(
        &self,
        path: &Path,
        form: Form,
        name: Option<&str>,
        report: Report<'_>,
    ) -> Result<Image, Problem> {
        let (archive, source) = match Archive::open(path)? {
            Opened::Ready(archive) => (archive, None),
            Opened::Compressed(file) => {
                // Each change of a file sets its `ctime`, which no program can set back.
                let stat = file.metadata().map_err(|e| Problem::Unreadable(path.to_owned(), e))?;
                let version = (stat.dev(), stat.ino(), stat.len(), stat.ctime(), stat.ctime_nsec());
                let source = format!("{version:?} {form:?} {name:?}");
                if let Some(image) = self.recall(Table::Sources, &source)? {
                    return Ok(image);
                }
                (self.decompress(file, report)?, Some(source))
            }
        };
        let manifest = manifest::one(&archive, form, name)?;
        let image = match self.cached(manifest.id)? {
            Some(image) => image,
            None => self.add(&self.store.writer(report)?, &archive, &manifest, report)?,
        };
        if let Some(source) = source {
            self.store.remember(Table::Sources, &source, manifest.id)?;
        }
        Ok(image)
    }
}
