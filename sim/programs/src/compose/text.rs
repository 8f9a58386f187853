//! Writes a scenario as TOML with one key on each line, and notes where each line comes from. The
//! usual reader then finds all errors, and they point to the user's own files.

use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::path::PathBuf;
use toml::de::{DeTable, DeValue};

/// A file, and a line in it.
pub(super) type Origin = (PathBuf, Option<usize>);

/// The origins of values by their paths. The empty path must have one.
pub(super) type Origins = BTreeMap<Vec<String>, Origin>;

#[derive(Default)]
pub(super) struct Text {
    pub(super) text: String,
    pub(super) origins: Vec<Origin>,
}

impl Text {
    pub(super) fn of(scenario: &Map<String, Value>, origins: &Origins) -> Text {
        let mut text = Text::default();
        for (key, value) in scenario {
            text.add(&mut vec![key.clone()], (&format!("{} = ", quoted(key)), ""), value, origins);
        }
        text
    }

    fn add(
        &mut self,
        path: &mut Vec<String>,
        (start, end): (&str, &str),
        value: &Value,
        all: &Origins,
    ) {
        let origin = (0..=path.len()).rev().find_map(|length| all.get(&path[..length]));
        let line = |text: &mut Text, line: String| {
            text.text += &(line + "\n");
            text.origins.extend(origin.cloned());
        };
        let (brackets, items): (_, Vec<_>) = match value {
            Value::Object(table) => {
                let item = |(key, value): (&String, _)| (key.clone(), quoted(key) + " = ", value);
                (["{", "}"], table.iter().map(item).collect())
            }
            Value::Array(list) => {
                let item = |(index, value): (usize, _)| (index.to_string(), String::new(), value);
                (["[", "]"], list.iter().enumerate().map(item).collect())
            }
            // A key without a value is like a missing key.
            Value::Null => return,
            Value::String(text) => return line(self, format!("{start}{}{end}", quoted(text))),
            _ => return line(self, format!("{start}{value}{end}")),
        };
        line(self, format!("{start}{}", brackets[0]));
        for (key, start, value) in items {
            path.push(key);
            self.add(path, (&start, ","), value, all);
            path.pop();
        }
        line(self, format!("{}{end}", brackets[1]));
    }
}

/// A string in JSON is also a string in TOML, which only forbids one more character.
fn quoted(text: &str) -> String {
    Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

/// Adds the lines of all values of a file in TOML. Existing origins stay.
pub(super) fn add_origins(text: &str, file: &std::path::Path, origins: &mut Origins) {
    let Ok(document) = DeTable::parse(text) else { return };
    let breaks: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    let mut left: Vec<_> =
        document.get_ref().iter().map(|(key, it)| (vec![key.to_string()], it)).collect();
    while let Some((path, value)) = left.pop() {
        let below = |key: String| [&path[..], &[key]].concat();
        match value.get_ref() {
            DeValue::Table(table) => {
                left.extend(table.iter().map(|(key, it)| (below(key.to_string()), it)));
            }
            DeValue::Array(list) => {
                left.extend(list.iter().zip(0..).map(|(it, at)| (below(format!("{at}")), it)));
            }
            _ => {}
        }
        let line = 1 + breaks.partition_point(|&at| at < value.span().start);
        origins.entry(path).or_insert((file.to_owned(), Some(line)));
    }
}
