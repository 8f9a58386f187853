//! The events of the parts that only this crate can turn on.

use super::builtin::http::{Request, RequestId};
use super::lines::Ending;
use super::{Machine, Output, ProgramId};
use splitbrain::system::TimedStall;

/// Like an [`Event`](super::Event), it has happened at [`Machine::now`], and makes
/// [`Machine::run_until`] return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// A program has written a line to a [line file](Machine::add_line_file).
    Line {
        program: ProgramId,
        /// The number that `add_line_file` has returned.
        file: usize,
        /// The line without its end.
        bytes: Vec<u8>,
        ending: Ending,
    },
    /// A [watched](Machine::watch_output) program has written to an output. `bytes` is the line that
    /// has no line break yet. It is empty if that line has now ended.
    Unfinished { program: ProgramId, output: Output, bytes: Vec<u8> },
    /// The [built-in HTTP server](Machine::serve_http) has a complete request.
    Request(Request),
    /// The client of a request without an answer has closed its connection.
    ClientLeft(RequestId),
    /// A thread has begun to stall.
    Stalled(TimedStall),
}

impl Machine {
    /// Returns the notices since the last call, in order. Handle them before the events of the same
    /// instant, so that the last lines of a program come before its end.
    pub(crate) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }
}
