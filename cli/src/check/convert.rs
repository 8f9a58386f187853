//! The command `splitbrain convert`, which writes a history in the format of another tool.

use super::super::{Status, print};
use super::{fields, format_names, input, is_same_file, models};
use anyhow::{Context as _, ensure};
use clap::builder::PossibleValuesParser;
use indicatif::MultiProgress;
use splitbrain::check::formats::{self, Fail, Format, Target};
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(in super::super) struct Arguments {
    /// History file, uncompressed or compressed with gzip or zstd; `-` is standard input
    #[arg(value_name = "IN")]
    input: PathBuf,
    /// File to write; `-` is standard output
    #[arg(value_name = "OUT")]
    output: PathBuf,
    /// Format of the output. `elle` only supports transactions. `porcupine` writes one JSON object
    /// per operation
    #[arg(long, value_name = "FORM", value_parser = targets())]
    to: String,
    /// Model of the system, as in `check`. It determines the names of the operations in `jsonl`
    #[arg(long, default_value = super::AUTO, value_parser = models())]
    model: String,
    /// Format of the input
    #[arg(long, default_value = super::AUTO, value_parser = format_names())]
    format: String,
}

fn targets() -> PossibleValuesParser {
    PossibleValuesParser::new(Target::ALL.iter().map(|target| target.name()))
}

pub(in super::super) fn command(arguments: &Arguments) -> anyhow::Result<Status> {
    let Arguments { input, output, .. } = arguments;
    ensure!(!is_same_file(input, output), "{}: this would overwrite the history", output.display());
    let target = Target::ALL.iter().copied().find(|target| target.name() == arguments.to);
    let target = target.unwrap_or(Target::Jsonl);
    let format = Format::ALL.into_iter().find(|format| format.name() == arguments.format);
    let model = Some(arguments.model.as_str()).filter(|name| *name != super::AUTO);
    let name = || input.display().to_string();
    let bar = input::progress_bar(&MultiProgress::new(), &name());
    let source = input::Source::new(input, true, &bar).with_context(name)?;
    let open = || source.open(&bar);
    let candidates = super::candidates(model, None);
    let imported = formats::import(open, format, &candidates, Fail::Dropped).with_context(name)?;
    let mut written = Vec::new();
    let mut left_out = imported.unknown_fields();
    let is_native = target == Target::Jsonl && imported.reading.write_jsonl(&mut written)?;
    if !is_native {
        let records = match imported.reading.records() {
            Some(records) => records,
            None => formats::plain_records(open, format).with_context(name)?,
        };
        if matches!(target, Target::Jsonl | Target::Edn | Target::Json) {
            let kept = records.iter().flat_map(|record| &record.more);
            let kept: BTreeSet<&str> = kept.map(|(name, _)| &**name).collect();
            left_out.retain(|name| !kept.contains(&**name));
        }
        formats::write_records(&records, target, &mut written)
            .with_context(|| format!("cannot convert the history to {target}"))?;
    }
    bar.finish_and_clear();
    if !left_out.is_empty() {
        let fields = fields::subject(&left_out, "is", "are");
        // The conversion continues even if standard error is closed.
        let _ = writeln!(io::stderr(), "warning: {fields} not understood, and may be left out");
    }
    if output == Path::new("-") {
        print(|out| out.write_all(&written))?;
    } else {
        std::fs::write(output, &written)
            .with_context(|| format!("cannot write {}", output.display()))?;
    }
    Ok(Status::Valid)
}
