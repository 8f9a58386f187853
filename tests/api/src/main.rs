//! `cargo api`: fails if a program that compiles with the last release may no longer compile.
//! CONTRIBUTING.md has the rules.
//!
//! [`rustdoc`] describes the published crates as JSON. [`extract`] reduces this to an
//! [`Interface`], which does not depend on where and how the source declares an item. [`compare`]
//! checks it against the stored interface of the release, so the check needs no old commit.

mod compare;
mod crates;
mod extract;
mod features;
mod interface;
mod macros;
mod names;
mod render;
mod rustdoc;

use anyhow::{Context as _, Result, bail, ensure};
use compare::Finding;
use interface::Interface;
use std::path::Path;
use std::process::ExitCode;
use std::{env, fs, io};

const RELEASED: &str = "tests/api/released.json";
const ACCEPTED: &str = "tests/api/accepted.txt";
const USAGE: &str = "usage: cargo api                  compare with the last release
       cargo api --save COMMIT    compare, then store the interface as that of this release";

fn main() -> ExitCode {
    rustdoc::stand_in().unwrap_or_else(run).unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::from(2)
    })
}

fn run() -> Result<ExitCode> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let save = match &arguments[..] {
        [] => None,
        [flag, commit] if flag == "--save" => Some(commit),
        [flag] if flag == "--help" || flag == "-h" => {
            println!("{USAGE}");
            return Ok(ExitCode::SUCCESS);
        }
        _ => bail!("unexpected arguments\n{USAGE}"),
    };
    let workspace = rustdoc::Workspace::current()?;
    let file = workspace.root.join(RELEASED);
    let released = (save.is_none() || file.exists()).then(|| Interface::read(&file)).transpose()?;
    let mut current = extract::interface(&workspace.document()?)?;
    if let Some(released) = released {
        ensure!(
            released.target == current.target,
            "{RELEASED} describes the crates on {}, but this is {}: some items exist on only one",
            released.target,
            current.target
        );
        let findings = compare::findings(&released, &current);
        if !report(&released, findings, &workspace.root.join(ACCEPTED))? {
            return Ok(ExitCode::FAILURE);
        }
    }
    if let Some(commit) = save {
        current.release.clone_from(commit);
        current.write(&file)?;
        println!("{RELEASED} now has the interface of {commit}. Remove the entries of {ACCEPTED}.");
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the findings that are not accepted. Returns whether the check passes.
fn report(released: &Interface, mut findings: Vec<Finding>, accepted: &Path) -> Result<bool> {
    let accepted = match fs::read_to_string(accepted) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read.context(ACCEPTED)?,
    };
    let mut unused = 0;
    for (number, line) in (1..).zip(accepted.lines().map(str::trim)) {
        let before = findings.len();
        findings.retain(|finding| finding.to_string() != line);
        if findings.len() == before && !line.is_empty() && !line.starts_with('#') {
            println!("{ACCEPTED}:{number}: no finding has this text: remove the line");
            unused += 1;
        }
    }
    for finding in &findings {
        println!("{finding}");
        if let Some(place) = &finding.place {
            println!("    at {place}");
        }
    }
    let (release, names) = (&released.release, released.names.len());
    match findings.len() {
        0 => println!("The {names} public names of release {release} are kept."),
        count => {
            println!(
                "\nFindings against release {release}: {count}. \
                 See \"Public interface\" in CONTRIBUTING.md."
            );
        }
    }
    Ok(findings.is_empty() && unused == 0)
}
