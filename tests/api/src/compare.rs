//! Finds the differences between two interfaces that can break a program.

use crate::features::{Features, Needs};
use crate::interface::{Bounds, Contract, Interface, Item, Parts, Usage};
use crate::names::crate_of;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Traits of the standard library, each with one that it includes.
const SUPERTRAITS: [(&str, &str); 12] = [
    ("Copy", "Clone"),
    ("Clone", "Sized"),
    ("Default", "Sized"),
    ("Eq", "PartialEq"),
    ("Ord", "Eq"),
    ("Ord", "PartialOrd"),
    ("PartialOrd", "PartialEq"),
    ("Fn", "FnMut"),
    ("FnMut", "FnOnce"),
    ("std::error::Error", "Debug"),
    ("std::error::Error", "Display"),
    ("std::io::BufRead", "std::io::Read"),
];

const REMOVED: &str = "was removed, or hidden without `#[deprecated]`";

/// A change that is not allowed.
pub(crate) struct Finding {
    subject: String,
    what: String,
    /// The file and line in the current source.
    pub(crate) place: Option<String>,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.subject, self.what)
    }
}

pub(crate) fn findings(old: &Interface, new: &Interface) -> Vec<Finding> {
    let mut comparison = Comparison { old, new, moved: moved(old, new), findings: Vec::new() };
    comparison.features();
    comparison.names();
    for (was, now) in comparison.moved.clone() {
        comparison.item(was, was, now);
    }
    comparison.new_types();
    comparison.findings
}

/// Returns the current key of each old item that still exists.
fn moved<'a>(old: &'a Interface, new: &'a Interface) -> BTreeMap<&'a str, &'a str> {
    let mut moved = BTreeMap::new();
    for path in old.names.keys() {
        if let (Some(was), Some(now)) = (old.key(path), new.key(path))
            && (was == path || !moved.contains_key(was))
        {
            moved.insert(was, now);
        }
    }
    // An item without a public name is recognised by the end of its path.
    let taken: BTreeSet<&str> = moved.values().copied().collect();
    for was in old.items.keys().filter(|key| !old.names.contains_key(*key)) {
        let is_similar = |now: &&String| now.rsplit("::").next() == was.rsplit("::").next();
        let similar = new.items.keys().filter(is_similar).filter(|now| !taken.contains(&***now));
        let best = similar.min_by_key(|now| (*now != was, new.names.contains_key(*now)));
        moved.extend(best.map(|now| (&**was, &**now)));
    }
    moved
}

struct Comparison<'a> {
    old: &'a Interface,
    new: &'a Interface,
    moved: BTreeMap<&'a str, &'a str>,
    findings: Vec<Finding>,
}

impl Comparison<'_> {
    fn report(&mut self, subject: &str, what: impl Into<String>, at: Option<&Contract>) {
        let place = at.and_then(|contract| contract.place.clone());
        self.findings.push(Finding { subject: subject.to_owned(), what: what.into(), place });
    }

    /// Replaces the keys in a text of the old interface by the current ones.
    fn translate(&self, text: &str) -> String {
        let is_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
        let mut translated = String::new();
        for piece in text.split_inclusive(|c| !is_path(c)) {
            // The name of an associated type may follow the key.
            let whole = piece.trim_end_matches(|c| !is_path(c) || c == ':').len();
            let mut ends = [whole].into_iter().chain(piece.rmatch_indices("::").map(|(at, _)| at));
            let is_type = |key: &&str| self.old.items.get(*key).is_some_and(|i| !is_module(i));
            let key = ends.find_map(|end| Some(&piece[..end]).filter(is_type)).unwrap_or_default();
            translated += self.moved.get(key).unwrap_or(&key);
            translated += &piece[key.len()..];
        }
        translated
    }

    fn features(&mut self) {
        for (krate, features) in &self.old.features {
            let Some(current) = self.new.features.get(krate) else { continue };
            for (feature, enabled) in features {
                let subject = format!("{krate}, feature `{feature}`");
                let Some(now) = current.get(feature) else {
                    self.report(&subject, "was removed", None);
                    continue;
                };
                for lost in enabled.difference(now) {
                    self.report(&subject, format!("no longer turns on `{lost}`"), None);
                }
            }
        }
    }

    fn names(&mut self) {
        let (old, new) = (self.old, self.new);
        for (path, was) in &old.names {
            let parent = path.rsplit_once("::").map(|(parent, _)| parent);
            let (Some(old_key), Some(new_key)) = (old.key(path), new.key(path)) else {
                // One finding is enough for a whole module.
                if parent.is_none_or(|p| new.names.contains_key(p) || !old.names.contains_key(p)) {
                    self.report(path, REMOVED, None);
                }
                continue;
            };
            let (now, item, at) = (&new.names[path], &old.items[old_key], &new.items[new_key].own);
            self.needs(path, &was.needs, &now.needs, at);
            let has_variants = item.own.signature.starts_with("enum");
            let is_value =
                [Usage::TupleConstructor, Usage::UnitValue].map(|u| item.own.uses.contains(&u));
            if now.is_alias && !was.is_alias && (has_variants || is_value.contains(&true)) {
                let what = "is now a type alias, which is no constructor and has no variants for \
                    `use`: expected `pub use`";
                self.report(path, what, at.into());
            }
            let usual = self.moved[old_key];
            if usual != new_key && item.impls.is_empty() && item.members.is_empty() {
                self.item(path, old_key, new_key);
            } else if usual != new_key {
                self.report(path, format!("is no longer the same as `{usual}`"), at.into());
            }
        }
    }

    fn needs(&mut self, subject: &str, was: &Needs, now: &Needs, at: &Contract) {
        let none = Features::new();
        if !was.implies(now, self.new.features.get(crate_of(subject)).unwrap_or(&none)) {
            self.report(subject, format!("now needs the feature {now}"), at.into());
        }
    }

    fn item(&mut self, subject: &str, old_key: &str, new_key: &str) {
        let (old, new) = (&self.old.items[old_key], &self.new.items[new_key]);
        self.contract(subject, &old.own, &new.own);
        // The members of another kind of item would only repeat this finding.
        if self.translate(&old.own.signature) != new.own.signature {
            return;
        }
        let members = old.members.iter().map(|member| (member, false));
        for ((key, was), is_impl) in members.chain(old.impls.iter().map(|block| (block, true))) {
            let (subject, current, lost) = if is_impl {
                (format!("{subject}, impl {key}"), &new.impls, "was lost")
            } else {
                (format!("{subject}{key}"), &new.members, REMOVED)
            };
            let Some(now) = current.get(&self.translate(key)) else {
                self.report(&subject, lost, Some(&new.own));
                continue;
            };
            self.contract(&subject, was, now);
            // The features of two crates have nothing to do with each other.
            if crate_of(old_key) == crate_of(new_key) {
                self.needs(&subject, &was.needs.and(&old.own.needs), &now.needs, now);
            }
        }
    }

    fn contract(&mut self, subject: &str, was: &Contract, now: &Contract) {
        let signature = self.translate(&was.signature);
        if signature != now.signature {
            // With other parameters, the names in the bounds mean something else.
            let what = format!("changed from `{signature}` to `{}`", now.signature);
            return self.report(subject, what, now.into());
        }
        let mut changes = Vec::new();
        for bound in self.unmet(&now.requires, &self.translate_bounds(&was.requires)) {
            changes.push(format!("has the new bound `{bound}`"));
        }
        for bound in self.unmet(&self.translate_bounds(&was.offers), &now.offers) {
            changes.push(format!("no longer has the bound `{bound}`"));
        }
        match (&was.exhaustive, &now.exhaustive) {
            (None, _) => {}
            (Some((Parts::RequiredItems, _)), None) => changes.push("is now sealed".to_owned()),
            (Some(_), None) => {
                changes.push("is now `#[non_exhaustive]`, or has a private field".to_owned());
            }
            (Some((_, before)), Some((parts, after))) => {
                changes.extend(after.difference(before).map(|name| match parts {
                    Parts::Fields => format!("is exhaustive, and has the new field `{name}`"),
                    Parts::Variants => format!("is exhaustive, and has the new variant `{name}`"),
                    Parts::RequiredItems => format!("has the new required item `{name}`"),
                }));
            }
        }
        for usage in &was.uses {
            let usage = match usage {
                Usage::Default(text) => Usage::Default(self.translate(text)),
                other => other.clone(),
            };
            changes.extend((!now.uses.contains(&usage)).then(|| match usage {
                Usage::Const => "is no longer `const`".to_owned(),
                Usage::Dyn => "can no longer be used with `dyn`".to_owned(),
                Usage::TupleConstructor => "has lost its tuple constructor".to_owned(),
                Usage::UnitValue => "is no longer a unit value".to_owned(),
                Usage::Turbofish(text) => format!("no longer takes the generic arguments `{text}`"),
                Usage::Default(text) => format!("no longer has the default `{text}`"),
                Usage::Rule(text) => format!("no longer has the rule `({text})`"),
            }));
        }
        for what in changes {
            self.report(subject, what, now.into());
        }
    }

    fn translate_bounds(&self, bounds: &Bounds) -> Bounds {
        let all = |set: &BTreeSet<String>| set.iter().map(|text| self.translate(text)).collect();
        bounds.iter().map(|(subject, set)| (self.translate(subject), all(set))).collect()
    }

    /// Returns the bounds of `wanted` that do not follow from `given`.
    fn unmet(&self, wanted: &Bounds, given: &Bounds) -> Vec<String> {
        let mut unmet = Vec::new();
        for (subject, bounds) in wanted {
            let mut open: Vec<String> = given.get(subject).into_iter().flatten().cloned().collect();
            let mut met = BTreeSet::new();
            while let Some(bound) = open.pop() {
                if met.insert(bound.clone()) {
                    open.extend(self.supertraits(&bound));
                }
            }
            unmet.extend(bounds.difference(&met).map(|bound| format!("{subject}: {bound}")));
        }
        unmet
    }

    fn supertraits(&self, bound: &str) -> Vec<String> {
        let (name, call) = bound.split_at(bound.find('(').unwrap_or(bound.len()));
        let known = SUPERTRAITS.iter().filter(|(child, _)| *child == name);
        let own = self.new.items.get(bound).and_then(|item| item.own.offers.get("Self"));
        let known = known.map(|(_, parent)| format!("{parent}{call}"));
        known.chain(own.into_iter().flatten().cloned()).collect()
    }

    /// A new type must be able to grow after its release.
    fn new_types(&mut self) {
        let (old, new) = (self.old, self.new);
        let released: BTreeSet<&str> = old.names.keys().filter_map(|path| new.key(path)).collect();
        for (key, item) in new.items.iter().filter(|(key, _)| !released.contains(&***key)) {
            if let Some((Parts::Fields | Parts::Variants, _)) = item.own.exhaustive {
                self.report(key, "is new, so it must be `#[non_exhaustive]`", Some(&item.own));
            }
        }
    }
}

fn is_module(item: &Item) -> bool {
    item.own.signature == "mod"
}
