//! Reduces the JSON of rustdoc to an [`Interface`].

use crate::crates::{Crates, Ref, generics, is_hidden, is_public};
use crate::features::{self, Features, Needs};
use crate::interface::{Contract, Interface, Item, Name, Parts, Usage};
use crate::macros;
use crate::names::{Names, Target, suffix};
use crate::render::{Elided, Renderer, foreign_name};
use anyhow::{Context as _, Result};
use rustdoc_types::{
    Attribute, GenericBound, Id, Impl, ItemEnum, StructKind, Trait, Type, VariantKind,
};
use std::collections::{BTreeMap, BTreeSet};

/// The auto traits that stable Rust can name.
const AUTO_TRAITS: [&str; 5] = ["RefUnwindSafe", "Send", "Sync", "Unpin", "UnwindSafe"];

pub(crate) fn interface(crates: &Crates) -> Result<Interface> {
    let names = Names::find(crates)?;
    let reached = names.keys.keys().copied().collect();
    let mut extractor = Extractor { crates, names: &names, items: BTreeMap::new(), reached };
    extractor.add_all();
    let key = |at| Renderer::new(crates, &names, at).key(at);
    let mut interface = Interface {
        release: String::new(),
        target: crates.all.first().context("no crate is published")?.json.target.triple.clone(),
        features: BTreeMap::new(),
        names: BTreeMap::new(),
        items: extractor.items.into_iter().map(|(at, item)| (key(at), item)).collect(),
    };
    for published in &crates.all {
        interface
            .features
            .insert(published.name.clone(), features::of_manifest(&published.features));
    }
    for (text, path) in &names.paths {
        let of = match path.target {
            Target::Own(at) => Some(key(at)).filter(|key| key != text),
            Target::Import(at) => {
                interface.items.insert(text.clone(), import(crates, at));
                None
            }
        };
        let name = Name { of, is_alias: path.is_alias, needs: path.needs.clone() };
        interface.names.insert(text.clone(), name);
    }
    Ok(interface)
}

fn import(crates: &Crates, at: Ref) -> Item {
    let mut own = Contract { place: place(crates.item(at)), ..Contract::default() };
    if let ItemEnum::Use(import) = &crates.item(at).inner {
        let source = import.id.map(|id| at.with(id));
        let name = match source.map(|source| (crates.resolve(source), crates.defined_at(source))) {
            Some((Some(_), [.., last])) => Some(last.clone()),
            Some((None, path)) => foreign_name(path),
            _ => None,
        };
        own.signature = format!("use {}", name.as_ref().unwrap_or(&import.source));
    }
    Item { own, ..Item::default() }
}

fn place(item: &rustdoc_types::Item) -> Option<String> {
    item.span.as_ref().map(|span| format!("{}:{}", span.filename.display(), span.begin.0))
}

/// A hidden member is only promised if it is a former name.
fn is_promised(item: &rustdoc_types::Item) -> bool {
    !is_hidden(item) || item.deprecation.is_some()
}

fn is_exhaustive(item: &rustdoc_types::Item) -> bool {
    !item.attrs.contains(&Attribute::NonExhaustive)
}

fn name(item: &rustdoc_types::Item) -> String {
    item.name.clone().unwrap_or_default() + suffix(item.inner.item_kind())
}

struct Extractor<'a> {
    crates: &'a Crates,
    names: &'a Names,
    items: BTreeMap<Ref, Item>,
    /// The items to add. A signature can bring in a type that has no public name.
    reached: Vec<Ref>,
}

impl<'a> Extractor<'a> {
    fn add_all(&mut self) {
        let mut impls = Vec::new();
        for (krate, published) in self.crates.all.iter().enumerate() {
            for (&id, item) in &published.json.index {
                // rustdoc copies each blanket impl to all types that it covers.
                if let ItemEnum::Impl(block) = &item.inner
                    && (item.crate_id == 0 && block.blanket_impl.is_none())
                    && !(block.is_negative || is_hidden(item))
                {
                    impls.push((Ref { krate, id }, block));
                }
            }
        }
        impls.sort_by_key(|(at, _)| *at);
        while !self.reached.is_empty() {
            while let Some(at) = self.reached.pop() {
                if !self.items.contains_key(&at) && is_public(self.crates.item(at)) {
                    let item = self.item(at);
                    self.items.insert(at, item);
                }
            }
            impls.retain(|&(at, block)| !self.add_impl(at, block));
        }
        for item in self.items.values_mut() {
            for member in item.members.values_mut().chain(item.impls.values_mut()) {
                if item.own.needs.implies(&member.needs, &Features::new()) {
                    member.needs = Needs::default();
                }
            }
        }
    }

    fn item(&mut self, at: Ref) -> Item {
        let source = self.crates.item(at);
        let mut renderer = Renderer::new(self.crates, self.names, at);
        let mut item = Item { own: self.contract(at, &renderer), ..Item::default() };
        item.own.needs = self.crates.needs(at);
        let Some(generics) = generics(source) else { return item };
        let parameters = renderer.parameters(generics);
        renderer.constrain(generics, &mut item.own);
        if !matches!(source.inner, ItemEnum::Trait(_)) {
            renderer.set_self(renderer.key(at) + &parameters);
        }
        item.own.signature = match &source.inner {
            ItemEnum::Struct(inner) => {
                let (fields, usage) = match &inner.kind {
                    StructKind::Unit => (Vec::new(), Some(Usage::UnitValue)),
                    StructKind::Tuple(fields) => (fields.clone(), Some(Usage::TupleConstructor)),
                    StructKind::Plain { fields, .. } => (present(fields), None),
                };
                item.own.exhaustive = self.fields(at, &fields, "", &renderer, &mut item);
                item.own.uses.extend(usage.filter(|_| item.own.exhaustive.is_some()));
                format!("struct{parameters}")
            }
            ItemEnum::Union(inner) => {
                self.fields(at, &present(&inner.fields), "", &renderer, &mut item);
                format!("union{parameters}")
            }
            ItemEnum::Enum(inner) => {
                let variants = inner.variants.iter();
                let names = variants.map(|&id| self.variant(at.with(id), &renderer, &mut item));
                let names = names.collect();
                item.own.exhaustive = is_exhaustive(source).then_some((Parts::Variants, names));
                format!("enum{parameters}")
            }
            ItemEnum::Trait(inner) => {
                self.trait_(at, inner, &mut renderer, &mut item);
                format!("{}trait{parameters}", if inner.is_unsafe { "unsafe " } else { "" })
            }
            ItemEnum::TypeAlias(alias) => {
                format!("type{parameters} = {}", renderer.type_(&alias.type_))
            }
            _ => unreachable!("only these items have parameters"),
        };
        // A literal, a pattern and an impl must name their type.
        if !self.names.keys.contains_key(&at) {
            item.own.exhaustive = None;
            item.own.uses.clear();
            item.members.values_mut().for_each(|member| member.exhaustive = None);
        }
        self.reached.append(&mut renderer.mentioned);
        item
    }

    /// Describes anything but a type or trait. `outer` knows the parameters around it.
    fn contract(&mut self, at: Ref, outer: &Renderer<'a>) -> Contract {
        let (item, mut renderer) = (self.crates.item(at), outer.clone());
        let mut contract =
            Contract { place: place(item), needs: Needs::of(item), ..Contract::default() };
        renderer.elided = Elided::Is("'static".to_owned());
        match &item.inner {
            ItemEnum::Function(function) => renderer.function(function, &mut contract),
            ItemEnum::StructField(type_) => contract.signature = renderer.type_(type_),
            ItemEnum::Constant { type_, .. } | ItemEnum::AssocConst { type_, .. } => {
                contract.signature = format!("const {}", renderer.type_(type_));
            }
            ItemEnum::Static(inner) => {
                let mutable = if inner.is_mutable { "mut " } else { "" };
                contract.signature = format!("static {mutable}{}", renderer.type_(&inner.type_));
            }
            ItemEnum::AssocType { generics, bounds, type_ } => {
                let parameters = renderer.parameters(generics);
                let value = type_.as_ref().map(|type_| format!(" = {}", renderer.type_(type_)));
                contract.signature = format!("type{parameters}{}", value.unwrap_or_default());
                renderer.constrain(generics, &mut contract);
                if !bounds.is_empty() {
                    contract
                        .offers
                        .insert(format!("Self::{}", name(item)), renderer.bounds(bounds));
                }
            }
            ItemEnum::Macro(source) => {
                contract.uses.extend(macros::patterns(source).into_iter().map(Usage::Rule));
            }
            ItemEnum::Module(_) => "mod".clone_into(&mut contract.signature),
            _ => {}
        }
        self.reached.append(&mut renderer.mentioned);
        contract
    }

    /// Adds the public fields of a struct or variant. Returns them if a literal can list them all.
    fn fields(
        &mut self,
        at: Ref,
        fields: &[Option<Id>],
        prefix: &str,
        renderer: &Renderer<'a>,
        item: &mut Item,
    ) -> Option<(Parts, BTreeSet<String>)> {
        let owner = self.crates.item(at);
        let mut names = BTreeSet::new();
        for &id in fields.iter().flatten() {
            let field = self.crates.item(at.with(id));
            if is_public(field) || matches!(owner.inner, ItemEnum::Variant(_)) {
                let contract = self.contract(at.with(id), renderer);
                item.members.insert(format!("{prefix}.{}", name(field)), contract);
                names.insert(name(field));
            }
        }
        (is_exhaustive(owner) && names.len() == fields.len()).then_some((Parts::Fields, names))
    }

    /// Adds a variant, and returns its name.
    fn variant(&mut self, at: Ref, renderer: &Renderer<'a>, item: &mut Item) -> String {
        let source = self.crates.item(at);
        let ItemEnum::Variant(variant) = &source.inner else { unreachable!("an enum lists these") };
        let (fields, usage) = match &variant.kind {
            VariantKind::Plain => (Vec::new(), Some(Usage::UnitValue)),
            VariantKind::Tuple(fields) => (fields.clone(), Some(Usage::TupleConstructor)),
            VariantKind::Struct { fields, .. } => (present(fields), None),
        };
        let (key, mut contract) = (format!("::{}", name(source)), self.contract(at, renderer));
        contract.exhaustive = self.fields(at, &fields, &key, renderer, item);
        contract.uses.extend(usage.filter(|_| is_exhaustive(source)));
        item.members.insert(key, contract);
        name(source)
    }

    fn trait_(&mut self, at: Ref, inner: &'a Trait, renderer: &mut Renderer<'a>, item: &mut Item) {
        let is_open = !self.is_sealed(at);
        let is_named = |bound: &&GenericBound| {
            self.own_trait(at, bound).is_none_or(|parent| self.names.keys.contains_key(&parent))
        };
        let mut parents = renderer.bounds(inner.bounds.iter().filter(is_named));
        parents.extend(item.own.requires.remove("Self").into_iter().flatten());
        if !parents.is_empty() {
            item.own.requires.extend(is_open.then(|| ("Self".to_owned(), parents.clone())));
            item.own.offers.insert("Self".to_owned(), parents);
        }
        item.own.uses.extend(inner.is_dyn_compatible.then_some(Usage::Dyn));
        let mut required = BTreeSet::new();
        for &id in &inner.items {
            let member = self.crates.item(at.with(id));
            let is_required = match &member.inner {
                ItemEnum::Function(function) => !function.has_body,
                ItemEnum::AssocConst { value, .. } => value.is_none(),
                _ => true,
            };
            required.extend(is_required.then(|| name(member)));
            if !(is_promised(member) || (is_required && is_open)) {
                continue;
            }
            let mut contract = self.contract(at.with(id), renderer);
            // An impl relies on what a caller must meet, and must meet what a caller relies on.
            if is_open {
                for (subject, bounds) in &contract.offers {
                    contract.requires.entry(subject.clone()).or_default().extend(bounds.clone());
                }
                contract.offers = contract.requires.clone();
            }
            item.members.insert(format!("::{}", name(member)), contract);
        }
        item.own.exhaustive = is_open.then_some((Parts::RequiredItems, required));
    }

    fn own_trait(&self, at: Ref, bound: &GenericBound) -> Option<Ref> {
        let GenericBound::TraitBound { trait_, .. } = bound else { return None };
        self.crates.resolve(at.with(trait_.id))
    }

    /// Returns whether no type of a program can get this trait.
    fn is_sealed(&self, at: Ref) -> bool {
        let ItemEnum::Trait(inner) = &self.crates.item(at).inner else { return false };
        let index = &self.crates.all[at.krate].json.index;
        let has_blanket =
            inner.implementations.iter().filter_map(|id| index.get(id)).any(|item| {
                matches!(&item.inner, ItemEnum::Impl(Impl { for_: Type::Generic(_), .. }))
            });
        let mut parents = inner.bounds.iter().filter_map(|bound| self.own_trait(at, bound));
        !(self.names.keys.contains_key(&at) || has_blanket) || parents.any(|p| self.is_sealed(p))
    }

    /// Adds an impl to the first item that it names. Returns `false` if it names an item that is
    /// not in the interface so far.
    fn add_impl(&mut self, at: Ref, block: &'a Impl) -> bool {
        let mut renderer = Renderer::new(self.crates, self.names, at);
        let type_ = renderer.type_(&block.for_);
        renderer.set_self(type_.clone());
        let trait_ = block.trait_.as_ref().map(|path| renderer.path(path));
        let Some(&owner) = renderer.mentioned.first() else { return true };
        if !renderer.mentioned.iter().all(|item| self.items.contains_key(item)) {
            return false;
        }
        let parameters = generics(self.crates.item(owner))
            .map(|generics| Renderer::new(self.crates, self.names, owner).parameters(generics));
        let is_general = type_ == renderer.key(owner) + &parameters.unwrap_or_default();
        let condition = if is_general { String::new() } else { format!(" for {type_}") };
        let needs = if at.krate == owner.krate { self.crates.needs(at) } else { Needs::default() };
        let members = block.items.iter().map(|&id| (at.with(id), self.crates.item(at.with(id))));

        let Some(trait_) = trait_ else {
            for (at, member) in members.filter(|(_, m)| is_public(m) && is_promised(m)) {
                let mut outer = renderer.clone();
                let mut bounds = Contract::default();
                outer.constrain(&block.generics, &mut bounds);
                let mut contract = self.contract(at, &outer);
                for (side, more) in [
                    (&mut contract.requires, bounds.requires),
                    (&mut contract.offers, bounds.offers),
                ] {
                    for (subject, bounds) in more {
                        side.entry(subject).or_default().extend(bounds);
                    }
                }
                contract.needs = contract.needs.and(&needs);
                let members = &mut self.items.entry(owner).or_default().members;
                members.insert(format!("::{}{condition}", name(member)), contract);
            }
            return true;
        };
        // No program can call `Drop::drop`.
        if trait_ == "std::ops::Drop" || (block.is_synthetic && !AUTO_TRAITS.contains(&&*trait_)) {
            return true;
        }
        let mut contract =
            Contract { place: place(self.crates.item(at)), needs, ..Contract::default() };
        renderer.constrain(&block.generics, &mut contract);
        let key = trait_ + &condition;
        let mut entries = vec![(key.clone(), contract)];
        for (at, member) in members.filter(|(_, m)| matches!(m.inner, ItemEnum::AssocType { .. })) {
            entries.push((format!("{key}, type {}", name(member)), self.contract(at, &renderer)));
        }
        self.items.entry(owner).or_default().impls.extend(entries);
        true
    }
}

fn present(fields: &[Id]) -> Vec<Option<Id>> {
    fields.iter().copied().map(Some).collect()
}
