//! Adds what Compose implies: defaults, names, the default network and dependencies.

use super::files::Scope;
use super::limits::Budget;
use crate::error::Result;
use crate::node::{Data, Node};
use crate::paths::clean_target;

/// Adds what depends on the folder and the variables. An included file has its own.
pub(crate) fn in_scope(root: &mut Node, scope: &Scope<'_>, budget: &mut Budget) -> Result<()> {
    let mut resolve = |pairs: Option<&mut Node>| {
        for (name, node) in pairs.and_then(Node::as_map_mut).into_iter().flatten() {
            if let (true, Some(value)) = (node.is_null(), scope.variables.get(name)) {
                budget.spend(value.len(), &node.spot)?;
                node.data = value.as_str().into();
            }
        }
        Ok(())
    };
    for service in root.children_of_mut("services") {
        resolve(service.get_mut("environment"))?;
        if let Some(build) = service.get_mut("build").filter(|build| !build.is_null()) {
            build.set_default("context", &*scope.folder.to_string_lossy());
            resolve(build.get_mut("args"))?;
        }
    }
    Ok(())
}

pub(crate) fn project(root: &mut Node, name: &str) {
    root.remove("version");
    root.set("name", Node::new(name, &root.spot));
    root.children_of_mut("services").into_iter().for_each(service);
    root.set_default("networks", Data::Null);
    if let Some(networks) = root.get_mut("networks") {
        networks.set_default("default", Data::Null);
    }
    for kind in ["networks", "volumes", "secrets", "configs"] {
        for (key, resource) in root.get_mut(kind).and_then(Node::as_map_mut).into_iter().flatten() {
            let is_external = resource.given("external").is_some();
            let full = if is_external { key.clone() } else { format!("{name}_{key}") };
            resource.set_default("name", Data::Text(full));
        }
    }
}

fn service(service: &mut Node) {
    if ["networks", "network_mode", "provider"].iter().all(|key| service.given(key).is_none()) {
        service.set("networks", Node::map([("default", Data::Null)], &service.spot));
    }
    if let Some(build) = service.get_mut("build").filter(|b| b.get("dockerfile_inline").is_none()) {
        build.set_default("dockerfile", "Dockerfile");
    }
    if let Some(policy) = service.get_mut("pull_policy").filter(|p| p.text() == "if_not_present") {
        policy.data = "missing".into();
    }
    if let Some(Node { data: Data::List(servers), .. }) = service.get_mut("dns") {
        servers.retain(Node::is_set);
    }
    for port in service.children_of_mut("ports") {
        port.set_default("protocol", "tcp");
        port.set_default("mode", "ingress");
    }
    for secret in service.children_of_mut("secrets") {
        secret.set_default(
            "target",
            Data::Text(format!("/run/secrets/{}", secret.text_of("source"))),
        );
    }
    for mount in service.children_of_mut("volumes") {
        if let Some(target) = mount.get_mut("target") {
            target.data = Data::Text(clean_target(target.text()));
        }
    }
    implied_dependencies(service);
    for dependency in service.children_of_mut("depends_on") {
        dependency.set_default("required", Data::Bool(true));
    }
}

/// The service in `SERVICE[:ALIAS]` or `SERVICE[:ro]`.
pub(crate) fn service_in(item: &Node) -> &str {
    item.text().split(':').next().unwrap_or_default()
}

fn implied_dependencies(service: &mut Node) {
    let links = service.items_of("links").iter().map(|link| (service_in(link), true, link));
    let shared = ["network_mode", "ipc", "pid", "uts"].into_iter().filter_map(|key| {
        let node = service.get(key)?;
        Some((node.text().strip_prefix("service:")?, true, node))
    });
    let volumes = service.items_of("volumes_from").iter();
    let volumes = volumes.filter(|from| !from.text().starts_with("container:"));
    let all = links.chain(shared).chain(volumes.map(|from| (service_in(from), false, from)));
    let mut implied = Node::new(Data::Null, &service.spot);
    for (name, restarts, origin) in all {
        if implied.get(name).is_none() {
            let keys = [("condition", "service_started".into()), ("restart", Data::Bool(restarts))];
            implied.set(name, Node::map(keys, &origin.spot));
        }
    }
    if let Data::Map(mut all) = implied.data {
        let own = service.remove("depends_on").unwrap_or(Node::new(Data::Null, &service.spot));
        all.extend(own.as_map().cloned().unwrap_or_default());
        service.set("depends_on", Node::new(Data::Map(all), &own.spot));
    }
}
