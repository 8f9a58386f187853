//! Reads files, with their variables, `include` and `extends`, and merges them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::limits::{Budget, DEPTH_MAX, FILES_MAX, read_text};
use super::merge::{merge, settle};
use super::schema::{FILE, SERVICE};
use super::shape::{Shaper, Trail, is_remote};
use super::variables::expand;
use super::{complete, env_file, yaml};
use crate::error::{Error, Place, Result, Spot, suggestion};
use crate::node::{Data, Map, Node};
use crate::paths::{clean, relative};

pub(crate) type Variables = BTreeMap<String, String>;

/// What the files of a project, or of one item of `include`, have in common.
pub(crate) struct Scope<'a> {
    /// Relative paths start here.
    pub(crate) folder: &'a Path,
    pub(crate) variables: &'a Variables,
}

#[derive(Default)]
pub(crate) struct Reader {
    /// Messages show paths relative to this folder.
    current: PathBuf,
    budget: Budget,
    files_read: usize,
    /// The chain of files that include each other.
    including: Vec<PathBuf>,
    /// The chain of files and services that extend each other.
    extending: Vec<(PathBuf, String)>,
    /// Each unset variable gets one warning.
    unset: BTreeSet<String>,
    pub(crate) warnings: Vec<(Place, String)>,
    /// The variables of included files that their secrets and configs name.
    pub(crate) granted: Variables,
}

/// The services of the files that `extends` names, so that each file is read once.
type Bases = BTreeMap<PathBuf, Map>;

impl Reader {
    pub(crate) fn new(current: &Path) -> Self {
        Self { current: current.to_owned(), ..Self::default() }
    }

    fn start_of(&self, file: &Path) -> Spot {
        Spot { file: relative(file, &self.current).into(), line: 1, column: 1 }
    }

    fn count(&mut self, file: &Path) -> Result<Spot> {
        self.files_read += 1;
        if self.files_read > FILES_MAX {
            return Err(Error::new(format!("the project has more than {FILES_MAX} files")));
        }
        let start = self.start_of(file);
        // Comments leave no values, but take time.
        self.budget
            .spend(file.metadata().map_or(0, |data| data.len().min(1 << 22) as usize), &start)?;
        Ok(start)
    }

    /// Adds the variables of files like `.env`. Those that exist already have priority.
    pub(crate) fn add_variables(
        &mut self,
        files: &[PathBuf],
        variables: &mut Variables,
    ) -> Result<()> {
        let mut added = Variables::new();
        for file in files {
            let start = self.count(file)?;
            let lookup = |name: &str| variables.get(name).or(added.get(name)).map(Cow::from);
            let further = env_file::read(file, &start.file, false, &lookup)?;
            self.budget.spend(weight(&further), &start)?;
            added.extend(further);
        }
        for (name, value) in added {
            variables.entry(name).or_insert(value);
        }
        Ok(())
    }

    /// The documents of a file as they are written.
    pub(crate) fn parse(&mut self, file: &Path) -> Result<Vec<Node>> {
        let start = self.count(file)?;
        let text = read_text(file, &start.file)?;
        let mut documents = yaml::documents(&text, &start.file, &mut self.budget)?;
        documents.retain(|document| !document.is_null());
        match documents.iter().find(|document| document.as_map().is_none()) {
            Some(other) => Err(other.spot.error(format!(
                "a Compose file must be a mapping with the key `services`, but this is {}",
                other.kind()
            ))),
            None => Ok(documents),
        }
    }

    pub(crate) fn merged(
        &mut self,
        files: Vec<(PathBuf, Vec<Node>)>,
        scope: &Scope<'_>,
    ) -> Result<Node> {
        let first = files.first().map_or(&self.current, |(file, _)| file);
        let mut root = Node::map([], &self.start_of(first));
        for (file, documents) in files {
            self.including.push(file.clone());
            for document in documents {
                let mut document = self.shaped(document, scope)?;
                if let Some(include) = document.remove("include") {
                    for item in include.items() {
                        self.include(item, &mut document, scope)
                            .map_err(|e| e.or_at(&item.spot))?;
                    }
                }
                if let Some(services) = document.get_mut("services").and_then(Node::as_map_mut) {
                    let names: Vec<String> = services.keys().cloned().collect();
                    let mut bases = Bases::from([(file.clone(), std::mem::take(services))]);
                    for name in names {
                        self.extend(&file, &name, &mut bases, scope)?;
                    }
                    *services = bases.remove(&file).unwrap_or_default();
                }
                self.budget.spend(root.weight() / Node::WEIGHT, &document.spot)?;
                merge(&mut root, document, &FILE);
                settle(&mut root);
            }
            self.including.pop();
        }
        Ok(root)
    }

    fn shaped(&mut self, mut document: Node, scope: &Scope<'_>) -> Result<Node> {
        self.interpolate(&mut document, scope.variables, &Trail::TOP)?;
        let mut shaper = Shaper {
            folder: scope.folder,
            home: scope.variables.get("HOME").map(String::as_str),
            budget: &mut self.budget,
            warnings: &mut self.warnings,
        };
        let mut document = shaper.apply(document, &FILE, &Trail::TOP)?;
        for volume in document.children_of_mut("volumes") {
            let is_local = volume.text_of("driver") == "local";
            let options = volume.get_mut("driver_opts").filter(|o| o.text_of("o") == "bind");
            if let (true, Some(device)) = (is_local, options.and_then(|o| o.get_mut("device"))) {
                device.data = Data::Text(shaper.absolute(device.text()));
            }
        }
        Ok(document)
    }

    pub(crate) fn interpolate(
        &mut self,
        node: &mut Node,
        variables: &Variables,
        trail: &Trail<'_>,
    ) -> Result<()> {
        match &mut node.data {
            Data::Text(text) if text.contains('$') => {
                let expanded = expand(text, &|name| variables.get(name).map(Cow::from)).map_err(
                    |failure| node.spot.error(format!("in `{trail}`, {}", failure.describe(true))),
                )?;
                self.budget.spend(expanded.text.len(), &node.spot)?;
                *text = expanded.text;
                for name in expanded.unset {
                    if !self.unset.contains(&name) {
                        let message = format!("the variable `{name}` is not set, so it is empty");
                        self.warnings.push(node.spot.warning(message));
                        self.unset.insert(name);
                    }
                }
                Ok(())
            }
            Data::List(items) => {
                items.iter_mut().try_for_each(|item| self.interpolate(item, variables, trail))
            }
            Data::Map(map) => map
                .iter_mut()
                .try_for_each(|(key, value)| self.interpolate(value, variables, &trail.to(key))),
            _ => Ok(()),
        }
    }

    fn include(&mut self, item: &Node, document: &mut Node, scope: &Scope<'_>) -> Result<()> {
        let mut files = Vec::new();
        for path in item.items_of("path") {
            let file = local(path, "include")?;
            if self.including.contains(&file) {
                let shown = relative(&file, &self.current);
                return Err(Error::new(format!(
                    "`include` of `{}` makes a cycle",
                    shown.display()
                )));
            }
            if self.including.len() > DEPTH_MAX {
                return Err(Error::new(format!("`include` is nested more than {DEPTH_MAX} deep")));
            }
            let documents = self.parse(&file)?;
            files.push((file, documents));
        }
        let first = files.first().and_then(|(file, _)| file.parent());
        let first = first.ok_or_else(|| Error::new("`include.path` is missing"))?;
        let folder =
            item.given("project_directory").map_or(first, |f| f.text().as_ref()).to_owned();
        let mut env_files: Vec<PathBuf> =
            item.items_of("env_file").iter().map(|file| file.text().into()).collect();
        if env_files.is_empty() {
            env_files.extend(Some(folder.join(".env")).filter(|file| file.is_file()));
        }
        self.budget.spend(weight(scope.variables), &item.spot)?;
        let mut variables = scope.variables.clone();
        self.add_variables(&env_files, &mut variables)?;
        let inner = Scope { folder: &folder, variables: &variables };
        let mut included = self.merged(files, &inner)?;
        complete::in_scope(&mut included, &inner, &mut self.budget)?;
        if let Some(own) = included.get(crate::scenario::EXTENSION) {
            let message = "Compose leaves out the `x-splitbrain` at the top of an included file";
            self.warnings.push(own.spot.warning(message));
        }
        for (_, source) in included.entries_of("secrets").chain(included.entries_of("configs")) {
            if let Some((name, value)) = variables.remove_entry(source.text_of("environment")) {
                self.granted.insert(name, value);
            }
        }
        for kind in ["services", "networks", "volumes", "secrets", "configs", "models"] {
            if let Some(mut resources) = included.remove(kind) {
                if let Some(own) = document.remove(kind) {
                    merge(&mut resources, own, FILE.child(kind));
                }
                document.set(kind, resources);
            }
        }
        Ok(())
    }

    /// Replaces a service of `bases` by its merge with the service that it extends.
    fn extend(
        &mut self,
        file: &Path,
        name: &str,
        bases: &mut Bases,
        scope: &Scope<'_>,
    ) -> Result<()> {
        let service = bases.get(file).and_then(|services| services.get(name));
        let Some(extends) = service.and_then(|service| service.given("extends")).cloned() else {
            return Ok(());
        };
        let failed = |cause: &str| extends.spot.error(format!("`services.{name}.extends` {cause}"));
        let link = (file.to_owned(), name.to_owned());
        if self.extending.contains(&link) {
            return Err(failed("makes a cycle"));
        }
        if self.extending.len() > DEPTH_MAX {
            return Err(failed(&format!("makes a chain of more than {DEPTH_MAX} services")));
        }
        let base_name = extends.given("service").ok_or_else(|| failed("needs `service`"))?.text();
        let base_file = extends.given("file").map_or(Ok(file.into()), |f| local(f, "extends"))?;
        if !bases.contains_key(&base_file) {
            let services =
                self.services_of(&base_file, scope).map_err(|e| e.or_at(&extends.spot))?;
            bases.insert(base_file.clone(), services);
        }
        self.extending.push(link);
        self.extend(&base_file, base_name, bases, scope)?;
        self.extending.pop();
        let Some(base) = bases[&base_file].get(base_name) else {
            let hint = suggestion(base_name, bases[&base_file].keys().map(String::as_str));
            return Err(failed(&format!("names the unknown service `{base_name}`{hint}")));
        };
        self.budget.spend(base.weight(), &extends.spot)?;
        let mut base = base.clone();
        settle(&mut base);
        if let Some(service) = bases.get_mut(file).and_then(|services| services.get_mut(name)) {
            service.remove("extends");
            base.spot = service.spot.clone();
            let own = std::mem::replace(service, base);
            merge(service, own, &SERVICE);
        }
        Ok(())
    }

    fn services_of(&mut self, file: &Path, scope: &Scope<'_>) -> Result<Map> {
        let scope = Scope { folder: file.parent().unwrap_or(file), variables: scope.variables };
        let mut all = Node::map([], &self.start_of(file));
        for document in self.parse(file)? {
            if let Some(services) = self.shaped(document, &scope)?.remove("services") {
                self.budget.spend(all.weight() / Node::WEIGHT, &services.spot)?;
                merge(&mut all, services, FILE.child("services"));
            }
        }
        Ok(all.as_map_mut().map(std::mem::take).unwrap_or_default())
    }

    pub(crate) fn budget(&mut self) -> &mut Budget {
        &mut self.budget
    }
}

fn weight(variables: &Variables) -> usize {
    variables.iter().map(|(name, value)| Node::WEIGHT + name.len() + value.len()).sum()
}

fn local(path: &Node, key: &str) -> Result<PathBuf> {
    if is_remote(path.text()) {
        return Err(path
            .spot
            .error(format!("`{key}` of a remote file is not supported; download it")));
    }
    Ok(clean(path.text().as_ref()))
}
