//! How long clients wait because a cluster has lost its leader.

use splitbrain::world::{Trace, TraceEvent, TraceKind, TracedOutcome};
use std::ops::Range;

/// What servers note in a trace when they begin to lead: one text for each consensus protocol.
const LEADS: [&str; 3] = ["becomes leader of term ", "leads with ballot ", "leads in epoch "];

/// Returns the longest time in this period without a successful operation, in nanoseconds.
pub(super) fn longest_ns(trace: &Trace, period: &Range<u64>) -> u64 {
    within(period, waits(trace)).map(|wait| wait.end - wait.start).max().unwrap_or(0)
}

/// Returns the outages after leader losses, in nanoseconds. Such an outage is a period without a
/// successful operation in which another leader is elected, or the same one again. The cluster may
/// also have lost a majority, or elected several leaders in a row. This is still a single outage.
///
/// The first election is not an outage. Times in which no client has an open operation do not
/// count.
pub(super) fn after_leader_losses_ns(trace: &Trace, duration_ns: u64) -> Vec<u64> {
    let elected = trace.events.iter().filter_map(|TraceEvent { at, what }| match what {
        TraceKind::Note { words, .. } if LEADS.iter().any(|leads| words.starts_with(leads)) => {
            Some(at.as_nanos())
        }
        _ => None,
    });
    let elected: Vec<u64> = elected.skip(1).collect();
    let waits = waits(trace).into_iter();
    let outages = waits.filter(|wait| elected.iter().any(|time| wait.contains(time)));
    within(&(0..duration_ns), outages.collect()).map(|wait| wait.end - wait.start).collect()
}

/// Returns the parts of these times that are in the period.
fn within(period: &Range<u64>, times: Vec<Range<u64>>) -> impl Iterator<Item = Range<u64>> {
    let part = |time: Range<u64>| time.start.max(period.start)..time.end.min(period.end);
    times.into_iter().map(part).filter(|time| !time.is_empty())
}

/// Returns the periods in which at least one client waits for an answer. Each ends with a successful
/// operation, or with the run. If other clients still wait, the next period begins.
fn waits(trace: &Trace) -> Vec<Range<u64>> {
    let (mut open, mut since, mut waits) = (0_u64, None, Vec::new());
    for TraceEvent { at, what } in &trace.events {
        let time = at.as_nanos();
        match what {
            TraceKind::Invoke { .. } => {
                open += 1;
                since.get_or_insert(time);
            }
            TraceKind::End { outcome, .. } => {
                open -= 1;
                // A client that gives up has still found the cluster unavailable.
                if matches!(TracedOutcome::of(outcome), TracedOutcome::Ok(_)) {
                    waits.extend(since.map(|since| since..time));
                    since = (open > 0).then_some(time);
                }
            }
            _ => {}
        }
    }
    waits.extend(since.map(|since| since..u64::MAX));
    waits
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain::check::ProcessId;
    use splitbrain::world::TraceDetail;
    use splitbrain::{NodeId, Time};
    use std::time::Duration;

    fn trace(events: &[(u64, &str)]) -> Trace {
        let mut trace = Trace::new(TraceDetail::Notes);
        let (node, process) = (NodeId::from_index(0), ProcessId(0));
        for (ms, what) in events {
            let what = match *what {
                "invoke" => TraceKind::Invoke { node, process, op: String::new() },
                "ok" | "info" => TraceKind::End { node, process, outcome: (*what).to_owned() },
                words => TraceKind::Note { node, words: words.to_owned() },
            };
            trace.push(Time::ZERO + Duration::from_millis(*ms), what);
        }
        trace
    }

    fn outages_ms(events: &[(u64, &str)]) -> Vec<u64> {
        let outages = after_leader_losses_ns(&trace(events), 1_000_000_000);
        outages.into_iter().map(|ns| ns / 1_000_000).collect()
    }

    #[test]
    fn an_outage_lasts_from_one_success_to_the_next() {
        let events = [
            (10, "invoke"),
            (20, "leads with ballot 1.n1"),
            (50, "ok"),
            (60, "invoke"),
            (70, "invoke"),
            (80, "ok"),
            // The client gives up and tries again. Two leaders in a row are one outage.
            (200, "info"),
            (210, "invoke"),
            (300, "leads with ballot 2.n2"),
            (400, "leads with ballot 3.n3"),
            (480, "ok"),
            // Without a new leader, a slow operation is not an outage.
            (500, "invoke"),
            (900, "ok"),
            // Nobody waits for this leader.
            (910, "leads with ballot 4.n1"),
            (920, "invoke"),
            (930, "ok"),
        ];
        assert_eq!(outages_ms(&events), [400]);
        assert_eq!(longest_ns(&trace(&events), &(0..300_000_000)), 220_000_000);
    }

    #[test]
    fn an_outage_counts_up_to_the_end_of_the_faults() {
        let events = [
            (0, "becomes leader of term 1"),
            (900, "invoke"),
            (1100, "becomes leader of term 2"),
            (1200, "ok"),
        ];
        assert_eq!(outages_ms(&events), [100]);
    }
}
