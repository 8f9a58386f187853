//! Explains a [`Contradiction`].

use super::Contradiction;
use crate::linearizable::explain::Failure;
use crate::linearizable::machine::Item;
use crate::{Blocked, Counterexample, Possible, Start};
use rustc_hash::FxHashSet;

/// Shows the anchor, the required writes and the target. If the target needs an open write
/// that has already taken effect, also shows the operation that proves this.
pub(in crate::linearizable) fn explain(
    failure: &Failure<'_>,
    found: &Contradiction,
) -> Counterexample {
    let Failure { machine, items, .. } = failure;
    let item = |id: u32| *items.iter().find(|item| item.id == id).unwrap_or(&items[0]);
    let target = item(found.target);
    let witnesses: FxHashSet<u32> = found.witnesses.iter().copied().collect();
    let has_seen_the_same = |item: &&Item| {
        witnesses.contains(&item.id)
            && item.id != found.anchor
            && machine.state_after(item.kind).is_some_and(|it| machine.is_legal(it, target.kind))
    };
    let mut shown: Vec<Item> = items.iter().rfind(has_seen_the_same).copied().into_iter().collect();
    shown.push(item(found.anchor));
    shown.extend(found.required.iter().map(|id| item(*id)));
    let state = shown.iter().fold(failure.initial, |state, item| after(failure, state, item));
    shown.push(target);
    let is_other_write = |item: &&Item| {
        Some(item.called) < target.returned
            && !machine.kinds()[item.kind as usize].is_read_only
            && shown.iter().all(|one| one.id != item.id)
    };
    let describe = |state| machine.describe_state(failure.only_key, state);
    Counterexample {
        key: failure.key.clone(),
        start: Start {
            time_ns: None,
            completed: 0,
            states: vec![describe(failure.initial)],
            open: items.iter().filter(is_other_write).count(),
            last: None,
        },
        operations: shown.iter().map(|item| (failure.show)(item.id)).collect(),
        longest: (0..shown.len() - 1).collect(),
        state: describe(state),
        blocked: vec![Blocked {
            operation: shown.len() - 1,
            needs: machine.needs(target.kind),
            possible: last_possible(failure, &target),
        }],
    }
}

/// Returns the state after an operation. It stays the same if the operation needs a helper first,
/// and does not determine the state.
fn after(failure: &Failure<'_>, state: u32, item: &Item) -> u32 {
    let step = || failure.machine.step(state, item.kind).map(|next| next.state);
    failure.machine.state_after(item.kind).or_else(step).unwrap_or(state)
}

/// Executes the operations in order of invocation, and returns the last that makes the target
/// legal.
fn last_possible(failure: &Failure<'_>, target: &Item) -> Possible {
    let machine = &failure.machine;
    let mut state = failure.initial;
    let at_first = machine.is_legal(state, target.kind);
    let mut last = None;
    for item in failure.items.iter().take_while(|item| item.called < target.called) {
        let next = after(failure, state, item);
        // A read counts only if it is the first to show a state that no write has led to.
        let is_write = !machine.kinds()[item.kind as usize].is_read_only;
        if next != state && (is_write || last.is_none()) && machine.is_legal(next, target.kind) {
            last = Some(item.id);
        }
        if item.returned.is_some() {
            state = next;
        }
    }
    match last {
        Some(id) => Possible::After((failure.show)(id)),
        None if at_first => Possible::AtFirst,
        None => Possible::Never,
    }
}
