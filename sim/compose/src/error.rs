//! Errors, and the places in files that they point to.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// A position in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Place {
    /// The file, relative to [`Options::folder`](crate::Options::folder) if possible.
    pub file: PathBuf,
    /// The line. The first is 1.
    pub line: usize,
    /// The column in characters. The first is 1.
    pub column: usize,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", printable(&self.file.to_string_lossy()), self.line, self.column)
    }
}

/// The reason why a project cannot be read or run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Error {
    /// The cause, if it is in a file.
    pub place: Option<Place>,
    /// One line without control characters. It names the key.
    pub message: String,
}

impl Error {
    pub(crate) fn new(message: impl AsRef<str>) -> Self {
        Self { place: None, message: printable(message.as_ref()) }
    }

    /// Adds a place to an error that has none.
    pub(crate) fn or_at(mut self, spot: &Spot) -> Self {
        self.place.get_or_insert_with(|| spot.place());
        self
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Some(place) => write!(f, "{place}: {}", self.message),
            None => f.write_str(&self.message),
        }
    }
}

impl std::error::Error for Error {}

/// A [`Place`] that is cheap to copy. Each value of a file has one.
#[derive(Clone, Debug)]
pub(crate) struct Spot {
    pub(crate) file: Arc<Path>,
    pub(crate) line: usize,
    pub(crate) column: usize,
}

impl Spot {
    pub(crate) fn place(&self) -> Place {
        Place { file: self.file.to_path_buf(), line: self.line, column: self.column }
    }

    pub(crate) fn error(&self, message: impl AsRef<str>) -> Error {
        Error::new(message).or_at(self)
    }

    pub(crate) fn warning(&self, message: impl AsRef<str>) -> (Place, String) {
        (self.place(), printable(message.as_ref()))
    }
}

/// Escapes what a terminal would act on, and shortens a huge text in its middle.
fn printable(text: &str) -> String {
    const KEPT_CHARS: usize = 400;
    let count = text.chars().count();
    let mut result = String::new();
    for (index, c) in text.chars().enumerate() {
        let reorders = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if index >= KEPT_CHARS && index + KEPT_CHARS < count {
            result.push_str(if index == KEPT_CHARS { "..." } else { "" });
        } else if c.is_control() || reorders {
            result.extend(c.escape_default());
        } else {
            result.push(c);
        }
    }
    result
}

/// The end of a message that proposes the most similar name, or an empty text.
pub(crate) fn suggestion<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    // The distance takes quadratic time.
    const LENGTH_MAX: usize = 64;
    if name.len() > LENGTH_MAX {
        return String::new();
    }
    let lower = name.to_lowercase();
    known
        .into_iter()
        .filter(|other| other.len() <= LENGTH_MAX)
        .map(|other| (strsim::osa_distance(&lower, &other.to_lowercase()), other))
        .filter(|(distance, _)| *distance <= name.len().div_ceil(3))
        .min()
        .map_or_else(String::new, |(_, other)| format!("; did you mean `{other}`?"))
}
