//! Checks the values of a file against their [`Shape`], and writes each in its one long form.
//!
//! Afterwards, durations are nanoseconds, sizes are bytes, and real paths are absolute.

use std::collections::BTreeMap;
use std::path::Path;

use super::limits::Budget;
use super::short;
use crate::error::{Error, Place, Result, suggestion};
use crate::node::{Data, Map, Merge, Node};
use crate::paths::clean;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Any,
    Text,
    /// A text, number or truth value, which becomes a text.
    Scalar,
    OneOf(&'static [&'static str]),
    Bool,
    Int,
    Float,
    /// Permissions. A text is octal.
    Mode,
    Size,
    Duration,
    Path,
    /// A path or the address of a repository.
    Context,
    /// A command line or a list of words. A later file replaces it.
    Command,
    /// The `test` of a health check. A later file replaces it.
    Test,
    /// A mapping, or a list of `NAME=value`. A name may lack its value.
    Pairs(&'static Shape),
    /// Of several items with the same identity, the last one counts.
    List(&'static Shape, Identity),
    /// A list like `List`, in which a short item can stand for a range.
    Ports(&'static Shape, Identity),
    /// A mapping with known keys. `x-` keys are free.
    Table(&'static [Key]),
    /// A mapping from names of the user to values, which may be empty.
    Named(&'static Shape),
    /// A function turns the short form into the long one. Its error says what was expected.
    Short(fn(Node) -> std::result::Result<Node, &'static str>, &'static Shape),
}

pub(crate) type Identity = fn(&Node) -> String;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) shape: Shape,
    pub(crate) is_required: bool,
}

impl Shape {
    pub(crate) fn long(&self) -> &Self {
        if let Self::Short(_, long) = self { long.long() } else { self }
    }

    /// The shape of a key or item.
    pub(crate) fn child(&self, name: &str) -> &Self {
        match self.long() {
            Self::Table(keys) => {
                keys.iter().find(|key| key.name == name).map_or(&Self::Any, |key| &key.shape)
            }
            Self::Pairs(inner)
            | Self::Named(inner)
            | Self::List(inner, _)
            | Self::Ports(inner, _) => inner,
            _ => &Self::Any,
        }
    }
}

/// The path of a key for messages, such as `services.db.ports`.
#[derive(Clone, Copy)]
pub(crate) struct Trail<'a>(Option<(&'a Trail<'a>, &'a str)>);

impl<'a> Trail<'a> {
    pub(crate) const TOP: Self = Self(None);

    pub(crate) fn to(&'a self, key: &'a str) -> Self {
        Self(Some((self, key)))
    }

    fn expected(&self, what: &str, node: &Node) -> Error {
        let found = node.as_text().map_or(node.kind().to_owned(), |text| format!("`{text}`"));
        node.spot.error(format!("`{self}` must be {what}, but is {found}"))
    }
}

impl std::fmt::Display for Trail<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            None => Ok(()),
            Some((Trail(None), key)) => f.write_str(key),
            Some((parent, key)) => write!(f, "{parent}.{key}"),
        }
    }
}

pub(crate) struct Shaper<'a> {
    /// Relative paths start here.
    pub(crate) folder: &'a Path,
    pub(crate) home: Option<&'a str>,
    pub(crate) budget: &'a mut Budget,
    pub(crate) warnings: &'a mut Vec<(Place, String)>,
}

impl Shaper<'_> {
    /// An empty value passes, because an earlier file may provide it. [`check`] looks for those.
    pub(crate) fn apply(
        &mut self,
        mut node: Node,
        shape: &Shape,
        trail: &Trail<'_>,
    ) -> Result<Node> {
        if node.is_null() || node.merge == Merge::Reset {
            return Ok(node);
        }
        node.data = match (shape, &mut node.data) {
            (Shape::Any, _) | (Shape::Text, Data::Text(_)) => return Ok(node),
            (Shape::Short(expand, long), _) => {
                let (merge, before) = (node.merge, outline(&node));
                let node = expand(node).map_err(|what| trail.expected(what, &before))?;
                return self.apply(Node { merge, ..node }, long, trail);
            }
            (Shape::Context, Data::Text(path)) if is_remote(path) => return Ok(node),
            (Shape::Path | Shape::Context, Data::Text(path)) => Data::Text(self.absolute(path)),
            (Shape::Command, Data::Text(_)) => self.command(&node, trail)?,
            (Shape::Test, Data::Text(line)) => {
                Data::List(["CMD-SHELL", line].map(|word| Node::new(word, &node.spot)).into())
            }
            (Shape::Command | Shape::Test, Data::List(words)) => {
                if let Some(word) = words.iter().find(|word| word.as_text().is_none()) {
                    return Err(word.spot.error(format!(
                        "each word of `{trail}` must be a text, but this is {}; put it in quotes",
                        word.kind()
                    )));
                }
                return Ok(node);
            }
            (Shape::List(_, identity) | Shape::Ports(_, identity), Data::List(items)) => {
                Data::List(unique(self.items(std::mem::take(items), shape, trail)?, *identity))
            }
            (Shape::Pairs(_), Data::List(items)) => {
                self.entries(pairs(items, trail)?, shape, trail)?
            }
            (Shape::Pairs(_) | Shape::Table(_) | Shape::Named(_), Data::Map(map)) => {
                self.entries(std::mem::take(map), shape, trail)?
            }
            _ => scalar(&node, shape).ok_or_else(|| trail.expected(&describe(shape), &node))?,
        };
        Ok(node)
    }

    pub(crate) fn absolute(&self, path: &str) -> String {
        if path.starts_with('/') || short::has_drive(path) || path.starts_with(r"\\") {
            return path.to_owned();
        }
        let path = match (path.strip_prefix('~'), self.home) {
            (Some(rest), Some(home)) => Path::new(home).join(rest.trim_start_matches('/')),
            _ => path.into(),
        };
        clean(&self.folder.join(path)).to_string_lossy().into_owned()
    }

    fn command(&mut self, node: &Node, trail: &Trail<'_>) -> Result<Data> {
        let (words, operator) =
            short::words(node.text()).map_err(|what| trail.expected(what, node))?;
        self.budget.spend(words.len() * Node::WEIGHT, &node.spot)?;
        if let Some(operator) = operator {
            self.warnings.push(node.spot.warning(format!(
                "`{trail}` ends at `{operator}`, as in Compose, which runs no shell; use `sh -c \
                 \"..\"` for the rest"
            )));
        }
        Ok(Data::List(
            words.into_iter().map(|word| Node::new(Data::Text(word), &node.spot)).collect(),
        ))
    }

    fn items(&mut self, items: Vec<Node>, shape: &Shape, trail: &Trail<'_>) -> Result<Vec<Node>> {
        let mut result = Vec::new();
        for item in items.into_iter().filter(|item| item.merge != Merge::Reset) {
            match item.scalar_text().filter(|_| matches!(shape, Shape::Ports(..))) {
                Some(text) => {
                    let text = Node::new(Data::Text(text), &item.spot);
                    let ports = short::ports(text.text(), &item.spot)
                        .map_err(|what| trail.expected(what, &text))?;
                    self.budget.spend(ports.iter().map(Node::weight).sum(), &item.spot)?;
                    result.extend(ports);
                }
                None if item.is_null() => {
                    return Err(item.spot.error(format!("an item of `{trail}` is empty")));
                }
                None => result.push(self.apply(item, shape.child(""), trail)?),
            }
        }
        Ok(result)
    }

    fn entries(&mut self, map: Map, shape: &Shape, trail: &Trail<'_>) -> Result<Data> {
        let mut result = Map::new();
        for (name, value) in map {
            let trail = trail.to(&name);
            let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
            match shape {
                Shape::Table(keys)
                    if !name.starts_with("x-") && keys.iter().all(|key| key.name != name) =>
                {
                    let hint = suggestion(&name, keys.iter().map(|key| key.name));
                    return Err(value.spot.error(format!("Compose has no key `{trail}`{hint}")));
                }
                Shape::Named(_)
                    if !(1..=255).contains(&name.len()) || !name.chars().all(is_name) =>
                {
                    return Err(value.spot.error(format!(
                        "the name in `{trail}` must be 1 to 255 letters, digits, `.`, `_` and `-`"
                    )));
                }
                _ => {}
            }
            let value = self.apply(value, shape.child(&name), &trail)?;
            result.insert(name, value);
        }
        // Only in a mount does the meaning of a key depend on another key.
        if result.get("type").is_some_and(|kind| kind.text() == "bind")
            && let (Shape::Table(_), Some(source)) = (shape, result.get_mut("source"))
        {
            source.data = Data::Text(self.absolute(source.text()));
        }
        Ok(Data::Map(result))
    }
}

/// A copy without children, which is enough for a message.
fn outline(node: &Node) -> Node {
    let data = match &node.data {
        Data::List(_) => Data::List(Vec::new()),
        Data::Map(_) => Data::Map(Map::new()),
        other => other.clone(),
    };
    Node::new(data, &node.spot)
}

pub(crate) fn is_remote(path: &str) -> bool {
    path.contains("://") || ["git@", "github.com/", "service:"].iter().any(|p| path.starts_with(p))
}

fn pairs(items: &[Node], trail: &Trail<'_>) -> Result<Map> {
    let mut map = Map::new();
    for item in items.iter().filter(|item| item.merge != Merge::Reset) {
        let Some(text) = item.as_text() else {
            return Err(item.spot.error(format!(
                "an item of `{trail}` must be a text like `NAME=value`, but is {}",
                item.kind()
            )));
        };
        let (name, value) = text.split_once('=').map_or((text, Data::Null), |(a, b)| (a, b.into()));
        map.insert(name.to_owned(), Node::new(value, &item.spot));
    }
    Ok(map)
}

pub(crate) fn unique(items: Vec<Node>, identity: Identity) -> Vec<Node> {
    let mut indexes = BTreeMap::new();
    let mut result = Vec::new();
    for item in items {
        match *indexes.entry(identity(&item)).or_insert(result.len()) {
            index if index == result.len() => result.push(item),
            index => result[index] = item,
        }
    }
    result
}

/// A text can stand for any single value, because the value of a variable is always a text.
fn scalar(node: &Node, shape: &Shape) -> Option<Data> {
    let text = node.scalar_text()?;
    Some(match (shape, &node.data) {
        (Shape::Scalar, _) => Data::Text(text),
        (Shape::OneOf(words), _) if words.contains(&text.as_str()) => Data::Text(text),
        (Shape::Bool, _) => match text.to_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Data::Bool(true),
            "false" | "no" | "n" | "off" => Data::Bool(false),
            _ => return None,
        },
        (Shape::Mode, Data::Text(_)) => Data::Int(u32::from_str_radix(&text, 8).ok()?.into()),
        (Shape::Int | Shape::Mode, _) => Data::Int(text.parse::<i64>().ok()?.into()),
        (Shape::Float, _) => Data::Float(text.parse().ok().filter(|n: &f64| n.is_finite())?),
        (Shape::Size, _) => Data::Int(short::size_bytes(&text)?),
        (Shape::Duration, Data::Text(_)) => Data::Int(short::duration_ns(&text)?),
        _ => return None,
    })
}

fn describe(shape: &Shape) -> String {
    let text = match shape {
        Shape::Short(_, long) => return describe(long),
        Shape::OneOf(words) => return format!("one of `{}`", words.join("`, `")),
        Shape::Any => "a value",
        Shape::Text => "a text (put a number in quotes)",
        Shape::Scalar => "a text or a number",
        Shape::Bool => "`true` or `false`",
        Shape::Int => "a whole number",
        Shape::Float => "a number",
        Shape::Mode => "permissions like `0440`",
        Shape::Size => "a size like `512m` or `2g`",
        Shape::Duration => "a duration like `10s` or `1m30s`",
        Shape::Path | Shape::Context => "a path",
        Shape::Command | Shape::Test => "a text or a list of texts",
        Shape::Pairs(_) => "a mapping or a list of `NAME=value`",
        Shape::List(..) | Shape::Ports(..) => "a list",
        Shape::Table(_) | Shape::Named(_) => "a mapping",
    };
    text.to_owned()
}

/// Finds the values that are still empty or missing when all files are merged.
pub(crate) fn check(node: &Node, shape: &Shape, trail: &Trail<'_>) -> Result<()> {
    match shape.long() {
        Shape::Table(keys) => {
            for key in *keys {
                let inner = trail.to(key.name);
                let may_be_empty = matches!(key.shape, Shape::Command | Shape::Any)
                    || ["deploy", "develop", "pid"].contains(&key.name);
                match node.get(key.name) {
                    Some(value) if value.is_null() && !may_be_empty => {
                        return Err(inner.expected(&describe(&key.shape), value));
                    }
                    Some(value) => check(value, &key.shape, &inner)?,
                    None if key.is_required => {
                        return Err(node.spot.error(format!("`{inner}` is missing")));
                    }
                    None => {}
                }
            }
            Ok(())
        }
        Shape::Named(inner) => {
            node.entries().try_for_each(|(name, value)| check(value, inner, &trail.to(name)))
        }
        Shape::List(inner, _) | Shape::Ports(inner, _) => {
            node.items().iter().try_for_each(|item| check(item, inner, trail))
        }
        _ => Ok(()),
    }
}
