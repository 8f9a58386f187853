//! Judges the history of a run, and writes it for `splitbrain check`.

use super::model::Model;
use super::recorded;
use super::typed::AnyWorkload;
use crate::protocol::Judgement;
use serde_json::{Map, Value};
use splitbrain_check::History;
use std::io;

/// The check of a history.
#[derive(Clone, Debug)]
pub(crate) struct Checker(Source);

#[derive(Clone, Debug)]
enum Source {
    /// A driver has recorded the operations.
    Recorded(Model),
    /// A workload has drawn the operations.
    Generated(Box<dyn AnyWorkload>, Option<Model>),
}

/// The result of a check.
#[derive(Debug)]
pub(crate) struct Examined {
    pub(crate) judgement: Judgement,
    /// Whether no answer in a recorded history depends on the state of the system. The model then
    /// accepts any system. A workload has its own reads.
    pub(crate) lacks_reads: bool,
}

impl From<Judgement> for Examined {
    fn from(judgement: Judgement) -> Examined {
        Examined { judgement, lacks_reads: false }
    }
}

impl Checker {
    /// Returns the checker for the histories that a driver records. `model` is the name of a model
    /// of `splitbrain check`. It can also be a level: the model is then guessed. `options` are
    /// `initial`, `permits` and `fail`, as on the command line.
    ///
    /// # Errors
    /// If the name is unknown, or the level or an option does not fit the model.
    pub(crate) fn new(
        model: &str,
        level: Option<&str>,
        options: &Map<String, Value>,
    ) -> Result<Checker, String> {
        Ok(Checker(Source::Recorded(Model::new(model, model, level, options)?)))
    }

    pub(super) fn of_workload(
        name: &str,
        workload: Box<dyn AnyWorkload>,
        level: Option<&str>,
    ) -> Result<Checker, String> {
        let model = match (workload.model(), level) {
            (Some(model), _) => Some(Model::new(model, name, level, &Map::new())?),
            (None, None) => None,
            (None, Some(level)) => {
                return Err(format!("`{name}` has no levels, found `{}`", level.escape_debug()));
            }
        };
        Ok(Checker(Source::Generated(workload, model)))
    }

    /// Judges a history. The positions in a contradiction are those in [`History::operations`].
    ///
    /// The verdict is unknown if the model cannot read the history, or if the check finds no
    /// anomaly but cannot prove the level. A history that keeps a law, such as `bank`, is valid.
    pub(crate) fn judge(&self, history: &History<Value, Value>, budget_steps: u64) -> Examined {
        match &self.0 {
            Source::Recorded(model) => recorded::judge(model, history, budget_steps),
            Source::Generated(workload, model) => {
                workload.judge(history, model.as_ref(), budget_steps).into()
            }
        }
    }

    /// Writes a history. `splitbrain check` with [`Checker::arguments`] gives the same verdict on
    /// the file.
    ///
    /// # Errors
    /// If the writer fails, or a generated history is malformed.
    pub(crate) fn write(
        &self,
        history: &History<Value, Value>,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        match &self.0 {
            Source::Recorded(model) => recorded::write(model, history, out),
            Source::Generated(workload, _) => workload.write(history, out),
        }
    }

    /// Returns the options of `splitbrain check` for the file of a history, such as `--level` and
    /// its value. They are not quoted for a shell.
    pub(crate) fn arguments(&self, history: &History<Value, Value>) -> Vec<String> {
        match &self.0 {
            Source::Recorded(model) | Source::Generated(_, Some(model)) => model.arguments(),
            Source::Generated(workload, None) => {
                let model = workload.model_of_file(history);
                model.map(|model| vec!["--model".to_owned(), model.to_owned()]).unwrap_or_default()
            }
        }
    }
}
