//! The files that describe a whole host.

use super::{CoreSet, KERNEL_RELEASE, KERNEL_VERSION, TICK_NS, free_bytes};
use std::fmt::Write as _;
use std::net::{Ipv4Addr, Ipv6Addr};

#[derive(Clone, Debug)]
pub(crate) struct HostFacts {
    pub(crate) uptime_ns: i64,
    /// The wall time of the boot.
    pub(crate) boot_s: i64,
    pub(crate) memory_bytes: u64,
    pub(crate) cores: CoreSet,
    pub(crate) threads: usize,
    pub(crate) last_pid: i32,
    pub(crate) addresses: (Ipv4Addr, Ipv6Addr),
}

const CONSTANT: &[(&str, &str)] = &[
    ("/proc/cmdline", "root=/dev/root rw\n"),
    ("/proc/filesystems", "nodev\tsysfs\nnodev\ttmpfs\nnodev\tproc\n\text4\n\txfs\n"),
    ("/proc/swaps", "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"),
    ("/proc/sys/fs/file-max", "1048576\n"),
    ("/proc/sys/fs/inotify/max_queued_events", "16384\n"),
    ("/proc/sys/fs/inotify/max_user_instances", "128\n"),
    ("/proc/sys/fs/inotify/max_user_watches", "65536\n"),
    ("/proc/sys/fs/nr_open", "1048576\n"),
    ("/proc/sys/fs/pipe-max-size", "1048576\n"),
    ("/proc/sys/kernel/cap_last_cap", "40\n"),
    // No process dumps a core.
    ("/proc/sys/kernel/core_pattern", "\n"),
    ("/proc/sys/kernel/ngroups_max", "65536\n"),
    ("/proc/sys/kernel/ostype", "Linux\n"),
    ("/proc/sys/kernel/pid_max", "4194304\n"),
    ("/proc/sys/kernel/random/entropy_avail", "256\n"),
    ("/proc/sys/kernel/threads-max", "2000\n"),
    ("/proc/sys/net/core/somaxconn", "4096\n"),
    ("/proc/sys/net/ipv4/ip_local_port_range", "32768\t60999\n"),
    ("/proc/sys/vm/max_map_count", "65530\n"),
    ("/proc/sys/vm/overcommit_memory", "1\n"),
    ("/proc/sys/vm/swappiness", "0\n"),
    ("/proc/vmstat", "pgpgin 0\npgpgout 0\npswpin 0\npswpout 0\n"),
    ("/sys/class/net/eth0/operstate", "up\n"),
    ("/sys/class/net/lo/operstate", "unknown\n"),
    ("/sys/devices/system/clocksource/clocksource0/current_clocksource", "tsc\n"),
    ("/sys/kernel/mm/transparent_hugepage/enabled", "always madvise [never]\n"),
];

type Render = fn(&HostFacts) -> String;

const COMPUTED: &[(&str, Render)] = &[
    ("/proc/loadavg", |it| format!("0.00 0.00 0.00 1/{} {}\n", it.threads, it.last_pid)),
    ("/proc/meminfo", HostFacts::memory),
    ("/proc/net/dev", |_| devices()),
    ("/proc/net/if_inet6", |it| {
        let own = it.addresses.1.to_bits();
        format!("{:032x} 01 80 10 80       lo\n{own:032x} 02 40 00 80     eth0\n", 1)
    }),
    ("/proc/stat", HostFacts::activity),
    ("/proc/sys/kernel/osrelease", |_| format!("{KERNEL_RELEASE}\n")),
    ("/proc/sys/kernel/version", |_| format!("{KERNEL_VERSION}\n")),
    ("/proc/uptime", |it| {
        let ticks = it.uptime_ns / TICK_NS;
        let idle = ticks * i64::from(it.cores.count());
        format!("{}.{:02} {}.{:02}\n", ticks / 100, ticks % 100, idle / 100, idle % 100)
    }),
    ("/proc/version", |_| {
        format!("Linux version {KERNEL_RELEASE} (splitbrain) {KERNEL_VERSION}\n")
    }),
    ("/sys/class/net/eth0/address", |it| {
        let [a, b, c, d] = it.addresses.0.octets();
        format!("02:00:{a:02x}:{b:02x}:{c:02x}:{d:02x}\n")
    }),
];

impl HostFacts {
    /// The paths of the files that do not depend on the cores.
    pub(crate) fn paths() -> impl Iterator<Item = &'static str> {
        CONSTANT.iter().map(|(path, _)| *path).chain(COMPUTED.iter().map(|(path, _)| *path))
    }

    pub(crate) fn file(&self, path: &str) -> Option<String> {
        let constant = CONSTANT.iter().find(|it| it.0 == path).map(|(_, text)| (*text).to_owned());
        constant
            .or_else(|| COMPUTED.iter().find(|it| it.0 == path).map(|(_, render)| render(self)))
            .or_else(|| self.cores.files().into_iter().find(|it| it.0 == path).map(|it| it.1))
    }

    fn memory(&self) -> String {
        let (total, free) = (self.memory_bytes, free_bytes(self.memory_bytes));
        let unused = [
            "Buffers",
            "Cached",
            "SwapCached",
            "SwapTotal",
            "SwapFree",
            "Dirty",
            "Shmem",
            "SReclaimable",
        ];
        let sizes = [("MemTotal", total), ("MemFree", free), ("MemAvailable", free)];
        let mut text = String::new();
        for (name, bytes) in sizes.into_iter().chain(unused.map(|name| (name, 0))) {
            let _ = writeln!(text, "{:<16}{:>8} kB", format!("{name}:"), bytes >> 10);
        }
        text
    }

    /// The cores are always idle.
    fn activity(&self) -> String {
        let (count, idle) = (i64::from(self.cores.count()), self.uptime_ns / TICK_NS);
        let times = |cores: i64| format!("{cores} 0 {cores} {} 0 0 0 0 0 0", cores * idle);
        let mut cores = format!("cpu  {}\n", times(count));
        (0..count).for_each(|core| _ = writeln!(cores, "cpu{core} {}", times(1)));
        format!(
            "{cores}intr 0\nctxt 1\nbtime {}\nprocesses {}\nprocs_running 1\nprocs_blocked 0\n",
            self.boot_s, self.last_pid
        )
    }
}

fn devices() -> String {
    let counters = "       0".repeat(16);
    format!(
        "Inter-|   Receive                                                |  Transmit\n \
         face |bytes    packets errs drop fifo frame compressed multicast|\
         bytes    packets errs drop fifo colls carrier compressed\n    lo:{counters}\n  eth0:{counters}\n"
    )
}

/// A random UUID with these bits.
pub(crate) fn uuid(bits: u128) -> String {
    let hex = format!("{bits:032x}");
    format!("{}-{}-4{}-8{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

/// A file system.
#[derive(Clone, Debug)]
pub(crate) struct Mounted {
    pub(crate) at: String,
    /// Its type, such as `ext4`.
    pub(crate) kind: &'static str,
    pub(crate) device: u64,
    pub(crate) is_read_only: bool,
}

impl Mounted {
    fn words(&self) -> (String, &'static str) {
        let escaped = [('\\', "\\134"), (' ', "\\040"), ('\t', "\\011"), ('\n', "\\012")];
        let at = escaped.iter().fold(self.at.clone(), |at, (old, new)| at.replace(*old, new));
        (at, if self.is_read_only { "ro" } else { "rw" })
    }
}

pub(crate) fn mounts(all: &[Mounted]) -> String {
    let mut text = String::new();
    for it @ Mounted { kind, .. } in all {
        let (at, access) = it.words();
        let _ = writeln!(text, "{kind} {at} {kind} {access},nosuid 0 0");
    }
    text
}

/// The first mount is the root.
pub(crate) fn mount_info(all: &[Mounted]) -> String {
    let mut text = String::new();
    for (id, it @ Mounted { kind, device, .. }) in (1..).zip(all) {
        let ((at, access), major, minor) = (it.words(), libc::major(*device), libc::minor(*device));
        let _ = writeln!(
            text,
            "{id} 1 {major}:{minor} / {at} {access},nosuid - {kind} {kind} {access}"
        );
    }
    text
}
