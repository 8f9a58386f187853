//! `splitbrain list`: prints the scenarios of the catalog.

use super::{Status, expected_result, print};
use crate::ON_OTHER_ENGINES;
use anyhow::Context as _;
use serde::{Deserialize, Serialize};
use splitbrain::scenario::{Expect, ExpectedVerdict};
use splitbrain_catalog::{NAMES, program_names, scenario_text};

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// The keys of a scenario that the list shows. Loading the whole catalog would take seconds, because
/// it validates each combination of the values that seeds can draw.
#[derive(Deserialize)]
struct Outline {
    summary: String,
    #[serde(default)]
    expect: Expect,
}

fn outline(name: &'static str) -> anyhow::Result<(&'static str, Outline)> {
    let outline = toml::from_str(scenario_text(name).unwrap_or_default());
    Ok((name, outline.with_context(|| format!("scenarios/{name}.toml"))?))
}

#[derive(Serialize)]
struct Listed<'a> {
    name: &'a str,
    summary: &'a str,
    /// `valid`, `unrecoverable`, or the property whose violation is expected.
    expect: &'a str,
}

pub(super) fn list(arguments: &Arguments) -> anyhow::Result<Status> {
    let has_programs = ON_OTHER_ENGINES.iter().any(|entry| entry.name == "programs");
    let names = NAMES.iter().copied().chain(program_names().filter(|_| has_programs));
    let cases = names.map(outline).collect::<anyhow::Result<Vec<_>>>()?;
    if arguments.json {
        let listed = cases.iter().map(|(name, Outline { summary, expect })| Listed {
            name,
            summary,
            expect: expected_result(expect),
        });
        let object = serde_json::json!({ "scenarios": listed.collect::<Vec<_>>() });
        print(|out| writeln!(out, "{object}"))?;
        return Ok(Status::Valid);
    }
    let width = cases.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    print(|out| {
        cases.iter().try_for_each(|(name, Outline { summary, expect })| {
            let note = match expect.verdict {
                ExpectedVerdict::Valid => String::new(),
                ExpectedVerdict::Violation => format!(" [violates {}]", expected_result(expect)),
                ExpectedVerdict::Unrecoverable => " [unrecoverable]".to_owned(),
            };
            writeln!(out, "{name:<width$}  {summary}{note}")
        })
    })?;
    Ok(Status::Valid)
}
