//! Writes types and bounds as text that is equal if they mean the same.
//!
//! Aliases, `Self` and known associated types are replaced by their types. Parameters are called
//! `T1`, `T2` and `'a`, `'b` in the order of their first use, and elided lifetimes are written out.
//! An `impl Trait` is a parameter among the arguments, and `R1`, `R2` in a result.

use crate::crates::{Crates, Ref};
use crate::interface::{Contract, Usage};
use crate::names::Names;
use rustdoc_types::{
    AssocItemConstraintKind, Function, GenericArg, GenericArgs, GenericBound, GenericParamDefKind,
    Generics, ItemEnum, Path, PreciseCapturingArg, Term, TraitBoundModifier, Type, TypeAlias,
    WherePredicate,
};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;

/// The items of the standard library that are written without their module.
const PRELUDE: &str = "AsMut AsRef Box Clone Copy Debug Default Display Eq Fn FnMut FnOnce From \
    Future Hash Into IntoIterator Iterator Option Ord PartialEq PartialOrd RefUnwindSafe Send Sized \
    String Sync Unpin UnwindSafe Vec";

/// What an elided lifetime means.
#[derive(Clone)]
pub(crate) enum Elided {
    /// A new parameter, as in arguments.
    Fresh,
    /// This lifetime, as in results and constants.
    Is(String),
    /// It belongs to a function type such as `Fn(&T)`.
    Inner,
}

/// Writes the types of one declaration.
#[derive(Clone)]
pub(crate) struct Renderer<'a> {
    crates: &'a Crates,
    names: &'a Names,
    /// An item of the JSON to which the IDs belong.
    at: Ref,
    /// The text for each parameter of the source.
    scope: BTreeMap<String, String>,
    types: usize,
    lifetimes: usize,
    results: usize,
    pub(crate) elided: Elided,
    /// The first lifetime among the arguments, which an elided lifetime of the result stands for.
    first_lifetime: Option<String>,
    in_result: bool,
    /// Each `impl Trait` whose bounds are not written yet.
    anonymous: Vec<(String, &'a [GenericBound])>,
    /// The items of published crates in the text so far.
    pub(crate) mentioned: Vec<Ref>,
}

impl<'a> Renderer<'a> {
    pub(crate) fn new(crates: &'a Crates, names: &'a Names, at: Ref) -> Renderer<'a> {
        Renderer {
            crates,
            names,
            at,
            scope: BTreeMap::new(),
            types: 0,
            lifetimes: 0,
            results: 0,
            elided: Elided::Fresh,
            first_lifetime: None,
            in_result: false,
            anonymous: Vec::new(),
            mentioned: Vec::new(),
        }
    }

    pub(crate) fn set_self(&mut self, text: String) {
        self.scope.insert("Self".to_owned(), text);
    }

    /// Returns the key of an item of a published crate.
    pub(crate) fn key(&self, at: Ref) -> String {
        self.names.keys.get(&at).cloned().unwrap_or_else(|| self.crates.defined_at(at).join("::"))
    }

    /// Names the parameters of a type or trait in the order of their declaration.
    pub(crate) fn parameters(&mut self, generics: &Generics) -> String {
        angled(&generics.params.iter().map(|p| self.parameter(&p.name)).collect::<Vec<_>>())
    }

    fn parameter(&mut self, name: &str) -> String {
        if let Some(text) = self.scope.get(name) {
            return text.clone();
        }
        let text = match name {
            "Self" | "'static" => return name.to_owned(),
            _ if name.starts_with('\'') => self.fresh_lifetime(),
            _ => self.fresh_type(),
        };
        self.scope.insert(name.to_owned(), text.clone());
        text
    }

    fn fresh_type(&mut self) -> String {
        self.types += 1;
        format!("T{}", self.types)
    }

    fn fresh_lifetime(&mut self) -> String {
        self.lifetimes += 1;
        let letter = ('a'..='z').nth(self.lifetimes - 1);
        letter.map_or_else(|| format!("'a{}", self.lifetimes), |letter| format!("'{letter}"))
    }

    fn lifetime(&mut self, name: Option<&str>) -> String {
        let text = match (name.filter(|name| *name != "'_"), &self.elided) {
            (Some(name), _) => self.parameter(name),
            (None, Elided::Fresh) => self.fresh_lifetime(),
            (None, Elided::Is(text)) => text.clone(),
            (None, Elided::Inner) => "'_".to_owned(),
        };
        if matches!(self.elided, Elided::Fresh) {
            self.first_lifetime.get_or_insert_with(|| text.clone());
        }
        text
    }

    pub(crate) fn type_(&mut self, type_: &'a Type) -> String {
        match type_ {
            Type::ResolvedPath(path) => self.path(path),
            Type::Generic(name) => self.parameter(name),
            Type::Primitive(name) => name.clone(),
            Type::Infer => "_".to_owned(),
            Type::Tuple(types) if types.len() == 1 => format!("({},)", self.type_(&types[0])),
            Type::Tuple(types) => format!("({})", self.list(types.iter())),
            Type::Slice(element) => format!("[{}]", self.type_(element)),
            Type::Array { type_, len } => format!("[{}; {}]", self.type_(type_), self.value(len)),
            Type::Pat { type_, .. } => self.type_(type_),
            Type::RawPointer { is_mutable, type_ } => {
                format!("*{} {}", if *is_mutable { "mut" } else { "const" }, self.type_(type_))
            }
            Type::BorrowedRef { lifetime, is_mutable, type_ } => {
                let lifetime = self.lifetime(lifetime.as_deref());
                // Only behind a reference, `'static` is not the default of a trait object.
                let is_static = matches!(&**type_, Type::DynTrait(object)
                    if object.lifetime.as_deref() == Some("'static"));
                let bound = if is_static { " + 'static" } else { "" };
                let mutable = if *is_mutable { "mut " } else { "" };
                format!("&{lifetime} {mutable}{}{bound}", self.type_(type_))
            }
            Type::DynTrait(object) => {
                let mut bounds: Vec<_> =
                    object.traits.iter().map(|t| self.path(&t.trait_)).collect();
                bounds.sort_by_key(|bound| (!bound.contains("::"), bound.clone()));
                let lifetime = object.lifetime.as_deref().filter(|name| *name != "'static");
                bounds.extend(lifetime.map(|name| self.lifetime(Some(name))));
                format!("dyn {}", bounds.join(" + "))
            }
            Type::FunctionPointer(pointer) => {
                let inputs = pointer.sig.inputs.iter().map(|(_, type_)| type_);
                let qualifier = if pointer.header.is_unsafe { "unsafe " } else { "" };
                format!("{qualifier}fn{}", self.call(inputs, pointer.sig.output.as_ref()))
            }
            Type::ImplTrait(bounds) => {
                let name = if self.in_result { self.fresh_result() } else { self.fresh_type() };
                self.anonymous.push((name.clone(), bounds));
                name
            }
            Type::QualifiedPath { name, args, self_type, trait_ } => {
                let before = self.mentioned.len();
                let owner = self.type_(self_type);
                let trait_ = trait_.as_ref().filter(|_| args.is_none() && !has_parameter(&owner));
                if let Some((text, used)) = trait_.and_then(|t| self.project(&owner, t, name)) {
                    self.mentioned.splice(before.., used);
                    return text;
                }
                // The source may leave out the trait, so the text always does.
                format!("{owner}::{name}{}", self.arguments(args.as_deref()))
            }
        }
    }

    /// Looks up `<owner as trait_>::name` in the impls for this very type, and then in those for
    /// all types. Also returns the items that the text mentions.
    fn project(&self, owner: &str, trait_: &Path, name: &str) -> Option<(String, Vec<Ref>)> {
        let (crates, mut found) = (self.crates, [Vec::new(), Vec::new()]);
        let wanted = crates.defined_at(self.at.with(trait_.id));
        for &(at, member) in crates.associated.get(name)? {
            let mut inner = Renderer::new(crates, self.names, at);
            if let ItemEnum::Impl(block) = &crates.item(at).inner
                && let ItemEnum::AssocType { type_: Some(value), .. } = &crates.item(member).inner
                && crates.defined_at(at.with(block.trait_.as_ref()?.id)) == wanted
            {
                inner.set_self(owner.to_owned());
                if let Type::Generic(parameter) = &block.for_ {
                    inner.scope.insert(parameter.clone(), owner.to_owned());
                    found[1].push((inner, value));
                } else if matches!(block.for_, Type::ResolvedPath(_))
                    && inner.type_(&block.for_) == owner
                {
                    found[0].push((inner, value));
                }
            }
        }
        let mut best = found.into_iter().find(|all| !all.is_empty())?;
        let (mut inner, value) = best.pop().filter(|_| best.is_empty())?;
        inner.mentioned.clear();
        Some((inner.type_(value), inner.mentioned))
    }

    fn fresh_result(&mut self) -> String {
        self.results += 1;
        format!("R{}", self.results)
    }

    /// Writes a constant in a type. It is either a parameter or a value.
    fn value(&mut self, text: &str) -> String {
        let is_parameter = text.starts_with(char::is_uppercase) && !text.contains([':', ' ']);
        if is_parameter { self.parameter(text) } else { text.to_owned() }
    }

    fn list(&mut self, types: impl Iterator<Item = &'a Type>) -> String {
        types.map(|type_| self.type_(type_)).collect::<Vec<_>>().join(", ")
    }

    fn call(&mut self, inputs: impl Iterator<Item = &'a Type>, output: Option<&'a Type>) -> String {
        let outer = mem::replace(&mut self.elided, Elided::Inner);
        let inputs = self.list(inputs);
        let output = output.map(|type_| self.type_(type_));
        self.elided = outer;
        format!("({inputs}){}", arrow(output))
    }

    pub(crate) fn path(&mut self, path: &'a Path) -> String {
        let (at, arguments) = (self.at.with(path.id), path.args.as_deref());
        let Some(own) = self.crates.resolve(at) else {
            let name = foreign_name(self.crates.defined_at(at)).unwrap_or(path.path.clone());
            // The JSON does not say what the aliases of other projects stand for.
            return match &*name {
                "std::fmt::Result" => "Result<(), std::fmt::Error>".to_owned(),
                "std::io::Result" => {
                    format!("Result<{}, std::io::Error>", self.positional(arguments).concat())
                }
                _ => name + &self.arguments(arguments),
            };
        };
        if let ItemEnum::TypeAlias(alias) = &self.crates.item(own).inner {
            return self.expand(own, alias, arguments);
        }
        self.mentioned.push(own);
        self.key(own) + &self.arguments(arguments)
    }

    fn expand(&mut self, at: Ref, alias: &'a TypeAlias, args: Option<&'a GenericArgs>) -> String {
        let mut given = self.positional(args).into_iter();
        let outer = (mem::replace(&mut self.at, at), mem::take(&mut self.scope));
        for parameter in &alias.generics.params {
            let text = given.next().unwrap_or_else(|| match &parameter.kind {
                GenericParamDefKind::Type { default: Some(type_), .. } => self.type_(type_),
                GenericParamDefKind::Const { default: Some(value), .. } => value.clone(),
                _ => "_".to_owned(),
            });
            self.scope.insert(parameter.name.clone(), text);
        }
        let text = self.type_(&alias.type_);
        (self.at, self.scope) = outer;
        text
    }

    fn positional(&mut self, arguments: Option<&'a GenericArgs>) -> Vec<String> {
        let Some(GenericArgs::AngleBracketed { args, .. }) = arguments else { return Vec::new() };
        let text = |argument: &'a GenericArg| match argument {
            GenericArg::Lifetime(name) => self.lifetime(Some(name)),
            GenericArg::Type(type_) => self.type_(type_),
            GenericArg::Const(constant) => self.value(&constant.expr),
            GenericArg::Infer => "_".to_owned(),
        };
        args.iter().map(text).collect()
    }

    fn arguments(&mut self, arguments: Option<&'a GenericArgs>) -> String {
        match arguments {
            None => String::new(),
            Some(GenericArgs::ReturnTypeNotation) => "(..)".to_owned(),
            Some(GenericArgs::Parenthesized { inputs, output }) => {
                self.call(inputs.iter(), output.as_ref())
            }
            Some(GenericArgs::AngleBracketed { constraints, .. }) => {
                let mut texts = self.positional(arguments);
                let mut constraints: Vec<_> = constraints.iter().collect();
                constraints.sort_by_key(|constraint| &constraint.name);
                for constraint in constraints {
                    let name =
                        constraint.name.clone() + &self.arguments(constraint.args.as_deref());
                    texts.push(match &constraint.binding {
                        AssocItemConstraintKind::Equality(term) => {
                            format!("{name} = {}", self.term(term))
                        }
                        AssocItemConstraintKind::Constraint(bounds) => {
                            format!("{name}: {}", Vec::from_iter(self.bounds(bounds)).join(" + "))
                        }
                    });
                }
                angled(&texts)
            }
        }
    }

    fn term(&mut self, term: &'a Term) -> String {
        match term {
            Term::Type(type_) => self.type_(type_),
            Term::Constant(constant) => self.value(&constant.expr),
        }
    }

    pub(crate) fn bounds(
        &mut self,
        bounds: impl IntoIterator<Item = &'a GenericBound>,
    ) -> BTreeSet<String> {
        let text = |bound: &'a GenericBound| match bound {
            GenericBound::TraitBound { modifier: TraitBoundModifier::Maybe, .. } => "?Sized".into(),
            GenericBound::TraitBound { trait_, .. } => self.path(trait_),
            GenericBound::Outlives(name) => self.lifetime(Some(name)),
            GenericBound::Use(captured) => {
                let names = captured.iter().map(|argument| {
                    let (PreciseCapturingArg::Lifetime(name) | PreciseCapturingArg::Param(name)) =
                        argument;
                    if name == "'_" { self.lifetime(None) } else { self.parameter(name) }
                });
                format!("use<{}>", names.collect::<Vec<_>>().join(", "))
            }
        };
        bounds.into_iter().map(text).collect()
    }

    /// Adds the bounds of parameters to a contract, wherever the source has written them.
    pub(crate) fn constrain(&mut self, generics: &'a Generics, contract: &mut Contract) {
        self.elided = Elided::Inner;
        for parameter in &generics.params {
            if matches!(parameter.kind, GenericParamDefKind::Type { is_synthetic: true, .. }) {
                continue;
            }
            let (bounds, default) = match &parameter.kind {
                GenericParamDefKind::Lifetime { outlives } if outlives.is_empty() => continue,
                GenericParamDefKind::Lifetime { outlives } => (self.outlived(outlives), None),
                GenericParamDefKind::Type { bounds, default, .. } => {
                    (self.bounds(bounds), default.as_ref().map(|type_| self.type_(type_)))
                }
                GenericParamDefKind::Const { type_, default } => {
                    ([format!("const {}", self.type_(type_))].into(), default.clone())
                }
            };
            let name = self.parameter(&parameter.name);
            contract.uses.extend(default.map(|text| Usage::Default(format!("{name} = {text}"))));
            require(contract, &name, bounds);
        }
        for predicate in &generics.where_predicates {
            let (subject, bounds) = match predicate {
                WherePredicate::BoundPredicate { type_, bounds, .. } => {
                    (self.type_(type_), self.bounds(bounds))
                }
                WherePredicate::LifetimePredicate { lifetime, outlives } => {
                    (self.parameter(lifetime), self.outlived(outlives))
                }
                WherePredicate::EqPredicate { lhs, rhs } => {
                    (self.type_(lhs), [format!("= {}", self.term(rhs))].into())
                }
            };
            require(contract, &subject, bounds);
        }
    }

    fn outlived(&mut self, lifetimes: &[String]) -> BTreeSet<String> {
        lifetimes.iter().map(|name| self.parameter(name)).collect()
    }

    pub(crate) fn function(&mut self, function: &'a Function, contract: &mut Contract) {
        let outer_types = self.types;
        (self.elided, self.first_lifetime) = (Elided::Fresh, None);
        let mut inputs = Vec::new();
        for (name, type_) in &function.sig.inputs {
            if name == "self" {
                let own = self.scope.remove("Self");
                inputs.push(format!("self: {}", self.type_(type_)));
                self.scope.extend(own.map(|text| ("Self".to_owned(), text)));
            } else {
                inputs.push(self.type_(type_));
            }
        }
        let mut arguments = mem::take(&mut self.anonymous);

        self.elided = self.first_lifetime.take().map_or(Elided::Inner, Elided::Is);
        self.in_result = true;
        let future = function.header.is_async.then(|| self.fresh_result());
        let mut output = function.sig.output.as_ref().map(|type_| self.type_(type_));
        if let Some(future) = future {
            let value = output.replace(future.clone()).unwrap_or("()".to_owned());
            contract.offers.insert(future, [format!("Future<Output = {value}>")].into());
        }
        while let Some((name, bounds)) = self.anonymous.pop() {
            // Since the edition 2024, a result captures all lifetimes, also without such a bound.
            let is_capture =
                |b: &&_| matches!(b, GenericBound::Outlives(name) if name != "'static");
            contract.offers.insert(name, self.bounds(bounds.iter().filter(|b| !is_capture(b))));
        }

        (self.elided, self.in_result) = (Elided::Inner, false);
        while let Some((name, bounds)) = arguments.pop() {
            require(contract, &name, self.bounds(bounds));
            arguments.append(&mut self.anonymous);
        }
        let explicit = function.generics.params.iter().filter(|parameter| match parameter.kind {
            GenericParamDefKind::Lifetime { .. } => false,
            GenericParamDefKind::Type { is_synthetic, .. } => !is_synthetic,
            GenericParamDefKind::Const { .. } => true,
        });
        let explicit: Vec<String> = explicit.map(|p| self.parameter(&p.name)).collect();
        self.constrain(&function.generics, contract);
        contract.uses.extend((!explicit.is_empty()).then(|| Usage::Turbofish(angled(&explicit))));
        contract.uses.extend(function.header.is_const.then_some(Usage::Const));

        let all: Vec<String> = (outer_types + 1..=self.types).map(|n| format!("T{n}")).collect();
        let qualifier = if function.header.is_unsafe { "unsafe " } else { "" };
        contract.signature =
            format!("{qualifier}fn{}({}){}", angled(&all), inputs.join(", "), arrow(output));
    }
}

fn require(contract: &mut Contract, subject: &str, bounds: BTreeSet<String>) {
    // The compiler has proved each bound without a parameter, such as those that serde derives.
    let is_open = |bound: &String| {
        subject.starts_with('\'')
            || bound.starts_with('\'')
            || has_parameter(subject)
            || has_parameter(bound)
    };
    for bound in bounds.into_iter().filter(is_open) {
        // `?Sized` removes a bound.
        let side = if bound == "?Sized" { &mut contract.offers } else { &mut contract.requires };
        side.entry(subject.to_owned()).or_default().insert(bound);
    }
}

fn has_parameter(text: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').any(|word| {
        word == "Self" || word.strip_prefix(['T', 'R']).is_some_and(|n| n.parse::<u32>().is_ok())
    })
}

fn angled(texts: &[String]) -> String {
    if texts.is_empty() { String::new() } else { format!("<{}>", texts.join(", ")) }
}

fn arrow(output: Option<String>) -> String {
    output.filter(|text| text != "()").map(|text| format!(" -> {text}")).unwrap_or_default()
}

/// Names an item of another project by its crate, its first module and its name. The modules
/// between these are mostly private, and change from one version to the next.
pub(crate) fn foreign_name(path: &[String]) -> Option<String> {
    let [krate, modules @ .., name] = path else { return path.first().cloned() };
    let krate = if krate == "core" || krate == "alloc" { "std" } else { krate };
    let is_short = PRELUDE.split(' ').any(|short| short == name) || modules == ["result"];
    Some(match modules.first() {
        _ if krate == "std" && is_short => name.clone(),
        Some(module) => format!("{krate}::{module}::{name}"),
        None => format!("{krate}::{name}"),
    })
}
