//! The functions in the [schema](super::schema): long forms of values, and identities of items.
//!
//! A value of another type passes unchanged, so that its shape reports it.

use crate::error::Spot;
use crate::node::{Data, Map, Merge, Node};
use crate::paths::clean_target;

/// The error says what was expected.
type Long = Result<Node, &'static str>;

pub(super) fn parsed(node: Node, parse: fn(&str, &Spot) -> Long) -> Long {
    match node.as_text() {
        Some(text) => parse(text, &node.spot),
        None => Ok(node),
    }
}

/// A text stands for a mapping with one key.
pub(super) fn wrapped(node: Node, key: &str) -> Node {
    if node.as_text().is_some() { Node::map([(key, node.data)], &node.spot) } else { node }
}

/// A single value stands for a list with one item.
pub(super) fn listed(node: Node) -> Node {
    if node.scalar_text().is_some() {
        Node::new(Data::List(vec![Node::new(node.data, &node.spot)]), &node.spot)
    } else {
        node
    }
}

/// A list of names stands for a mapping from each name to `defaults`.
pub(super) fn named(node: Node, defaults: &[(&str, Data)]) -> Long {
    let Data::List(items) = &node.data else { return Ok(node) };
    let mut map = Map::new();
    for item in items.iter().filter(|item| item.merge != Merge::Reset) {
        let value = match defaults {
            [] => Node::new(Data::Null, &item.spot),
            _ => Node::map(defaults.iter().cloned(), &item.spot),
        };
        map.insert(item.as_text().ok_or("a mapping, or have only names as items")?.into(), value);
    }
    Ok(Node::new(Data::Map(map), &node.spot))
}

pub(super) fn dependencies(node: Node) -> Long {
    named(node, &[("condition", "service_started".into()), ("required", Data::Bool(true))])
}

/// Turns both forms of `extra_hosts` into a list of `NAME=ADDRESS`.
pub(super) fn hosts(mut node: Node) -> Long {
    const EXPECTED: &str = "a mapping from names to addresses, or have items like `name=10.0.0.1`";
    let mut items = Vec::new();
    let mut add = |name: &str, address: &str, spot: &Spot| {
        // DNS allows 253 characters. The limit keeps the copies of the name small.
        if name.is_empty() || name.len() > 253 || name.contains([':', '=']) {
            return Err(EXPECTED);
        }
        let address = address.trim_start_matches('[').trim_end_matches(']');
        items.push(Node::new(Data::Text(format!("{name}={address}")), spot));
        Ok(())
    };
    match &node.data {
        Data::List(list) => {
            for item in list {
                let text = item.text();
                let (name, all) = text.split_once('=').or(text.split_once(':')).ok_or(EXPECTED)?;
                all.splitn(64, ',').try_for_each(|address| add(name, address, &item.spot))?;
            }
        }
        Data::Map(map) => {
            for (name, value) in map {
                let is_list = matches!(value.data, Data::List(_));
                for address in if is_list { value.items() } else { std::slice::from_ref(value) } {
                    add(name, address.as_text().ok_or(EXPECTED)?, &address.spot)?;
                }
            }
        }
        _ => return Err(EXPECTED),
    }
    node.data = Data::List(items);
    Ok(node)
}

/// One number is both limits.
pub(super) fn ulimit(node: Node) -> Node {
    if node.scalar_text().is_some() {
        Node::map([("soft", node.data.clone()), ("hard", node.data)], &node.spot)
    } else {
        node
    }
}

pub(super) fn count(node: Node) -> Node {
    if node.text().eq_ignore_ascii_case("all") {
        Node::new(Data::Int(-1), &node.spot)
    } else {
        node
    }
}

pub(super) fn gpus(node: Node) -> Long {
    match node.as_text() {
        Some("all") => {
            let all = Node::map([("count", Data::Int(-1))], &node.spot);
            Ok(Node::new(Data::List(vec![all]), &node.spot))
        }
        Some(_) => Err("`all` or a list"),
        None => Ok(node),
    }
}

/// `external: { name: x }` is the old form of `external: true` with `name: x`.
pub(super) fn external(mut node: Node) -> Long {
    let Some(old) = node.get("external").filter(|old| old.as_map().is_some()).cloned() else {
        return Ok(node);
    };
    node.set("external", Node::new(Data::Bool(true), &old.spot));
    if let Some(name) = old.get("name") {
        if node.get("name").is_some_and(|other| other.text() != name.text()) {
            return Err("without `external.name` if it has a `name`");
        }
        node.set("name", name.clone());
    }
    Ok(node)
}

pub(super) fn whole(item: &Node) -> String {
    item.json().to_string()
}

pub(super) fn path(item: &Node) -> String {
    item.text_of("path").to_owned()
}

pub(super) fn target(item: &Node) -> String {
    clean_target(item.get("target").or(item.get("source")).map_or("", Node::text))
}

pub(super) fn grant(item: &Node) -> String {
    let target = item.get("target").or(item.get("source")).map_or("", Node::text);
    target.strip_prefix("/run/secrets/").unwrap_or(target).to_owned()
}

pub(super) fn port(item: &Node) -> String {
    let parts = [("host_ip", "0.0.0.0"), ("published", ""), ("target", ""), ("protocol", "tcp")];
    let text =
        |(key, default)| item.get(key).and_then(Node::scalar_text).unwrap_or(String::from(default));
    parts.map(text).join(" ")
}
