//! The histories of a run. Drivers with the same property share one.

use super::ProgramId;
use super::output::shown;
use super::stage::Stage;
use crate::protocol::Judgement;
use crate::run::CHECK_BUDGET_STEPS;
use crate::run::metrics::OperationMetrics;
use crate::scenario::system::System;
use crate::scenario::{Invalid, WorkloadSpec};
use crate::workload::{self, Checker, Examined, Generator};
use crate::world::{TraceKind, TracedOutcome};
use serde_json::Value;
use splitbrain_core::{NodeId, Outcome};
use splitbrain_history::{History, ProcessId, What};
use std::collections::BTreeMap;

/// A driver that records in a loop must not fill the memory.
const OPERATIONS_MAX: usize = 1_000_000;

/// Faults can make fewer operations of one kind all fail.
const ATTEMPTS_MIN: usize = 5;

/// The first ID of a process that a driver records, if the harness generates operations, too.
const FIRST_RECORDED: u64 = 1_000_000;

pub(super) struct Track {
    property: String,
    checker: Checker,
    pub(super) generator: Option<Generator>,
    history: History<Value, Value>,
    /// For each of its operations, the position among all operations of the run.
    places: Vec<usize>,
    /// Whether it is only valid because it has no successful read.
    lacks_reads: bool,
}

/// A process that a driver records.
struct Recorded {
    id: ProcessId,
    host: NodeId,
    is_busy: bool,
}

pub(crate) struct Histories {
    tracks: Vec<Track>,
    /// The position of the track of each driver that has one.
    of_driver: BTreeMap<String, usize>,
    operations: usize,
    /// By their program, and by the name that the program has given them.
    recorded: BTreeMap<(ProgramId, String), Recorded>,
    next_process: u64,
    /// The track that the report shows.
    shown: usize,
}

impl Histories {
    /// # Errors
    /// A driver has a wrong workload, model, level or option.
    pub(crate) fn new(system: &System, spec: &WorkloadSpec) -> Result<Histories, Invalid> {
        let (mut tracks, mut of_driver) = (Vec::<Track>::new(), BTreeMap::new());
        for (name, driver) in &system.spec.drivers {
            let Some(property) = driver.history_property() else { continue };
            let known = tracks.iter().position(|track| track.property == property);
            of_driver.insert(name.clone(), known.unwrap_or(tracks.len()));
            if known.is_some() {
                continue;
            }
            let key = if driver.workload.is_some() { "workload" } else { "model" };
            let wrong = |message| Invalid::new(&["drivers", name, key], message);
            let generator =
                driver.workload.as_ref().map(|it| Generator::new(it, &driver.options, spec));
            let (generator, level) =
                (generator.transpose().map_err(wrong)?, driver.level.as_deref());
            let checker = match (&generator, &driver.model) {
                (Some(generator), _) => generator.checker(level),
                (None, Some(model)) => Checker::new(model, level, &driver.options),
                (None, None) => Err("`level` needs a model, such as list-append".to_owned()),
            };
            let (property, history, places) = (property.to_owned(), History::new(), Vec::new());
            tracks.push(Track {
                property,
                checker: checker.map_err(wrong)?,
                generator,
                history,
                places,
                lacks_reads: false,
            });
        }
        let is_generated = tracks.iter().any(|track| track.generator.is_some());
        let next_process = if is_generated { FIRST_RECORDED } else { 0 };
        Ok(Histories {
            tracks,
            of_driver,
            operations: 0,
            recorded: BTreeMap::new(),
            next_process,
            shown: 0,
        })
    }

    pub(super) fn track_of(&self, system: &System, host: NodeId) -> Option<usize> {
        self.of_driver.get(&system.member(host)?.group.name).copied()
    }

    pub(crate) fn generator_of(&self, system: &System, host: NodeId) -> Option<&Generator> {
        self.tracks[self.track_of(system, host)?].generator.as_ref()
    }

    pub(super) fn generator_mut(&mut self, track: usize) -> Option<&mut Generator> {
        self.tracks[track].generator.as_mut()
    }

    pub(super) fn invoke(
        &mut self,
        stage: &mut Stage<'_>,
        node: NodeId,
        process: ProcessId,
        op: Value,
    ) {
        let Some(track) = self.track_of(stage.system, node).map(|it| &mut self.tracks[it]) else {
            return;
        };
        stage.stats.ops_invoked += 1;
        stage.mark(&(process.0, &op));
        stage.record(|| {
            let op = track
                .generator
                .as_ref()
                .map_or_else(|| workload::describe_recorded(&op), |it| it.describe(&op));
            TraceKind::Invoke { node, process, op: shown(&op, 400) }
        });
        track.history.invoke(time_ns(stage), process, op);
        track.places.push(self.operations);
        self.operations += 1;
    }

    /// `op` is given for a generated operation.
    pub(super) fn end(
        &mut self,
        stage: &mut Stage<'_>,
        node: NodeId,
        process: ProcessId,
        op: Option<&Value>,
        outcome: Outcome<Value>,
    ) {
        let Some(track) = self.track_of(stage.system, node).map(|it| &mut self.tracks[it]) else {
            return;
        };
        stage.mark(&(process.0, &outcome));
        stage.record(|| {
            let outcome = match (&outcome, track.generator.as_ref().zip(op)) {
                (Outcome::Ok(answer), Some((it, op))) => {
                    TracedOutcome::Ok(&it.describe_answer(op, answer)).to_string()
                }
                (Outcome::Ok(Value::Object(fields)), None) if fields.is_empty() => {
                    TracedOutcome::Ok("").to_string()
                }
                (Outcome::Ok(answer), None) => {
                    TracedOutcome::Ok(&workload::describe_recorded(answer)).to_string()
                }
                (other, _) => crate::world::describe_outcome(other),
            };
            TraceKind::End { node, process, outcome: shown(&outcome, 400) }
        });
        let now = splitbrain_core::Time::from_nanos(time_ns(stage));
        crate::world::Ended { process, outcome }.record(now, &mut stage.stats, &mut track.history);
    }

    /// Handles a line that a program has appended to the file of the history.
    pub(super) fn on_line(
        &mut self,
        stage: &mut Stage<'_>,
        program: ProgramId,
        host: NodeId,
        line: &str,
    ) {
        if !line.trim().is_empty()
            && let Err(problem) = self.read(stage, program, host, line)
        {
            let (host, line) = (stage.name(host), shown(line, 200));
            stage.give_up(format!("{host} has recorded `{line}`: {}", shown(&problem, 400)));
        }
    }

    fn read(
        &mut self,
        stage: &mut Stage<'_>,
        program: ProgramId,
        host: NodeId,
        line: &str,
    ) -> Result<(), String> {
        if self.track_of(stage.system, host).is_none_or(|it| self.tracks[it].generator.is_some()) {
            return Err("only a driver with the key `model` can record a history".to_owned());
        }
        if self.operations >= OPERATIONS_MAX {
            return Err(format!("a run can have at most {OPERATIONS_MAX} operations"));
        }
        let event = workload::read_event(line)?;
        if event.is_of_nemesis() {
            return Ok(());
        }
        let key = (program, event.process);
        let process = self.recorded.entry(key.clone()).or_insert_with(|| {
            self.next_process += 1;
            Recorded { id: ProcessId(self.next_process - 1), host, is_busy: false }
        });
        let (id, is_invoke) = (process.id, matches!(event.what, What::Invoke(_)));
        match (is_invoke, std::mem::replace(&mut process.is_busy, is_invoke)) {
            (true, true) => {
                return Err(
                    "this process has an open operation: expected a `process` for each thread"
                        .to_owned(),
                );
            }
            (false, false) => {
                return Err(
                    "this process has no open operation: expected its `invoke` first".to_owned()
                );
            }
            _ => {}
        }
        match event.what {
            What::Invoke(op) => self.invoke(stage, host, id, op),
            What::Ok(answer) => self.end(stage, host, id, None, Outcome::Ok(answer)),
            What::Fail => {
                self.end(stage, host, id, None, Outcome::Fail("the driver reports a failure"));
            }
            What::Info => {
                // The operation may still take effect, so the next one belongs to a new process.
                self.recorded.remove(&key);
                self.end(stage, host, id, None, Outcome::Info);
            }
        }
        Ok(())
    }

    /// Ends the open operations of the programs that no longer run. Their outcome is unknown.
    pub(super) fn forget_ended_programs(&mut self, stage: &mut Stage<'_>) {
        let has_ended = |(program, _): &(ProgramId, String), _: &mut Recorded| {
            !stage.programs.contains_key(program)
        };
        let ended: Vec<_> = self.recorded.extract_if(.., has_ended).collect();
        for (_, Recorded { id, host, .. }) in
            ended.into_iter().filter(|(_, process)| process.is_busy)
        {
            self.end(stage, host, id, None, Outcome::Info);
        }
    }

    /// Returns the first violation, or else the first history without a verdict.
    pub(super) fn judge(
        &mut self,
        is_skipped: &dyn Fn(&str) -> bool,
    ) -> Option<(String, Judgement)> {
        let mut unknown = None;
        for (index, track) in
            self.tracks.iter_mut().enumerate().filter(|(_, it)| !is_skipped(&it.property))
        {
            let Examined { judgement, lacks_reads } =
                track.checker.judge(&track.history, CHECK_BUDGET_STEPS);
            track.lacks_reads = lacks_reads && matches!(judgement, Judgement::Valid);
            let judgement = match judgement {
                // Another history may have the operations that the scenario requires.
                Judgement::Valid if track.places.is_empty() && self.operations > 0 => {
                    Judgement::Unknown(format!("the history of {} is empty", track.property))
                }
                judgement => judgement,
            };
            match judgement {
                Judgement::Valid => {}
                Judgement::Unknown(_) => {
                    _ = unknown.get_or_insert((track.property.clone(), judgement));
                }
                Judgement::Invalid { what, mut contradiction } => {
                    let positions =
                        contradiction.operations.iter_mut().chain(&mut contradiction.mentioned);
                    positions.for_each(|position| *position = track.places[*position]);
                    self.shown = index;
                    return Some((
                        track.property.clone(),
                        Judgement::Invalid { what, contradiction },
                    ));
                }
            }
        }
        unknown
    }

    /// Names the kinds of operation that have often failed and never succeeded. A history without
    /// successful writes is nearly always valid.
    pub(super) fn without_success(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for Track { property, history, .. } in &self.tracks {
            let mut kinds: BTreeMap<&str, (usize, bool)> = BTreeMap::new();
            for operation in history.operations().unwrap_or_default() {
                let Some(kind) = operation.op.get("f").and_then(Value::as_str) else { continue };
                let (attempts, has_succeeded) = kinds.entry(kind).or_default();
                *attempts += 1;
                *has_succeeded |= matches!(operation.outcome, splitbrain_history::Outcome::Ok(_));
            }
            kinds.retain(|_, (attempts, has_succeeded)| {
                *attempts >= ATTEMPTS_MIN && !*has_succeeded
            });
            warnings.extend(kinds.into_keys().map(|kind| {
                format!(
                    "in some runs, no `{}` has succeeded, so {property} says little",
                    shown(kind, 60)
                )
            }));
        }
        warnings
    }

    /// Names the histories that any system would have passed.
    pub(super) fn without_reads(&self) -> impl Iterator<Item = String> {
        self.tracks.iter().filter(|track| track.lacks_reads).map(|Track { property, .. }| {
            format!("in some runs, the history had no successful read, so {property} says nothing")
        })
    }

    /// Returns the violated history, or else the first one, as JSON lines.
    pub(super) fn jsonl(&self) -> Option<Vec<u8>> {
        let (mut text, Some(track)) = (Vec::new(), self.tracks.get(self.shown)) else {
            return Some(Vec::new());
        };
        track.checker.write(&track.history, &mut text).ok().map(|()| text)
    }

    /// The options of `splitbrain check` for [`jsonl`](Histories::jsonl).
    pub(super) fn check_arguments(&self) -> Vec<String> {
        self.tracks.get(self.shown).map(|it| it.checker.arguments(&it.history)).unwrap_or_default()
    }

    pub(super) fn measure(&self, metrics: &mut OperationMetrics) {
        self.tracks.iter().for_each(|track| metrics.add_history(&track.history));
    }
}

/// The time of an event in a history. A `first_` command can record before the run has begun.
fn time_ns(stage: &Stage<'_>) -> u64 {
    if stage.has_begun { stage.shown_now().as_nanos() } else { 0 }
}
