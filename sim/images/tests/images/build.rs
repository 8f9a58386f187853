//! Builds layers, archives and caches for the tests.

use std::fmt::Write as _;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use splitbrain_images::{Cache, Error, Image};
use tar::{EntryType, Header};

pub(crate) type Files = Vec<(String, Vec<u8>)>;

pub(crate) fn hex(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").unwrap();
        text
    })
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex(bytes))
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(crate) fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).unwrap()
}

fn keep(_: &mut Header) {}

/// A tar file. Unlike `tar::Builder`, it accepts any name.
#[derive(Default)]
pub(crate) struct Tar(Vec<u8>);

impl Tar {
    pub(crate) fn entry(
        mut self,
        kind: EntryType,
        name: &str,
        content: &[u8],
        change: impl FnOnce(&mut Header),
    ) -> Self {
        if name.len() > 100 {
            self = self.entry(EntryType::GNULongName, "long", name.as_bytes(), keep);
        }
        let mut header = Header::new_gnu();
        let length = name.len().min(100);
        header.as_old_mut().name[..length].copy_from_slice(&name.as_bytes()[..length]);
        header.set_entry_type(kind);
        header.set_mode(if kind.is_dir() { 0o755 } else { 0o644 });
        header.set_size(content.len() as u64);
        change(&mut header);
        header.set_cksum();
        self.0.extend(header.as_bytes());
        self.0.extend(content);
        self.0.resize(self.0.len().next_multiple_of(512), 0);
        self
    }

    pub(crate) fn link(self, kind: EntryType, name: &str, target: &str) -> Self {
        self.entry(kind, name, b"", |header| header.set_link_name_literal(target).unwrap())
    }

    pub(crate) fn files(self, files: &Files) -> Self {
        files
            .iter()
            .fold(self, |tar, (name, data)| tar.entry(EntryType::Regular, name, data, |_| {}))
    }

    pub(crate) fn finish(mut self) -> Vec<u8> {
        self.0.extend([0; 1024]);
        self.0
    }
}

/// Builds a layer from words: `folder/`, `file=content`, `empty`, `symbolic->target`, `hard=>target`.
pub(crate) fn layer(words: &str) -> Vec<u8> {
    let add = |tar: Tar, word: &str| {
        if let Some((name, target)) = word.split_once("->") {
            tar.link(EntryType::Symlink, name, target)
        } else if let Some((name, target)) = word.split_once("=>") {
            tar.link(EntryType::Link, name, target)
        } else if word.ends_with('/') {
            tar.entry(EntryType::Directory, word, b"", |_| {})
        } else {
            let (name, content) = word.split_once('=').unwrap_or((word, ""));
            tar.entry(EntryType::Regular, name, content.as_bytes(), |_| {})
        }
    };
    words.split_whitespace().fold(Tar::default(), add).finish()
}

/// Describes the root of an image in the words of [`layer`], and compares it with the index.
pub(crate) fn describe(image: &Image) -> String {
    fn count(folder: &Path) -> usize {
        let below = |entry: fs::DirEntry| {
            if entry.file_type().unwrap().is_dir() { count(&entry.path()) } else { 1 }
        };
        1 + fs::read_dir(folder).unwrap().map(|entry| below(entry.unwrap())).sum::<usize>()
    }
    let index = image.index().unwrap();
    assert_eq!(count(&image.root), index.iter().len());
    let words = index.iter().skip(1).map(|(path, attributes)| {
        let path = path.strip_prefix("/").unwrap();
        let (real, path) = (image.root.join(path), path.display());
        match attributes.mode >> 12 {
            0o04 if real.symlink_metadata().unwrap().is_dir() => format!("{path}/"),
            0o12 => format!("{path}->{}", fs::read_link(real).unwrap().display()),
            _ => format!("{path}={}", fs::read_to_string(real).unwrap()),
        }
    });
    words.collect::<Vec<_>>().join(" ")
}

pub(crate) struct Sample {
    pub(crate) layers: Vec<Vec<u8>>,
    pub(crate) config: Value,
}

impl Sample {
    pub(crate) fn of(layers: Vec<Vec<u8>>) -> Self {
        let digests: Vec<_> = layers.iter().map(|layer| digest(layer)).collect();
        let rootfs = json!({"type": "layers", "diff_ids": digests});
        Self { layers, config: json!({"os": "linux", "architecture": "amd64", "rootfs": rootfs}) }
    }

    pub(crate) fn new(layers: &[&str]) -> Self {
        Self::of(layers.iter().map(|words| layer(words)).collect())
    }

    pub(crate) fn with(mut self, key: &str, value: Value) -> Self {
        self.config[key] = value;
        self
    }

    pub(crate) fn id(&self) -> String {
        digest(self.config.to_string().as_bytes())
    }

    /// Returns the files of the old form of `docker save`. The manifest is the last one.
    pub(crate) fn docker_files(&self, names: &[&str]) -> Files {
        let config = self.config.to_string().into_bytes();
        let config_file = format!("{}.json", hex(&config));
        let layers: Vec<_> = (0..self.layers.len()).map(|n| format!("{n}/layer.tar")).collect();
        let manifest = json!([{"Config": config_file, "RepoTags": names, "Layers": layers}]);
        let rest = [(config_file, config), ("manifest.json".into(), manifest.to_string().into())];
        layers.into_iter().zip(self.layers.clone()).chain(rest).collect()
    }

    pub(crate) fn docker(&self, names: &[&str]) -> Vec<u8> {
        Tar::default().files(&self.docker_files(names)).finish()
    }

    /// Adds the blobs of this image to a layout. Returns the descriptor of its manifest.
    pub(crate) fn oci(&self, files: &mut Files, compress: fn(&[u8]) -> Vec<u8>) -> Value {
        let layers: Vec<_> = self.layers.iter().map(|layer| blob(files, compress(layer))).collect();
        let config = blob(files, self.config.to_string().into());
        let manifest = json!({"schemaVersion": 2, "config": config, "layers": layers});
        blob(files, manifest.to_string().into())
    }
}

pub(crate) fn blob(files: &mut Files, content: Vec<u8>) -> Value {
    let descriptor = json!({"digest": digest(&content), "size": content.len()});
    files.push((format!("blobs/sha256/{}", hex(&content)), content));
    descriptor
}

pub(crate) fn index(manifests: &[Value]) -> Vec<u8> {
    json!({"schemaVersion": 2, "manifests": manifests}).to_string().into()
}

/// A temporary folder, with a cache in it that asks no engine.
pub(crate) struct Place {
    pub(crate) folder: tempfile::TempDir,
    pub(crate) cache: Cache,
}

impl Place {
    pub(crate) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        Self { cache: Cache::at(folder.path().join("cache")).with_engines(&[]), folder }
    }

    pub(crate) fn write(&self, name: &str, content: &[u8]) -> PathBuf {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path
    }

    pub(crate) fn find(&self, reference: &str) -> Result<Image, Error> {
        self.cache.find(reference, self.folder.path(), &mut |_| {})
    }

    pub(crate) fn load(&self, archive: &[u8]) -> Result<Image, Error> {
        Ok(self.cache.load(&self.write("loaded.tar", archive), &mut |_| {})?.remove(0))
    }
}

#[track_caller]
pub(crate) fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, part: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(part) && !message.contains(char::is_control), "{message}");
}
