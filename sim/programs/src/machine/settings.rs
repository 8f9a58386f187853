//! What a process or a thread can set for itself, and what its children inherit. The defaults do
//! not depend on the shell of the user.

use super::trace::sys::{OPEN_FILES_MAX, STACK_BYTES};
use super::trace::tracee::{Errno, SysResult};

pub(crate) const UNLIMITED: u64 = u64::MAX;

/// The soft and the hard limit of each resource of `getrlimit(2)`.
#[derive(Clone, Debug)]
pub(crate) struct Limits(pub(crate) [[u64; 2]; 16]);

impl Default for Limits {
    fn default() -> Limits {
        let mut all = [[UNLIMITED; 2]; 16];
        let limited = [
            (libc::RLIMIT_STACK, STACK_BYTES),
            (libc::RLIMIT_NOFILE, OPEN_FILES_MAX),
            (libc::RLIMIT_SIGPENDING, 16_384),
            (libc::RLIMIT_MSGQUEUE, 819_200),
            (libc::RLIMIT_NICE, 0),
            (libc::RLIMIT_RTPRIO, 0),
        ];
        for (resource, limit) in limited {
            all[resource as usize] = [limit; 2];
        }
        all[libc::RLIMIT_CORE as usize][0] = 0;
        Limits(all)
    }
}

impl Limits {
    pub(crate) fn soft(&self, resource: u32) -> u64 {
        self.0[resource as usize][0]
    }

    /// Returns the old limits. Nobody may raise a hard limit, as in a container.
    pub(crate) fn exchange(&mut self, resource: u32, new: Option<[u64; 2]>) -> SysResult<[u64; 2]> {
        let old = self.0.get_mut(resource as usize).ok_or(Errno(libc::EINVAL))?;
        match new {
            Some([soft, hard]) if soft > hard => Err(Errno(libc::EINVAL)),
            Some([_, hard]) if hard > old[1] => Err(Errno(libc::EPERM)),
            _ => Ok(std::mem::replace(old, new.unwrap_or(*old))),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ProcessSettings {
    pub(crate) limits: Limits,
    /// The opposite of `PR_GET_DUMPABLE`. No process can be traced or dump a core anyway.
    pub(crate) is_private: bool,
    pub(crate) has_no_new_privileges: bool,
    pub(crate) refuses_huge_pages: bool,
    pub(crate) personality: u32,
}

/// The seed chooses among the threads that can run, and Linux could make each of these choices
/// with any priorities. So the priorities only show in calls and in `/proc`.
#[derive(Clone, Debug, Default)]
pub(crate) struct ThreadSettings {
    /// At most 15 bytes.
    pub(crate) name: Vec<u8>,
    pub(crate) nice: i32,
    /// As in `sched_setscheduler`, with `SCHED_RESET_ON_FORK`.
    pub(crate) policy: i32,
    /// `None` means all cores of the host.
    pub(crate) affinity: Option<super::procfs::CoreSet>,
    pub(crate) disk_priority: i32,
    /// `None` means the default. A timer may always ring without its slack.
    pub(crate) timer_slack_ns: Option<u64>,
}

impl ThreadSettings {
    pub(crate) fn set_name(&mut self, name: &[u8]) {
        self.name = name[..name.len().min(15)].to_vec();
    }

    pub(crate) fn of_child(&self) -> ThreadSettings {
        ThreadSettings { policy: self.policy & !libc::SCHED_RESET_ON_FORK, ..self.clone() }
    }
}
