//! Describes the messages of connections. A trace shows each write as one message, at the packet
//! that carries its first byte.

use super::stack::{Flow, Write};
use super::tcp::{Nonce, Piece};
use crate::wire::{Decoded, Decoder};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

#[derive(Clone, Default)]
struct Direction {
    /// The messages that may still be sent, each with its position in the stream.
    messages: VecDeque<(u64, Rc<str>)>,
    has_closed: bool,
    has_finished: bool,
}

#[derive(Clone, Default)]
struct Story {
    decoder: Option<Decoder>,
    directions: [Direction; 2],
}

#[derive(Clone, Default)]
pub(super) struct Stories(BTreeMap<Nonce, Story>);

impl Stories {
    pub(super) fn add(&mut self, write: &Write, keeps_text: bool) -> Decoded {
        let story = self.0.entry(write.flow.connection).or_default();
        let decoder = story.decoder.get_or_insert_with(|| Decoder::new(write.port));
        let decoded = decoder.decode(write.flow.side, &write.bytes);
        if keeps_text {
            let messages = &mut story.directions[write.flow.side as usize].messages;
            while messages.pop_front_if(|(start, _)| *start < write.acknowledged).is_some() {}
            messages.push_back((write.start, decoded.text.as_str().into()));
        }
        decoded
    }

    /// The messages that begin in a piece of a stream.
    pub(super) fn messages_in(&self, flow: Flow, piece: &Piece) -> Vec<Rc<str>> {
        let Some(story) = self.0.get(&flow.connection) else { return Vec::new() };
        let messages = &story.directions[flow.side as usize].messages;
        let [first, end] = [piece.start, piece.end()]
            .map(|position| messages.partition_point(|(start, _)| *start < position));
        messages.range(first..end).map(|(_, text)| Rc::clone(text)).collect()
    }

    /// Notes a `FIN` or a reset. Returns whether it is the first of its flow.
    pub(super) fn close(&mut self, flow: Flow) -> bool {
        let story = self.0.entry(flow.connection).or_default();
        !std::mem::replace(&mut story.directions[flow.side as usize].has_closed, true)
    }

    pub(super) fn finish(&mut self, flow: Flow) {
        let Some(story) = self.0.get_mut(&flow.connection) else { return };
        story.directions[flow.side as usize].has_finished = true;
        if story.directions.iter().all(|direction| direction.has_finished) {
            self.0.remove(&flow.connection);
        }
    }
}
