//! Validation errors, and the lines that they refer to.

use super::error::{ScenarioError, one_line};
use std::path::{Path, PathBuf};
use toml::de::{DeTable, DeValue};

/// The text of a scenario.
#[derive(Clone, Debug)]
pub(crate) struct SourceText {
    pub(crate) text: String,
    pub(crate) file: PathBuf,
    /// If the text was made from other files: the file and the line behind each of its lines.
    pub(crate) origins: Vec<(PathBuf, Option<usize>)>,
}

impl SourceText {
    /// Moves an error in the text to the place that the user has written.
    pub(crate) fn at_origin(&self, error: ScenarioError) -> ScenarioError {
        match error {
            ScenarioError::Wrong { file, line: Some(line), message }
                if !self.origins.is_empty() =>
            {
                let (file, line) = self.origins.get(line - 1).cloned().unwrap_or((file, None));
                ScenarioError::Wrong { file, line, message }
            }
            error => error,
        }
    }
}

/// A validation error with the path of the value that is invalid, such as `["nemesis", "2",
/// "lasting"]`.
#[derive(Debug)]
pub(crate) struct Invalid {
    path: Vec<String>,
    message: String,
}

impl std::fmt::Display for Invalid {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let colon = if self.path.is_empty() { "" } else { ": " };
        write!(f, "{}{colon}{}", self.path.join("."), self.message)
    }
}

impl Invalid {
    pub(crate) fn new(path: &[&str], message: impl Into<String>) -> Invalid {
        Invalid { path: path.iter().map(|&key| key.to_owned()).collect(), message: message.into() }
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Describes the error, with the line of its key if the text has one.
    pub(crate) fn located(self, source: Option<&SourceText>) -> String {
        match source.filter(|_| !self.path.is_empty()) {
            Some(source) => {
                source.at_origin(self.with_line(&source.text, &source.file)).to_string()
            }
            None => one_line(&self.to_string()),
        }
    }

    pub(crate) fn with_line(self, text: &str, file: &Path) -> ScenarioError {
        let line = locate(text, &self.path).map(|offset| line_of(text, offset));
        ScenarioError::Wrong { file: file.to_owned(), line, message: one_line(&self.to_string()) }
    }
}

/// Returns the position of the value at this path in the text. If the value is missing, returns the
/// position of the closest table or list around it, or `None` if there is none.
fn locate(text: &str, path: &[String]) -> Option<usize> {
    let document = DeTable::parse(text).ok()?;
    let (first, rest) = path.split_first()?;
    let table = |name: &str| document.get_ref().get(name);
    let mut value = table(first).or_else(|| table("programs").filter(|_| first == "settings"))?;
    let mut offset = value.span().start;
    for key in rest {
        let next = match value.get_ref() {
            DeValue::Table(table) => table.get(key.as_str()),
            DeValue::Array(list) => key.parse::<usize>().ok().and_then(|index| list.get(index)),
            _ => None,
        };
        let Some(next) = next else { break };
        value = next;
        offset = value.span().start;
    }
    Some(offset)
}

pub(super) fn line_of(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|&byte| byte == b'\n').count()
}
