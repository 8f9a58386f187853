//! Mappings of libraries. Some of their instructions must become traps.

use super::{Answer, Call, Fd, Flags, Pointer, Reply};
use crate::machine::Machine;
use crate::machine::code::Module;
use crate::machine::trace::instructions;

impl Machine {
    /// `mmap` of a file with `MAP_PRIVATE` and `PROT_EXEC`.
    pub(super) fn map_code(
        &mut self,
        call: &Call,
        _address: Pointer,
        bytes: u64,
        _access: Flags,
        _flags: Flags,
        file: Fd,
    ) -> Answer {
        let offset = call.arguments[5];
        let mapped = offset..offset.saturating_add(bytes);
        let start = self.real_with(call, call.arguments)?;
        let handle = self.descriptor_path(call, file);
        let path = std::fs::read_link(&handle).unwrap_or_default();
        let Some(module) = Module::new(&path, &handle, start as u64, &mapped) else {
            return Ok(Reply::Value(start));
        };
        let tracee = &self.threads[call.thread].tracee;
        if instructions::place_traps(tracee, &module.binary, start as u64, &mapped).is_err() {
            let program = self.processes[call.process].name.clone();
            self.warn(|| {
                format!(
                    "{program} maps code with `rdrand` that cannot be read: the run may not repeat"
                )
            });
        }
        self.processes[call.process].code.add(module);
        Ok(Reply::Value(start))
    }
}
