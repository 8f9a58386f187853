//! The folders of processes and threads in `/proc`.

use super::Host;
use super::system_files::{Node, mounted};
use crate::machine::Machine;
use crate::machine::objects::Kind;
use crate::machine::process::{Process, ThreadId};
use crate::machine::procfs::{self, ProcessFacts};
use crate::machine::signals::{Effect, bit};
use crate::machine::snapshot::SHARED_MEMORY;
use crate::machine::trace::{image, vdso};
use splitbrain::NodeId;
use std::fs;
use std::path::{Path, PathBuf};

/// The entries of each folder besides [`ProcessFacts::FILES`].
const FILES: [&str; 6] = ["auxv", "cmdline", "environ", "maps", "mountinfo", "mounts"];
const LINKS: [&str; 4] = ["cwd", "exe", "net", "root"];
const FOLDERS: [&str; 3] = ["fd", "fdinfo", "task"];

/// A path in the folder of a process or a thread.
pub(super) struct Place<'a> {
    host: NodeId,
    pid: i32,
    /// `None` for a process without a program, such as a zombie.
    thread: Option<ThreadId>,
    is_in_task: bool,
    /// The path below the folder.
    rest: &'a str,
}

/// Splits a path after its first name, which must be a number in its shortest form.
fn number_in(path: &str) -> Option<(i32, &str)> {
    let (name, rest) = path.split_once('/').unwrap_or((path, ""));
    name.parse::<i32>()
        .ok()
        .filter(|number| number.to_string() == name)
        .map(|number| (number, rest))
}

/// Removes the real files of a process that has ended.
pub(in crate::machine) fn remove_folder(host: &Host, pid: i32) {
    let _ = fs::remove_dir_all(host.files.system().join(format!("proc/{pid}")));
}

impl Place<'_> {
    pub(super) fn of<'a>(machine: &Machine, host: NodeId, path: &'a str) -> Option<Place<'a>> {
        let (id, rest) = number_in(path.strip_prefix("/proc/")?)?;
        let task = rest.strip_prefix("task/").and_then(number_in);
        let (tid, rest) = task.unwrap_or((id, rest));
        let find = |tid| machine.threads_of(host).find(|&it| machine.threads[it].tid == tid);
        let pid_of =
            |tid| find(tid).map_or(tid, |it| machine.processes[machine.threads[it].process].pid);
        let pid = pid_of(id);
        let exists = machine.hosts[host.index()].family.get(pid).is_ok() && pid_of(tid) == pid;
        exists.then(|| Place { host, pid, thread: find(tid), is_in_task: task.is_some(), rest })
    }

    pub(super) fn owner(&self, machine: &Machine) -> (u32, u32) {
        let credentials = machine.credentials_of(self.host, self.pid);
        credentials.map_or((0, 0), |it| (it.user.effective, it.group.effective))
    }

    fn process<'a>(&self, machine: &'a Machine) -> Option<&'a Process> {
        self.thread.map(|thread| &machine.processes[machine.threads[thread].process])
    }

    /// The path of a file of the real thread.
    fn real(&self, machine: &Machine, name: &str) -> Option<PathBuf> {
        self.thread
            .map(|thread| format!("/proc/{}/{name}", machine.threads[thread].tracee.id).into())
    }

    pub(super) fn entries(&self, machine: &Machine) -> Vec<(String, u32)> {
        let typed = |names: &[&str], kind| {
            names.iter().map(|&it| (it.to_owned(), kind)).collect::<Vec<_>>()
        };
        match self.rest {
            "" => [
                typed(&ProcessFacts::FILES, libc::S_IFREG),
                typed(&FILES, libc::S_IFREG),
                typed(&LINKS, libc::S_IFLNK),
                typed(&FOLDERS[..FOLDERS.len() - usize::from(self.is_in_task)], libc::S_IFDIR),
            ]
            .concat(),
            "task" => {
                let ids = |process: &Process| {
                    process.threads.iter().map(|&it| machine.threads[it].tid).collect()
                };
                let tids: Vec<i32> = self.process(machine).map_or(vec![self.pid], ids);
                tids.into_iter().map(|tid| (tid.to_string(), libc::S_IFDIR)).collect()
            }
            _ => {
                let kind = if self.rest == "fd" { libc::S_IFLNK } else { libc::S_IFREG };
                let open = self
                    .real(machine, "fd")
                    .and_then(|real| real.read_dir().ok())
                    .into_iter()
                    .flatten();
                open.filter_map(|entry| Some((entry.ok()?.file_name().into_string().ok()?, kind)))
                    .collect()
            }
        }
    }

    pub(super) fn node(&self, machine: &Machine) -> Option<Node> {
        let read = |name| self.real(machine, name).and_then(|real| fs::read(real).ok());
        let handle = |name| {
            let handle = self.real(machine, name)?;
            let copied = self.process(machine)?.copied_program.clone().filter(|_| name == "exe");
            let real = copied.or_else(|| handle.read_link().ok())?;
            let target = machine.hosts[self.host.index()].tree.seen_path(&real);
            // The name of a program leads to the same file, unless that is deleted.
            let is_named =
                name == "exe" && !target.as_os_str().as_encoded_bytes().ends_with(b" (deleted)");
            Some(Node::Link { target, handle: (!is_named).then_some(handle) })
        };
        let content = match self.rest {
            "task" if self.is_in_task => return None,
            "" | "fd" | "fdinfo" | "task" => return Some(Node::Folder),
            "cwd" | "exe" => return handle(self.rest),
            "net" => return Some(Node::link("/proc/net")),
            "root" => return self.thread.map(|_| Node::link("/")),
            "cmdline" if self.thread.is_none() => {
                let member = &machine.hosts[self.host.index()].family[self.pid];
                let remains = member.remains.as_ref().filter(|_| !member.is_zombie());
                remains.map(|it| [&it.name[..], &[0]].concat()).unwrap_or_default()
            }
            "cmdline" | "environ" => read(self.rest).unwrap_or_default(),
            "auxv" => {
                let pairs = self
                    .process(machine)
                    .into_iter()
                    .flat_map(|it| it.auxiliary.iter().chain(&[[0; 2]]));
                pairs.flatten().flat_map(|word| word.to_le_bytes()).collect()
            }
            "maps" => self.maps(machine, &read("maps").unwrap_or_default()).into(),
            "mounts" => procfs::mounts(&mounted(machine, self.host)).into(),
            "mountinfo" => procfs::mount_info(&mounted(machine, self.host)).into(),
            name => match name.split_once('/') {
                None => self.facts(machine).file(name)?.into(),
                Some(("fd", number)) => {
                    let Some(target) = self.name_of_object(machine, number) else {
                        return handle(name);
                    };
                    return Some(Node::Link {
                        target: target.into(),
                        handle: self.real(machine, name),
                    });
                }
                // The position and the flags come first.
                Some(("fdinfo", _)) => read(name)?
                    .split_inclusive(|&byte| byte == b'\n')
                    .take(2)
                    .flatten()
                    .copied()
                    .collect(),
                Some(_) => return None,
            },
        };
        Some(Node::File(content))
    }

    /// `None` if the descriptor is closed, or belongs to a real file.
    fn name_of_object(&self, machine: &Machine, number: &str) -> Option<String> {
        let (number, "") = number_in(number)? else { return None };
        let object = *self.process(machine)?.descriptors.get(&number)?;
        let anonymous = match machine.objects[object].kind {
            Kind::File(_) | Kind::Reserved => return None,
            Kind::Socket(_) => return Some(format!("socket:[{}]", machine.inode_of(object))),
            Kind::Pipe(_) | Kind::Printer(_) => {
                return Some(format!("pipe:[{}]", machine.inode_of(object)));
            }
            Kind::Random => return Some("/dev/urandom".to_owned()),
            Kind::Epoll(_) => "[eventpoll]",
            Kind::Counter(_) => "[eventfd]",
            Kind::Timer(_) => "[timerfd]",
            Kind::Signals { .. } => "[signalfd]",
            Kind::Process(_) => "[pidfd]",
            Kind::Watches => "inotify",
            Kind::Terminal(side) => return Some(side.path()),
        };
        Some(format!("anon_inode:{anonymous}"))
    }

    fn maps(&self, machine: &Machine, real: &[u8]) -> String {
        let tree = &machine.hosts[self.host.index()].tree;
        procfs::maps(&String::from_utf8_lossy(real), |start, name| match start {
            _ if name.starts_with("[v") || machine.relocates && image::is_random(start) => None,
            vdso::LIBRARY => Some("[vdso]".to_owned()),
            vdso::SHARED => Some("[vvar]".to_owned()),
            _ if name.contains(SHARED_MEMORY) => Some("/dev/zero (deleted)".to_owned()),
            _ if name.starts_with('/') => {
                Some(tree.seen_path(Path::new(name)).display().to_string())
            }
            _ => Some(name.to_owned()),
        })
    }

    fn facts(&self, machine: &Machine) -> ProcessFacts {
        let member = machine.hosts[self.host.index()].family[self.pid].clone();
        let terminals = &machine.hosts[self.host.index()].terminals;
        let mut facts = ProcessFacts {
            foreground: member
                .terminal
                .and_then(|it| terminals[it].control)
                .map(|it| it.foreground),
            pid: self.pid,
            tid: self.pid,
            state: if member.is_zombie() { 'Z' } else { 'S' },
            credentials: machine.credentials_of(self.host, self.pid).cloned().unwrap_or_default(),
            cores: machine.hosts[self.host.index()].cores,
            threads: 1,
            member,
            ..ProcessFacts::default()
        };
        let Some((id, process)) = self.thread.zip(self.process(machine)) else {
            facts.thread.name =
                facts.member.remains.iter().flat_map(|it| it.name.clone()).collect();
            return facts;
        };
        let (thread, actions) = (&machine.threads[id], &process.actions);
        let set = |has: &dyn Fn(i32) -> bool| (1..=64).filter(|&it| has(it)).map(bit).sum();
        ProcessFacts {
            tid: thread.tid,
            state: match () {
                () if thread.has_exited => 'Z',
                () if process.is_stopped => 'T',
                () if thread.is_runnable => 'R',
                () => 'S',
            },
            settings: process.settings.clone(),
            thread: thread.settings.clone(),
            threads: process.threads.len(),
            signals: [
                thread.pending.bits(),
                process.pending.bits(),
                machine.blocked(id),
                set(&|number| actions.is_ignored(number)),
                set(&|number| actions.effect(number) == Effect::RunsHandler),
            ],
            ..facts
        }
    }
}
