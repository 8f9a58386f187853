//! The key `mem_limit`: the memory of a host.

use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::Value;
use std::fmt;

/// From the smallest limit that Docker accepts, to 1 TiB.
const BYTES: std::ops::RangeInclusive<u64> = 6 << 20..=1 << 40;

/// A number of bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Memory(pub(crate) u64);

impl Memory {
    /// As in Compose, all units are powers of 1024.
    fn parse(text: &str) -> Option<Memory> {
        let text = text.to_ascii_lowercase();
        let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
        let shift = match unit {
            "" | "b" => 0,
            "k" | "kb" | "kib" => 10,
            "m" | "mb" | "mib" => 20,
            "g" | "gb" | "gib" => 30,
            _ => return None,
        };
        let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
        let digits = u128::from(format!("{whole}{fraction}").parse::<u64>().ok()?);
        let bytes = (digits << shift) / 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
        u64::try_from(bytes).ok().filter(|bytes| BYTES.contains(bytes)).map(Memory)
    }
}

impl fmt::Display for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            bytes if bytes.is_multiple_of(1 << 30) => write!(f, "{} GiB", bytes >> 30),
            bytes => write!(f, "{} MiB", bytes >> 20),
        }
    }
}

impl<'de> Deserialize<'de> for Memory {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Memory, D::Error> {
        let text = match Value::deserialize(deserializer)? {
            Value::String(text) => text,
            other => other.to_string(),
        };
        Memory::parse(&text).ok_or_else(|| {
            de::Error::custom(format!(
                "`{}` is not a size from 6 MiB to 1024 GiB: expected one like \"512m\" or \"2g\"",
                text.escape_debug()
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_the_units_of_compose() {
        let shown = |text| Memory::parse(text).map(|it| it.to_string());
        let sizes = ["512m", "1.5G", "2 GiB", "8388608"].map(|text| shown(text).unwrap());
        assert_eq!(sizes, ["512 MiB", "1536 MiB", "2 GiB", "8 MiB"]);
        for wrong in ["", "512", "-1g", "1t", "2000g", "1.2.3g", "99999999999999999999g", "1ä"] {
            assert_eq!(shown(wrong), None, "{wrong}");
        }
    }
}
