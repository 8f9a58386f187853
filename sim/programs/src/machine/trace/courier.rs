//! Moves real descriptors between a tracee and the supervisor, over a real Unix socket. This is the
//! only way that keeps the shared position and locks, and that containers do not forbid.

use super::sys;
use super::tracee::{Errno, SysResult, Tracee};
use super::vdso::SCRATCH;
use std::fs::{self, File};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use syscalls::Sysno;

// The places of the parts of a message with one byte and one descriptor, after its `msghdr`.
const VECTOR: u64 = SCRATCH + 56;
const CONTROL: u64 = SCRATCH + 72;
const NUMBER: u64 = CONTROL + 16;

/// Returns a copy of a descriptor of the tracee. `folder` must be private.
pub(crate) fn take(tracee: &mut Tracee, folder: &Path, number: i32) -> SysResult<OwnedFd> {
    let (theirs, ours) = connect(tracee, folder)?;
    let sent = exchange(tracee, Sysno::sendmsg, [theirs, 0], number);
    tracee.call(Sysno::close, &[theirs])?;
    sent?;
    Ok(sys::receive_descriptor(&ours)?)
}

/// Gives the tracee a copy of a descriptor, with the lowest free number.
pub(crate) fn give(
    tracee: &mut Tracee,
    folder: &Path,
    file: &OwnedFd,
    closes_on_exec: bool,
) -> SysResult<i32> {
    let (lowest, ours) = connect(tracee, folder)?;
    let moved = tracee.call(Sysno::dup, &[lowest]);
    tracee.call(Sysno::close, &[lowest])?;
    let (theirs, flags) = (moved?, if closes_on_exec { libc::MSG_CMSG_CLOEXEC } else { 0 });
    let received = sys::send_descriptor(&ours, file)
        .map_err(Errno::from)
        .and_then(|()| exchange(tracee, Sysno::recvmsg, [theirs, flags as u64], -1));
    tracee.call(Sysno::close, &[theirs])?;
    received?;
    Some(tracee.memory().int(NUMBER)?).filter(|&number| number >= 0).ok_or(Errno(libc::EMFILE))
}

/// A connection to a tracee, for many descriptors.
pub(crate) struct Route {
    theirs: u64,
    ours: UnixStream,
}

impl Route {
    /// `folder` must be private.
    pub(crate) fn open(tracee: &mut Tracee, folder: &Path) -> SysResult<Route> {
        connect(tracee, folder).map(|(theirs, ours)| Route { theirs, ours })
    }

    /// Gives the tracee a descriptor of a file for the time of one call.
    pub(crate) fn lend(
        &self,
        tracee: &mut Tracee,
        file: &File,
        call: impl FnOnce(&mut Tracee, u64) -> SysResult<u64>,
    ) -> SysResult<()> {
        sys::send_descriptor(&self.ours, file)?;
        exchange(tracee, Sysno::recvmsg, [self.theirs, 0], -1)?;
        let number = u64::try_from(tracee.memory().int(NUMBER)?).or(Err(Errno(libc::EMFILE)))?;
        call(tracee, number)?;
        tracee.call(Sysno::close, &[number]).map(drop)
    }

    pub(crate) fn close(self, tracee: &mut Tracee) -> SysResult<()> {
        tracee.call(Sysno::close, &[self.theirs]).map(drop)
    }
}

/// Returns both ends of a new connection.
fn connect(tracee: &mut Tracee, folder: &Path) -> SysResult<(u64, UnixStream)> {
    // The real path can be too long for a socket.
    let folder = File::open(folder)?;
    let path = format!("/proc/{}/fd/{}/courier", std::process::id(), folder.as_raw_fd());
    let address = [&(libc::AF_UNIX as u16).to_le_bytes(), path.as_bytes(), &[0]].concat();
    tracee.memory().write(SCRATCH, &address)?;
    let listener = UnixListener::bind(&path)?;
    let style = (libc::SOCK_STREAM | libc::SOCK_NONBLOCK) as u64;
    let connected = tracee.call(Sysno::socket, &[libc::AF_UNIX as u64, style]).and_then(|theirs| {
        let accepted = tracee
            .call(Sysno::connect, &[theirs, SCRATCH, address.len() as u64])
            .and_then(|_| Ok((theirs, listener.accept()?.0)));
        accepted.inspect_err(|_| _ = tracee.call(Sysno::close, &[theirs]))
    });
    fs::remove_file(path)?;
    connected
}

fn exchange(
    tracee: &mut Tracee,
    call: Sysno,
    [socket, flags]: [u64; 2],
    number: i32,
) -> SysResult<()> {
    let header = [0, 0, VECTOR, 1, CONTROL, 24, 0];
    let kind = libc::SOL_SOCKET as u64 | (libc::SCM_RIGHTS as u64) << 32;
    let rest = [NUMBER + 4, 1, 20, kind, u64::from(number as u32)];
    tracee.memory().set_words(SCRATCH, &[&header[..], &rest].concat())?;
    tracee.call(call, &[socket, SCRATCH, flags]).map(drop)
}
