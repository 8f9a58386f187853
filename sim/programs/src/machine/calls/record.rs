//! Enters calls into the ledger, with their results and the bytes that they write.

use super::Call;
use super::buffers::{BUFFER_BYTES, Transfer};
use crate::machine::Machine;
use crate::machine::ledger::Written;
use splitbrain::world::SystemCall;
use syscalls::Sysno;

/// A program that has run out of descriptors may have met the limit of the real user, not its own.
fn warn_of_real_limit(machine: &mut Machine, call: &Call) {
    let text = std::fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let limits = text.lines().find_map(|line| line.strip_prefix("Max open files"));
    if let Some(Ok(real)) =
        limits.and_then(|it| it.split_whitespace().nth(1)).map(str::parse::<u64>)
        && let Some(process) = machine.processes.get(call.process)
        && real < process.settings.limits.soft(libc::RLIMIT_NOFILE)
        && machine.descriptor_path(call, real - 1).is_symlink()
    {
        let program = process.name.clone();
        machine.warn(|| {
            format!("{program} cannot have more than {real} open files on this machine: raise `ulimit -Hn`")
        });
    }
}

impl Machine {
    pub(crate) fn record(&mut self, call: &Call, result: i64) {
        // These calls have no result, so a trace shows their status.
        let ends = call.is(Sysno::exit) || call.is(Sysno::exit_group);
        let result = if ends { i64::from(call.arguments[0] as u8) } else { result };
        // Python lists the current folder, to which Splitbrain adds failures during a campaign.
        let lists = call.is(Sysno::getdents) || call.is(Sysno::getdents64);
        let result = if lists { result.min(0) } else { result };
        if result == -i64::from(libc::ENOSPC) || result == -i64::from(libc::EDQUOT) {
            self.hosts[call.host.index()].disk.check_real_space();
        }
        if result == -i64::from(libc::EMFILE) {
            warn_of_real_limit(self, call);
        }
        let (node, thread, name) = (call.host, call.tid, call.name());
        let written = self.threads.get_mut(call.thread).and_then(|thread| thread.written.take());
        let entry = SystemCall { at: self.now, node, thread, name, result };
        self.ledger.add_call(entry, call.number, written);
    }

    /// Records a call that the real kernel has run as it is.
    pub(crate) fn record_real(&mut self, call: &Call, result: i64) {
        use Sysno as S;
        let is_repeatable = match call.kind() {
            _ if result <= 0 => true,
            Some(S::write | S::writev | S::pwrite64 | S::pwritev | S::pwritev2) => {
                // A real file system that fills up takes a part of the write.
                if Transfer::of(call).is_ok_and(|it| it.buffers.bytes() > result as usize) {
                    self.hosts[call.host.index()].disk.check_real_space();
                }
                self.record_file_write(call, result);
                true
            }
            _ => true,
        };
        self.record(call, if is_repeatable { result } else { 0 });
    }

    /// Records bytes that a call writes to the descriptor in its first argument.
    pub(super) fn record_bytes(&mut self, call: &Call, bytes: &[u8]) {
        let descriptor = call.arguments[0] as i32;
        let written = &mut self.threads[call.thread].written;
        let tag = written.map_or(descriptor as u64, |earlier| earlier.hash);
        *written = Some(Written { descriptor, hash: self.ledger.add_bytes(tag, bytes) });
    }

    /// Records the first `count` bytes of a write that the real kernel has done.
    pub(super) fn record_file_write(&mut self, call: &Call, count: i64) {
        let Ok(transfer) = Transfer::of(call) else { return };
        if !call.is(Sysno::write) && !call.is(Sysno::writev) {
            let offset = call.arguments[3];
            self.record_bytes(call, &offset.to_le_bytes());
        }
        for start in (0..count as usize).step_by(BUFFER_BYTES) {
            let length = (count as usize - start).min(BUFFER_BYTES);
            // `/dev/null` also accepts memory that cannot be read.
            let Ok(bytes) = transfer.buffers.gather(call.memory, start, length) else { return };
            self.record_bytes(call, &bytes);
        }
    }
}
