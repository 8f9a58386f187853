//! Turns what programs write into lines for the owner: their outputs, and the line files.
//!
//! A line file is an empty real file on each host. So the kernel opens, seeks and describes it, and
//! the machine only takes the writes.

use super::host::files::{DATA_FOLDER, OWN_FOLDER, SHARED_FOLDER};
use super::notices::Notice;
use super::objects::{Kind, Object};
use super::{Event, Machine, Output, ProgramId};
use std::io;
use std::path::{Component, Path, PathBuf};

const LINE_BYTES_MAX: usize = 16 << 20;

/// Each write repeats the unfinished line, so only its end is reported.
const UNFINISHED_BYTES_MAX: usize = 4096;

/// How a line ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    Complete,
    /// The line is longer than 16 MiB. The rest is skipped.
    TooLong,
    /// The file was closed without a line break, for example because its writer was killed.
    Missing,
}

#[derive(Clone, Copy)]
pub(super) enum Destination {
    Output(Output),
    File(usize),
}

/// An output or an open line file of a program.
#[derive(Clone)]
pub(super) struct Printer {
    program: ProgramId,
    destination: Destination,
    partial: Vec<u8>,
    /// Whether the rest of the current line is skipped, because the line is too long.
    skips_line: bool,
    /// Whether the owner wants to know the current line before its end.
    is_watched: bool,
}

impl Printer {
    pub(super) fn new(program: ProgramId, destination: Destination) -> Printer {
        Printer { program, destination, partial: Vec::new(), skips_line: false, is_watched: false }
    }

    pub(super) fn print(
        &mut self,
        bytes: &[u8],
        events: &mut Vec<Event>,
        notices: &mut Vec<Notice>,
    ) {
        let was_unfinished = !self.partial.is_empty();
        for part in bytes.split_inclusive(|&byte| byte == b'\n') {
            let line = part.strip_suffix(b"\n");
            if !self.skips_line {
                self.partial.extend_from_slice(line.unwrap_or(part));
                self.skips_line = self.partial.len() > LINE_BYTES_MAX;
                if self.skips_line {
                    self.emit(Ending::TooLong, events, notices);
                } else if line.is_some() {
                    self.emit(Ending::Complete, events, notices);
                }
            }
            self.skips_line &= line.is_none();
        }
        if let Destination::Output(output) = self.destination
            && self.is_watched
            && (was_unfinished || !self.partial.is_empty())
        {
            let start = self.partial.len().saturating_sub(UNFINISHED_BYTES_MAX);
            let (program, bytes) = (self.program, self.partial[start..].to_vec());
            notices.push(Notice::Unfinished { program, output, bytes });
        }
    }

    pub(super) fn close(&mut self, events: &mut Vec<Event>, notices: &mut Vec<Notice>) {
        if !self.partial.is_empty() {
            self.emit(Ending::Missing, events, notices);
        }
    }

    fn emit(&mut self, ending: Ending, events: &mut Vec<Event>, notices: &mut Vec<Notice>) {
        let (program, bytes) = (self.program, std::mem::take(&mut self.partial));
        match self.destination {
            Destination::Output(output) => {
                events.push(Event::Line {
                    program,
                    output,
                    bytes,
                    is_cut: ending == Ending::TooLong,
                });
            }
            Destination::File(file) => notices.push(Notice::Line { program, file, bytes, ending }),
        }
    }
}

/// The paths of the line files, as programs see them.
#[derive(Clone, Default)]
pub(super) struct LineFiles(Vec<PathBuf>);

impl LineFiles {
    pub(super) fn find(&self, seen: &Path) -> Option<usize> {
        self.0.iter().position(|path| path == seen)
    }
}

impl Machine {
    /// Reports the [unfinished lines](Notice::Unfinished) of a program that has just started.
    pub(crate) fn watch_output(&mut self, program: ProgramId) {
        let is_output =
            |it: &Object| matches!(&it.kind, Kind::Printer(it) if it.program == program);
        for id in self.objects.find_all(is_output) {
            if let Kind::Printer(printer) = &mut self.objects[id].kind {
                printer.is_watched = true;
            }
        }
    }

    /// Creates a file on all hosts whose lines become a [`Notice::Line`]. Returns its number, which
    /// counts from 0. Its path must be in `/splitbrain`, but not in the data or the shared folder.
    pub(crate) fn add_line_file(&mut self, path: &Path) -> io::Result<usize> {
        let is_allowed = path.starts_with(OWN_FOLDER)
            && !path.starts_with(DATA_FOLDER)
            && !path.starts_with(SHARED_FOLDER)
            && path.components().all(|part| part != Component::ParentDir);
        if !is_allowed || self.line_files.find(path).is_some() {
            let expected =
                format!("a new path in {OWN_FOLDER}, outside of {DATA_FOLDER} and {SHARED_FOLDER}");
            let text = format!("{} cannot be a line file: expected {expected}", path.display());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        for host in self.names.hosts() {
            // Each user may write lines.
            self.administer(host, |view| super::folders::write_file(view, path, &[], 0o666))?;
        }
        self.line_files.0.push(path.to_owned());
        Ok(self.line_files.0.len() - 1)
    }
}
