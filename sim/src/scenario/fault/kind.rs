//! The table of all kinds of fault. To add a kind, add a row; the compiler and the tests then name
//! each place that needs code for it.

use super::FaultSpec;
use serde::{Deserialize, Serialize};

macro_rules! fault_kinds {
    ($(
        $(#[doc = $doc:literal])*
        $kind:ident = $name:literal, required: [$($required:ident),*], optional: [$($optional:ident),*];
    )*) => {
        /// The kinds of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum FaultKind {
            $(
                $(#[doc = $doc])*
                #[serde(rename = $name)]
                $kind,
            )*
        }

        impl FaultKind {
            /// All kinds.
            pub const ALL: [FaultKind; [$($name),*].len()] = [$(FaultKind::$kind),*];

            /// The name in scenarios.
            pub fn name(self) -> &'static str {
                match self {
                    $(FaultKind::$kind => $name,)*
                }
            }

            /// The keys that a scenario must specify for this kind.
            pub(crate) fn required_keys(self) -> &'static [&'static str] {
                match self {
                    $(FaultKind::$kind => &[$(stringify!($required)),*],)*
                }
            }

            /// The keys that a scenario can specify for this kind. The keys for times and victims
            /// are not included, because all kinds have them.
            pub(crate) fn allowed_keys(self) -> &'static [&'static str] {
                match self {
                    $(FaultKind::$kind => {
                        &[$(stringify!($required),)* $(stringify!($optional),)*]
                    })*
                }
            }
        }

        /// Does not compile if the table contains a key that is not a field of [`FaultSpec`].
        const _: fn(&FaultSpec) = |_spec| {
            $($(let _ = &_spec.$required;)* $(let _ = &_spec.$optional;)*)*
        };
    };
}

fault_kinds! {
    /// Links are cut.
    Partition = "partition", required: [],
        optional: [shape, cuts, between, direction, in_flight, flap, until_behind];
    /// Links are slow, lose or duplicate messages, or have a limited capacity.
    Degrade = "degrade", required: [],
        optional: [between, direction, latency, loss, duplication, bursts, capacity];
    /// Links hold their messages and deliver them when the fault ends.
    Clog = "clog", required: [], optional: [between, direction];
    /// The links of one victim after another are clogged, and unclogged in another random order.
    /// The method is called swizzle-clogging in `FoundationDB`.
    Swizzle = "swizzle", required: [], optional: [direction];
    /// Processes crash, and start again when the fault ends. By default, they lose their unsynced
    /// data.
    Crash = "crash", required: [], optional: [unsynced, spread];
    /// Processes crash at a critical point, for example around a sync or after a message was sent.
    CrashAt = "crash-at", required: [], optional: [point];
    /// Processes crash and start again with an empty disk.
    Wipe = "wipe", required: [], optional: [spread];
    /// Processes stop, keep their memory, and resume when the fault ends.
    Pause = "pause", required: [], optional: [spread];
    /// Processes need additional time for every event.
    Slow = "slow", required: [per_event], optional: [spread];
    /// Monotonic clocks run too fast or too slow.
    Drift = "drift", required: [ppm], optional: [];
    /// Wall clocks jump, and jump back when the fault ends.
    Jump = "jump", required: [by_ms], optional: [spread];
    /// Wall clocks repeatedly jump and jump back.
    Strobe = "strobe", required: [by_ms, period], optional: [spread];
    /// Syncs take a long time.
    SlowSync = "slow-sync", required: [sync], optional: [spread];
    /// Syncs fail.
    FailSync = "fail-sync", required: [], optional: [spread];
    /// Disks are full.
    FullDisk = "full-disk", required: [], optional: [spread];
    /// A durable record becomes unreadable.
    Corrupt = "corrupt", required: [], optional: [spread];
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    /// A `[[nemesis]]` table with every key that only some kinds of fault accept.
    const ALL_KEYS: &str = "
        fault = 'crash'
        lasting = '1s'
        spread = '1s'
        shape = 'halves'
        cuts = { n1 = ['n2'] }
        between = [['n1'], ['n2']]
        in_flight = 'keep'
        flap = '1s'
        until_behind = 1
        unsynced = 'lost'
        point = 'after-sync'
        direction = 'in'
        latency = { min = '1ms', mean = '1ms' }
        loss = '1/2'
        duplication = '1/2'
        bursts = { good = '1s', bad = '1s' }
        capacity = { bytes_per_s = 1, queue_bytes = 1 }
        per_event = '1ms'
        ppm = [1, 2]
        by_ms = [1, 2]
        period = '1s'
        sync = { min = '1ms', mean = '1ms' }
    ";

    #[test]
    fn every_key_belongs_to_a_kind() {
        let spec: FaultSpec = toml::from_str(ALL_KEYS).unwrap();
        let given: BTreeSet<String> = spec.given_keys().into_iter().collect();
        let allowed = FaultKind::ALL.iter().flat_map(|kind| kind.allowed_keys());
        let allowed: BTreeSet<String> = allowed.map(ToString::to_string).collect();
        let unused: Vec<&String> = given.difference(&allowed).collect();
        assert!(unused.is_empty(), "add these keys to a row of the table: {unused:?}");
        let missing: Vec<&String> = allowed.difference(&given).collect();
        assert!(missing.is_empty(), "add these keys to `ALL_KEYS`: {missing:?}");
    }
}
