//! Reads messages of HTTP/1 from a stream (RFC 9112), for descriptions and for the built-in server.

/// The limit of a head, and of each line around the chunks of a body.
pub(crate) const HEAD_BYTES_MAX: usize = 64 << 10;

const HEADERS_MAX: usize = 200;

/// The message that a [`Reader`] reads next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Request,
    Response,
    /// The response to `HEAD`.
    ResponseWithoutBody,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FirstLine {
    Request { method: String, target: String },
    Response { status: u16, reason: String },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) line: FirstLine,
    pub(crate) length: Length,
    /// Whether the client waits for the status 100 before it sends the body.
    pub(crate) expects_continue: bool,
}

/// How the end of a body is marked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Length {
    Bytes(u64),
    Chunked,
    UntilClosed,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Part<'a> {
    Head(Head),
    Body(&'a [u8]),
    End,
}

/// The stream is not HTTP, or has a head of more than [`HEAD_BYTES_MAX`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Malformed;

#[derive(Clone, Debug, Default)]
pub(crate) struct Reader {
    state: State,
    /// The start of a head, or of a line.
    text: Vec<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Head,
    Body {
        left: u64,
    },
    ChunkSize,
    Chunk {
        left: u64,
    },
    ChunkEnd,
    Trailers,
    UntilClosed,
}

impl Reader {
    /// Whether a message has begun, but has not ended.
    pub(crate) fn is_in_message(&self) -> bool {
        self.state != State::Head || !self.text.is_empty()
    }

    /// Takes bytes from `input`, and returns the next part. `None` if it needs more bytes.
    pub(crate) fn next<'a>(
        &mut self,
        input: &mut &'a [u8],
        expected: Expected,
    ) -> Result<Option<Part<'a>>, Malformed> {
        loop {
            match &mut self.state {
                State::Body { left: 0 } => {
                    self.state = State::Head;
                    return Ok(Some(Part::End));
                }
                State::Chunk { left: 0 } => self.state = State::ChunkEnd,
                _ if input.is_empty() => return Ok(None),
                State::UntilClosed => return Ok(Some(Part::Body(std::mem::take(input)))),
                State::Body { left } | State::Chunk { left } => {
                    let count = (*left).min(input.len() as u64);
                    *left -= count;
                    return Ok(input.split_off(..count as usize).map(Part::Body));
                }
                State::Head => {
                    if let Some(head) = self.read_head(input, expected)? {
                        return Ok(Some(Part::Head(head)));
                    }
                }
                State::ChunkSize | State::ChunkEnd | State::Trailers => self.read_framing(input)?,
            }
        }
    }

    /// Takes bytes up to the end of a line. Returns whether it is complete.
    fn read_line(&mut self, input: &mut &[u8]) -> Result<bool, Malformed> {
        let end = input.iter().position(|&byte| byte == b'\n');
        self.text
            .extend(input.split_off(..end.map_or(input.len(), |end| end + 1)).ok_or(Malformed)?);
        if self.text.len() > HEAD_BYTES_MAX { Err(Malformed) } else { Ok(end.is_some()) }
    }

    fn read_framing(&mut self, input: &mut &[u8]) -> Result<(), Malformed> {
        if !self.read_line(input)? {
            return Ok(());
        }
        let line = std::mem::take(&mut self.text);
        self.state = match (self.state, line.trim_ascii().is_empty()) {
            (State::ChunkSize, false) => match httparse::parse_chunk_size(&line) {
                Ok(httparse::Status::Complete((_, 0))) => State::Trailers,
                Ok(httparse::Status::Complete((_, left))) => State::Chunk { left },
                _ => return Err(Malformed),
            },
            (State::ChunkEnd, true) => State::ChunkSize,
            (State::Trailers, true) => State::Body { left: 0 },
            (State::Trailers, false) => State::Trailers,
            _ => return Err(Malformed),
        };
        Ok(())
    }

    fn read_head(
        &mut self,
        input: &mut &[u8],
        expected: Expected,
    ) -> Result<Option<Head>, Malformed> {
        let is_first = self.text.is_empty();
        self.read_line(input)?;
        if matches!(&self.text[..], b"\n" | b"\r\n") {
            self.text.clear();
        }
        // The first bytes are parsed at once, because another protocol may never send an empty line.
        if !is_first && !self.text.ends_with(b"\n\r\n") && !self.text.ends_with(b"\n\n") {
            return Ok(None);
        }
        let Some(head) = parse_head(&self.text, expected)? else { return Ok(None) };
        self.text.clear();
        self.state = match head.length {
            Length::Bytes(left) => State::Body { left },
            Length::Chunked => State::ChunkSize,
            Length::UntilClosed => State::UntilClosed,
        };
        Ok(Some(head))
    }
}

fn parse_head(text: &[u8], expected: Expected) -> Result<Option<Head>, Malformed> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let owned = |text: Option<&str>| text.unwrap_or_default().to_owned();
    if expected == Expected::Request {
        let mut request = httparse::Request::new(&mut headers);
        if request.parse(text).map_err(|_| Malformed)?.is_partial() {
            return Ok(None);
        }
        let expects = values(request.headers, "expect").any(|value| value == "100-continue");
        return Ok(Some(Head {
            line: FirstLine::Request { method: owned(request.method), target: owned(request.path) },
            length: length(request.headers)?.unwrap_or(Length::Bytes(0)),
            expects_continue: expects && request.version == Some(1),
        }));
    }
    let mut response = httparse::Response::new(&mut headers);
    if response.parse(text).map_err(|_| Malformed)?.is_partial() {
        return Ok(None);
    }
    let status = response.code.unwrap_or_default();
    let length = if expected == Expected::Response && has_body(status) {
        length(response.headers)?.unwrap_or(Length::UntilClosed)
    } else {
        Length::Bytes(0)
    };
    let line = FirstLine::Response { status, reason: owned(response.reason) };
    Ok(Some(Head { line, length, expects_continue: false }))
}

pub(crate) fn has_body(status: u16) -> bool {
    !matches!(status, ..200 | 204 | 304)
}

/// Returns the values of the headers with this name, in lower case.
fn values<'a>(
    headers: &'a [httparse::Header<'_>],
    name: &'a str,
) -> impl Iterator<Item = String> + 'a {
    let named = headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name));
    named.map(|header| String::from_utf8_lossy(header.value).trim().to_ascii_lowercase())
}

fn length(headers: &[httparse::Header<'_>]) -> Result<Option<Length>, Malformed> {
    if let Some(coding) = values(headers, "transfer-encoding").last() {
        return if coding == "chunked" { Ok(Some(Length::Chunked)) } else { Err(Malformed) };
    }
    let mut lengths = values(headers, "content-length");
    let Some(first) = lengths.next() else { return Ok(None) };
    let is_number = !first.is_empty() && first.bytes().all(|byte| byte.is_ascii_digit());
    if !is_number || lengths.any(|other| other != first) {
        return Err(Malformed);
    }
    Ok(Some(Length::Bytes(first.parse().unwrap_or(u64::MAX))))
}
