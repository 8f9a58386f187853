//! Replay files: each stores one failing run, so that it can be reproduced and read.

mod curve;
mod json;
mod proof;

pub use crate::environment::{Environment, Origin};
pub use curve::{Continuations, FailureCurve};
pub(crate) use proof::{Proof, SmallSize};

use crate::engine::KERNEL;
use crate::fault::{ServiceFault, Timed};
use crate::run::{Finding, Report, Request, Script};
use crate::scenario::system::{LONGEST, Start};
use crate::scenario::{self, FullScenario, Invalid, OnlySettings, Recorded, Unread, one_line};
use crate::threads::Stall;
use crate::{Injection, span::Span};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use splitbrain_core::{NodeId, Seed};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use thiserror::Error;

/// The version of the file format. Format 1 lacks `commit`, `start`, `environment` and
/// `service_faults`.
const FORMAT: u32 = 2;

/// The reason why a replay file cannot be read or written.
#[expect(missing_docs, reason = "the names of the fields describe them")]
#[derive(Debug, Error)]
pub enum ReplayError {
    /// The file cannot be read.
    #[error("{}: cannot be read", file.display())]
    Read { file: PathBuf, source: std::io::Error },
    /// The file cannot be written.
    #[error("{}: cannot be written", file.display())]
    Write { file: PathBuf, source: std::io::Error },
    /// The file is not a valid replay file.
    #[error("{}{}: {message}", file.display(), line.map_or(String::new(), |line| format!(":{line}")))]
    Wrong {
        file: PathBuf,
        /// Counted from 1. `None` if it is unknown.
        line: Option<usize>,
        message: String,
    },
}

impl ReplayError {
    /// An error in the content of a file, at an unknown line.
    pub(crate) fn invalid(file: &Path, message: String) -> ReplayError {
        ReplayError::Wrong { file: file.to_owned(), line: None, message }
    }
}

/// The content of a replay file, without its scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replay {
    /// The name of the original scenario.
    pub scenario: String,
    /// The version of Splitbrain that wrote the file.
    pub version: String,
    /// The seed of the run.
    pub seed: Seed,
    /// The digest of the run. The same code reproduces the same digest.
    pub digest: u64,
    /// The violated property.
    pub finding: Finding,
    /// All faults of the run, and the operations of its safety phase. A replay draws nothing from
    /// the seed except the behaviour of the network, the disks and the nodes.
    pub script: Script<Value>,
}

/// The content of the file. docs/cli.md describes the format.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[serde(bound(deserialize = "S: Deserialize<'de> + Default"))]
struct ReplayFile<S> {
    format: u32,
    version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    commit: Option<String>,
    name: String,
    /// The engine that ran the scenario. Absent if this was the kernel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    engine: Option<String>,
    seed: Seed,
    #[serde(default, skip_serializing_if = "Start::is_own")]
    start: Start,
    digest: Hex,
    finding: Finding,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<Proof>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    continuations: Option<FailureCurve>,
    faults: Vec<Injection>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    service_faults: Vec<Timed<ServiceFault>>,
    operations: Vec<Request<Value>>,
    scenario: FullScenario<S>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    environment: Option<Environment>,
}

/// The field that is read first. A file of another format may have another structure.
#[derive(Deserialize)]
struct Format {
    format: u32,
}

/// The fields that select the protocol and the engine, which determine how to read the rest.
#[derive(Deserialize)]
struct Head {
    engine: Option<String>,
    scenario: HeadScenario,
}

#[derive(Deserialize)]
struct HeadScenario {
    protocol: String,
}

/// The part of the file that only the protocol can read.
#[derive(Deserialize)]
#[serde(bound(deserialize = "S: Deserialize<'de> + Default"))]
struct SettingsFile<S> {
    scenario: OnlySettings<S>,
}

/// A digest in hexadecimal. It is stored as text because many JSON readers round 64-bit numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Hex(pub(crate) u64);

impl From<Hex> for String {
    fn from(hex: Hex) -> String {
        format!("{:016x}", hex.0)
    }
}

impl TryFrom<String> for Hex {
    type Error = String;
    fn try_from(text: String) -> Result<Hex, String> {
        let is_digest = text.len() == 16 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let digest = u64::from_str_radix(&text, 16).ok().filter(|_| is_digest);
        digest
            .map(Hex)
            .ok_or_else(|| format!("`{text}` is not a digest: expected 16 hexadecimal digits"))
    }
}

pub(crate) fn to_json<S: Clone + Serialize>(
    name: &str,
    engine: &str,
    scenario: &FullScenario<S>,
    report: &Report,
    finding: &Finding,
) -> Result<String, ReplayError> {
    let Some(operations) = report.operations.clone() else {
        let message = "the operations of this run are unknown, so it cannot be saved as a replay";
        return Err(ReplayError::invalid(Path::new(name), message.to_owned()));
    };
    let mut scenario = scenario.clone();
    // Only campaigns check the required probes. A replay file without them can still be loaded
    // after a probe was removed from the code.
    scenario.require.probes.clear();
    let system = report.trace.as_ref().map(|trace| &trace.system);
    let file = ReplayFile {
        commit: crate::build::commit().map(str::to_owned),
        service_faults: system.map(|it| it.faults.clone()).unwrap_or_default(),
        environment: system.and_then(|it| it.environment.clone()),
        format: FORMAT,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        name: name.to_owned(),
        engine: (engine != KERNEL).then(|| engine.to_owned()),
        seed: report.seed,
        start: scenario.start_of(report.seed),
        digest: Hex(report.digest),
        finding: finding.clone(),
        cause: scenario.recorded.proof.as_deref().filter(|it| it.describes(report)).cloned(),
        continuations: scenario
            .recorded
            .curve
            .as_deref()
            .filter(|it| it.describes(report))
            .cloned(),
        faults: report.faults.clone(),
        operations,
        scenario,
    };
    json::to_string(&file).map_err(|error| wrong(Path::new(name), &error))
}

fn wrong(file: &Path, error: &serde_json::Error) -> ReplayError {
    let (line, message) = json_error(error);
    ReplayError::Wrong { file: file.to_owned(), line, message }
}

/// Returns the line of a JSON error, if it is known, and the message on one line.
pub(crate) fn json_error(error: &serde_json::Error) -> (Option<usize>, String) {
    let text = error.to_string();
    let place = format!(" at line {} column {}", error.line(), error.column());
    let line = (error.line() > 0).then_some(error.line());
    (line, one_line(text.strip_suffix(&place).unwrap_or(&text)))
}

/// The fields of a replay file that determine how to load it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayHeader {
    /// The name of the protocol.
    pub protocol: String,
    /// The name of the [engine](crate::engine::Engine) that ran the scenario.
    pub engine: String,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ReplayHeader`")]
pub type ReplayOf = ReplayHeader;

/// Reads which protocol a replay file is for, and which engine ran it.
///
/// # Errors
/// Fails if the text is not JSON, not a replay file, or has an unknown format.
pub fn head(text: &str, file: &Path) -> Result<ReplayHeader, ReplayError> {
    let Format { format } = serde_json::from_slice(text.as_bytes()).map_err(|error| {
        let mut error = wrong(file, &error);
        if let ReplayError::Wrong { message, .. } = &mut error {
            *message = format!("{message}: expected a replay file of format 1 or {FORMAT}");
        }
        error
    })?;
    if !(1..=FORMAT).contains(&format) {
        let message =
            format!("this replay file has format {format}: expected format 1 or {FORMAT}");
        return Err(ReplayError::invalid(file, message));
    }
    let head: Head =
        serde_json::from_slice(text.as_bytes()).map_err(|error| wrong(file, &error))?;
    Ok(ReplayHeader {
        protocol: head.scenario.protocol,
        // Files without this field were written by the kernel.
        engine: head.engine.unwrap_or_else(|| KERNEL.to_owned()),
    })
}

/// Reads a replay file. The caller validates what depends on the protocol.
pub(crate) fn parse<S>(
    text: &str,
    file: &Path,
    read_settings: &dyn Fn(&str) -> serde_json::Result<S>,
) -> Result<(FullScenario<S>, Replay), ReplayError> {
    let parsed = parse_file(text).map_err(|error| wrong(file, &error))?;
    let settings = read_settings(text).map_err(|error| wrong(file, &error))?;
    let (scenario, replay) = validate(parsed, file)?;
    Ok((scenario.with_settings(settings), replay))
}

/// Reads only the settings of a replay file.
pub(crate) fn read_settings<S: DeserializeOwned + Default>(text: &str) -> serde_json::Result<S> {
    serde_json::from_slice::<SettingsFile<S>>(text.as_bytes()).map(|file| file.scenario.settings)
}

/// Reads everything except for the settings.
fn parse_file(text: &str) -> serde_json::Result<ReplayFile<Unread>> {
    serde_json::from_slice(text.as_bytes())
}

/// Validates everything except for the settings.
fn validate(
    mut parsed: ReplayFile<Unread>,
    file: &Path,
) -> Result<(FullScenario<Unread>, Replay), ReplayError> {
    let invalid = |invalid| invalid_scenario(file, &invalid);
    parsed.scenario.resolve().map_err(invalid)?;
    let nodes = parsed.scenario.cluster.nodes();
    let duration = parsed.scenario.duration;
    let check = |at: Span, lasting: Span, named: Vec<NodeId>| match () {
        () if let Some(node) = named.iter().find(|node| node.index() >= nodes) => {
            Err(format!("{node} does not exist: the cluster has {nodes} nodes"))
        }
        () if lasting == Span::default() => Err("lasting: expected more than 0s".to_owned()),
        () if at >= duration => Err(format!("at: {}", scenario::too_late(at, duration))),
        () => Ok(()),
    };
    for (index, Injection { at, lasting, fault }) in parsed.faults.iter().enumerate() {
        let checked = check(*at, *lasting, fault.nodes()).and_then(|()| fault.validate());
        checked.map_err(|message| wrong_item(file, "faults", index, &message))?;
    }
    for (index, Timed { at, lasting, fault }) in parsed.service_faults.iter().enumerate() {
        let checked = match fault.stall() {
            // Threads still run in the last instant of the safety phase.
            Some(stall) => {
                check(if *at == duration { Span::default() } else { *at }, *lasting, fault.nodes())
                    .and_then(|()| validate_stall(stall, *lasting))
            }
            None => check(*at, *lasting, fault.nodes()),
        };
        checked.map_err(|message| wrong_item(file, "service_faults", index, &message))?;
    }
    if let Some(cause) = &parsed.cause {
        let checked = cause.validate(parsed.faults.len() + parsed.service_faults.len());
        checked.map_err(|message| ReplayError::invalid(file, format!("cause: {message}")))?;
    }
    if let Some(Err(message)) = parsed.continuations.as_ref().map(FailureCurve::validate) {
        return Err(ReplayError::invalid(file, format!("continuations: {message}")));
    }
    scenario::validate_schedule(&parsed.faults, nodes)
        .map_err(|message| ReplayError::invalid(file, format!("faults: {message}")))?;
    validate_scenario(&parsed.scenario).map_err(invalid)?;
    parsed.scenario.recorded = Recorded {
        property: Some(parsed.finding.property.clone()),
        commit: parsed.commit,
        start: Some(parsed.start),
        has_first_format: parsed.format == 1,
        service_faults: parsed.service_faults,
        environment: parsed.environment,
        proof: parsed.cause.map(Arc::new),
        curve: parsed.continuations.map(Arc::new),
        ..Recorded::default()
    };
    let replay = Replay {
        scenario: parsed.name,
        version: parsed.version,
        seed: parsed.seed,
        digest: parsed.digest.0,
        finding: parsed.finding,
        script: Script { faults: Some(parsed.faults), operations: Some(parsed.operations) },
    };
    Ok((parsed.scenario, replay))
}

fn validate_stall(stall: &Stall, lasting: Span) -> Result<(), String> {
    match *LONGEST.end() {
        max if lasting > max => {
            Err(format!("lasting: {lasting} is too long: expected at most {max}"))
        }
        _ if stall.visit == 0 => Err("visit: expected at least 1".to_owned()),
        _ => Ok(()),
    }
}

/// The error for an item of a list of the file.
pub(crate) fn wrong_item(file: &Path, list: &str, index: usize, message: &str) -> ReplayError {
    ReplayError::invalid(file, one_line(&format!("{list}[{index}]: {message}")))
}

fn validate_scenario(scenario: &FullScenario<Unread>) -> Result<(), Invalid> {
    scenario::validate(scenario)?;
    if scenario.draw.is_empty() {
        return Ok(());
    }
    let message = "expected no such table: a replay contains the values that were drawn";
    Err(Invalid::new(&["draw"], message))
}

pub(crate) fn invalid_scenario(file: &Path, invalid: &Invalid) -> ReplayError {
    ReplayError::invalid(file, one_line(&format!("scenario.{invalid}")))
}
