//! `splitbrain settings`: prints the settings and the special operations of a protocol.

use super::wrap::wrap;
use super::{Status, print};
use anyhow::Context as _;
use serde_json::{Value, json};
use splitbrain::scenario::did_you_mean;
use splitbrain_catalog::{Entry, Setting, entry};
use std::io::{self, Write};

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// The protocol, as a scenario names it. For example: raft-kv
    protocol: String,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

pub(super) fn settings(arguments: &Arguments) -> anyhow::Result<Status> {
    let entry = entry(&arguments.protocol).with_context(|| {
        let typed: String =
            arguments.protocol.chars().take(100).flat_map(char::escape_debug).collect();
        let known: Vec<&str> = crate::PROTOCOLS.iter().map(|entry| entry.name).collect();
        let hint = did_you_mean(&typed, known.iter().copied());
        let known = known.join(", ");
        format!("this build has no settings of `{typed}`: expected one of {known}{hint}")
    })?;
    if arguments.json {
        print(|out| writeln!(out, "{}", as_json(entry)))?;
    } else {
        print(|out| write_toml(entry, out))?;
    }
    Ok(Status::Valid)
}

fn as_json(entry: &Entry) -> Value {
    let setting = |Setting { key, default, range, text, .. }| {
        let (min, max) = range.map(std::ops::RangeInclusive::into_inner).unzip();
        json!({ "key": key, "default": default, "min": min, "max": max, "text": text })
    };
    let settings: Vec<Value> = entry.settings().into_iter().map(setting).collect();
    let mix: Vec<Value> =
        entry.mix.iter().map(|(name, text)| json!({ "name": name, "text": text })).collect();
    json!({ "protocol": entry.protocol.name, "settings": settings, "mix": mix })
}

/// Writes tables that a scenario can contain. They change nothing, because all values are defaults.
fn write_toml(entry: &Entry, out: &mut dyn Write) -> io::Result<()> {
    let settings = entry.settings();
    if settings.is_empty() {
        writeln!(out, "# {} has no settings.", entry.protocol.name)?;
    } else {
        writeln!(out, "[settings]")?;
    }
    for Setting { key, default, range, text, .. } in settings {
        let range = range.map(|range| format!(" From {} to {}.", range.start(), range.end()));
        write_comment(&(text + &range.unwrap_or_default()), out)?;
        // TOML has no value for a setting that is left out.
        match toml::Value::try_from(default) {
            Ok(default) => writeln!(out, "{key} = {default}")?,
            Err(_) => writeln!(out, "# {key} =")?,
        }
    }
    if !entry.mix.is_empty() {
        writeln!(out, "\n[workload.mix]")?;
    }
    for (name, text) in entry.mix {
        write_comment(text, out)?;
        writeln!(out, "# {name} = \"1/10\"")?;
    }
    Ok(())
}

/// Writes an empty line, and then the text as a wrapped comment.
fn write_comment(text: &str, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "\n{}", wrap(text, "# ", "# "))
}
