//! What programs can rely on, and the file that stores it.

use crate::features::{Features, Needs};
use anyhow::{Context as _, Result};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The public interface of all published crates.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Interface {
    /// The commit of the release.
    pub(crate) release: String,
    /// The platform for which the crates were compiled.
    pub(crate) target: String,
    /// The features of each crate.
    pub(crate) features: BTreeMap<String, Features>,
    /// Each path that a program can write. Functions end with `()` and macros with `!`, because a
    /// module may have the same path.
    pub(crate) names: BTreeMap<String, Name>,
    /// Each item once, by its key. The key is one of its names, or the path of its definition if it
    /// has none. Signatures name types by their keys.
    pub(crate) items: BTreeMap<String, Item>,
}

/// A public path.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Name {
    /// The key of the item, unless it is this path.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) of: Option<String>,
    /// The path is a type alias, which is no constructor, and which `use` cannot look into.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) is_alias: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) needs: Needs,
}

/// Something that a module can contain.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Item {
    pub(crate) own: Contract,
    /// Fields, variants and associated items, by the text that follows the name: `.0`, `::new()`.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) members: BTreeMap<String, Contract>,
    /// By the trait, followed by `for TYPE` unless that is the item with its own parameters.
    /// Each associated type has a further entry.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) impls: BTreeMap<String, Contract>,
}

/// The bounds of each type or lifetime.
pub(crate) type Bounds = BTreeMap<String, BTreeSet<String>>;

/// What one item, member or impl promises. Each field says in which direction it may change.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Contract {
    /// Must not change.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) signature: String,
    /// The bounds that a program must meet. They may become fewer.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) requires: Bounds,
    /// The bounds that a program can rely on. They may become more.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) offers: Bounds,
    /// They may become more.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) uses: BTreeSet<Usage>,
    /// The parts that a program may list completely. They must not become more.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) exhaustive: Option<(Parts, BTreeSet<String>)>,
    /// The features of the defining crate. They may become fewer. A member also needs those of
    /// its item.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) needs: Needs,
    /// The file and line in the current source.
    #[serde(skip)]
    pub(crate) place: Option<String>,
}

/// A way to use an item that its signature does not show.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Usage {
    Const,
    Dyn,
    TupleConstructor,
    UnitValue,
    /// A call with these generic arguments, as in `parse::<T1>()`.
    Turbofish(String),
    /// Leaving out a generic argument: `T1 = u8`.
    Default(String),
    /// A pattern of a macro.
    Rule(String),
}

/// What a literal, a `match` or an `impl` lists.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Parts {
    Fields,
    Variants,
    RequiredItems,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Interface {
    /// Returns the key of the item that has this public path.
    pub(crate) fn key<'a>(&'a self, path: &'a str) -> Option<&'a str> {
        Some(self.names.get(path)?.of.as_deref().unwrap_or(path))
    }

    pub(crate) fn read(file: &Path) -> Result<Interface> {
        let read = || anyhow::Ok(serde_json::from_str(&fs::read_to_string(file)?)?);
        read().with_context(|| format!("cannot read the released interface {}", file.display()))
    }

    /// Writes one line for each name and item, so that `git diff` shows what a release adds.
    pub(crate) fn write(&self, file: &Path) -> Result<()> {
        fn lines(map: &BTreeMap<String, impl Serialize>) -> Result<String> {
            let line = |(key, value)| Ok(format!("{}:{}", json(key)?, json(value)?));
            Ok(format!("{{\n{}\n}}", map.iter().map(line).collect::<Result<Vec<_>>>()?.join(",\n")))
        }
        fn json(value: &impl Serialize) -> Result<String> {
            Ok(serde_json::to_string(value)?)
        }
        let text = format!(
            "{{\"release\":{},\"target\":{},\n\"features\":{},\n\"names\":{},\n\"items\":{}}}\n",
            json(&self.release)?,
            json(&self.target)?,
            lines(&self.features)?,
            lines(&self.names)?,
            lines(&self.items)?,
        );
        fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
    }
}
