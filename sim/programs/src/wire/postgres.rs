//! Describes the messages of PostgreSQL. See "Frontend/Backend Protocol" in its manual.

use super::framing::{Fields, Framer};
use super::sql::{self, Column, REMEMBERED_MAX, Rank, Statement, Summary};
use super::{Decoded, Lost, Meaning, Side, Wait, lossy, secrets};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write as _;

// The codes of first messages that stand in the place of a version.
const CANCEL: u32 = 80_877_102;
const ASK_FOR_TLS: u32 = 80_877_103;
const ASK_FOR_GSS: u32 = 80_877_104;

const QUOTES: &[char] = &['\'', '$'];

/// Whether the bytes are the first message of a client.
pub(super) fn is_startup(bytes: &[u8]) -> bool {
    let mut fields = Fields(bytes);
    int(&mut fields).is_some_and(|length| length as usize == bytes.len())
        && match int(&mut fields) {
            Some(CANCEL..=ASK_FOR_GSS) => true,
            Some(version) => version >> 16 == 3 && bytes.windows(5).any(|word| word == b"user\0"),
            None => false,
        }
}

fn int(fields: &mut Fields<'_>) -> Option<u32> {
    fields.array().map(u32::from_be_bytes)
}

fn short(fields: &mut Fields<'_>) -> Option<u16> {
    fields.array().map(u16::from_be_bytes)
}

/// Reads a number, and then that many items. It stops at the end of a message that was cut.
fn list<'a, T>(
    fields: &mut Fields<'a>,
    mut item: impl FnMut(&mut Fields<'a>) -> Option<T>,
) -> Vec<T> {
    (0..short(fields).unwrap_or(0)).map_while(|_| item(fields)).collect()
}

/// Reads a list of values, in which `None` is `NULL`.
fn values<'a>(fields: &mut Fields<'a>) -> Vec<Option<&'a [u8]>> {
    list(fields, |fields| int(fields).map(|n| (n != u32::MAX).then(|| fields.up_to(n as usize))))
}

/// One format applies to all values, and none means text.
fn is_binary(formats: &[u16], index: usize) -> bool {
    formats.get(if formats.len() == 1 { 0 } else { index }) == Some(&1)
}

#[derive(Clone, Default)]
struct Prepared {
    statement: Statement,
    types: Vec<u32>,
    columns: Vec<Column>,
}

/// A message of the client whose answer changes how later ones are read.
#[derive(Clone)]
enum Request {
    Describe {
        name: Vec<u8>,
    },
    Bind {
        name: Vec<u8>,
        formats: Vec<u16>,
    },
    /// It is answered when the server is ready for the next query.
    Sync,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Startup,
    /// The server answers with a single byte.
    AskedForEncryption,
    Queries,
    Replication,
}

#[derive(Clone, Default)]
pub(super) struct Postgres {
    framers: [Framer; 2],
    phase: Phase,
    prepared: BTreeMap<Vec<u8>, Prepared>,
    requests: VecDeque<Request>,
    /// The columns of the rows that follow, and their formats.
    columns: Vec<Column>,
    formats: Vec<u16>,
    /// Whether a statement without a complete answer names a password.
    is_secret: bool,
}

impl Postgres {
    pub(super) fn wait(&self) -> Wait {
        match self.phase {
            Phase::Replication => Wait::Stream,
            _ => Wait::answer_if(!self.requests.is_empty()),
        }
    }

    pub(super) fn decode(
        &mut self,
        side: Side,
        mut bytes: &[u8],
    ) -> (Option<Decoded>, Option<Lost>) {
        let (mut summary, mut lost) = (Summary::default(), None);
        let body_bytes = |length: [u8; 4]| (u32::from_be_bytes(length) as usize).saturating_sub(4);
        while !bytes.is_empty() && lost.is_none() {
            let framer = &mut self.framers[side as usize];
            match (side, self.phase, bytes) {
                (Side::Server, Phase::AskedForEncryption, [answer @ (b'N' | b'S' | b'G')]) => {
                    let text = if *answer == b'N' { "No encryption" } else { "Encryption starts" };
                    summary.add(Rank::Content, "startup", text);
                    lost = (*answer != b'N').then_some(if *answer == b'S' {
                        Lost::Tls
                    } else {
                        Lost::Unknown
                    });
                    (self.phase, bytes) = (Phase::Startup, &[]);
                }
                (Side::Client, Phase::Startup, _) => {
                    let Some(message) = framer.next(&mut bytes, body_bytes) else { break };
                    self.on_startup(Fields(&message[4..]), &mut summary);
                }
                _ => {
                    let length = |[_, length @ ..]: [u8; 5]| body_bytes(length);
                    let Some(message) = framer.next(&mut bytes, length) else { break };
                    let (tag, fields) = (message[0], Fields(&message[5..]));
                    match side {
                        Side::Client => self.on_request(tag, fields, &mut summary),
                        Side::Server => self.on_answer(tag, fields, &mut summary),
                    }
                    let is_too_much = self.prepared.len().max(self.requests.len()) > REMEMBERED_MAX;
                    lost = (is_too_much || !tag.is_ascii_alphanumeric()).then_some(Lost::Unknown);
                }
            }
        }
        (summary.finish("PostgreSQL"), lost)
    }

    fn on_startup(&mut self, mut fields: Fields<'_>, summary: &mut Summary) {
        match int(&mut fields) {
            Some(CANCEL) => {
                summary.meaning = Some(Meaning::Goodbye);
                summary.add(Rank::Content, "cancel", "Cancel the query");
            }
            Some(ASK_FOR_TLS | ASK_FOR_GSS) => {
                self.phase = Phase::AskedForEncryption;
                summary.add(Rank::Content, "startup", "Startup with encryption?");
            }
            _ => {
                self.phase = Phase::Queries;
                let mut text = "Startup".to_owned();
                while let name @ [_, ..] = fields.string() {
                    let value = lossy(fields.string());
                    if matches!(name, b"user" | b"database" | b"replication") {
                        let _ = write!(text, " {}={value}", lossy(name));
                    }
                }
                summary.add(Rank::Content, "startup", &text);
            }
        }
    }

    fn on_request(&mut self, tag: u8, mut fields: Fields<'_>, summary: &mut Summary) {
        match tag {
            b'Q' => {
                let statement = Statement::new(fields.string(), QUOTES);
                let kind = format!("query {}", statement.verb());
                summary.add(Rank::Result, &kind, &format!("Query {}", statement.text));
                self.is_secret |= statement.is_secret;
                self.requests.push_back(Request::Sync);
            }
            b'P' => {
                let (name, statement) = (fields.string(), Statement::new(fields.string(), QUOTES));
                // An execution in the same write shows the statement itself.
                let kind = format!("prepare {}", statement.verb());
                summary.add(Rank::Filler, &kind, &format!("Prepare {}", statement.text));
                self.is_secret |= statement.is_secret;
                let prepared =
                    Prepared { statement, types: list(&mut fields, int), columns: Vec::new() };
                self.prepared.insert(name.to_vec(), prepared);
            }
            b'B' => self.on_bind(fields, summary),
            b'D' => {
                if fields.byte() == Some(b'S') {
                    self.requests.push_back(Request::Describe { name: fields.string().to_vec() });
                }
                summary.add(Rank::Filler, "describe", "Describe");
            }
            b'C' => {
                if fields.byte() == Some(b'S') {
                    self.prepared.remove(fields.string());
                }
                summary.add(Rank::Filler, "close", "Close");
            }
            b'S' => {
                self.requests.push_back(Request::Sync);
                summary.add(Rank::Filler, "sync", "Sync");
            }
            b'X' => {
                summary.meaning = Some(Meaning::Goodbye);
                summary.add(Rank::Content, "terminate", "Terminate");
            }
            b'p' => summary.add(Rank::Content, "authentication", "Authentication"),
            b'E' | b'H' => summary.add(Rank::Filler, "continue", "Continue"),
            _ => self.on_copy(tag, fields, summary),
        }
    }

    fn on_bind(&mut self, mut fields: Fields<'_>, summary: &mut Summary) {
        let (_portal, name) = (fields.string(), fields.string());
        // A statement of `PREPARE` in SQL has only its name here, and could be about a password.
        let statement = Statement { text: lossy(name), is_secret: true };
        let unknown = Prepared { statement, ..Prepared::default() };
        let Prepared { statement, types, .. } = self.prepared.get(name).unwrap_or(&unknown);
        let formats = list(&mut fields, short);
        let parameters = values(&mut fields).into_iter().enumerate().map(|(index, value)| {
            show(value, is_binary(&formats, index).then(|| types.get(index).copied().unwrap_or(0)))
        });
        let text = sql::execution(statement, &parameters.collect::<Vec<_>>());
        summary.add(Rank::Result, &format!("query {}", statement.verb()), &text);
        self.is_secret |= statement.is_secret;
        self.requests
            .push_back(Request::Bind { name: name.to_vec(), formats: list(&mut fields, short) });
    }

    fn on_answer(&mut self, tag: u8, mut fields: Fields<'_>, summary: &mut Summary) {
        match tag {
            b'R' if int(&mut fields) == Some(0) => {
                summary.add(Rank::Result, "startup", "Authenticated");
            }
            b'R' => summary.add(Rank::Filler, "authentication", "Authentication"),
            b't' => {
                if let Some(Request::Describe { name }) = self.requests.front()
                    && let Some(prepared) = self.prepared.get_mut(name)
                {
                    prepared.types = list(&mut fields, int);
                }
            }
            b'T' | b'n' => {
                self.on_columns(fields);
                summary.add(Rank::Filler, "ready", "Described");
            }
            b'2' => {
                if let Some(Request::Bind { name, formats }) =
                    self.requests.pop_front_if(|request| matches!(request, Request::Bind { .. }))
                {
                    let columns = self.prepared.get(&name).map(|prepared| prepared.columns.clone());
                    (self.columns, self.formats) = (columns.unwrap_or_default(), formats);
                }
                summary.add(Rank::Filler, "ready", "Ready");
            }
            b'D' => summary.add_row(|| self.row(fields)),
            b'C' => {
                let tag = lossy(fields.string());
                let verb = Statement { text: tag.clone(), is_secret: false }.verb();
                summary.add(Rank::Result, &format!("done {verb}"), &format!("Done {tag}"));
            }
            b'E' | b'N' => self.on_error(tag == b'E', fields, summary),
            b'A' => {
                int(&mut fields);
                let (channel, payload) = (lossy(fields.string()), sql::text_value(fields.string()));
                summary.add(
                    Rank::Content,
                    "notification",
                    &format!("Notification {channel}: {payload}"),
                );
            }
            b'Z' => {
                while self.requests.pop_front().is_some_and(|old| !matches!(old, Request::Sync)) {}
                self.is_secret &= !self.requests.is_empty();
                self.phase = Phase::Queries;
                summary.add(Rank::Filler, "ready", "Ready");
            }
            b'W' => {
                self.phase = Phase::Replication;
                summary.add(Rank::Content, "replication starts", "Replication starts");
            }
            b'1' | b'3' | b'I' | b'K' | b'S' | b's' | b'v' => {
                summary.add(Rank::Filler, "ready", "Ready");
            }
            _ => self.on_copy(tag, fields, summary),
        }
    }

    fn on_columns(&mut self, mut fields: Fields<'_>) {
        let (columns, formats) = list(&mut fields, |fields| {
            // The table and the number of the column come before its type, and its size after it.
            let (name, _, kind, _) =
                (fields.string(), fields.bytes(6)?, int(fields)?, fields.bytes(6)?);
            Some((Column::new(name, kind), short(fields)?))
        })
        .into_iter()
        .unzip();
        let describes = |request: &mut Request| matches!(request, Request::Describe { .. });
        if let Some(Request::Describe { name }) = self.requests.pop_front_if(describes) {
            self.prepared.entry(name).and_modify(|prepared| prepared.columns = columns);
        } else {
            (self.columns, self.formats) = (columns, formats);
        }
    }

    fn row(&self, mut fields: Fields<'_>) -> Vec<String> {
        // Without its name, a column could be a password.
        let named = self.columns.iter().zip(values(&mut fields)).enumerate();
        let shown = named.map(|(index, (column, value))| {
            let value = show(value, is_binary(&self.formats, index).then_some(column.kind));
            column.show(&value, self.is_secret)
        });
        shown.collect()
    }

    fn on_error(&mut self, is_error: bool, mut fields: Fields<'_>, summary: &mut Summary) {
        let mut parts = BTreeMap::new();
        while let Some(code @ 1..) = fields.byte() {
            parts.insert(code, fields.string());
        }
        let part = |code| parts.get(&code).copied().unwrap_or_default();
        let mut message = lossy(part(b'M'));
        // The detail of a failed constraint lists a whole row, without the names of its columns.
        if self.is_secret {
            message = sql::before_quote(&message, &['"', '\'']);
        } else if part(b'D').starts_with(b"Key (") && !secrets::is_mentioned(&lossy(part(b'D'))) {
            message = format!("{message}. {}", lossy(part(b'D')));
        }
        let message = secrets::hide(&message);
        if !is_error {
            return summary.add(Rank::Content, "notice", &format!("Notice {message}"));
        }
        summary.add_error(part(b'C'), &format!("Error {}: {message}", lossy(part(b'C'))));
        if matches!(part(b'V'), b"FATAL" | b"PANIC") {
            self.requests.clear();
        }
    }

    /// The messages that both sides send during `COPY` and replication.
    fn on_copy(&self, tag: u8, mut fields: Fields<'_>, summary: &mut Summary) {
        let name = match (tag, self.phase, fields.byte()) {
            (b'd', Phase::Replication, Some(b'w')) => "WAL data",
            (b'd', Phase::Replication, Some(b'k')) => "WAL keepalive",
            (b'd', Phase::Replication, Some(b'r')) => "WAL status",
            (b'd', Phase::Replication, _) => "WAL feedback",
            (b'd', ..) => "Copy data",
            (b'G' | b'H', ..) => "Copy starts",
            (b'c' | b'f', ..) => "Copy ends",
            _ => "Other message",
        };
        let text = match fields.array().map(u64::from_be_bytes) {
            Some(position) if matches!(name, "WAL data" | "WAL keepalive" | "WAL status") => {
                format!("{name} at {:X}/{:X}", position >> 32, position as u32)
            }
            _ => name.to_owned(),
        };
        let kind =
            if self.phase == Phase::Replication { name.to_owned() } else { name.to_lowercase() };
        summary.add(Rank::Filler, &kind, &text);
    }
}

/// Shows a value. `binary_type` is the OID of its type (`pg_type.dat`), or `None` for text.
fn show(value: Option<&[u8]>, binary_type: Option<u32>) -> String {
    let Some(bytes) = value else { return "NULL".to_owned() };
    let mut fields = Fields(bytes);
    let shown = match (binary_type, bytes.len()) {
        (Some(16), 1) => Some((bytes != [0]).to_string()),
        (Some(21), 2) => fields.array().map(|n| i16::from_be_bytes(n).to_string()),
        (Some(23 | 26), 4) => fields.array().map(|n| i32::from_be_bytes(n).to_string()),
        (Some(20), 8) => fields.array().map(|n| i64::from_be_bytes(n).to_string()),
        (Some(700), 4) => fields.array().map(|n| f32::from_be_bytes(n).to_string()),
        (Some(701), 8) => fields.array().map(|n| f64::from_be_bytes(n).to_string()),
        (Some(1700), _) => decimal(fields),
        (Some(2950), 16) => fields.array().map(|uuid| {
            let hex = format!("{:032x}", u128::from_be_bytes(uuid));
            [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
        }),
        // `jsonb` starts with the number of its version.
        (Some(3802), 1..) => Some(sql::text_value(&bytes[1..])),
        _ => None,
    };
    shown.unwrap_or_else(|| sql::text_value(bytes))
}

/// Shows a `numeric`, whose digits have the base 10,000. `None` if it is not an ordinary number.
fn decimal(mut fields: Fields<'_>) -> Option<String> {
    let [_, weight, sign, scale] = [(); 4].map(|()| short(&mut fields));
    let (weight, scale) = (weight? as i16, usize::from(scale?));
    if weight.unsigned_abs() > 20 || scale > 40 || ![0, 0x4000].contains(&sign?) {
        return None;
    }
    let digits = fields.0.as_chunks::<2>().0;
    let group = |power: i16| {
        let digit = usize::try_from(weight - power).ok().and_then(|index| digits.get(index));
        format!("{:04}", digit.map_or(0, |&digit| u16::from_be_bytes(digit)))
    };
    let whole: String = (0..=weight).rev().map(group).collect();
    let fraction: String = (-10..0).rev().map(group).collect();
    let whole =
        Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
    let (minus, point) = (if sign? == 0 { "" } else { "-" }, if scale == 0 { "" } else { "." });
    Some(format!("{minus}{whole}{point}{}", &fraction[..scale]))
}
