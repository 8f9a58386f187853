//! Checks the property `availability`: clients must not try for too long without any success.
//!
//! An outage starts with an operation, and ends when any operation succeeds. It only counts while
//! clients keep trying. Otherwise a run without operations would be an outage, and shrinking would
//! turn each violation into such a run.

use super::operation_kind;
use super::simulation::{EndedOperation, OutcomeKind};
use crate::scenario::{Availability, Regions};
use serde_json::Value;
use splitbrain_core::{NodeId, Time};
use std::collections::{BTreeMap, BTreeSet};

/// Watches the operations of the safety phase.
#[derive(Debug)]
pub(super) struct OutageWatch<'a> {
    limit: &'a Availability,
    /// For each client, whether its operations count.
    is_watched: Vec<bool>,
    /// The number of operations that the watch has seen, including those that do not count.
    pub(super) seen: usize,
    /// The kinds of all operations of the watched clients. Empty if all kinds count.
    kinds: BTreeSet<String>,
    /// The start of each operation in progress that counts, by client.
    waiting: BTreeMap<usize, Time>,
    /// The end of the last operation that counts.
    ended_at: Time,
    outage: Option<Outage>,
}

#[derive(Clone, Copy, Debug)]
struct Outage {
    since: Time,
    failures: usize,
}

impl<'a> OutageWatch<'a> {
    /// `clients` has the node of each client.
    pub(super) fn new(limit: &'a Availability, regions: &Regions, clients: &[NodeId]) -> Self {
        let region = limit.region.as_ref().and_then(|name| regions.nodes(name));
        let is_watched = |node| region.is_none_or(|region| region.contains(node));
        OutageWatch {
            limit,
            is_watched: clients.iter().map(is_watched).collect(),
            seen: 0,
            kinds: BTreeSet::new(),
            waiting: BTreeMap::new(),
            ended_at: Time::ZERO,
            outage: None,
        }
    }

    /// `operation` returns the operation as JSON. That is slow, so it is only called if the kind of
    /// the operation matters.
    pub(super) fn on_start(&mut self, client: usize, operation: &dyn Fn() -> Value, now: Time) {
        self.seen += 1;
        if !self.is_watched[client] {
            return;
        }
        let counted = &self.limit.operations;
        if !counted.is_empty() {
            let operation = operation();
            let kind = operation_kind(&operation);
            self.kinds.insert(kind.to_owned());
            if !counted.iter().any(|name| name == kind) {
                return;
            }
        }
        if self.waiting.is_empty() && now.since(self.ended_at) > self.limit.pause_max() {
            self.outage = None;
        }
        self.outage.get_or_insert(Outage { since: now, failures: 0 });
        self.waiting.insert(client, now);
    }

    /// Returns the description of a violation, if the outage is too long now. `ended` are the
    /// operations that have just ended.
    pub(super) fn check(&mut self, ended: &[EndedOperation], now: Time) -> Option<String> {
        let mut has_failure = false;
        for EndedOperation { client, outcome, .. } in ended {
            if self.waiting.remove(client).is_none() {
                continue;
            }
            self.ended_at = now;
            if *outcome == OutcomeKind::Ok {
                let others_wait = !self.waiting.is_empty();
                self.outage = others_wait.then_some(Outage { since: now, failures: 0 });
            } else if let Some(outage) = &mut self.outage {
                outage.failures += 1;
                has_failure = true;
            }
        }
        let Outage { since, failures } = self.outage?;
        let Availability { outage_max, operations, region } = self.limit;
        let is_too_long = has_failure && now.since(since) >= outage_max.0
            || self.due().is_some_and(|due| due <= now);
        is_too_long.then(|| {
            let kinds = match &operations[..] {
                [] => "operation".to_owned(),
                kinds => format!("`{}`", kinds.join("` or `")),
            };
            let place = region.as_ref().map_or(String::new(), |name| format!(" in {name}"));
            format!(
                "no {kinds}{place} has succeeded for {outage_max}, from {since} to {now}: \
                 {failures} ended without success, {} in progress",
                self.waiting.len()
            )
        })
    }

    /// Returns when the outage is too long, unless an operation ends earlier.
    pub(super) fn due(&self) -> Option<Time> {
        let oldest = *self.waiting.values().min()?;
        Some((self.outage?.since + self.limit.outage_max.0).max(oldest + self.limit.patience()))
    }

    /// Describes a kind of operation that should count, but that no client has started. Its name
    /// may be misspelt.
    pub(super) fn missing_kind(&self) -> Option<String> {
        let missing = self.limit.operations.iter().find(|kind| !self.kinds.contains(*kind))?;
        let started: Vec<&str> = self.kinds.iter().map(String::as_str).collect();
        Some(format!(
            "no client has started `{missing}` of `availability.operations`, only [{}]",
            started.join(", ")
        ))
    }
}
