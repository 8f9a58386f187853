//! The line discipline: turns what the master writes into lines, echoes and signals.

use super::screen::{Echo, Screen};
use super::{BUFFER_BYTES, Modes, QUEUE_BYTES, is_capital, is_small_letter};
use std::collections::VecDeque;

const BLANK_OUT: [u8; 3] = [8, b' ', 8];

const SIGNALS: [(usize, i32); 3] =
    [(libc::VINTR, libc::SIGINT), (libc::VQUIT, libc::SIGQUIT), (libc::VSUSP, libc::SIGTSTP)];

#[derive(Clone, Debug)]
struct Line {
    bytes: Vec<u8>,
    /// Whether `VEOF` has ended it. That character takes a place, but is not read.
    has_end_mark: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Flow {
    #[default]
    Running,
    /// By `VSTOP`.
    Stopped,
    /// By `tcflow`, which no character undoes.
    Suspended,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Erased {
    Character,
    Word,
    Line,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Discipline {
    modes: Modes,
    /// What the master has written, and what has not found room yet.
    typed: VecDeque<u8>,
    lines: VecDeque<Line>,
    /// The places that `lines` take.
    lines_bytes: usize,
    /// The line that is being typed. Without `ICANON`, it has all input.
    line: Vec<u8>,
    screen: Screen,
    flow: Flow,
    is_quoting: bool,
    /// Whether `ECHOPRT` has shown its `\`, but not yet its `/`.
    is_printing_erased: bool,
    signals: Vec<i32>,
}

impl Discipline {
    pub(crate) fn modes(&self) -> &Modes {
        &self.modes
    }

    pub(crate) fn is_canonical(&self) -> bool {
        self.modes.local(libc::ICANON)
    }

    pub(crate) fn set_modes(&mut self, modes: Modes) {
        let old = std::mem::replace(&mut self.modes, modes);
        if old.local(libc::ICANON) != self.is_canonical() {
            (self.is_quoting, self.is_printing_erased, self.lines_bytes) = (false, false, 0);
            let join = |line: Line| line.bytes.into_iter().chain(line.has_end_mark.then_some(0));
            self.line.splice(..0, self.lines.drain(..).flat_map(join));
            if self.is_canonical() && !self.line.is_empty() {
                let has_end_mark = self.line.pop_if(|last| *last == 0).is_some();
                self.end_line(has_end_mark);
            }
        }
        if old.input(libc::IXON) && !modes.input(libc::IXON) {
            self.start();
        }
        self.advance();
    }

    /// The signals for the foreground group since the last call.
    pub(crate) fn take_signals(&mut self) -> Vec<i32> {
        std::mem::take(&mut self.signals)
    }

    /// How many bytes the master can write.
    pub(crate) fn input_room(&self) -> usize {
        QUEUE_BYTES.saturating_sub(self.typed.len())
    }

    /// Takes what the master writes. Returns how many bytes have found room.
    pub(crate) fn type_in(&mut self, bytes: &[u8]) -> usize {
        let count = bytes.len().min(self.input_room());
        self.typed.extend(&bytes[..count]);
        self.advance();
        count
    }

    /// The answer of `FIONREAD` for the slave.
    pub(crate) fn input_bytes(&self) -> usize {
        let in_lines = || self.lines.iter().map(|line| line.bytes.len()).sum();
        if self.is_canonical() { in_lines() } else { self.line.len() }
    }

    /// Whether `poll` reports input. Without a timer, it waits for `VMIN` bytes.
    pub(crate) fn is_readable(&self) -> bool {
        let needed = match self.modes.character(libc::VTIME) {
            0 => self.modes.character(libc::VMIN).max(1),
            _ => 1,
        };
        !self.lines.is_empty() || !self.is_canonical() && self.line.len() >= needed.into()
    }

    /// Takes input, but at most one line. `None` if there is none, and no bytes for an end of file.
    pub(crate) fn read_input(&mut self, limit: usize) -> Option<Vec<u8>> {
        let source = match self.lines.front_mut() {
            Some(line) => &mut line.bytes,
            None if self.modes.local(libc::ICANON) || self.line.is_empty() => return None,
            None => &mut self.line,
        };
        let bytes: Vec<u8> = source.drain(..limit.min(source.len())).collect();
        if self.is_canonical() {
            let ended = self.lines.pop_front_if(|line| line.bytes.is_empty());
            self.lines_bytes -= bytes.len() + usize::from(ended.is_some_and(|it| it.has_end_mark));
        }
        self.advance();
        Some(bytes)
    }

    /// Drops what a side has not read, or what it has written. It cannot take back the bytes that
    /// have reached the buffer of the other side.
    pub(crate) fn discard(&mut self, is_master: bool, [unread, written]: [bool; 2]) {
        if if is_master { written } else { unread } {
            self.typed.clear();
        }
        match is_master {
            true if unread => self.screen.bytes.clear(),
            false if written => self.screen.bytes.truncate(BUFFER_BYTES),
            _ => {}
        }
        if unread && !is_master {
            self.discard_lines();
        }
    }

    pub(crate) fn discard_lines(&mut self) {
        (self.lines, self.lines_bytes, self.line) = (VecDeque::new(), 0, Vec::new());
        self.is_printing_erased = false;
    }

    pub(crate) fn is_writable(&self) -> bool {
        self.flow == Flow::Running && self.screen.has_room()
    }

    /// Takes output of the slave. Returns how many bytes have found room.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> usize {
        for (count, &byte) in bytes.iter().enumerate() {
            if !self.is_writable() {
                return count;
            }
            self.screen.put(byte, &self.modes);
        }
        bytes.len()
    }

    /// How many bytes one read of the master can get.
    pub(crate) fn output_bytes(&self) -> usize {
        self.screen.bytes.len().min(BUFFER_BYTES)
    }

    pub(crate) fn read_output(&mut self, limit: usize) -> Vec<u8> {
        let bytes = self.screen.bytes.drain(..limit.min(self.output_bytes())).collect();
        self.advance();
        bytes
    }

    /// Sends a special character such as `VSTOP` to the master, even if the output is stopped.
    pub(crate) fn send_character(&mut self, index: usize) {
        let byte = self.modes.character(index);
        self.screen.bytes.extend((byte != 0 && self.screen.has_room()).then_some(byte));
    }

    pub(crate) fn suspend(&mut self, is_suspended: bool) {
        if is_suspended || self.flow == Flow::Suspended {
            self.flow = if is_suspended { Flow::Suspended } else { Flow::Running };
        }
        self.advance();
    }

    fn start(&mut self) {
        if self.flow == Flow::Stopped {
            self.flow = Flow::Running;
        }
    }

    fn show_echoes(&mut self) {
        if self.flow == Flow::Running {
            self.screen.show_echoes(&self.modes);
        }
    }

    /// A line that fills the buffer alone must still get its end, so it loses further characters.
    fn advance(&mut self) {
        while (self.lines_bytes + self.line.len() < BUFFER_BYTES
            || self.is_canonical() && self.lines.is_empty())
            && let Some(byte) = self.typed.pop_front()
        {
            self.receive(byte);
        }
        self.show_echoes();
    }

    fn receive(&mut self, mut byte: u8) {
        let modes = self.modes;
        if modes.input(libc::ISTRIP) {
            byte &= 0x7f;
        }
        if modes.input(libc::IUCLC) && modes.local(libc::IEXTEN) && is_capital(byte) {
            byte += 32;
        }
        let is_quoted = std::mem::take(&mut self.is_quoting);
        if !is_quoted && self.control(byte) {
            return;
        }
        if modes.input(libc::IXON) && modes.input(libc::IXANY) && self.flow == Flow::Stopped {
            self.start();
            self.show_echoes();
        }
        let translated = match byte {
            _ if is_quoted => return self.add(byte, self.echo_of(byte)),
            b'\r' if modes.input(libc::IGNCR) => return,
            b'\r' if modes.input(libc::ICRNL) => b'\n',
            b'\n' if modes.input(libc::INLCR) => b'\r',
            _ => byte,
        };
        if !self.is_canonical() || !self.edit(translated) {
            let is_return = (byte, translated) == (b'\r', b'\n');
            let echo = if is_return { Echo::Byte(b'\n') } else { self.echo_of(translated) };
            self.add(translated, echo);
        }
    }

    /// Returns whether the byte controls the flow or raises a signal.
    fn control(&mut self, byte: u8) -> bool {
        let modes = self.modes;
        let signal = SIGNALS.iter().find(|(index, _)| modes.is(byte, *index));
        if modes.input(libc::IXON) && modes.is(byte, libc::VSTART) {
            self.start();
            self.show_echoes();
        } else if modes.input(libc::IXON) && modes.is(byte, libc::VSTOP) {
            if self.flow == Flow::Running {
                self.flow = Flow::Stopped;
            }
        } else if let Some(&(_, signal)) = signal.filter(|_| modes.local(libc::ISIG)) {
            self.signals.push(signal);
            if !modes.local(libc::NOFLSH) {
                self.discard_lines();
                self.screen.bytes.truncate(BUFFER_BYTES);
                self.screen.discard_echoes();
            }
            if modes.input(libc::IXON) {
                self.start();
            }
            self.echo(self.echo_of(byte));
        } else {
            return false;
        }
        true
    }

    /// Returns whether the byte changes or ends the line.
    fn edit(&mut self, byte: u8) -> bool {
        let modes = self.modes;
        let is_extended = |index| modes.local(libc::IEXTEN) && modes.is(byte, index);
        match byte {
            _ if modes.is(byte, libc::VERASE) => self.erase(Erased::Character),
            _ if is_extended(libc::VWERASE) => self.erase(Erased::Word),
            _ if modes.is(byte, libc::VKILL) => self.erase(Erased::Line),
            _ if is_extended(libc::VLNEXT) => {
                self.is_quoting = true;
                self.finish_erasing();
                if modes.local(libc::ECHOCTL) {
                    self.echo_bytes(b"^\x08");
                }
            }
            _ if is_extended(libc::VREPRINT) && modes.local(libc::ECHO) => {
                self.finish_erasing();
                self.echo(self.echo_of(byte));
                self.echo_bytes(b"\n");
                for byte in self.line.clone() {
                    self.echo(self.echo_of(byte));
                }
            }
            b'\n' => {
                if modes.local(libc::ECHO | libc::ECHONL) {
                    self.screen.echo(Echo::Byte(byte));
                }
                self.line.push(byte);
                self.end_line(false);
            }
            _ if modes.is(byte, libc::VEOF) => self.end_line(true),
            _ if modes.is(byte, libc::VEOL) || is_extended(libc::VEOL2) => {
                self.echo_in_line(self.echo_of(byte));
                self.line.push(byte);
                self.end_line(false);
            }
            _ => return false,
        }
        true
    }

    fn add(&mut self, byte: u8, echo: Echo) {
        self.finish_erasing();
        self.echo_in_line(echo);
        // `PARMRK` doubles the byte with which it would mark an error.
        let copies = 1 + usize::from(byte == 0xff && self.modes.input(libc::PARMRK));
        if self.line.len() < BUFFER_BYTES {
            self.line.extend(std::iter::repeat_n(byte, copies));
        }
    }

    fn end_line(&mut self, has_end_mark: bool) {
        self.lines_bytes += self.line.len() + usize::from(has_end_mark);
        self.lines.push_back(Line { bytes: std::mem::take(&mut self.line), has_end_mark });
    }

    fn echo_of(&self, byte: u8) -> Echo {
        let has_caret = self.modes.local(libc::ECHOCTL) && byte.is_ascii_control() && byte != b'\t';
        if has_caret { Echo::Caret(byte) } else { Echo::Byte(byte) }
    }

    fn echo(&mut self, echo: Echo) {
        if self.modes.local(libc::ECHO) {
            self.screen.echo(echo);
        }
    }

    fn echo_bytes(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.echo(Echo::Byte(byte));
        }
    }

    fn echo_in_line(&mut self, echo: Echo) {
        if self.line.is_empty() {
            self.echo(Echo::LineStart);
        }
        self.echo(echo);
    }

    fn finish_erasing(&mut self) {
        if self.modes.local(libc::ECHO) && std::mem::take(&mut self.is_printing_erased) {
            self.echo_bytes(b"/");
        }
    }

    fn erase(&mut self, what: Erased) {
        let modes = self.modes;
        if self.line.is_empty() {
            return;
        }
        let is_visual =
            [libc::ECHO, libc::ECHOK, libc::ECHOKE, libc::ECHOE].map(|it| modes.local(it));
        if what == Erased::Line && is_visual != [true; 4] {
            self.line.clear();
            self.finish_erasing();
            self.echo(self.echo_of(modes.character(libc::VKILL)));
            if modes.local(libc::ECHOK) {
                self.echo_bytes(b"\n");
            }
            return;
        }
        let mut is_in_word = false;
        while let Some(start) = self.line.iter().rposition(|&byte| !modes.continues(byte)) {
            let first = self.line[start];
            let is_letter =
                is_capital(first) || is_small_letter(first) || matches!(first, b'0'..=b'9' | b'_');
            if what == Erased::Word && is_in_word && !is_letter {
                break;
            }
            is_in_word |= is_letter;
            let character = self.line.split_off(start);
            if modes.local(libc::ECHO) {
                self.show_erased(&character, what);
            }
            if what == Erased::Character {
                break;
            }
        }
        if self.line.is_empty() {
            self.finish_erasing();
        }
    }

    fn show_erased(&mut self, character: &[u8], what: Erased) {
        let modes = self.modes;
        let width = |&byte: &u8| match self.echo_of(byte) {
            Echo::Caret(_) => 2,
            _ => usize::from(!byte.is_ascii_control() && !modes.continues(byte)),
        };
        if modes.local(libc::ECHOPRT) {
            if !std::mem::replace(&mut self.is_printing_erased, true) {
                self.echo_bytes(b"\\");
            }
            for &byte in character {
                self.echo(self.echo_of(byte));
            }
        } else if what == Erased::Character && !modes.local(libc::ECHOE) {
            self.echo(self.echo_of(modes.character(libc::VERASE)));
        } else if character[0] == b'\t' {
            let distance = self.line.iter().rev().take_while(|&&it| it != b'\t').map(width).sum();
            self.echo(Echo::OverTab { distance, follows_tab: self.line.contains(&b'\t') });
        } else {
            self.echo_bytes(&BLANK_OUT.repeat(width(&character[0])));
        }
    }
}
