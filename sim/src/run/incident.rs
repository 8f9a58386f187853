//! What the harness has seen happen to a host. A program can print the same words, so reports use
//! this data and not the notes of the trace.

use crate::volume::Loss;
use splitbrain_core::{NodeId, Time};
use std::fmt::{self, Write as _};
use std::path::PathBuf;

/// A description names this many of the changes that a crash has lost.
const LOSSES_SHOWN: usize = 5;

#[derive(Clone, Debug)]
pub(crate) struct Incident {
    pub(crate) at: Time,
    pub(crate) host: NodeId,
    pub(crate) kind: IncidentKind,
}

#[derive(Clone, Debug)]
pub(crate) enum IncidentKind {
    /// A loss of power has undone these changes. There is at least one.
    Losses(Vec<Loss>),
    /// A fault has damaged a file.
    WrongBit { file: PathBuf, offset: u64 },
    /// A program has ended by itself, for this reason.
    Halt(String),
}

/// The words after the name of the host.
impl fmt::Display for IncidentKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = match self {
            IncidentKind::Losses(losses) => format!("loses {}", list(losses)),
            IncidentKind::WrongBit { file, offset } => {
                format!("has a wrong bit in byte {offset} of {}", file.display())
            }
            IncidentKind::Halt(reason) => format!("halts: {reason}"),
        };
        // Programs choose the names of their files.
        words.chars().try_for_each(|it| match it {
            _ if it.is_control() => write!(f, "{}", it.escape_default()),
            _ => f.write_char(it),
        })
    }
}

/// If there are too many losses, one file must not hide the others with its ranges of bytes.
fn list(losses: &[Loss]) -> String {
    let mut shown: Vec<&Loss> = losses.iter().collect();
    if shown.len() > LOSSES_SHOWN {
        shown.dedup_by(|a, b| matches!((a, b), (Loss::Bytes(a, _), Loss::Bytes(b, _)) if a == b));
        shown.truncate(LOSSES_SHOWN);
    }
    let text = shown.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match losses.len() - shown.len() {
        0 => text,
        1 => format!("{text} and 1 more change"),
        more => format!("{text} and {more} more changes"),
    }
}
