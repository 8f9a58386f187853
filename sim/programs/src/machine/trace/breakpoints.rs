//! The debug registers of a thread. They stop it before an instruction, and change no code.

use super::sys;
use super::tracee::{Stop, Tracee};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

/// The number of registers for addresses.
pub(crate) const SLOTS: usize = 4;

/// The register that turns the others on.
const CONTROL: usize = 7;

/// With this flag, the next instruction passes its breakpoint.
pub(crate) const RESUME_FLAG: u64 = 1 << 16;

/// The addresses in the registers. 0 means that one is off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Breakpoints(pub(crate) [u64; SLOTS]);

impl Breakpoints {
    fn control(self) -> u64 {
        (0..SLOTS).map(|slot| u64::from(self.0[slot] != 0) << (2 * slot)).sum()
    }

    /// Writes the registers that differ. The kernel refuses an address outside of the process.
    pub(crate) fn change_to(&mut self, new: Breakpoints, thread: i32) {
        for (slot, address) in new.0.into_iter().enumerate() {
            if address != 0 && address != self.0[slot] {
                let _ = sys::set_debug_register(thread, slot, address);
            }
        }
        if new.control() != self.control() {
            let _ = sys::set_debug_register(thread, CONTROL, new.control());
        }
        *self = new;
    }
}

/// Whether debug registers work on this machine. Some hypervisors and sandboxes accept them, and
/// ignore them. So a real process must stop at one.
pub(crate) fn are_available() -> bool {
    static RESULT: OnceLock<bool> = OnceLock::new();
    *RESULT.get_or_init(|| {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", ":"]).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        sys::start_traced(&mut command);
        let Ok(id) = command.spawn().map(|child| child.id() as i32) else { return false };
        let mut tracee = Tracee::new(id, id, id);
        tracee.wait();
        tracee.load_registers();
        let entry = tracee.registers.rip;
        tracee.breakpoints.change_to(Breakpoints([entry, 0, 0, 0]), id);
        let works = tracee.run(0) == Stop::Signal(libc::SIGTRAP) && tracee.registers.rip == entry;
        if tracee.ended.is_none() {
            let _ = sys::signal_thread(id, id, libc::SIGKILL);
        }
        tracee.collect();
        works
    })
}
