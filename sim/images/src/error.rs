//! What can go wrong, and the message for each case.

use std::fmt::{self, Write};
use std::io;
use std::path::{Path, PathBuf};

use crate::digest::Digest;
use crate::engine::Refusal;
use crate::limits::Limit;

/// The reason why an image or the cache cannot be used. It is displayed as one line.
#[derive(Debug)]
pub struct Error {
    /// The reference or path that the user has given.
    subject: Option<String>,
    problem: Box<Problem>,
}

#[derive(Debug)]
pub(crate) enum Problem {
    BadReference(&'static str),
    /// Neither the cache nor one of these engines has the image.
    Missing(Vec<(String, Refusal)>),
    NotInCache,
    SeveralInCache,
    NotInArchive(Vec<String>),
    SeveralInArchive(Vec<String>),
    Unreadable(PathBuf, io::Error),
    NoImages,
    Damaged(String),
    Compression(&'static str),
    MissingLayer {
        number: usize,
        layers: usize,
        file: String,
    },
    InLayer(Digest, Box<Problem>),
    BadEntry(Vec<u8>, &'static str),
    OtherPlatform(Vec<String>),
    TooLarge(&'static Limit),
    SaveFailed {
        engine: String,
        message: String,
    },
    NoCacheFolder,
    Cache(PathBuf, io::Error),
    InUse,
}

impl Error {
    /// Returns whether the image has a name or ID that neither the cache nor an engine has provided.
    pub fn is_missing(&self) -> bool {
        matches!(*self.problem, Problem::Missing(_) | Problem::NotInCache)
    }

    /// Returns the command of the first engine that works but lacks the image, such as `docker`.
    pub fn running_engine(&self) -> Option<&str> {
        let Problem::Missing(refusals) = &*self.problem else { return None };
        let running = refusals.iter().find(|(_, refusal)| matches!(refusal, Refusal::NoSuchImage));
        running.map(|(engine, _)| engine.as_str())
    }
}

impl Problem {
    pub(crate) fn about(self, subject: impl fmt::Display) -> Error {
        Error { subject: Some(subject.to_string()), problem: Box::new(self) }
    }

    pub(crate) fn alone(self) -> Error {
        Error { subject: None, problem: Box::new(self) }
    }

    pub(crate) fn in_layer(self, layer: Digest) -> Self {
        match self {
            Self::Cache(..) => self,
            _ => Self::InLayer(layer, Box::new(self)),
        }
    }

    /// Explains an error of a decompressor or of the parser for tar files.
    pub(crate) fn of_reading(error: io::Error) -> Self {
        match error.downcast::<Self>() {
            Ok(problem) => problem,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Self::cut_short(),
            // The rest of such a message repeats the bytes of the broken header.
            Err(error) if error.to_string().starts_with("numeric field") => {
                Self::Damaged("a tar header is not valid".into())
            }
            Err(error) => Self::Damaged(error.to_string()),
        }
    }

    pub(crate) fn cut_short() -> Self {
        Self::Damaged("the data ends too early".into())
    }
}

/// Marks an error as one of the cache, as opposed to one of the input.
pub(crate) trait InCache<T> {
    fn in_cache(self, path: &Path) -> Result<T, Problem>;
}

impl<T> InCache<T> for io::Result<T> {
    fn in_cache(self, path: &Path) -> Result<T, Problem> {
        self.map_err(|error| Problem::Cache(path.to_owned(), error))
    }
}

/// Joins the first few items.
fn some(items: &[String]) -> String {
    let rest = if items.len() > 8 { ", ..." } else { "" };
    items[..items.len().min(8)].join(", ") + rest
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BadReference(reason) => write!(f, "this is no valid name of an image: {reason}"),
            Self::Missing(refusals) => {
                f.write_str("the image is not in the cache")?;
                refusals
                    .iter()
                    .try_for_each(|(engine, refusal)| write!(f, "; `{engine}` {refusal}"))
            }
            Self::NotInCache => f.write_str("the image is not in the cache"),
            Self::SeveralInCache => f.write_str("the IDs of several images start like this"),
            Self::NotInArchive(names) => {
                write!(f, "the archive has no such image; it has {}", some(names))
            }
            Self::SeveralInArchive(names) => {
                write!(f, "the archive has several images; add a colon and one of {}", some(names))
            }
            Self::Unreadable(path, error) => write!(f, "cannot read {}: {error}", path.display()),
            Self::NoImages => f.write_str(
                "no `manifest.json` or `index.json` lists an image; expected the output of \
                 `docker save` or an OCI layout",
            ),
            Self::Damaged(detail) => write!(f, "the archive is damaged: {detail}"),
            Self::Compression(name) => write!(
                f,
                "the data is compressed with {name}; expected gzip, zstd or no compression"
            ),
            Self::MissingLayer { number, layers, file } => {
                write!(f, "layer {number} of {layers} is missing: the archive has no file {file}")
            }
            Self::InLayer(layer, problem) => write!(f, "{problem} (in layer {layer})"),
            Self::BadEntry(path, reason) => {
                write!(f, "the entry `{}` {reason}", String::from_utf8_lossy(path))
            }
            Self::OtherPlatform(platforms) => {
                write!(f, "the image is for {}; expected one for linux/amd64", some(platforms))
            }
            Self::TooLarge(limit) => {
                write!(f, "the image exceeds a limit: it has {}", limit.excess)
            }
            Self::SaveFailed { engine, message } => write!(f, "`{engine} save` failed: {message}"),
            Self::NoCacheFolder => {
                f.write_str("the cache of images needs a folder: set SPLITBRAIN_CACHE_DIR or HOME")
            }
            Self::Cache(path, error) => match error.kind() {
                io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => write!(
                    f,
                    "the disk of the cache is full at {}; free some space, or set \
                     SPLITBRAIN_CACHE_DIR to a folder on another disk",
                    path.display()
                ),
                io::ErrorKind::InvalidData => {
                    write!(f, "{} is damaged; clear the cache of images", path.display())
                }
                _ => write!(f, "cannot use the cache at {}: {error}", path.display()),
            },
            Self::InUse => f.write_str("a running process uses the image"),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.subject.iter().map(|subject| format!("{subject}: "));
        // Both parts can quote input, which must not control or flood a terminal.
        for text in subject.chain([self.problem.to_string()]) {
            for (count, character) in text.chars().enumerate() {
                match character {
                    _ if count == 1000 => {
                        f.write_str("... ")?;
                        break;
                    }
                    '\'' | '"' | '\\' => f.write_char(character)?,
                    _ => write!(f, "{}", character.escape_debug())?,
                }
            }
        }
        Ok(())
    }
}

impl std::error::Error for Problem {}
impl std::error::Error for Error {}
