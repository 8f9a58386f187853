//! Checks that the parts of a project fit together, like Compose does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::error::{Result, suggestion};
use crate::node::Node;
use crate::paths::relative;

/// Checks one service, apart from its dependencies.
pub(crate) fn service(root: &Node, name: &str, service: &Node, current: &Path) -> Result<()> {
    let failed = |node: &Node, key: &str, cause: &str| {
        Err(node.spot.error(format!("`services.{name}.{key}` {cause}")))
    };
    if ["image", "build", "provider"].iter().all(|key| service.given(key).is_none()) {
        return Err(service.spot.error(format!("`services.{name}` needs `image` or `build`")));
    }
    if let (Some(mode), Some(_)) = (service.given("network_mode"), service.given("networks")) {
        return failed(mode, "network_mode", "cannot be combined with `networks`");
    }
    references(root, name, service)?;
    if let Some(word) = service.at(&["healthcheck", "test"]).and_then(|test| test.items().first())
        && !["CMD", "CMD-SHELL", "NONE"].contains(&word.text())
    {
        return failed(word, "healthcheck.test", "must start with `CMD`, `CMD-SHELL` or `NONE`");
    }
    for (variable, value) in service.entries_of("environment") {
        if variable.ends_with(char::is_whitespace) {
            return failed(
                value,
                "environment",
                &format!("has a space after `{}`", variable.trim()),
            );
        }
    }
    for file in service.items_of("env_file") {
        let path = Path::new(file.text_of("path"));
        if file.flag("required") != Some(false) && !path.exists() {
            let shown = relative(path, current);
            return failed(
                file,
                "env_file",
                &format!("names the missing file `{}`", shown.display()),
            );
        }
    }
    let same: [(&str, &[&str]); 5] = [
        ("scale", &["deploy", "replicas"]),
        ("cpus", &["deploy", "resources", "limits", "cpus"]),
        ("mem_limit", &["deploy", "resources", "limits", "memory"]),
        ("pids_limit", &["deploy", "resources", "limits", "pids"]),
        ("mem_reservation", &["deploy", "resources", "reservations", "memory"]),
    ];
    for (key, other) in same {
        if let (Some(a), Some(b)) = (service.given(key), service.at(other))
            && a.json() != b.json()
        {
            return failed(a, key, &format!("differs from `{}`", other.join(".")));
        }
    }
    if let Some((key, node)) = replicas(service) {
        match node.as_int() {
            Some(..0) => return failed(node, key, "must not be negative"),
            Some(2..) if service.given("container_name").is_some() => {
                return failed(node, key, "must be 1, because `container_name` must be unique");
            }
            _ => {}
        }
    }
    let temporary: BTreeSet<_> = service.items_of("tmpfs").iter().map(tmpfs_target).collect();
    for mount in service.items_of("volumes") {
        let target = mount.text_of("target");
        if temporary.contains(target) {
            return failed(mount, "volumes", &format!("has `{target}`, which is also in `tmpfs`"));
        }
        if mount.text_of("type") == "bind" && mount.get("source").is_none() {
            return failed(mount, "volumes", "needs a `source` for the type `bind`");
        }
    }
    Ok(())
}

/// The key that sets the number of replicas, and its value.
pub(crate) fn replicas(service: &Node) -> Option<(&'static str, &Node)> {
    let deploy = || Some(("deploy.replicas", service.at(&["deploy", "replicas"])?));
    service.get("scale").map(|scale| ("scale", scale)).or_else(deploy)
}

/// The path in `PATH[:OPTIONS]`.
pub(crate) fn tmpfs_target(item: &Node) -> &str {
    item.text().split(':').next().unwrap_or_default()
}

/// The networks, volumes, secrets and configs that a service uses: kind, name and place.
pub(crate) fn resources(service: &Node) -> Vec<(&'static str, &str, &Node)> {
    let mut all = Vec::new();
    for kind in ["networks", "models"] {
        all.extend(service.entries_of(kind).map(|(name, node)| (kind, name, node)));
    }
    let volumes = service.items_of("volumes").iter().filter(|m| m.text_of("type") == "volume");
    let of_build = service.at(&["build", "secrets"]).map_or(&[][..], Node::items);
    let secrets = service.items_of("secrets").iter().chain(of_build);
    let items = (volumes.map(|item| ("volumes", item)))
        .chain(secrets.map(|item| ("secrets", item)))
        .chain(service.items_of("configs").iter().map(|item| ("configs", item)));
    all.extend(items.filter_map(|(kind, item)| Some((kind, item.given("source")?.text(), item))));
    all
}

fn references(root: &Node, name: &str, service: &Node) -> Result<()> {
    for (kind, source, node) in resources(service) {
        if root.at(&[kind, source]).is_none() {
            let hint = suggestion(source, root.names_of(kind));
            return Err(node.spot.error(format!(
                "`services.{name}.{kind}` names `{source}`, which is not in the `{kind}` at the \
                 top of the file{hint}"
            )));
        }
    }
    Ok(())
}

/// Checks that each secret and config has one source.
pub(crate) fn sources(root: &Node) -> Result<()> {
    let kinds: [(&str, &[&str]); 2] =
        [("secrets", &["file", "environment"]), ("configs", &["file", "environment", "content"])];
    for (kind, keys) in kinds {
        for (name, node) in root.entries_of(kind) {
            let count = keys.iter().filter(|key| node.get(key).is_some()).count();
            if count > 1 || count == 0 && node.given("external").or(node.get("driver")).is_none() {
                let keys = keys.join("`, `");
                return Err(node
                    .spot
                    .error(format!("`{kind}.{name}` needs exactly one of `{keys}`")));
            }
        }
    }
    Ok(())
}

/// Checks that the `active` services depend only on each other, and not in a cycle.
pub(crate) fn dependencies(root: &Node, active: &BTreeMap<&str, &Node>) -> Result<()> {
    let mut waiting: BTreeMap<&str, BTreeMap<&str, &Node>> = BTreeMap::new();
    let mut dependants: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (&name, service) in active {
        let own = waiting.entry(name).or_default();
        for (other, node) in service.entries_of("depends_on") {
            if active.contains_key(other) {
                own.insert(other, node);
                dependants.entry(other).or_default().push(name);
                continue;
            }
            let cause = match root.at(&["services", other]) {
                Some(_) if node.flag("required") == Some(false) => continue,
                Some(_) => "none of whose `profiles` is active".to_owned(),
                None => {
                    format!("which is no service{}", suggestion(other, root.names_of("services")))
                }
            };
            return Err(node
                .spot
                .error(format!("`services.{name}.depends_on` has `{other}`, {cause}")));
        }
    }
    let mut free: Vec<&str> =
        waiting.iter().filter(|(_, own)| own.is_empty()).map(|e| *e.0).collect();
    while let Some(name) = free.pop() {
        waiting.remove(name);
        for dependant in dependants.remove(name).unwrap_or_default() {
            if waiting
                .get_mut(dependant)
                .is_some_and(|own| own.remove(name).is_some() && own.is_empty())
            {
                free.push(dependant);
            }
        }
    }
    // Each remaining service waits for another one, so a walk along them comes to a cycle.
    let (mut way, mut seen) = (Vec::new(), BTreeSet::new());
    let mut next = waiting.keys().next().copied();
    while let Some((name, (&other, node))) =
        next.and_then(|n| Some((n, waiting.get(n)?.iter().next()?)))
    {
        way.push(name);
        seen.insert(name);
        if seen.contains(other) {
            let cycle: Vec<&str> = way.into_iter().skip_while(|name| *name != other).collect();
            return Err(node.spot.error(format!(
                "`services.{name}.depends_on` makes a cycle: {} -> {other}",
                cycle.join(" -> ")
            )));
        }
        next = Some(other);
    }
    Ok(())
}
