//! Checks the weak levels of lists by their definition: for every order of commits, it computes the
//! list that each read must return from the transactions that it sees.

use splitbrain_check::transactions::{History, Key, Micro, Status, Value, WeakLevel};

/// Returns whether an order of commits satisfies the level.
pub(crate) fn possible(history: &History, level: WeakLevel) -> bool {
    let all = history.transactions();
    let is_read = |writer: usize| {
        (0..all.len()).any(|reader| {
            all[reader].status == Status::Ok && reads_from(history, writer, reader, usize::MAX)
        })
    };
    let is_committed = |index: &usize| match all[*index].status {
        Status::Ok => true,
        Status::Info => is_read(*index),
        Status::Fail => false,
    };
    any_order(history, level, &mut (0..all.len()).filter(is_committed).collect::<Vec<_>>(), 0)
}

fn any_order(history: &History, level: WeakLevel, order: &mut [usize], fixed: usize) -> bool {
    if fixed == order.len() {
        return agrees(history, level, order);
    }
    (fixed..order.len()).any(|next| {
        order.swap(fixed, next);
        let found = any_order(history, level, order, fixed + 1);
        order.swap(fixed, next);
        found
    })
}

fn steps(history: &History, transaction: usize) -> &[Micro] {
    history.micros(&history.transactions()[transaction])
}

fn appended(steps: &[Micro], list: Key) -> Vec<Value> {
    let element = |step: &Micro| match *step {
        Micro::Append { key, element } if key == list => Some(element),
        _ => None,
    };
    steps.iter().filter_map(element).collect()
}

/// Returns whether one of the first `count` steps of the reader returns an element of the writer.
fn reads_from(history: &History, writer: usize, reader: usize, count: usize) -> bool {
    steps(history, reader).iter().take(count).any(|step| match *step {
        Micro::ReadList { key, elements: Some(list) } if writer != reader => {
            appended(steps(history, writer), key)
                .iter()
                .any(|one| history.elements(list).contains(one))
        }
        _ => false,
    })
}

fn agrees(history: &History, level: WeakLevel, order: &[usize]) -> bool {
    let all = history.transactions();
    let direct = |a: usize, b: usize| {
        all[a].process == all[b].process && a < b || reads_from(history, a, b, usize::MAX)
    };
    // For each transaction, those on which it depends.
    let mut past: Vec<Vec<usize>> = vec![Vec::new(); all.len()];
    for (place, &reader) in order.iter().enumerate() {
        if order[place..].iter().any(|later| direct(*later, reader)) {
            return false;
        }
        let causes = order[..place].iter().filter(|cause| direct(**cause, reader));
        past[reader] = causes.flat_map(|cause| [&past[*cause][..], &[*cause]].concat()).collect();
        let own = steps(history, reader);
        for (at, step) in own.iter().enumerate() {
            let Micro::ReadList { key, elements: Some(list) } = *step else { continue };
            let is_seen = |writer: &&usize| match level {
                WeakLevel::ReadCommitted => reads_from(history, **writer, reader, at + 1),
                WeakLevel::ReadAtomic => direct(**writer, reader),
                WeakLevel::Causal => past[reader].contains(writer),
            };
            let seen = order[..place].iter().filter(is_seen).map(|writer| steps(history, *writer));
            let expected = seen.chain([&own[..at]]).flat_map(|steps| appended(steps, key));
            if !expected.eq(history.elements(list).iter().copied()) {
                return false;
            }
        }
    }
    true
}
