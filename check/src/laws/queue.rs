//! A queue of distinct elements. Each element is enqueued once. [`Settings`] contain the
//! guarantees: whether the order matters, and whether an element can be dequeued again. In Jepsen's
//! `total-queue` workload, the order does not matter, and no element is dequeued again.
//!
//! The checks of the order and of empty answers look for two patterns (Henzinger, Sezgin &
//! Vafeiadis, "Aspect-oriented linearizability proofs", CONCUR 2013): an element was enqueued
//! before another one and dequeued after it, or a dequeue found nothing while the queue contained
//! an element. A history without these patterns may still not be linearizable: several elements
//! together can show that a queue was not empty.

use super::show;
use crate::transactions::Name;
use crate::{History, HistoryError, Operation, Outcome, Shown};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An operation. In JSON: `{"f":"enqueue","element":1}` has the answer `{}`; `{"f":"dequeue"}` has
/// the answer `{"element":1}`, or `{}` if the queue is empty; `{"f":"drain"}` has the answer
/// `{"elements":[1,2]}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "snake_case", deny_unknown_fields)]
pub enum Op {
    /// Puts an element at the end.
    Enqueue {
        /// The element.
        element: Name,
    },
    /// Takes the first element.
    Dequeue {},
    /// Takes all elements, one by one.
    Drain {},
}

/// The answer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ret {
    /// The answer to [`Op::Dequeue`]: the element, or `None` if the queue was empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub element: Option<Name>,
    /// The answer to [`Op::Drain`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elements: Option<Vec<Name>>,
}

/// The guarantees of the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Whether elements are dequeued in the order in which they were enqueued.
    pub ordered: bool,
    /// Whether an element may be dequeued more than once.
    pub redelivers: bool,
    /// Whether the queue is empty at the end, so that an element that was not dequeued is lost.
    pub drained: bool,
}

/// A violation of a queue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// An element was enqueued, but never dequeued.
    #[error("{element} is lost: {} was confirmed, but it was never dequeued", .enqueue.words)]
    Lost {
        /// The element.
        element: Name,
        /// The enqueue.
        enqueue: Shown,
    },
    /// An element was enqueued once and dequeued twice.
    #[error("{element} was dequeued twice: by {} and by {}", .first.words, .second.words)]
    Duplicate {
        /// The element.
        element: Name,
        /// The first operation.
        first: Shown,
        /// The second operation.
        second: Shown,
    },
    /// An element was dequeued that had not been enqueued.
    #[error("{element} was dequeued by {}, but had not been enqueued", .dequeue.words)]
    Unexpected {
        /// The element.
        element: Name,
        /// The dequeue.
        dequeue: Shown,
    },
    /// An element was dequeued after one that had been enqueued later.
    #[error("{} was complete before {}, but {} was complete before {first} was dequeued", .first_in.words, .second_in.words, .second_out.words)]
    Reordered {
        /// The element that was dequeued too late, or never.
        first: Name,
        /// The operation that enqueued it.
        first_in: Shown,
        /// The operation that enqueued the later element.
        second_in: Shown,
        /// The operation that dequeued the later element.
        second_out: Shown,
    },
    /// A dequeue found nothing, although the queue was not empty.
    #[error("{} found nothing, but the queue contained {element} since {}", .dequeue.words, .enqueue.words)]
    NotEmpty {
        /// An element that the queue contained.
        element: Name,
        /// The operation that enqueued it.
        enqueue: Shown,
        /// The dequeue.
        dequeue: Shown,
    },
    /// An element was enqueued twice, so that its dequeues are ambiguous. This is a fault of the
    /// history, not of the queue.
    #[error("{element} was enqueued twice: by {} and by {}", .first.words, .second.words)]
    EnqueuedTwice {
        /// The element.
        element: Name,
        /// The first operation.
        first: Shown,
        /// The second operation.
        second: Shown,
    },
}

impl Violation {
    /// Returns the operations of the violation, in the order of the message.
    pub fn operations(&self) -> Vec<&Shown> {
        match self {
            Violation::Lost { enqueue, .. } => vec![enqueue],
            Violation::Duplicate { first, second, .. }
            | Violation::EnqueuedTwice { first, second, .. } => vec![first, second],
            Violation::Unexpected { dequeue, .. } => vec![dequeue],
            Violation::Reordered { first_in, second_in, second_out, .. } => {
                vec![first_in, second_in, second_out]
            }
            Violation::NotEmpty { enqueue, dequeue, .. } => vec![enqueue, dequeue],
        }
    }
}

/// The events at which an element was enqueued and dequeued.
#[derive(Clone, Copy)]
struct Timeline<'a> {
    element: &'a Name,
    /// The index of the operation that enqueued the element.
    enqueue: usize,
    enqueue_invoked: usize,
    /// The event at which the enqueue had certainly taken effect, or [`NEVER`] if that is unknown.
    enqueued: usize,
    /// [`NEVER`] if the element was not dequeued.
    dequeue_invoked: usize,
    /// [`NEVER`] if the element was not dequeued.
    dequeue_completed: usize,
    /// The index of the first operation that dequeued the element.
    dequeue: Option<usize>,
}

const NEVER: usize = usize::MAX;

type Operations<'a> = [Operation<&'a Op, &'a Ret>];

/// Returns all violations. Each element that is dequeued too late is named once.
///
/// A dequeue of unknown outcome may have taken one element, and such a drain any number. If more
/// elements are missing than these operations can have taken, each of them is [`Violation::Lost`],
/// because the history does not show which of them were taken.
///
/// # Errors
/// If the events of the history contradict each other.
pub fn check(
    history: &History<Op, Ret>,
    settings: Settings,
) -> Result<Vec<Violation>, HistoryError> {
    Ok(examine(history, settings)?.0)
}

/// Does the same as [`check`]. Also returns how many of the lost elements may have been taken by
/// dequeues of unknown outcome.
pub(crate) fn examine(
    history: &History<Op, Ret>,
    settings: Settings,
) -> Result<(Vec<Violation>, usize), HistoryError> {
    let operations = history.operations()?;
    let mut found = Vec::new();
    let mut timelines = check_enqueues(&operations, &mut found);
    check_dequeues(&operations, settings, &mut timelines, &mut found);
    let mut timelines: Vec<Timeline<'_>> = timelines.into_values().collect();
    let missing = Missing::new(&operations, &timelines);
    let mut maybe_taken = 0;
    if settings.drained {
        // The queue is empty at the end, and at some moment of each drain.
        let drains = operations.iter().rev().filter(|operation| *operation.op == Op::Drain {});
        let drains =
            drains.filter_map(|drain| Some((drain.invoked.event, super::completion_event(drain)?)));
        let mut empty = std::iter::once((NEVER, NEVER)).chain(drains);
        if let Some((from, to)) = empty.find(|(from, to)| missing.last(*from, *to).is_some()) {
            maybe_taken = missing.takers_before(to);
            let lost = timelines.iter().filter(|one| one.dequeue.is_none() && one.enqueued < from);
            found.extend(lost.map(|timeline| Violation::Lost {
                element: timeline.element.clone(),
                enqueue: describe(&operations, timeline.enqueue),
            }));
        }
    }
    if missing.takers_before(NEVER) > 0 {
        // It is unknown when the others left the queue.
        timelines.retain(|timeline| timeline.dequeue.is_some());
    }
    if settings.ordered {
        check_order(&operations, &timelines, &mut found);
    }
    if !settings.redelivers {
        check_empty_answers(&operations, &timelines, &missing, &mut found);
    }
    Ok((found, maybe_taken))
}

/// The elements that no answer contains, and the operations of unknown outcome that may have taken
/// them.
struct Missing<'a> {
    /// The elements whose enqueue was confirmed, in order of confirmation.
    elements: Vec<Timeline<'a>>,
    /// The invocations of dequeues of unknown outcome.
    dequeues: Vec<usize>,
    /// The first invocation of a drain of unknown outcome, or [`NEVER`].
    drain: usize,
}

impl<'a> Missing<'a> {
    fn new(operations: &Operations<'a>, timelines: &[Timeline<'a>]) -> Missing<'a> {
        let mut elements = timelines.to_vec();
        elements.retain(|timeline| timeline.dequeue.is_none() && timeline.enqueued != NEVER);
        elements.sort_by_key(|timeline| timeline.enqueued);
        let unknown = |op: Op| {
            let unknown = operations.iter().filter(|one| one.outcome == Outcome::Info);
            unknown.filter(move |one| *one.op == op).map(|one| one.invoked.event)
        };
        let drain = unknown(Op::Drain {}).next().unwrap_or(NEVER);
        Missing { elements, dequeues: unknown(Op::Dequeue {}).collect(), drain }
    }

    /// Returns how many elements can have been taken before this event.
    fn takers_before(&self, event: usize) -> usize {
        if self.drain < event {
            return usize::MAX;
        }
        self.dequeues.partition_point(|invoked| *invoked < event)
    }

    /// If the queue cannot have been empty between these events, returns the last of the elements
    /// that were enqueued before them.
    fn last(&self, from: usize, to: usize) -> Option<&Timeline<'a>> {
        let count = self.elements.partition_point(|timeline| timeline.enqueued < from);
        self.elements[..count].last().filter(|_| count > self.takers_before(to))
    }
}

fn check_enqueues<'a>(
    operations: &Operations<'a>,
    found: &mut Vec<Violation>,
) -> BTreeMap<&'a Name, Timeline<'a>> {
    let mut timelines: BTreeMap<&Name, Timeline<'_>> = BTreeMap::new();
    for (index, operation) in operations.iter().enumerate() {
        let (Op::Enqueue { element }, false) = (operation.op, operation.outcome == Outcome::Fail)
        else {
            continue;
        };
        if let Some(first) = timelines.get(element) {
            found.push(Violation::EnqueuedTwice {
                element: element.clone(),
                first: describe(operations, first.enqueue),
                second: describe(operations, index),
            });
            continue;
        }
        let timeline = Timeline {
            element,
            enqueue: index,
            enqueue_invoked: operation.invoked.event,
            enqueued: super::completion_event(operation).unwrap_or(NEVER),
            dequeue_invoked: NEVER,
            dequeue_completed: NEVER,
            dequeue: None,
        };
        timelines.insert(element, timeline);
    }
    timelines
}

fn check_dequeues<'a>(
    operations: &Operations<'a>,
    settings: Settings,
    timelines: &mut BTreeMap<&'a Name, Timeline<'a>>,
    found: &mut Vec<Violation>,
) {
    for (index, operation) in operations.iter().enumerate() {
        let (Outcome::Ok(ret), Some(completed)) = (operation.outcome, operation.completed) else {
            continue;
        };
        for element in ret.element.iter().chain(ret.elements.iter().flatten()) {
            let timeline = timelines.get_mut(element);
            let Some(timeline) =
                timeline.filter(|timeline| timeline.enqueue_invoked < completed.event)
            else {
                found.push(Violation::Unexpected {
                    element: element.clone(),
                    dequeue: describe(operations, index),
                });
                continue;
            };
            if let Some(first) = timeline.dequeue {
                if !settings.redelivers {
                    found.push(Violation::Duplicate {
                        element: element.clone(),
                        first: describe(operations, first),
                        second: describe(operations, index),
                    });
                }
                continue;
            }
            timeline.dequeue = Some(index);
            timeline.dequeue_invoked = operation.invoked.event;
            timeline.dequeue_completed = completed.event;
            // The enqueue had taken effect by then, whatever its outcome is.
            timeline.enqueued = timeline.enqueued.min(completed.event);
        }
    }
}

/// Returns a function that takes an event. Of the elements that were certainly enqueued before this
/// event, the function returns the one that was dequeued last. The events must ascend from call to
/// call.
fn last_dequeued<'p, 'a>(
    timelines: &'p [Timeline<'a>],
) -> impl FnMut(usize) -> Option<&'p Timeline<'a>> {
    let mut by_enqueue: Vec<&Timeline<'_>> =
        timelines.iter().filter(|timeline| timeline.enqueued != NEVER).collect();
    by_enqueue.sort_by_key(|timeline| timeline.enqueued);
    let mut rest = by_enqueue.into_iter().peekable();
    let mut last: Option<&Timeline<'_>> = None;
    move |event| {
        while let Some(timeline) = rest.next_if(|timeline| timeline.enqueued < event) {
            if last.is_none_or(|last| last.dequeue_invoked < timeline.dequeue_invoked) {
                last = Some(timeline);
            }
        }
        last
    }
}

/// Compares each element with one earlier element. Of the elements that had certainly been enqueued
/// before, this is the one that was dequeued last.
fn check_order(
    operations: &Operations<'_>,
    timelines: &[Timeline<'_>],
    found: &mut Vec<Violation>,
) {
    let mut by_invocation: Vec<&Timeline<'_>> =
        timelines.iter().filter(|timeline| timeline.dequeue_completed != NEVER).collect();
    by_invocation.sort_by_key(|timeline| timeline.enqueue_invoked);
    let mut last_before = last_dequeued(timelines);
    let mut named = Vec::new();
    for second in by_invocation {
        let last = last_before(second.enqueue_invoked);
        let Some(first) = last.filter(|first| second.dequeue_completed < first.dequeue_invoked)
        else {
            continue;
        };
        let Some(dequeue) = second.dequeue else {
            continue;
        };
        if named.last() != Some(&first.enqueue) {
            named.push(first.enqueue);
            found.push(Violation::Reordered {
                first: first.element.clone(),
                first_in: describe(operations, first.enqueue),
                second_in: describe(operations, second.enqueue),
                second_out: describe(operations, dequeue),
            });
        }
    }
}

/// Compares each answer that the queue is empty with one element. Of the elements that had
/// certainly been enqueued before, this is the one that was dequeued last. Also counts the missing
/// elements.
fn check_empty_answers(
    operations: &Operations<'_>,
    timelines: &[Timeline<'_>],
    missing: &Missing<'_>,
    found: &mut Vec<Violation>,
) {
    let mut last_before = last_dequeued(timelines);
    for (index, operation) in operations.iter().enumerate() {
        let (Op::Dequeue {}, Outcome::Ok(Ret { element: None, .. }), Some(completed)) =
            (operation.op, operation.outcome, operation.completed)
        else {
            continue;
        };
        let last = last_before(operation.invoked.event);
        let last = last.filter(|timeline| completed.event < timeline.dequeue_invoked);
        let last = last.or_else(|| missing.last(operation.invoked.event, completed.event));
        if let Some(timeline) = last {
            found.push(Violation::NotEmpty {
                element: timeline.element.clone(),
                enqueue: describe(operations, timeline.enqueue),
                dequeue: describe(operations, index),
            });
        }
    }
}

fn describe(operations: &Operations<'_>, index: usize) -> Shown {
    let operation = &operations[index];
    let words = match (operation.op, operation.outcome) {
        (Op::Enqueue { element }, _) => format!("enqueue {element}"),
        (Op::Drain {}, _) => "drain".to_owned(),
        (Op::Dequeue {}, Outcome::Ok(ret)) => match &ret.element {
            Some(element) => format!("dequeue -> {element}"),
            None => "dequeue -> nothing".to_owned(),
        },
        (Op::Dequeue {}, _) => "dequeue".to_owned(),
    };
    show(index, &words, operation)
}
