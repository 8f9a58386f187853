//! The calls on the users, groups and capabilities of a process.

use super::{Answer, Call, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::credentials::{GROUPS_MAX, IdChange};
use crate::machine::trace::tracee::SysResult;
use syscalls::Sysno;

// `_LINUX_CAPABILITY_VERSION_1` to `_LINUX_CAPABILITY_VERSION_3`. The first has only 32 bits.
const VERSIONS: [i32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];

/// `getuid`, `setresgid` and all their relatives.
pub(super) fn ids(machine: &mut Machine, call: &Call, kind: Sysno) -> Answer {
    use Sysno as S;
    let process = &mut machine.processes[call.process];
    let credentials = &mut process.credentials;
    let (user, group, is_of_group) =
        (credentials.user, credentials.group, kind.name().ends_with("gid"));
    let old = if is_of_group { group } else { user };
    let id = |index: usize| Some(call.arguments[index] as u32).filter(|&id| id != u32::MAX);
    let change = match kind {
        S::getuid | S::getgid => return Ok(Reply::Value(old.real.into())),
        S::geteuid | S::getegid => return Ok(Reply::Value(old.effective.into())),
        S::getresuid | S::getresgid => {
            let mut places = call.arguments.into_iter().zip([old.real, old.effective, old.saved]);
            return places.try_for_each(|(at, id)| call.memory.set_int(at, id as i32)).and(SUCCESS);
        }
        S::setuid | S::setgid => IdChange::One(id(0)),
        S::setreuid | S::setregid => IdChange::RealAndEffective([id(0), id(1)]),
        S::setresuid | S::setresgid => IdChange::Three([id(0), id(1), id(2)]),
        _ => IdChange::ForFiles(id(0)),
    };
    let result = if is_of_group {
        credentials.change_group(change)
    } else {
        credentials.change_user(change)
    };
    let new = if is_of_group { credentials.group } else { credentials.user };
    if (new.effective, new.for_files) != (old.effective, old.for_files) {
        process.settings.is_private = true;
        machine.hosts[call.host.index()].family[process.pid].death_signal = 0;
    }
    match change {
        // This call cannot fail.
        IdChange::ForFiles(_) => Ok(Reply::Value(old.for_files.into())),
        _ => result.and(SUCCESS),
    }
}

pub(super) fn getgroups(
    machine: &mut Machine,
    call: &Call,
    capacity: i32,
    list: Pointer,
) -> Answer {
    let groups = &machine.processes[call.process].credentials.groups;
    if capacity != 0 {
        if capacity < groups.len() as i32 {
            return fail(libc::EINVAL);
        }
        call.memory
            .write(list, &groups.iter().flat_map(|it| it.to_le_bytes()).collect::<Vec<_>>())?;
    }
    Ok(Reply::Value(groups.len() as i64))
}

pub(super) fn setgroups(machine: &mut Machine, call: &Call, count: u32, list: Pointer) -> Answer {
    if count as usize > GROUPS_MAX {
        return fail(libc::EINVAL);
    }
    let bytes = call.memory.read(list, 4 * count as usize)?;
    let groups = bytes.as_chunks().0.iter().map(|it| u32::from_le_bytes(*it)).collect();
    machine.processes[call.process].credentials.set_groups(groups).and(SUCCESS)
}

/// Returns how many words of 32 bits each set has. An unknown version is replaced by the newest.
fn words_per_set(call: &Call, header: Pointer) -> SysResult<usize> {
    match VERSIONS.iter().position(|&version| call.memory.int(header) == Ok(version)) {
        Some(index) => Ok(if index == 0 { 1 } else { 2 }),
        None => call.memory.set_int(header, VERSIONS[2]).and(fail(libc::EINVAL)),
    }
}

pub(super) fn capget(
    machine: &mut Machine,
    call: &Call,
    header: Pointer,
    data: Option<Pointer>,
) -> Answer {
    let words = words_per_set(call, header);
    let Some(data) = data else { return SUCCESS };
    let (words, pid) = (words?, machine.named_pid(call, call.memory.int(header + 4)?));
    let sets = machine.credentials_of(call.host, pid)?.capabilities;
    let word = |index| {
        [sets.effective, sets.permitted, sets.inheritable].map(|it| (it >> (32 * index)) as u32)
    };
    let bytes: Vec<u8> = (0..words).flat_map(word).flat_map(u32::to_le_bytes).collect();
    call.memory.write(data, &bytes).and(SUCCESS)
}

pub(super) fn capset(machine: &mut Machine, call: &Call, header: Pointer, data: Pointer) -> Answer {
    let words = words_per_set(call, header)?;
    if ![0, call.tid].contains(&call.memory.int(header + 4)?) {
        return fail(libc::EPERM);
    }
    let mut sets = [0; 3];
    for (index, word) in call.memory.read(data, 12 * words)?.as_chunks().0.iter().enumerate() {
        sets[index % 3] |= u64::from(u32::from_le_bytes(*word)) << (index / 3 * 32);
    }
    machine.processes[call.process].credentials.set_capabilities(sets).and(SUCCESS)
}
