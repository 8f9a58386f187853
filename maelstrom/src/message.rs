//! Messages of Maelstrom's protocol: one JSON object per line.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::fmt::Write as _;

/// A participant in the network, by its number. A client gets a new number after an operation with
/// unknown outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Place {
    Node(usize),
    Client(usize),
    Service(usize),
}

/// A message between a node, a client or a service.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Message {
    /// The number of the message, only in messages to nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<u64>,
    pub(crate) src: String,
    pub(crate) dest: String,
    pub(crate) body: Value,
}

impl Message {
    /// Reads a line that a node has printed.
    pub(crate) fn parse(line: &[u8]) -> Result<Message, String> {
        serde_json::from_slice(line).map_err(|error| {
            let text = error.to_string();
            let reason = text.split(" at line ").next().unwrap_or_default();
            format!("expected a message as {{\"src\", \"dest\", \"body\"}}: {reason}")
        })
    }

    pub(crate) fn line(&self) -> String {
        // A `Value` can always be written.
        let mut line = serde_json::to_string(self).unwrap_or_default();
        line.push('\n');
        line
    }

    /// The type in the body.
    pub(crate) fn kind(&self) -> &str {
        self.body["type"].as_str().unwrap_or_default()
    }

    /// The body as text: the type, then the other fields. Lists come last, because long texts are
    /// cut.
    pub(crate) fn words(&self) -> String {
        let mut words = self.kind().escape_debug().to_string();
        let Value::Object(fields) = &self.body else { return self.body.to_string() };
        let is_long = |value: &Value| value.is_array() || value.is_object();
        for is_last in [false, true] {
            for (name, value) in fields.iter().filter(|(_, value)| is_long(value) == is_last) {
                if name != "type" || !value.is_string() {
                    let _ = write!(words, " {}={value}", name.escape_debug());
                }
            }
        }
        words
    }
}

/// Whether an error code says that the operation did not happen.
pub(crate) fn is_definite(code: i64) -> bool {
    matches!(code, 1 | 10 | 11 | 12 | 14 | 20 | 21 | 22 | 30)
}

/// The body of an error answer.
pub(crate) fn error(code: i64, text: &str) -> Value {
    serde_json::json!({ "type": "error", "code": code, "text": text })
}

/// Shortens a line for a report, and escapes control characters.
pub(crate) fn shortened(text: &[u8]) -> String {
    // Java and Ruby indent traces of exceptions with tabs.
    let text = String::from_utf8_lossy(&text[..text.len().min(400)]).replace('\t', "    ");
    let mut short: String = text.chars().take(160).flat_map(char::escape_debug).collect();
    short = short.replace("\\\"", "\"").replace("\\'", "'");
    if text.chars().count() > 160 {
        short.push_str("..");
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_message_begins_with_its_type() {
        let body = serde_json::json!({ "entries": [[1, 2]], "type": "append", "term": 3 });
        let message = Message { id: None, src: "n1".to_owned(), dest: "n2".to_owned(), body };
        assert_eq!(message.words(), "append term=3 entries=[[1,2]]");
    }
}
