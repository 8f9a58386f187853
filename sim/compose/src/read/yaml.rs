//! Turns YAML into [`Node`]s: aliases, merge keys, tags, and the types of plain values.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use granit_parser::{Event, Marker, Parser, ScalarStyle, Tag};

use super::limits::{Budget, DEPTH_MAX};
use crate::error::{Result, Spot};
use crate::node::{Data, Map, Merge, Node};

/// Reads all documents of a file. Compose merges them like several files.
pub(crate) fn documents(text: &str, file: &Path, budget: &mut Budget) -> Result<Vec<Node>> {
    // Compose uses a port of libyaml.
    let mut options = granit_parser::Options::default();
    options.block_scalar_eof_without_line_feed = true;
    let file: Arc<Path> = file.into();
    let spot_of = |at: &Marker| Spot { file: file.clone(), line: at.line(), column: at.col() + 1 };
    let mut tree = Tree { open: Vec::new(), anchors: BTreeMap::new(), done: Vec::new(), budget };
    for next in Parser::new_from_str_with_options(text, options) {
        let (event, span) = next.map_err(|error| {
            spot_of(error.marker()).error(format!("this is not valid YAML: {}", error.info()))
        })?;
        let spot = spot_of(&span.start);
        match event {
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                let is_text = !matches!(style, ScalarStyle::Plain { .. })
                    || tag.as_ref().is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
                let data = if is_text { Data::from(&*value) } else { plain(&value) };
                tree.budget.spend(Node::WEIGHT + value.len(), &spot)?;
                tree.add(Node { data, spot, merge: merge_of(tag.as_deref()) }, anchor_id)?;
            }
            Event::SequenceStart { anchor_id, tag, .. } => {
                let merge = merge_of(tag.as_deref());
                tree.start(Node { data: Data::List(Vec::new()), spot, merge }, anchor_id)?;
            }
            Event::MappingStart { anchor_id, tag, .. } => {
                let merge = merge_of(tag.as_deref());
                tree.start(Node { data: Data::Map(Map::new()), spot, merge }, anchor_id)?;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => tree.end()?,
            Event::Alias { anchor_id, .. } => tree.alias(anchor_id, spot)?,
            _ => {}
        }
    }
    Ok(tree.done)
}

fn merge_of(tag: Option<&Tag>) -> Merge {
    match tag.map(Tag::parts) {
        Some(("!", "reset")) => Merge::Reset,
        Some(("!", "override")) => Merge::Override,
        _ => Merge::Add,
    }
}

struct Tree<'a> {
    open: Vec<Open>,
    anchors: BTreeMap<usize, Node>,
    done: Vec<Node>,
    budget: &'a mut Budget,
}

/// A list or mapping whose end has not come yet.
struct Open {
    node: Node,
    /// Zero for none.
    anchor: usize,
    key: Option<Node>,
}

impl Tree<'_> {
    fn check_depth(&self, further: usize, spot: &Spot) -> Result<()> {
        if self.open.len() + further > DEPTH_MAX {
            return Err(spot.error(format!("values are nested more than {DEPTH_MAX} levels deep")));
        }
        Ok(())
    }

    fn start(&mut self, node: Node, anchor: usize) -> Result<()> {
        self.check_depth(1, &node.spot)?;
        self.budget.spend(Node::WEIGHT, &node.spot)?;
        self.open.push(Open { node, anchor, key: None });
        Ok(())
    }

    fn end(&mut self) -> Result<()> {
        let Some(Open { mut node, anchor, .. }) = self.open.pop() else { return Ok(()) };
        if let Some(merged) = node.remove("<<") {
            let spot = merged.spot.clone();
            let sources = if let Data::List(items) = merged.data { items } else { vec![merged] };
            for source in sources {
                let (Data::Map(from), Data::Map(to)) = (source.data, &mut node.data) else {
                    return Err(spot.error("`<<` needs a mapping or a list of mappings"));
                };
                for (key, value) in from {
                    to.entry(key).or_insert(value);
                }
            }
        }
        self.add(node, anchor)
    }

    fn alias(&mut self, anchor: usize, spot: Spot) -> Result<()> {
        let Some(original) = self.anchors.get(&anchor) else {
            return Err(spot.error("this alias is inside of its own anchor"));
        };
        self.check_depth(depth(original), &spot)?;
        self.budget.spend(original.weight(), &spot)?;
        self.add(Node { spot, ..original.clone() }, 0)
    }

    fn add(&mut self, mut node: Node, anchor: usize) -> Result<()> {
        if anchor != 0 {
            self.budget.spend(node.weight(), &node.spot)?;
            self.anchors.insert(anchor, node.clone());
        }
        let Some(parent) = self.open.last_mut() else {
            self.done.push(node);
            return Ok(());
        };
        match (&mut parent.node.data, parent.key.take()) {
            (Data::List(items), _) => items.push(node),
            (Data::Map(map), Some(key)) => {
                let Some(name) = key.scalar_text() else {
                    return Err(key
                        .spot
                        .error(format!("a key must be a text, not {}", key.kind())));
                };
                if let Some(first) = map.get(&name) {
                    let line = first.spot.line;
                    return Err(key.spot.error(format!("the key `{name}` is also in line {line}")));
                }
                node.spot = key.spot;
                map.insert(name, node);
            }
            _ => parent.key = Some(node),
        }
        Ok(())
    }
}

fn depth(node: &Node) -> usize {
    match &node.data {
        Data::List(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Data::Map(map) => 1 + map.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// The types are those of YAML 1.2, but numbers can have `_` and the octal form `0644` of 1.1.
fn plain(text: &str) -> Data {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Data::Null,
        "true" | "True" | "TRUE" => Data::Bool(true),
        "false" | "False" | "FALSE" => Data::Bool(false),
        _ => number(text).unwrap_or_else(|| text.into()),
    }
}

fn number(text: &str) -> Option<Data> {
    if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
        return None;
    }
    let text = text.replace('_', "");
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(&text);
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned),
        _ => (10, unsigned),
    };
    if let (Ok(size), false) = (u64::from_str_radix(digits, radix), digits.starts_with('+')) {
        return Some(Data::Int(i128::from(size) * if text.starts_with('-') { -1 } else { 1 }));
    }
    text.parse().ok().filter(|number: &f64| number.is_finite()).map(Data::Float)
}
