//! Reads the files `canaries.toml`, and compares them with the switches in the code.

use anyhow::{Context as _, bail, ensure};
use serde::Deserialize;
use splitbrain::case::Case;
use splitbrain::scenario::ExpectedVerdict;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use toml::Spanned;

/// Maximum number of seeds in a series. The next series starts after them.
pub(crate) const SEEDS_MAX: u64 = 1_000_000_000;

/// A known bug: a table of a `canaries.toml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Canary {
    /// The name of the table, such as `E1`.
    #[serde(skip)]
    pub(crate) id: String,
    /// The file and line of the table.
    #[serde(skip)]
    pub(crate) place: String,
    /// The name in `bug!`.
    pub(crate) switch: String,
    pub(crate) title: String,
    /// Where the bug was published, or how it was constructed.
    pub(crate) source: String,
    /// The properties that the bug may violate. A violation of another property does not count.
    pub(crate) properties: Vec<String>,
    /// The scenario that should find the bug: a name from the catalog or a TOML file.
    pub(crate) scenario: String,
    /// Maximum number of seeds in each series.
    pub(crate) budget: u64,
}

impl Canary {
    /// Runs `work` with this bug. The switch affects all threads, so no other run may be in
    /// progress.
    pub(crate) fn switched_on<T>(&self, work: impl FnOnce() -> T) -> T {
        splitbrain_protocols::canary::select(Some(&self.switch));
        let result = work();
        splitbrain_protocols::canary::select(None);
        result
    }

    pub(crate) fn may_violate(&self, property: &str) -> bool {
        self.properties.iter().any(|allowed| allowed == property)
    }

    /// Returns the path of the stored run that shows the bug.
    pub(crate) fn regression(&self) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("regressions/{}.json", self.id))
    }

    fn validate(&self) -> anyhow::Result<()> {
        ensure!(is_name(&self.id), "a bug is named with letters, digits, `-` and `_`");
        ensure!(!self.properties.is_empty(), "`properties` is empty: expected at least one");
        for (key, text) in [("title", &self.title), ("source", &self.source)] {
            ensure!(!text.trim().is_empty() && !text.contains('\n'), "`{key}`: expected one line");
        }
        ensure!(
            (1..=SEEDS_MAX).contains(&self.budget),
            "`budget`: expected a number of seeds, 1 to {SEEDS_MAX}"
        );
        Ok(())
    }
}

/// Loads a scenario in which the correct code must be valid.
pub(crate) fn load_scenario(name: &str, sets: &[String]) -> anyhow::Result<Arc<dyn Case>> {
    let case = splitbrain_catalog::load(name, sets)?;
    ensure!(
        case.expect().verdict == ExpectedVerdict::Valid,
        "`{name}` expects a violation of the correct code: expected a scenario in which the code is valid"
    );
    Ok(case.into())
}

/// Returns true if this is a valid ID of a bug.
pub(crate) fn is_name(bug: &str) -> bool {
    !bug.is_empty() && bug.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// The sort key of a bug. An ID consists of the letters of its family and a number, so `L9` comes
/// before `L10`.
pub(crate) type Order = (String, u64, String);

/// Returns the sort key of an ID. IDs are not case-sensitive.
pub(crate) fn order(bug: &str) -> Order {
    let bug = bug.to_ascii_uppercase();
    let number = bug.trim_start_matches(|c: char| c.is_ascii_alphabetic());
    let family = bug[..bug.len() - number.len()].to_owned();
    let digits = number.trim_end_matches(|c: char| !c.is_ascii_digit());
    (family, digits.parse().unwrap_or(u64::MAX), bug)
}

/// Reads all canaries below a folder, sorted by ID. Each must have its own switch in the code
/// below this folder, and each switch must belong to a canary.
pub(crate) fn read_folder(folder: &Path) -> anyhow::Result<Vec<Canary>> {
    let (mut canaries, mut switches) = (Vec::new(), BTreeMap::new());
    for file in files_below(folder)? {
        let read =
            || fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()));
        if file.ends_with("canaries.toml") {
            canaries.extend(parse(&file, &read()?)?);
        } else if file.extension().is_some_and(|extension| extension == "rs") {
            for (line, switch) in switches_in(&read()?) {
                switches.insert(switch.to_owned(), format!("{}:{line}", file.display()));
            }
        }
    }
    ensure!(!canaries.is_empty(), "no canaries.toml below {} has a bug", folder.display());
    canaries.sort_by_cached_key(|canary| order(&canary.id));
    for (nth, Canary { id, place, switch, .. }) in canaries.iter().enumerate() {
        for other in &canaries[..nth] {
            let there = &other.place;
            ensure!(!other.id.eq_ignore_ascii_case(id), "{place}: the bug {id} is also in {there}");
            ensure!(other.switch != *switch, "{place}: the switch {switch} is also in {there}");
        }
        let is_planted = switches.remove(switch).is_some();
        ensure!(is_planted, "{place}: no code has the switch of {id}: expected `bug!({switch}`");
    }
    if let Some((switch, place)) = switches.first_key_value() {
        bail!("{place}: unknown switch: expected `switch = \"{switch}\"` in a canaries.toml");
    }
    Ok(canaries)
}

fn files_below(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let unreadable = || format!("cannot read the folder {}", folder.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).with_context(unreadable)? {
        let entry = entry.with_context(unreadable)?;
        if entry.file_type().with_context(unreadable)?.is_dir() {
            files.extend(files_below(&entry.path())?);
        } else {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

fn parse(file: &Path, text: &str) -> anyhow::Result<Vec<Canary>> {
    let place = |at: usize| format!("{}:{}", file.display(), text[..at].split('\n').count());
    let tables: BTreeMap<Spanned<String>, Canary> = toml::from_str(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        anyhow::anyhow!("{}: {}", place(at), error.message())
    })?;
    let complete = |(id, canary): (Spanned<String>, Canary)| {
        let canary = Canary { place: place(id.span().start), id: id.into_inner(), ..canary };
        canary.validate().with_context(|| canary.place.clone())?;
        Ok(canary)
    };
    tables.into_iter().map(complete).collect()
}

/// Returns the line and the name of each `bug!` outside of comments.
fn switches_in(source: &str) -> Vec<(usize, &str)> {
    let is_in_name = |c: char| c.is_alphanumeric() || c == '_';
    let mut switches = Vec::new();
    for (at, call) in source.match_indices("bug!(") {
        let before = &source[..at];
        let is_comment = before.rsplit('\n').next().is_some_and(|line| line.contains("//"));
        let name = source[at + call.len()..].trim_start().split(|c| !is_in_name(c)).next();
        if let Some(name) = name.filter(|name| !name.is_empty())
            && !is_comment
            && !before.ends_with(is_in_name)
        {
            switches.push((before.split('\n').count(), name));
        }
    }
    switches
}

/// Returns the canaries with these IDs, or all if `only` is empty.
pub(crate) fn select(mut all: Vec<Canary>, only: &[String]) -> anyhow::Result<Vec<Canary>> {
    let has = |canary: &Canary, id: &String| canary.id.eq_ignore_ascii_case(id);
    if let Some(unknown) = only.iter().find(|id| !all.iter().any(|canary| has(canary, id))) {
        let ids: Vec<&str> = all.iter().map(|canary| canary.id.as_str()).collect();
        bail!("there is no bug `{unknown}`: expected one of {}", ids.join(", "));
    }
    all.retain(|canary| only.is_empty() || only.iter().any(|id| has(canary, id)));
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_of_the_macro_are_switches() {
        let source = "// bug!(A)\ndebug!(B); bug!($name)\nif !bug!(C) { bug!(\n  D => return); }";
        assert_eq!(switches_in(source), [(3, "C"), (3, "D")]);
    }

    #[test]
    fn bugs_are_sorted_by_family_and_number() {
        let mut bugs = ["L10", "l9", "x", "E1b", "L1", "E1", "E-2", "1"];
        bugs.sort_by_cached_key(|bug| order(bug));
        assert_eq!(bugs, ["1", "E1", "E1b", "E-2", "L1", "l9", "L10", "x"]);
        assert_eq!(order("l9"), order("L9"));
    }
}
