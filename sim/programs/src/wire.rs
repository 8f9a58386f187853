//! Describes the bytes that programs send, for timelines and for the page of a run.
//!
//! The page groups messages by their first word. So each text starts with a word that many messages
//! share, and never with a number or a value.

pub(crate) mod http2;
pub(crate) mod kind;
pub(crate) mod resp;
#[cfg(test)]
mod tests;

use http2::{Frame, HeaderDecoder};
use resp::Value;

/// The length of the longest description, in characters.
const MAX_CHARS: usize = 80;

/// Describes one direction of a connection.
#[derive(Default)]
pub(crate) struct Describer {
    state: State,
}

#[derive(Default)]
enum State {
    #[default]
    Start,
    /// HTTP/2 compresses headers with a table, so its frames must be followed from the start.
    Http2(Box<Http2>),
    /// Each chunk is described by itself.
    Other,
}

#[derive(Default)]
struct Http2 {
    /// The start of an incomplete frame.
    pending: Vec<u8>,
    headers: HeaderDecoder,
}

impl std::fmt::Debug for Describer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Describer").finish_non_exhaustive()
    }
}

impl Describer {
    /// Returns one short line for the next chunk of the stream.
    pub(crate) fn describe(&mut self, bytes: &[u8]) -> String {
        let mut frames = bytes;
        if matches!(self.state, State::Start) && !bytes.is_empty() {
            frames = bytes.strip_prefix(http2::PREFACE).unwrap_or(bytes);
            self.state = if frames.len() < bytes.len() || starts_with_settings(bytes) {
                State::Http2(Box::default())
            } else {
                State::Other
            };
        }
        let text = match &mut self.state {
            State::Http2(connection) => connection.describe(frames).or_else(|| {
                self.state = State::Other;
                None
            }),
            _ => http(bytes).or_else(|| redis(bytes)).or_else(|| text_line(bytes)),
        };
        text.map_or_else(|| format!("data ({} bytes)", bytes.len()), |text| shorten(&text))
    }
}

/// Whether the bytes look like the first frame of an HTTP/2 server.
fn starts_with_settings(bytes: &[u8]) -> bool {
    matches!(bytes, [0, 0, length, http2::SETTINGS, 0, 0, 0, 0, 0, ..] if length % 6 == 0)
}

impl Http2 {
    /// Describes the most telling frame of a chunk. Returns `None` if the stream is malformed.
    fn describe(&mut self, bytes: &[u8]) -> Option<String> {
        self.pending.extend(bytes);
        let mut best = (0, format!("HTTP2 ({} bytes)", bytes.len()));
        let mut used = 0;
        while let Some((frame, length)) = Frame::parse(&self.pending[used..]) {
            used += length;
            let described = self.describe_frame(&frame)?;
            if described.0 > best.0 {
                best = described;
            }
        }
        self.pending.drain(..used);
        Some(best.1)
    }

    /// Returns how much a frame tells, and its description.
    fn describe_frame(&mut self, frame: &Frame) -> Option<(u8, String)> {
        let (rank, name) = match frame.kind {
            http2::HEADERS | http2::CONTINUATION => {
                return Some(describe_headers(&self.headers.decode(frame)?));
            }
            http2::DATA => return Some((3, format!("DATA ({} bytes)", frame.payload.len()))),
            http2::RST_STREAM => (4, "RST_STREAM"),
            http2::GOAWAY => (4, "GOAWAY"),
            http2::SETTINGS => (2, "SETTINGS"),
            http2::PING => (2, "PING"),
            http2::WINDOW_UPDATE => (1, "WINDOW_UPDATE"),
            _ => (0, ""),
        };
        Some((rank, name.to_owned()))
    }
}

fn describe_headers(headers: &http2::Headers) -> (u8, String) {
    let get = |name| headers.get(name).map(lossy);
    if let Some(path) = get(":path") {
        let is_grpc = get("content-type").is_some_and(|kind| kind.starts_with("application/grpc"));
        let method = match path.rsplit_once('/') {
            Some((_, method)) if is_grpc => method.to_owned(),
            _ => get(":method").unwrap_or_default(),
        };
        return (7, format!("{method} {path}"));
    }
    match (get("grpc-status").as_deref(), get(":status")) {
        (Some("0"), _) => (6, "gRPC OK".to_owned()),
        (Some(code), _) => {
            (6, format!("gRPC error {code}: {}", get("grpc-message").unwrap_or_default()))
        }
        (None, Some(status)) => (5, format!("HTTP {status}")),
        (None, None) => (1, "HEADERS".to_owned()),
    }
}

/// Converts as many bytes as a description can show.
fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(4 * MAX_CHARS + 4)]).into_owned()
}

/// Returns the first line if it is printable text.
fn first_line(bytes: &[u8]) -> Option<&str> {
    let line = bytes.split(|byte| *byte == b'\n').next()?;
    let line = str::from_utf8(line.strip_suffix(b"\r").unwrap_or(line)).ok()?;
    (!line.is_empty() && !line.contains(|c: char| c.is_control() && c != '\t')).then_some(line)
}

fn http(bytes: &[u8]) -> Option<String> {
    let line = first_line(bytes)?;
    ["HTTP/1.1", "HTTP/1.0"].into_iter().find_map(|version| match line.strip_prefix(version) {
        Some(status) => Some(format!("HTTP{status}")),
        None => Some(line.strip_suffix(version)?.strip_suffix(' ')?.to_owned()),
    })
}

fn redis(bytes: &[u8]) -> Option<String> {
    let (value, length) = resp::parse(bytes).ok()?;
    let is_name = |word: &[u8]| !word.is_empty() && word.iter().all(u8::is_ascii_alphabetic);
    let text = match &value {
        Value::Status(_) | Value::Error(_) => redis_words(&value),
        Value::Array(items) if matches!(items.first(), Some(Value::Bulk(word)) if is_name(word)) => {
            redis_words(&value)
        }
        _ => format!("reply {}", redis_words(&value)),
    };
    Some(if length < bytes.len() { format!("{text}, and more") } else { text })
}

fn redis_words(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Integer(number) => number.to_string(),
        Value::Status(bytes) | Value::Error(bytes) | Value::Bulk(bytes) => lossy(bytes),
        Value::Array(items) if items.is_empty() => "[]".to_owned(),
        Value::Array(items) => {
            items.iter().take(MAX_CHARS).map(redis_words).collect::<Vec<_>>().join(" ")
        }
    }
}

fn text_line(bytes: &[u8]) -> Option<String> {
    let line = first_line(bytes)?;
    // Binary data often has a short printable start, such as the size of an HTTP chunk.
    let is_binary = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    if bytes.iter().any(is_binary) {
        return None;
    }
    let starts_with_word = line.split(' ').next()?.chars().all(char::is_alphabetic);
    Some(if starts_with_word { line.to_owned() } else { format!("text {line}") })
}

/// Escapes what is not printable, and cuts the text to [`MAX_CHARS`].
fn shorten(text: &str) -> String {
    let mut chars = text.chars().flat_map(|c| {
        // Quotes need no escape here, and JSON is easier to read without it.
        c.escape_debug().skip(usize::from(matches!(c, '"' | '\'')))
    });
    let mut short: String = chars.by_ref().take(MAX_CHARS).collect();
    if chars.next().is_some() {
        short.pop();
        short.push('…');
    }
    short
}
