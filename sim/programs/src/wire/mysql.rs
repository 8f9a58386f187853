//! Describes the messages of MySQL and MariaDB. See "Client/Server Protocol" in their manuals.

use super::framing::{Fields, Framer};
use super::sql::{self, Column, REMEMBERED_MAX, Rank, Statement, Summary};
use super::{Decoded, Lost, Meaning, Side, Wait, lossy, secrets};
use std::collections::{BTreeMap, VecDeque};

pub(super) const PORT: u16 = 3306;

// The capabilities of a connection. MariaDB has added those above 32 bits.
const WITH_DATABASE: u64 = 1 << 3;
const COMPRESSION: u64 = 1 << 5 | 1 << 26;
const TLS: u64 = 1 << 11;
const NO_EOF: u64 = 1 << 24;
const QUERY_ATTRIBUTES: u64 = 1 << 27;
const CACHED_COLUMNS: u64 = 1 << 36;

// The first bytes of answers.
const OK: u8 = 0;
const NULL: u8 = 0xfb;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// The status after a result that is not the last one of its command.
const MORE_RESULTS: u64 = 8;

/// A packet of this length is continued in the next one.
const PACKET_BYTES_MAX: usize = 0xff_ffff;

/// MariaDB's name for the statement that was prepared last.
const LAST_STATEMENT: u64 = 0xffff_ffff;

/// Marks an unsigned type in [`Column::kind`], as in the types of parameters.
const UNSIGNED: u32 = 0x8000;

const QUOTES: &[char] = &['\'', '"'];

/// Whether the bytes are the first message of a server: its version, or an error.
pub(super) fn is_greeting(bytes: &[u8]) -> bool {
    let is_packet =
        number(&mut Fields(bytes), 4).is_some_and(|length| length as usize + 4 == bytes.len());
    is_packet && matches!(bytes[4..], [10, b'1'..=b'9', ..] | [ERROR, _, 4, ..])
}

fn number(fields: &mut Fields<'_>, bytes: usize) -> Option<u64> {
    Some(fields.bytes(bytes)?.iter().rfold(0, |number, &byte| number << 8 | u64::from(byte)))
}

/// Reads a number whose first byte tells its length.
fn packed(fields: &mut Fields<'_>) -> Option<u64> {
    match fields.byte()? {
        0xfc => number(fields, 2),
        0xfd => number(fields, 3),
        0xfe => number(fields, 8),
        small => Some(small.into()),
    }
}

fn counted<'a>(fields: &mut Fields<'a>) -> Option<&'a [u8]> {
    packed(fields).map(|length| fields.up_to(length as usize))
}

#[derive(Clone, Default)]
struct Prepared {
    statement: Statement,
    parameters: u64,
    types: Vec<u32>,
    columns: Vec<Column>,
}

/// A command without a complete answer.
#[derive(Clone)]
enum Request {
    Login,
    Query {
        is_secret: bool,
    },
    Prepare(Statement),
    Execute {
        id: u64,
    },
    /// Any packet ends it, and it is not decoded.
    Other,
    /// The server sends events until the connection ends.
    Replicate,
}

/// The next packet of an answer.
#[derive(Clone, Copy, Default)]
enum Stage {
    #[default]
    First,
    /// The first `skipped` packets say nothing. Then come `columns` columns, and `after` more packets.
    Definitions {
        skipped: u64,
        columns: u64,
        after: u64,
    },
    Rows,
}

#[derive(Clone, Default)]
pub(super) struct MySql {
    framers: [Framer; 2],
    /// Whether the next packet of each side continues a long one.
    continues: [bool; 2],
    /// What the server offers, and later what both sides use. `None` before the greeting.
    capabilities: Option<u64>,
    has_login: bool,
    prepared: BTreeMap<u64, Prepared>,
    last_prepared: u64,
    requests: VecDeque<Request>,
    stage: Stage,
    columns: Vec<Column>,
    lost: Option<Lost>,
}

impl MySql {
    pub(super) fn wait(&self) -> Wait {
        match self.requests.front() {
            Some(Request::Replicate) => Wait::Stream,
            request => Wait::answer_if(request.is_some()),
        }
    }

    pub(super) fn decode(
        &mut self,
        side: Side,
        mut bytes: &[u8],
    ) -> (Option<Decoded>, Option<Lost>) {
        let mut summary = Summary::default();
        let length = |[a, b, c, _]: [u8; 4]| u32::from_le_bytes([a, b, c, 0]) as usize;
        while self.lost.is_none()
            && let Some(packet) = self.framers[side as usize].next(&mut bytes, length)
            && let Some((&header, payload)) = packet.split_first_chunk()
        {
            let is_long = length(header) == PACKET_BYTES_MAX;
            let (is_first, fields) = (header[3] == 0, Fields(payload));
            let understood = match side {
                _ if std::mem::replace(&mut self.continues[side as usize], is_long) => Some(()),
                Side::Client if !self.has_login => self.on_login(fields, &mut summary),
                Side::Client if is_first => self.on_command(fields, &mut summary),
                // It is a step of the authentication, or the content of a file.
                Side::Client => Some(()),
                Side::Server => self.on_answer(fields, is_long, &mut summary),
            };
            if understood.is_none() || self.prepared.len().max(self.requests.len()) > REMEMBERED_MAX
            {
                self.lost = Some(Lost::Unknown);
            }
        }
        if matches!(self.requests.front(), Some(Request::Login)) {
            summary.add(Rank::Filler, "authentication", "Authentication");
        }
        (summary.finish("MySQL"), self.lost)
    }

    fn has(&self, capability: u64) -> bool {
        self.capabilities.unwrap_or(0) & capability != 0
    }

    fn on_greeting(&mut self, mut fields: Fields<'_>, summary: &mut Summary) -> Option<()> {
        summary.add(
            Rank::Content,
            "greeting",
            &format!("Greeting from {}", lossy(fields.string())),
        );
        let (_, low, _) = (fields.bytes(13)?, number(&mut fields, 2)?, fields.bytes(3)?);
        let (high, _, added) = (number(&mut fields, 2)?, fields.bytes(7)?, number(&mut fields, 4)?);
        self.capabilities = Some(low | high << 16 | added << 32);
        Some(())
    }

    fn on_login(&mut self, mut fields: Fields<'_>, summary: &mut Summary) -> Option<()> {
        let (asked, _, added) =
            (number(&mut fields, 4)?, fields.bytes(24)?, number(&mut fields, 4)?);
        self.capabilities = Some(self.capabilities? & (asked | added << 32));
        self.has_login = true;
        if self.has(TLS) {
            self.lost = Some(Lost::Tls);
            summary.add(Rank::Content, "login", "Encryption starts");
            return Some(());
        }
        let (user, _password) = (lossy(fields.string()), counted(&mut fields));
        let database =
            self.has(WITH_DATABASE).then(|| format!(" database={}", lossy(fields.string())));
        summary.add(
            Rank::Content,
            "login",
            &format!("Login user={user}{}", database.unwrap_or_default()),
        );
        self.requests.push_back(Request::Login);
        Some(())
    }

    fn on_command(&mut self, mut fields: Fields<'_>, summary: &mut Summary) -> Option<()> {
        let mut named = |name: &str, request| {
            summary.add(Rank::Filler, &name.to_lowercase(), name);
            request
        };
        let request = match fields.byte()? {
            0x01 => {
                let request = named("Quit", None);
                summary.meaning = Some(Meaning::Goodbye);
                request
            }
            0x02 => named("Use a database", Some(Request::Query { is_secret: false })),
            0x03 => {
                if self.has(QUERY_ATTRIBUTES) {
                    let (count, _) = (packed(&mut fields)?, packed(&mut fields)?);
                    self.parameters(&mut fields, count, &mut Vec::new());
                }
                let statement = Statement::new(fields.0, QUOTES);
                let kind = format!("query {}", statement.verb());
                summary.add(Rank::Result, &kind, &format!("Query {}", statement.text));
                Some(Request::Query { is_secret: statement.is_secret })
            }
            0x0e => named("Ping", Some(Request::Query { is_secret: false })),
            0x11 => named("Login", Some(Request::Login)),
            0x12 | 0x1e => named("Replicate", Some(Request::Replicate)),
            0x16 => {
                let statement = Statement::new(fields.0, QUOTES);
                let kind = format!("prepare {}", statement.verb());
                summary.add(Rank::Filler, &kind, &format!("Prepare {}", statement.text));
                // MariaDB's client executes a statement before it knows the number of parameters.
                let parameters = fields.0.iter().map(|&byte| u64::from(byte == b'?')).sum();
                let early =
                    Prepared { statement: statement.clone(), parameters, ..Prepared::default() };
                self.prepared.insert(LAST_STATEMENT, early);
                Some(Request::Prepare(statement))
            }
            0x17 => Some(self.on_execute(fields, summary)?),
            0x18 => named("Long parameter", None),
            0x19 => {
                self.prepared.remove(&number(&mut fields, 4)?);
                named("Close", None)
            }
            0x1a | 0x1f => named("Reset", Some(Request::Query { is_secret: false })),
            // These commands have answers of several packets: fields, cursors and bulk operations.
            0x04 | 0x1c | 0xfa => return None,
            _ => named("Other command", Some(Request::Other)),
        };
        self.requests.extend(request);
        Some(())
    }

    fn on_execute(&mut self, mut fields: Fields<'_>, summary: &mut Summary) -> Option<Request> {
        let (id, flags, _) = (number(&mut fields, 4)?, fields.byte()?, fields.bytes(4)?);
        // The rows of a cursor come as the answers to other commands.
        if flags & 7 != 0 {
            return None;
        }
        let mut prepared = self.prepared.get(&id).cloned().unwrap_or_default();
        let has_count = self.has(QUERY_ATTRIBUTES) && (prepared.parameters > 0 || flags & 8 != 0);
        let count = if has_count { packed(&mut fields)? } else { prepared.parameters };
        let values = self.parameters(&mut fields, count, &mut prepared.types).unwrap_or_default();
        let kind = format!("query {}", prepared.statement.verb());
        summary.add(Rank::Result, &kind, &sql::execution(&prepared.statement, &values));
        self.prepared.entry(id).and_modify(|old| old.types = prepared.types);
        Some(Request::Execute { id })
    }

    /// Reads the values of parameters. A client sends their types only when they have changed.
    fn parameters(
        &self,
        fields: &mut Fields<'_>,
        count: u64,
        types: &mut Vec<u32>,
    ) -> Option<Vec<String>> {
        let nulls = fields.bytes(count.div_ceil(8) as usize).filter(|_| count > 0)?;
        if fields.byte()? == 1 {
            let mut next = || {
                let kind = number(fields, 2)? as u32;
                if self.has(QUERY_ATTRIBUTES) { counted(fields).map(|_| kind) } else { Some(kind) }
            };
            *types = (0..count).map_while(|_| next()).collect();
        }
        let values = types.iter().enumerate();
        Some(values.map_while(|(index, &kind)| binary_value(fields, kind, nulls, index)).collect())
    }

    fn on_answer(
        &mut self,
        mut fields: Fields<'_>,
        is_long: bool,
        summary: &mut Summary,
    ) -> Option<()> {
        let (whole, first) = (fields, fields.byte()?);
        let request = self.requests.front().cloned();
        let id = match request {
            Some(Request::Execute { id }) if id != LAST_STATEMENT => id,
            _ => self.last_prepared,
        };
        let is_secret = match &request {
            Some(Request::Query { is_secret }) => *is_secret,
            Some(Request::Prepare(statement)) => statement.is_secret,
            Some(Request::Execute { .. }) => {
                self.prepared.get(&id).is_none_or(|its| its.statement.is_secret)
            }
            _ => false,
        };
        let eofs = u64::from(!self.has(NO_EOF));
        match (request, self.stage, first) {
            (.., ERROR) => self.on_error(fields, is_secret, summary)?,
            _ if self.capabilities.is_none() => self.on_greeting(fields, summary)?,
            (Some(Request::Login), _, OK) => {
                summary.add(Rank::Result, "login", "Authenticated");
                self.end_answer(0);
                self.lost = self.has(COMPRESSION).then_some(Lost::Unknown);
            }
            (Some(Request::Login), ..) => {}
            (Some(Request::Replicate), ..) => {
                summary.add(Rank::Filler, "binlog event", "Binlog event");
            }
            (Some(Request::Other) | None, ..) => {
                summary.add(Rank::Filler, "ok", "OK");
                self.end_answer(0);
            }
            (Some(Request::Prepare(statement)), Stage::First, _) => {
                summary.add(Rank::Filler, "prepared", "Prepared");
                let id = number(&mut fields, 4)?;
                let (columns, parameters) = (number(&mut fields, 2)?, number(&mut fields, 2)?);
                self.prepared.insert(id, Prepared { statement, parameters, ..Prepared::default() });
                let (skipped, after) = (parameters + eofs.min(parameters), eofs.min(columns));
                (self.last_prepared, self.columns) = (id, Vec::new());
                self.expect_definitions(id, skipped, columns, after);
            }
            (_, Stage::First, OK) => {
                let (rows, new_id) = (packed(&mut fields)?, packed(&mut fields)?);
                let new_id =
                    if new_id == 0 { String::new() } else { format!(", new ID: {new_id}") };
                summary.add(Rank::Result, "ok", &format!("OK, changed rows: {rows}{new_id}"));
                self.end_answer(number(&mut fields, 2)?);
            }
            // The server asks for a file of the client.
            (_, Stage::First, NULL) => {}
            (_, Stage::First, _) => {
                fields = whole;
                let count = packed(&mut fields)?;
                let is_cached = self.has(CACHED_COLUMNS) && fields.byte() == Some(0);
                let cached = self.prepared.get(&id).filter(|_| is_cached);
                self.columns = cached.map(|prepared| prepared.columns.clone()).unwrap_or_default();
                self.expect_definitions(id, 0, if is_cached { 0 } else { count }, eofs);
            }
            (_, Stage::Definitions { skipped: skipped @ 1.., columns, after }, _) => {
                self.expect_definitions(id, skipped - 1, columns, after);
            }
            (_, Stage::Definitions { columns: columns @ 1.., after, .. }, _) => {
                self.columns.push(column(whole).filter(|_| self.columns.len() < REMEMBERED_MAX)?);
                self.expect_definitions(id, 0, columns - 1, after);
            }
            (_, Stage::Definitions { .. }, _) => self.expect_definitions(id, 0, 0, 0),
            (_, Stage::Rows, EOF) if !is_long => {
                // Both forms of the end have the status after their first fields.
                summary.add(Rank::Filler, "rows", "Rows: no more");
                let _ = if eofs == 1 {
                    number(&mut fields, 2)
                } else {
                    packed(&mut fields).and(packed(&mut fields))
                };
                self.end_answer(number(&mut fields, 2)?);
            }
            (request, Stage::Rows, _) => {
                let is_binary = matches!(request, Some(Request::Execute { .. }));
                summary.add_row(|| self.row(whole, is_binary, is_secret));
            }
        }
        Some(())
    }

    /// Goes on to the rows, or ends the answer, if no packets with definitions are left.
    fn expect_definitions(&mut self, id: u64, skipped: u64, columns: u64, after: u64) {
        self.stage = Stage::Definitions { skipped, columns, after };
        if skipped > 0 || columns > 0 || after > 0 {
            return;
        }
        self.stage = Stage::Rows;
        let request = self.requests.front();
        if matches!(request, Some(Request::Prepare(_) | Request::Execute { .. })) {
            self.prepared
                .entry(id)
                .and_modify(|prepared| prepared.columns.clone_from(&self.columns));
        }
        if matches!(request, Some(Request::Prepare(_))) {
            self.end_answer(0);
        }
    }

    fn end_answer(&mut self, status: u64) {
        self.stage = Stage::First;
        if status & MORE_RESULTS == 0 {
            self.requests.pop_front();
        }
    }

    fn on_error(
        &mut self,
        mut fields: Fields<'_>,
        is_secret: bool,
        summary: &mut Summary,
    ) -> Option<()> {
        let code = number(&mut fields, 2)?;
        // MariaDB reports the progress of a statement with this code.
        if code == 0xffff {
            return Some(());
        }
        // An error in the place of the greeting has no state. The server has rejected the connection.
        let state = if fields.0.starts_with(b"#") { &fields.bytes(6)?[1..] } else { b"08004" };
        let message = lossy(fields.0);
        let message =
            if is_secret { sql::before_quote(&message, QUOTES) } else { secrets::hide(&message) };
        summary.add_error(state, &format!("Error {code}: {message}"));
        self.end_answer(0);
        Some(())
    }

    fn row(&self, mut fields: Fields<'_>, is_binary: bool, is_secret: bool) -> Vec<String> {
        // A binary row starts with a zero, and with a bit for each `NULL` after two unused ones.
        let nulls =
            fields.up_to(if is_binary { 1 + (self.columns.len() + 2).div_ceil(8) } else { 0 });
        let values = self.columns.iter().enumerate().map_while(|(index, column)| {
            let value = if is_binary {
                binary_value(&mut fields, column.kind, nulls, 8 + 2 + index)?
            } else if fields.0.first() == Some(&NULL) {
                fields.byte().map(|_| "NULL".to_owned())?
            } else {
                sql::text_value(counted(&mut fields)?)
            };
            Some(column.show(&value, is_secret))
        });
        values.collect()
    }
}

fn column(mut fields: Fields<'_>) -> Option<Column> {
    // MariaDB may add a field before the last ones, which have a fixed length.
    let [kind, flags, ..] = *fields.0.last_chunk::<6>()?;
    let [_catalog, _database, _table, _real_table, name] = [(); 5].map(|()| counted(&mut fields));
    Some(Column::new(name?, u32::from(kind) | if flags & 32 == 0 { 0 } else { UNSIGNED }))
}

/// Reads a value of a prepared statement, unless its bit in `nulls` is set. The numbers of the types
/// are those of `enum_field_types`.
fn binary_value(fields: &mut Fields<'_>, kind: u32, nulls: &[u8], bit: usize) -> Option<String> {
    if nulls.get(bit / 8)? >> (bit % 8) & 1 == 1 {
        return Some("NULL".to_owned());
    }
    let bytes = match kind as u8 {
        1 => 1,
        2 | 13 => 2,
        3 | 9 => 4,
        8 => 8,
        4 => return fields.array().map(|float| f32::from_le_bytes(float).to_string()),
        5 => return fields.array().map(|float| f64::from_le_bytes(float).to_string()),
        6 => return Some("NULL".to_owned()),
        7 | 10 | 12 => {
            let mut date = Fields(counted(fields)?);
            let [year, month, day, hour, minute, second] =
                [2, 1, 1, 1, 1, 1].map(|bytes| number(&mut date, bytes).unwrap_or(0));
            return Some(format!(
                "{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}"
            ));
        }
        _ => return counted(fields).map(sql::text_value),
    };
    let (value, unused_bits) = (number(fields, bytes)?, 64 - 8 * bytes);
    let signed = (value << unused_bits) as i64 >> unused_bits;
    Some(if kind & UNSIGNED == 0 { signed.to_string() } else { value.to_string() })
}
