//! Describes the requests and responses of HTTP/1, with the start of their bodies.

use super::http::{Expected, FirstLine, Head, Length, Part, Reader};
use super::{CHARS_MAX, Decoded, Kind, Lost, Meaning, Side, Wait, cut, one_line, secrets};
use std::collections::VecDeque;

/// A long target leaves room for the body.
const TARGET_CHARS_MAX: usize = 200;

/// A client with more requests in a row is not followed.
const REQUESTS_MAX: usize = 1_000;

#[derive(Clone, Default)]
pub(super) struct Web {
    readers: [Reader; 2],
    bodies: [BodyStart; 2],
    /// The responses that have not ended, in order.
    expected: VecDeque<Expected>,
    /// The status and the length of the response that is arriving.
    response: Option<(u16, Length)>,
}

/// The first bytes of a body, or of a line of an endless body. Each part is shown with the earlier
/// ones, so that a word or a password can span two writes.
#[derive(Clone, Default)]
struct BodyStart {
    bytes: Vec<u8>,
    has_grown: bool,
    has_ended_line: bool,
}

impl BodyStart {
    fn add(&mut self, part: &[u8], is_stream: bool) {
        if is_stream && self.has_ended_line && !self.has_grown {
            self.bytes.clear();
        }
        let room = (4 * CHARS_MAX).saturating_sub(self.bytes.len());
        self.has_grown |= room > 0 && self.bytes.len() < CHARS_MAX;
        self.bytes.extend(&part[..part.len().min(room)]);
        self.has_ended_line = part.ends_with(b"\n");
    }

    fn take_text(&mut self) -> Option<String> {
        let text = std::mem::take(&mut self.has_grown).then(|| one_line(&self.bytes))??;
        (!text.is_empty()).then(|| secrets::hide(&text))
    }
}

impl Web {
    pub(super) fn wait(&self) -> Wait {
        match self.response {
            Some((_, Length::Chunked)) => Wait::Stream,
            Some((_, Length::UntilClosed)) => Wait::Nothing,
            _ => Wait::answer_if(!self.expected.is_empty()),
        }
    }

    pub(super) fn decode(&mut self, side: Side, bytes: &[u8]) -> (Option<Decoded>, Option<Lost>) {
        let (mut rest, mut words, mut meaning, mut lost) = (bytes, Vec::new(), None, None);
        while lost.is_none() {
            let expected = match side {
                Side::Client => Expected::Request,
                Side::Server => self.expected.front().copied().unwrap_or(Expected::Response),
            };
            match self.readers[side as usize].next(&mut rest, expected) {
                Ok(Some(Part::Head(head))) => {
                    if let FirstLine::Response { status, .. } = head.line {
                        meaning =
                            meaning.filter(|_| status < 500).or(Some(Meaning::HttpStatus(status)));
                    }
                    words.push(describe(&head.line));
                    lost = self.on_head(&head);
                }
                Ok(Some(Part::Body(part))) => {
                    let is_sized = matches!(self.response, Some((_, Length::Bytes(_))));
                    self.bodies[side as usize].add(part, side == Side::Server && !is_sized);
                }
                Ok(Some(Part::End)) => {
                    add_body(&mut words, &mut std::mem::take(&mut self.bodies[side as usize]));
                    // A status below 200 comes before the actual response.
                    if side == Side::Server && matches!(self.response.take(), Some((200.., _))) {
                        self.expected.pop_front();
                    }
                }
                Ok(None) => break,
                Err(_) if words.is_empty() => {
                    return (Some(Decoded::plain(bytes)), Some(Lost::Unknown));
                }
                Err(_) => lost = Some(Lost::Unknown),
            }
        }
        add_body(&mut words, &mut self.bodies[side as usize]);
        ((!words.is_empty()).then(|| Decoded::new(&words.join(" "), Kind::Plain, meaning)), lost)
    }

    fn on_head(&mut self, head: &Head) -> Option<Lost> {
        let is_lost = match &head.line {
            FirstLine::Request { method, .. } => {
                let has_body = method != "HEAD";
                let response =
                    if has_body { Expected::Response } else { Expected::ResponseWithoutBody };
                self.expected.push_back(response);
                method == "CONNECT" || self.expected.len() > REQUESTS_MAX
            }
            FirstLine::Response { status, .. } => {
                self.response = Some((*status, head.length));
                *status == 101
            }
        };
        is_lost.then_some(Lost::Unknown)
    }
}

fn describe(line: &FirstLine) -> String {
    match line {
        FirstLine::Request { method, target } => {
            format!("{method} {}", cut(secrets::hide(target).chars(), TARGET_CHARS_MAX))
        }
        FirstLine::Response { status, reason } => {
            format!("HTTP {status} {reason}").trim_end().to_owned()
        }
    }
}

fn add_body(words: &mut Vec<String>, body: &mut BodyStart) {
    if let Some(text) = body.take_text() {
        words.push(if words.is_empty() { format!("body {text}") } else { text });
    }
}
