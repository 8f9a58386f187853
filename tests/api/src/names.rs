//! Finds every path that a program can write, through re-exports, globs and aliases.

use crate::crates::{Crates, Ref, generics, is_hidden, is_public};
use crate::features::Needs;
use anyhow::{Result, ensure};
use rustdoc_types::{
    GenericArg, GenericArgs, GenericParamDef, GenericParamDefKind, ItemEnum, ItemKind, Type,
};
use std::collections::BTreeMap;

/// What a path leads to.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    /// An item of a published crate.
    Own(Ref),
    /// A `use` of a variant or of an item of another project.
    Import(Ref),
}

pub(crate) struct Path {
    pub(crate) target: Target,
    pub(crate) is_alias: bool,
    pub(crate) needs: Needs,
}

pub(crate) struct Names {
    pub(crate) paths: BTreeMap<String, Path>,
    /// The path that stands for each item in signatures.
    pub(crate) keys: BTreeMap<Ref, String>,
}

/// The way from the root of a crate to a module.
#[derive(Clone)]
struct Route {
    krate: usize,
    path: String,
    needs: Needs,
    is_hidden: bool,
    /// Modules can re-export each other in a circle.
    modules: Vec<Ref>,
}

impl Route {
    fn through(&self, crates: &Crates, at: Ref) -> Route {
        let mut route = self.clone();
        route.is_hidden |= is_hidden(crates.item(at));
        // The features of another crate are checked with the paths of that crate.
        if at.krate == self.krate {
            route.needs = route.needs.and(&crates.needs(at));
        }
        route
    }
}

impl Names {
    pub(crate) fn find(crates: &Crates) -> Result<Names> {
        // A hidden name has no path here, but it still shadows the names of globs.
        let mut found = BTreeMap::new();
        for (krate, published) in crates.all.iter().enumerate() {
            let (path, needs) = (published.name.clone(), Needs::default());
            let route = Route { krate, path, needs, is_hidden: false, modules: Vec::new() };
            add(crates, Ref { krate, id: published.json.root }, &route, &mut found)?;
        }
        let paths: BTreeMap<String, Path> =
            found.into_iter().filter_map(|(text, path)| Some((text, path?))).collect();
        let mut ranked = Vec::new();
        for (text, path) in &paths {
            if let Target::Own(at) = path.target {
                let is_abroad = crate_of(text) != crates.all[at.krate].name;
                ranked.push(((is_abroad, path.is_alias, text.matches("::").count(), text), at));
            }
        }
        ranked.sort();
        let keys = ranked.into_iter().rev().map(|((.., text), at)| (at, text.clone())).collect();
        Ok(Names { paths, keys })
    }
}

pub(crate) fn crate_of(path: &str) -> &str {
    path.split("::").next().unwrap_or(path)
}

type Found = BTreeMap<String, Option<Path>>;

/// Adds an item whose name is the end of the route.
fn add(crates: &Crates, at: Ref, route: &Route, found: &mut Found) -> Result<()> {
    let (item, mut route) = (crates.item(at), route.through(crates, at));
    route.path.push_str(suffix(item.inner.item_kind()));
    if found.contains_key(&route.path) {
        return Ok(());
    }
    let aliased = aliased(crates, at);
    let path = Path {
        target: Target::Own(aliased.unwrap_or(at)),
        is_alias: aliased.is_some(),
        needs: route.needs.clone(),
    };
    let is_promised = !route.is_hidden || item.deprecation.is_some();
    found.insert(route.path.clone(), is_promised.then_some(path));
    add_content(crates, at, route, found)
}

fn add_content(crates: &Crates, at: Ref, mut route: Route, found: &mut Found) -> Result<()> {
    let ItemEnum::Module(module) = &crates.item(at).inner else { return Ok(()) };
    if route.modules.contains(&at) {
        return Ok(());
    }
    route.modules.push(at);
    let mut children: Vec<Ref> = module.items.iter().map(|&id| at.with(id)).collect();
    children.retain(|&child| is_public(crates.item(child)));
    // Other names shadow those of a glob.
    children.sort_by_key(|&c| matches!(&crates.item(c).inner, ItemEnum::Use(u) if u.is_glob));
    for child in children {
        let item = crates.item(child);
        let named = |name: &str| Route { path: format!("{}::{name}", route.path), ..route.clone() };
        let ItemEnum::Use(import) = &item.inner else {
            if let Some(name) = &item.name {
                add(crates, child, &named(name), found)?;
            }
            continue;
        };
        let mut next = if import.is_glob { route.clone() } else { named(&import.name) };
        next = next.through(crates, child);
        // A former name stays promised, also if it is hidden.
        next.is_hidden &= item.deprecation.is_none();
        let source = import.id.map(|id| at.with(id));
        let summary = import.id.and_then(|id| crates.all[at.krate].json.paths.get(&id));
        let target = source.and_then(|source| crates.resolve(source));
        match target.map(|target| (target, &crates.item(target).inner)) {
            Some((target, ItemEnum::Module(_))) if import.is_glob => {
                add_content(crates, target, next, found)?;
            }
            Some((target, inner)) if !import.is_glob && !matches!(inner, ItemEnum::Variant(_)) => {
                add(crates, target, &next, found)?;
            }
            _ => {
                let home = summary.and_then(|summary| summary.path.first());
                let is_own = crates.all.iter().any(|published| Some(&published.name) == home);
                ensure!(
                    target.is_some() || !is_own,
                    "{}: cannot find {}",
                    next.path,
                    import.source
                );
                let path = match (import.is_glob, summary) {
                    (true, _) => format!("{}::{{{}::*}}", next.path, import.name),
                    (false, Some(summary)) => next.path + suffix(summary.kind),
                    (false, None) => next.path,
                };
                let import =
                    Path { target: Target::Import(child), is_alias: false, needs: next.needs };
                found.entry(path).or_insert((!next.is_hidden).then_some(import));
            }
        }
    }
    Ok(())
}

pub(crate) fn suffix(kind: ItemKind) -> &'static str {
    match kind {
        ItemKind::Function => "()",
        ItemKind::Macro => "!",
        _ => "",
    }
}

/// Returns the type of which an alias is only another name, as in `type Old<T> = New<T>`.
fn aliased(crates: &Crates, at: Ref) -> Option<Ref> {
    let ItemEnum::TypeAlias(alias) = &crates.item(at).inner else { return None };
    let Type::ResolvedPath(path) = &alias.type_ else { return None };
    let target = crates.resolve(at.with(path.id))?;
    let (own, theirs) = (&alias.generics.params, &generics(crates.item(target))?.params);
    let arguments = match path.args.as_deref() {
        Some(GenericArgs::AngleBracketed { args, .. }) => &args[..],
        _ => &[],
    };
    let passed = arguments.iter().map(|argument| match argument {
        GenericArg::Lifetime(name) | GenericArg::Type(Type::Generic(name)) => Some(name),
        GenericArg::Const(constant) => Some(&constant.expr),
        _ => None,
    });
    let has_default = |parameter: &GenericParamDef| {
        matches!(parameter.kind, GenericParamDefKind::Type { default: Some(_), .. })
    };
    let is_same = passed.eq(own.iter().map(|parameter| Some(&parameter.name)))
        && own.iter().map(has_default).eq(theirs.iter().map(has_default));
    match crates.item(target).inner {
        _ if !is_same => None,
        ItemEnum::TypeAlias(_) => aliased(crates, target),
        _ => Some(target),
    }
}
