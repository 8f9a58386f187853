//! Mappings of libraries. Some of their instructions must become traps.

use super::{Answer, Call, Fd, Flags, Pointer, Reply};
use crate::machine::Machine;
use crate::machine::trace::instructions::Traps;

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
        let traps = Traps::of(&self.descriptor_path(call, file), mapped);
        if traps.is_empty() {
            return Ok(Reply::Real);
        }
        let start = self.real_with(call, call.arguments)?;
        if traps.place(&self.threads[call.thread].tracee, start as u64).is_err() {
            let program = self.processes[call.process].name.clone();
            self.warn(|| {
                format!(
                    "{program} maps code with `rdrand` that cannot be read: the run may not repeat"
                )
            });
        }
        Ok(Reply::Value(start))
    }
}
