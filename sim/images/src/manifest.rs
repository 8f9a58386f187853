//! The images in an archive: their names, configurations and layers.
//!
//! `docker save` lists them in `manifest.json`. An OCI layout lists them in `index.json`. Since
//! version 25, Docker writes both.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::archive::Archive;
use crate::config::{ConfigFile, Platform};
use crate::digest::Digest;
use crate::error::Problem;
use crate::limits;
use crate::reference::normalise;

/// The list that is preferred if an archive has both.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Form {
    Docker,
    Oci,
}

/// An image for the supported platform, whose files are all in the archive.
pub(crate) struct Manifest {
    pub(crate) id: Digest,
    pub(crate) names: Vec<String>,
    pub(crate) config_json: Vec<u8>,
    pub(crate) layers: Vec<LayerFile>,
}

pub(crate) struct LayerFile {
    /// The digest of the content without compression.
    pub(crate) digest: Digest,
    pub(crate) file: String,
    pub(crate) bytes: u64,
}

/// An item of one of the two lists.
struct Item {
    /// The normalised names.
    names: Vec<String>,
    /// The name within an OCI layout. It is often only a tag.
    label: Option<String>,
    content: Content,
}

enum Content {
    Docker {
        config: String,
        layers: Vec<String>,
    },
    /// The same image for one or more platforms.
    Oci(Vec<Descriptor>),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DockerItem {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

/// An index or a manifest. The fields tell them apart, since the media type is optional.
#[derive(Deserialize)]
struct Document {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    digest: Digest,
    artifact_type: Option<String>,
    platform: Option<Platform>,
    annotations: Option<BTreeMap<String, String>>,
}

impl Descriptor {
    fn annotation(&self, key: &str) -> Option<&str> {
        self.annotations.as_ref()?.get(key).map(String::as_str)
    }

    /// Attestations and signatures are listed like images.
    fn is_image(&self) -> bool {
        let is_config = |kind: &str| {
            kind.ends_with(".image.config.v1+json") || kind.ends_with(".container.image.v1+json")
        };
        self.artifact_type.as_deref().is_none_or(is_config)
            && self.annotation("vnd.docker.reference.type").is_none()
            && self.annotation("io.containerd.manifest.subject").is_none()
            && self.platform.as_ref().is_none_or(|platform| platform.os != "unknown")
    }

    fn file(&self) -> String {
        format!("blobs/sha256/{}", self.digest.hex())
    }
}

fn parse<T: DeserializeOwned>(file: &str, json: &[u8]) -> Result<T, Problem> {
    serde_json::from_slice(json).map_err(|error| Problem::Damaged(format!("{file}: {error}")))
}

/// Reads a JSON file. If it is named after a digest, the content must have this digest.
fn verified(archive: &Archive, file: &str) -> Result<Vec<u8>, Problem> {
    let json = archive.json(file)?.ok_or_else(|| Problem::Damaged(format!("{file} is missing")))?;
    let stem = file.rsplit('/').next().unwrap_or(file).trim_end_matches(".json");
    if Digest::parse(stem).is_some_and(|digest| digest != Digest::of(&json)) {
        return Err(Problem::Damaged(format!("{file} does not match its digest")));
    }
    Ok(json)
}

fn docker_items(archive: &Archive) -> Result<Vec<Item>, Problem> {
    let Some(json) = archive.json("manifest.json")? else { return Ok(Vec::new()) };
    let items = parse::<Option<Vec<DockerItem>>>("manifest.json", &json)?;
    let item = |item: DockerItem| Item {
        names: item.repo_tags.iter().flatten().filter_map(|name| normalise(name).ok()).collect(),
        label: None,
        content: Content::Docker { config: item.config, layers: item.layers.unwrap_or_default() },
    };
    Ok(items.into_iter().flatten().map(item).collect())
}

fn oci_items(archive: &Archive) -> Result<Vec<Item>, Problem> {
    let Some(json) = archive.json("index.json")? else { return Ok(Vec::new()) };
    let descriptors = parse::<Document>("index.json", &json)?.manifests.unwrap_or_default();
    limits::JSON_FILES.check(descriptors.len() as u64)?;
    let mut items: Vec<Item> = Vec::new();
    for descriptor in descriptors.into_iter().filter(Descriptor::is_image) {
        let label = descriptor.annotation("org.opencontainers.image.ref.name").map(str::to_owned);
        let name = descriptor
            .annotation("io.containerd.image.name")
            .or(label.as_deref().filter(|label| label.contains(['/', ':'])))
            .and_then(|name| normalise(name).ok());
        // Some tools list the platforms of an image here, and not in an index of their own.
        let platform = |descriptor: &Descriptor| descriptor.platform.as_ref().map(Platform::name);
        if let Some(last) = items.last_mut()
            && let Content::Oci(choices) = &mut last.content
            && (&last.label, last.names.first()) == (&label, name.as_ref())
            && let (Some(first), Some(this)) = (platform(&choices[0]), platform(&descriptor))
            && first != this
        {
            choices.push(descriptor);
            continue;
        }
        let pinned = name.as_ref().map(|name| format!("{name}@{}", descriptor.digest));
        let names = name.into_iter().chain(pinned.and_then(|name| normalise(&name).ok())).collect();
        items.push(Item { names, label, content: Content::Oci(vec![descriptor]) });
    }
    Ok(items)
}

fn items(archive: &Archive, form: Form) -> Result<Vec<Item>, Problem> {
    let lists = match form {
        Form::Docker => [docker_items, oci_items],
        Form::Oci => [oci_items, docker_items],
    };
    for list in lists {
        let items = list(archive)?;
        if !items.is_empty() {
            return Ok(items);
        }
    }
    Err(Problem::NoImages)
}

/// Follows indexes to the supported platform. Returns the files of its configuration and layers.
fn choose(
    archive: &Archive,
    choices: &[Descriptor],
    depth: u64,
) -> Result<(String, Vec<String>), Problem> {
    limits::NESTING.check(depth)?;
    let images = || choices.iter().filter(|choice| choice.is_image());
    // The lowest variant runs on the most processors.
    let best = images()
        .filter(|choice| choice.platform.as_ref().is_none_or(Platform::is_supported))
        .min_by_key(|choice| match &choice.platform {
            Some(platform) => (false, platform.variant.as_deref()),
            None => (true, None),
        });
    let Some(best) = best else {
        let others: Vec<_> =
            images().flat_map(|image| &image.platform).map(Platform::name).collect();
        return Err(if others.is_empty() {
            Problem::NoImages
        } else {
            Problem::OtherPlatform(others)
        });
    };
    let file = best.file();
    if archive.file(&file)?.is_none() {
        // An engine saves the whole index, but only the platforms that it has pulled.
        let saved = images().filter(|image| matches!(archive.file(&image.file()), Ok(Some(_))));
        let others: Vec<_> = saved.flat_map(|image| &image.platform).map(Platform::name).collect();
        if !others.is_empty() {
            return Err(Problem::OtherPlatform(others));
        }
    }
    match parse(&file, &verified(archive, &file)?)? {
        Document { manifests: Some(choices), .. } => choose(archive, &choices, depth + 1),
        Document { config: Some(config), layers, .. } => {
            Ok((config.file(), layers.iter().flatten().map(Descriptor::file).collect()))
        }
        _ => Err(Problem::Damaged(format!("{file} is neither an index nor a manifest"))),
    }
}

impl Item {
    fn resolve(&self, archive: &Archive) -> Result<Manifest, Problem> {
        let (config_file, files) = match &self.content {
            Content::Docker { config, layers } => (config.clone(), layers.clone()),
            Content::Oci(choices) => choose(archive, choices, 1)?,
        };
        let config_json = verified(archive, &config_file)?;
        let config: ConfigFile = parse(&config_file, &config_json)?;
        config.platform().check()?;
        let count = config.layers().len();
        limits::LAYERS.check(count as u64)?;
        if files.len() != count {
            return Err(Problem::Damaged(format!(
                "the configuration lists {count} layers, but the manifest lists {}",
                files.len()
            )));
        }
        let mut layers = Vec::new();
        for (&digest, file) in config.layers().iter().zip(files) {
            let Some(content) = archive.file(&file)? else {
                return Err(Problem::MissingLayer {
                    number: layers.len() + 1,
                    layers: count,
                    file,
                });
            };
            limits::BYTES.check(content.limit())?;
            layers.push(LayerFile { digest, file, bytes: content.limit() });
        }
        Ok(Manifest {
            id: Digest::of(&config_json),
            names: self.names.clone(),
            config_json,
            layers,
        })
    }
}

/// Resolves the items. An image with several names becomes one result.
fn distinct<'a>(
    archive: &Archive,
    items: impl IntoIterator<Item = &'a Item>,
) -> Result<Vec<Manifest>, Problem> {
    let mut manifests: Vec<Manifest> = Vec::new();
    for item in items {
        let manifest = item.resolve(archive)?;
        match manifests.iter_mut().find(|known| known.id == manifest.id) {
            Some(known) => known.names.extend(manifest.names),
            None => manifests.push(manifest),
        }
    }
    Ok(manifests)
}

/// Returns all images of the archive.
pub(crate) fn all(archive: &Archive) -> Result<Vec<Manifest>, Problem> {
    // `manifest.json` has the names that `docker load` would set, but one platform of each image.
    match distinct(archive, &items(archive, Form::Docker)?) {
        Err(Problem::OtherPlatform(_)) => distinct(archive, &items(archive, Form::Oci)?),
        result => result,
    }
}

/// Returns the image with this name, or at the position `@N`. Without a name, there must be only one.
pub(crate) fn one(archive: &Archive, form: Form, name: Option<&str>) -> Result<Manifest, Problem> {
    let result = select(archive, form, name);
    match (&result, form) {
        (Err(Problem::OtherPlatform(_)), Form::Docker) => {
            select(archive, Form::Oci, name).or(result)
        }
        _ => result,
    }
}

fn select(archive: &Archive, form: Form, name: Option<&str>) -> Result<Manifest, Problem> {
    let items = items(archive, form)?;
    let full_name = name.and_then(|name| normalise(name).ok());
    let is_wanted = |(position, item): &(usize, &Item)| {
        name.is_none_or(|name| {
            item.label.as_deref() == Some(name) || name == format!("@{position}")
        }) || full_name.as_ref().is_some_and(|name| item.names.contains(name))
    };
    let choices = || {
        let choice = |(position, item): (usize, &Item)| {
            let name = item.names.first().or(item.label.as_ref());
            name.cloned().unwrap_or_else(|| format!("@{position}"))
        };
        items.iter().enumerate().map(choice).collect()
    };
    let wanted = items.iter().enumerate().filter(is_wanted).map(|(_, item)| item);
    let mut manifests = distinct(archive, wanted)?;
    match manifests.pop() {
        None => Err(Problem::NotInArchive(choices())),
        Some(_) if !manifests.is_empty() => Err(Problem::SeveralInArchive(choices())),
        Some(manifest) => Ok(manifest),
    }
}
