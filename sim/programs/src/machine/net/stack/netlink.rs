//! Sockets of rtnetlink(7).

use super::inbox::Message;
use super::{Outgoing, SocketId, Stack, fail};
use crate::machine::net::address::Address;
use crate::machine::net::interfaces;
use crate::machine::objects::READABLE;
use crate::machine::trace::tracee::SysResult;
use bytes::Bytes;

impl Stack {
    pub(super) fn answer_netlink(
        &mut self,
        id: SocketId,
        outgoing: &Outgoing<'_>,
    ) -> SysResult<Bytes> {
        let socket = &mut self.sockets[id];
        if outgoing.length > socket.options.send_buffer_bytes() - 32 {
            return fail(libc::EMSGSIZE);
        }
        let request = outgoing.bytes(outgoing.length)?;
        let answer = interfaces::answer_netlink((self.host, &self.addresses), &request)?;
        if socket.inbox.charged_bytes > socket.options.receive_buffer_bytes() {
            socket.error = libc::ENOBUFS;
        } else {
            socket.inbox.push(Message::new(answer.into(), Some(Address::Netlink), self.now));
        }
        self.notify(id, READABLE);
        Ok(request)
    }
}
