//! Safe wrappers for the functions of the C library that the supervisor needs.
//!
//! `nix` wraps most of them, but its `waitpid` and `ptrace` cannot represent real-time signals,
//! which glibc and the JVM use.
#![expect(unsafe_code, reason = "calls of the C library")]

use libc::{c_int, c_uint, c_void, pid_t};
use std::cell::Cell;
use std::fs::File;
use std::io;
use std::mem::zeroed;
use std::os::fd::{AsRawFd, FromRawFd as _, OwnedFd};
use std::os::unix::fs::FileExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::ptr::{self, NonNull};

pub(crate) type Registers = libc::user_regs_struct;

/// The kernel's `siginfo_t`.
pub(crate) type SignalInfo = [u8; 128];

/// The limit of open files that programs see. It must not depend on the shell of the user.
pub(crate) const OPEN_FILES_MAX: u64 = 65_536;

pub(crate) const STACK_BYTES: u64 = 8 << 20;

fn checked<T: Into<i64>>(result: T) -> io::Result<i64> {
    let result = result.into();
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}

/// A request whose arguments are numbers, or addresses in the tracee.
fn request(request: c_uint, pid: pid_t, address: u64, data: u64) -> io::Result<()> {
    // SAFETY: The callers in this file only pass requests that do not access our memory.
    checked(unsafe { libc::ptrace(request as _, pid, address, data) }).map(drop)
}

/// A request that reads or writes `data`.
fn exchange<T>(request: c_uint, pid: pid_t, address: usize, data: &mut T) -> io::Result<()> {
    // SAFETY: The callers in this file pass the type that the request expects. All of these types
    // consist of integers, or point to such a type, so the kernel cannot write an invalid value.
    checked(unsafe { libc::ptrace(request as _, pid, address, ptr::from_mut(data)) }).map(drop)
}

/// Resumes a thread until its next trapped call. `signal` is 0, or the signal to deliver.
pub(crate) fn resume(pid: pid_t, signal: c_int) -> io::Result<()> {
    request(libc::PTRACE_CONT as _, pid, 0, signal as u64)
}

/// Resumes a thread until it enters or leaves any system call.
pub(crate) fn resume_to_call(pid: pid_t) -> io::Result<()> {
    request(libc::PTRACE_SYSCALL as _, pid, 0, 0)
}

/// Resumes a thread for one instruction.
pub(crate) fn step(pid: pid_t) -> io::Result<()> {
    request(libc::PTRACE_SINGLESTEP as _, pid, 0, 0)
}

pub(crate) fn set_debug_register(pid: pid_t, index: usize, value: u64) -> io::Result<()> {
    let offset = std::mem::offset_of!(libc::user, u_debugreg) + index * size_of::<u64>();
    request(libc::PTRACE_POKEUSER as _, pid, offset as u64, value)
}

pub(crate) fn detach(pid: pid_t) -> io::Result<()> {
    request(libc::PTRACE_DETACH as _, pid, 0, 0)
}

/// Follows all new threads and processes. The kernel kills them when the supervisor ends.
pub(crate) fn set_options(pid: pid_t) -> io::Result<()> {
    let options = libc::PTRACE_O_EXITKILL
        | libc::PTRACE_O_TRACESECCOMP
        | libc::PTRACE_O_TRACECLONE
        | libc::PTRACE_O_TRACEFORK
        | libc::PTRACE_O_TRACEVFORK
        | libc::PTRACE_O_TRACEEXEC
        | libc::PTRACE_O_TRACESYSGOOD;
    request(libc::PTRACE_SETOPTIONS as _, pid, 0, options as u64)
}

/// Writes a word, even to a page of code.
pub(crate) fn poke(pid: pid_t, address: u64, word: u64) -> io::Result<()> {
    request(libc::PTRACE_POKEDATA as _, pid, address, word)
}

pub(crate) fn no_registers() -> Registers {
    // SAFETY: All fields are integers.
    unsafe { zeroed() }
}

/// The general registers in the order of their numbers.
pub(crate) fn general_registers(all: &mut Registers) -> [&mut u64; 16] {
    let Registers { rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, .. } = all;
    let Registers { r8, r9, r10, r11, r12, r13, r14, r15, .. } = all;
    [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15]
}

pub(crate) fn registers(pid: pid_t) -> io::Result<Registers> {
    let mut registers = no_registers();
    exchange(libc::PTRACE_GETREGS as _, pid, 0, &mut registers).map(|()| registers)
}

pub(crate) fn set_registers(pid: pid_t, mut registers: Registers) -> io::Result<()> {
    exchange(libc::PTRACE_SETREGS as _, pid, 0, &mut registers)
}

/// Only sets the registers up to `orig_rax`. The kernel checks each of the others, which takes time.
pub(crate) fn set_call_registers(pid: pid_t, mut registers: Registers) -> io::Result<()> {
    let iov_len = std::mem::offset_of!(Registers, rip);
    let mut part = libc::iovec { iov_base: (&raw mut registers).cast(), iov_len };
    exchange(libc::PTRACE_SETREGSET as _, pid, libc::NT_PRSTATUS as usize, &mut part)
}

/// The registers of x87 and SSE, in the layout of `fxsave`.
pub(crate) fn vector_registers(pid: pid_t) -> io::Result<[u8; 512]> {
    let mut bytes = [0; size_of::<libc::user_fpregs_struct>()];
    exchange(libc::PTRACE_GETFPREGS as _, pid, 0, &mut bytes).map(|()| bytes)
}

/// `NT_X86_XSTATE` of linux/elf.h.
const EXTENDED_STATE: usize = 0x202;

/// The registers of `xsave`. With AMX, they have 11 KiB.
pub(crate) fn extended_state(pid: pid_t) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0_u8; 1 << 14];
    let mut part = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    exchange(libc::PTRACE_GETREGSET as _, pid, EXTENDED_STATE, &mut part)?;
    Ok(bytes[..part.iov_len].to_vec())
}

pub(crate) fn set_extended_state(pid: pid_t, bytes: &[u8]) -> io::Result<()> {
    let mut part = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    exchange(libc::PTRACE_SETREGSET as _, pid, EXTENDED_STATE, &mut part)
}

/// The field `si_code`.
pub(crate) fn signal_code(info: &SignalInfo) -> c_int {
    c_int::from_le_bytes([info[8], info[9], info[10], info[11]])
}

pub(crate) fn signal_info(pid: pid_t) -> io::Result<SignalInfo> {
    let mut info: SignalInfo = [0; 128];
    exchange(libc::PTRACE_GETSIGINFO as _, pid, 0, &mut info).map(|()| info)
}

pub(crate) fn set_signal_info(pid: pid_t, mut info: SignalInfo) -> io::Result<()> {
    exchange(libc::PTRACE_SETSIGINFO as _, pid, 0, &mut info)
}

// `PTRACE_GETSIGMASK` and `PTRACE_SETSIGMASK` of linux/ptrace.h.
const GET_SIGNAL_MASK: c_uint = 0x420a;
const SET_SIGNAL_MASK: c_uint = 0x420b;

pub(crate) fn signal_mask(pid: pid_t) -> io::Result<u64> {
    let mut mask = 0_u64;
    exchange(GET_SIGNAL_MASK, pid, size_of::<u64>(), &mut mask).map(|()| mask)
}

pub(crate) fn set_signal_mask(pid: pid_t, mut mask: u64) -> io::Result<()> {
    exchange(SET_SIGNAL_MASK, pid, size_of::<u64>(), &mut mask)
}

/// Returns the ID of the thread that a stopped thread has just created.
pub(crate) fn new_thread(pid: pid_t) -> io::Result<pid_t> {
    let mut message = 0_u64;
    exchange(libc::PTRACE_GETEVENTMSG as _, pid, 0, &mut message).map(|()| message as pid_t)
}

/// Waits until a tracee of this thread stops or ends. A negative `pid` is a process group. Returns
/// the ID of the tracee, its status, and the page faults of its process.
pub(crate) fn wait(pid: pid_t) -> io::Result<(pid_t, c_int, u64)> {
    // SAFETY: All fields are integers.
    let (mut status, mut usage) = (0, unsafe { zeroed::<libc::rusage>() });
    let options = libc::__WALL | libc::__WNOTHREAD;
    loop {
        // SAFETY: `status` and `usage` are valid for writes.
        let waited = unsafe { libc::wait4(pid, &raw mut status, options, &raw mut usage) };
        let faults = (usage.ru_minflt + usage.ru_majflt) as u64;
        match checked(waited) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result.map(|pid| (pid as pid_t, status, faults)),
        }
    }
}

/// Sends or receives one byte with one descriptor, without waiting. Returns the descriptor in the
/// control message afterwards.
fn pass_descriptor(socket: &UnixStream, number: c_int, sends: bool) -> io::Result<c_int> {
    // A `cmsghdr` with its data.
    let kind = libc::SOL_SOCKET as u64 | (libc::SCM_RIGHTS as u64) << 32;
    let (mut control, mut byte) = ([20, kind, u64::from(number as u32)], 0_u8);
    let mut vector = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
    // SAFETY: Zeros are a valid `msghdr`. It only points to variables that outlive the call.
    let moved = unsafe {
        let mut header: libc::msghdr = zeroed();
        (header.msg_iov, header.msg_iovlen) = (&raw mut vector, 1);
        (header.msg_control, header.msg_controllen) = (control.as_mut_ptr().cast(), 20);
        if sends {
            libc::sendmsg(socket.as_raw_fd(), &raw const header, libc::MSG_NOSIGNAL)
        } else {
            let flags = libc::MSG_DONTWAIT | libc::MSG_CMSG_CLOEXEC;
            libc::recvmsg(socket.as_raw_fd(), &raw mut header, flags)
        }
    };
    checked(moved as i64).map(|_| control[2] as c_int)
}

pub(crate) fn send_descriptor(socket: &UnixStream, file: &impl AsRawFd) -> io::Result<()> {
    pass_descriptor(socket, file.as_raw_fd(), true).map(drop)
}

pub(crate) fn receive_descriptor(socket: &UnixStream) -> io::Result<OwnedFd> {
    match pass_descriptor(socket, -1, false)? {
        // SAFETY: The kernel has just created this descriptor, so nothing else owns it.
        number @ 0.. => Ok(unsafe { OwnedFd::from_raw_fd(number) }),
        _ => Err(io::Error::from_raw_os_error(libc::ETOOMANYREFS)),
    }
}

/// Sends a signal to one thread of a process. `SIGKILL` ends the whole process.
pub(crate) fn signal_thread(process: pid_t, thread: pid_t, signal: c_int) -> io::Result<()> {
    // SAFETY: The call takes no pointers.
    checked(unsafe { libc::syscall(libc::SYS_tgkill, process, thread, signal) }).map(drop)
}

/// The processor time that all threads of a process have used.
pub(crate) fn processor_time(process: pid_t) -> Option<std::time::Duration> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: Each call writes one of the two variables.
    let is_read = unsafe {
        libc::clock_getcpuclockid(process, &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_read.then(|| std::time::Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

/// Returns the address of the list of robust locks of a thread, if it has one.
pub(crate) fn robust_list(thread: pid_t) -> Option<u64> {
    let (mut head, mut bytes) = (0_u64, 0_usize);
    // SAFETY: The kernel writes one word to each of the two variables.
    unsafe { libc::syscall(libc::SYS_get_robust_list, thread, &raw mut head, &raw mut bytes) };
    (head != 0).then_some(head)
}

/// The default seccomp profile of Docker 20.10 allows `ptrace`, but not `process_vm_readv`.
fn is_forbidden(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EPERM | libc::ENOSYS))
}

/// The slower way to the memory of a tracee. It ignores the protection of pages.
fn memory_file(pid: pid_t) -> io::Result<std::fs::File> {
    std::fs::File::options().read(true).write(true).open(format!("/proc/{pid}/mem"))
}

/// Copies memory of a tracee. Returns how many bytes were readable.
pub(crate) fn read_memory(pid: pid_t, address: u64, into: &mut [u8]) -> io::Result<usize> {
    let local = libc::iovec { iov_base: into.as_mut_ptr().cast(), iov_len: into.len() };
    let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: into.len() };
    // SAFETY: `local` describes `into`. The kernel checks `remote`, which is in another process.
    let read = unsafe { libc::process_vm_readv(pid, &raw const local, 1, &raw const remote, 1, 0) };
    match checked(read as i64) {
        Err(error) if is_forbidden(&error) => memory_file(pid)?.read_at(into, address),
        read => read.map(|read| read as usize),
    }
}

thread_local! {
    static WRITTEN_PAGES: Cell<u64> = const { Cell::new(0) };
}

/// How many pages of tracees this thread has written. The page faults of a tracee do not include them.
pub(crate) fn written_pages() -> u64 {
    WRITTEN_PAGES.get()
}

/// Writes memory of a tracee. Returns how many bytes were writable.
pub(crate) fn write_memory(pid: pid_t, address: u64, bytes: &[u8]) -> io::Result<usize> {
    WRITTEN_PAGES.set(written_pages() + (address % 0x1000 + bytes.len() as u64).div_ceil(0x1000));
    let local = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    let remote = libc::iovec { iov_base: address as *mut c_void, iov_len: bytes.len() };
    // SAFETY: The kernel only reads `local`. It checks `remote`, which is in another process.
    let written =
        unsafe { libc::process_vm_writev(pid, &raw const local, 1, &raw const remote, 1, 0) };
    match checked(written as i64) {
        Err(error) if is_forbidden(&error) => memory_file(pid)?.write_at(bytes, address),
        written => written.map(|written| written as usize),
    }
}

/// Makes the command start as a tracee in its own session, in a state that does not depend on this
/// process. It stops before its first instruction.
pub(crate) fn start_traced(command: &mut Command) {
    let supervisor = std::process::id();
    let prepare = move || {
        // SAFETY: These calls take numbers, or pointers to initialised local values.
        unsafe {
            checked(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as u64))?;
            // If the supervisor has died before that call, no signal comes. The new parent would
            // become the tracer, and never resume this process.
            if libc::getppid().cast_unsigned() != supervisor {
                libc::_exit(1);
            }
            checked(libc::setsid())?;
            checked(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_u64, 0_u64, 0_u64, 0_u64))?;
            // Docker refuses this call. The supervisor then moves the program itself.
            libc::personality(libc::ADDR_NO_RANDOMIZE as u64);
            // Huge pages would make the use of memory depend on the real machine.
            libc::prctl(libc::PR_SET_THP_DISABLE, 1_u64, 0_u64, 0_u64, 0_u64);
            libc::umask(0o022);
            // Inherited descriptors could be real sockets.
            libc::syscall(libc::SYS_close_range, 3, c_uint::MAX, libc::CLOSE_RANGE_CLOEXEC);
            for signal in 1..32 {
                libc::signal(signal, libc::SIG_DFL);
            }
            let none: libc::sigset_t = zeroed();
            libc::sigprocmask(libc::SIG_SETMASK, &raw const none, ptr::null_mut());
            let limits = [
                (libc::RLIMIT_CORE, 0),
                (libc::RLIMIT_STACK, STACK_BYTES),
                (libc::RLIMIT_NOFILE, OPEN_FILES_MAX),
            ];
            for (resource, wanted) in limits {
                let mut limit: libc::rlimit = zeroed();
                libc::getrlimit(resource, &raw mut limit);
                let value = wanted.min(limit.rlim_max);
                libc::setrlimit(resource, &libc::rlimit { rlim_cur: value, rlim_max: value });
            }
            checked(libc::ptrace(libc::PTRACE_TRACEME, 0, 0_u64, 0_u64))?;
            // From now on, `rdtsc` raises a signal, and the supervisor answers it.
            checked(libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV as u64)).map(drop)
        }
    };
    // SAFETY: The closure runs between `fork` and `exec`. It only makes system calls, and neither
    // allocates nor takes a lock.
    unsafe { command.pre_exec(prepare) };
}

/// Raises this process's limit of open files to its maximum. Simulated disks keep files open.
pub(crate) fn allow_many_files() {
    // SAFETY: `limit` consists of integers, and is valid for both calls.
    unsafe {
        let mut limit: libc::rlimit = zeroed();
        if libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) == 0 {
            limit.rlim_cur = limit.rlim_max;
            libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit);
        }
    }
}

/// Returns the parts of these bytes of a file that are not holes.
pub(crate) fn data_ranges(file: &File, bytes: std::ops::Range<u64>) -> Vec<std::ops::Range<u64>> {
    let seek = |offset: u64, whence| {
        // SAFETY: The call takes no pointers, and `file` keeps the descriptor open.
        checked(unsafe { libc::lseek(file.as_raw_fd(), offset as i64, whence) }).map(|it| it as u64)
    };
    let (mut ranges, mut at) = (Vec::new(), bytes.start);
    while at < bytes.end
        && let Ok(data) = seek(at, libc::SEEK_DATA)
        && let Ok(hole) = seek(data, libc::SEEK_HOLE)
    {
        ranges.push(data..hole.min(bytes.end));
        at = hole;
    }
    ranges
}

/// What is left on a real file system.
pub(crate) struct Space {
    pub(crate) free_bytes: u64,
    pub(crate) lacks_inodes: bool,
}

pub(crate) fn space(file: &File) -> io::Result<Space> {
    // SAFETY: The structure consists of integers, and `file` keeps the descriptor open.
    let status = unsafe {
        let mut status: libc::statvfs = zeroed();
        checked(libc::fstatvfs(file.as_raw_fd(), &raw mut status))?;
        status
    };
    // A file system without a limit reports a total of 0.
    let free_blocks = if status.f_blocks == 0 { u64::MAX } else { status.f_bavail };
    Ok(Space {
        free_bytes: free_blocks.saturating_mul(status.f_frsize),
        lacks_inodes: status.f_files > 0 && status.f_favail == 0,
    })
}

/// Returns the processor that runs this thread, and all processors that may run it.
pub(crate) fn processors() -> (usize, Vec<usize>) {
    // SAFETY: The set consists of integers, has the given size, and has a bit for each index.
    unsafe {
        let mut set: libc::cpu_set_t = zeroed();
        libc::sched_getaffinity(0, size_of_val(&set), &raw mut set);
        let all = (0..libc::CPU_SETSIZE as usize).filter(|&cpu| libc::CPU_ISSET(cpu, &set));
        (libc::sched_getcpu().max(0) as usize, all.collect())
    }
}

/// Restricts a thread, and the processes that it starts, to these processors. 0 is this thread.
pub(crate) fn use_processors(thread: pid_t, processors: &[usize]) {
    // SAFETY: The set consists of integers and has the given size. `CPU_SET` checks the index.
    unsafe {
        let mut set: libc::cpu_set_t = zeroed();
        for &cpu in processors {
            libc::CPU_SET(cpu, &mut set);
        }
        libc::sched_setaffinity(thread, size_of_val(&set), &raw const set);
    }
}

/// Words at the start of a file that tracees map as well.
#[derive(Debug)]
pub(crate) struct SharedWords(NonNull<i64>);

impl SharedWords {
    const BYTES: usize = super::vdso::SHARED_BYTES as usize;
    const COUNT: usize = Self::BYTES / size_of::<i64>();

    /// Maps the shared pages of a host. The file must have their size.
    pub(crate) fn map(file: &File) -> io::Result<SharedWords> {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: The kernel chooses the address, so no existing memory is replaced.
        let start = unsafe {
            libc::mmap(ptr::null_mut(), Self::BYTES, access, libc::MAP_SHARED, file.as_raw_fd(), 0)
        };
        let start = NonNull::new(start.cast()).filter(|_| start != libc::MAP_FAILED);
        start.map(SharedWords).ok_or_else(io::Error::last_os_error)
    }

    pub(crate) fn get(&self, index: usize) -> i64 {
        assert!(index < Self::COUNT);
        // SAFETY: The word is inside the mapping. Tracees are stopped while the supervisor runs.
        unsafe { self.0.add(index).read_volatile() }
    }

    pub(crate) fn set(&self, index: usize, value: i64) {
        assert!(index < Self::COUNT);
        // SAFETY: As in `get`. There are no references to the mapping.
        unsafe { self.0.add(index).write_volatile(value) }
    }

    pub(crate) fn write(&self, offset: usize, bytes: &[u8]) {
        assert!(offset + bytes.len() <= Self::BYTES);
        // SAFETY: As in `set`. So `bytes` cannot be a part of the mapping.
        unsafe {
            self.0.cast().add(offset).copy_from(NonNull::from(bytes).cast::<u8>(), bytes.len());
        }
    }
}

impl Drop for SharedWords {
    fn drop(&mut self) {
        // SAFETY: `map` has created this mapping, and nothing else points to it.
        unsafe { libc::munmap(self.0.as_ptr().cast(), Self::BYTES) };
    }
}
