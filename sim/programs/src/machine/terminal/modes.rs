//! The settings of a terminal, as termios(3) describes them.

/// The special characters in the kernel's `struct termios`.
const CHARACTERS: usize = 19;

/// The sizes of `struct termios`, and of `struct termios2`, which adds two speeds.
pub(crate) const MODES_BYTES: usize = 17 + CHARACTERS;
pub(crate) const MODES_WITH_SPEEDS_BYTES: usize = MODES_BYTES + 8;

/// In bits per second, by their codes. The code without a speed is `BOTHER`.
const SPEEDS: [u32; 32] = [
    0, 50, 75, 110, 134, 150, 200, 300, 600, 1_200, 1_800, 2_400, 4_800, 9_600, 19_200, 38_400, 0,
    57_600, 115_200, 230_400, 460_800, 500_000, 576_000, 921_600, 1_000_000, 1_152_000, 1_500_000,
    2_000_000, 2_500_000, 3_000_000, 3_500_000, 4_000_000,
];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Modes {
    input: u32,
    output: u32,
    control: u32,
    local: u32,
    line: u8,
    characters: [u8; CHARACTERS],
    /// For input and for output. They have no effect on a pseudo-terminal.
    speeds: [u32; 2],
}

impl Default for Modes {
    fn default() -> Modes {
        let echoes = libc::ECHO | libc::ECHOE | libc::ECHOK | libc::ECHOCTL | libc::ECHOKE;
        Modes {
            input: libc::ICRNL | libc::IXON,
            output: libc::OPOST | libc::ONLCR,
            control: libc::B38400 | libc::CS8 | libc::CREAD,
            local: libc::ISIG | libc::ICANON | libc::IEXTEN | echoes,
            line: 0,
            characters: *b"\x03\x1c\x7f\x15\x04\0\x01\0\x11\x13\x1a\0\x12\x0f\x17\x16\0\0\0",
            speeds: [38_400; 2],
        }
    }
}

impl Modes {
    /// Each of these returns whether any of the flags is set.
    pub(crate) fn input(&self, flags: u32) -> bool {
        self.input & flags != 0
    }

    pub(crate) fn output(&self, flags: u32) -> bool {
        self.output & flags != 0
    }

    pub(crate) fn local(&self, flags: u32) -> bool {
        self.local & flags != 0
    }

    pub(super) fn expands_tabs(&self) -> bool {
        self.output & libc::TABDLY == libc::XTABS
    }

    /// `index` is a constant such as `VMIN`.
    pub(crate) fn character(&self, index: usize) -> u8 {
        self.characters[index]
    }

    /// Whether a byte is this special character. 0 turns one off.
    pub(super) fn is(&self, byte: u8, index: usize) -> bool {
        byte != 0 && byte == self.characters[index]
    }

    /// Whether a byte belongs to the character before it.
    pub(super) fn continues(&self, byte: u8) -> bool {
        self.input(libc::IUTF8) && byte & 0xc0 == 0x80
    }

    /// A `struct termios2`.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let flags = [self.input, self.output, self.control, self.local].map(u32::to_le_bytes);
        let speeds = self.speeds.map(u32::to_le_bytes);
        [flags.as_flattened(), &[self.line], &self.characters, speeds.as_flattened()].concat()
    }

    /// Returns the modes after a program has set a `struct termios` or a `struct termios2`.
    pub(crate) fn replaced_with(&self, given: &[u8]) -> Modes {
        let mut bytes = self.encode();
        bytes[..given.len()].copy_from_slice(given);
        let word = |at: usize| u32::from_le_bytes(std::array::from_fn(|index| bytes[at + index]));
        // A pseudo-terminal always carries 8 bits without parity.
        let control = word(8) & !(libc::CSIZE | libc::PARENB) | libc::CS8 | libc::CREAD;
        let speed = |code: u32, at| match code & libc::CBAUD {
            libc::BOTHER => word(at),
            code => SPEEDS[(code & 15) as usize + if code > 15 { 16 } else { 0 }],
        };
        let of_output = speed(control, MODES_BYTES + 4);
        let has_own = control & libc::CIBAUD != 0;
        let of_input =
            if has_own { speed(control >> libc::IBSHIFT, MODES_BYTES) } else { of_output };
        Modes {
            input: word(0),
            output: word(4),
            control,
            local: word(12),
            line: bytes[16],
            characters: std::array::from_fn(|index| bytes[17 + index]),
            speeds: [of_input, of_output],
        }
    }
}
