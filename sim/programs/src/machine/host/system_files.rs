//! The files of `/proc`, `/sys`, `/dev` and `/etc` that describe a host. The real ones would make a
//! run depend on the machine and on its load.
//!
//! A lookup writes the present content to a real file, so an open file keeps the content that it had.

use super::process_files;
use crate::machine::Machine;
use crate::machine::calls::Call;
use crate::machine::net::address::{self, Address};
use crate::machine::objects::ObjectId;
use crate::machine::procfs::{self, CoreSet, HostFacts, Mounted, SOCKET_TABLES, SocketFacts};
use crate::machine::terminal;
use crate::machine::tree::{Mount, Special, Storage};
use splitbrain::NodeId;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

pub(super) enum Node {
    File(Vec<u8>),
    Folder,
    Link { target: PathBuf, handle: Option<PathBuf> },
}

impl Node {
    pub(super) fn link(target: impl Into<PathBuf>) -> Node {
        Node::Link { target: target.into(), handle: None }
    }
}

/// The real devices that programs can use.
const DEVICES: [&str; 5] = ["/dev/full", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"];

const TERMINALS: [(&str, u64); 3] = [
    ("/dev/ptmx", terminal::MASTER_DEVICE),
    ("/dev/pts/ptmx", terminal::MASTER_DEVICE),
    ("/dev/tty", terminal::CONTROLLING_DEVICE),
];

const LINKS: [(&str, &str); 4] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
];

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
const UUID: &str = "/proc/sys/kernel/random/uuid";

/// All entries that are no folders and belong to no process, each with its type.
fn fixed_entries(cores: CoreSet) -> impl Iterator<Item = (Cow<'static, str>, u32)> {
    let files =
        HostFacts::paths().chain([BOOT_ID, UUID, "/proc/mounts", "/proc/sys/kernel/hostname"]);
    let links = LINKS.into_iter().map(|(path, _)| path).chain(["/proc/self", "/proc/thread-self"]);
    let devices = DEVICES
        .into_iter()
        .chain(TERMINALS.map(|(path, _)| path))
        .map(|path| (path, libc::S_IFCHR));
    files
        .map(|path| (path, libc::S_IFREG))
        .chain(links.map(|path| (path, libc::S_IFLNK)))
        .chain(devices)
        .map(|(path, kind)| (path.into(), kind))
        .chain(cores.files().into_iter().map(|(path, _)| (path.into(), libc::S_IFREG)))
}

/// Returns the rest of a path below a folder.
fn below<'a>(path: &'a str, folder: &str) -> Option<&'a str> {
    path.strip_prefix(folder)?.strip_prefix('/')
}

impl Machine {
    pub(crate) fn set_cores(&mut self, host: NodeId, count: usize) {
        self.hosts[host.index()].cores = CoreSet::first(count);
    }

    /// Looks up an absolute path without links. `None` if it is not that of a system file.
    pub(crate) fn system_file(&mut self, call: &Call, path: &Path) -> Option<Special> {
        let is_system = ["/proc", "/sys", "/dev"].iter().any(|folder| path.starts_with(folder));
        let missing = is_system.then_some(Special::Missing);
        let Some(text) = path.to_str().filter(|it| is_system || it.starts_with("/etc/")) else {
            return missing;
        };
        if DEVICES.contains(&text) {
            return Some(Special::Real { real: path.to_owned(), owner: (0, 0) });
        }
        if let Some(&(_, number)) = TERMINALS.iter().find(|(path, _)| *path == text) {
            return Some(Special::Device { number, permissions: 0o666, owner: (0, 0) });
        }
        if let Some(name) = below(text, terminal::FOLDER) {
            let mut all = self.hosts[call.host.index()].terminals.named();
            let Some((number, it)) = all.find(|(number, _)| number.to_string() == name) else {
                return missing;
            };
            let number = libc::makedev(terminal::SLAVE_MAJOR, number);
            return Some(Special::Device { number, permissions: 0o620, owner: it.owner });
        }
        // Programs of containers write there to reach the log.
        if let (Some(number), host) = (below(text, "/proc/1/fd"), &self.hosts[call.host.index()])
            && let Some(first) = host.processes.keys().next().filter(|_| host.tree.base.is_image())
        {
            return Some(Special::Link {
                target: format!("/proc/{first}/fd/{number}").into(),
                handle: None,
            });
        }
        let found = match process_files::Place::of(self, call.host, text) {
            Some(place) => place.node(self).map(|node| (node, place.owner(self))),
            None => host_node(self, call, text).map(|node| (node, (0, 0))),
        };
        let Some((node, owner)) = found else { return missing };
        let real = self.hosts[call.host.index()].files.system().join(&text[1..]);
        let created = match node {
            Node::Link { target, handle } => return Some(Special::Link { target, handle }),
            Node::Folder => fs::create_dir_all(&real),
            Node::File(content) => replace(&real, &content),
        };
        if let Err(error) = created {
            self.warn(|| {
                format!("{text} is missing, because its real file cannot be written: {error}")
            });
            return Some(Special::Missing);
        }
        Some(Special::Real { real, owner })
    }

    /// Returns the names and types of the entries of a folder of the system.
    pub(crate) fn system_entries(&self, host: NodeId, folder: &Path) -> BTreeMap<String, u32> {
        let folder = folder.to_str().unwrap_or_default();
        if let Some(place) = process_files::Place::of(self, host, folder) {
            return place.entries(self).into_iter().collect();
        }
        let entry = |(path, kind): (Cow<'_, str>, u32)| {
            let rest = below(&path, folder)?;
            let (name, kind) =
                rest.split_once('/').map_or((rest, kind), |(name, _)| (name, libc::S_IFDIR));
            Some((name.to_owned(), kind))
        };
        let cores = self.hosts[host.index()].cores;
        let mut entries: BTreeMap<String, u32> = fixed_entries(cores).filter_map(entry).collect();
        let pids = self.hosts[host.index()].family.members.keys();
        match folder {
            "/proc" => entries.extend(pids.map(|pid| (pid.to_string(), libc::S_IFDIR))),
            terminal::FOLDER => {
                let all = self.hosts[host.index()].terminals.named();
                entries.extend(all.map(|(number, _)| (number.to_string(), libc::S_IFCHR)));
            }
            "/proc/net" => {
                entries.extend(SOCKET_TABLES.map(|name| (name.to_owned(), libc::S_IFREG)));
            }
            _ => {}
        }
        entries
    }
}

/// Those who have the old file open keep its content.
fn replace(real: &Path, content: &[u8]) -> io::Result<()> {
    match fs::read(real) {
        Ok(old) if old == content => return Ok(()),
        Ok(_) => fs::remove_file(real)?,
        Err(_) => real.parent().map_or(Ok(()), fs::create_dir_all)?,
    }
    fs::write(real, content)
}

fn host_node(machine: &mut Machine, call: &Call, path: &str) -> Option<Node> {
    if let Some(text) = machine.names.file(path, call.host) {
        return Some(Node::File(text.into()));
    }
    if let Some((_, target)) = LINKS.iter().find(|(link, _)| *link == path) {
        return Some(Node::link(target));
    }
    let (pid, host) = (machine.processes[call.process].pid, &mut machine.hosts[call.host.index()]);
    let mut draw =
        || u128::from(host.entropy.next_u64()) << 64 | u128::from(host.entropy.next_u64());
    let text = match path {
        "/etc/host.conf" => "multi on\n".to_owned(),
        "/etc/machine-id" => format!("{:032x}\n", call.host.index() + 1),
        _ if path.starts_with("/etc/") => return None,
        "/proc/self" => return Some(Node::link(pid.to_string())),
        "/proc/thread-self" => return Some(Node::link(format!("{pid}/task/{}", call.tid))),
        "/proc/mounts" => procfs::mounts(&mounted(machine, call.host)),
        UUID => procfs::uuid(draw()),
        BOOT_ID => procfs::uuid(*host.boot_id.get_or_insert_with(draw)),
        _ if fixed_entries(host.cores).any(|(entry, _)| below(&entry, path).is_some()) => {
            return Some(Node::Folder);
        }
        _ => match below(path, "/proc/net").filter(|name| SOCKET_TABLES.contains(name)) {
            Some(name) => procfs::socket_table(name, &sockets(machine, call.host)),
            None => host_facts(machine, call.host).file(path)?,
        },
    };
    Some(Node::File(text.into()))
}

fn host_facts(machine: &Machine, id: NodeId) -> HostFacts {
    let host = &machine.hosts[id.index()];
    HostFacts {
        uptime_ns: host.clock.shown_ns(false),
        boot_s: host.clock.boot_s(),
        memory_bytes: host.memory.limit_bytes,
        cores: host.cores,
        threads: machine.threads_of(id).count(),
        last_pid: host.last_pid,
        addresses: (machine.names.addresses.ipv4(id), address::ipv6(id)),
    }
}

pub(super) fn mounted(machine: &Machine, host: NodeId) -> Vec<Mounted> {
    let describe = |mount: &Mount| {
        let at = mount.at.to_string_lossy().into_owned();
        let kind = match (mount.storage, &*at) {
            (Storage::System, "/proc") => "proc",
            (Storage::System, "/sys") => "sysfs",
            (Storage::System, _) => "tmpfs",
            _ => "ext4",
        };
        Mounted { at, kind, device: mount.device, is_read_only: mount.is_read_only }
    };
    machine.hosts[host.index()].tree.mounts().iter().map(describe).collect()
}

fn sockets(machine: &Machine, host: NodeId) -> Vec<SocketFacts> {
    let mut users = BTreeMap::<ObjectId, u32>::new();
    for process in machine.hosts[host.index()].processes.values().map(|&id| &machine.processes[id])
    {
        for &object in process.descriptors.values() {
            users.entry(object).or_insert(process.credentials.user.effective);
        }
    }
    let facts = |row: crate::machine::net::table::SocketRow| {
        let held =
            row.object.and_then(|object| Some((machine.inode_of(object), *users.get(&object)?)));
        let (inode, user) = held.unwrap_or_default();
        SocketFacts {
            family: row.family.number(),
            style: row.style,
            local: row.local.as_ref().and_then(Address::ip),
            remote: row.remote.as_ref().and_then(Address::ip),
            path: if let Some(Address::Unix(name)) = row.local { name } else { Vec::new() },
            state: row.state,
            send_queue_bytes: row.send_queue_bytes,
            receive_queue_bytes: row.receive_queue_bytes,
            user,
            inode,
        }
    };
    machine.sockets_of(host).into_iter().map(facts).collect()
}
