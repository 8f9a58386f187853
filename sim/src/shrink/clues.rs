//! Guesses from one failing run when its violation has happened, and which faults and operations are
//! involved. The guesses only choose the order of attempts. They need no trace, so the result of
//! shrinking does not depend on one.

use super::{Best, operations_of};
use crate::fault::{AnyFault, Timed};
use crate::run::Request;
use crate::span::Span;
use serde_json::Value;
use splitbrain_core::Time;
use std::cmp::Reverse;

/// What a failing run says about its cause. Operations have their positions in the script, and faults
/// have those in [`Best::faults`].
pub(super) struct Clues {
    /// The operations that the counterexample names, in ascending order.
    pub(super) core: Vec<usize>,
    /// The other operations that can influence these: all but those of other keys.
    related: Vec<usize>,
    /// The faults apart from stalls, the most likely cause first.
    pub(super) suspects: Vec<usize>,
    /// The start of the last operation of the contradiction, or else the time of the finding.
    pub(super) moment: Span,
    /// Everything that the violation needs has happened before this time. `None` if it needs what
    /// follows the safety phase, such as a final read.
    pub(super) over_by: Option<Span>,
}

impl Clues {
    pub(super) fn of(best: &Best) -> Clues {
        let (operations, duration) = (operations_of(&best.script), best.case.duration());
        // A client runs one operation at a time, so each one ends before its next one starts.
        let end_of = |position: usize| {
            let mut later = operations[position + 1..].iter();
            later.find(|it| it.client == operations[position].client).map_or(duration, |it| it.at)
        };
        // Final reads follow the operations of the script.
        let is_scripted = |position: &usize| *position < operations.len();
        let (all, mentioned) = (&best.contradiction.operations, &best.contradiction.mentioned);
        let wrong: Vec<usize> = all.iter().copied().filter(is_scripted).collect();
        let mut core: Vec<usize> =
            all.iter().chain(mentioned).copied().filter(is_scripted).collect();
        core.sort_unstable();
        core.dedup();

        let found_at = Span(best.finding.at.since(Time::ZERO));
        let starts = || wrong.iter().map(|&position| operations[position].at);
        let moment = starts().max().unwrap_or(found_at.min(duration));
        let since = starts().min().unwrap_or(moment);
        let over_by = if found_at < duration {
            Some(Span::from_millis(found_at.0.as_millis() as u64 + 1))
        } else {
            wrong.iter().map(|&it| end_of(it)).max().filter(|_| wrong.len() == all.len())
        };

        let (faults, clients) = (best.faults(), best.case.invoked_at());
        let rank = |position: &usize| {
            let Timed { at, lasting, fault } = &faults[*position];
            let (end, nodes) = (Span(at.0.saturating_add(lasting.0)), fault.nodes());
            let hits = |&position: &usize| {
                let Request { at: start, client, .. } = &operations[position];
                let host = clients.get(*client as usize);
                host.is_some_and(|it| nodes.contains(it)) && *at < end_of(position) && *start < end
            };
            let distance = since.0.saturating_sub(end.0) + at.0.saturating_sub(moment.0);
            // `None` comes first.
            (Some(distance).filter(|_| !wrong.iter().any(hits)), Reverse(*at))
        };
        let is_suspect = |it: &Timed<AnyFault>| {
            it.fault.stall().is_none() && over_by.is_none_or(|over_by| it.at < over_by)
        };
        let mut suspects: Vec<usize> =
            (0..faults.len()).filter(|&position| is_suspect(&faults[position])).collect();
        suspects.sort_by_cached_key(rank);

        let keys: Vec<&Value> = core.iter().flat_map(|&it| keys_of(&operations[it].op)).collect();
        let is_related = |position: &usize| {
            let Request { at, op, .. } = &operations[*position];
            let own = keys_of(op);
            !core.contains(position)
                && over_by.is_none_or(|over_by| *at < over_by)
                && (keys.is_empty() || own.is_empty() || own.iter().any(|key| keys.contains(key)))
        };
        let related = (0..operations.len()).filter(is_related).collect();
        Clues { core, related, suspects, moment, over_by }
    }

    /// Returns the operations of the counterexample, `count` related ones before its
    /// [moment](Clues::moment), and twice as many after it. They are consecutive, so a client that
    /// takes a lock among them mostly releases it, too.
    pub(super) fn nearest_operations(&self, best: &Best, count: usize) -> Vec<Request<Value>> {
        let operations = operations_of(&best.script);
        let before = self.related.partition_point(|&it| operations[it].at <= self.moment);
        let end = before.saturating_add(count.saturating_mul(2)).min(self.related.len());
        let mut kept = [&self.core, &self.related[before.saturating_sub(count)..end]].concat();
        kept.sort_unstable();
        kept.into_iter().map(|position| operations[position].clone()).collect()
    }
}

/// Returns the values of the fields `key` of an operation.
fn keys_of(op: &Value) -> Vec<&Value> {
    match op {
        Value::Object(fields) => match fields.get("key") {
            Some(key) => vec![key],
            None => fields.values().flat_map(keys_of).collect(),
        },
        Value::Array(parts) => parts.iter().flat_map(keys_of).collect(),
        _ => Vec::new(),
    }
}
