//! The cargo features that an item needs. They come from its `cfg` attributes, so one run of
//! rustdoc with all features also shows what a program gets with fewer.

use rustdoc_types::{Attribute, Item};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The features of a crate, each with the other features that it turns on, directly or not.
pub(crate) type Features = BTreeMap<String, BTreeSet<String>>;

/// Follows the table `[features]` of a manifest.
pub(crate) fn of_manifest(table: &BTreeMap<String, Vec<String>>) -> Features {
    let enabled_by = |feature| {
        let (mut enabled, mut open) = (BTreeSet::new(), vec![feature]);
        while let Some(feature) = open.pop() {
            let own = table[feature].iter().filter(|other| table.contains_key(*other));
            open.extend(own.filter(|other| enabled.insert((*other).clone())));
        }
        enabled
    };
    table.keys().map(|feature| (feature.clone(), enabled_by(feature))).collect()
}

/// Sets of features. Each of them is enough for an item to exist.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Needs(BTreeSet<BTreeSet<String>>);

impl Default for Needs {
    fn default() -> Needs {
        Needs([BTreeSet::new()].into())
    }
}

impl Needs {
    /// Reads the attributes of the item itself.
    pub(crate) fn of(item: &Item) -> Needs {
        let conditions = item.attrs.iter().filter_map(|attribute| match attribute {
            Attribute::Other(text) => text.strip_prefix("#[attr = CfgTrace(["),
            _ => None,
        });
        conditions.fold(Needs::default(), |all, mut text| all.and(&list(&mut text, Needs::and)))
    }

    pub(crate) fn and(&self, other: &Needs) -> Needs {
        Needs(self.0.iter().flat_map(|a| other.0.iter().map(move |b| a | b)).collect())
    }

    fn or(&self, other: &Needs) -> Needs {
        Needs(&self.0 | &other.0)
    }

    /// Returns whether each set of features that meets these needs also meets `other`.
    pub(crate) fn implies(&self, other: &Needs, features: &Features) -> bool {
        self.0.iter().all(|chosen| {
            let implied = chosen.iter().filter_map(|feature| features.get(feature)).flatten();
            let enabled: BTreeSet<String> = chosen.iter().chain(implied).cloned().collect();
            other.0.iter().any(|needed| needed.is_subset(&enabled))
        })
    }
}

impl fmt::Display for Needs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = |set: &BTreeSet<String>| Vec::from_iter(set.clone()).join("` and `");
        write!(f, "`{}`", self.0.iter().map(all).collect::<Vec<_>>().join("`, or `"))
    }
}

/// Reads conditions up to the `]` that ends their list. rustdoc has no data for them, only the
/// `Debug` text of the compiler: `Any([NameValue { name: "feature", value: Some("tls"), .. }], ..)`.
///
/// Conditions on other things than features count as true, and so do negations: the item is in the
/// JSON, so they held with all features on.
fn list(text: &mut &str, join: fn(&Needs, &Needs) -> Needs) -> Needs {
    let (mut joined, mut is_negated) = (None, false);
    loop {
        let tokens = ["]", "Not(", "Any([", "All([", "NameValue {"];
        let next = tokens.iter().filter_map(|token| Some((text.find(token)?, *token))).min();
        let Some((at, token)) = next else { return joined.unwrap_or_default() };
        *text = &text[at + token.len()..];
        let mut needs = match token {
            "]" => return joined.unwrap_or_default(),
            "Not(" => {
                is_negated = true;
                continue;
            }
            "Any([" => list(text, Needs::or),
            "All([" => list(text, Needs::and),
            _ => {
                let value = text.strip_prefix(" name: \"feature\", value: Some(\"");
                let feature = value.and_then(|value| value.split('"').next());
                Needs([feature.map(str::to_owned).into_iter().collect()].into())
            }
        };
        if std::mem::take(&mut is_negated) {
            needs = Needs::default();
        }
        joined = Some(joined.map_or(needs.clone(), |joined| join(&joined, &needs)));
    }
}
