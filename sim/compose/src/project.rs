//! Finds the files, variables, name and profiles of a project, and reads it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use crate::error::{Error, Place, Result};
use crate::node::Node;
use crate::paths::{clean, relative};
use crate::read::files::{Reader, Scope, Variables};
use crate::read::schema::FILE;
use crate::read::shape::{Trail, check};
use crate::read::{complete, consistency};

/// The files that Compose looks for, in this order.
pub const DEFAULT_FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

const OVERRIDE_FILES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// What `docker compose` takes from its arguments and its process.
#[derive(Clone)]
#[non_exhaustive]
pub struct Options {
    /// The files of `-f`. Without any, `COMPOSE_FILE` names them. Otherwise, they are the first of
    /// [`DEFAULT_FILES`] in `folder` or above it, and the `compose.override.yaml` next to it.
    pub files: Vec<PathBuf>,
    /// The active profiles; `*` stands for all. Without any, `COMPOSE_PROFILES` names them.
    pub profiles: Vec<String>,
    /// The variables for `${NAME}`, which have priority over `.env`. The default is the environment
    /// of this process.
    pub variables: BTreeMap<String, String>,
    /// Relative `files` start here, and so do the paths in results. The default is the current
    /// folder.
    pub folder: PathBuf,
}

impl Default for Options {
    fn default() -> Self {
        let variables = std::env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        Self {
            files: Vec::new(),
            profiles: Vec::new(),
            variables: variables.collect(),
            folder: std::env::current_dir().unwrap_or_default(),
        }
    }
}

/// Leaves out the variables, which can be secret.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (f.debug_struct("Options").field("files", &self.files))
            .field("profiles", &self.profiles)
            .field("folder", &self.folder)
            .finish_non_exhaustive()
    }
}

/// The merged and checked Compose files of a project.
#[derive(Clone)]
pub struct Project {
    /// It has the services of all profiles.
    pub(crate) root: Node,
    pub(crate) profiles: BTreeSet<String>,
    pub(crate) files: Vec<PathBuf>,
    /// [`Options::folder`] as an absolute path.
    pub(crate) current: PathBuf,
    pub(crate) variables: Variables,
    pub(crate) warnings: Vec<(Place, String)>,
}

/// Leaves out all values, which can be secret.
impl fmt::Debug for Project {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Project").field("files", &self.files).finish_non_exhaustive()
    }
}

impl Project {
    /// Reads a project like `docker compose config`.
    ///
    /// # Errors
    ///
    /// A file is missing, invalid or above a limit. Keys that Splitbrain cannot simulate are no
    /// error here, but in [`Project::scenario`].
    pub fn load(options: &Options) -> Result<Self> {
        let current = std::path::absolute(Path::new(".").join(&options.folder))
            .map_err(|error| Error::new(format!("cannot find the current folder: {error}")))?;
        let current = clean(&current);
        let mut reader = Reader::new(&current);
        let mut variables = options.variables.clone();
        let files = files_and_variables(options, &current, &mut reader, &mut variables)?;
        let folder = files[0].parent().unwrap_or(&current);
        let parsed = files.iter().map(|file| Ok((file.clone(), reader.parse(file)?)));
        let parsed = parsed.collect::<Result<Vec<_>>>()?;
        let name = name(&parsed, folder, &mut reader, &variables)?;
        variables.insert("COMPOSE_PROJECT_NAME".to_owned(), name.clone());

        let scope = Scope { folder, variables: &variables };
        let mut root = reader.merged(parsed, &scope)?;
        if !root.is_set() {
            return Err(root.spot.error("the file is empty; expected the key `services`"));
        }
        check(&root, &FILE, &Trail::TOP)?;
        complete::in_scope(&mut root, &scope, reader.budget())?;
        complete::project(&mut root, &name);
        for (name, value) in reader.granted {
            variables.entry(name).or_insert(value);
        }

        let mut profiles: BTreeSet<String> = options.profiles.iter().cloned().collect();
        if profiles.is_empty() {
            profiles.extend(list(&variables, "COMPOSE_PROFILES", ",").map(str::to_owned));
        }
        let files = files.iter().map(|file| relative(file, &current)).collect();
        let project = Self { root, profiles, files, current, variables, warnings: reader.warnings };
        let active = project.active();
        for (name, service) in &active {
            consistency::service(&project.root, name, service, &project.current)?;
        }
        consistency::sources(&project.root)?;
        consistency::dependencies(&project.root, &active)?;
        Ok(project)
    }

    /// The files that were merged, without those of `include` and `extends`.
    pub fn files(&self) -> &[PathBuf] {
        &self.files
    }

    /// [`Options::variables`] and those of `.env`. Compose takes secrets with `environment` from
    /// them, and `${NAME}` in an `env_file`.
    pub fn variables(&self) -> &BTreeMap<String, String> {
        &self.variables
    }

    /// The services of the active profiles.
    pub(crate) fn active(&self) -> BTreeMap<&str, &Node> {
        let is_active = |service: &Node| {
            let own = service.items_of("profiles");
            own.is_empty()
                || self.profiles.contains("*")
                || own.iter().any(|profile| self.profiles.contains(profile.text()))
        };
        self.root.entries_of("services").filter(|(_, service)| is_active(service)).collect()
    }
}

fn list<'a>(
    variables: &'a Variables,
    name: &str,
    separator: &'a str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let text = variables.get(name).map_or("", String::as_str);
    text.split(separator).map(str::trim).filter(|item| !item.is_empty())
}

/// Returns at least one file, and adds the variables of `.env`, which can name the files.
fn files_and_variables(
    options: &Options,
    current: &Path,
    reader: &mut Reader,
    variables: &mut Variables,
) -> Result<Vec<PathBuf>> {
    let absolute = |file: &Path| clean(&current.join(file));
    let chosen: Vec<PathBuf> =
        list(variables, "COMPOSE_ENV_FILES", ",").map(|file| absolute(file.as_ref())).collect();
    let is_disabled = variables
        .get("COMPOSE_DISABLE_ENV_FILE")
        .is_some_and(|value| ["1", "t", "true"].contains(&value.to_lowercase().as_str()));
    reader.add_variables(&chosen, variables)?;
    let mut add_env_of = |folder: &Path, variables: &mut Variables| {
        let file = folder.join(".env");
        if chosen.is_empty() && !is_disabled && file.is_file() {
            reader.add_variables(&[file], variables)?;
        }
        Ok(())
    };
    let mut files: Vec<PathBuf> = options.files.iter().map(|file| absolute(file)).collect();
    if files.is_empty() {
        add_env_of(current, variables)?;
        let separator = variables.get("COMPOSE_PATH_SEPARATOR").filter(|text| !text.is_empty());
        let named = list(variables, "COMPOSE_FILE", separator.map_or(":", String::as_str));
        files.extend(named.map(|file| absolute(file.as_ref())));
    }
    if files.is_empty() {
        files = default_files(current)?;
    }
    add_env_of(files[0].parent().unwrap_or(current), variables)?;
    Ok(files)
}

fn default_files(current: &Path) -> Result<Vec<PathBuf>> {
    for folder in current.ancestors() {
        let first =
            |names: [&str; 4]| names.iter().map(|name| folder.join(name)).find(|f| f.is_file());
        if let Some(file) = first(DEFAULT_FILES) {
            return Ok([file].into_iter().chain(first(OVERRIDE_FILES)).collect());
        }
    }
    Err(Error::new(format!("there is no `compose.yaml` in `{}` or above it", current.display())))
}

fn name(
    files: &[(PathBuf, Vec<Node>)],
    folder: &Path,
    reader: &mut Reader,
    variables: &Variables,
) -> Result<String> {
    let normal = |name: &str| {
        let mut name = name.to_lowercase();
        name.retain(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
        // Docker allows no longer names of images, and each resource has a copy of the name.
        name.trim_start_matches(['_', '-']).chars().take(255).collect::<String>()
    };
    if let Some(name) = variables.get("COMPOSE_PROJECT_NAME").filter(|name| !name.is_empty()) {
        if normal(name) != *name {
            return Err(Error::new(format!(
                "`COMPOSE_PROJECT_NAME` is `{name}`; expected lower-case letters, digits, `-` and \
                 `_`, with a letter or digit first"
            )));
        }
        return Ok(name.clone());
    }
    let documents = files.iter().flat_map(|(_, documents)| documents);
    let mut name = String::new();
    if let Some(mut node) = documents.filter_map(|d| d.given("name")).next_back().cloned() {
        reader.interpolate(&mut node, variables, &Trail::TOP.to("name"))?;
        name = normal(node.text());
    }
    if name.is_empty() {
        name = normal(&folder.file_name().unwrap_or_default().to_string_lossy());
    }
    if name.is_empty() {
        return Err(Error::new("the folder gives no name for the project; add the key `name`"));
    }
    Ok(name)
}
