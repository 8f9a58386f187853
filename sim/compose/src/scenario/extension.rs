//! Adds `x-splitbrain`, and what a scenario file adds to it.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::{EXTENSION, Service};
use crate::error::{Error, Place, Result, Spot};
use crate::node::{Data, Map, Node};

/// Values that come from no Compose file have this line.
const NO_LINE: usize = 0;

pub(super) fn place(node: &Node) -> Option<Place> {
    (node.spot.line != NO_LINE).then(|| node.spot.place())
}

pub(super) fn error(node: &Node, message: &str) -> Error {
    Error { place: place(node), ..Error::new(message) }
}

fn check_mapping(node: &Node, key: &str) -> Result<()> {
    if node.is_null() || node.as_map().is_some() {
        return Ok(());
    }
    Err(error(node, &format!("`{key}` must be a mapping, but is {}", node.kind())))
}

/// Checks the keys of a service's `x-splitbrain` that do not get into the scenario.
pub(super) fn check_own(service: Service<'_>) -> Result<()> {
    let Some(own) = service.node.get(EXTENSION) else { return Ok(()) };
    check_mapping(own, &format!("services.{}.{EXTENSION}", service.name))?;
    match own.get("driver") {
        Some(node) if own.flag("driver").is_none() => {
            Err(service.invalid(node, "x-splitbrain.driver", "must be `true` or `false`"))
        }
        _ => Ok(()),
    }
}

/// Both extensions as one mapping. Lists of tables such as `nemesis` add up.
pub(super) fn combined(own: Option<&Node>, additions: &Value) -> Result<Node> {
    let nowhere = Spot { file: Path::new("").into(), line: NO_LINE, column: 0 };
    let mut all = Node::map([], &nowhere);
    for mut part in own.cloned().into_iter().chain([node_of(additions, &nowhere)]) {
        check_mapping(&part, EXTENSION)?;
        for (key, node) in part.as_map_mut().into_iter().flatten() {
            if let (Data::List(items), Some(earlier)) = (&mut node.data, all.get(key))
                && items.iter().chain(earlier.items()).all(|item| item.as_map().is_some())
            {
                items.splice(..0, earlier.items().iter().cloned());
            }
        }
        if !part.is_null() {
            put(&mut all, part);
        }
    }
    Ok(all)
}

fn node_of(value: &Value, spot: &Spot) -> Node {
    let data = match value {
        Value::Null => Data::Null,
        Value::Bool(flag) => Data::Bool(*flag),
        Value::Number(number) => match number.as_i128() {
            Some(whole) => Data::Int(whole),
            None => number.as_f64().map_or(Data::Null, Data::Float),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => Data::List(items.iter().map(|item| node_of(item, spot)).collect()),
        Value::Object(map) => {
            Data::Map(map.iter().map(|(key, value)| (key.clone(), node_of(value, spot))).collect())
        }
    };
    Node::new(data, spot)
}

/// Lets the extension call a renamed service by its name in the Compose file, too.
pub(super) fn rename(extension: &mut Node, names: &BTreeMap<&str, String>) {
    for table in ["services", "drivers"] {
        let Some(table) = extension.get_mut(table) else { continue };
        for (old, new) in names {
            if table.get(new).is_none()
                && let Some(keys) = table.remove(old)
            {
                table.set(new, keys);
            }
        }
    }
}

/// Merges mappings, and replaces all other values. An empty value removes its key.
pub(super) fn overlay(base: &mut Node, over: Node) {
    put(base, over);
    remove_empty(base);
}

fn put(base: &mut Node, over: Node) {
    match (&mut base.data, over.data) {
        (Data::Map(map), Data::Map(further)) => put_all(map, further),
        (_, data) => *base = Node { data, ..over },
    }
}

fn put_all(map: &mut Map, further: Map) {
    for (key, value) in further {
        match map.get_mut(&key) {
            Some(old) => put(old, value),
            None => drop(map.insert(key, value)),
        }
    }
}

fn remove_empty(node: &mut Node) {
    match &mut node.data {
        Data::List(items) => items.retain(|item| !item.is_null()),
        Data::Map(map) => map.retain(|_, value| !value.is_null()),
        _ => {}
    }
    node.children_mut().into_iter().for_each(remove_empty);
}

/// Collects the places of `node` and all values in it.
pub(super) fn places(node: &Node, path: &mut Vec<String>, all: &mut BTreeMap<Vec<String>, Place>) {
    // Each entry has a copy of its path. Real keys are far shorter, and callers use the longest
    // prefix.
    const PATH_BYTES_MAX: usize = 512;
    if path.iter().map(|key| key.len() + 32).sum::<usize>() > PATH_BYTES_MAX {
        return;
    }
    if let Some(place) = place(node).filter(|_| !path.is_empty()) {
        all.insert(path.clone(), place);
    }
    let items = node.items().iter().enumerate().map(|(index, item)| (index.to_string(), item));
    for (key, child) in items.chain(node.entries().map(|(key, value)| (key.to_owned(), value))) {
        path.push(key);
        places(child, path, all);
        path.pop();
    }
}
