//! Calls that describe the host or change its settings. Each host has one processor and one user.

use super::{Answer, Call, Reply, SUCCESS, fail, has};
use crate::machine::Machine;
use crate::machine::host::clock::SECOND_NS;
use crate::machine::host::{MEMORY_BYTES, USER_ID};
use crate::machine::trace::image::{self, ARCH_SET_CPUID};
use crate::machine::trace::tracee::{Errno, SysResult};
use crate::machine::trace::vdso;
use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use syscalls::Sysno;

/// Linux returns at most this many random bytes at once.
const RANDOM_BYTES_MAX: u64 = 32 << 20;

impl Machine {
    pub(super) fn describe_system(&mut self, call: &Call, kind: Sysno) -> Answer {
        use Sysno as S;
        let ([a, b, c, ..], memory) = (call.arguments, call.memory);
        let host = &mut self.hosts[call.host.index()];
        let set_ints = |addresses: &[u64], value: i32| {
            let mut given = addresses.iter().filter(|address| **address != 0);
            given.try_for_each(|&address| memory.set_int(address, value)).and(SUCCESS)
        };
        match kind {
            S::getrandom => {
                let bytes = host.random_bytes(b.min(RANDOM_BYTES_MAX) as usize);
                memory.write(a, &bytes).map(|()| Reply::Value(bytes.len() as i64))
            }
            S::uname => {
                let fields = ["Linux", self.names.of(call.host), "6.1.0", "#1", "x86_64", "(none)"];
                memory
                    .write(a, fields.map(|field| format!("{field:\0<65}")).concat().as_bytes())
                    .and(SUCCESS)
            }
            S::sysinfo => {
                let uptime_s = (host.clock.shown_ns(false) / SECOND_NS) as u64;
                let words =
                    [uptime_s, 0, 0, 0, MEMORY_BYTES, MEMORY_BYTES / 2, 0, 0, 0, 0, 1, 0, 0, 1];
                memory.set_words(a, &words).and(SUCCESS)
            }
            S::getrusage => memory.set_words(b, &[0; 18]).and(SUCCESS),
            S::times => {
                if a != 0 {
                    memory.set_words(a, &[0; 4])?;
                }
                Ok(Reply::Value(host.clock.shown_ns(false) / (SECOND_NS / 100)))
            }
            S::sched_getaffinity if b < 8 => fail(libc::EINVAL),
            S::sched_getaffinity => memory.set_words(c, &[1]).map(|()| Reply::Value(8)),
            S::getcpu => set_ints(&[a, b], 0),
            S::sched_getparam => set_ints(&[b], 0),
            S::getpriority => Ok(Reply::Value(20)),
            S::getuid | S::geteuid | S::getgid | S::getegid => Ok(Reply::Value(USER_ID.into())),
            S::getresuid | S::getresgid => set_ints(&[a, b, c], USER_ID as i32),
            S::capget if b != 0 => {
                memory.set_words(b, &[0]).and(memory.set_int(b + 8, 0)).and(SUCCESS)
            }
            S::prlimit64 => {
                let mut arguments = call.arguments;
                arguments[0] = 0;
                self.real_with(call, arguments).and(SUCCESS)
            }
            S::brk => {
                let (process, thread) =
                    (&mut self.processes[call.process], &mut self.threads[call.thread]);
                process.heap_end = image::move_break(&mut thread.tracee, process.heap_end, a);
                Ok(Reply::Value(process.heap_end as i64))
            }
            // These settings would hide the process from the supervisor, or show it the real time.
            S::prctl
                if matches!(
                    a as i32,
                    libc::PR_SET_DUMPABLE | libc::PR_SET_TSC | libc::PR_SET_PDEATHSIG
                ) =>
            {
                SUCCESS
            }
            S::prctl if a as i32 == libc::PR_SET_SECCOMP => self.not_simulated(call, "seccomp"),
            S::arch_prctl if a == ARCH_SET_CPUID => fail(libc::ENODEV),
            S::prctl | S::arch_prctl | S::sched_get_priority_max | S::sched_get_priority_min => {
                Ok(Reply::Real)
            }
            // These calls have no effect that a program with one processor and one user can see.
            S::sched_setaffinity
            | S::sched_setparam
            | S::sched_setscheduler
            | S::sched_getscheduler
            | S::setpriority
            | S::ioprio_set
            | S::ioprio_get
            | S::mlockall
            | S::munlockall
            | S::sync_file_range
            | S::personality
            | S::getgroups
            | S::setgroups
            | S::setuid
            | S::setgid
            | S::setreuid
            | S::setregid
            | S::setresuid
            | S::setresgid
            | S::capget
            | S::capset
            | S::timer_getoverrun => SUCCESS,
            S::shmget | S::shmat | S::shmdt | S::shmctl => self.share_memory(call, kind),
            _ => self.not_simulated(call, kind.name()),
        }
    }

    /// System V shared memory, as files of the host. Real segments would outlive the run. A key
    /// always gives a new segment, which is enough for PostgreSQL.
    fn share_memory(&mut self, call: &Call, kind: Sysno) -> Answer {
        let [a, b, c, ..] = call.arguments;
        let host = &mut self.hosts[call.host.index()];
        let file_of = |id: usize| host.files.system().join(format!("segment-{id}"));
        let size_bytes =
            host.segment_bytes.get(a as u32 as usize).copied().ok_or(Errno(libc::EINVAL));
        match kind {
            Sysno::shmget if !has(c, libc::IPC_CREAT) => fail(libc::ENOENT),
            Sysno::shmget => {
                File::create(file_of(host.segment_bytes.len()))?.set_len(b)?;
                host.segment_bytes.push(b);
                Ok(Reply::Value(host.segment_bytes.len() as i64 - 1))
            }
            Sysno::shmat => {
                let file = file_of(a as u32 as usize);
                self.map_file(call, file, b, size_bytes?).map(Reply::Value)
            }
            // A new process finds no old segment, as after a restart of the host.
            Sysno::shmctl if b as i32 == libc::IPC_STAT => fail(libc::EINVAL),
            _ => SUCCESS,
        }
    }

    fn map_file(&mut self, call: &Call, file: PathBuf, address: u64, bytes: u64) -> SysResult<i64> {
        call.memory.write(vdso::SCRATCH, &[file.into_os_string().as_bytes(), &[0]].concat())?;
        let descriptor =
            self.real(call, Sysno::open, &[vdso::SCRATCH, libc::O_RDWR as u64])? as u64;
        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        let mapped = self.real(
            call,
            Sysno::mmap,
            &[address, bytes, access, libc::MAP_SHARED as u64, descriptor, 0],
        );
        self.real(call, Sysno::close, &[descriptor]).and(mapped)
    }
}
