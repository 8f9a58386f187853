//! Writes the HTML page of a run, for the option `--html`.

use anyhow::Context as _;
use splitbrain::case::{Case, Report};
use splitbrain::report::{run_page, saved_run_page};
use std::path::Path;

/// Writes the page of a run that has a full trace. `saved` is its folder or its replay file.
pub(super) fn write(
    file: &Path,
    case: &dyn Case,
    report: &Report,
    saved: Option<&Path>,
) -> anyhow::Result<()> {
    let page = match saved {
        Some(saved) => saved_run_page(case, report, saved),
        None => run_page(case, report),
    };
    std::fs::write(file, page)
        .with_context(|| format!("--html: {}: cannot be written", file.display()))
}
