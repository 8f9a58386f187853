//! Names the functions on a stack.

use super::AddressSpace;
use super::unwind::{Position, Unwinder};
use crate::machine::trace::sys::Registers;
use crate::machine::trace::tracee::Memory;
use splitbrain::system::Frame;

const FRAMES_MAX: usize = 64;

/// Returns the frames of a stopped thread, the innermost one first.
pub(crate) fn frames(space: &AddressSpace, memory: Memory, registers: &Registers) -> Vec<Frame> {
    let positions = Unwinder::new(space, memory, Position::of(registers)).take(FRAMES_MAX);
    let name = |(position, module): (Position, Option<&super::Module>)| {
        let Some(module) = module else {
            return Frame { function: format!("{:#x}", position.code), ..Frame::default() };
        };
        let address = module.in_file(position.code);
        let of_go = module.binary.go().and_then(|table| table.function_at(address));
        let Some(function) = of_go else {
            let (function, is_runtime) =
                (format!("{}+{address:#x}", module.name), !module.is_program);
            return Frame { function, is_runtime, ..Frame::default() };
        };
        let source = function.source(address);
        Frame {
            function: function.name().to_owned(),
            file: source.and_then(|(path, _)| path.rsplit('/').next()).map(str::to_owned),
            line: source.map(|(_, line)| line),
            is_runtime: function.is_standard(),
        }
    };
    positions.map(name).collect()
}

/// Returns the innermost frame of the program's own code, or else the innermost one.
pub(crate) fn own_frame(space: &AddressSpace, memory: Memory, registers: &Registers) -> Frame {
    let all = frames(space, memory, registers);
    all.iter().find(|frame| !frame.is_runtime).or(all.first()).cloned().unwrap_or_default()
}
