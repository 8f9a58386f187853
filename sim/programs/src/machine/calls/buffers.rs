//! The arguments of the calls that read or write.

use super::{Call, Pointer, fail, has};
use crate::machine::trace::tracee::{Memory, SysResult};
use syscalls::Sysno;

/// A large transfer passes through the supervisor in parts of this size.
pub(super) const BUFFER_BYTES: usize = 1 << 20;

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
    pub(super) flags: i32,
    /// A `sockaddr` and its length. For a read, the address of the length.
    pub(super) name: (Option<Pointer>, u64),
    /// The `msghdr`.
    pub(super) header: Option<Pointer>,
    /// The control messages and their length.
    pub(super) control: (Pointer, usize),
}

fn non_null(address: u64) -> Option<Pointer> {
    (address != 0).then_some(Pointer(address))
}

impl Transfer {
    pub(super) fn plain(buffers: Buffers) -> Transfer {
        Transfer { buffers, flags: 0, name: (None, 0), header: None, control: (Pointer(0), 0) }
    }

    pub(super) fn of(call: &Call) -> SysResult<Transfer> {
        let [_, data, count, flags, name, name_length] = call.arguments;
        let plain = Transfer::plain;
        Ok(match call.kind() {
            Some(Sysno::readv | Sysno::writev | Sysno::pwritev) => {
                plain(Buffers::list(call.memory, data, count)?)
            }
            Some(Sysno::preadv2 | Sysno::pwritev2) => {
                let may_wait = !has(call.arguments[5], libc::RWF_NOWAIT);
                let flags = if may_wait { 0 } else { libc::MSG_DONTWAIT };
                Transfer { flags, ..plain(Buffers::list(call.memory, data, count)?) }
            }
            Some(Sysno::recvfrom | Sysno::sendto) => {
                let (flags, name) = (flags as i32, (non_null(name), name_length));
                Transfer { flags, name, ..plain(Buffers(vec![[data, count]])) }
            }
            Some(Sysno::recvmsg | Sysno::sendmsg) => {
                Transfer::of_message(call, Pointer(data), count as i32)?
            }
            _ => plain(Buffers(vec![[data, count]])),
        })
    }

    pub(super) fn of_message(call: &Call, header: Pointer, flags: i32) -> SysResult<Transfer> {
        let [name, name_length, list, count, control, control_length] =
            call.memory.words(header)?;
        if count > libc::UIO_MAXIOV as u64 {
            return fail(libc::EMSGSIZE);
        }
        let is_read = call.is(Sysno::recvmsg) || call.is(Sysno::recvmmsg);
        let length = if is_read { (header + NAME_LENGTH).0 } else { (name_length as u32).into() };
        Ok(Transfer {
            buffers: Buffers::list(call.memory, list, count)?,
            flags,
            name: (non_null(name), length),
            header: Some(header),
            control: (Pointer(control), control_length as usize),
        })
    }
}
