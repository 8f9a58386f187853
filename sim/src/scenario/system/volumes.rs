//! The keys `volumes` and `tmpfs`, in the short syntax of Compose, and the volumes of containers.

use super::{Container, ContainerVolume, OneOrMany, System};
use splitbrain_core::NodeId;
use std::collections::BTreeMap;

/// A host has at most this many entries in both keys.
const VOLUMES_MAX: usize = 32;

pub(super) const NONE: &OneOrMany<String> = &OneOrMany::Many(Vec::new());

/// The engine provides these folders.
const RESERVED: [&str; 4] = ["/dev", "/proc", "/splitbrain", "/sys"];

/// A folder that a host has in addition to its root.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Volume {
    /// Its absolute path on the host, without `.`, `..` and needless slashes.
    pub target: String,
    /// Where its files are.
    pub kind: VolumeKind,
    /// Whether programs can only read it.
    pub is_read_only: bool,
    /// Whether it starts with the files that the root has at its path.
    pub is_filled: bool,
    /// A real file or folder that it shows, and never changes. [`kind`](Volume::kind) applies if
    /// there is nothing to show. A relative path starts at the current folder.
    pub bound: Option<String>,
}

/// Where the files of a [`Volume`] are.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VolumeKind {
    /// On the simulated disk of the host.
    Durable,
    /// In the memory of the host.
    Temporary,
    /// In one folder for all volumes with this number. No fault touches it.
    Shared(usize),
    /// In the volume of another host with this target. That host comes earlier in the list.
    OfHost(NodeId, String),
    /// In this real file or folder. A relative path starts at the current folder.
    Real(String),
}

/// A volume, and its name if it has one. Its kind is not final then.
type Named<'a> = (Volume, Option<&'a str>);

pub(super) fn target(text: &str) -> Result<String, String> {
    let names: Vec<&str> = text.split('/').filter(|name| !name.is_empty()).collect();
    let path = format!("/{}", names.join("/"));
    let is_odd = |name: &&str| [".", ".."].contains(name) || name.len() > 255;
    if !text.starts_with('/') || names.is_empty() || names.iter().any(is_odd) {
        return Err("expected an absolute path on the host, such as `/var/lib/app`".to_owned());
    }
    match RESERVED.iter().find(|folder| folder[1..] == *names[0]) {
        Some(folder) => Err(format!("Splitbrain provides {folder}: expected another folder")),
        None => Ok(path),
    }
}

fn parse(text: &str, is_temporary: bool) -> Result<Named<'_>, String> {
    if text.contains(['{', '$', '~']) || text.contains(char::is_control) {
        return Err("expected a plain path, without placeholders, variables or `~`".to_owned());
    }
    let (source, path, options) = match text.split(':').collect::<Vec<_>>()[..] {
        [path] => (None, path, None),
        _ if is_temporary => return Err("expected a path without options".to_owned()),
        [path, options] if path.starts_with('/') && !options.contains('/') => {
            (None, path, Some(options))
        }
        [source, path] => (Some(source), path, None),
        [source, path, options] => (Some(source), path, Some(options)),
        _ => return Err("expected TARGET, NAME:TARGET or ./FOLDER:TARGET".to_owned()),
    };
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let (kind, name) = match source {
        None if is_temporary => (VolumeKind::Temporary, None),
        Some(real) if !real.is_empty() && real.bytes().all(|byte| byte == b'/') => {
            return Err("expected a part of the real disk, not all of it".to_owned());
        }
        Some(real) if real.starts_with(['.', '/']) => (VolumeKind::Real(real.to_owned()), None),
        Some(name) if !is_name(name) => {
            let expected = "a name of letters, digits, `-`, `_` and `.`, or a real folder that \
                            starts with `./` or `/`";
            return Err(format!("expected {expected}"));
        }
        name => (VolumeKind::Durable, name),
    };
    let is_filled = kind == VolumeKind::Durable;
    let mut volume =
        Volume { target: target(path)?, kind, is_read_only: false, is_filled, bound: None };
    for option in options.into_iter().flat_map(|options| options.split(',')) {
        match option {
            "ro" | "rw" => volume.is_read_only = option == "ro",
            "nocopy" if is_filled => volume.is_filled = false,
            _ if is_filled => return Err("expected the options `ro`, `rw` or `nocopy`".to_owned()),
            _ => return Err("expected the option `ro` or `rw`".to_owned()),
        }
    }
    Ok((volume, name))
}

/// The path of a bound folder serves as its name, so hosts can share it.
fn of_container(volume: &ContainerVolume) -> Result<Named<'_>, String> {
    let ContainerVolume { name, bind, temporary, read_only, nocopy, .. } = volume;
    if name.iter().chain(bind).count() + usize::from(*temporary) > 1 {
        return Err("expected at most one of `name`, `bind` and `temporary`".to_owned());
    }
    let volume = Volume {
        target: target(&volume.target)?,
        kind: if *temporary { VolumeKind::Temporary } else { VolumeKind::Durable },
        is_read_only: *read_only,
        is_filled: !temporary && !nocopy && bind.is_none(),
        bound: bind.clone(),
    };
    Ok((volume, name.as_deref().or(bind.as_deref())))
}

/// Reads the volumes of a host. An error has the key and the message.
pub(super) fn read<'a>(
    volumes: &'a OneOrMany<String>,
    tmpfs: &'a OneOrMany<String>,
    container: Option<&'a Container>,
) -> Result<Vec<Named<'a>>, (&'static str, String)> {
    let mut all: Vec<Named<'a>> = Vec::new();
    let texts = |key, texts: &'a OneOrMany<String>| {
        texts.as_slice().iter().map(move |text| (key, text, parse(text, key == "tmpfs")))
    };
    let of_container = container.into_iter().flat_map(|it| &it.volumes);
    let of_container = of_container.map(|it| ("container", &it.target, self::of_container(it)));
    for (key, text, read) in
        texts("volumes", volumes).chain(texts("tmpfs", tmpfs)).chain(of_container)
    {
        let wrong = |message: &str| (key, format!("`{}`: {message}", text.escape_debug()));
        let (volume, name) = read.map_err(|it| wrong(&it))?;
        if all.iter().any(|(other, _)| other.target == volume.target) {
            // The image may declare a volume that the service places itself.
            if key == "container" {
                continue;
            }
            return Err(wrong("another entry has this folder: expected each one once"));
        }
        if name.is_some() && volume.bound.is_none() && all.iter().any(|(_, it)| *it == name) {
            return Err(wrong("another entry has this name: expected each one once"));
        }
        if all.len() == VOLUMES_MAX {
            return Err((key, format!("expected at most {VOLUMES_MAX} folders")));
        }
        all.push((volume, name));
    }
    // A folder comes before those in it.
    all.sort_by(|a, b| a.0.target.cmp(&b.0.target));
    Ok(all)
}

impl System {
    fn named_volumes(&self, host: NodeId) -> Vec<Named<'_>> {
        let of_service = self.service(host).map(|it| (&it.volumes, &it.tmpfs));
        let keys = of_service.or_else(|| self.driver(host).map(|it| (&it.volumes, &it.tmpfs)));
        let (volumes, tmpfs) = keys.unwrap_or((NONE, NONE));
        read(volumes, tmpfs, self.container(host)).unwrap_or_default()
    }

    /// The paths of the volumes of a host.
    pub(crate) fn volume_targets(&self, host: NodeId) -> Vec<String> {
        self.named_volumes(host).into_iter().map(|(volume, _)| volume.target).collect()
    }

    /// The volumes of all hosts. As in Compose, one name is one folder. It is on the disk of a host if
    /// no other host has it, apart from jobs. These end before the faults.
    pub(crate) fn volumes(&self) -> Vec<(NodeId, Volume)> {
        let of_host = |host| self.named_volumes(host).into_iter().map(move |it| (host, it));
        let all: Vec<_> = (0..self.hosts()).map(NodeId::from_index).flat_map(of_host).collect();
        let is_job = |host| self.service(host).is_some_and(|service| service.job);
        let mut uses: BTreeMap<&str, Vec<(NodeId, String)>> = BTreeMap::new();
        for (host, (volume, name)) in &all {
            if let Some(name) = name {
                uses.entry(name).or_default().push((*host, volume.target.clone()));
            }
        }
        let mut finished = Vec::new();
        for (host, (mut volume, name)) in all {
            let found = uses.iter().enumerate().find(|(_, it)| Some(*it.0) == name);
            // The hosts of jobs come last.
            if let Some((number, (_, users))) = found
                && let [(owner, target), others @ ..] = &users[..]
            {
                if !others.iter().all(|(other, _)| is_job(*other) && other != owner) {
                    volume.kind = VolumeKind::Shared(number);
                } else if host != *owner {
                    volume.kind = VolumeKind::OfHost(*owner, target.clone());
                }
            }
            finished.push((host, volume));
        }
        finished
    }
}
