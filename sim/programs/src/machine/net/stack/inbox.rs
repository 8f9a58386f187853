//! The messages that wait in a socket. TCP has its own buffer.

use super::control::{Control, Identity, Right};
use super::datagrams::Envelope;
use super::{Effect, Family, Incoming, Protocol, SocketId, Stack, fail, options};
use crate::machine::net::address::Address;
use crate::machine::trace::tracee::SysResult;
use bytes::Bytes;
use splitbrain::Time;
use std::collections::VecDeque;

#[derive(Clone)]
pub(super) struct Message {
    pub(super) bytes: Bytes,
    pub(super) from: Option<Address>,
    pub(super) at: Time,
    /// What it counts in a buffer.
    pub(super) charge_bytes: usize,
    /// A Unix socket pays for its messages until they are read.
    pub(super) payer: Option<SocketId>,
    pub(super) sender: Identity,
    pub(super) rights: Vec<Right>,
    pub(super) envelope: Option<Envelope>,
}

impl Message {
    pub(super) fn new(bytes: Bytes, from: Option<Address>, at: Time) -> Message {
        let (charge_bytes, sender) = (charge_bytes(bytes.len()), Identity::UNKNOWN);
        let (payer, rights, envelope) = (None, Vec::new(), None);
        Message { bytes, from, at, charge_bytes, payer, sender, rights, envelope }
    }
}

/// Estimates the memory of a message in Linux: an `sk_buff`, and a power of two for the bytes and
/// `skb_shared_info`. Large messages use pages.
pub(super) fn charge_bytes(length: usize) -> usize {
    256 + if length < 8192 { (length + 320).next_power_of_two() } else { length + 576 }
}

#[derive(Clone, Default)]
pub(super) struct Inbox {
    pub(super) messages: VecDeque<Message>,
    pub(super) charged_bytes: usize,
    /// The number of datagrams that did not fit.
    pub(super) drops: u32,
}

impl Inbox {
    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.messages.iter().map(|message| message.bytes.len()).sum()
    }

    pub(super) fn push(&mut self, message: Message) {
        self.charged_bytes += message.charge_bytes;
        self.messages.push_back(message);
    }
}

impl Stack {
    /// Removes the first message. The caller gets the references of its descriptors.
    pub(super) fn pop_message(&mut self, id: SocketId) -> Option<Message> {
        let inbox = &mut self.sockets[id].inbox;
        let message = inbox.messages.pop_front()?;
        inbox.charged_bytes -= message.charge_bytes;
        if let Some(payer) = message.payer {
            self.refund(payer, message.charge_bytes);
        }
        self.wake_senders(id);
        Some(message)
    }

    pub(super) fn purge(&mut self, id: SocketId) {
        while let Some(message) = self.pop_message(id) {
            let objects = message.rights.iter().filter_map(|right| right.object);
            self.effects.extend(objects.map(Effect::Release));
        }
    }

    /// Copies descriptors, with a further reference to each.
    pub(super) fn hold(&mut self, rights: &[Right]) -> Vec<Right> {
        self.effects.extend(rights.iter().filter_map(|right| right.object).map(Effect::Hold));
        rights.to_vec()
    }

    pub(super) fn receive_message(
        &mut self,
        id: SocketId,
        limit: usize,
        flags: i32,
    ) -> SysResult<Incoming> {
        let (socket, has) = (&mut self.sockets[id], |flag: i32| flags & flag != 0);
        match socket.protocol {
            Protocol::Udp if has(libc::MSG_ERRQUEUE) => return socket.receive_error(limit),
            Protocol::Udp => {}
            Protocol::UnixPackets if socket.unix.peer.is_none() => return fail(libc::ENOTCONN),
            _ if has(libc::MSG_OOB) => return fail(libc::EOPNOTSUPP),
            _ => {}
        }
        socket.take_error()?;
        let message = match socket.inbox.messages.front() {
            Some(first) if has(libc::MSG_PEEK) => {
                let first = first.clone();
                Some(Message { rights: self.hold(&first.rights), ..first })
            }
            _ => self.pop_message(id),
        };
        let socket = &self.sockets[id];
        let Some(message) = message else {
            let ends = socket.protocol == Protocol::UnixPackets || !has(libc::MSG_DONTWAIT);
            let is_over = ends && socket.shutdown.reading;
            return if is_over { Ok(Incoming::default()) } else { fail(libc::EAGAIN) };
        };
        let mut control = Vec::from_iter(socket.timestamp(message.at));
        if let Some(envelope) = &message.envelope {
            socket.describe_arrival(envelope, &mut control);
        } else if socket.family == Family::Unix {
            control.extend(socket.unix_control(message.sender, message.rights));
        }
        // The sender may have got its name after it has sent the message.
        let name = match socket.protocol {
            Protocol::UnixPackets => socket.unix.peer_name.clone(),
            _ => message.payer.and_then(|payer| self.sockets.get(payer)?.unix.name.clone()),
        };
        let (whole, count) = (message.bytes.len(), message.bytes.len().min(limit));
        Ok(Incoming {
            bytes: message.bytes[..count].to_vec(),
            length: if has(libc::MSG_TRUNC) { whole } else { count },
            flags: if count < whole { libc::MSG_TRUNC } else { 0 },
            from: name.map(Address::Unix).or(message.from),
            control,
            may_continue: false,
        })
    }
}

impl super::Socket {
    pub(super) fn unix_control(&self, sender: Identity, rights: Vec<Right>) -> Vec<Control> {
        let credentials = || Control::raw(libc::SOL_SOCKET, libc::SCM_CREDENTIALS, &sender.bytes());
        let credentials = self.options.is_on(options::PASS_CREDENTIALS).then(credentials);
        let rights = (!rights.is_empty()).then_some(Control::Rights(rights));
        credentials.into_iter().chain(rights).collect()
    }
}
