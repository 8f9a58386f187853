//! The files of `/etc`, `/proc` and `/sys` that describe a host. The real ones would make a run
//! depend on the machine and on its load.

use super::clock::SECOND_NS;
use super::{MEMORY_BYTES, USER_ID};
use crate::machine::Machine;
use crate::machine::calls::Call;
use crate::machine::net::address;
use std::fs;
use std::path::{Path, PathBuf};

/// What a path means.
pub(crate) enum SystemFile {
    Real(PathBuf),
    /// A symbolic link with this target.
    Link(PathBuf),
    Missing,
}

/// The real files of `/proc/self` that are the same in each run.
const OF_PROCESS: [&str; 5] = ["auxv", "cmdline", "environ", "limits", "maps"];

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
    /// Returns `None` if the path is not that of a system file. The path is absolute, and has no
    /// links before its last name.
    pub(crate) fn system_file(&mut self, call: &Call, path: &Path) -> Option<SystemFile> {
        let text = path.to_str()?;
        let real = self.hosts[call.host.index()].files.system().join(&text[1..]);
        let is_above = |name: &str| name != text && Path::new(name).starts_with(path);
        let is_folder = CONSTANT.iter().any(|(name, _)| is_above(name))
            || ["/proc/sys/kernel/random/uuid", "/proc/net/if_inet6"].into_iter().any(is_above);
        if is_folder {
            return fs::create_dir_all(&real).ok().map(|()| SystemFile::Real(real));
        }
        match self.system_text(call, text) {
            Some(content) => Some(store(real, &content)),
            None if text.starts_with("/etc/") || text.starts_with("/dev") => None,
            None => Some(self.process_file(call, text, real).unwrap_or(SystemFile::Missing)),
        }
    }

    fn system_text(&mut self, call: &Call, text: &str) -> Option<String> {
        if let Some((_, content)) = CONSTANT.iter().find(|(name, _)| *name == text) {
            return Some((*content).to_owned());
        }
        if let Some(content) = self.names.file(text, call.host) {
            return Some(content);
        }
        let host = &mut self.hosts[call.host.index()];
        Some(match text {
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
            _ => return None,
        })
    }

    fn process_file(&self, call: &Call, path: &str, real: PathBuf) -> Option<SystemFile> {
        let inside = path.strip_prefix("/proc/")?;
        let (name, file) = inside.split_once('/').unwrap_or((inside, ""));
        if name == "self" || name == "thread-self" {
            return Some(SystemFile::Link(self.processes[call.process].pid.to_string().into()));
        }
        let host = &self.hosts[call.host.index()];
        let process = *host.processes.get(&name.parse().ok()?)?;
        let parent = self.parent_pid(process);
        let process = &self.processes[process];
        let (pid, name, threads) = (process.pid, &process.name, process.threads.len());
        let thread =
            process.threads.iter().map(|&it| &self.threads[it]).find(|it| !it.has_exited)?;
        let of_kernel = Path::new("/proc").join(thread.tracee.id.to_string()).join(file);
        let content = match file {
            "" => return fs::create_dir_all(&real).ok().map(|()| SystemFile::Real(real)),
            "fd" => {
                let _ = fs::remove_dir_all(&real);
                fs::create_dir_all(&real).ok()?;
                for entry in of_kernel.read_dir().ok()?.flatten() {
                    std::os::unix::fs::symlink(".", real.join(entry.file_name())).ok()?;
                }
                return Some(SystemFile::Real(real));
            }
            _ if file == "cwd" || file == "exe" || file.starts_with("fd/") => {
                return Some(SystemFile::Link(host.tree.seen_path(&of_kernel.read_link().ok()?)));
            }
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
            _ if OF_PROCESS.contains(&file) => return Some(SystemFile::Real(of_kernel)),
            _ => return None,
        };
        Some(store(real, &content))
    }
}

fn store(real: PathBuf, content: &str) -> SystemFile {
    let is_stored = fs::read(&real).is_ok_and(|old| old == content.as_bytes())
        || real.parent().is_some_and(|folder| fs::create_dir_all(folder).is_ok())
            && fs::write(&real, content).is_ok();
    if is_stored { SystemFile::Real(real) } else { SystemFile::Missing }
}
