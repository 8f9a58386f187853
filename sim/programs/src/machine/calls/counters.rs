//! The counters of `eventfd`.

use super::buffers::Transfer;
use super::{Answer, Call, Flags, Reply, fail};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId, READABLE, WRITABLE};

const VALUE_MAX: u64 = u64::MAX - 1;

#[derive(Clone, Copy)]
pub(crate) struct Counter {
    value: u64,
    is_semaphore: bool,
}

impl Counter {
    pub(crate) fn readiness(self) -> u32 {
        (if self.value > 0 { READABLE } else { 0 })
            | if self.value < VALUE_MAX { WRITABLE } else { 0 }
    }

    /// `None` if a read must wait.
    pub(super) fn next_read(self) -> Option<u64> {
        (self.value > 0).then_some(if self.is_semaphore { 1 } else { self.value })
    }

    pub(super) fn has_room_for(self, added: u64) -> bool {
        added <= VALUE_MAX - self.value
    }
}

impl Machine {
    pub(super) fn eventfd(&mut self, call: &Call, value: u32, flags: Flags) -> Answer {
        let flags = flags.only(libc::EFD_SEMAPHORE | libc::EFD_CLOEXEC | libc::EFD_NONBLOCK)?;
        let counter = Counter { value: value.into(), is_semaphore: flags.has(libc::EFD_SEMAPHORE) };
        let object = self.add_object(call.host, Kind::Counter(counter));
        self.install(call, object, flags).map(Reply::Value)
    }

    pub(super) fn read_counter(
        &mut self,
        call: &Call,
        id: ObjectId,
        old: Counter,
        transfer: &Transfer,
    ) -> Answer {
        if transfer.buffers.bytes() < 8 {
            return fail(libc::EINVAL);
        }
        let Some(taken) = old.next_read() else { return self.wait_until_ready(call, id) };
        self.objects[id].kind = Kind::Counter(Counter { value: old.value - taken, ..old });
        self.notify(id, WRITABLE);
        transfer.buffers.scatter(call.memory, 0, &taken.to_le_bytes()).and(Ok(Reply::Value(8)))
    }

    pub(super) fn write_counter(
        &mut self,
        call: &Call,
        id: ObjectId,
        old: Counter,
        transfer: &Transfer,
    ) -> Answer {
        let bytes = transfer.buffers.gather(call.memory, 0, transfer.buffers.bytes().min(8))?;
        let added = bytes.first_chunk().map(|&word| u64::from_le_bytes(word));
        let Some(added) = added.filter(|&added| added <= VALUE_MAX) else {
            return fail(libc::EINVAL);
        };
        if !old.has_room_for(added) {
            return self.wait_until_ready(call, id);
        }
        self.objects[id].kind = Kind::Counter(Counter { value: old.value + added, ..old });
        self.record_bytes(call, &bytes);
        self.notify(id, READABLE);
        Ok(Reply::Value(8))
    }
}
