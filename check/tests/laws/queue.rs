//! Compares the law of queues with its definition. If every dequeue is answered with an element,
//! the law is equivalent to linearizability.

use super::{OperationRef, answer, as_model, begins, ends, may_happen, number, variant_names};
use crate::random::{brute_force, cases, moves, play};
use proptest::prelude::*;
use splitbrain_check::laws::queue::{Op, Ret, Settings, Violation, check};
use splitbrain_check::models::queue as model;
use splitbrain_check::transactions::Name;
use splitbrain_check::{History, Outcome, ProcessId};
use std::collections::{BTreeSet, VecDeque};

fn name(n: usize) -> Name {
    Name::Number(n.cast_signed() as i64)
}

/// The time of an element in the queue, as indexes of events.
struct Stay {
    element: Name,
    enqueue_started: usize,
    enqueue_ended: usize,
    dequeue_started: usize,
    dequeue_ended: usize,
}

fn dequeued(operation: &OperationRef<'_, Op, Ret>) -> Vec<Name> {
    let answer = answer(operation);
    let elements =
        answer.iter().flat_map(|ret| ret.element.iter().chain(ret.elements.iter().flatten()));
    elements.cloned().collect()
}

fn naive(history: &History<Op, Ret>, settings: Settings) -> BTreeSet<(&'static str, Option<Name>)> {
    let operations = history.operations().expect("well-formed");
    let takes =
        |operation: &&OperationRef<'_, Op, Ret>| !matches!(operation.op, Op::Enqueue { .. });
    // A dequeue without an answer may have taken the element.
    let may_be_taken = operations.iter().filter(takes).any(|taker| taker.outcome == Outcome::Info);
    let mut found = BTreeSet::new();
    let (mut stays, mut missing) = (Vec::new(), Vec::new());
    for element in (0..16).map(name) {
        let enqueue = operations.iter().find(|enqueue| {
            let enqueued = matches!(enqueue.op, Op::Enqueue { element: put } if *put == element);
            enqueued && may_happen(enqueue)
        });
        let takers = operations.iter().flat_map(|taker| {
            let times = dequeued(taker).iter().filter(|out| **out == element).count();
            vec![taker; times]
        });
        let possible = |taker: &&OperationRef<'_, Op, Ret>| {
            enqueue.is_some_and(|put| begins(put) < ends(taker))
        };
        let (real, made_up): (Vec<_>, Vec<_>) = takers.partition(possible);
        if !made_up.is_empty() {
            found.insert(("unexpected", Some(element.clone())));
        }
        if real.len() > 1 && !settings.redelivers {
            found.insert(("duplicate", Some(element.clone())));
        }
        let Some(enqueue) = enqueue else { continue };
        if real.is_empty() && ends(enqueue) != usize::MAX {
            missing.push((element.clone(), ends(enqueue)));
        }
        if real.is_empty() && may_be_taken {
            continue;
        }
        let dequeue_ended = real.first().map_or(usize::MAX, |taker| ends(taker));
        stays.push(Stay {
            element,
            enqueue_started: begins(enqueue),
            enqueue_ended: ends(enqueue).min(dequeue_ended),
            dequeue_started: real.first().map_or(usize::MAX, |taker| begins(taker)),
            dequeue_ended,
        });
    }
    // Returns the missing elements, if too many are left for the queue to be empty at this time.
    let left = |(from, to): (usize, usize)| {
        let unknown = operations.iter().filter(takes).filter(|one| one.outcome == Outcome::Info);
        let unknown = unknown.filter(|taker| begins(taker) < to);
        let taken: usize = unknown.map(|one| if *one.op == (Op::Drain {}) { 16 } else { 1 }).sum();
        let inside: Vec<_> = missing.iter().filter(|(_, enqueued)| *enqueued < from).collect();
        (inside.len() > taken).then_some(inside)
    };
    let times = |op: Op| {
        let is_empty = |ret: &Ret| ret.element.is_none();
        let empty = operations.iter().filter(move |one| *one.op == op);
        let empty = empty.filter(move |one| answer(one).is_some_and(is_empty));
        empty.map(|one| (begins(one), ends(one)))
    };
    if settings.drained {
        let lost = times(Op::Drain {}).chain([(usize::MAX, usize::MAX)]).filter_map(left).flatten();
        found.extend(lost.map(|(element, _)| ("lost", Some(element.clone()))));
    }
    if !settings.redelivers && times(Op::Dequeue {}).any(|time| left(time).is_some()) {
        found.insert(("not empty", None));
    }
    for first in &stays {
        let overtakes = |second: &Stay| {
            first.enqueue_ended < second.enqueue_started
                && second.dequeue_ended < first.dequeue_started
        };
        if settings.ordered
            && stays.iter().any(|second| second.element != first.element && overtakes(second))
        {
            found.insert(("reordered", None));
        }
        for taker in &operations {
            let nothing = matches!(taker.op, Op::Dequeue {})
                && answer(taker).is_some_and(|ret| ret.element.is_none());
            if !settings.redelivers
                && nothing
                && first.enqueue_ended < begins(taker)
                && ends(taker) < first.dequeue_started
            {
                found.insert(("not empty", None));
            }
        }
    }
    found
}

fn found(history: &History<Op, Ret>, settings: Settings) -> BTreeSet<(&'static str, Option<Name>)> {
    let kind = |violation| match violation {
        Violation::Lost { element, .. } => ("lost", Some(element)),
        Violation::Duplicate { element, .. } => ("duplicate", Some(element)),
        Violation::Unexpected { element, .. } => ("unexpected", Some(element)),
        // The law may name any of several reordered elements.
        Violation::Reordered { .. } => ("reordered", None),
        Violation::NotEmpty { .. } => ("not empty", None),
        Violation::EnqueuedTwice { .. } => unreachable!("each element is enqueued once"),
    };
    let found = check(history, settings).expect("well-formed");
    found.into_iter().map(kind).collect()
}

/// Returns the verdict of the brute force for the model of a queue.
fn is_linearizable(history: &History<Op, Ret>) -> bool {
    let op = |op: &Op| match op {
        Op::Enqueue { element } => model::Op::Enqueue(number(element)),
        Op::Dequeue {} | Op::Drain {} => model::Op::Dequeue,
    };
    let ret = |op: &Op, ret: &Ret| match op {
        Op::Enqueue { .. } => model::Ret::Done,
        Op::Dequeue {} | Op::Drain {} => model::Ret::Taken(ret.element.as_ref().map(number)),
    };
    brute_force(&model::Queue, &as_model(history, op, ret))
}

proptest! {
    #![proptest_config(cases(20_000))]

    #[test]
    fn a_queue_agrees_with_the_definition(
        moves in moves(44),
        (lies, unknown) in (0..6_u8, 0..5_u8),
        (ordered, redelivers, drained, drains) in any::<(bool, bool, bool, bool)>(),
    ) {
        let op = |n: usize, _: usize, a: u8, b: u8| match a % 2 {
            0 => Op::Enqueue { element: name(n) },
            _ if drains && b.is_multiple_of(4) => Op::Drain {},
            _ => Op::Dequeue {},
        };
        let mut inside = VecDeque::new();
        let history = play(&moves, (9, lies, unknown), op, |_, op, lie| match op {
            Op::Enqueue { element } => {
                inside.push_back(element.clone());
                Ret::default()
            }
            Op::Drain {} => Ret { element: None, elements: Some(inside.drain(..).collect()) },
            Op::Dequeue {} => {
                let element = match lie {
                    // A wrong answer: another element, an invented one, or none.
                    Some(choice) if choice % 3 == 0 => inside.pop_back(),
                    Some(choice) if choice % 3 == 1 => Some(name(usize::from(choice) % 10)),
                    Some(_) => None,
                    None => inside.pop_front(),
                };
                Ret { element, elements: None }
            }
        });
        let settings = Settings { ordered, redelivers, drained };
        prop_assert_eq!(found(&history, settings), naive(&history, settings), "{:?} {:#?}", settings, history);
        if drains {
            return Ok(());
        }
        let strict = Settings { ordered: true, redelivers: false, drained: false };
        let violated = !found(&history, strict).is_empty();
        let linearizable = is_linearizable(&history);
        prop_assert!(!(violated && linearizable), "{history:#?}");
        // The law finds every violation if no answer reports an empty queue and every dequeue was
        // answered.
        let operations = history.operations().expect("well-formed");
        let clear = operations.iter().all(|taker| match (taker.op, taker.outcome) {
            (Op::Enqueue { .. }, _) | (_, Outcome::Fail) => true,
            (_, Outcome::Ok(ret)) => ret.element.is_some(),
            (_, Outcome::Info) => false,
        });
        prop_assert!(!clear || violated != linearizable, "{history:#?}");
    }
}

const FIFO: Settings = Settings { ordered: true, redelivers: false, drained: true };

/// Creates a history of operations, each with the times of its start and end: `+1` (enqueue), `-1`
/// (dequeue), `-` (dequeue of an empty queue), `!1` (failed enqueue), `?1` (unknown enqueue) or
/// `?` (unknown dequeue).
fn history(operations: &[(&str, u64, u64)]) -> History<Op, Ret> {
    let mut events = Vec::new();
    for (process, (text, from, to)) in (0..).zip(operations) {
        events.push((*from, ProcessId(process), *text, true));
        events.push((*to, ProcessId(process), *text, false));
    }
    events.sort_unstable();
    let mut history = History::new();
    for (time, process, text, invoked) in events {
        let (kind, number) = text.split_at(1);
        let name = number.parse().ok().map(Name::Number);
        let enqueue = kind != "-" && name.is_some();
        match (invoked, kind, name) {
            (true, _, Some(element)) if enqueue => {
                history.invoke(time, process, Op::Enqueue { element });
            }
            (true, ..) => history.invoke(time, process, Op::Dequeue {}),
            (false, "!", _) => history.fail(time, process),
            (false, "?", _) => history.info(time, process),
            (false, "-", element) => {
                let elements = None;
                history.ok(time, process, Ret { element, elements });
            }
            (false, ..) => history.ok(time, process, Ret::default()),
        }
    }
    history
}

fn violations(settings: Settings, operations: &[(&str, u64, u64)]) -> Vec<String> {
    variant_names(&check(&history(operations), settings).unwrap())
}

#[test]
fn each_element_is_dequeued_once() {
    assert_eq!(violations(FIFO, &[("+1", 0, 1), ("-1", 2, 3), ("-", 4, 5)]), [""; 0]);
    assert_eq!(violations(FIFO, &[("+1", 0, 1)]), ["Lost"]);
    assert_eq!(violations(FIFO, &[("+1", 0, 1), ("?", 2, 3)]), [""; 0]);
    assert_eq!(violations(FIFO, &[("+1", 0, 1), ("+2", 2, 3), ("?", 4, 5)]), ["Lost", "Lost"]);
    assert_eq!(violations(FIFO, &[("+1", 0, 1), ("-", 2, 3), ("?", 4, 5)]), ["NotEmpty"]);
    assert_eq!(violations(FIFO, &[("?1", 0, 1)]), [""; 0]);
    assert_eq!(violations(FIFO, &[("!1", 0, 1), ("-1", 2, 3)]), ["Unexpected"]);
    assert_eq!(violations(FIFO, &[("-1", 0, 1), ("+1", 2, 3)]), ["Unexpected", "Lost"]);
    let twice = [("+1", 0, 1), ("-1", 2, 3), ("-1", 4, 5)];
    assert_eq!(violations(FIFO, &twice), ["Duplicate"]);
    let at_least_once = Settings { redelivers: true, ..FIFO };
    assert_eq!(violations(at_least_once, &twice), [""; 0]);
    assert_eq!(violations(FIFO, &[("+1", 0, 1), ("+1", 2, 3), ("-1", 4, 5)]), ["EnqueuedTwice"]);
}

#[test]
fn elements_are_dequeued_in_order() {
    let bad = [("+1", 0, 1), ("+2", 2, 3), ("-2", 4, 5), ("-1", 6, 7)];
    assert_eq!(violations(FIFO, &bad), ["Reordered"]);
    let unordered = Settings { ordered: false, ..FIFO };
    assert_eq!(violations(unordered, &bad), [""; 0]);
    let concurrent_enqueues = [("+1", 0, 3), ("+2", 1, 2), ("-2", 4, 5), ("-1", 6, 7)];
    assert_eq!(violations(FIFO, &concurrent_enqueues), [""; 0]);
    let concurrent_dequeues = [("+1", 0, 1), ("+2", 2, 3), ("-2", 4, 6), ("-1", 5, 7)];
    assert_eq!(violations(FIFO, &concurrent_dequeues), [""; 0]);
}

#[test]
fn a_dequeue_finds_nothing_only_in_an_empty_queue() {
    let bad = [("+1", 0, 1), ("-", 2, 3), ("-1", 4, 5)];
    assert_eq!(violations(FIFO, &bad), ["NotEmpty"]);
    let leaving = [("+1", 0, 1), ("-", 2, 5), ("-1", 3, 4)];
    assert_eq!(violations(FIFO, &leaving), [""; 0]);
    let entering = [("+1", 0, 2), ("-", 1, 3), ("-1", 4, 5)];
    assert_eq!(violations(FIFO, &entering), [""; 0]);
}
