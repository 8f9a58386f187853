//! Finds the instructions of a program or library whose results differ between runs.
//!
//! The same bytes can be a part of another instruction, or of a table between two functions. So the
//! search decodes from the start of the function, which the tables for unwinding name. Stripped files
//! have these tables, too.

use super::binary::{Binary, Elf, Text, texts};
use super::frames::CallFrames;
use iced_x86::{Decoder, DecoderOptions, Instruction, Mnemonic};

/// The opcode of `rdrand`, `rdseed` and `rdpid`. The next byte is at least [`REGISTER_FORM`] in these
/// three, and smaller in `cmpxchg16b` and `xsavec`.
pub(crate) const OPCODE: [u8; 2] = [0x0f, 0xc7];
pub(crate) const REGISTER_FORM: u8 = 0xf0;

/// Without a known start of the function, decoding starts this far before an instruction. A decoder
/// that starts inside an instruction finds the true boundaries after a few more.
const RUN_UP_BYTES: usize = 256;

/// Returns the offsets of the [`OPCODE`] of these instructions.
pub(super) fn search(binary: &Binary, file: &Elf<'_>) -> Vec<u64> {
    let mut offsets = Vec::new();
    for text in texts(file) {
        for at in memchr::memmem::find_iter(text.bytes, &OPCODE) {
            if text.bytes.get(at + OPCODE.len()).is_some_and(|&next| next >= REGISTER_FORM)
                && text.has_instruction_at(at, binary.frames())
            {
                offsets.push(text.offset + at as u64);
            }
        }
    }
    offsets
}

impl Text<'_> {
    /// Returns whether the opcode at this index belongs to one of the three instructions.
    fn has_instruction_at(&self, at: usize, frames: &CallFrames) -> bool {
        let address = self.address.wrapping_add(at as u64);
        let index = |address: u64| (address.saturating_sub(self.address) as usize).min(at);
        let before = frames.function_before(address).map(|(function, _)| function);
        let own = before.filter(|function| function.contains(&address));
        let start = match own {
            Some(function) => index(function.start),
            None => before.map_or(0, |one| index(one.end)).max(at.saturating_sub(RUN_UP_BYTES)),
        };
        let mut decoder =
            Decoder::with_ip(64, &self.bytes[start..], start as u64, DecoderOptions::NONE);
        let (mut found, mut last_invalid) = (Instruction::default(), None);
        while found.next_ip() <= at as u64 && decoder.can_decode() {
            decoder.decode_out(&mut found);
            last_invalid = if found.is_invalid() { Some(found.ip()) } else { last_invalid };
        }
        let is_aligned = found.next_ip() == (at + OPCODE.len() + 1) as u64
            && matches!(found.mnemonic(), Mnemonic::Rdrand | Mnemonic::Rdseed | Mnemonic::Rdpid);
        // Other bytes only count if they look like code, and test whether a number was available.
        let follows_code = last_invalid.is_none_or(|ip| at as u64 - ip > RUN_UP_BYTES as u64 / 2);
        is_aligned && (own.is_some() || follows_code && decoder.iter().take(4).any(reads_carry))
    }
}

fn reads_carry(instruction: Instruction) -> bool {
    use Mnemonic::{Adc, Cmovae, Cmovb, Jae, Jb, Sbb, Setae, Setb};
    matches!(instruction.mnemonic(), Jb | Jae | Setb | Setae | Cmovb | Cmovae | Adc | Sbb)
}
