//! The keys `stalls` and `cores`: how the threads of a service run.

use super::{Role, System};
use crate::scenario::Availability;
use crate::span::Span;
use serde::{Deserialize, Deserializer, Serialize, de};
use splitbrain_core::NodeId;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The most cores that a host can have.
pub const CORES_MAX: usize = 64;

/// The cores of a service without the key `cores`.
const CORES_DEFAULT: usize = 1;

const LONGEST_DEFAULT: Duration = Duration::from_millis(500);

/// The values of the key `longest`. The timers of programs have a resolution of a millisecond.
pub(crate) const LONGEST: RangeInclusive<Span> = Span::from_millis(1)..=Span::from_secs(60);

/// Without the key `longest`, this many stalls in a row fit into the limit of `[availability]`.
const STALLS_PER_OUTAGE: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum Stalls {
    Enabled(bool),
    Limited { longest: Span },
}

// Not derived, because the error of an untagged enum does not say what is wrong.
impl<'de> Deserialize<'de> for Stalls {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Stalls, D::Error> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Table {
            longest: Span,
        }
        struct Visitor;
        impl<'de> de::Visitor<'de> for Visitor {
            type Value = Stalls;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("true, false or a table such as { longest = \"2s\" }")
            }
            fn visit_bool<E: de::Error>(self, is_enabled: bool) -> Result<Stalls, E> {
                Ok(Stalls::Enabled(is_enabled))
            }
            fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Stalls, A::Error> {
                let Table { longest } =
                    Table::deserialize(de::value::MapAccessDeserializer::new(map))?;
                if LONGEST.contains(&longest) {
                    return Ok(Stalls::Limited { longest });
                }
                let (min, max) = LONGEST.into_inner();
                let message =
                    format!("longest: {longest} is out of range: expected {min} to {max}");
                Err(de::Error::custom(message))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

/// Checks the value of a key `cores`.
///
/// # Errors
/// It is out of range.
pub fn validate_cores(cores: usize) -> Result<(), String> {
    if (1..=CORES_MAX).contains(&cores) {
        return Ok(());
    }
    Err(format!("{cores} is out of range: expected 1 to {CORES_MAX}"))
}

impl System {
    /// The hosts whose threads may stall, each with the limit for one stall.
    pub(crate) fn longest_stalls(
        &self,
        availability: Option<&Availability>,
    ) -> BTreeMap<NodeId, Duration> {
        let for_all = self.spec.stalls.unwrap_or(Stalls::Enabled(!self.is_short_form));
        let default = match (for_all, availability) {
            (Stalls::Limited { longest }, _) => longest.0,
            (_, Some(limit)) => {
                (limit.outage_max.0 / STALLS_PER_OUTAGE).clamp(LONGEST.start().0, LONGEST_DEFAULT)
            }
            (_, None) => LONGEST_DEFAULT,
        };
        let mut all = BTreeMap::new();
        for group in self.groups.iter().filter(|group| group.role == Role::Service) {
            let longest = match self.spec.services[&group.name].stalls.unwrap_or(for_all) {
                Stalls::Enabled(false) => continue,
                Stalls::Enabled(true) => default,
                Stalls::Limited { longest } => longest.0,
            };
            all.extend(group.hosts().map(|host| (host, longest)));
        }
        all
    }

    /// The cores of the hosts that have more than one.
    pub(crate) fn cores(&self) -> BTreeMap<NodeId, usize> {
        let cores = |host| Some((host, self.service(host)?.cores.unwrap_or(CORES_DEFAULT)));
        let all = (0..self.hosts()).map(NodeId::from_index).filter_map(cores);
        all.filter(|(_, cores)| *cores > 1).collect()
    }
}
