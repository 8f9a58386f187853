//! Loads scenarios and replay files for every engine of this build. An engine is the simulator that
//! runs the nodes: `kernel`, the simulator of this project, `madsim`, `programs` or `maelstrom`.

use crate::options::CampaignOptions;
use splitbrain::case::{Case, ProtocolEntry};
#[cfg(all(feature = "madsim", madsim))]
use splitbrain::protocol::Protocol;
use splitbrain::replay::Replay;
#[cfg(all(feature = "madsim", madsim))]
use splitbrain_catalog::{Bully, RaftKv};
use splitbrain_catalog::{CatalogError, Loader};
#[cfg(all(feature = "madsim", madsim))]
use splitbrain_madsim::Madsim;
use std::path::Path;

/// The protocols that engines other than the kernel can run in this build.
pub const ON_OTHER_ENGINES: &[ProtocolEntry] = &[
    #[cfg(all(feature = "madsim", madsim))]
    ProtocolEntry::on::<Bully, Madsim<<Bully as Protocol>::Node>>(),
    #[cfg(all(feature = "madsim", madsim))]
    ProtocolEntry::on::<RaftKv, Madsim<<RaftKv as Protocol>::Node>>(),
    #[cfg(all(feature = "programs", target_os = "linux", target_arch = "x86_64"))]
    splitbrain_programs::PROTOCOL,
    #[cfg(all(unix, feature = "maelstrom"))]
    splitbrain_maelstrom::PROTOCOL,
];

pub(crate) const LOADER: Loader = Loader::new(ON_OTHER_ENGINES);

/// Loads a scenario like [`load`](splitbrain_catalog::load), but for the given engine.
///
/// # Errors
/// Fails like [`load`](splitbrain_catalog::load), or if the engine does not support the scenario.
pub fn load_on(engine: &str, name: &str, sets: &[String]) -> Result<Box<dyn Case>, CatalogError> {
    #[cfg(all(feature = "programs", target_os = "linux", target_arch = "x86_64"))]
    if let Some(composed) = load_composed(engine, name, sets) {
        return Ok(composed?.case);
    }
    LOADER.load_on(engine, name, sets)
}

/// Returns `None` unless the scenario comes from Compose files.
#[cfg(all(feature = "programs", target_os = "linux", target_arch = "x86_64"))]
fn load_composed(
    engine: &str,
    name: &str,
    sets: &[String],
) -> Option<Result<splitbrain_programs::compose::Composed, splitbrain::scenario::ScenarioError>> {
    let composed = splitbrain_programs::compose::load(name, sets)?;
    if [splitbrain_catalog::KERNEL, splitbrain_programs::NAME].contains(&engine) {
        return Some(composed);
    }
    let message =
        format!("{} does not run containers: expected no --engine", engine.escape_debug());
    Some(Err(splitbrain::scenario::ScenarioError::Wrong { file: name.into(), line: None, message }))
}

/// Like [`load_on`], for a campaign. A Compose file also gets its warnings and its images.
pub(crate) fn load_to_run(
    engine: &str,
    name: &str,
    options: &CampaignOptions,
) -> anyhow::Result<Box<dyn Case>> {
    #[cfg(all(feature = "programs", target_os = "linux", target_arch = "x86_64"))]
    if let Some(composed) = load_composed(engine, name, &options.sets).transpose()? {
        composed.warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
        crate::images::provide(&composed, options.get_images)?;
        return Ok(composed.case);
    }
    anyhow::ensure!(
        !options.get_images,
        "--get-images: expected a Compose file, or a scenario that names one"
    );
    Ok(LOADER.load_on(engine, name, &options.sets)?)
}

/// Loads a replay file of any engine. `path` is the file or the folder that holds it.
///
/// # Errors
/// Fails if the file cannot be read or is invalid. The error names the line.
pub fn load_replay(path: &Path) -> Result<(Box<dyn Case>, Replay), CatalogError> {
    LOADER.load_replay(path)
}

/// Parses the content of a replay file of any engine. `file` is only used in errors.
///
/// # Errors
/// Fails if the content is invalid. The error names the line.
pub fn replay_from_bytes(
    bytes: Vec<u8>,
    file: &Path,
) -> Result<(Box<dyn Case>, Replay), CatalogError> {
    LOADER.replay_from_bytes(bytes, file)
}

/// Returns an error if this machine cannot run the scenario.
pub(crate) fn check_machine(case: &dyn Case) -> anyhow::Result<()> {
    case.check_machine().map_err(|reason| anyhow::anyhow!("{}: {reason}", case.name()))
}

/// Loads a replay file to run it, and says which parts of its environment are restored. With
/// `is_here`, its programs get the folder and the variables of this process instead.
pub(crate) fn load_replay_to_run(
    path: &Path,
    is_here: bool,
) -> anyhow::Result<(Box<dyn Case>, Replay)> {
    let (case, replay) = load_replay(path)?;
    let case = if is_here { case.in_this_environment().unwrap_or(case) } else { case };
    let restored = case.origin().restored;
    if !restored.is_empty() {
        eprintln!("restored from the replay file: {} (--here turns this off)", restored.join(", "));
    }
    check_machine(&*case)?;
    Ok((case, replay))
}

/// Says why the run of a replay file differs from the recorded one.
pub(crate) fn why_different(case: &dyn Case) -> String {
    case.origin().reason(case.runs_programs())
}

/// Like [`why_different`], as the start of an error.
pub(crate) fn not_reproduced(case: &dyn Case, what: &str) -> String {
    match why_different(case) {
        reason if case.runs_programs() || case.origin().has_other_digests => {
            format!("this {what} differs, because {reason}")
        }
        reason => format!("{reason} since this {what} was recorded"),
    }
}
