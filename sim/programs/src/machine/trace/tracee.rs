//! A real thread that is stopped unless the supervisor waits for it.

use super::breakpoints::Breakpoints;
use super::sys::{self, Registers};
use super::vdso;
use libc::{c_int, pid_t};
use std::io;
use syscalls::Sysno;

/// The error of a system call, such as `libc::ENOENT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Errno(pub(crate) c_int);

pub(crate) type SysResult<T> = Result<T, Errno>;

impl From<io::Error> for Errno {
    fn from(error: io::Error) -> Errno {
        Errno(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

impl From<Errno> for io::Error {
    fn from(errno: Errno) -> io::Error {
        io::Error::from_raw_os_error(errno.0)
    }
}

/// Why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The filter has trapped a call.
    Trap,
    /// The thread enters or leaves a call, after [`sys::resume_to_call`].
    Boundary,
    Cloned,
    Executed,
    Signal(c_int),
    /// The thread no longer exists. The number is a status of `wait`.
    Ended(c_int),
}

/// The memory of a process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Memory {
    thread: pid_t,
    skips_writes: bool,
}

const BAD_ADDRESS: Errno = Errno(libc::EFAULT);

impl Memory {
    /// For a call whose results the thread already has.
    pub(crate) fn without_writes(self) -> Memory {
        Memory { skips_writes: true, ..self }
    }

    pub(crate) fn read_into(self, address: impl Into<u64>, into: &mut [u8]) -> SysResult<()> {
        let is_read = into.is_empty()
            || sys::read_memory(self.thread, address.into(), into).ok() == Some(into.len());
        if is_read { Ok(()) } else { Err(BAD_ADDRESS) }
    }

    /// The caller limits `length`.
    pub(crate) fn read(self, address: impl Into<u64>, length: usize) -> SysResult<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.read_into(address, &mut bytes).map(|()| bytes)
    }

    pub(crate) fn write(self, address: impl Into<u64>, bytes: &[u8]) -> SysResult<()> {
        let is_written = bytes.is_empty()
            || self.skips_writes
            || sys::write_memory(self.thread, address.into(), bytes).ok() == Some(bytes.len());
        if is_written { Ok(()) } else { Err(BAD_ADDRESS) }
    }

    pub(crate) fn int(self, address: impl Into<u64>) -> SysResult<i32> {
        let mut bytes = [0; 4];
        self.read_into(address, &mut bytes).map(|()| i32::from_le_bytes(bytes))
    }

    pub(crate) fn set_int(self, address: impl Into<u64>, value: i32) -> SysResult<()> {
        self.write(address, &value.to_le_bytes())
    }

    pub(crate) fn words<const N: usize>(self, address: impl Into<u64>) -> SysResult<[u64; N]> {
        let mut words = [[0; 8]; N];
        self.read_into(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_le_bytes))
    }

    pub(crate) fn set_words(self, address: impl Into<u64>, words: &[u64]) -> SysResult<()> {
        let bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        self.write(address, &bytes)
    }

    /// Reads a string of at most `bytes_max` bytes, without its final zero.
    pub(crate) fn string(self, address: impl Into<u64>, bytes_max: usize) -> SysResult<Vec<u8>> {
        let (address, mut text) = (address.into(), Vec::new());
        while text.len() <= bytes_max {
            // The next page may not be mapped.
            let at = address.wrapping_add(text.len() as u64);
            let chunk = self.read(at, (0x1000 - at as usize % 0x1000).min(256))?;
            let end = chunk.iter().position(|&byte| byte == 0);
            text.extend_from_slice(&chunk[..end.unwrap_or(chunk.len())]);
            if end.is_some() {
                return Ok(text);
            }
        }
        Err(Errno(libc::ENAMETOOLONG))
    }
}

/// A real thread.
pub(crate) struct Tracee {
    pub(crate) id: pid_t,
    /// The real ID of its process.
    pub(crate) process: pid_t,
    /// The real process group, which contains all processes of one program.
    pub(crate) group: pid_t,
    /// The registers with which the thread continues.
    pub(crate) registers: Registers,
    /// Whether the thread is stopped in a trapped call that has not run yet.
    is_in_trap: bool,
    /// Whether its process has ever had a second thread.
    has_siblings: bool,
    /// The status of `wait`, if the thread has ended.
    pub(crate) ended: Option<c_int>,
    /// The page faults of its process until its last stop.
    pub(crate) page_faults: u64,
    /// A new thread has none, and `exec` removes them.
    pub(crate) breakpoints: Breakpoints,
}

/// A clone counts as ended, so that nothing can kill or resume the thread through it.
impl Clone for Tracee {
    fn clone(&self) -> Tracee {
        Tracee { ended: Some(0), ..*self }
    }
}

impl Tracee {
    pub(crate) fn new(id: pid_t, process: pid_t, group: pid_t) -> Tracee {
        let (registers, breakpoints) = (sys::no_registers(), Breakpoints::default());
        Tracee {
            id,
            process,
            group,
            registers,
            is_in_trap: false,
            has_siblings: false,
            ended: None,
            page_faults: 0,
            breakpoints,
        }
    }

    pub(crate) fn memory(&self) -> Memory {
        Memory { thread: self.id, skips_writes: false }
    }

    /// Changes a byte of its code, in this process only.
    pub(crate) fn patch(&self, address: u64, byte: u8) -> SysResult<()> {
        let (aligned, mut word) = (address & !7, [0; 8]);
        self.memory().read_into(aligned, &mut word)?;
        word[address as usize & 7] = byte;
        Ok(sys::poke(self.id, aligned, u64::from_le_bytes(word))?)
    }

    pub(crate) fn arguments(&self) -> [u64; 6] {
        let Registers { rdi, rsi, rdx, r10, r8, r9, .. } = self.registers;
        [rdi, rsi, rdx, r10, r8, r9]
    }

    /// Waits for the next stop of this thread.
    pub(crate) fn wait(&mut self) -> Stop {
        // The kernel reports the end of a main thread only after the other threads were collected.
        // So a wait for the main thread alone would hang if something kills the process. A wait for a
        // group is slower, because the kernel looks at each tracee.
        let needs_group = self.id == self.process && self.has_siblings;
        self.wait_for(if needs_group { -self.group } else { self.id })
    }

    fn wait_for(&mut self, selector: pid_t) -> Stop {
        self.is_in_trap = false;
        let (status, page_faults) = loop {
            match sys::wait(selector) {
                Ok((id, status, faults)) if id == self.id => break (status, faults),
                // A thread that calls `exec` takes the ID of the main thread.
                Ok((id, status, faults))
                    if id == self.process && status >> 16 == libc::PTRACE_EVENT_EXEC =>
                {
                    self.id = id;
                    break (status, faults);
                }
                Ok(_) => {}
                Err(_) => break (libc::SIGKILL, self.page_faults),
            }
        };
        self.page_faults = page_faults;
        if !libc::WIFSTOPPED(status) {
            self.ended = Some(status);
            return Stop::Ended(status);
        }
        match (status >> 16, libc::WSTOPSIG(status)) {
            (libc::PTRACE_EVENT_SECCOMP, _) => Stop::Trap,
            (libc::PTRACE_EVENT_EXEC, _) => Stop::Executed,
            (1.., _) => Stop::Cloned,
            (_, signal) if signal == libc::SIGTRAP | 0x80 => Stop::Boundary,
            (_, signal) => Stop::Signal(signal),
        }
    }

    /// Lets the thread run until it stops again. `signal` is 0, or the signal to deliver.
    pub(crate) fn run(&mut self, signal: c_int) -> Stop {
        if let Some(status) = self.ended {
            return Stop::Ended(status);
        }
        // These calls only fail if the thread was killed. The next wait reports that.
        let _ = sys::resume(self.id, signal);
        self.await_stop()
    }

    /// Lets the thread run one instruction. It then stops with `SIGTRAP`.
    pub(crate) fn step(&mut self) -> Stop {
        let _ = sys::step(self.id);
        self.await_stop()
    }

    fn await_stop(&mut self) -> Stop {
        let stop = self.wait();
        if matches!(stop, Stop::Trap | Stop::Signal(_)) {
            self.load_registers();
            self.is_in_trap = stop == Stop::Trap;
        }
        stop
    }

    pub(crate) fn is_in_trap(&self) -> bool {
        self.is_in_trap
    }

    /// Lets the real kernel run the trapped call as it is. Returns its result, unless the thread has
    /// ended. The kernel delivers no signal before the next [`run`](Tracee::run).
    pub(crate) fn pass(&mut self) -> Option<i64> {
        let _ = sys::resume_to_call(self.id);
        let has_returned = self.wait() == Stop::Boundary;
        sys::registers(self.id).ok().filter(|_| has_returned).map(|registers| registers.rax as i64)
    }

    pub(crate) fn load_registers(&mut self) {
        if let Ok(registers) = sys::registers(self.id) {
            self.registers = registers;
        }
    }

    /// Makes the thread continue with its [`registers`](Tracee::registers), without a pending call.
    pub(crate) fn store_registers(&mut self) {
        let _ = sys::set_registers(self.id, Registers { orig_rax: u64::MAX, ..self.registers });
        self.is_in_trap = false;
    }

    /// Ends the trapped call with this result.
    pub(crate) fn answer(&mut self, result: i64) {
        self.registers.rax = result as u64;
        // In the trap, the other registers still have their values.
        let answered = Registers { orig_rax: u64::MAX, ..self.registers };
        if !std::mem::take(&mut self.is_in_trap)
            || sys::set_call_registers(self.id, answered).is_err()
        {
            self.store_registers();
        }
    }

    /// Makes the thread repeat the trapped call when it continues.
    pub(crate) fn rewind(&mut self) {
        self.registers.rax = self.registers.orig_rax;
        self.registers.rip -= 2;
        self.store_registers();
    }

    /// Prepares a call. Returns how many boundaries the thread passes until the call has ended.
    fn begin(&mut self, call: Sysno, given: &[u64], instruction: u64) -> u32 {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        let mut registers = Registers { rdi, rsi, rdx, r10, r8, r9, ..self.registers };
        if self.is_in_trap {
            registers.orig_rax = call.id() as u64;
        } else {
            (registers.orig_rax, registers.rax) = (u64::MAX, call.id() as u64);
            registers.rip = instruction;
        }
        let _ = sys::set_registers(self.id, registers);
        if self.is_in_trap { 1 } else { 2 }
    }

    /// Runs a prepared call to its end. `selector` chooses the threads to wait for.
    fn finish(&mut self, mut boundaries: u32, selector: Option<pid_t>) -> SysResult<u64> {
        while boundaries > 0 && self.ended.is_none() {
            let _ = sys::resume_to_call(self.id);
            let stop = match selector {
                Some(selector) => self.wait_for(selector),
                None => self.wait(),
            };
            boundaries -= u32::from(stop == Stop::Boundary);
        }
        match sys::registers(self.id)?.rax as i64 {
            error @ -4095..0 => Err(Errno(-error as c_int)),
            result => Ok(result as u64),
        }
    }

    /// Makes a real system call in this thread. The call must not wait. Afterwards, the thread
    /// needs an [`answer`](Tracee::answer) or its [registers](Tracee::store_registers).
    pub(crate) fn call(&mut self, call: Sysno, arguments: &[u64]) -> SysResult<u64> {
        self.call_at(vdso::SYSCALL, call, arguments)
    }

    /// Like [`call`](Tracee::call), with the `syscall` instruction at this address.
    pub(crate) fn call_at(&mut self, at: u64, call: Sysno, arguments: &[u64]) -> SysResult<u64> {
        let boundaries = self.begin(call, arguments, at);
        self.finish(boundaries, None)
    }

    /// Makes a real `execve` or `execveat`. It collects the other threads, which the call ends.
    pub(crate) fn execute(&mut self, call: Sysno, arguments: &[u64]) -> SysResult<()> {
        let boundaries = self.begin(call, arguments, vdso::SYSCALL);
        self.finish(boundaries, Some(-self.group))?;
        self.breakpoints = Breakpoints::default();
        self.load_registers();
        Ok(())
    }

    /// Makes a real `clone`. The new thread is stopped, and continues after the trapped call.
    pub(crate) fn clone_thread(&mut self, arguments: &[u64]) -> SysResult<Tracee> {
        self.begin(Sysno::clone, arguments, vdso::SYSCALL);
        sys::resume_to_call(self.id)?;
        // A wait for the whole group could take the first stop of the new thread.
        if self.wait_for(self.id) != Stop::Cloned {
            return Err(self.finish(0, None).err().unwrap_or(Errno(libc::EAGAIN)));
        }
        let id = sys::new_thread(self.id)?;
        let is_thread = arguments[0] & libc::CLONE_THREAD as u64 != 0;
        let mut child = Tracee::new(id, if is_thread { self.process } else { id }, self.group);
        (self.has_siblings, child.has_siblings) = (self.has_siblings || is_thread, is_thread);
        child.wait_for(id);
        self.finish(1, None)?;
        let Registers { rsp, fs_base, .. } = sys::registers(id)?;
        child.registers = Registers { rsp, fs_base, rax: 0, ..self.registers };
        child.store_registers();
        Ok(child)
    }

    /// Waits until the thread has ended. Its process must have been killed.
    pub(crate) fn collect(&mut self) {
        while self.ended.is_none() {
            self.wait_for(self.id);
        }
    }
}
