//! Prints a project in the form of `docker compose config --format json`.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use crate::Project;
use crate::error::Result;
use crate::node::{Data, Map, Node};
use crate::paths::relative;
use crate::read::files::Variables;
use crate::read::schema::FILE;
use crate::read::shape::Shape;
use crate::read::short::SECOND_NS;
use crate::read::{consistency, env_file};

impl Project {
    /// The project in the form of `docker compose config --format json`, for comparisons. Like that
    /// output, it contains the values of `env_file`. Unlike it, `$` is not doubled, and empty
    /// values are as the files have them.
    ///
    /// # Errors
    ///
    /// A file of `env_file` or `label_file` cannot be read.
    pub fn config(&self) -> Result<Value> {
        let active = self.active();
        let resources = active.values().flat_map(|service| consistency::resources(service));
        let used: BTreeSet<_> = resources.map(|(kind, name, _)| (kind, name)).collect();
        let mut root = self.root.clone();
        root.remove("models");
        for kind in ["services", "networks", "volumes", "secrets", "configs"] {
            if let Some(map) = root.get_mut(kind).and_then(Node::as_map_mut) {
                map.retain(|name, _| match kind {
                    "services" => active.contains_key(name.as_str()),
                    _ => used.contains(&(kind, name)),
                });
            }
        }
        for service in root.children_of_mut("services") {
            self.inline(service, "env_file", "environment")?;
            self.inline(service, "label_file", "labels")?;
            service.remove("env_file");
        }
        for config in root.children_of_mut("configs") {
            if let Some(value) = self.variables.get(config.text_of("environment")) {
                config.set_default("content", value.as_str());
            }
        }
        let mut value = printed(&root, &FILE, "");
        for (key, node) in root.entries().filter(|(key, _)| key.starts_with("x-")) {
            value[key] = node.json();
        }
        Ok(value)
    }

    /// Adds the pairs of the files in `files_key` to `pairs_key`.
    fn inline(&self, service: &mut Node, files_key: &str, pairs_key: &str) -> Result<()> {
        let mut pairs = Variables::new();
        for file in service.items_of(files_key) {
            let path = Path::new(file.get("path").unwrap_or(file).text());
            if file.flag("required") == Some(false) && !path.exists() {
                continue;
            }
            let lookup = |name: &str| {
                let own = || service.at(&[pairs_key, name])?.as_text();
                let earlier = || pairs.get(name).map(String::as_str);
                self.variables
                    .get(name)
                    .map(String::as_str)
                    .or_else(own)
                    .or_else(earlier)
                    .map(Cow::from)
            };
            let (shown, is_raw) = (relative(path, &self.current), file.get("format").is_some());
            let further = env_file::read(path, &shown, is_raw, &lookup);
            pairs.extend(further.map_err(|error| error.or_at(&file.spot))?);
        }
        for (name, value) in pairs {
            service.set_default(pairs_key, Data::Map(Map::new()));
            if let Some(own) = service.get_mut(pairs_key) {
                own.set_default(&name, Data::Text(value));
            }
        }
        Ok(())
    }
}

/// `key` is the name of `node`, or of the list that it is in.
fn printed(node: &Node, shape: &Shape, key: &str) -> Value {
    match (shape.long(), &node.data) {
        (Shape::Duration, Data::Int(ns)) => duration_text(*ns).into(),
        (Shape::Size, Data::Int(bytes)) => bytes.to_string().into(),
        (Shape::List(..) | Shape::Ports(..), Data::List(items)) => {
            let mut items: Vec<Value> =
                items.iter().map(|item| printed(item, shape.child(""), key)).collect();
            if key == "extra_hosts" {
                items.sort_by(|a, b| a.as_str().cmp(&b.as_str()));
            }
            items.into()
        }
        (Shape::Pairs(_), Data::Map(map)) if key != "environment" => map
            .iter()
            .filter(|(_, value)| !(key == "args" && value.is_null()))
            .map(|(name, value)| (name.clone(), value.text()))
            .collect(),
        (Shape::Table(_) | Shape::Named(_), Data::Map(map)) => {
            let is_table = matches!(shape.long(), Shape::Table(_));
            let known = map.iter().filter(|(name, _)| !(is_table && name.starts_with("x-")));
            let mut value: Value = known
                .map(|(name, value)| (name.clone(), printed(value, shape.child(name), name)))
                .collect();
            match (key, value.get("mode").and_then(Value::as_u64)) {
                ("secrets" | "configs", Some(mode)) => value["mode"] = format!("0{mode:o}").into(),
                ("devices" | "gpus", _)
                    if is_table
                        && node.get("source").or(node.get("device_ids")).is_none()
                        && node.get("count").is_none() =>
                {
                    value["count"] = (-1).into();
                }
                _ => {}
            }
            value
        }
        _ => node.json(),
    }
}

/// Prints a duration like Go: `1m30s`, `1.5s`, `500ms`.
fn duration_text(ns: i128) -> String {
    let decimal = |amount: i128, unit: i128| {
        let fraction = (unit + amount % unit).to_string();
        let text = format!("{}.{}", amount / unit, &fraction[1..]);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let (minutes, seconds) = (ns / (60 * SECOND_NS), decimal(ns % (60 * SECOND_NS), SECOND_NS));
    match (minutes, ns) {
        (60.., _) => format!("{}h{}m{seconds}s", minutes / 60, minutes % 60),
        (1.., _) => format!("{minutes}m{seconds}s"),
        (_, 1..1000) => format!("{ns}ns"),
        (_, 1000..1_000_000) => format!("{}µs", decimal(ns, 1000)),
        (_, 1_000_000..SECOND_NS) => format!("{}ms", decimal(ns, 1_000_000)),
        _ => format!("{seconds}s"),
    }
}
