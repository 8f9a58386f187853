//! Compares the reading of many Compose files with that of `docker compose config`.
//!
//! ```text
//! cargo run -p splitbrain-compose --example compare -- [--pairs] FOLDER..
//! ```
//!
//! It reads each YAML file below the folders that has `compose` in its name, as a project of its
//! own. It prints a line for each file, and then the sums. With `--pairs`, it instead merges each
//! file into the `compose.yaml` next to it.

#[path = "../tests/compose/reference.rs"]
mod reference;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};

use reference::{Outcome, Reference};
use splitbrain_compose::{DEFAULT_FILES, Project};

fn main() -> Result<(), Box<dyn Error>> {
    let reference = Reference::find(2).ok_or("Docker Compose 2 or later is not on the PATH")?;
    let mut files = Vec::new();
    let (flags, folders): (Vec<_>, Vec<_>) =
        std::env::args_os().skip(1).partition(|it| it == "--pairs");
    for folder in folders {
        collect(&std::fs::canonicalize(folder)?, &mut files)?;
    }
    files.sort();
    let mut sums = BTreeMap::<_, usize>::new();
    for file in &files {
        let mut merged = vec![file.clone()];
        if !flags.is_empty() {
            let base = DEFAULT_FILES
                .map(|name| file.with_file_name(name))
                .into_iter()
                .find(|it| it.is_file());
            let Some(base) = base.filter(|base| base != file) else { continue };
            merged.insert(0, base);
        }
        let options = reference::options(file.parent().unwrap_or(file), &merged);
        let (kind, detail) = match reference.compare(&options) {
            Outcome::Alike => match Project::load(&options)?.scenario() {
                Ok(_) => ("read alike, accepted", String::new()),
                Err(error) => ("read alike, refused", error.to_string()),
            },
            Outcome::BothRefuse(ours, theirs) => ("invalid for both", format!("{ours} | {theirs}")),
            Outcome::OnlyWeRefuse(message) => ("invalid only here", message),
            Outcome::OnlyComposeRefuses(message) => ("invalid only for Compose", message),
            Outcome::Different(keys) => ("read differently", keys.join("; ")),
        };
        println!("{kind}\t{}\t{detail}", file.display());
        *sums.entry(kind).or_default() += 1;
    }
    for (kind, count) in sums {
        println!("{count:5} {kind}");
    }
    Ok(())
}

fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in folder.read_dir()? {
        let entry = entry?;
        let is_yaml = entry.path().extension().is_some_and(|it| it == "yml" || it == "yaml");
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), files)?;
        } else if is_yaml && entry.file_name().to_string_lossy().contains("compose") {
            files.push(entry.path());
        }
    }
    Ok(())
}
