//! The relations between the processes of a host: parents, groups and sessions, and what `wait`
//! reports. The rules are those of `wait(2)`, `setpgid(2)`, `setsid(2)` and `_exit(2)`.

use super::credentials::Credentials;
use super::trace::tracee::{Errno, SysResult};
use std::collections::{BTreeMap, BTreeSet};

/// Adopts orphans. It runs no program, ignores all signals, and waits for its children at once.
pub(crate) const INIT: i32 = 1;

/// The parent of the first process of each program. It behaves like [`INIT`]. A program whose parent
/// is process 1 may believe that it runs under systemd, as etcd does.
pub(crate) const LAUNCHER: i32 = 2;

/// The status of `wait` after `SIGCONT`.
pub(crate) const CONTINUED: i32 = 0xffff;

/// What others still see of a process that runs no program.
#[derive(Clone, Debug)]
pub(crate) struct Remains {
    pub(crate) name: Vec<u8>,
    pub(crate) credentials: Credentials,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Member {
    pub(crate) parent: i32,
    /// The thread of the parent that has created it.
    pub(crate) parent_thread: i32,
    pub(crate) group: i32,
    pub(crate) session: i32,
    /// The number of its controlling terminal.
    pub(crate) terminal: Option<u32>,
    /// For the leader of a session whose terminal has hung up: the group that was in the foreground.
    pub(crate) last_foreground: Option<i32>,
    /// The signal that the parent gets when this process ends.
    pub(crate) exit_signal: i32,
    /// The signal of `PR_SET_PDEATHSIG`.
    pub(crate) death_signal: i32,
    pub(crate) is_subreaper: bool,
    pub(crate) has_executed: bool,
    /// The monotonic time of its start.
    pub(crate) started_ns: i64,
    /// The status of `wait` that the parent has not collected.
    pub(crate) unreported: Option<i32>,
    pub(crate) remains: Option<Remains>,
}

impl Member {
    pub(crate) fn is_zombie(&self) -> bool {
        self.remains.is_some() && self.unreported.is_some()
    }
}

/// The processes that a call names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    All,
    Process(i32),
    Group(i32),
}

impl Target {
    /// Reads the argument of `kill` or `wait4`.
    pub(crate) fn of(pid: i32, own_group: i32) -> Target {
        match pid {
            -1 => Target::All,
            0 => Target::Group(own_group),
            ..0 => Target::Group(pid.wrapping_neg()),
            _ => Target::Process(pid),
        }
    }
}

/// What the end of a process causes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Aftermath {
    /// The zombies whose parents must be told: the process, and the zombies that it leaves.
    pub(crate) zombies: Vec<i32>,
    /// The children that have asked for a signal, each with its number.
    pub(crate) signals: Vec<(i32, i32)>,
    /// The groups that have become orphaned.
    pub(crate) orphaned: Vec<i32>,
}

#[derive(Clone, Debug)]
pub(crate) struct Family {
    /// By their IDs. A zombie stays until its parent has waited for it.
    pub(crate) members: BTreeMap<i32, Member>,
}

impl Default for Family {
    fn default() -> Family {
        let member = |pid, parent, name: &str| {
            let credentials = Credentials::new(0, 0, Vec::new());
            let remains = Some(Remains { name: name.into(), credentials });
            let (group, session) = (pid, pid);
            (
                pid,
                Member { parent, group, session, remains, has_executed: true, ..Member::default() },
            )
        };
        Family { members: [member(INIT, 0, "init"), member(LAUNCHER, INIT, "launcher")].into() }
    }
}

impl std::ops::Index<i32> for Family {
    type Output = Member;

    fn index(&self, pid: i32) -> &Member {
        &self.members[&pid]
    }
}

impl std::ops::IndexMut<i32> for Family {
    fn index_mut(&mut self, pid: i32) -> &mut Member {
        self.members.get_mut(&pid).expect("the process exists")
    }
}

impl Family {
    pub(crate) fn get(&self, pid: i32) -> SysResult<&Member> {
        self.members.get(&pid).ok_or(Errno(libc::ESRCH))
    }

    /// Adds the first process of a program. It leads a session, as in a container.
    pub(crate) fn start(&mut self, pid: i32, started_ns: i64) {
        self.fork(LAUNCHER, LAUNCHER, pid, libc::SIGCHLD, started_ns);
        (self[pid].group, self[pid].session) = (pid, pid);
    }

    pub(crate) fn fork(
        &mut self,
        parent: i32,
        thread: i32,
        pid: i32,
        exit_signal: i32,
        now_ns: i64,
    ) {
        let Member { group, session, terminal, .. } = self[parent];
        let (parent_thread, started_ns) = (thread, now_ns);
        let child = Member {
            parent,
            parent_thread,
            group,
            session,
            terminal,
            exit_signal,
            started_ns,
            ..Member::default()
        };
        self.members.insert(pid, child);
    }

    pub(crate) fn select(&self, target: Target) -> impl Iterator<Item = (i32, &Member)> {
        let range = if let Target::Process(pid) = target { pid..=pid } else { 0..=i32::MAX };
        let members = self.members.range(range).map(|(pid, member)| (*pid, member));
        members.filter(move |(_, it)| !matches!(target, Target::Group(group) if it.group != group))
    }

    /// `setpgid`.
    pub(crate) fn set_group(&mut self, caller: i32, pid: i32, group: i32) -> SysResult<()> {
        let pid = if pid == 0 { caller } else { pid };
        let group = if group == 0 { pid } else { group };
        if group < 0 {
            return Err(Errno(libc::EINVAL));
        }
        let (member, session) = (self.get(pid)?, self[caller].session);
        let exists = || self.select(Target::Group(group)).any(|(_, it)| it.session == session);
        let errno = match pid == caller {
            false if member.parent != caller => libc::ESRCH,
            false if member.session != session => libc::EPERM,
            false if member.has_executed => libc::EACCES,
            _ if member.session == pid || group != pid && !exists() => libc::EPERM,
            _ => {
                self[pid].group = group;
                return Ok(());
            }
        };
        Err(Errno(errno))
    }

    /// `setsid`.
    pub(crate) fn new_session(&mut self, pid: i32) -> SysResult<()> {
        if self[pid].session == pid || self.select(Target::Group(pid)).next().is_some() {
            return Err(Errno(libc::EPERM));
        }
        (self[pid].group, self[pid].session, self[pid].terminal) = (pid, pid, None);
        Ok(())
    }

    /// Whether the parent of a process can control its group as a job.
    fn is_anchor(&self, member: &Member) -> bool {
        let parent = self.members.get(&member.parent);
        member.remains.is_none()
            && parent.is_some_and(|it| it.group != member.group && it.session == member.session)
    }

    /// Whether no shell could continue the group after a stop.
    pub(crate) fn is_orphaned(&self, group: i32) -> bool {
        !self.select(Target::Group(group)).any(|(_, member)| self.is_anchor(member))
    }

    /// Gives the children of a thread to the main thread. Returns their signals, as in [`Aftermath`].
    pub(crate) fn end_thread(&mut self, pid: i32, tid: i32) -> Vec<(i32, i32)> {
        let mut signals = Vec::new();
        for (&id, child) in self.members.iter_mut().filter(|(_, it)| it.parent_thread == tid) {
            child.parent_thread = pid;
            signals.extend((child.death_signal != 0).then_some((id, child.death_signal)));
        }
        signals
    }

    /// Makes a process a zombie, and gives its children to the nearest subreaper.
    pub(crate) fn end(&mut self, pid: i32, status: i32, remains: Remains) -> Aftermath {
        let children = self.select(Target::All).filter(|(_, member)| member.parent == pid);
        let children: Vec<i32> = children.map(|(id, _)| id).collect();
        let affected = children.iter().chain([&pid]).map(|&id| &self[id]);
        let groups: BTreeSet<i32> =
            affected.filter(|member| self.is_anchor(member)).map(|member| member.group).collect();
        let mut heir = self[pid].parent;
        while heir != INIT && !self[heir].is_subreaper {
            heir = self[heir].parent;
        }
        (self[pid].unreported, self[pid].remains) = (Some(status), Some(remains));
        let mut aftermath = Aftermath { zombies: vec![pid], ..Aftermath::default() };
        for id in children {
            let child = &mut self[id];
            (child.parent, child.parent_thread, child.exit_signal) = (heir, heir, libc::SIGCHLD);
            if child.is_zombie() {
                aftermath.zombies.push(id);
            } else if child.death_signal != 0 {
                aftermath.signals.push((id, child.death_signal));
            }
        }
        aftermath.orphaned = groups.into_iter().filter(|&group| self.is_orphaned(group)).collect();
        aftermath
    }

    /// Finds a child with a change that these options of `waitid` ask for. Returns its ID and its
    /// status, or `None` if the caller must wait.
    pub(crate) fn changed_child(
        &self,
        (parent, thread): (i32, i32),
        target: Target,
        options: i32,
    ) -> SysResult<Option<(i32, i32)>> {
        let has = |option: i32| options & option != 0;
        let mut result = Err(Errno(libc::ECHILD));
        for (pid, child) in self.select(target) {
            let is_clone = child.exit_signal != libc::SIGCHLD;
            if child.parent != parent
                || has(libc::__WNOTHREAD) && child.parent_thread != thread
                || !has(libc::__WALL) && is_clone != has(libc::__WCLONE)
            {
                continue;
            }
            match child.unreported {
                Some(status) if child.is_zombie() && has(libc::WEXITED) => {
                    return Ok(Some((pid, status)));
                }
                _ if child.is_zombie() => {}
                Some(status)
                    if has(if status == CONTINUED { libc::WCONTINUED } else { libc::WSTOPPED }) =>
                {
                    return Ok(Some((pid, status)));
                }
                _ => result = Ok(None),
            }
        }
        result
    }

    /// Forgets the change that a parent has collected, and with it a zombie.
    pub(crate) fn collect(&mut self, pid: i32) {
        if self[pid].is_zombie() {
            self.members.remove(&pid);
        } else {
            self[pid].unreported = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The processes 10, 11, 12 and 13. Each is the child of the one before it.
    fn chain() -> Family {
        let mut family = Family::default();
        family.start(10, 0);
        for pid in 11..14 {
            family.fork(pid - 1, pid - 1, pid, libc::SIGCHLD, 0);
        }
        family
    }

    fn end(family: &mut Family, pid: i32) -> Aftermath {
        family.end(pid, 0x100, Remains { name: Vec::new(), credentials: Credentials::default() })
    }

    #[test]
    fn groups_stay_inside_their_session() {
        let mut family = chain();
        assert_eq!(family.new_session(10), Err(Errno(libc::EPERM)));
        assert_eq!(family.set_group(10, 12, 0), Err(Errno(libc::ESRCH)));
        assert_eq!(family.set_group(10, 11, 99), Err(Errno(libc::EPERM)));
        assert_eq!(family.set_group(10, 11, 0), Ok(()));
        assert_eq!(family.set_group(12, 0, 11), Ok(()));
        assert_eq!(family.new_session(13), Ok(()));
        assert_eq!(family.set_group(12, 13, 11), Err(Errno(libc::EPERM)));
        family[11].has_executed = true;
        assert_eq!(family.set_group(10, 11, 10), Err(Errno(libc::EACCES)));
    }

    #[test]
    fn orphans_go_to_the_nearest_subreaper() {
        let mut family = chain();
        family[10].is_subreaper = true;
        family[12].death_signal = libc::SIGTERM;
        assert_eq!(end(&mut family, 13).zombies, [13]);
        assert_eq!(end(&mut family, 11).signals, [(12, libc::SIGTERM)]);
        assert_eq!(end(&mut family, 12).zombies, [12, 13]);
        assert_eq!((family[12].parent, family[13].parent), (10, 10));
        assert_eq!(end(&mut family, 10).zombies, [10, 11, 12, 13]);
        assert_eq!(family[13].parent, INIT);
    }

    #[test]
    fn a_group_is_orphaned_by_the_end_of_its_shell() {
        let mut family = chain();
        family.set_group(11, 12, 0).unwrap();
        family.set_group(12, 13, 12).unwrap();
        assert!(family.is_orphaned(10) && !family.is_orphaned(12));
        assert_eq!(end(&mut family, 11).orphaned, [12]);
    }

    #[test]
    fn each_change_is_reported_once_to_those_who_ask() {
        let (mut family, stopped) = (chain(), libc::SIGSTOP << 8 | 0x7f);
        let wait = |family: &Family, options| family.changed_child((10, 10), Target::All, options);
        family[11].unreported = Some(stopped);
        assert_eq!(wait(&family, libc::WEXITED | libc::WCONTINUED), Ok(None));
        assert_eq!(wait(&family, libc::WSTOPPED), Ok(Some((11, stopped))));
        family.collect(11);
        assert_eq!(wait(&family, libc::WSTOPPED), Ok(None));
        end(&mut family, 11);
        assert_eq!(wait(&family, libc::WSTOPPED), Err(Errno(libc::ECHILD)));
        assert_eq!(wait(&family, libc::WEXITED | libc::__WCLONE), Err(Errno(libc::ECHILD)));
        assert_eq!(wait(&family, libc::WEXITED), Ok(Some((11, 0x100))));
        family.collect(11);
        assert_eq!(wait(&family, libc::WEXITED), Err(Errno(libc::ECHILD)));
    }
}
