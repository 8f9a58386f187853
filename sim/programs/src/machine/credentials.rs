//! The users, groups and capabilities of a process, with the rules of `credentials(7)` and
//! `capabilities(7)`. They are independent of the real user who runs the machine.
//!
//! Linux keeps them for each thread, and the C library repeats each change in all threads. Here they
//! belong to the process. That is equivalent, because a repeated change succeeds without an effect.

use super::trace::tracee::{Errno, SysResult};

/// The default user and group. Some servers refuse to run as root.
pub(crate) const NOBODY: u32 = 65_534;

/// `NGROUPS_MAX` of linux/limits.h.
pub(crate) const GROUPS_MAX: usize = 65_536;

/// The highest capability of Linux 6.1.
pub(crate) const LAST_CAPABILITY: u64 = 40;

const DENIED: SysResult<()> = Err(Errno(libc::EPERM));

/// The capabilities that the machine checks, with their numbers in linux/capability.h.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Capability {
    /// `CAP_CHOWN`.
    ChangeOwner = 0,
    /// `CAP_DAC_OVERRIDE`.
    IgnoreModes = 1,
    /// `CAP_FOWNER`.
    ActAsOwner = 3,
    /// `CAP_FSETID`.
    KeepSetId = 4,
    Kill = 5,
    SetGroup = 6,
    SetUser = 7,
    /// `CAP_SETPCAP`.
    SetCapabilities = 8,
    /// `CAP_SYS_CHROOT`.
    ChangeRoot = 18,
    /// `CAP_MKNOD`.
    MakeDevices = 27,
}

/// What root has in a Docker container, where `/proc/self/status` shows this number.
const OF_CONTAINER: u64 = 0xa804_25fb;

/// `CAP_FS_MASK`: the capabilities that follow the user ID for files.
const OF_FILES: u64 = 0x1_0800_021f;

// The flags of linux/securebits.h. The bit above each one locks it.
const NO_ROOT: u64 = 1;
const NO_SETUID_FIXUP: u64 = 1 << 2;
const KEEP_CAPABILITIES: u64 = 1 << 4;
const NO_AMBIENT_RAISE: u64 = 1 << 6;
const LOCKS: u64 = 0xaa;

/// The four user IDs or group IDs of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ids {
    pub(crate) real: u32,
    pub(crate) effective: u32,
    pub(crate) saved: u32,
    /// Owns new files, and counts in checks of their permissions.
    pub(crate) for_files: u32,
}

/// A call of the family of `setuid` or `setgid`. `None` keeps an ID.
#[derive(Clone, Copy, Debug)]
pub(crate) enum IdChange {
    /// `setuid`.
    One(Option<u32>),
    /// `setreuid`.
    RealAndEffective([Option<u32>; 2]),
    /// `setresuid`.
    Three([Option<u32>; 3]),
    /// `setfsuid`.
    ForFiles(Option<u32>),
}

impl Ids {
    fn all(id: u32) -> Ids {
        Ids { real: id, effective: id, saved: id, for_files: id }
    }

    fn has(self, id: u32) -> bool {
        [self.real, self.effective, self.saved].contains(&id)
    }

    fn changed(self, change: IdChange, is_privileged: bool) -> SysResult<Ids> {
        let Ids { real, effective, saved, .. } = self;
        let follow = |real, effective, saved| Ids { real, effective, saved, for_files: effective };
        let (new, is_allowed) = match change {
            IdChange::One(None) => return Err(Errno(libc::EINVAL)),
            IdChange::One(Some(id)) if is_privileged => (Ids::all(id), true),
            IdChange::One(Some(id)) => (follow(real, id, saved), id == real || id == saved),
            IdChange::RealAndEffective([new_real, new_effective]) => {
                let saves = new_real.is_some() || new_effective.is_some_and(|id| id != real);
                let is_allowed = new_real.is_none_or(|id| id == real || id == effective)
                    && new_effective.is_none_or(|id| self.has(id));
                let effective = new_effective.unwrap_or(effective);
                let saved = if saves { effective } else { saved };
                (follow(new_real.unwrap_or(real), effective, saved), is_allowed)
            }
            IdChange::Three(ids @ [new_real, new_effective, new_saved]) => (
                follow(
                    new_real.unwrap_or(real),
                    new_effective.unwrap_or(effective),
                    new_saved.unwrap_or(saved),
                ),
                ids.into_iter().flatten().all(|id| self.has(id)),
            ),
            IdChange::ForFiles(id) => {
                let for_files = id.unwrap_or(self.for_files);
                (Ids { for_files, ..self }, self.has(for_files) || for_files == self.for_files)
            }
        };
        if is_allowed || is_privileged { Ok(new) } else { DENIED.map(|()| self) }
    }
}

/// Sets of capabilities, with one bit for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Capabilities {
    pub(crate) effective: u64,
    pub(crate) permitted: u64,
    pub(crate) inheritable: u64,
    pub(crate) bounding: u64,
    pub(crate) ambient: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Credentials {
    pub(crate) user: Ids,
    pub(crate) group: Ids,
    /// The supplementary groups, in ascending order.
    pub(crate) groups: Vec<u32>,
    pub(crate) capabilities: Capabilities,
    pub(crate) secure_bits: u64,
}

impl Default for Credentials {
    fn default() -> Credentials {
        Credentials::new(NOBODY, NOBODY, Vec::new())
    }
}

impl Credentials {
    /// The credentials of the first process of a container with this user.
    pub(crate) fn new(user: u32, group: u32, mut groups: Vec<u32>) -> Credentials {
        let permitted = if user == 0 { OF_CONTAINER } else { 0 };
        let capabilities = Capabilities {
            effective: permitted,
            permitted,
            inheritable: 0,
            bounding: OF_CONTAINER,
            ambient: 0,
        };
        groups.sort_unstable();
        let (user, group) = (Ids::all(user), Ids::all(group));
        Credentials { user, group, groups, capabilities, secure_bits: 0 }
    }

    pub(crate) fn can(&self, capability: Capability) -> bool {
        self.capabilities.effective >> capability as u32 & 1 == 1
    }

    /// Whether the process is a member of the group of a file.
    pub(crate) fn is_in_group(&self, group: u32) -> bool {
        self.group.for_files == group || self.groups.binary_search(&group).is_ok()
    }

    /// Whether the process may change the mode or the times of a file with this owner.
    pub(crate) fn acts_as_owner(&self, owner: u32) -> bool {
        self.user.for_files == owner || self.can(Capability::ActAsOwner)
    }

    /// Whether the process may use a file in all of these ways: `R_OK`, `W_OK` and `X_OK`. `mode`
    /// includes the type of the file.
    pub(crate) fn may_access(&self, (owner, group): (u32, u32), mode: u32, wanted: i32) -> bool {
        let shift = match () {
            () if owner == self.user.for_files => 6,
            () if self.is_in_group(group) => 3,
            () => 0,
        };
        let is_executable = mode & libc::S_IFMT == libc::S_IFDIR || mode & 0o111 != 0;
        let granted = (mode >> shift & 7) as i32;
        wanted & !granted == 0
            || self.can(Capability::IgnoreModes) && (wanted & libc::X_OK == 0 || is_executable)
    }

    /// Whether the process may give a file with this owner and group the new ones. See `chown(2)`.
    pub(crate) fn may_change_owner(&self, old: (u32, u32), new: [Option<u32>; 2]) -> bool {
        let is_owner = self.user.for_files == old.0;
        self.can(Capability::ChangeOwner)
            || new[0].is_none_or(|user| is_owner && user == old.0)
                && new[1].is_none_or(|id| is_owner && (id == old.1 || self.is_in_group(id)))
    }

    /// The credentials that `access` checks without `AT_EACCESS`.
    pub(crate) fn of_real_user(&self) -> Credentials {
        let mut real = self.clone();
        (real.user.for_files, real.group.for_files) = (self.user.real, self.group.real);
        if self.secure_bits & NO_SETUID_FIXUP == 0 {
            let permitted = self.capabilities.permitted;
            real.capabilities.effective = if self.user.real == 0 { permitted } else { 0 };
        }
        real
    }

    /// See `kill(2)`.
    pub(crate) fn may_signal(&self, target: Ids) -> bool {
        let is_own = |id| id == self.user.real || id == self.user.effective;
        self.can(Capability::Kill) || is_own(target.real) || is_own(target.saved)
    }

    pub(crate) fn change_user(&mut self, change: IdChange) -> SysResult<()> {
        let (old, new) = (self.user, self.user.changed(change, self.can(Capability::SetUser))?);
        self.user = new;
        let sets = &mut self.capabilities;
        if self.secure_bits & NO_SETUID_FIXUP != 0 {
            return Ok(());
        }
        if old.has(0) && !new.has(0) {
            sets.ambient = 0;
            if self.secure_bits & KEEP_CAPABILITIES == 0 {
                (sets.permitted, sets.effective) = (0, 0);
            }
        }
        let (was_root, is_root, affected) = match change {
            IdChange::ForFiles(_) => (old.for_files == 0, new.for_files == 0, OF_FILES),
            _ => (old.effective == 0, new.effective == 0, u64::MAX),
        };
        match (was_root, is_root) {
            (true, false) => sets.effective &= !affected,
            (false, true) => sets.effective |= sets.permitted & affected,
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn change_group(&mut self, change: IdChange) -> SysResult<()> {
        self.group = self.group.changed(change, self.can(Capability::SetGroup))?;
        Ok(())
    }

    pub(crate) fn set_groups(&mut self, mut groups: Vec<u32>) -> SysResult<()> {
        if !self.can(Capability::SetGroup) {
            return DENIED;
        }
        groups.sort_unstable();
        self.groups = groups;
        Ok(())
    }

    /// `capset`.
    pub(crate) fn set_capabilities(&mut self, sets: [u64; 3]) -> SysResult<()> {
        let [effective, permitted, inheritable] =
            sets.map(|set| set & ((2 << LAST_CAPABILITY) - 1));
        let old = self.capabilities;
        let may_inherit = if self.can(Capability::SetCapabilities) {
            old.bounding
        } else {
            old.bounding & old.permitted
        };
        if inheritable & !(old.inheritable | may_inherit) != 0
            || permitted & !old.permitted != 0
            || effective & !permitted != 0
        {
            return DENIED;
        }
        let ambient = old.ambient & permitted & inheritable;
        self.capabilities = Capabilities { effective, permitted, inheritable, ambient, ..old };
        Ok(())
    }

    /// Answers the options of `prctl` that concern capabilities. `None` for all other options.
    pub(crate) fn control(&mut self, option: i32, [a, b]: [u64; 2]) -> Option<SysResult<u64>> {
        let invalid = Err(Errno(libc::EINVAL));
        let (may_set, bits) = (self.can(Capability::SetCapabilities), self.secure_bits);
        let sets = &mut self.capabilities;
        let set_if = |is_allowed: bool, place: &mut u64, value: u64| {
            if is_allowed {
                *place = value;
            }
            if is_allowed { Ok(0) } else { DENIED.map(|()| 0) }
        };
        let (bounding, ambient) = (sets.bounding, sets.ambient);
        Some(match option {
            libc::PR_CAPBSET_READ | libc::PR_CAPBSET_DROP if a > LAST_CAPABILITY => invalid,
            libc::PR_CAPBSET_READ => Ok(bounding >> a & 1),
            libc::PR_CAPBSET_DROP => set_if(may_set, &mut sets.bounding, bounding & !(1 << a)),
            libc::PR_GET_KEEPCAPS => Ok(u64::from(bits & KEEP_CAPABILITIES != 0)),
            libc::PR_SET_KEEPCAPS if a > 1 => invalid,
            libc::PR_SET_KEEPCAPS => {
                let new = bits & !KEEP_CAPABILITIES | (a * KEEP_CAPABILITIES);
                set_if(bits & KEEP_CAPABILITIES << 1 == 0, &mut self.secure_bits, new)
            }
            libc::PR_GET_SECUREBITS => Ok(bits),
            libc::PR_SET_SECUREBITS => {
                let locked = bits & LOCKS | (bits & LOCKS) >> 1;
                set_if(may_set && a < 0x100 && (a ^ bits) & locked == 0, &mut self.secure_bits, a)
            }
            libc::PR_CAP_AMBIENT => match a as i32 {
                libc::PR_CAP_AMBIENT_CLEAR_ALL => set_if(true, &mut sets.ambient, 0),
                _ if b > LAST_CAPABILITY => invalid,
                libc::PR_CAP_AMBIENT_IS_SET => Ok(ambient >> b & 1),
                libc::PR_CAP_AMBIENT_LOWER => set_if(true, &mut sets.ambient, ambient & !(1 << b)),
                libc::PR_CAP_AMBIENT_RAISE => {
                    let has_it = (sets.permitted & sets.inheritable) >> b & 1 == 1;
                    set_if(
                        has_it && bits & NO_AMBIENT_RAISE == 0,
                        &mut sets.ambient,
                        ambient | 1 << b,
                    )
                }
                _ => invalid,
            },
            _ => return None,
        })
    }

    /// Applies `exec`. All file systems are `nosuid`, so the file gives no privileges.
    pub(crate) fn execute(&mut self) {
        for ids in [&mut self.user, &mut self.group] {
            (ids.saved, ids.for_files) = (ids.effective, ids.effective);
        }
        let (sets, has_root) = (&mut self.capabilities, self.secure_bits & NO_ROOT == 0);
        let is_root = has_root && (self.user.real == 0 || self.user.effective == 0);
        sets.permitted = sets.ambient | if is_root { sets.inheritable | sets.bounding } else { 0 };
        let is_effective = has_root && self.user.effective == 0;
        sets.effective = if is_effective { sets.permitted } else { sets.ambient };
        self.secure_bits &= !KEEP_CAPABILITIES;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root() -> Credentials {
        Credentials::new(0, 0, Vec::new())
    }

    #[test]
    fn setuid_of_root_is_final_and_can_be_repeated_by_other_threads() {
        let mut it = root();
        for _ in 0..2 {
            assert_eq!(it.change_user(IdChange::One(Some(7))), Ok(()));
            assert_eq!((it.user, it.capabilities.permitted), (Ids::all(7), 0));
        }
        assert_eq!(it.change_user(IdChange::One(Some(0))), DENIED);
        assert_eq!(it.change_group(IdChange::One(Some(7))), DENIED);
        assert_eq!(it.set_groups(vec![1]), DENIED);
    }

    #[test]
    fn the_saved_user_leads_back_until_exec() {
        let mut it = root();
        it.change_user(IdChange::Three([Some(7), Some(7), None])).unwrap();
        assert!(!it.can(Capability::Kill));
        let mut executed = it.clone();
        executed.execute();
        assert_eq!(executed.change_user(IdChange::One(Some(0))), DENIED);
        it.change_user(IdChange::One(Some(0))).unwrap();
        assert!(it.can(Capability::Kill));
        assert_eq!(it.user, Ids { real: 7, ..Ids::all(0) });
    }

    #[test]
    fn only_ambient_capabilities_survive_exec_as_another_user() {
        let (mut it, kill) = (root(), Capability::Kill as u64);
        assert_eq!(it.control(libc::PR_SET_KEEPCAPS, [1, 0]), Some(Ok(0)));
        it.change_user(IdChange::One(Some(7))).unwrap();
        let raise = [libc::PR_CAP_AMBIENT_RAISE as u64, kill];
        assert_eq!(it.control(libc::PR_CAP_AMBIENT, raise), Some(Err(Errno(libc::EPERM))));
        assert_eq!(it.set_capabilities([0, 1 << 21, 0]), DENIED);
        it.set_capabilities([0, OF_CONTAINER, 1 << kill]).unwrap();
        assert_eq!(it.control(libc::PR_CAP_AMBIENT, raise), Some(Ok(0)));
        it.execute();
        assert_eq!((it.capabilities.effective, it.capabilities.permitted), (1 << kill, 1 << kill));
    }

    #[test]
    fn files_are_checked_by_the_first_class_that_matches() {
        let user = Credentials::new(7, 7, vec![9, 8]);
        assert!(!user.may_access((7, 7), 0o077, libc::R_OK));
        assert!(user.may_access((0, 9), 0o060, libc::R_OK | libc::W_OK));
        assert!(!user.may_access((0, 0), 0o774, libc::W_OK));
        assert!(root().may_access((7, 7), libc::S_IFDIR, libc::X_OK));
        assert!(!root().may_access((7, 7), libc::S_IFREG | 0o666, libc::X_OK));
        assert!(user.may_change_owner((7, 0), [Some(7), Some(8)]));
        assert!(!user.may_change_owner((7, 7), [Some(8), None]));
        assert!(user.acts_as_owner(7) && !user.acts_as_owner(0) && root().acts_as_owner(7));
        let mut lowered = root();
        lowered.change_user(IdChange::RealAndEffective([None, Some(7)])).unwrap();
        assert!(!lowered.may_access((0, 9), 0o600, libc::R_OK));
        assert!(lowered.of_real_user().may_access((8, 9), 0o600, libc::R_OK));
    }
}
