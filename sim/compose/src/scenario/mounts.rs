//! What a container mounts: volumes, real files, `tmpfs`, secrets and configs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{Service, Translator, same_names, set_list};
use crate::error::Result;
use crate::node::{Data, Node};
use crate::paths::{clean, clean_target, relative};
use crate::read::complete::service_in;
use crate::read::consistency::tmpfs_target;
use crate::read::short::has_drive;

/// Each simulated host has its own version of these.
const PROVIDED: [&str; 9] = [
    "/dev/hugepages",
    "/dev/mqueue",
    "/dev/null",
    "/dev/random",
    "/dev/shm",
    "/dev/urandom",
    "/dev/zero",
    "/etc/localtime",
    "/etc/timezone",
];
/// The real kernel fills these folders.
const KERNEL_FOLDERS: [&str; 3] = ["/dev", "/proc", "/sys"];
/// These folders have the sockets or the state of the programs of the real machine.
const MACHINE_FOLDERS: [&str; 3] = ["/", "/run", "/var/run"];
const DAEMON_FOLDERS: [&str; 4] =
    ["/var/lib/docker", "/var/lib/containers", "/run/dbus", "/var/run/dbus"];

/// What decides whether several services have the same volume.
pub(super) struct Shared<'a> {
    /// For each volume, the first volume with the same name in Docker.
    volumes: BTreeMap<&'a str, &'a str>,
    /// The services in any `volumes_from`. Their anonymous volumes need a name.
    lenders: BTreeSet<&'a str>,
}

impl<'a> Shared<'a> {
    pub(super) fn new(root: &'a Node) -> Self {
        let borrowed =
            root.entries_of("services").flat_map(|(_, node)| node.items_of("volumes_from"));
        Self { volumes: same_names(root, "volumes"), lenders: borrowed.map(service_in).collect() }
    }
}

/// The mounts of a container by their targets.
type Mounts = BTreeMap<String, Node>;

impl Translator<'_> {
    pub(super) fn mounts(&mut self, service: Service<'_>, container: &mut Node) -> Result<()> {
        let mut mounts = Mounts::new();
        for item in service.node.items_of("tmpfs") {
            let target = clean_target(tmpfs_target(item));
            if !PROVIDED.contains(&target.as_str()) {
                check_target(service, item, "tmpfs", &target)?;
                let keys = [("target", target.as_str().into()), ("temporary", Data::Bool(true))];
                mounts.insert(target, Node::map(keys, &item.spot));
            }
        }
        for (owner, is_read_only) in self.owners(service)? {
            for item in owner.node.items_of("volumes") {
                self.budget.spend(item.weight(), &item.spot)?;
                let target = item.text_of("target");
                let is_own = owner.name == service.name;
                if mounts.contains_key(target) || !is_own && item.text_of("type") == "tmpfs" {
                    continue;
                }
                if let Some(mut mount) = self.volume(owner, item)? {
                    if is_read_only || item.given("read_only").is_some() {
                        mount.set_default("read_only", Data::Bool(true));
                    }
                    mounts.insert(target.to_owned(), mount);
                }
            }
        }
        // Users bind `/dev/null` to hide a file of the image.
        let (hidden, mounts): (Vec<_>, Vec<_>) =
            mounts.into_values().partition(|mount| mount.text_of("bind") == "/dev/null");
        set_list(container, "volumes", mounts);
        let empty = |mount: &Node| {
            Node::map(
                [("target", mount.text_of("target").into()), ("text", "".into())],
                &mount.spot,
            )
        };
        for (kind, mut all) in
            [("secrets", Vec::new()), ("configs", hidden.iter().map(empty).collect())]
        {
            for item in service.node.items_of(kind) {
                all.push(self.grant(service, kind, item)?);
            }
            set_list(container, kind, all);
        }
        Ok(())
    }

    /// The service itself and those whose volumes it has, with the higher priority first. The flag
    /// says that the service may only read them.
    fn owners<'s>(&self, service: Service<'s>) -> Result<Vec<(Service<'s>, bool)>>
    where
        Self: 's,
    {
        let mut seen = BTreeSet::new();
        let (mut owners, mut open) = (Vec::new(), vec![(service, false)]);
        while let Some((owner, is_read_only)) = open.pop() {
            if !seen.insert(owner.name) {
                continue;
            }
            owners.push((owner, is_read_only));
            for item in owner.node.items_of("volumes_from") {
                let name = service_in(item);
                let node = self.project.root.at(&["services", name]);
                let Some(node) = node.filter(|_| !item.text().starts_with("container:")) else {
                    let reason = format!("`{}` is no service of the project", item.text());
                    return Err(owner.refused(item, "volumes_from", &reason));
                };
                if node.given("volumes").or(node.given("volumes_from")).is_none() {
                    let reason = format!(
                        "the volumes of an image are not shared; list them in `services.{name}.volumes`"
                    );
                    return Err(owner.refused(item, "volumes_from", &reason));
                }
                open.push((Service { name, node }, is_read_only || item.text().ends_with(":ro")));
            }
        }
        Ok(owners)
    }

    /// Returns nothing for a mount that a simulated host has anyway.
    fn volume(&mut self, service: Service<'_>, item: &Node) -> Result<Option<Node>> {
        let (kind, source, target) =
            (item.text_of("type"), item.text_of("source"), item.text_of("target"));
        if PROVIDED.contains(&target) && (kind != "volume" || source.is_empty()) {
            return Ok(None);
        }
        if kind == "bind" {
            check_source(service, item, source)?;
        }
        check_target(service, item, "volumes", target)?;
        let mut mount = Node::map([("target", target.into())], &item.spot);
        match kind {
            "tmpfs" => mount.set_default("temporary", Data::Bool(true)),
            "bind" => {
                let creates = item.get("bind").and_then(|bind| bind.flag("create_host_path"));
                if creates == Some(false) && !Path::new(source).exists() {
                    return Err(service.invalid(item, "volumes", &self.missing(source)));
                }
                mount.set_default("bind", self.real(source));
            }
            "volume" => {
                if let Some(subpath) = item.get("volume").and_then(|it| it.given("subpath")) {
                    let reason = "only a whole volume can be mounted";
                    return Err(service.refused(subpath, "volumes.volume.subpath", reason));
                }
                if !source.is_empty() {
                    self.named_volume(service, item, &mut mount)?;
                } else if self.shared.lenders.contains(service.name) {
                    let name = format!("{}{}", service.name, target.replace('/', "-"));
                    mount.set_default("name", Data::Text(name));
                }
                if item.get("volume").is_some_and(|it| it.given("nocopy").is_some()) {
                    mount.set_default("nocopy", Data::Bool(true));
                }
            }
            _ => {
                let reason =
                    format!("its `type` is `{kind}`; expected `volume`, `bind` or `tmpfs`");
                return Err(service.refused(item, "volumes", &reason));
            }
        }
        Ok(Some(mount))
    }

    fn named_volume(&mut self, service: Service<'_>, item: &Node, mount: &mut Node) -> Result<()> {
        let key = item.text_of("source");
        let volume = self.project.root.at(&["volumes", key]).unwrap_or(item);
        let option = |name| volume.at(&["driver_opts", name]).map_or("", Node::text);
        if option("o").split(',').any(|it| it == "bind" || it == "rbind")
            && !option("device").is_empty()
        {
            let folder = self.project.current.join(&self.project.files[0]).with_file_name("");
            let device = clean(&folder.join(option("device")));
            check_source(service, item, &device.to_string_lossy())?;
            mount.set_default("bind", self.real(&device.to_string_lossy()));
            return Ok(());
        }
        let is_remote =
            !["", "local"].contains(&volume.text_of("driver")) || !option("device").is_empty();
        if option("type") == "tmpfs" {
            let message = format!("`volumes.{key}` is a disk in a run, and keeps its files");
            self.warnings.push(volume.spot.warning(message));
        } else if is_remote || volume.given("external").is_some() {
            let message = format!("`volumes.{key}` starts empty in a run, without its real files");
            self.warnings.push(volume.spot.warning(message));
        }
        mount.set_default("name", self.shared.volumes.get(key).copied().unwrap_or(key));
        Ok(())
    }

    /// A secret or a config.
    fn grant(&mut self, service: Service<'_>, kind: &str, item: &Node) -> Result<Node> {
        let name = item.text_of("source");
        let target = item.given("target").map_or(name, Node::text);
        let folder =
            if kind == "secrets" && !target.starts_with('/') { "/run/secrets" } else { "" };
        let target = clean_target(&format!("{folder}/{target}"));
        check_target(service, item, kind, &target)?;
        let mut result = Node::map([("target", Data::Text(target))], &item.spot);
        let source = self.project.root.at(&[kind, name]).unwrap_or(item);
        let failed = |node: &Node, key: &str, text: &str| {
            Err(node.spot.error(format!("`{kind}.{name}.{key}` {text}")))
        };
        for key in ["external", "driver", "template_driver"] {
            if let Some(node) = source.given(key) {
                return failed(node, key, "is not supported: it needs Docker Swarm; use `file`");
            }
        }
        if let Some(file) = source.get("file") {
            if !Path::new(file.text()).exists() {
                return failed(file, "file", &self.missing(file.text()));
            }
            result.set("file", Node::new(self.real(file.text()), &file.spot));
        } else if let Some(variable) = source.get("environment") {
            if !self.project.variables.contains_key(variable.text()) {
                let text = format!("names the variable `{}`, which is not set", variable.text());
                return failed(variable, "environment", &text);
            }
            result.set("variable", variable.clone());
        } else if let Some(content) = source.get("content") {
            result.set("text", content.clone());
        }
        for (key, own) in [("uid", "user"), ("gid", "group")] {
            if let Some(id) = item.given(key) {
                let number: u32 = (id.text().parse()).map_err(|_| {
                    service.invalid(id, &format!("{kind}.{key}"), "must be a number")
                })?;
                result.set(own, Node::new(Data::Int(number.into()), &id.spot));
            }
        }
        if let Some(mode) = item.get("mode") {
            if !matches!(mode.as_int(), Some(0..=0o7777)) {
                return Err(service.invalid(mode, &format!("{kind}.mode"), "must be like `0440`"));
            }
            result.set("mode", mode.clone());
        }
        self.budget.spend(result.weight(), &item.spot)?;
        Ok(result)
    }

    fn missing(&self, path: &str) -> String {
        format!(
            "names the missing file `{}`",
            relative(path.as_ref(), &self.project.current).display()
        )
    }
}

fn is_below(path: &str, folders: &[&str]) -> bool {
    folders.iter().any(|folder| Path::new(path).starts_with(folder))
}

fn check_target(service: Service<'_>, item: &Node, key: &str, target: &str) -> Result<()> {
    if !target.starts_with('/') || target == "/" {
        let text = format!("has the target `{target}`; expected an absolute path below `/`");
        return Err(service.invalid(item, key, &text));
    }
    if is_below(target, &KERNEL_FOLDERS) {
        return Err(service.refused(
            item,
            key,
            &format!("`{target}` belongs to the simulated kernel"),
        ));
    }
    Ok(())
}

fn check_source(service: Service<'_>, item: &Node, source: &str) -> Result<()> {
    let source = clean_target(source);
    let (source, path) = (source.as_str(), Path::new(&source));
    let is_special = path.metadata().is_ok_and(|data| !data.is_file() && !data.is_dir());
    let reason = if source == "/dev/null" {
        return Ok(());
    } else if has_drive(source) || source.starts_with(r"\\") {
        "is a path of Windows"
    } else if is_below(source, &KERNEL_FOLDERS) {
        "belongs to the real kernel"
    } else if is_special || path.extension().is_some_and(|it| it == "sock" || it == "socket") {
        "is a socket or device, and a run cannot reach the real machine"
    } else if MACHINE_FOLDERS.contains(&source) || is_below(source, &DAEMON_FOLDERS) {
        "has the state of the real machine, which a run cannot reach"
    } else {
        return Ok(());
    };
    Err(service.refused(item, "volumes", &format!("`{source}` {reason}")))
}
