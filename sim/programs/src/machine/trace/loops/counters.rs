//! Proves that a loop only counts: that some numbers grow by the same amount in each round, and
//! that no branch and no address depends on them.
//!
//! The state after any number of rounds is then known. So the thread can skip to a round that is the
//! same in each run. The program only sees that it has spun very fast.

use super::stepper::{Step, general, reads_and_writes};
use crate::machine::trace::sys;
use crate::machine::trace::tracee::Tracee;
use iced_x86::{Instruction, Mnemonic, OpKind, Register, RflagsBits};
use std::collections::BTreeMap;

/// A counter of 64 bits skips to a multiple of this many rounds. No thread makes half as many before
/// it is found.
const WIDE_ROUNDS: i128 = 1 << 36;

/// A counter of 32 bits would overflow within seconds, so it may have any value. It gets this one.
const NARROW_VALUE: i128 = 1 << 30;

/// A larger change in each round is probably no count.
const DELTA_MAX: u64 = 1 << 16;

/// The flags that an addition sets, each with its bit in the register.
const FLAGS: [(u32, u64); 6] = [
    (RflagsBits::CF, 1),
    (RflagsBits::PF, 1 << 2),
    (RflagsBits::AF, 1 << 4),
    (RflagsBits::ZF, 1 << 6),
    (RflagsBits::SF, 1 << 7),
    (RflagsBits::OF, 1 << 11),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Location {
    Register(usize),
    Memory { address: u64, bytes: u64 },
}

impl Location {
    fn overlaps(self, other: Location) -> bool {
        match (self, other) {
            (
                Location::Memory { address: a, bytes: m },
                Location::Memory { address: b, bytes: n },
            ) => a < b + n && b < a + m,
            _ => self == other,
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Counter {
    /// Its change in each round.
    delta: i64,
    /// Whether it has 64 bits, and not 32.
    is_wide: bool,
}

/// The locations that have a counter before an instruction.
#[derive(Default)]
pub(super) struct Counters {
    all: BTreeMap<Location, Counter>,
    /// The flags that depend on a counter.
    flags: u32,
}

impl Counters {
    /// Compares two rounds in a row. The second pass follows the counters from one round to the next.
    pub(super) fn prove(round: &[Step], next: &[Step]) -> Option<Counters> {
        let mut counters = Counters::default();
        let pairs = round.iter().zip(next);
        pairs.clone().chain(pairs).try_for_each(|(old, new)| counters.follow(old, new))?;
        Some(counters)
    }

    /// The counters before the step with this index.
    pub(super) fn at(round: &[Step], next: &[Step], index: usize) -> Option<Counters> {
        let mut counters = Counters::prove(round, next)?;
        round.iter().zip(next).take(index).try_for_each(|(old, new)| counters.follow(old, new))?;
        Some(counters)
    }

    /// Applies an instruction, given its state in both rounds. `None` if the loop does more than count.
    fn follow(&mut self, old: &Step, new: &Step) -> Option<()> {
        let instruction = &old.decoded.instruction;
        if !old.is_at(new)
            || old.vectors != new.vectors
            || instruction.rflags_read() & self.flags != 0
        {
            return None;
        }
        let (mut inputs, mut outputs) = (Vec::new(), Vec::new());
        for used in &old.decoded.registers {
            let ((reads, writes), name) = (reads_and_writes(used.access()), used.register());
            let number = name.full_register().number();
            let delta =
                general(&new.registers)[number].wrapping_sub(general(&old.registers)[number]);
            // A write of 8 or 16 bits keeps the others.
            if reads || name.size() < 4 {
                inputs.extend(self.read(Location::Register(number), delta as i64)?);
            }
            outputs.extend((writes && name != Register::RSP).then_some(Location::Register(number)));
        }
        for (old, new) in old.accesses.iter().zip(&new.accesses) {
            let location = Location::Memory { address: old.address, bytes: old.bytes.len() as u64 };
            let delta = new.value().wrapping_sub(old.value()) as i64;
            if old.address != new.address || old.reads && old.bytes.get(8..) != new.bytes.get(8..) {
                return None;
            }
            if old.reads {
                inputs.extend(self.read(location, delta)?);
            }
            outputs.extend(old.writes.then_some(location));
        }
        let result = match inputs[..] {
            [] => None,
            [counter] => Some(pass_through(instruction, counter)?),
            _ => return None,
        };
        self.flags = match result {
            Some(_) => self.flags | instruction.rflags_modified(),
            // An undefined flag can keep its value.
            None => self.flags & !(instruction.rflags_modified() & !instruction.rflags_undefined()),
        };
        outputs.into_iter().try_for_each(|location| self.write(location, result))
    }

    /// Returns the counter in a location, if it has one. The outer `None` ends the proof.
    #[expect(clippy::option_option, reason = "see above")]
    fn read(&self, location: Location, delta: i64) -> Option<Option<Counter>> {
        match self.all.iter().find(|(known, _)| known.overlaps(location)) {
            Some((&known, &counter)) => {
                (known == location && counter.delta == delta).then_some(Some(counter))
            }
            None if delta == 0 => Some(None),
            None => (delta.unsigned_abs() <= DELTA_MAX)
                .then_some(Some(Counter { delta, is_wide: true })),
        }
    }

    fn write(&mut self, location: Location, counter: Option<Counter>) -> Option<()> {
        let covers = |known: Location| match (location, known) {
            (
                Location::Memory { address: a, bytes: m },
                Location::Memory { address: b, bytes: n },
            ) => a <= b && b + n <= a + m,
            _ => true,
        };
        let mut replaced = self.all.extract_if(.., |known, _| known.overlaps(location));
        replaced.all(|(known, _)| covers(known)).then_some(())?;
        drop(replaced);
        self.all.extend(counter.map(|counter| (location, counter)));
        Some(())
    }

    /// Changes the counters of a stopped thread as further rounds would.
    pub(super) fn skip_rounds(&self, tracee: &mut Tracee) {
        let (memory, mut registers) = (tracee.memory(), tracee.registers);
        let value = |location| match location {
            Location::Register(number) => general(&tracee.registers)[number],
            Location::Memory { address, bytes } => {
                let mut word = [0; 8];
                let _ = memory.read_into(address, &mut word[..bytes as usize]);
                u64::from_le_bytes(word)
            }
        };
        // The counter that overflows last determines all others.
        let slowest = self.all.iter().min_by_key(|(_, it)| (!it.is_wide, it.delta.unsigned_abs()));
        let rounds =
            slowest.map_or(0, |(&location, counter)| counter.rounds_to_goal(value(location)));
        for (&location, counter) in &self.all {
            let sum = value(location).wrapping_add(rounds.wrapping_mul(counter.delta) as u64);
            let sum = if counter.is_wide { sum } else { sum & 0xffff_ffff };
            match location {
                Location::Register(number) => *sys::general_registers(&mut registers)[number] = sum,
                Location::Memory { address, bytes } => {
                    let _ = memory.write(address, &sum.to_le_bytes()[..bytes as usize]);
                }
            }
        }
        // No instruction of the loop reads these flags.
        for (_, bit) in FLAGS.iter().filter(|(flag, _)| self.flags & flag != 0) {
            registers.eflags &= !bit;
        }
        tracee.registers = registers;
        tracee.store_registers();
    }
}

impl Counter {
    /// The rounds after which the counter has a value that does not depend on the rounds so far. A
    /// negative number stands for the rounds of an overflow.
    fn rounds_to_goal(self, value: u64) -> i64 {
        let (sign, step) = (i128::from(self.delta.signum()), i128::from(self.delta.abs()));
        let count =
            sign * if self.is_wide { i128::from(value as i64) } else { i128::from(value as i32) };
        let period = WIDE_ROUNDS * step;
        let goal = if self.is_wide {
            ((count + period / 2).div_euclid(period) + 1) * period
        } else {
            NARROW_VALUE
        };
        (goal - count).div_euclid(step) as i64
    }
}

/// Returns the result of an instruction that copies a counter, or adds a constant to it.
fn pass_through(instruction: &Instruction, counter: Counter) -> Option<Counter> {
    use Mnemonic::{Add, Dec, Inc, Lea, Mov, Pop, Push, Sub, Xadd};
    let (first, second) = (instruction.op0_register(), instruction.op1_register());
    let is_constant = !matches!(instruction.op1_kind(), OpKind::Register | OpKind::Memory);
    let only_copies = match instruction.mnemonic() {
        Mov | Push | Pop => true,
        Inc | Dec => false,
        Sub if is_constant => false,
        Add | Xadd if is_constant || first != second => false,
        Lea if instruction.memory_index() == Register::None => false,
        _ => return None,
    };
    let bytes =
        if first == Register::None { instruction.memory_size().size() } else { first.size() };
    match bytes {
        4 => Some(Counter { is_wide: false, ..counter }),
        8 if only_copies || counter.is_wide => Some(counter),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_goal_does_not_depend_on_the_rounds_so_far(
            start in -1_000_000..1_000_000_i64,
            delta in (-9..9_i64).prop_filter("no counter", |it| *it != 0),
            is_wide: bool,
            rounds in [0..100_000_000_i64, 0..100_000_000],
        ) {
            let counter = Counter { delta, is_wide };
            let total = rounds.map(|done| done + counter.rounds_to_goal((start + done * delta) as u64));
            prop_assert_eq!(total[0], total[1]);
            prop_assert!(total[0] > 100_000_000);
        }
    }
}
