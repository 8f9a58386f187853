//! The bytes on their way to the master: what programs write, and the echo of what is typed.

use super::{BUFFER_BYTES, Modes, QUEUE_BYTES, is_small_letter};
use std::collections::VecDeque;

/// An echo only gets its bytes when it is shown, because they depend on the column.
#[derive(Clone, Copy, Debug)]
pub(super) enum Echo {
    Byte(u8),
    /// A control character in the form `^C`.
    Caret(u8),
    /// The first character of a line follows.
    LineStart,
    /// Goes back over a tab. Its distance is from the tab before it, or else from the line's start.
    OverTab {
        distance: usize,
        follows_tab: bool,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Screen {
    pub(super) bytes: VecDeque<u8>,
    echoes: VecDeque<Echo>,
    column: usize,
    /// The column at which the line that is being typed has begun.
    line_column: usize,
}

impl Screen {
    pub(super) fn has_room(&self) -> bool {
        self.bytes.len() < BUFFER_BYTES + QUEUE_BYTES
    }

    /// If nobody reads them, the oldest echoes are lost.
    pub(super) fn echo(&mut self, echo: Echo) {
        if self.echoes.len() > BUFFER_BYTES {
            self.echoes.pop_front();
        }
        self.echoes.push_back(echo);
    }

    pub(super) fn discard_echoes(&mut self) {
        self.echoes.clear();
    }

    pub(super) fn show_echoes(&mut self, modes: &Modes) {
        while self.has_room()
            && let Some(echo) = self.echoes.pop_front()
        {
            match echo {
                Echo::Byte(byte) => self.put(byte, modes),
                Echo::Caret(byte) => {
                    self.bytes.extend([b'^', byte ^ 0x40]);
                    self.column += 2;
                }
                Echo::LineStart => self.line_column = self.column,
                Echo::OverTab { distance, follows_tab } => {
                    let width = 8 - (distance + if follows_tab { 0 } else { self.line_column }) % 8;
                    self.bytes.extend(std::iter::repeat_n(8, width));
                    self.column = self.column.saturating_sub(width);
                }
            }
        }
    }

    /// Adds a byte as the output flags say.
    pub(super) fn put(&mut self, mut byte: u8, modes: &Modes) {
        match byte {
            _ if !modes.output(libc::OPOST) => {}
            b'\n' => {
                self.bytes.extend(modes.output(libc::ONLCR).then_some(b'\r'));
                if modes.output(libc::ONLCR | libc::ONLRET) {
                    self.column = 0;
                }
                self.line_column = self.column;
            }
            b'\r' if modes.output(libc::ONOCR) && self.column == 0 => return,
            b'\r' => {
                if modes.output(libc::OCRNL) {
                    byte = b'\n';
                }
                if byte == b'\r' || modes.output(libc::ONLRET) {
                    (self.column, self.line_column) = (0, 0);
                }
            }
            b'\t' => {
                let width = 8 - self.column % 8;
                self.column += width;
                if modes.expands_tabs() {
                    return self.bytes.extend(std::iter::repeat_n(b' ', width));
                }
            }
            8 => self.column = self.column.saturating_sub(1),
            _ if byte.is_ascii_control() => {}
            _ => {
                if modes.output(libc::OLCUC) && is_small_letter(byte) {
                    byte -= 32;
                }
                self.column += usize::from(!modes.continues(byte));
            }
        }
        self.bytes.push_back(byte);
    }
}
