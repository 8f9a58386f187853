//! Compares the reading of many Compose files with that of `docker compose config`.
//!
//! ```text
//! cargo run -p splitbrain-compose --example compare -- FOLDER..
//! ```
//!
//! It reads each YAML file below the folders that has `compose` in its name, as a project of its
//! own. It prints a line for each file, and then the sums.

#[path = "../tests/compose/reference.rs"]
mod reference;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};

use reference::{Outcome, Reference};
use splitbrain_compose::Project;

fn main() -> Result<(), Box<dyn Error>> {
    let reference = Reference::find().ok_or("Docker Compose 2 or later is not on the PATH")?;
    let mut files = Vec::new();
    for folder in std::env::args_os().skip(1) {
        collect(&std::fs::canonicalize(folder)?, &mut files)?;
    }
    files.sort();
    let mut sums = BTreeMap::from([("files", files.len())]);
    for file in &files {
        let options = reference::options(file.parent().unwrap_or(file), std::slice::from_ref(file));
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
