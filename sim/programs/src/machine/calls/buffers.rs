//! The arguments of the calls that read or write.

use super::{Call, fail};
use crate::machine::trace::tracee::{Memory, SysResult};
use syscalls::Sysno;

// The offsets of the fields of `msghdr` that a read changes, and the size of `mmsghdr`.
const NAME_LENGTH: u64 = 8;
pub(super) const CONTROL_LENGTH: u64 = 40;
pub(super) const MESSAGE_FLAGS: u64 = 48;
pub(super) const MESSAGE_BYTES: u64 = 64;

/// The buffers of a read or a write: their addresses and lengths.
pub(super) struct Buffers(pub(super) Vec<[u64; 2]>);

impl Buffers {
    pub(super) fn list(memory: Memory, address: u64, count: u64) -> SysResult<Buffers> {
        if count > libc::UIO_MAXIOV as u64 {
            return fail(libc::EINVAL);
        }
        let bytes = memory.read(address, count as usize * 16)?;
        let words: Vec<u64> =
            bytes.as_chunks().0.iter().map(|&word| u64::from_le_bytes(word)).collect();
        Ok(Buffers(words.as_chunks().0.to_vec()))
    }

    /// The total length. Linux transfers at most 2 GiB in one call.
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|[_, length]| (*length).min(1 << 31) as usize).sum::<usize>().min(1 << 31)
    }

    /// Reads `count` bytes after the first `skipped` ones.
    pub(super) fn gather(
        &self,
        memory: Memory,
        skipped: usize,
        count: usize,
    ) -> SysResult<Vec<u8>> {
        let (mut bytes, mut filled, mut skipped) = (vec![0; count], 0, skipped as u64);
        for &[address, length] in &self.0 {
            let start = skipped.min(length);
            skipped -= start;
            let part = (length - start).min((count - filled) as u64) as usize;
            memory.read_into(address.wrapping_add(start), &mut bytes[filled..filled + part])?;
            filled += part;
        }
        Ok(bytes)
    }

    /// Writes as many of the bytes as fit after the first `skipped` ones, and returns their number.
    pub(super) fn scatter(&self, memory: Memory, skipped: usize, bytes: &[u8]) -> SysResult<usize> {
        let (mut written, mut skipped) = (0, skipped as u64);
        for &[address, length] in &self.0 {
            let start = skipped.min(length);
            skipped -= start;
            let part = (length - start).min((bytes.len() - written) as u64) as usize;
            memory.write(address.wrapping_add(start), &bytes[written..written + part])?;
            written += part;
        }
        Ok(written)
    }
}

/// The arguments of any call that reads or writes.
pub(super) struct Transfer {
    pub(super) buffers: Buffers,
    pub(super) flags: u64,
    /// The address of a `sockaddr`, and its length. For a read, the address of the length.
    pub(super) name: [u64; 2],
    /// The address of the `msghdr`, or 0.
    pub(super) header: u64,
    /// The address and the length of the control messages.
    pub(super) control: [u64; 2],
}

impl Transfer {
    pub(super) fn of(call: &Call) -> SysResult<Transfer> {
        let [_, data, count, flags, name, name_length] = call.arguments;
        let plain =
            |buffers| Transfer { buffers, flags: 0, name: [0; 2], header: 0, control: [0; 2] };
        Ok(match call.kind() {
            Some(Sysno::readv | Sysno::writev | Sysno::pwritev | Sysno::pwritev2) => {
                plain(Buffers::list(call.memory, data, count)?)
            }
            Some(Sysno::recvfrom | Sysno::sendto) => {
                Transfer { flags, name: [name, name_length], ..plain(Buffers(vec![[data, count]])) }
            }
            Some(Sysno::recvmsg | Sysno::sendmsg) => Transfer::of_message(call, data, count)?,
            _ => plain(Buffers(vec![[data, count]])),
        })
    }

    pub(super) fn of_message(call: &Call, header: u64, flags: u64) -> SysResult<Transfer> {
        let [name, name_length, list, count, control, control_length] =
            call.memory.words(header)?;
        let is_read = call.is(Sysno::recvmsg) || call.is(Sysno::recvmmsg);
        let name = [name, if is_read { header + NAME_LENGTH } else { name_length }];
        let buffers = Buffers::list(call.memory, list, count)?;
        Ok(Transfer { buffers, flags, name, header, control: [control, control_length] })
    }
}
