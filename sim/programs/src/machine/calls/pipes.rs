//! Calls on pipes and named pipes.

use super::buffers::Transfer;
use super::{Answer, Call, Flags, OnSignal, Pointer, Reply, SUCCESS, fail};
use crate::machine::Machine;
use crate::machine::objects::{Kind, ObjectId, READABLE, WRITABLE};
use crate::machine::pipe::{End, PipeId};
use splitbrain::NodeId;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

impl Machine {
    pub(super) fn open_end(
        &mut self,
        host: NodeId,
        pipe: PipeId,
        access: (bool, bool),
    ) -> ObjectId {
        let mut pipes = std::mem::take(&mut self.pipes);
        let object = pipes.open(pipe, access, |end| self.add_object(host, Kind::Pipe(end)));
        self.pipes = pipes;
        object
    }

    /// Creates a pipe. Returns it with the end for reading and the end for writing.
    pub(crate) fn new_pipe(&mut self, host: NodeId) -> (PipeId, ObjectId, ObjectId) {
        let pipe = self.pipes.create(None);
        (pipe, self.open_end(host, pipe, (true, false)), self.open_end(host, pipe, (false, true)))
    }

    pub(super) fn pipe2(&mut self, call: &Call, result: Pointer, flags: Flags) -> Answer {
        let flags = flags.only(libc::O_CLOEXEC | libc::O_NONBLOCK | libc::O_DIRECT)?;
        let (_, reader, writer) = self.new_pipe(call.host);
        self.objects[writer].status_flags = flags.0 & libc::O_DIRECT;
        self.install_pair(call, (reader, writer), flags.into(), result.0)
    }

    /// Opens the named pipe at a real path. The call waits until the other direction is open.
    pub(super) fn open_named_pipe(
        &mut self,
        call: &Call,
        real: &Path,
        flags: impl Into<u64>,
    ) -> Answer {
        let flags = Flags(flags.into() as i32);
        if self.progress(call).opening.is_none() {
            let access = match flags.0 & libc::O_ACCMODE {
                libc::O_RDONLY => (true, false),
                libc::O_WRONLY => (false, true),
                libc::O_RDWR => (true, true),
                _ => return fail(libc::EINVAL),
            };
            let metadata = real.metadata()?;
            let name = (call.host, metadata.dev(), metadata.ino());
            let pipe = self.pipes.find(name);
            let has_readers = pipe.is_some_and(|pipe| !self.pipes.all[pipe].readers().is_empty());
            if !access.0 && !has_readers && flags.has(libc::O_NONBLOCK) {
                return fail(libc::ENXIO);
            }
            let pipe = pipe.unwrap_or_else(|| self.pipes.create(Some(name)));
            let state = &self.pipes.all[pipe];
            for partner in [state.readers(), state.writers()].concat() {
                self.notify(partner, 0);
            }
            self.progress(call).opening = Some(self.open_end(call.host, pipe, access));
        }
        self.finish_opening(call, flags)
    }

    /// Continues an `open` of a named pipe. The pipe may have lost its name by now.
    pub(super) fn finish_opening(&mut self, call: &Call, flags: Flags) -> Answer {
        let Some(object) = self.progress(call).opening else { return fail(libc::EIO) };
        if let Kind::Pipe(end) = self.objects[object].kind
            && !flags.has(libc::O_NONBLOCK)
            && !self.pipes.all[end.pipe].has_met_partner(end)
        {
            self.progress(call).opening_flags = flags;
            self.wait_for(call, object);
            return Ok(Reply::Wait(OnSignal::MayRestart));
        }
        self.progress(call).opening = None;
        self.install(call, object, flags).map(Reply::Value)
    }

    pub(super) fn read_pipe(
        &mut self,
        call: &Call,
        id: ObjectId,
        end: End,
        transfer: &Transfer,
    ) -> Answer {
        let (pipe, wanted) = (&self.pipes.all[end.pipe], transfer.buffers.bytes());
        if !end.reads {
            return fail(libc::EBADF);
        }
        if wanted == 0 || pipe.is_empty() && pipe.writers().is_empty() {
            return SUCCESS;
        }
        if pipe.is_empty() {
            return self.wait_until_ready(call, id);
        }
        let count = transfer.buffers.scatter(call.memory, 0, &pipe.peek(wanted))?;
        self.drain_pipe(end.pipe, count);
        Ok(Reply::Value(count as i64))
    }

    pub(super) fn write_pipe(
        &mut self,
        call: &Call,
        id: ObjectId,
        end: End,
        transfer: &Transfer,
    ) -> Answer {
        let (total, written) = (transfer.buffers.bytes(), self.progress(call).moved_bytes);
        let pipe = &self.pipes.all[end.pipe];
        if !end.writes {
            return fail(libc::EBADF);
        }
        if total > 0 && pipe.readers().is_empty() {
            return match self.raise_broken_pipe(call) {
                Err(_) if written > 0 => Ok(Reply::Value(written as i64)),
                answer => answer,
            };
        }
        let bytes =
            transfer.buffers.gather(call.memory, written, pipe.room_for(total - written))?;
        if !bytes.is_empty() {
            self.record_bytes(call, &bytes);
            self.fill_pipe(end.pipe, &bytes, self.objects[id].status_flags & libc::O_DIRECT != 0);
            self.progress(call).moved_bytes += bytes.len();
        }
        if written + bytes.len() == total {
            return Ok(Reply::Value(total as i64));
        }
        self.wait_until_ready(call, id)
    }

    pub(crate) fn fill_pipe(&mut self, pipe: PipeId, bytes: &[u8], is_packet: bool) {
        let pipe = &mut self.pipes.all[pipe];
        pipe.write(bytes, is_packet);
        for reader in pipe.readers().to_vec() {
            self.notify(reader, READABLE);
        }
    }

    pub(super) fn drain_pipe(&mut self, pipe: PipeId, count: usize) {
        let pipe = &mut self.pipes.all[pipe];
        let was_full = pipe.is_full();
        pipe.consume(count);
        if was_full {
            for writer in pipe.writers().to_vec() {
                self.notify(writer, WRITABLE);
            }
        }
    }
}
