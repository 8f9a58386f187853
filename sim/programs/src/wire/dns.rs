//! Describes queries and answers of DNS.

use super::framing::Framer;
use super::{Decoded, Kind, Meaning};
use domain::base::iana::{Class, Opcode, Rcode};
use domain::base::{Message, ParsedName, Question};
use domain::rdata::AllRecordData;

/// More records do not fit into a description.
const RECORDS_MAX: usize = 50;

/// A message about one name.
pub(crate) struct Lookup<'a> {
    pub(crate) message: &'a Message<[u8]>,
    pub(crate) question: Question<ParsedName<&'a [u8]>>,
}

impl Lookup<'_> {
    /// Returns `None` unless all of the bytes are a query or its answer, so that other protocols do
    /// not pass for DNS.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Lookup<'_>> {
        let message = Message::from_slice(bytes).ok()?;
        let question = message.sole_question().ok()?;
        let mut rest = message.additional().ok()?;
        let is_lookup = message.header().opcode() == Opcode::QUERY
            && question.qclass() == Class::IN
            && rest.all(|record| record.is_ok())
            && rest.pos() == bytes.len();
        is_lookup.then_some(Lookup { message, question })
    }

    /// The name in lower case, without a final dot.
    pub(crate) fn name(&self) -> String {
        self.question.qname().to_string().to_ascii_lowercase()
    }

    /// Whether the message says that the server cannot tell.
    pub(crate) fn has_failed(&self) -> bool {
        let header = self.message.header();
        header.qr() && ![Rcode::NOERROR, Rcode::NXDOMAIN].contains(&header.rcode())
    }

    fn records(&self) -> Option<String> {
        let records = self.message.answer().ok()?.into_records::<AllRecordData<_, _>>();
        let show = |data: &AllRecordData<&[u8], ParsedName<&[u8]>>| match data {
            AllRecordData::A(address) => address.to_string(),
            AllRecordData::Aaaa(address) => address.to_string(),
            AllRecordData::Cname(name) => name.to_string(),
            AllRecordData::Ptr(name) => name.to_string(),
            AllRecordData::Srv(service) => format!("{}:{}", service.target(), service.port()),
            _ => "a record".to_owned(),
        };
        let records = records.map_while(Result::ok).take(RECORDS_MAX);
        let shown: Vec<String> = records.map(|record| show(record.data())).collect();
        (!shown.is_empty()).then(|| shown.join(", "))
    }
}

pub(super) fn decode(bytes: &[u8]) -> Option<Decoded> {
    let lookup = Lookup::parse(bytes)?;
    let (header, name, kind) = (lookup.message.header(), lookup.name(), lookup.question.qtype());
    if !header.qr() {
        let named = Kind::Named(format!("DNS query {kind}"));
        return Some(Decoded::new(&format!("DNS {kind} {name}?"), named, None));
    }
    let result = match header.rcode() {
        _ if header.tc() => "too long for UDP".to_owned(),
        Rcode::NOERROR => lookup.records().unwrap_or_else(|| "no records".to_owned()),
        error => error.to_string(),
    };
    let text = format!("DNS {kind} {name}: {result}");
    let meaning = lookup.has_failed().then_some(Meaning::LookupFailed(name));
    Some(Decoded::new(&text, Kind::Named(format!("DNS answer {}", header.rcode())), meaning))
}

/// Returns the next message of a TCP stream, without its length.
pub(crate) fn next_message(framer: &mut Framer, input: &mut &[u8]) -> Option<Vec<u8>> {
    Some(framer.next(input, |length| u16::from_be_bytes(length).into())?.split_off(2))
}

/// Describes the first message that ends in these bytes of a TCP stream.
pub(super) fn decode_stream(framer: &mut Framer, mut bytes: &[u8]) -> Option<Decoded> {
    let messages = std::iter::from_fn(|| next_message(framer, &mut bytes));
    messages.fold(None, |first, message| first.or_else(|| decode(&message)))
}
