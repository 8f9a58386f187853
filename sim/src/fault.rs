//! Faults with concrete nodes, as replay files contain them.

#[cfg(feature = "scenarios")]
mod service;

#[cfg(feature = "scenarios")]
pub(crate) use service::{AnyFault, STALL, ServiceFault, Timed, merge, split};

use crate::network::{Degradation, InFlight, Latency, LinkSet, Shape};
use crate::node_names::NodeNames;
#[cfg(feature = "scenarios")]
use crate::scenario::FaultKind;
use crate::span::Span;
use crate::world::{CrashPoint, FIRST_CHOICE_IN_FILES, Unsynced};
use serde::{Deserialize, Serialize};
use splitbrain_core::NodeId;
use std::collections::BTreeMap;
use std::fmt;

/// A fault with concrete nodes, not with roles such as the leader (docs/design.md, law 8). All
/// faults except [`Corrupt`](Fault::Corrupt) end after their duration. A [`LinkSet`] maps senders
/// to their receivers.
#[expect(missing_docs, reason = "the variants describe their fields")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// Links are cut.
    Partition {
        /// The shape that determined the cuts.
        shape: Shape,
        /// Whether messages in flight on the cut links still arrive.
        in_flight: InFlight,
        /// If set, the links are cut for this long, then work for this long, and so on.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        flap: Option<Span>,
        cuts: LinkSet,
    },
    /// Links are slow, lose or duplicate messages, or have a limited capacity.
    Degrade { links: LinkSet, by: Degradation },
    /// Links hold their messages, and deliver them when the fault ends.
    Clog { links: LinkSet },
    /// Processes crash at the same time. They start again when the fault ends.
    Crash {
        nodes: Vec<NodeId>,
        /// What happens to their unsynced records.
        #[serde(default, skip_serializing_if = "is_lost")]
        unsynced: Unsynced,
    },
    /// Each process crashes if it reaches a certain point in its work. It starts again when the
    /// fault ends.
    CrashAt { nodes: Vec<NodeId>, point: CrashPoint },
    /// Processes crash and their disks are wiped. They start with an empty disk when the fault
    /// ends.
    Wipe { nodes: Vec<NodeId> },
    /// Processes stop but keep their memory. They resume when the fault ends.
    Pause { nodes: Vec<NodeId> },
    /// Processes need this additional time for each event, for example a message, a timer, a sync
    /// or an operation.
    Slow { nodes: Vec<NodeId>, per_event: Span },
    /// Monotonic clocks run too fast by this many parts per million, or too slow if the number is
    /// negative. The wall clocks of these nodes drift with them.
    Drift { ppm: BTreeMap<NodeId, i32> },
    /// Wall clocks jump by this many milliseconds, and jump back when the fault ends.
    Jump { by_ms: BTreeMap<NodeId, i64> },
    /// Wall clocks repeatedly jump by this many milliseconds and jump back. `every` is the time
    /// between two jumps.
    Strobe { nodes: Vec<NodeId>, by_ms: i64, every: Span },
    /// Syncs take a long time.
    SlowSync { nodes: Vec<NodeId>, sync: Latency },
    /// All syncs fail. Processes that halt because of that start again when the fault ends.
    FailSync { nodes: Vec<NodeId> },
    /// Disks are full: the durable records still fit, but a longer journal does not. Processes that
    /// halt because of that start again when the fault ends.
    FullDisk { nodes: Vec<NodeId> },
    /// On each node, the durable record at this position, counted from 0, becomes unreadable. It
    /// stays unreadable until a compaction or a wipe removes it. The node notices the damage at its
    /// next start. For programs, the number chooses a byte of a file.
    Corrupt { records: BTreeMap<NodeId, u32> },
}

fn rename_keys<V>(by_node: &mut BTreeMap<NodeId, V>, name: &dyn Fn(NodeId) -> Option<NodeId>) {
    for (node, value) in std::mem::take(by_node) {
        by_node.extend(name(node).map(|node| (node, value)));
    }
}

/// Collects the entries. `collect` would compile a sort function for each type of iterator, which
/// is a noticeable part of the build time of this crate.
pub(crate) fn to_map<K: Ord, V>(entries: impl Iterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    map.extend(entries);
    map
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands over a reference")]
fn is_lost(unsynced: &Unsynced) -> bool {
    *unsynced == Unsynced::Lost
}

/// A fault with its start time and duration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Injection {
    /// The start time, measured from the start of the run.
    pub at: Span,
    /// The duration. A fault that is still active at the end of the safety phase ends at that time.
    pub lasting: Span,
    /// The fault.
    pub fault: Fault,
}

impl Fault {
    /// The name in scenarios, for example `crash-at`.
    #[cfg(feature = "scenarios")]
    pub fn kind(&self) -> &'static str {
        let kind = match self {
            Fault::Partition { .. } => FaultKind::Partition,
            Fault::Degrade { .. } => FaultKind::Degrade,
            Fault::Clog { .. } => FaultKind::Clog,
            Fault::Crash { .. } => FaultKind::Crash,
            Fault::CrashAt { .. } => FaultKind::CrashAt,
            Fault::Wipe { .. } => FaultKind::Wipe,
            Fault::Pause { .. } => FaultKind::Pause,
            Fault::Slow { .. } => FaultKind::Slow,
            Fault::Drift { .. } => FaultKind::Drift,
            Fault::Jump { .. } => FaultKind::Jump,
            Fault::Strobe { .. } => FaultKind::Strobe,
            Fault::SlowSync { .. } => FaultKind::SlowSync,
            Fault::FailSync { .. } => FaultKind::FailSync,
            Fault::FullDisk { .. } => FaultKind::FullDisk,
            Fault::Corrupt { .. } => FaultKind::Corrupt,
        };
        kind.name()
    }

    /// The affected nodes. For a fault of links, these are the ends of the links.
    pub fn nodes(&self) -> Vec<NodeId> {
        match self {
            Fault::Partition { cuts: links, .. }
            | Fault::Degrade { links, .. }
            | Fault::Clog { links } => links.nodes().into_iter().collect(),
            Fault::Crash { nodes, .. }
            | Fault::CrashAt { nodes, .. }
            | Fault::Wipe { nodes }
            | Fault::Pause { nodes }
            | Fault::Slow { nodes, .. }
            | Fault::Strobe { nodes, .. }
            | Fault::SlowSync { nodes, .. }
            | Fault::FailSync { nodes }
            | Fault::FullDisk { nodes } => nodes.clone(),
            Fault::Drift { ppm } => ppm.keys().copied().collect(),
            Fault::Jump { by_ms } => by_ms.keys().copied().collect(),
            Fault::Corrupt { records } => records.keys().copied().collect(),
        }
    }

    /// Removes the nodes for which `keep` returns false, and their links.
    pub(crate) fn retain(&mut self, keep: &dyn Fn(NodeId) -> bool) {
        self.rename(&|node| keep(node).then_some(node));
    }

    /// Renames the nodes. Nodes without a new name are removed, and their links too.
    pub(crate) fn rename(&mut self, name: &dyn Fn(NodeId) -> Option<NodeId>) {
        match self {
            Fault::Partition { cuts: links, .. }
            | Fault::Degrade { links, .. }
            | Fault::Clog { links } => *links = links.renamed(name),
            Fault::Crash { nodes, .. }
            | Fault::CrashAt { nodes, .. }
            | Fault::Wipe { nodes }
            | Fault::Pause { nodes }
            | Fault::Slow { nodes, .. }
            | Fault::Strobe { nodes, .. }
            | Fault::SlowSync { nodes, .. }
            | Fault::FailSync { nodes }
            | Fault::FullDisk { nodes } => {
                *nodes = nodes.iter().copied().filter_map(name).collect();
            }
            Fault::Drift { ppm } => rename_keys(ppm, name),
            Fault::Jump { by_ms } => rename_keys(by_ms, name),
            Fault::Corrupt { records } => rename_keys(records, name),
        }
    }

    /// Whether the fault damages disks permanently, so that a restart does not repair them.
    pub(crate) fn damages_disks(&self) -> bool {
        match self {
            Fault::Wipe { .. } | Fault::Corrupt { .. } => true,
            Fault::Partition { .. }
            | Fault::Degrade { .. }
            | Fault::Clog { .. }
            | Fault::Crash { .. }
            | Fault::CrashAt { .. }
            | Fault::Pause { .. }
            | Fault::Slow { .. }
            | Fault::Drift { .. }
            | Fault::Jump { .. }
            | Fault::Strobe { .. }
            | Fault::SlowSync { .. }
            | Fault::FailSync { .. }
            | Fault::FullDisk { .. } => false,
        }
    }

    /// Checks the values, because a replay file can contain any numbers.
    ///
    /// # Errors
    /// A description of the first invalid value.
    pub(crate) fn validate(&self) -> Result<(), String> {
        let min = Span::from_millis(1);
        let positive = |key: &str, span: Span| {
            if span < min {
                Err(format!("{key}: {span} is too short: expected at least {min}"))
            } else {
                Ok(())
            }
        };
        match self {
            Fault::Partition { flap, .. } => flap.map_or(Ok(()), |flap| positive("flap", flap)),
            Fault::Degrade { by, .. } => by.validate(),
            Fault::Strobe { every, by_ms, .. } => {
                positive("every", *every)?;
                valid_jump(*by_ms)
            }
            Fault::SlowSync { sync, .. } => sync.validate(),
            Fault::Drift { ppm } => ppm.values().try_for_each(|&ppm| valid_ppm(ppm)),
            Fault::Jump { by_ms } => by_ms.values().try_for_each(|&by_ms| valid_jump(by_ms)),
            Fault::Clog { .. }
            | Fault::Crash { .. }
            | Fault::CrashAt { .. }
            | Fault::Wipe { .. }
            | Fault::Pause { .. }
            | Fault::Slow { .. }
            | Fault::FailSync { .. }
            | Fault::FullDisk { .. }
            | Fault::Corrupt { .. } => Ok(()),
        }
    }
}

/// A drifting clock may have between a tenth of the normal speed and ten times the normal speed.
pub(crate) fn valid_ppm(ppm: i32) -> Result<(), String> {
    if (-900_000..=9_000_000).contains(&ppm) {
        Ok(())
    } else {
        Err(format!("ppm: {ppm} is out of range: expected -900000 to 9000000"))
    }
}

/// A wall clock can jump by at most a year.
pub(crate) fn valid_jump(by_ms: i64) -> Result<(), String> {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    if (-YEAR_MS..=YEAR_MS).contains(&by_ms) {
        Ok(())
    } else {
        Err(format!("by_ms: {by_ms} is more than a year"))
    }
}

/// For example `crash n3` or `partition halves: n1 n2 | n3 n4 n5`.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &NodeNames::NUMBERED)
    }
}

impl Fault {
    /// Describes the fault with these names of the nodes: `crash db`.
    pub fn describe(&self, names: &NodeNames) -> String {
        let mut text = String::new();
        // Writing to a string cannot fail.
        let _ = self.write(&mut text, names);
        text
    }

    /// Describes the end of the fault. `None` if a trace shows it as a start or a resumption of a
    /// node, or if the fault has no end.
    pub(crate) fn describe_end(&self, names: &NodeNames) -> Option<String> {
        let words = match self {
            Fault::Partition { cuts, .. } => {
                return Some(format!("partition heals: {}", cuts.describe_cuts(names)));
            }
            Fault::Clog { links } => return Some(format!("unclog {}", links.describe_with(names))),
            Fault::Degrade { .. } => "links are normal again",
            Fault::CrashAt { .. } => "no more planned crashes",
            Fault::Slow { .. } => "no longer slow",
            Fault::Drift { .. } => "clocks no longer drift",
            Fault::Jump { .. } => "wall clocks jump back",
            Fault::Strobe { .. } => "wall clocks no longer jump",
            Fault::SlowSync { .. } => "syncs are no longer slow",
            Fault::FailSync { .. } => "syncs no longer fail",
            Fault::FullDisk { .. } => "the disk has free space again",
            Fault::Crash { .. }
            | Fault::Wipe { .. }
            | Fault::Pause { .. }
            | Fault::Corrupt { .. } => return None,
        };
        Some(words.to_owned())
    }

    fn write(&self, f: &mut dyn fmt::Write, all: &NodeNames) -> fmt::Result {
        let names = |nodes: &[NodeId]| all.list(nodes);
        match self {
            Fault::Partition { shape, cuts, flap, .. } => {
                let cuts = cuts.describe_cuts(all);
                match shape {
                    Shape::Named => write!(f, "partition: {cuts}")?,
                    _ => write!(f, "partition {}: {cuts}", shape.name())?,
                }
                flap.map_or(Ok(()), |flap| write!(f, ", flapping every {flap}"))
            }
            Fault::Degrade { links, by } => write!(f, "degrade {}: {by}", links.describe_with(all)),
            Fault::Clog { links } => write!(f, "clog {}", links.describe_with(all)),
            Fault::Crash { nodes, unsynced } => write!(f, "crash {}{unsynced}", names(nodes)),
            Fault::CrashAt { nodes, point } => {
                write!(f, "{} will crash {}", names(nodes), point.words())
            }
            Fault::Wipe { nodes } => write!(f, "wipe {}", names(nodes)),
            Fault::Pause { nodes } => write!(f, "pause {}", names(nodes)),
            Fault::Slow { nodes, per_event } => {
                write!(f, "slow {}: {per_event} for each event", names(nodes))
            }
            Fault::Drift { ppm } => write!(f, "clocks drift: {}", values_by_node(ppm, " ppm", all)),
            Fault::Jump { by_ms } => {
                write!(f, "wall clocks jump: {}", values_by_node(by_ms, "ms", all))
            }
            Fault::Strobe { nodes, by_ms, every } => {
                write!(f, "wall clocks strobe: {} by {by_ms:+}ms every {every}", names(nodes))
            }
            Fault::SlowSync { nodes, sync } => write!(f, "slow syncs at {}: {sync}", names(nodes)),
            Fault::FailSync { nodes } => write!(f, "syncs fail at {}", names(nodes)),
            Fault::FullDisk { nodes } => write!(f, "disk full at {}", names(nodes)),
            Fault::Corrupt { records } => {
                let record = |(node, position): (&NodeId, &u32)| match *position {
                    FIRST_CHOICE_IN_FILES.. => format!("a file of {}", all.of(*node)),
                    _ => format!("{} record {position}", all.of(*node)),
                };
                let records: Vec<String> = records.iter().map(record).collect();
                write!(f, "corrupt {}", records.join(", "))
            }
        }
    }
}

/// For example `n1 +20 ppm, n3 -5 ppm`.
fn values_by_node<V: fmt::Display>(
    values: &BTreeMap<NodeId, V>,
    unit: &str,
    names: &NodeNames,
) -> String {
    let one = |(node, value): (&NodeId, &V)| format!("{} {value:+}{unit}", names.of(*node));
    values.iter().map(one).collect::<Vec<_>>().join(", ")
}
