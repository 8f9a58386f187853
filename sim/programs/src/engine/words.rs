//! Describes what the machine has seen, for messages to the user.

use crate::machine::{
    Certificate, DEFAULT_DISK_BYTES, Exhaustion, Trouble, TroubleKind, printable,
};
use std::time::{Duration, UNIX_EPOCH};

const DAY_S: i64 = 86_400;

/// Says why a host could not reach `peer`.
pub(super) fn trouble(Trouble { port, kind, .. }: &Trouble, peer: &str) -> String {
    let text = match kind {
        TroubleKind::Refused => format!("{peer} has refused the connection to port {port}"),
        TroubleKind::NeverConnected => {
            format!("{peer} has not accepted the connection to port {port}")
        }
        TroubleKind::Reset => format!("{peer} has reset the connection"),
        TroubleKind::ClosedByPeer => format!("{peer} has closed the connection"),
        TroubleKind::Unanswered => format!("{peer} has not answered"),
        TroubleKind::HttpStatus(status) => format!("{peer} has answered with status {status}"),
        TroubleKind::GrpcStatus(status) => {
            format!("{peer} has answered with the gRPC status {status}")
        }
        TroubleKind::SqlState(state) => format!("{peer} has answered with SQLSTATE {state}"),
        TroubleKind::LookupFailed(name) => format!("the lookup of {name} has failed"),
    };
    text.chars().flat_map(printable).collect()
}

/// Returns a day as `2026-01-01`.
fn day(time_s: i64) -> String {
    // The last second of the year 9999.
    let time = UNIX_EPOCH + Duration::from_secs(time_s.clamp(0, 253_402_300_799) as u64);
    humantime::format_rfc3339_seconds(time).to_string()[..10].to_owned()
}

/// Says that a certificate was not valid at this time, and names a date at which it is.
pub(super) fn invalid_certificate(certificate: &Certificate, time_s: i64) -> String {
    let Certificate { path, not_before_s, not_after_s, .. } = certificate;
    let problem = if time_s < *not_before_s { "is not yet valid" } else { "has expired" };
    let text = format!(
        "the certificate {} {problem} on {}, the date of the run: it is valid from {} to {}, so set `date = \"{}\"`",
        path.display(),
        day(time_s),
        day(*not_before_s),
        day(*not_after_s),
        day(not_before_s + DAY_S),
    );
    text.chars().flat_map(printable).collect()
}

/// Describes why a host has no more space.
pub(super) fn exhaustion(exhaustion: Exhaustion, host: &str) -> String {
    match exhaustion {
        Exhaustion::DefaultSize => format!(
            "{host} has filled its disk of {} MiB: set `size_mib` in the table [disk] for a larger \
             disk, or to test a full one",
            DEFAULT_DISK_BYTES >> 20
        ),
        Exhaustion::RealFolder => {
            "the real folder with the files of the hosts is full, which is no \
            fault of the programs: free space in /dev/shm, use fewer `--jobs`, or set \
            SPLITBRAIN_TMPDIR to a folder with more space"
                .to_owned()
        }
    }
}
