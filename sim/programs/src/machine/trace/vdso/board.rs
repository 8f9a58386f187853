//! The part of the shared pages through which a thread gets answers without a trap, and the code that
//! reads it. The supervisor writes promises before the thread runs. The code answers the calls that
//! they cover, and logs these calls.

use super::{
    LIBRARY, MONOTONIC_NS, READINGS_LEFT, READINGS_PER_CALL, SCRATCH, SCRATCH_BYTES, SHARED,
};
use crate::machine::trace::sys::{Registers, SharedWords};
use std::ops::Range;

/// The place of the code in the library. It begins with its entry.
pub(super) const CODE_OFFSET: usize = 0xa00;
const CODE_BYTES: usize = 0x400;
pub(crate) const CODE: Range<u64> =
    LIBRARY + CODE_OFFSET as u64..LIBRARY + (CODE_OFFSET + CODE_BYTES) as u64;

/// A thread that has faulted in the code continues here, and makes its call with a trap.
pub(crate) const DECLINE: u64 = CODE.start + DECLINE_OFFSET;
const DECLINE_OFFSET: u64 = CODE_BYTES as u64 - 0x40;

/// Whether a thread with these registers has the stack for [`DECLINE`].
pub(crate) fn can_decline(registers: &Registers) -> bool {
    registers.rsp == STACK_TOP - 8 * SAVED_WORDS && registers.rip < DECLINE
}

// The addresses of single words.
const CALLS_LEFT: u64 = SCRATCH + SCRATCH_BYTES;
const POLLS_LEFT: u64 = CALLS_LEFT + 8;
const LOGGED: u64 = POLLS_LEFT + 8;
/// The promises with one of these flags no longer hold.
const ENDED: u64 = LOGGED + 8;
const FUTEX_TAG: u64 = ENDED + 8;
const SLOTS_END: u64 = FUTEX_TAG + 8;
const DATA_END: u64 = SLOTS_END + 8;
const PROCESS_ID: u64 = DATA_END + 8;
const SAVED_STACK: u64 = PROCESS_ID + 8;

/// The code has its own stack. That of the thread may be full, or in use below its pointer.
const STACK_TOP: u64 = SAVED_STACK + 8 + 8 * SAVED_WORDS;
const SAVED_WORDS: u64 = 9;

/// A `struct sysinfo`. Its first word is the uptime, which the code takes from the clock.
const SYSTEM: u64 = STACK_TOP;
pub(crate) const SYSTEM_WORDS: usize = 14;

/// A slot has a descriptor, its flags, the start and the end of its unread bytes, and its room.
const SLOTS: u64 = SYSTEM + 8 * SYSTEM_WORDS as u64;
const SLOT_BYTES: u64 = 8 * 5;
pub(crate) const DESCRIPTORS_MAX: usize = 12;

/// An entry has the number of a call, its arguments, its result, and the address of its bytes.
const LOG: u64 = SLOTS + SLOT_BYTES * DESCRIPTORS_MAX as u64;
const ENTRY_BYTES: u64 = 8 * 9;
const CALLS_MAX: u32 = 40;

const FUTEXES: u64 = LOG + ENTRY_BYTES * CALLS_MAX as u64;
pub(crate) const BUCKETS: usize = 512;
const HASH_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
const HASH_SHIFT: u32 = 64 - BUCKETS.ilog2();

/// The key of a futex has the tag of its process above these bits of its address.
pub(crate) const ADDRESS_BITS: u32 = 47;

/// The bytes that calls read or have written.
const DATA: u64 = FUTEXES + 8 * BUCKETS as u64;
pub(super) const END: u64 = (DATA + 0x2000).next_multiple_of(0x1000);

/// The longest read that is promised. Its bytes are copied before each stretch.
pub(crate) const UNREAD_BYTES_MAX: usize = 2048;

// The flags of a slot.
const HAS_NO_EVENTS: u64 = 1;
const FAILS_IF_EMPTY: u64 = 2;
const IS_LOCAL: u64 = 4;
const IS_COUNTER: u64 = 8;

/// What calls on a descriptor return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Promise {
    /// `epoll_wait` with the timeout 0 finds nothing.
    NoEvents,
    /// A connection to another host. Its calls change nothing else on this host.
    Connection(Stream),
    /// After bytes have moved through one of these two, only the promises for connections hold.
    Pipe(Stream),
    /// An `eventfd`. Only writes of numbers below 2^32 are answered.
    Counter(Stream),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stream {
    /// All that reads can get.
    pub(crate) unread: Vec<u8>,
    /// Whether a read after these bytes fails with `EAGAIN`.
    pub(crate) fails_if_empty: bool,
    /// Writes of this many bytes in total succeed as a whole.
    pub(crate) room_bytes: usize,
}

/// What holds for a thread until its next stop, beside the promises for its descriptors.
pub(crate) struct Terms {
    /// The most calls without a trap, and the most empty polls among them.
    pub(crate) calls: u32,
    pub(crate) polls: u32,
    pub(crate) pid: i32,
    pub(crate) futex_tag: u64,
    pub(crate) system: [u64; SYSTEM_WORDS],
}

/// The waiters of all private futexes with the same [`bucket`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Waiters {
    None,
    /// With the key of its futex.
    One(u64),
    Several,
}

pub(crate) fn bucket(key: u64) -> usize {
    (key.wrapping_mul(HASH_FACTOR) >> HASH_SHIFT) as usize
}

/// A call that has got its answer from a promise.
pub(crate) struct Answered {
    pub(crate) number: u64,
    pub(crate) arguments: [u64; 6],
    pub(crate) result: i64,
    /// The address of a copy of the bytes that it has written.
    pub(crate) copy: u64,
}

/// The supervisor's view. Programs can overwrite all of it, so no value is trusted.
#[derive(Clone, Copy)]
pub(crate) struct Board<'a>(pub(crate) &'a SharedWords);

impl Board<'_> {
    fn get(self, address: u64) -> u64 {
        self.0.get((address - SHARED) as usize / 8) as u64
    }

    fn set(self, address: u64, value: u64) {
        self.0.set((address - SHARED) as usize / 8, value as i64);
    }

    fn set_all(self, start: u64, words: &[u64]) {
        (0..).zip(words).for_each(|(index, &word)| self.set(start + 8 * index, word));
    }

    /// Writes the promises for the thread that runs next.
    pub(crate) fn open(self, terms: &Terms, promises: impl Iterator<Item = (i32, Promise)>) {
        let (mut slot, mut data) = (SLOTS, DATA);
        for (descriptor, promise) in promises.take(DESCRIPTORS_MAX) {
            let (flags, stream) = match promise {
                Promise::NoEvents => (HAS_NO_EVENTS | IS_LOCAL, Stream::default()),
                Promise::Connection(stream) => (0, stream),
                Promise::Pipe(stream) => (IS_LOCAL, stream),
                Promise::Counter(stream) => (IS_LOCAL | IS_COUNTER, stream),
            };
            let end = data + stream.unread.len() as u64;
            if end <= END {
                self.0.write((data - SHARED) as usize, &stream.unread);
                let flags = flags | if stream.fails_if_empty { FAILS_IF_EMPTY } else { 0 };
                let words = [descriptor as u64, flags, data, end, stream.room_bytes as u64];
                self.set_all(slot, &words);
                (slot, data) = (slot + SLOT_BYTES, end);
            }
        }
        self.set(SLOTS_END, slot);
        self.set(DATA_END, data);
        self.set(FUTEX_TAG, terms.futex_tag);
        self.set(PROCESS_ID, terms.pid as u64);
        self.set_all(SYSTEM, &terms.system);
        self.set(ENDED, 0);
        self.set(LOGGED, 0);
        self.set(POLLS_LEFT, terms.polls.into());
        self.set(CALLS_LEFT, terms.calls.min(CALLS_MAX).into());
    }

    /// Ends all promises. Returns the number of [answered](Board::answered) calls.
    pub(crate) fn close(self) -> u64 {
        self.set(CALLS_LEFT, 0);
        self.get(LOGGED).min(CALLS_MAX.into())
    }

    pub(crate) fn answered(self, index: u64) -> Answered {
        let entry = LOG + ENTRY_BYTES * index;
        let [number, arguments @ .., result, copy]: [u64; 9] =
            std::array::from_fn(|word| self.get(entry + 8 * word as u64));
        Answered { number, arguments, result: result as i64, copy }
    }

    pub(crate) fn set_waiters(self, bucket: usize, waiters: Waiters) {
        let word = match waiters {
            Waiters::None => 0,
            Waiters::One(key) => key,
            Waiters::Several => u64::MAX,
        };
        self.set(FUTEXES + 8 * bucket as u64, word);
    }
}

// The code begins with the registers of a call, and with the address of its instruction `syscall` in
// rcx. It continues at that instruction, or behind it with the result in rax. Like the kernel, it only
// changes rax, rcx and r11. Only `rep movsb` and one `cmp` can fault, and nothing has changed by then.
std::arch::global_asm!(
    ".pushsection .rodata.splitbrain_board, \"a\"",
    ".globl splitbrain_board_code",
    "splitbrain_board_code:",
    "    mov qword ptr [{saved_stack}], rsp",
    "    mov esp, {stack_top}",
    "    pushfq",
    "    push rcx",
    "    push r9",
    "    push r8",
    "    push r10",
    "    push rdx",
    "    push rsi",
    "    push rdi",
    "    push rax",
    "    cld",
    "    cmp qword ptr [{calls_left}], 0",
    "    jle .Lboard_decline",
    "    cmp rax, {getpid}",
    "    je .Lboard_getpid",
    "    cmp rax, {sysinfo}",
    "    je .Lboard_sysinfo",
    "    cmp rax, {futex}",
    "    jne .Lboard_descriptor",
    // futex(rdi: address, esi: operation, edx: count)
    "    cmp esi, {wake_private}",
    "    jne .Lboard_decline",
    "    test edx, edx",
    "    jz .Lboard_decline",
    "    test dil, 3",
    "    jnz .Lboard_decline",
    "    mov rax, rdi",
    "    shr rax, {address_bits}",
    "    jnz .Lboard_decline",
    "    or rdi, qword ptr [{futex_tag}]",
    "    movabs r9, {hash_factor}",
    "    imul r9, rdi",
    "    shr r9, {hash_shift}",
    "    cmp qword ptr [{futexes} + 8 * r9], -1",
    "    je .Lboard_decline",
    "    cmp qword ptr [{futexes} + 8 * r9], rdi",
    "    jne .Lboard_answer",
    "    mov qword ptr [{futexes} + 8 * r9], 0",
    "    inc eax",
    "    jmp .Lboard_answer",
    ".Lboard_getpid:",
    "    mov rax, qword ptr [{process_id}]",
    "    jmp .Lboard_answer",
    // sysinfo(rdi: result)
    ".Lboard_sysinfo:",
    "    mov rax, qword ptr [{monotonic}]",
    "    xor edx, edx",
    "    mov ecx, 1000000000",
    "    div rcx",
    "    mov esi, {system}",
    "    mov qword ptr [rsi], rax",
    "    mov ecx, 8 * {system_words}",
    "    rep movsb",
    "    xor eax, eax",
    "    jmp .Lboard_answer",
    // From here on, r9 is the slot of the descriptor in edi, and r11 has its flags.
    ".Lboard_descriptor:",
    "    mov r9d, {slots} - {slot_bytes}",
    "2:  add r9d, {slot_bytes}",
    "    cmp r9, qword ptr [{slots_end}]",
    "    jae .Lboard_decline",
    "    cmp edi, dword ptr [r9]",
    "    jne 2b",
    "    mov r11, qword ptr [r9 + 8]",
    "    test qword ptr [{ended}], r11",
    "    jnz .Lboard_decline",
    "    cmp rax, {epoll_wait}",
    "    je .Lboard_poll",
    "    cmp rax, {epoll_pwait}",
    "    je .Lboard_poll",
    "    test rdx, rdx",
    "    jz .Lboard_decline",
    "    cmp rax, {read}",
    "    je .Lboard_read",
    "    cmp rax, {write}",
    "    je .Lboard_write",
    // recvfrom and sendto(edi, rsi, rdx, r10d: flags, r8: address)
    "    test r11b, {is_local}",
    "    jnz .Lboard_decline",
    "    test r10d, {other_flags}",
    "    jnz .Lboard_decline",
    "    test r8, r8",
    "    jnz .Lboard_decline",
    "    cmp rax, {sendto}",
    "    je .Lboard_write",
    "    cmp rax, {recvfrom}",
    "    jne .Lboard_decline",
    // read(edi, rsi: buffer, rdx: count)
    ".Lboard_read:",
    "    test r11b, {is_counter}",
    "    jz 3f",
    "    cmp rdx, 8",
    "    jb .Lboard_decline",
    "3:  mov r8, qword ptr [r9 + 16]",
    "    mov rcx, qword ptr [r9 + 24]",
    "    sub rcx, r8",
    "    jnz 4f",
    "    test r11b, {fails_if_empty}",
    "    jz .Lboard_decline",
    "    mov rax, -{again}",
    "    jmp .Lboard_answer",
    "4:  cmp rcx, rdx",
    "    cmova rcx, rdx",
    "    mov rax, rcx",
    "    mov rdi, rsi",
    "    mov rsi, r8",
    "    rep movsb",
    "    mov qword ptr [r9 + 16], rsi",
    "    jmp .Lboard_moved",
    // epoll_wait(edi, rsi, edx: count, r10d: timeout)
    ".Lboard_poll:",
    "    test r11b, {has_no_events}",
    "    jz .Lboard_decline",
    "    test edx, edx",
    "    jle .Lboard_decline",
    "    test r10d, r10d",
    "    jnz .Lboard_decline",
    "    dec qword ptr [{polls_left}]",
    "    js .Lboard_decline",
    "    xor eax, eax",
    "    jmp .Lboard_answer",
    // write(edi, rsi: buffer, rdx: count)
    ".Lboard_write:",
    "    cmp rdx, qword ptr [r9 + 32]",
    "    ja .Lboard_decline",
    "    mov r8, qword ptr [{data_end}]",
    "    lea rcx, [r8 + rdx]",
    "    cmp rcx, {end}",
    "    ja .Lboard_decline",
    "    test r11b, {is_counter}",
    "    jz 5f",
    "    cmp rdx, 8",
    "    jne .Lboard_decline",
    "    cmp dword ptr [rsi + 4], 0",
    "    jne .Lboard_decline",
    "5:  mov rdi, r8",
    "    mov rcx, rdx",
    "    rep movsb",
    "    mov qword ptr [{data_end}], rdi",
    "    sub qword ptr [r9 + 32], rdx",
    "    mov rax, rdx",
    ".Lboard_moved:",
    "    and r11d, {is_local}",
    "    or qword ptr [{ended}], r11",
    // The result is in rax, and the address of the copy in r8.
    ".Lboard_answer:",
    "    imul edi, dword ptr [{logged}], {entry_bytes}",
    "    add edi, {log}",
    "    mov rsi, rsp",
    "    mov ecx, 7",
    "    rep movsq",
    "    mov qword ptr [rdi], rax",
    "    mov qword ptr [rdi + 8], r8",
    "    inc qword ptr [{logged}]",
    "    dec qword ptr [{calls_left}]",
    "    mov qword ptr [{readings_left}], {readings_per_call}",
    "    mov qword ptr [rsp], rax",
    "    add qword ptr [rsp + 56], 2",
    "    jmp .Lboard_decline",
    ".org splitbrain_board_code + {decline_offset}",
    ".Lboard_decline:",
    "    pop rax",
    "    pop rdi",
    "    pop rsi",
    "    pop rdx",
    "    pop r10",
    "    pop r8",
    "    pop r9",
    "    pop rcx",
    "    mov r11, qword ptr [rsp]",
    "    popfq",
    "    mov rsp, qword ptr [{saved_stack}]",
    "    jmp rcx",
    ".org splitbrain_board_code + {code_bytes}",
    ".popsection",
    code_bytes = const CODE_BYTES,
    decline_offset = const DECLINE_OFFSET,
    calls_left = const CALLS_LEFT,
    polls_left = const POLLS_LEFT,
    logged = const LOGGED,
    ended = const ENDED,
    futex_tag = const FUTEX_TAG,
    slots_end = const SLOTS_END,
    data_end = const DATA_END,
    process_id = const PROCESS_ID,
    system = const SYSTEM,
    system_words = const SYSTEM_WORDS,
    monotonic = const SHARED + 8 * MONOTONIC_NS as u64,
    saved_stack = const SAVED_STACK,
    stack_top = const STACK_TOP,
    slots = const SLOTS,
    slot_bytes = const SLOT_BYTES,
    log = const LOG,
    entry_bytes = const ENTRY_BYTES,
    futexes = const FUTEXES,
    end = const END,
    hash_factor = const HASH_FACTOR as i64,
    hash_shift = const HASH_SHIFT,
    address_bits = const ADDRESS_BITS,
    has_no_events = const HAS_NO_EVENTS,
    fails_if_empty = const FAILS_IF_EMPTY,
    is_local = const IS_LOCAL,
    is_counter = const IS_COUNTER,
    readings_left = const SHARED + 8 * READINGS_LEFT as u64,
    readings_per_call = const READINGS_PER_CALL,
    wake_private = const libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG,
    other_flags = const !(libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT),
    again = const libc::EAGAIN,
    getpid = const libc::SYS_getpid,
    sysinfo = const libc::SYS_sysinfo,
    futex = const libc::SYS_futex,
    epoll_wait = const libc::SYS_epoll_wait,
    epoll_pwait = const libc::SYS_epoll_pwait,
    read = const libc::SYS_read,
    write = const libc::SYS_write,
    recvfrom = const libc::SYS_recvfrom,
    sendto = const libc::SYS_sendto,
);

// SAFETY: The assembly above defines this symbol with exactly this size, in read-only memory.
unsafe extern "C" {
    pub(super) safe static splitbrain_board_code: [u8; CODE_BYTES];
}
