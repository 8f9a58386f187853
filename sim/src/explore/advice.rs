//! The scopes and settings that are worth exploring for a scenario.

use std::ops::RangeInclusive;

/// The limits that matter for a scenario, and the settings that fit an exploration.
///
/// A range starts at the smallest limit with which the protocol does something. `0..=0` means that
/// the limit does not matter.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Advice {
    /// The numbers of servers. The range starts at the smallest cluster that the settings allow.
    pub servers: RangeInclusive<u8>,
    /// The numbers of operations.
    pub operations: RangeInclusive<u8>,
    /// The numbers of expired timers. The range starts at [`TIMERS`](super::Explorable::TIMERS).
    pub timers: RangeInclusive<u8>,
    /// The numbers of crashes.
    pub crashes: RangeInclusive<u8>,
    /// The numbers of messages that arrive twice.
    pub duplicates: RangeInclusive<u8>,
    /// Changes of the scenario with which an exploration reaches more.
    pub settings: Vec<SuggestedSetting>,
}

/// A change of a scenario with which an exploration reaches more. It changes the protocol under
/// test, so only the user can apply it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SuggestedSetting {
    /// The override, for example `settings.pre_vote=false`.
    pub set: &'static str,
    /// Why the present value is a problem.
    pub reason: &'static str,
}

impl Advice {
    /// The end of each range. No exploration of a real protocol gets this far.
    pub const LIMIT_MAX: u8 = 9;

    /// Returns the advice for a protocol for which all limits matter.
    pub(super) fn new(servers_min: u8, timers_min: u8) -> Advice {
        let from = |min: u8| min..=Advice::LIMIT_MAX.max(min);
        Advice {
            servers: from(servers_min),
            operations: from(0),
            timers: from(timers_min),
            crashes: from(0),
            duplicates: from(0),
            settings: Vec::new(),
        }
    }

    /// Suggests an override of the form `key=value`.
    pub fn suggest(&mut self, set: &'static str, reason: &'static str) {
        self.settings.push(SuggestedSetting { set, reason });
    }

    /// Allows only one operation, and suggests an override that turns off reads under a lease.
    ///
    /// The clocks of an exploration are independent. With a second operation, a correct protocol
    /// could therefore answer a stale read.
    pub fn avoid_leases(&mut self, set: &'static str) {
        self.operations = *self.operations.start()..=(*self.operations.end()).min(1);
        self.suggest(set, "leases rely on clocks, so only one operation can be checked");
    }
}
