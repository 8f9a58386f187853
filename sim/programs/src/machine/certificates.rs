//! Notices certificates that are not valid at the simulated date.
//!
//! TLS 1.3 encrypts certificates and alerts, so a failed handshake does not show its reason. But some
//! program must open the certificate first.

use super::Machine;
use super::host::clock::SECOND_NS;
use super::tree::Entry;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use splitbrain::NodeId;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// A larger file, or one with more certificates, is a bundle of authorities. Some of those are
/// always too old or too new, and no handshake needs them.
const FILE_BYTES_MAX: u64 = 64 << 10;
const CHAIN_MAX: usize = 10;

/// Programs read all files of these folders. The last two have no regular files.
const SKIPPED_FOLDERS: [&str; 8] = [
    "/etc/ssl/certs",
    "/usr/lib/ssl/certs",
    "/usr/share/ca-certificates",
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/proc",
    "/sys",
];

/// Runtimes open thousands of such files.
const SKIPPED_EXTENSIONS: [&str; 9] =
    ["py", "pyc", "so", "js", "mjs", "class", "jar", "rb", "beam"];

/// Further certificates are not noticed.
const NOTICED_MAX: usize = 1_000;

// The tags of DER.
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// A certificate that a program has opened. Times are seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Certificate {
    pub(crate) host: NodeId,
    /// The absolute path, as the program sees it.
    pub(crate) path: PathBuf,
    pub(crate) not_before_s: i64,
    pub(crate) not_after_s: i64,
}

/// Each certificate, with the first time on its host at which it was opened but not valid.
#[derive(Clone, Default)]
pub(super) struct Certificates(BTreeMap<Certificate, Option<i64>>);

impl Certificate {
    /// Returns the time if the certificate is not valid then.
    fn rejects(&self, time_s: i64) -> Option<i64> {
        (!(self.not_before_s..=self.not_after_s).contains(&time_s)).then_some(time_s)
    }
}

impl Machine {
    /// Starts to look for certificates in the files that programs open for reading, in the formats
    /// PEM and DER. This does not change the run.
    pub(crate) fn watch_certificates(&mut self) {
        self.certificates.get_or_insert_default();
    }

    /// Returns the certificates that were not valid when a program opened them, or that are not
    /// valid now. Each comes with the time on its host at which it was not valid.
    pub(crate) fn invalid_certificates(&self) -> Vec<(Certificate, i64)> {
        let noticed = self.certificates.iter().flat_map(|certificates| &certificates.0);
        let invalid = noticed.filter_map(|(certificate, &opened_s)| {
            let clock = &self.hosts[certificate.host.index()].clock;
            let now_s = clock.faulty.wall(self.now).as_nanos() as i64 / SECOND_NS;
            Some((certificate.clone(), opened_s.or(certificate.rejects(now_s))?))
        });
        invalid.collect()
    }

    /// Call this when a program opens a file for reading, under the name `seen`.
    pub(super) fn notice_certificates(&mut self, id: NodeId, seen: &Path, entry: &Entry) {
        let is_code = |extension| SKIPPED_EXTENSIONS.iter().any(|skipped| extension == *skipped);
        if self.certificates.as_ref().is_none_or(|noticed| noticed.0.len() >= NOTICED_MAX)
            || entry.status.bytes > FILE_BYTES_MAX
            || seen.extension().is_some_and(is_code)
            || SKIPPED_FOLDERS.iter().any(|skipped| seen.starts_with(skipped))
        {
            return;
        }
        let (content, host) = (fs::read(&entry.real).unwrap_or_default(), &self.hosts[id.index()]);
        for (not_before_s, not_after_s) in validities(&content) {
            let path = entry.seen.clone();
            let certificate = Certificate { host: id, path, not_before_s, not_after_s };
            let rejected_s = certificate.rejects(host.clock.shown_ns(true) / SECOND_NS);
            let first = self.certificates.get_or_insert_default().0.entry(certificate).or_default();
            *first = first.or(rejected_s);
        }
    }
}

/// Returns the first and the last second of each certificate in a file.
pub(super) fn validities(content: &[u8]) -> Vec<(i64, i64)> {
    let Ok(text) = str::from_utf8(content) else { return validity(content).into_iter().collect() };
    let blocks = text.split("-----BEGIN CERTIFICATE-----").skip(1).filter_map(|block| {
        let digits: String = block.split_once("-----END")?.0.split_ascii_whitespace().collect();
        validity(&STANDARD.decode(digits).ok()?)
    });
    let chain: Vec<_> = blocks.collect();
    if chain.len() > CHAIN_MAX { Vec::new() } else { chain }
}

/// Reads a certificate in DER (RFC 5280, 4.1).
fn validity(mut bytes: &[u8]) -> Option<(i64, i64)> {
    let sequence = |bytes: &mut _| {
        element(bytes).filter(|(tag, _)| *tag == SEQUENCE).map(|(_, content)| content)
    };
    let mut fields = sequence(&mut sequence(&mut bytes)?)?;
    // The optional version comes before the serial number, the algorithm and the issuer.
    for _ in 0..3 + u8::from(fields.first() == Some(&VERSION)) {
        element(&mut fields)?;
    }
    let mut times = sequence(&mut fields)?;
    Some((time_s(&mut times)?, time_s(&mut times)?))
}

/// Returns the tag and the content of the next element.
fn element<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&tag, &first) = (bytes.split_off_first()?, bytes.split_off_first()?);
    let length = match first {
        ..=0x7f => first.into(),
        0x81..=0x83 => {
            let digits = bytes.split_off(..usize::from(first - 0x80))?;
            digits.iter().fold(0, |length, &digit| length << 8 | usize::from(digit))
        }
        _ => return None,
    };
    Some((tag, bytes.split_off(..length)?))
}

fn time_s(bytes: &mut &[u8]) -> Option<i64> {
    let (tag, text) = element(bytes)?;
    let digits = text.strip_suffix(b"Z").filter(|digits| digits.iter().all(u8::is_ascii_digit))?;
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    let numbers: Vec<i64> =
        pairs.iter().map(|[tens, ones]| i64::from((tens - b'0') * 10 + (ones - b'0'))).collect();
    let (year, rest) = match (tag, &numbers[..]) {
        (UTC_TIME, [year, rest @ ..]) => (year + if *year < 50 { 2000 } else { 1900 }, rest),
        (GENERALIZED_TIME, [century, year, rest @ ..]) => (century * 100 + year, rest),
        _ => return None,
    };
    let &[month @ 1..=12, day, hour, minute, second] = rest else { return None };
    // With years that start in March, a leap day is the last day of its year.
    let (year, month) = if month < 3 { (year - 1, month + 9) } else { (year, month - 3) };
    let days =
        year * 365 + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 719_469;
    Some(((days * 24 + hour) * 60 + minute) * 60 + second)
}
