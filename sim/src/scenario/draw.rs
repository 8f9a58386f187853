//! The `[draw]` table: values of a scenario that each seed chooses from a list.

use super::invalid::Invalid;
use super::overrides::set_value;
use serde::{Deserialize, Serialize};
use splitbrain_core::{Purpose, Seed};
use std::collections::BTreeMap;
use toml::{Table, Value};

/// Maps the paths of values to their alternatives: `"settings.reads" = ["log", "lease"]`. Each seed
/// draws one alternative per value, with equal probability. This tests many combinations of
/// features (swarm testing: Groce et al., ISSTA 2012).
///
/// A whole table, such as `settings`, can also have alternatives. Each alternative is then a table
/// with some of the values. A seed draws these values together, so they can depend on each other.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Draw(BTreeMap<String, Vec<Value>>);

/// The maximum number of combinations. All of them are validated when the scenario is loaded, so an
/// invalid one cannot stay hidden until a rare seed draws it.
const COMBINATIONS_MAX: usize = 1000;

impl Draw {
    /// Returns whether no values are drawn.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether anything below this key of the scenario is drawn.
    pub(super) fn changes(&self, key: &str) -> bool {
        self.0.keys().any(|path| path.split('.').next().map(str::trim) == Some(key))
    }

    /// Prevents seeds from replacing a value that an override (`--set`) has set. `scenario`
    /// contains this value. Removes the alternatives for the path of the value. An alternative can
    /// also be a table that contains the path. If any of these tables has the value of the
    /// override, removes the tables with other values. Otherwise, removes the key from all tables.
    pub(super) fn fix(&mut self, path: &str, scenario: &Table) {
        self.0.remove(path);
        let Some((name, rest)) = path.split_once('.') else {
            return;
        };
        let keys: Vec<&str> = rest.split('.').collect();
        let value = scenario.get(name).and_then(|table| get(table, &keys));
        if let Some(alternatives) = self.0.get_mut(name) {
            if alternatives.iter().any(|table| get(table, &keys) == value) {
                alternatives.retain(|table| get(table, &keys).is_none_or(|own| Some(own) == value));
            } else {
                for table in alternatives.iter_mut() {
                    remove(table, &keys);
                }
            }
        }
    }

    /// Returns the number of combinations.
    pub(super) fn combinations(&self) -> Result<usize, Invalid> {
        let mut product = 1_usize;
        for (path, alternatives) in &self.0 {
            let wrong = |message: String| Invalid::new(&["draw", path], message);
            if alternatives.is_empty() {
                return Err(wrong("expected at least one alternative".to_owned()));
            }
            let is_table = !path.contains('.') && alternatives.iter().all(Value::is_table);
            if (!path.contains('.') && !is_table) || path.split('.').next() == Some("draw") {
                return Err(wrong(
                    "expected the path of a value in a table, as in \"settings.reads\"".to_owned(),
                ));
            }
            product = product.saturating_mul(alternatives.len());
            if product > COMBINATIONS_MAX {
                let message = format!("more than {COMBINATIONS_MAX} combinations of alternatives");
                return Err(wrong(message));
            }
        }
        Ok(product)
    }

    /// Returns the paths and values of this combination.
    fn assignments(&self, combination: usize) -> impl Iterator<Item = (&str, &Value)> {
        // Repeated division with remainder selects one alternative for each path.
        let mut rest = combination;
        self.0.iter().map(move |(path, alternatives)| {
            let index = rest % alternatives.len();
            rest /= alternatives.len();
            (path.as_str(), &alternatives[index])
        })
    }

    /// Sets the values of this combination in the table of a scenario.
    pub(super) fn apply(&self, combination: usize, table: &mut Table) -> Result<(), Invalid> {
        for (path, value) in self.assignments(combination) {
            let is_table = !path.contains('.');
            let set = if is_table { set_values } else { set_value };
            set(table, path, value.clone())
                .map_err(|message| Invalid::new(&["draw", path], message))?;
        }
        Ok(())
    }

    /// Returns the values of this combination as text: `settings.reads = "log", ..`.
    pub(crate) fn describe(&self, combination: usize) -> String {
        let assignments =
            self.assignments(combination).map(|(path, value)| format!("{path} = {value}"));
        assignments.collect::<Vec<_>>().join(", ")
    }
}

/// Sets each value of the table `value`. The other values of the table at this path stay.
fn set_values(table: &mut Table, path: &str, value: Value) -> Result<(), String> {
    let Value::Table(values) = value else {
        return set_value(table, path, value);
    };
    let mut values = values.into_iter();
    values.try_for_each(|(key, value)| set_values(table, &format!("{path}.{key}"), value))
}

/// Returns the value at this path in nested tables.
fn get<'a>(value: &'a Value, keys: &[&str]) -> Option<&'a Value> {
    keys.iter().try_fold(value, |value, key| value.get(key))
}

/// Removes the value at this path in nested tables.
fn remove(value: &mut Value, keys: &[&str]) {
    let Some((last, path)) = keys.split_last() else {
        return;
    };
    let inner = path.iter().try_fold(value, |value, key| value.get_mut(key));
    if let Some(Value::Table(table)) = inner {
        table.remove(*last);
    }
}

/// Returns the index of the combination that this seed draws.
pub(crate) fn drawn_by(seed: Seed, combinations: usize) -> usize {
    seed.stream(Purpose::Scenario).index(combinations)
}
