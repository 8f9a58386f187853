//! The order in which messages arrived. In real time, the same seed does not give the same test. So
//! a test can also repeat the recorded order.

use crate::message::Place;
use crate::nodes::SECOND_NS;
use crate::verdict::JournalEntry;
use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};
use splitbrain_core::Seed;
use std::collections::BTreeMap;
use std::path::Path;

/// The name of the file in the folder of a test.
pub(crate) const FILE: &str = "messages.json";

const FORMAT: u32 = 1;

/// How long a replay waits for a message. It may never come, if the nodes behave differently than in
/// the recorded test. So each message that does not come halves this time.
const PATIENCE_NS: u64 = 5 * SECOND_NS;

/// A message, by its link and its number on this link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct MessageId {
    pub(crate) from: Place,
    pub(crate) to: Place,
    pub(crate) number: u64,
}

impl MessageId {
    pub(crate) fn is_of_client(self) -> bool {
        matches!(self.from, Place::Client(_)) || matches!(self.to, Place::Client(_))
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Recording {
    format: u32,
    pub(crate) seed: Seed,
    /// The messages that arrived, in this order, and when.
    arrived: Vec<(MessageId, u64)>,
    /// The messages that were lost, or in flight at the end.
    lost: Vec<MessageId>,
    /// For each operation, when it began, and how many messages had arrived by then.
    drawn: Vec<Arrival>,
}

impl Recording {
    pub(crate) fn of(journal: &[JournalEntry], drawn: &[Arrival], seed: Seed) -> Recording {
        let mut arrived: Vec<(MessageId, Arrival)> =
            journal.iter().filter_map(|sent| Some((sent.id, sent.arrival?))).collect();
        arrived.sort_by_key(|(_, arrival)| arrival.position);
        let lost = journal.iter().filter(|sent| sent.arrival.is_none());
        Recording {
            format: FORMAT,
            seed,
            arrived: arrived.iter().map(|(id, arrival)| (*id, arrival.at_ns)).collect(),
            lost: lost.map(|sent| sent.id).collect(),
            drawn: drawn.to_vec(),
        }
    }

    /// Reads the recording in the folder of a test.
    pub(crate) fn load(folder: &Path) -> anyhow::Result<Recording> {
        let file = folder.join(FILE);
        let shown = file.display();
        let text = std::fs::read(&file).with_context(|| {
            format!("--replay: {shown}: cannot be read: expected the folder of a test in real time")
        })?;
        let recording: Recording = serde_json::from_slice(&text)
            .with_context(|| format!("--replay: {shown}: is not a recording"))?;
        ensure!(
            recording.format == FORMAT,
            "--replay: {shown}: has format {}: expected format {FORMAT}",
            recording.format
        );
        Ok(recording)
    }
}

/// A place in the recorded order of arrivals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Arrival {
    /// The number of earlier arrivals.
    pub(crate) position: usize,
    pub(crate) at_ns: u64,
}

/// Delivers messages at their recorded times. The clock of the test waits for nodes that are slower
/// than in the recording. So the harness starts the same operations and faults at the same times.
#[derive(Debug)]
pub(crate) struct Replay {
    /// The arrivals of each recorded message. Lost messages have none.
    arrivals: BTreeMap<MessageId, Vec<Arrival>>,
    /// The times of the messages that the nodes have not sent yet, by their positions.
    awaited: BTreeMap<usize, u64>,
    /// The position of the message for which the clock waits, and the real time at which it stops.
    waiting: Option<(usize, u64)>,
    patience_ns: u64,
}

impl Replay {
    pub(crate) fn new(recording: &Recording) -> Replay {
        let mut arrivals: BTreeMap<MessageId, Vec<Arrival>> =
            recording.lost.iter().map(|id| (*id, Vec::new())).collect();
        let mut awaited = BTreeMap::new();
        for (position, (id, at_ns)) in recording.arrived.iter().enumerate() {
            arrivals.entry(*id).or_default().push(Arrival { position, at_ns: *at_ns });
            if matches!(id.from, Place::Node(_)) {
                awaited.insert(position, *at_ns);
            }
        }
        Replay { arrivals, awaited, waiting: None, patience_ns: PATIENCE_NS }
    }

    /// Returns when a message arrives that is sent now. `None` if the recorded test has not sent it.
    pub(crate) fn take(&mut self, id: MessageId) -> Option<Vec<Arrival>> {
        let arrivals = self.arrivals.remove(&id)?;
        for arrival in &arrivals {
            self.awaited.remove(&arrival.position);
        }
        Some(arrivals)
    }

    /// If a message is missing that arrives until `until_ns`, returns its time, and the real time
    /// until which to wait for it.
    pub(crate) fn hold(&mut self, until_ns: u64, real_ns: u64) -> Option<(u64, u64)> {
        loop {
            let first = self.awaited.first_key_value().filter(|(_, at_ns)| **at_ns <= until_ns);
            let (&position, &at_ns) = first?;
            let end_ns = match self.waiting {
                Some((known, end_ns)) if known == position => end_ns,
                _ => at_ns.max(real_ns).saturating_add(self.patience_ns),
            };
            if real_ns < end_ns {
                self.waiting = Some((position, end_ns));
                return Some((at_ns, end_ns));
            }
            self.awaited.remove(&position);
            self.patience_ns /= 2;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::Time;

    #[test]
    fn the_clock_waits_for_recorded_messages_of_nodes() {
        let id = |from, number| MessageId { from, to: Place::Node(9), number };
        let sent = |id, position: Option<usize>| JournalEntry {
            id,
            sent_at: Time::ZERO,
            arrival: position.map(|position| Arrival { position, at_ns: position as u64 * 1000 }),
            words: String::new(),
        };
        let [request, first, second, lost] = [
            id(Place::Client(0), 0),
            id(Place::Node(2), 0),
            id(Place::Node(1), 0),
            id(Place::Node(1), 1),
        ];
        let journal =
            [sent(request, Some(0)), sent(second, Some(2)), sent(first, Some(1)), sent(lost, None)];
        let text = serde_json::to_string(&Recording::of(&journal, &[], Seed(7))).unwrap();
        let mut replay = Replay::new(&serde_json::from_str(&text).unwrap());
        assert_eq!(replay.take(lost), Some(Vec::new()));
        assert_eq!(replay.take(id(Place::Node(3), 0)), None);
        assert_eq!(replay.hold(999, 0), None);
        assert_eq!(replay.hold(5000, 0), Some((1000, 1000 + PATIENCE_NS)));
        assert_eq!(replay.take(first), Some(vec![Arrival { position: 1, at_ns: 1000 }]));
        // The second message never comes.
        assert_eq!(replay.hold(5000, 3000), Some((2000, 3000 + PATIENCE_NS)));
        assert_eq!(replay.hold(5000, 4000), Some((2000, 3000 + PATIENCE_NS)));
        assert_eq!(replay.hold(5000, 3000 + PATIENCE_NS), None);
    }
}
