//! The files of `/etc`, `/proc` and `/sys` that describe a host. The real ones would make a run
//! depend on the machine and on its load.

use super::clock::SECOND_NS;
use super::{MEMORY_BYTES, USER_ID};
use crate::machine::Machine;
use crate::machine::calls::Call;
use crate::machine::net::address;
use std::path::{Path, PathBuf};

/// What a path means.
pub(crate) enum SystemFile {
    Content(String),
    Real(PathBuf),
    Missing,
}

/// The entries of `/proc/self` that are the same in each run.
const OF_PROCESS: [&str; 9] =
    ["", "auxv", "cmdline", "cwd", "environ", "exe", "fd", "limits", "maps"];

/// Files whose content never changes.
const CONSTANT: [(&str, &str); 14] = [
    ("/etc/host.conf", "multi on\n"),
    (
        "/proc/cpuinfo",
        "processor\t: 0\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\ncpu cores\t: 1\n\n",
    ),
    ("/proc/loadavg", "0.00 0.00 0.00 1/1 1\n"),
    ("/proc/mounts", "/dev/root / ext4 rw 0 0\n"),
    ("/proc/sys/fs/file-max", "1048576\n"),
    ("/proc/sys/kernel/osrelease", "6.1.0\n"),
    ("/proc/sys/net/core/somaxconn", "4096\n"),
    ("/proc/sys/vm/max_map_count", "65530\n"),
    ("/proc/sys/vm/overcommit_memory", "1\n"),
    ("/sys/devices/system/clocksource/clocksource0/current_clocksource", "tsc\n"),
    ("/sys/devices/system/cpu/online", "0\n"),
    ("/sys/devices/system/cpu/possible", "0\n"),
    ("/sys/devices/system/cpu/present", "0\n"),
    ("/sys/kernel/mm/transparent_hugepage/enabled", "always madvise [never]\n"),
];

impl Machine {
    /// Returns `None` if the path is not that of a system file.
    pub(crate) fn system_file(&mut self, call: &Call, path: &Path) -> Option<SystemFile> {
        let text = path.to_str()?;
        if !["/etc/", "/proc/", "/sys/"].iter().any(|folder| text.starts_with(folder)) {
            return None;
        }
        if let Some((_, content)) = CONSTANT.iter().find(|(name, _)| *name == text) {
            return Some(SystemFile::Content((*content).to_owned()));
        }
        if let Some(content) = self.names.file(text, call.host) {
            return Some(SystemFile::Content(content));
        }
        let host = &mut self.hosts[call.host.index()];
        Some(SystemFile::Content(match text {
            "/etc/machine-id" => format!("{:032x}\n", call.host.index() + 1),
            "/proc/sys/kernel/random/uuid" | "/proc/sys/kernel/random/boot_id" => {
                let hex =
                    format!("{:016x}{:016x}", host.entropy.next_u64(), host.entropy.next_u64());
                format!(
                    "{}-{}-4{}-8{}-{}\n",
                    &hex[..8],
                    &hex[8..12],
                    &hex[13..16],
                    &hex[17..20],
                    &hex[20..]
                )
            }
            "/proc/uptime" => format!("{}.00 0.00\n", host.clock.shown_ns(false) / SECOND_NS),
            "/proc/stat" => {
                let times = "1 0 1 1 0 0 0 0 0 0";
                format!("cpu  {times}\ncpu0 {times}\nctxt 1\nbtime {}\n", host.clock.boot_s())
            }
            "/proc/meminfo" => {
                let (total, free) = (MEMORY_BYTES >> 10, MEMORY_BYTES >> 11);
                format!(
                    "MemTotal: {total} kB\nMemFree: {free} kB\nMemAvailable: {free} kB\n\
                     Buffers: 0 kB\nCached: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\n"
                )
            }
            "/proc/net/if_inet6" => format!(
                "{:032x} 01 80 10 80       lo\n{:032x} 02 40 00 80     eth0\n",
                1,
                address::ipv6(call.host).to_bits()
            ),
            _ if text.starts_with("/etc/") => return None,
            _ => return Some(self.process_file(call, text).unwrap_or(SystemFile::Missing)),
        }))
    }

    fn process_file(&self, call: &Call, path: &str) -> Option<SystemFile> {
        let inside = path.strip_prefix("/proc/")?;
        let (name, file) = inside.split_once('/').unwrap_or((inside, ""));
        let process = match name {
            "self" | "thread-self" => call.process,
            pid => *self.hosts[call.host.index()].processes.get(&pid.parse().ok()?)?,
        };
        let parent = self.parent_pid(process);
        let process = &self.processes[process];
        let (pid, name, threads) = (process.pid, &process.name, process.threads.len());
        Some(SystemFile::Content(match file {
            "comm" => format!("{name}\n"),
            "statm" => "65536 8192 0 0 0 0 0\n".to_owned(),
            // The fields of `proc_pid_stat(5)`: 256 MiB of addresses, of which 32 MiB are in use.
            "stat" => format!(
                "{pid} ({name}) R {parent} {pid} {pid} 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 0 \
                 268435456 8192{}\n",
                " 0".repeat(28)
            ),
            "status" => format!(
                "Name:\t{name}\nState:\tR (running)\nTgid:\t{pid}\nPid:\t{pid}\nPPid:\t{parent}\n\
                 TracerPid:\t0\nUid:\t{USER_ID}\t{USER_ID}\t{USER_ID}\t{USER_ID}\n\
                 VmSize:\t262144 kB\nVmRSS:\t32768 kB\nThreads:\t{threads}\n"
            ),
            _ if OF_PROCESS.contains(&file.split('/').next()?) => {
                let real = self.threads[process.threads[0]].tracee.process;
                let folder = if pid == self.processes[call.process].pid {
                    "self".to_owned()
                } else {
                    real.to_string()
                };
                return Some(SystemFile::Real(format!("/proc/{folder}/{file}").into()));
            }
            _ => return None,
        }))
    }
}
