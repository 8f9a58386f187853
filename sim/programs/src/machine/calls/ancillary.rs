//! Reads and writes the control messages of `sendmsg` and `recvmsg`. See cmsg(3).

use super::buffers::Transfer;
use super::time::Unit;
use super::{Call, Fd, Pointer, fail};
use crate::machine::Machine;
use crate::machine::credentials::{Capability, Ids};
use crate::machine::net::effects::Handle;
use crate::machine::net::stack::{Control, Family, Identity, RawControl, Right};
use crate::machine::objects::Kind;
use crate::machine::trace::courier;
use crate::machine::trace::tracee::{Errno, SysResult};
use std::path::PathBuf;
use std::rc::Rc;

/// The size of `cmsghdr`.
const HEADER_BYTES: usize = 16;

/// `net.core.optmem_max` of Linux 6.1.
const CONTROL_BYTES_MAX: usize = 20_480;

/// `SCM_MAX_FD`.
const RIGHTS_MAX: usize = 253;

/// The control messages of a write.
pub(super) struct Attachments {
    pub(super) sender: Identity,
    /// The sender still has the references of their objects.
    pub(super) rights: Vec<Right>,
    pub(super) others: Vec<RawControl>,
}

fn parse(mut bytes: &[u8]) -> SysResult<Vec<RawControl>> {
    let mut messages = Vec::new();
    while let Some((&length, rest)) = bytes.split_first_chunk()
        && let [level, kind, ..] = rest.as_chunks().0
    {
        let length = usize::from_le_bytes(length);
        let body = bytes.get(HEADER_BYTES..length).ok_or(Errno(libc::EINVAL))?;
        let [level, kind] = [*level, *kind].map(i32::from_le_bytes);
        messages.push(RawControl { level, kind, bytes: body.to_vec() });
        bytes = bytes.get(length.next_multiple_of(8)..).unwrap_or_default();
    }
    Ok(messages)
}

/// Appends as much of a message as fits. Returns whether that is all of it.
fn append(buffer: &mut Vec<u8>, capacity: usize, message: &RawControl) -> bool {
    let Some(room) = capacity.checked_sub(buffer.len() + HEADER_BYTES) else { return false };
    let body = &message.bytes[..message.bytes.len().min(room)];
    buffer.extend((HEADER_BYTES + body.len()).to_le_bytes());
    buffer.extend([message.level, message.kind].map(i32::to_le_bytes).as_flattened());
    buffer.extend(body);
    buffer.resize(buffer.len().next_multiple_of(8).min(capacity), 0);
    body.len() == message.bytes.len()
}

impl Machine {
    pub(super) fn read_control(
        &mut self,
        call: &Call,
        socket: Handle,
        (control, length): (Pointer, usize),
    ) -> SysResult<Attachments> {
        if length > CONTROL_BYTES_MAX {
            return fail(libc::ENOBUFS);
        }
        let process = &self.processes[call.process];
        let (user, group) = (process.credentials.user.real, process.credentials.group.real);
        let (mut sender, mut rights) = (Identity { pid: process.pid, user, group }, Vec::new());
        let others = parse(&call.memory.read(control, length)?)?;
        let is_unix = self.stack(socket.host).kind(socket.id).0 == Family::Unix;
        for message in others.iter().filter(|message| message.level == libc::SOL_SOCKET) {
            let ints = message.bytes.as_chunks().0.iter().map(|&int| i32::from_le_bytes(int));
            match (message.kind, &ints.collect::<Vec<_>>()[..]) {
                (libc::SCM_RIGHTS | libc::SCM_CREDENTIALS, _) if !is_unix => {}
                (libc::SCM_RIGHTS, numbers) if rights.len() + numbers.len() <= RIGHTS_MAX => {
                    for &number in numbers {
                        rights.push(self.take_right(call, Fd(number))?);
                    }
                }
                (libc::SCM_CREDENTIALS, &[pid, user, group]) if message.bytes.len() == 12 => {
                    sender = Identity { pid, user: user as u32, group: group as u32 };
                    self.check_identity(call, sender)?;
                }
                _ => return fail(libc::EINVAL),
            }
        }
        Ok(Attachments { sender, rights, others })
    }

    fn check_identity(&self, call: &Call, claimed: Identity) -> SysResult<()> {
        let process = &self.processes[call.process];
        let may_claim = |ids: Ids, id: u32, capability| {
            [ids.real, ids.effective, ids.saved].contains(&id)
                || process.credentials.can(capability)
        };
        let is_allowed = claimed.pid == process.pid
            && may_claim(process.credentials.user, claimed.user, Capability::SetUser)
            && may_claim(process.credentials.group, claimed.group, Capability::SetGroup);
        if is_allowed { Ok(()) } else { fail(libc::EPERM) }
    }

    /// A real folder that programs do not see.
    fn meeting_place(&self, call: &Call) -> PathBuf {
        self.hosts[call.host.index()].files.clock_file().with_file_name("")
    }

    fn take_right(&mut self, call: &Call, descriptor: Fd) -> SysResult<Right> {
        let object = self.object_of(call, descriptor);
        if object.is_some_and(|id| !matches!(self.objects[id].kind, Kind::File(_))) {
            return Ok(Right { object, file: None });
        }
        if descriptor.0 < 0 || !self.descriptor_path(call, descriptor).is_symlink() {
            return fail(libc::EBADF);
        }
        let folder = self.meeting_place(call);
        let file = courier::take(&mut self.threads[call.thread].tracee, &folder, descriptor.0)?;
        let file = Rc::new(file);
        self.copying.sent_files.retain(|other| other.strong_count() > 0);
        self.copying.sent_files.push(Rc::downgrade(&file));
        Ok(Right { object, file: Some(file) })
    }

    /// Gives the caller a descriptor, and takes over the reference of its object.
    fn give_right(&mut self, call: &Call, right: Right, closes_on_exec: bool) -> SysResult<i32> {
        let Some(file) = right.file else {
            let flags = if closes_on_exec { libc::O_CLOEXEC as u64 } else { 0 };
            let object = right.object.ok_or(Errno(libc::EBADF))?;
            return self.install(call, object, flags).map(|number| number as i32);
        };
        let folder = self.meeting_place(call);
        let given =
            courier::give(&mut self.threads[call.thread].tracee, &folder, &file, closes_on_exec);
        match given {
            Ok(number) => self.set_descriptor(call.process, number, right.object),
            Err(_) => right.object.into_iter().for_each(|object| self.release(object)),
        }
        given
    }

    /// Returns the number of bytes that it has written, and whether something did not fit.
    pub(super) fn write_control(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        messages: Vec<Control>,
    ) -> SysResult<(usize, bool)> {
        let (control, capacity) = transfer.control;
        let capacity = if control == Pointer(0) { 0 } else { capacity };
        let (mut buffer, mut is_cut) = (Vec::new(), false);
        for message in messages {
            let of_socket = |kind, bytes| RawControl { level: libc::SOL_SOCKET, kind, bytes };
            let raw = match message {
                Control::Raw(raw) => raw,
                Control::Arrival { kind, at } => {
                    let now_ns = self.hosts[call.host.index()].clock.shown_ns(true);
                    let is_coarse = kind == libc::SO_TIMESTAMP;
                    let unit = if is_coarse { Unit::Microseconds } else { Unit::Nanoseconds };
                    let words = unit.words(now_ns - self.now.since(at).as_nanos() as i64);
                    of_socket(kind, words.map(u64::to_le_bytes).concat())
                }
                Control::Rights(rights) => {
                    let room = capacity.saturating_sub(buffer.len() + HEADER_BYTES);
                    let (count, mut numbers) = (rights.len(), Vec::new());
                    for right in rights {
                        if numbers.len() + 4 > room {
                            right.object.into_iter().for_each(|object| self.release(object));
                        } else if let Ok(number) = self.give_right(
                            call,
                            right,
                            transfer.flags & libc::MSG_CMSG_CLOEXEC != 0,
                        ) {
                            numbers.extend(number.to_le_bytes());
                        }
                    }
                    is_cut |= numbers.len() < count * 4;
                    if numbers.is_empty() {
                        continue;
                    }
                    of_socket(libc::SCM_RIGHTS, numbers)
                }
            };
            is_cut |= !append(&mut buffer, capacity, &raw);
        }
        call.memory.write(control, &buffer).map(|()| (buffer.len(), is_cut))
    }
}
