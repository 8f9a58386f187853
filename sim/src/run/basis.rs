//! The data from which the text of a verdict was written. Pages and JSON use this data, and never
//! read the text.

use crate::protocol::Contradiction;
use crate::span::Span;
use splitbrain_core::NodeId;
use splitbrain_history::{Counterexample, Possible, Shown};
use std::cell::RefCell;
use std::collections::BTreeMap;

/// [`Verdict`](super::Verdict) cannot get new fields, so the trace has this.
#[derive(Clone, Debug)]
pub(crate) enum Basis {
    Refuted(Refutation),
    Overdue(Overdue),
    /// The cluster cannot recover, and these servers have damaged disks.
    Unrecoverable(Vec<NodeId>),
}

/// The healed cluster has not recovered in time.
#[derive(Clone, Debug)]
pub(crate) struct Overdue {
    /// What has not happened: `no leader`.
    pub(crate) lack: &'static str,
    pub(crate) within: Span,
    /// What the cluster is still waiting for.
    pub(crate) reason: String,
}

impl Overdue {
    /// `start` names the moment from which the time counts.
    pub(crate) fn describe(&self, start: &str) -> String {
        format!("{} within {} after {start}: {}", self.lack, self.within, self.reason)
    }
}

/// The proof that a history is not linearizable.
#[derive(Clone, Debug)]
pub(crate) struct Refutation {
    pub(crate) counterexample: Counterexample,
    /// For each operation of the counterexample: the words of its model, without client and times.
    pub(crate) words: BTreeMap<usize, String>,
}

thread_local! {
    /// The refutations that checkers have offered, each with its text. `None` if nobody collects them.
    static OFFERED: RefCell<Option<Vec<(String, Refutation)>>> = const { RefCell::new(None) };
}

/// The refutations that were found while a history was judged.
pub(super) struct Offers(Vec<(String, Refutation)>);

impl Refutation {
    /// Passes a counterexample with the text `what` to the run that is being judged on this thread.
    ///
    /// It cannot be returned: between the checker and the run is the `judge` of a user's protocol,
    /// and its [`Judgement`](crate::protocol::Judgement) has no room for it.
    pub(crate) fn offer(
        what: &str,
        counterexample: &Counterexample,
        describe: &dyn Fn(usize) -> Option<String>,
    ) {
        if OFFERED.with_borrow(Option::is_none) {
            return;
        }
        let mut counterexample = counterexample.clone();
        let described = |shown: &mut Shown| Some((shown.operation, describe(shown.operation)?));
        let words = operations_of(&mut counterexample).filter_map(described).collect();
        let offer = (what.to_owned(), Refutation { counterexample, words });
        OFFERED.with_borrow_mut(|offered| offered.as_mut().map(|all| all.push(offer)));
    }

    /// Calls `judge`, and also returns what it has offered.
    pub(super) fn collect<T>(judge: impl FnOnce() -> T) -> (T, Offers) {
        OFFERED.set(Some(Vec::new()));
        (judge(), Offers(OFFERED.take().unwrap_or_default()))
    }
}

impl Offers {
    /// Returns the refutation that a judgement reports, with the positions that its operations have in
    /// the whole run. A checker may have seen only a part of the history.
    pub(super) fn reported(self, what: &str, found: &Contradiction) -> Option<Refutation> {
        let (_, Refutation { mut counterexample, words }) =
            self.0.into_iter().rfind(|(text, _)| what.contains(text))?;
        let own = Contradiction::from(&counterexample);
        if (own.operations.len(), own.mentioned.len())
            != (found.operations.len(), found.mentioned.len())
        {
            return None;
        }
        let all = |it: &Contradiction| [&it.operations[..], &it.mentioned].concat();
        let positions: BTreeMap<usize, usize> = all(&own).into_iter().zip(all(found)).collect();
        operations_of(&mut counterexample).for_each(|it| it.operation = positions[&it.operation]);
        let words = words.into_iter().map(|(own, words)| (positions[&own], words)).collect();
        Some(Refutation { counterexample, words })
    }
}

fn operations_of(counterexample: &mut Counterexample) -> impl Iterator<Item = &mut Shown> {
    let Counterexample { start, operations, blocked, .. } = counterexample;
    let after = blocked.iter_mut().filter_map(|blocked| match &mut blocked.possible {
        Possible::After(shown) => Some(shown),
        Possible::AtFirst | Possible::Never => None,
    });
    operations.iter_mut().chain(&mut start.last).chain(after)
}
