//! The files that describe a process or a thread.

use super::{RESIDENT_BYTES, TICK_NS};
use crate::machine::credentials::{Capabilities, Credentials, Ids};
use crate::machine::family::Member;
use crate::machine::settings::{ProcessSettings, ThreadSettings, UNLIMITED};
use crate::machine::terminal::SLAVE_MAJOR;
use std::fmt::Write as _;

/// The addresses that each process seems to use.
const VIRTUAL_BYTES: u64 = 256 << 20;

/// The names and units of the limits, in the order of their numbers.
const LIMITS: [(&str, &str); 16] = [
    ("cpu time", "seconds"),
    ("file size", "bytes"),
    ("data size", "bytes"),
    ("stack size", "bytes"),
    ("core file size", "bytes"),
    ("resident set", "bytes"),
    ("processes", "processes"),
    ("open files", "files"),
    ("locked memory", "bytes"),
    ("address space", "bytes"),
    ("file locks", "locks"),
    ("pending signals", "signals"),
    ("msgqueue size", "bytes"),
    ("nice priority", ""),
    ("realtime priority", ""),
    ("realtime timeout", "us"),
];

/// A thread. The files of a process show its main thread.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessFacts {
    pub(crate) pid: i32,
    pub(crate) tid: i32,
    /// `R`, `S`, `T` or `Z`.
    pub(crate) state: char,
    pub(crate) member: Member,
    /// The foreground group of its terminal.
    pub(crate) foreground: Option<i32>,
    pub(crate) credentials: Credentials,
    pub(crate) settings: ProcessSettings,
    pub(crate) thread: ThreadSettings,
    /// The cores of the host.
    pub(crate) cores: super::CoreSet,
    pub(crate) threads: usize,
    /// The signals that wait for the thread and for the process, and the blocked, ignored and caught ones.
    pub(crate) signals: [u64; 5],
}

impl ProcessFacts {
    pub(crate) const FILES: [&str; 6] = ["cgroup", "comm", "limits", "stat", "statm", "status"];

    pub(crate) fn file(&self, name: &str) -> Option<String> {
        let [size, resident] = self.memory_bytes().map(|bytes| bytes >> 12);
        Some(match name {
            "cgroup" => "0::/\n".to_owned(),
            "comm" => format!("{}\n", self.name()),
            "limits" => self.limits(),
            "stat" => self.stat(),
            "statm" => format!("{size} {resident} 0 0 0 0 0\n"),
            "status" => self.status(),
            _ => return None,
        })
    }

    fn name(&self) -> String {
        String::from_utf8_lossy(&self.thread.name).into_owned()
    }

    fn memory_bytes(&self) -> [u64; 2] {
        if self.state == 'Z' { [0, 0] } else { [VIRTUAL_BYTES, RESIDENT_BYTES] }
    }

    fn stat(&self) -> String {
        let ProcessFacts { tid, state, threads, .. } = self;
        let Member { parent, group, session, exit_signal, .. } = self.member;
        let (name, nice, started) =
            (self.name(), self.thread.nice, self.member.started_ns / TICK_NS);
        let ([size, resident], policy) = (self.memory_bytes(), self.thread.policy & 0xff);
        let [pending, _, blocked, ignored, caught] = self.signals.map(|set| set & 0x7fff_ffff);
        let status = self.member.unreported.filter(|_| self.member.is_zombie()).unwrap_or(0);
        let terminal = self.member.terminal.map_or(0, |it| libc::makedev(SLAVE_MAJOR, it));
        let foreground = self.foreground.unwrap_or(-1);
        format!(
            "{tid} ({name}) {state} {parent} {group} {session} {terminal} {foreground} 0 0 0 0 0 0 0 0 0 {} {nice} {threads} 0 \
             {started} {size} {} {UNLIMITED} 0 0 0 0 0 {pending} {blocked} {ignored} {caught} 0 0 0 \
             {exit_signal} 0 0 {policy} 0 0 0 0 0 0 0 0 0 0 {status}\n",
            20 + nice,
            resident >> 12,
        )
    }

    fn status(&self) -> String {
        let ProcessFacts { pid, tid, state, credentials, .. } = self;
        let mut text = String::new();
        let mut line =
            |name: &str, value: &dyn std::fmt::Display| _ = writeln!(text, "{name}:\t{value}");
        let ids =
            |it: Ids| format!("{}\t{}\t{}\t{}", it.real, it.effective, it.saved, it.for_files);
        let meaning = match state {
            'R' => "running",
            'S' => "sleeping",
            'T' => "stopped",
            _ => "zombie",
        };
        line("Name", &self.name().replace('\\', "\\\\").replace('\n', "\\n"));
        line("State", &format!("{state} ({meaning})"));
        line("Tgid", pid);
        line("Pid", tid);
        line("PPid", &self.member.parent);
        line("TracerPid", &0);
        line("Uid", &ids(credentials.user));
        line("Gid", &ids(credentials.group));
        line(
            "Groups",
            &(credentials.groups.iter().map(u32::to_string).collect::<Vec<_>>().join(" ") + " "),
        );
        let [size, resident] = self.memory_bytes();
        let sizes = [
            ("VmPeak", size),
            ("VmSize", size),
            ("VmLck", 0),
            ("VmHWM", resident),
            ("VmRSS", resident),
            ("VmSwap", 0),
        ];
        for (name, bytes) in sizes.into_iter().filter(|_| size > 0) {
            line(name, &format!("{:>8} kB", bytes >> 10));
        }
        line("Threads", &self.threads);
        let Capabilities { effective, permitted, inheritable, bounding, ambient } =
            credentials.capabilities;
        let signals =
            ["SigPnd", "ShdPnd", "SigBlk", "SigIgn", "SigCgt"].into_iter().zip(self.signals);
        let names = ["CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb"].into_iter();
        for (name, set) in
            signals.chain(names.zip([inheritable, permitted, effective, bounding, ambient]))
        {
            line(name, &format!("{set:016x}"));
        }
        line("NoNewPrivs", &u8::from(self.settings.has_no_new_privileges));
        line("Seccomp", &0);
        let allowed = self.thread.affinity.unwrap_or(self.cores);
        line("Cpus_allowed", &allowed.mask(self.cores));
        line("Cpus_allowed_list", &allowed.list());
        text
    }

    fn limits(&self) -> String {
        let mut text =
            format!("{:<25} {:<20} {:<20} {:<10}\n", "Limit", "Soft Limit", "Hard Limit", "Units");
        for ((name, unit), limits) in LIMITS.into_iter().zip(self.settings.limits.0) {
            let [soft, hard] = limits
                .map(|it| if it == UNLIMITED { "unlimited".to_owned() } else { it.to_string() });
            let _ = writeln!(text, "Max {name:<21} {soft:<20} {hard:<20} {unit:<10}");
        }
        text
    }
}

/// Rewrites the real `maps` of a process without devices and inodes. `shown` gets the start and the
/// name of a mapping, and returns the name to show, or `None` to leave it out.
pub(crate) fn maps(real: &str, mut shown: impl FnMut(u64, &str) -> Option<String>) -> String {
    let (mut text, mut all) = (String::new(), Vec::new());
    for line in real.lines() {
        let fields: Vec<&str> = line.splitn(6, ' ').collect();
        let [range, access, offset, _, _, ref rest @ ..] = fields[..] else { continue };
        let Some((start, end)) = range.split_once('-') else { continue };
        let address = u64::from_str_radix(start, 16).unwrap_or(0);
        let name = shown(address, rest.concat().trim_start());
        all.extend(name.map(|name| ([start, end, access, offset], name)));
    }
    // After `fork`, the kernel joins fewer neighbours, which would show in the copy of a process.
    all.dedup_by(|([start, end, access, _], name), ([_, last_end, last_access, _], last_name)| {
        let is_same = (&*start, &*access, &*name) == (&*last_end, &*last_access, &*last_name);
        (is_same && !name.starts_with('/')).then(|| *last_end = end).is_some()
    });
    for ([start, end, access, offset], name) in all {
        let head = format!("{start}-{end} {access} {offset} 00:00 0 ");
        let _ = writeln!(text, "{head:<0$}{name}", if name.is_empty() { 0 } else { 73 });
    }
    text
}
