//! What the two ends of a connection send to each other.

use bytes::Bytes;
use splitbrain::Time;

/// Stands for the initial sequence number of one end: it tells the connections with the same
/// addresses apart. So positions in a stream can start at 0, and never wrap.
pub(crate) type Nonce = u64;

#[derive(Clone, Debug)]
pub(crate) struct Segment {
    pub(crate) sender: Nonce,
    /// 0 in a `SYN`.
    pub(crate) receiver: Nonce,
    /// Whether the sender has sent this content before.
    pub(crate) is_repeated: bool,
    pub(crate) body: Body,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Syn(Offer),
    SynAck(Offer),
    Data(Data),
    Ack(Ack),
    /// Asks for an acknowledgement: a keep-alive, or a probe of a closed window.
    Probe,
    /// It only counts for a receiver that has all bytes before this position (RFC 5961, 3.2).
    Reset(u64),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Offer {
    pub(crate) window_bytes: u64,
    pub(crate) segment_bytes: usize,
}

/// A piece of a stream. Like a packet with segmentation offload, it can be larger than the link
/// allows. The network may [cut](Data::split_off) it.
#[derive(Clone, Debug)]
pub(crate) struct Data {
    pub(crate) piece: Piece,
    /// The position of the last urgent byte, while it is not acknowledged.
    pub(crate) urgent_at: Option<u64>,
    /// The size of the segments that it consists of.
    pub(crate) segment_bytes: usize,
    pub(crate) sent_at: Time,
    pub(crate) ack: Ack,
}

#[derive(Clone, Debug)]
pub(crate) struct Piece {
    pub(crate) start: u64,
    /// Empty in a `FIN`, which takes one position.
    pub(crate) bytes: Bytes,
    /// `PSH`: a message of the writer ends here.
    pub(crate) is_pushed: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Ack {
    /// The first position that is missing.
    pub(crate) next: u64,
    /// The first position beyond the window.
    pub(crate) edge: u64,
    /// The end and the time of sending of the data that this answers, as in the options for
    /// selective acknowledgements and timestamps.
    pub(crate) echo: Option<(u64, Time)>,
}

impl Segment {
    /// The answer of a host that does not know the connection.
    pub(crate) fn refusal(&self) -> Option<Segment> {
        let (sender, receiver) = (self.receiver, self.sender);
        let reset = Segment { sender, receiver, is_repeated: false, body: Body::Reset(0) };
        (!matches!(self.body, Body::Reset(_))).then_some(reset)
    }
}

impl Piece {
    pub(crate) fn is_fin(&self) -> bool {
        self.bytes.is_empty()
    }

    pub(crate) fn end(&self) -> u64 {
        self.start + self.bytes.len().max(1) as u64
    }

    /// Keeps `count` bytes, and returns the rest. Neither may be empty.
    pub(super) fn split_off(&mut self, count: usize) -> Piece {
        let is_pushed = std::mem::take(&mut self.is_pushed);
        Piece { start: self.start + count as u64, bytes: self.bytes.split_off(count), is_pushed }
    }
}

impl Data {
    /// Keeps `count` bytes, and returns the rest. Neither may be empty, and the rest must not
    /// arrive without the first part.
    pub(crate) fn split_off(&mut self, count: usize) -> Data {
        Data { piece: self.piece.split_off(count), ..*self }
    }
}
