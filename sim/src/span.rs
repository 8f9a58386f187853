//! Durations in scenario and replay files, for example `"150ms"` or `"30s"`.

use serde::{Deserialize, Deserializer, Serialize, de};
use std::fmt;
use std::time::Duration;

/// A duration in a scenario or replay file, written as `"5ms"`, `"1s 500ms"` or `"2min"`. The
/// maximum is one hour, because a longer duration in a simulation is probably a typing error.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "String")]
pub struct Span(pub Duration);

const MAX: Duration = Duration::from_hours(1);

impl Span {
    /// A duration of `ms` milliseconds.
    pub const fn from_millis(ms: u64) -> Span {
        Span(Duration::from_millis(ms))
    }

    /// A duration of `s` seconds.
    pub const fn from_secs(s: u64) -> Span {
        Span(Duration::from_secs(s))
    }

    /// For people: whole milliseconds, or whole microseconds if it is shorter than one.
    #[cfg(feature = "scenarios")]
    pub(crate) fn rounded(self) -> Span {
        let unit_ns = if self < Span::from_millis(1) { 1_000 } else { 1_000_000 };
        let ns = (self.0.as_nanos() + unit_ns / 2) / unit_ns * unit_ns;
        Span(Duration::from_nanos(ns as u64))
    }
}

impl TryFrom<String> for Span {
    type Error = String;
    fn try_from(text: String) -> Result<Span, String> {
        match humantime::parse_duration(&text) {
            Err(_) if text.parse::<u32>().is_ok() => Err(without_unit(&text)),
            Err(error) => Err(format!(
                "`{text}` is not a duration ({error}): expected one like \"150ms\" or \"30s\""
            )),
            Ok(duration) if duration > MAX => {
                Err(format!("`{text}` is too long: expected at most an hour"))
            }
            Ok(duration) => Ok(Span(duration)),
        }
    }
}

fn without_unit(number: impl fmt::Display) -> String {
    format!("`{number}` has no unit: expected a time with a unit, such as \"{number}s\"")
}

/// Not derived, because the error for a number must say that the unit is missing.
impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Span, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = Span;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a time with a unit, such as \"150ms\" or \"30s\"")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Span, E> {
                Span::try_from(text.to_owned()).map_err(E::custom)
            }
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Span, E> {
                Err(match number {
                    0.. => E::custom(without_unit(number)),
                    _ => E::invalid_type(de::Unexpected::Signed(number), &self),
                })
            }
        }
        deserializer.deserialize_str(Visitor)
    }
}

impl From<Span> for String {
    fn from(span: Span) -> String {
        span.to_string()
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&humantime::format_duration(self.0).to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_durations_round_trip_and_invalid_ones_are_rejected() {
        for text in ["0s", "150ms", "30s", "1s 500ms", "1h"] {
            let span = Span::try_from(text.to_owned()).unwrap();
            assert_eq!(Span::try_from(span.to_string()).unwrap(), span);
        }
        for invalid in ["-1s", "", "99999999999999999999s", "1.5.s", "ms"] {
            let error = Span::try_from(invalid.to_owned()).unwrap_err();
            assert!(error.contains("expected one like"), "{error}");
        }
        assert!(Span::try_from("5".to_owned()).unwrap_err().ends_with("such as \"5s\""));
        let error = Span::try_from("2h".to_owned()).unwrap_err();
        assert_eq!(error, "`2h` is too long: expected at most an hour");
    }
}
