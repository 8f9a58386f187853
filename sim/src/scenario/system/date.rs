//! The key `date`: the wall time at the start of a run.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::time::{Duration, UNIX_EPOCH};

/// 1971 to 2200. Clocks can jump back by a year, and nanoseconds in an `i64` end in 2262.
const SECONDS: std::ops::Range<u64> = 31_536_000..7_289_654_400;

/// Seconds since 1970 in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Date(pub(crate) u64);

impl Date {
    /// 2026-01-01T00:00:00Z.
    pub(crate) const DEFAULT: Date = Date(1_767_225_600);
}

impl Serialize for Date {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let time = UNIX_EPOCH + Duration::from_secs(self.0);
        serializer.collect_str(&humantime::format_rfc3339_seconds(time))
    }
}

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Date, D::Error> {
        // TOML has dates without quotes, too.
        let text = match toml::Value::deserialize(deserializer)? {
            toml::Value::String(text) => text,
            other => other.to_string(),
        };
        let time = if text.len() == "2027-03-01".len() { "T00:00:00Z" } else { "" };
        let parsed = humantime::parse_rfc3339_weak(&format!("{text}{time}")).ok();
        let seconds = parsed.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let seconds = seconds.map(|since| since.as_secs()).filter(|it| SECONDS.contains(it));
        seconds.map(Date).ok_or_else(|| {
            de::Error::custom(format!(
                "`{text}` is not a date from 1971 to 2200 in UTC: expected one like \"2027-03-01\" \
                 or \"2027-03-01T12:00:00Z\""
            ))
        })
    }
}
