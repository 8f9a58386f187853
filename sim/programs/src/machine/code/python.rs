//! The frames of CPython 3.11 to 3.14. The offsets are those of its headers for x86-64.

use super::named::{FRAMES_MAX, Named, Origin, Stack};
use super::peek::{Peek, as_pointer};
use super::{AddressSpace, Module};
use crate::machine::trace::sys::Registers;
use std::iter::successors;

const INTERPRETERS_MAX: usize = 100;
const THREADS_MAX: usize = 10_000;

/// A lock is searched among this many variables and operands of a frame.
const SLOTS_MAX: u64 = 256;

/// The entry with which a thread waits for a `PyMutex` is in this many words of its stack.
const WAIT_WORDS_MAX: u64 = 128;

// The offsets that all versions share.
const OBJECT_TYPE: u64 = 8;
const OBJECT_LENGTH: u64 = 16;
const TYPE_NAME: u64 = 24;
const METHOD_SELF: u64 = 24;
const LOCK_STATE: u64 = 16;
const BYTES_DATA: u64 = 32;
const STRING_STATE: u64 = 32;
const THREAD_NEXT: u64 = 8;

/// Frames with this owner or a later one only mark a call from C.
const OWNED_BY_INTERPRETER: u8 = 3;

/// Since 3.14, the lowest bits of a reference on a stack are flags.
const REFERENCE_FLAGS: u64 = 3;

/// The functions of `threading` that use a lock to wait for an event.
const WAITS_FOR_EVENTS: [&str; 2] = ["Condition.wait", "Thread._wait_for_tstate_lock"];

#[derive(Clone, Copy)]
struct Layout {
    interpreters: u64,
    interpreter_next: u64,
    interpreter_threads: u64,
    thread_id: u64,
    thread_frame: u64,
    /// Until 3.12, a thread points to a struct that has the frame at this offset.
    through: Option<u64>,
    frame_previous: u64,
    frame_code: u64,
    frame_instruction: u64,
    frame_owner: u64,
    frame_slots: u64,
    code_path: u64,
    code_name: u64,
    code_lines: u64,
    code_first_line: u64,
    code_instructions: u64,
    /// Where the characters of a string start, if it is ASCII, and otherwise.
    string_data: [u64; 2],
}

const PYTHON_3_11: Layout = Layout {
    interpreters: 40,
    interpreter_next: 0,
    interpreter_threads: 16,
    thread_id: 152,
    thread_frame: 56,
    through: Some(8),
    frame_previous: 48,
    frame_code: 32,
    frame_instruction: 56,
    frame_owner: 69,
    frame_slots: 72,
    code_path: 112,
    code_name: 128,
    code_lines: 136,
    code_first_line: 72,
    code_instructions: 184,
    string_data: [48, 72],
};

const PYTHON_3_12: Layout = Layout {
    interpreter_threads: 72,
    thread_id: 136,
    through: Some(0),
    frame_previous: 8,
    frame_code: 0,
    frame_owner: 70,
    code_first_line: 68,
    code_instructions: 192,
    string_data: [40, 56],
    ..PYTHON_3_11
};

impl Layout {
    /// Since 3.13, the runtime starts with `_Py_DebugOffsets`. The places of its parts for threads,
    /// frames and code differ between versions.
    fn described(peek: &Peek, runtime: u64, [thread, frame, code]: [u64; 3]) -> Option<Layout> {
        let offset = |at: u64| peek.u32(runtime + at);
        // The objects of a build without the global lock have other headers.
        if peek.bytes(runtime, 8)? != b"xdebugpy" || offset(16)? != 0 {
            return None;
        }
        Some(Layout {
            interpreters: offset(40)?,
            interpreter_next: offset(64)?,
            interpreter_threads: offset(72)?,
            thread_frame: offset(thread)?,
            thread_id: offset(thread + 8)?,
            through: None,
            frame_previous: offset(frame)?,
            frame_code: offset(frame + 8)?,
            frame_instruction: offset(frame + 16)?,
            frame_slots: offset(frame + 24)?,
            frame_owner: offset(frame + 32)?,
            code_path: offset(code)?,
            code_name: offset(code + 16)?,
            code_lines: offset(code + 24)?,
            code_first_line: offset(code + 32)?,
            code_instructions: offset(code + 64)?,
            ..PYTHON_3_12
        })
    }
}

/// The interpreter in a process.
pub(super) struct Python<'a> {
    pub(super) module: &'a Module,
    peek: &'a Peek,
    runtime: u64,
    layout: Layout,
}

impl<'a> Python<'a> {
    pub(super) fn find(space: &'a AddressSpace, peek: &'a Peek) -> Option<Python<'a>> {
        let mut modules =
            space.modules.iter().filter(|it| it.is_program || it.name.starts_with("libpython"));
        let (module, runtime) = modules.find_map(|it| Some((it, it.export("_PyRuntime")?)))?;
        let layout = match peek.u32(module.export("Py_Version")?)? >> 16 {
            0x30b => PYTHON_3_11,
            0x30c => PYTHON_3_12,
            0x30d => Layout::described(peek, runtime, [184, 232, 280])?,
            0x30e => Layout::described(peek, runtime, [208, 256, 320])?,
            _ => return None,
        };
        Some(Python { module, peek, runtime, layout })
    }

    /// Follows the pointer at an address, and then the pointers at an offset.
    fn list(&self, head: u64, next: u64) -> impl Iterator<Item = u64> {
        successors(self.peek.pointer(head), move |entry| self.peek.pointer(entry + next))
    }

    pub(super) fn stack(&self, registers: &Registers) -> Option<Stack> {
        let Python { peek, layout, .. } = self;
        let head = self
            .list(self.runtime + layout.interpreters, layout.interpreter_next)
            .take(INTERPRETERS_MAX)
            .flat_map(|it| self.list(it + layout.interpreter_threads, THREAD_NEXT))
            .take(THREADS_MAX)
            // The ID is that of `pthread_self`, which is the address of the storage of the thread.
            .filter(|thread| peek.u64(thread + layout.thread_id) == Some(registers.fs_base))
            .filter_map(|thread| match layout.through {
                Some(offset) => Some(peek.pointer(thread + layout.thread_frame)? + offset),
                None => Some(thread + layout.thread_frame),
            })
            // A thread that is about to start another one has a second state, without frames.
            .find(|&head| peek.pointer(head).is_some())?;
        let is_real = |it: &u64| peek.u8(it + layout.frame_owner) < Some(OWNED_BY_INTERPRETER);
        let all = self.list(head, layout.frame_previous).take(2 * FRAMES_MAX);
        let all: Vec<u64> = all.filter(is_real).collect();
        let frames: Vec<Named> = all.iter().map_while(|&frame| self.name(frame)).collect();
        let first = frames.first()?;
        let is_event =
            first.origin == Origin::Runtime && WAITS_FOR_EVENTS.contains(&first.function.as_str());
        Some(Stack { takes_lock: !is_event && self.waits_for_lock(all[0], registers), frames })
    }

    fn reference(&self, address: u64) -> Option<u64> {
        as_pointer(self.peek.u64(address)? & !REFERENCE_FLAGS)
    }

    fn name(&self, frame: u64) -> Option<Named> {
        let Python { peek, layout, .. } = self;
        let code = self.reference(frame + layout.frame_code)?;
        let function = self.string(peek.pointer(code + layout.code_name)?)?;
        let path = self.string(peek.pointer(code + layout.code_path)?)?;
        let line = || {
            // A frame that has not started points before its first instruction.
            let instruction = peek.pointer(frame + layout.frame_instruction)?;
            let index = instruction.saturating_sub(code + layout.code_instructions) / 2;
            let table = peek.pointer(code + layout.code_lines)?;
            let table = peek.bytes(table + BYTES_DATA, peek.u64(table + OBJECT_LENGTH)?)?;
            line_at(&table, peek.u32(code + layout.code_first_line)?, index)
        };
        let is_in = |folders: [&str; 2]| folders.iter().any(|it| path.contains(it));
        let origin = if is_in(["/site-packages/", "/dist-packages/"]) {
            Origin::Library
        } else if is_in(["/lib/python3", "/lib64/python3"]) || path.starts_with("<frozen ") {
            Origin::Runtime
        } else {
            Origin::Own
        };
        Some(Named::new(&function, Some(&path), line(), origin))
    }

    fn string(&self, object: u64) -> Option<String> {
        // After two other bits come the bytes of a character, whether they follow, and "is ASCII".
        let state = self.peek.u8(object + STRING_STATE)?;
        let width = usize::from(state >> 2 & 7);
        if ![1, 2, 4].contains(&width) || state & 0x20 == 0 {
            return None;
        }
        let start = object + self.layout.string_data[usize::from(state & 0x40 == 0)];
        let length = self.peek.u64(object + OBJECT_LENGTH)?.min(libc::PATH_MAX as u64);
        let character = |bytes: &[u8]| {
            let number = bytes.iter().rev().fold(0, |sum, &byte| sum << 8 | u32::from(byte));
            char::from_u32(number).unwrap_or(char::REPLACEMENT_CHARACTER)
        };
        Some(self.peek.bytes(start, length * width as u64)?.chunks(width).map(character).collect())
    }

    /// Queues and the global lock wait in the same C functions as a `Lock`. But only a lock that is
    /// an operand of the frame, or the object of such a method, owns the word that the thread waits for.
    fn waits_for_lock(&self, frame: u64, registers: &Registers) -> bool {
        let peek = self.peek;
        if registers.orig_rax != libc::SYS_futex as u64 {
            return false;
        }
        let is_lock = |object: u64| {
            let name =
                peek.pointer(object + OBJECT_TYPE).and_then(|it| peek.c_text_at(it + TYPE_NAME));
            matches!(name.as_deref(), Some("_thread.lock" | "_thread.RLock"))
        };
        let on_stack = |index| peek.u64(registers.rsp.wrapping_add(8 * index));
        let on_stack: Vec<u64> = (0..WAIT_WORDS_MAX).map_while(on_stack).collect();
        // A lock points to a semaphore, or contains a `PyMutex`. That is 3 if it has waiters.
        let is_awaited = |state: u64| {
            peek.u64(state) == Some(registers.rdi)
                || peek.u8(state) == Some(3) && on_stack.contains(&state)
        };
        (0..SLOTS_MAX)
            .filter_map(|index| self.reference(frame + self.layout.frame_slots + 8 * index))
            .flat_map(|object| [Some(object), peek.pointer(object + METHOD_SELF)])
            .flatten()
            .any(|object| is_awaited(object + LOCK_STATE) && is_lock(object))
    }
}

/// Looks an instruction up in `co_linetable`. Only the first byte of an entry has its highest bit set.
/// It has the kind of the entry, and the number of its instructions.
fn line_at(table: &[u8], first_line: u64, index: u64) -> Option<u32> {
    let (mut line, mut end) = (first_line as i64, 0);
    for entry in table.chunk_by(|_, next| next & 0x80 == 0) {
        let kind = entry[0] >> 3 & 0xf;
        line += match kind {
            10..=12 => i64::from(kind - 10),
            13 | 14 => {
                // A number has 6 bits in each byte, and its sign in the lowest bit.
                let bytes = entry[1..].iter().take(6).position(|byte| byte & 0x40 == 0)? + 1;
                let digits = entry[1..=bytes].iter().rev();
                let number = digits.fold(0, |sum, byte| sum << 6 | i64::from(byte & 0x3f));
                if number & 1 == 0 { number >> 1 } else { -(number >> 1) }
            }
            _ => 0,
        };
        end += u64::from(entry[0] & 7) + 1;
        if index < end {
            return line.try_into().ok().filter(|_| kind != 15);
        }
    }
    None
}
