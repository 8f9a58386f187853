//! Names the type of a message. Messages that differ only in their values have the same type.

use super::plain::{first_line, http};
use crate::masking::{self, MASK};

/// A command has this many words at most: `RMSG $SYS $NRG.AE`.
const WORDS_MAX: usize = 3;

/// The later parts of a path or of a subject usually name a key or a peer.
const PATH_PARTS_MAX: usize = 3;
const SUBJECT_PARTS_MAX: usize = 2;

/// Larger messages are not parsed as JSON, because that would be slow.
const JSON_BYTES_MAX: usize = 4096;

/// Returns the type of a chunk of a stream, or `None` if its protocol is unknown. `description` is
/// its first line or its most telling frame.
pub(super) fn message_kind(description: &str, bytes: &[u8]) -> Option<String> {
    let description = description.strip_suffix(", and more").unwrap_or(description);
    let (first, rest) = description.split_once(' ').unwrap_or((description, ""));
    let is_status = |code: &str| code.len() == 3 && code.bytes().all(|byte| byte.is_ascii_digit());
    // A part of a long text can start in the middle of a word.
    let is_prose = first_line(bytes).is_some_and(|line| {
        line.starts_with(char::is_lowercase) && bytes.len() > line.len() + "\r\n".len()
    });
    match first {
        _ if is_prose => None,
        "HTTP" => {
            rest.split(' ').next().filter(|code| is_status(code)).map(|code| format!("HTTP {code}"))
        }
        "gRPC" => description.split(':').next().map(str::to_owned),
        "reply" => Some(first.to_owned()),
        "DATA" | "HTTP2" => None,
        // A line of text can have a binary body.
        "data" | "text" => {
            first_line(bytes).and_then(|line| json_kind(line).or_else(|| command(line)))
        }
        _ if rest.starts_with('/') || http(bytes).is_some() => {
            let path = rest.split(['?', ' ']).next()?;
            let parts: Vec<&str> = path.split('/').take(1 + PATH_PARTS_MAX).collect();
            Some(masking::mask(&format!("{first} {}", parts.join("/"))))
        }
        _ => command(description),
    }
}

/// Returns the field `type` of an object.
fn json_kind(line: &str) -> Option<String> {
    if !line.starts_with('{') || line.len() > JSON_BYTES_MAX {
        return None;
    }
    let object: serde_json::Value = serde_json::from_str(line).ok()?;
    Some(masking::mask(object.get("type")?.as_str()?))
}

/// Returns the words of a line before its first value.
fn command(line: &str) -> Option<String> {
    let mut words = line.split(' ');
    let name = words.next()?;
    // HTTP sends the size of a chunk as a line with hexadecimal digits.
    let is_name = !line.chars().all(|c| matches!(c, 'a'..='f'))
        && name.len() >= 2
        && name.starts_with(|c: char| c.is_ascii_alphabetic())
        && name.chars().all(|c| c.is_ascii_alphabetic() || "_+-".contains(c));
    if !is_name {
        return None;
    }
    let arguments = words.map_while(|word| {
        let parts: Vec<&str> = word.split('.').take(SUBJECT_PARTS_MAX).collect();
        let masked = masking::mask(&parts.join("."));
        let is_word = !masked.is_empty() && !masked.contains([MASK, '{', '[', '"', '\\', '…']);
        is_word.then_some(masked)
    });
    let words: Vec<String> =
        [masking::mask(name)].into_iter().chain(arguments).take(WORDS_MAX).collect();
    Some(words.join(" "))
}
