//! The JSON of all published crates, with look-ups that cross from one crate to another.

use crate::features::Needs;
use rustdoc_types::{
    Attribute, Crate, Generics, Id, Impl, Item, ItemEnum, ItemKind, Span, Visibility,
};
use std::collections::BTreeMap;

/// A published library.
pub(crate) struct Published {
    pub(crate) name: String,
    /// The table `[features]` of its manifest.
    pub(crate) features: BTreeMap<String, Vec<String>>,
    pub(crate) json: Crate,
}

/// An item in the JSON of one crate. The same ID means another item in another crate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ref {
    pub(crate) krate: usize,
    pub(crate) id: Id,
}

impl Ref {
    /// Returns another item of the same JSON.
    pub(crate) fn with(self, id: Id) -> Ref {
        Ref { id, ..self }
    }
}

pub(crate) struct Crates {
    pub(crate) all: Vec<Published>,
    /// The items by the path of their definition, which is all that another crate knows of them.
    defined: BTreeMap<Vec<String>, Vec<(ItemKind, Ref)>>,
    /// The module that contains an item. Impls have none.
    parents: BTreeMap<Ref, Ref>,
    modules: Vec<Ref>,
    /// The impls that define an associated type of this name, each with this type.
    pub(crate) associated: BTreeMap<String, Vec<(Ref, Ref)>>,
}

impl Crates {
    pub(crate) fn new(all: Vec<Published>) -> Crates {
        let mut defined = BTreeMap::<_, Vec<_>>::new();
        let (mut parents, mut modules) = (BTreeMap::new(), Vec::new());
        let mut associated = BTreeMap::<_, Vec<_>>::new();
        for (krate, Published { json, .. }) in all.iter().enumerate() {
            for (&id, item) in json.index.iter().filter(|(_, item)| item.crate_id == 0) {
                let at = Ref { krate, id };
                if let Some(summary) = json.paths.get(&id) {
                    defined.entry(summary.path.clone()).or_default().push((summary.kind, at));
                }
                if let ItemEnum::Module(module) = &item.inner {
                    parents.extend(module.items.iter().map(|&child| (at.with(child), at)));
                    modules.push(at);
                }
                if let ItemEnum::Impl(block @ Impl { blanket_impl: None, .. }) = &item.inner {
                    for member in block.items.iter().filter_map(|id| json.index.get(id)) {
                        if let (ItemEnum::AssocType { .. }, Some(name)) =
                            (&member.inner, &member.name)
                        {
                            associated
                                .entry(name.clone())
                                .or_default()
                                .push((at, at.with(member.id)));
                        }
                    }
                }
            }
        }
        Crates { all, defined, parents, modules, associated }
    }

    pub(crate) fn item(&self, at: Ref) -> &Item {
        &self.all[at.krate].json.index[&at.id]
    }

    /// Returns the definition of an item, or `None` if no published crate has it.
    pub(crate) fn resolve(&self, at: Ref) -> Option<Ref> {
        let json = &self.all[at.krate].json;
        if json.index.get(&at.id).is_some_and(|item| item.crate_id == 0) {
            return Some(at);
        }
        let summary = json.paths.get(&at.id)?;
        let found = self.defined.get(&summary.path)?.iter().find(|(kind, _)| *kind == summary.kind);
        found.map(|&(_, at)| at)
    }

    /// Returns the path of the definition, which may lead through private modules.
    pub(crate) fn defined_at(&self, at: Ref) -> &[String] {
        self.all[at.krate].json.paths.get(&at.id).map_or(&[], |summary| &summary.path)
    }

    /// Returns the features that an item and the modules around it need.
    pub(crate) fn needs(&self, at: Ref) -> Needs {
        let item = self.item(at);
        let parent = match (&item.inner, &item.span) {
            (ItemEnum::Impl(_), Some(span)) => self.module_around(at.krate, span),
            _ => self.parents.get(&at).copied(),
        };
        Needs::of(item).and(&parent.map(|parent| self.needs(parent)).unwrap_or_default())
    }

    /// Finds only modules with their own file. The span of an inline module ends before its body.
    fn module_around(&self, krate: usize, inner: &Span) -> Option<Ref> {
        let around = self.modules.iter().filter(|at| at.krate == krate).filter_map(|&at| {
            let span = self.item(at).span.as_ref()?;
            let contains = span.begin <= inner.begin && inner.end <= span.end;
            (contains && span.filename == inner.filename).then_some((span.begin, at))
        });
        around.max().map(|(_, at)| at)
    }
}

pub(crate) fn is_public(item: &Item) -> bool {
    item.visibility == Visibility::Public
}

pub(crate) fn is_hidden(item: &Item) -> bool {
    item.attrs.iter().any(|attr| matches!(attr, Attribute::Other(text) if text == "#[doc(hidden)]"))
}

/// Returns the parameters of a type or trait.
pub(crate) fn generics(item: &Item) -> Option<&Generics> {
    match &item.inner {
        ItemEnum::Struct(inner) => Some(&inner.generics),
        ItemEnum::Enum(inner) => Some(&inner.generics),
        ItemEnum::Union(inner) => Some(&inner.generics),
        ItemEnum::Trait(inner) => Some(&inner.generics),
        ItemEnum::TypeAlias(inner) => Some(&inner.generics),
        _ => None,
    }
}
