//! `execve` and `execveat`, until the real kernel has replaced the program.

use super::{At, CURRENT, FileCall, Target};
use crate::machine::calls::{Answer, Flags, Pointer, fail, has};
use crate::machine::trace::tracee::SysResult;
use crate::machine::trace::vdso;
use crate::machine::tree::Launch;
use std::ffi::OsString;
use std::path::PathBuf;
use syscalls::Sysno;

impl FileCall<'_> {
    pub(super) fn execute(
        &mut self,
        at: At,
        arguments: Option<Pointer>,
        variables: Pointer,
        flags: Flags,
    ) -> Answer {
        let (entry, path) = (self.find(Target::Path(at, flags))?, self.read_path(at.1)?);
        // Linux names a program below another folder by the descriptor of that folder.
        let has_descriptor = at.0 != CURRENT && !path.is_absolute();
        let name = match path.as_os_str().is_empty() {
            _ if !has_descriptor => path,
            true => format!("/dev/fd/{}", at.0.0).into(),
            false => PathBuf::from(format!("/dev/fd/{}", at.0.0)).join(path),
        };
        let current = self.opened(CURRENT)?;
        let launch = Launch::prepare(self, &current, entry, &name)?;
        if has_descriptor && !launch.words.is_empty() {
            // The interpreter could not open its script.
            let get_flags = [at.0.into(), libc::F_GETFD as u64];
            if has(self.machine.real(self.call, Sysno::fcntl, &get_flags)? as u64, libc::FD_CLOEXEC)
            {
                return fail(libc::ENOENT);
            }
        }
        let [real, list] = if launch.words.is_empty() {
            [self.place_path(&launch.real)?, arguments.map_or(0, u64::from)]
        } else {
            self.place_arguments(&launch, arguments)?
        };
        let tracee = &mut self.machine.threads[self.call.thread].tracee;
        tracee.execute(Sysno::execve, &[real, list, variables.into()])?;
        self.machine.note_used_file(&launch.entry);
        Ok(self.machine.finish_execution(self.call, &name))
    }

    /// Writes the path of an interpreter and its arguments to the caller's memory, and returns their
    /// addresses. Its words replace the first entry of the old `list`.
    fn place_arguments(&mut self, launch: &Launch, list: Option<Pointer>) -> SysResult<[u64; 2]> {
        let (memory, words, mut old) = (self.call.memory, &launch.words, Vec::new());
        while let Some(list) = list
            && let [address @ (1..)] = memory.words(list + 8 * old.len() as u64)?
        {
            old.push(address);
        }
        let (mut strings, mut offsets) = (Vec::new(), Vec::new());
        for word in words.iter().map(OsString::as_os_str).chain([launch.real.as_os_str()]) {
            offsets.push(strings.len() as u64);
            strings.extend(word.as_encoded_bytes().iter().chain(&[0]));
        }
        let list_bytes = 8 * (words.len() + old.len() + 1) as u64;
        let bytes = list_bytes + strings.len() as u64;
        // After `vfork`, a new mapping would stay in the parent, so only long lists get one.
        let start = if bytes <= vdso::SCRATCH_BYTES {
            vdso::SCRATCH
        } else {
            let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
            let private = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
            let arguments = [0, bytes, access, private, u64::MAX, 0];
            self.machine.real(self.call, Sysno::mmap, &arguments)? as u64
        };
        let address = |offset: &u64| start + list_bytes + offset;
        let new = offsets[..words.len()].iter().map(address).chain(old.into_iter().skip(1));
        memory.set_words(start, &new.chain([0]).collect::<Vec<_>>())?;
        memory.write(address(&0), &strings)?;
        Ok([address(&offsets[words.len()]), start])
    }
}
