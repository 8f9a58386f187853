//! An HTTP/1.1 server whose requests the owner of the machine answers. A connection has one request.

use crate::machine::objects::ObjectId;
use crate::wire::http::{self, Expected, FirstLine, HEAD_BYTES_MAX, Length, Part, Reader};
use serde_json::{Value, json};
use splitbrain::NodeId;

const BODY_BYTES_MAX: u64 = 1 << 20;

/// No two requests of a run have the same ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId(pub(super) ObjectId);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) id: RequestId,
    /// The host of the client.
    pub(crate) host: NodeId,
    pub(crate) method: String,
    /// The path with the query, as the client has sent it.
    pub(crate) target: String,
    pub(crate) body: Vec<u8>,
}

/// What the server must do after some bytes.
pub(super) enum Step {
    Nothing,
    Send(Vec<u8>),
    Report(Request),
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Reading,
    Waiting,
    Answered,
}

#[derive(Clone, Default)]
pub(super) struct Exchange {
    stage: Stage,
    reader: Reader,
    method: String,
    target: String,
    body: Vec<u8>,
}

impl Exchange {
    pub(super) fn is_waiting(&self) -> bool {
        self.stage == Stage::Waiting
    }

    pub(super) fn has_answered(&self) -> bool {
        self.stage == Stage::Answered
    }

    /// Takes the next bytes of the client. No bytes are the end of its stream.
    pub(super) fn receive(&mut self, id: RequestId, host: NodeId, mut bytes: &[u8]) -> Step {
        if self.stage != Stage::Reading {
            return Step::Nothing;
        }
        if bytes.is_empty() && self.reader.is_in_message() {
            return self.reject(400, "the request is incomplete");
        }
        let too_large = format!("the body is too large: expected at most {BODY_BYTES_MAX} bytes");
        let mut step = Step::Nothing;
        loop {
            match self.reader.next(&mut bytes, Expected::Request) {
                Ok(None) => return step,
                Ok(Some(Part::Head(head))) => {
                    if let FirstLine::Request { method, target } = head.line {
                        (self.method, self.target) = (method, target);
                    }
                    if matches!(head.length, Length::Bytes(length) if length > BODY_BYTES_MAX) {
                        return self.reject(413, &too_large);
                    }
                    if head.expects_continue {
                        step = Step::Send(b"HTTP/1.1 100 Continue\r\n\r\n".to_vec());
                    }
                }
                Ok(Some(Part::Body(part)))
                    if (self.body.len() + part.len()) as u64 > BODY_BYTES_MAX =>
                {
                    return self.reject(413, &too_large);
                }
                Ok(Some(Part::Body(part))) => self.body.extend(part),
                Ok(Some(Part::End)) => {
                    self.stage = Stage::Waiting;
                    let (method, target) = (self.method.clone(), std::mem::take(&mut self.target));
                    let body = std::mem::take(&mut self.body);
                    return Step::Report(Request { id, host, method, target, body });
                }
                Err(http::Malformed) => {
                    let expected =
                        format!("HTTP/1.1 with a head of at most {HEAD_BYTES_MAX} bytes");
                    return self
                        .reject(400, &format!("the request is malformed: expected {expected}"));
                }
            }
        }
    }

    fn reject(&mut self, status: u16, error: &str) -> Step {
        Step::Send(self.answer(status, &json!({ "error": error })))
    }

    /// Returns the bytes of the response.
    pub(super) fn answer(&mut self, status: u16, body: &Value) -> Vec<u8> {
        (self.stage, self.body) = (Stage::Answered, Vec::new());
        let head = format!("HTTP/1.1 {status} {}\r\nConnection: close\r\n", reason(status));
        if !http::has_body(status) {
            return format!("{head}\r\n").into_bytes();
        }
        let body = format!("{body}\n");
        let (length, body) = (body.len(), if self.method == "HEAD" { "" } else { &body });
        format!("{head}Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}")
            .into_bytes()
    }
}

/// The reason is optional, but clients show it in their errors.
fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        201 => "Created",
        202 => "Accepted",
        204 => "No Content",
        400 => "Bad Request",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        409 => "Conflict",
        413 => "Content Too Large",
        422 => "Unprocessable Content",
        500 => "Internal Server Error",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        _ => "",
    }
}
