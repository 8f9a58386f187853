//! A model of `splitbrain check` with its options. It judges the text of a history, so the verdict
//! of a run and the verdict on its file cannot differ.

use super::options::Options;
use super::{one_of, unknown};
use crate::protocol::{Contradiction, Judgement};
use crate::run::Refutation;
use serde_json::{Map, Value};
use splitbrain_check::formats::{
    self, CATALOG, Conclusion, Consistency, Demand, Fail, ImportError, Imported, Initial, Known,
    Proof, Wrong,
};
use splitbrain_check::{Budget, Verdict};
use std::fmt;

/// The models that need the option `permits`.
const SEMAPHORES: [&str; 2] = ["semaphore", "counting-semaphore"];

/// The arguments of `splitbrain check`.
#[derive(Clone, Debug)]
pub(super) struct Model {
    /// `None` if the user has only named a level. The model is then guessed.
    name: Option<&'static str>,
    level: Option<Consistency>,
    permits: Option<u64>,
    initial: Initial,
    fail: Fail,
}

pub(super) fn malformed(problem: impl fmt::Display) -> Judgement {
    Judgement::Unknown(format!("the history is malformed: {problem}"))
}

impl Model {
    /// `name` is the name of a model, or of a level. `owner` is the name for errors.
    pub(super) fn new(
        name: &str,
        owner: &str,
        level: Option<&str>,
        options: &Map<String, Value>,
    ) -> Result<Model, String> {
        let rows = formats::candidates(Some(name), None);
        let (name, level) = match (rows.first(), Consistency::named(name), level) {
            (Some(row), _, level) => {
                (Some(row.name), level.map(|level| level_of(owner, &rows, level)).transpose()?)
            }
            (None, Some(level), None) => (None, Some(level)),
            (None, Some(_), Some(_)) => {
                return Err(format!("`{name}` is a level: expected a model, or no second level"));
            }
            (None, None, _) => {
                let models = CATALOG.iter().map(|known| known.name);
                let names = distinct(models.chain(Consistency::all().map(Consistency::name)));
                return Err(unknown("model", name, &names));
            }
        };
        let mut model =
            Model { name, level, permits: None, initial: Initial::Model, fail: Fail::Dropped };
        model.read_options(Options::new(owner, options), owner)?;
        Ok(model)
    }

    fn read_options(&mut self, mut options: Options<'_>, owner: &str) -> Result<(), String> {
        let is_semaphore = self.name.is_some_and(|name| SEMAPHORES.contains(&name));
        if is_semaphore {
            self.permits = options.number("permits", 0..=u32::MAX.into())?;
        }
        let initial = options.get("initial", "a number or a string", |value| match value {
            Value::String(text) if text == "unknown" => Some(Initial::Unknown),
            Value::String(text) => Some(Initial::Value(text.clone())),
            Value::Number(number) => Some(Initial::Value(number.to_string())),
            _ => None,
        })?;
        let fail =
            options.get("fail", r#""dropped" or "observed""#, |value| match value.as_str()? {
                "dropped" => Some(Fail::Dropped),
                "observed" => Some(Fail::Observed),
                _ => None,
            })?;
        options.finish()?;
        (self.initial, self.fail) = (initial.unwrap_or_default(), fail.unwrap_or_default());
        if is_semaphore && self.permits.is_none() && self.initial == Initial::Model {
            return Err(format!(
                "`{owner}`: expected the option `permits`, because a history does not contain \
                 this number"
            ));
        }
        let can_start = |known: &&'static Known| {
            known.begin(self.fail).start_with(&self.initial).is_ok()
                // `Imported::start_with` then takes a model that has initial values.
                || known.name == "rw-register" && self.level.is_none()
        };
        if !self.candidates().iter().any(can_start) {
            return Err(format!(
                "option `initial` of `{owner}`: the model cannot start with this value; only \
                 registers, key-value stores, counters and counting semaphores have initial values"
            ));
        }
        Ok(())
    }

    /// Returns whether the user has selected a level.
    pub(super) fn has_level(&self) -> bool {
        self.level.is_some()
    }

    pub(super) fn is(&self, name: &str) -> bool {
        self.name == Some(name)
    }

    fn candidates(&self) -> Vec<&'static Known> {
        formats::candidates(self.name, self.level)
    }

    /// Returns the options of `splitbrain check` that select this model.
    pub(super) fn arguments(&self) -> Vec<String> {
        let initial = match &self.initial {
            Initial::Value(value) => Some(value.clone()),
            Initial::Unknown => Some("unknown".to_owned()),
            _ => None,
        };
        let options = [
            ("--model", self.name.map(str::to_owned)),
            ("--level", self.level.map(|level| level.to_string())),
            ("--permits", self.permits.map(|permits| permits.to_string())),
            ("--initial", initial),
            ("--fail", (self.fail == Fail::Observed).then(|| "observed".to_owned())),
        ];
        let given = options.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?]));
        given.flatten().collect()
    }

    /// Reads the text of a history.
    pub(super) fn read(&self, text: &[u8]) -> Result<Imported, ImportError> {
        let open = || Ok(text);
        let mut read = formats::import_for(open, None, &self.candidates(), self.level, self.fail)?;
        if self.level.is_some() {
            read.reading.start_with(&self.initial)?;
        } else {
            read.start_with(&self.initial, open, None, self.fail)?;
        }
        Ok(read)
    }

    pub(super) fn unreadable(&self, error: &ImportError) -> Judgement {
        let name = self.name.or(self.level.map(Consistency::name)).unwrap_or_default();
        Judgement::Unknown(format!("the history does not fit `{name}`: {error}"))
    }

    /// Like [`judge`](Model::judge), but a history without an anomaly is valid even if this does not
    /// prove the level.
    pub(super) fn find_violation(&self, read: &Imported) -> Result<Judgement, String> {
        let demand = Demand { level: self.level, permits: self.permits, budget: Budget::default() };
        Ok(match read.reading.judge(&demand).map_err(|error| error.to_string())?.verdict {
            Verdict::Valid => Judgement::Valid,
            Verdict::Invalid(wrong) => invalid(wrong, read),
            Verdict::Unknown(reason) => Judgement::Unknown(reason.to_string()),
        })
    }

    /// Judges a history. The positions in a contradiction are those of the operations of `read`.
    pub(super) fn judge(&self, read: &Imported, budget_steps: u64) -> Judgement {
        let budget = Budget { steps: budget_steps };
        let demand = Demand { level: self.level, permits: self.permits, budget };
        let Conclusion { judgement, proof, unknown_fields, doubt, .. } =
            match read.reading.prove(&demand) {
                Ok((judgement, proof)) => read.conclude(judgement, proof),
                Err(error) => return Judgement::Unknown(error.to_string()),
            };
        let level = judgement.level;
        let reason = match (judgement.verdict, proof) {
            (Verdict::Invalid(wrong), _) => return invalid(wrong, read),
            _ if doubt.is_some() || proof == Proof::UnknownFields => {
                let fields = unknown_fields.join("`, `");
                format!(
                    "the model does not understand `{}`: expected no such field in the history",
                    fields.escape_debug()
                )
            }
            (Verdict::Unknown(reason), _) => reason.to_string(),
            _ if self.name.is_none() && !read.reading.observes() => {
                "no answer depends on the state of the system, so the model is not clear".to_owned()
            }
            (Verdict::Valid, Proof::Complete) => return Judgement::Valid,
            // A law does not prove that a system can have given the answers. But the law is all
            // that the user has asked for, and its check is complete.
            (Verdict::Valid, Proof::Incomplete) if level == Consistency::Law => {
                return Judgement::Valid;
            }
            (Verdict::Valid, Proof::OutOfSteps) => format!(
                "no anomaly was found, but {budget_steps} steps were too few to prove `{level}`"
            ),
            (Verdict::Valid, _) => {
                format!("no anomaly was found, but this does not prove `{level}`")
            }
        };
        Judgement::Unknown(reason)
    }
}

fn invalid(wrong: Wrong, read: &Imported) -> Judgement {
    let contradiction = match &wrong.counterexample {
        Some(counterexample) => {
            let bars = read.reading.bars();
            let describe = |position: usize| Some(bars.get(position)?.words.clone());
            Refutation::offer(&wrong.what, counterexample, &describe);
            Contradiction::from(counterexample)
        }
        None => Contradiction {
            operations: wrong.operations.iter().map(|shown| shown.operation).collect(),
            mentioned: Vec::new(),
        },
    };
    Judgement::Invalid { what: wrong.what, contradiction }
}

/// Returns the level with this name, if one of these rows of the catalog has it.
fn level_of(owner: &str, rows: &[&Known], name: &str) -> Result<Consistency, String> {
    let levels = || rows.iter().flat_map(|known| known.levels).copied();
    levels().find(|level| level.name() == name).ok_or_else(|| {
        let names = distinct(levels().map(Consistency::name));
        match Consistency::named(name) {
            Some(_) => format!("`{owner}` has no level `{name}`: expected {}", one_of(&names)),
            None => unknown("level", name, &names),
        }
    })
}

fn distinct(names: impl Iterator<Item = &'static str>) -> Vec<&'static str> {
    let mut seen = std::collections::BTreeSet::new();
    names.filter(|name| seen.insert(*name)).collect()
}
