//! Gives a copy its own open files. After `fork` alone, it would share their positions and locks.

use super::files::{FileCopy, RealName};
use super::{borrow, refuse};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId};
use crate::machine::process::ProcessId;
use crate::machine::trace::courier::Route;
use crate::machine::trace::tracee::Tracee;
use crate::machine::trace::vdso::SCRATCH;
use rustix::fs::{FileType, Mode, OFlags};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use syscalls::Sysno;

/// The content of `/proc/PID/fdinfo/N`. See `proc_pid_fdinfo(5)`.
struct Info {
    position: u64,
    flags: i32,
    locks: Vec<Lock>,
}

struct Lock {
    /// The command of `fcntl`. `None` for `flock`.
    command: Option<i32>,
    is_exclusive: bool,
    start: u64,
    /// 0 means up to the end.
    bytes: u64,
}

impl Lock {
    /// Reads a text such as `1: POSIX ADVISORY WRITE 4711 00:1a:25 0 EOF`.
    fn parse(text: &str) -> Option<Lock> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let [_, kind, _, access, _, _, start, last] = words[..] else { return None };
        let command = match kind {
            "FLOCK" => None,
            "POSIX" => Some(libc::F_SETLK),
            "OFDLCK" => Some(libc::F_OFD_SETLK),
            _ => return None,
        };
        let start = start.parse().ok()?;
        let bytes = last.parse().map_or(0, |last: u64| last + 1 - start);
        Some(Lock { command, is_exclusive: access == "WRITE", start, bytes })
    }

    fn take(&self, tracee: &mut Tracee, descriptor: u64) -> io::Result<()> {
        if let Some(command) = self.command {
            let kind = if self.is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
            tracee.memory().set_words(SCRATCH, &[kind as u64, self.start, self.bytes, 0])?;
            tracee.call(Sysno::fcntl, &[descriptor, command as u64, SCRATCH])?;
        } else {
            let kind = if self.is_exclusive { libc::LOCK_EX } else { libc::LOCK_SH };
            tracee.call(Sysno::flock, &[descriptor, (kind | libc::LOCK_NB) as u64])?;
        }
        Ok(())
    }
}

impl Info {
    fn read(pid: i32, number: u64) -> io::Result<Info> {
        let text = fs::read_to_string(format!("/proc/{pid}/fdinfo/{number}"))?;
        let values =
            |name| text.lines().filter_map(move |it| Some(it.strip_prefix::<&str>(name)?.trim()));
        let parse = || {
            Some(Info {
                position: values("pos:").next()?.parse().ok()?,
                flags: i32::from_str_radix(values("flags:").next()?, 8).ok()?,
                locks: values("lock:").map(Lock::parse).collect::<Option<_>>()?,
            })
        };
        parse().map_or_else(|| refuse("the kernel describes a descriptor in an unknown way"), Ok)
    }
}

struct Descriptor {
    process: ProcessId,
    /// The real ID of the old process.
    pid: i32,
    number: u64,
    info: Info,
}

impl Descriptor {
    fn handle(&self) -> PathBuf {
        format!("/proc/{}/fd/{}", self.pid, self.number).into()
    }
}

/// Descriptors can only share an open file description if they agree in all of this.
type Looks = (RealName, Option<ObjectId>, u64, i32);

/// The real descriptors of all processes, each with the position of its new description.
#[derive(Default)]
pub(super) struct Descriptors {
    of_processes: BTreeMap<ProcessId, Vec<(Descriptor, usize)>>,
    descriptions: Vec<File>,
}

impl Descriptors {
    pub(super) fn read(machine: &mut Machine, files: &mut FileCopy) -> io::Result<Descriptors> {
        let mut all = Descriptors::default();
        for ((name, _, position, flags), mut alike) in list(machine)? {
            let is_private = files.is_private(&name);
            if !is_private && alike.iter().any(|it| !it.info.locks.is_empty()) {
                return refuse("a program has locked a real file");
            }
            let old = alike[0].handle();
            let path = if is_private { files.locate(&name, Some(&old))? } else { old };
            // Only a link in `/proc` must be followed.
            let ignored = if is_private && !name.is_removed { 0 } else { libc::O_NOFOLLOW };
            let is_unnamed = flags & libc::O_TMPFILE == libc::O_TMPFILE;
            let ignored = ignored | if is_unnamed { libc::O_TMPFILE } else { 0 };
            let flags = OFlags::from_bits_retain((flags & !ignored) as u32) | OFlags::CLOEXEC;
            while !alike.is_empty() {
                let mut file = File::from(rustix::fs::open(&path, flags, Mode::empty())?);
                if position != 0 {
                    file.seek(SeekFrom::Start(position))?;
                }
                for descriptor in take_one_description(machine, &mut alike)? {
                    let own = all.of_processes.entry(descriptor.process).or_default();
                    own.push((descriptor, all.descriptions.len()));
                }
                all.descriptions.push(file);
            }
        }
        Ok(all)
    }

    fn of(&self, process: ProcessId) -> &[(Descriptor, usize)] {
        self.of_processes.get(&process).map_or(&[], Vec::as_slice)
    }

    /// Replaces the descriptors of a new process.
    pub(super) fn give(
        &self,
        process: ProcessId,
        child: &mut Tracee,
        route: &Route,
    ) -> io::Result<()> {
        for (Descriptor { number, info, .. }, description) in self.of(process) {
            let flags = (info.flags & libc::O_CLOEXEC) as u64;
            let replace = |child: &mut Tracee, new| child.call(Sysno::dup3, &[new, *number, flags]);
            route.lend(child, &self.descriptions[*description], replace)?;
        }
        Ok(())
    }

    pub(super) fn lock(&self, process: ProcessId, child: &mut Tracee) -> io::Result<()> {
        for (Descriptor { number, info, .. }, _) in self.of(process) {
            info.locks.iter().try_for_each(|lock| lock.take(child, *number))?;
        }
        Ok(())
    }
}

/// Returns the descriptors of real files. The placeholders of simulated ones have no state.
fn list(machine: &mut Machine) -> io::Result<BTreeMap<Looks, Vec<Descriptor>>> {
    let mut all = BTreeMap::<Looks, Vec<Descriptor>>::new();
    for process in machine.processes.find_all(|_| true) {
        let pid = machine.main_thread(process).id;
        for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
            let entry = entry?;
            let Some(Ok(number)) = entry.file_name().to_str().map(str::parse::<i32>) else {
                continue;
            };
            let object = machine.processes[process].descriptors.get(&number).copied();
            if object.is_some_and(|it| !matches!(machine.objects[it].kind, Kind::File(_))) {
                continue;
            }
            let (handle, number) = (entry.path(), number as u64);
            let (name, info) = (RealName::of_handle(&handle)?, Info::read(pid, number)?);
            let kind = FileType::from_raw_mode(handle.metadata()?.mode());
            if matches!(kind, FileType::Fifo | FileType::Socket) && info.flags & libc::O_PATH == 0 {
                return refuse("a program has a real pipe or socket");
            }
            let looks = (name, object, info.position, info.flags & !libc::O_CLOEXEC);
            all.entry(looks).or_default().push(Descriptor { process, pid, number, info });
        }
    }
    Ok(all)
}

/// Removes the first descriptor, and all that share its description. A change of its flags shows in
/// these. `kcmp` could tell that directly, but containers forbid it.
fn take_one_description(
    machine: &mut Machine,
    alike: &mut Vec<Descriptor>,
) -> io::Result<Vec<Descriptor>> {
    let Descriptor { process, number, info: Info { flags, .. }, .. } = alike[0];
    // A description from `O_PATH` has no state.
    if alike.len() == 1 || flags & libc::O_PATH != 0 {
        return Ok(std::mem::take(alike));
    }
    let has_changed = |it: &Descriptor| {
        Ok((Info::read(it.pid, it.number)?.flags ^ flags) & libc::O_NONBLOCK != 0)
    };
    let changes = borrow(machine, process, |tracee| {
        let mut set =
            |flags: i32| tracee.call(Sysno::fcntl, &[number, libc::F_SETFL as u64, flags as u64]);
        set(flags ^ libc::O_NONBLOCK)?;
        let changes: io::Result<Vec<bool>> = alike[1..].iter().map(has_changed).collect();
        set(flags)?;
        changes
    })?;
    let mut is_same = [true].into_iter().chain(changes);
    Ok(alike.extract_if(.., |_| is_same.next() == Some(true)).collect())
}
