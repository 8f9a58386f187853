//! The state: keys with their values, versions and revisions, and the effects of operations.

use super::op::{Action, Compare, Op, Query, Relation, Span, Target, Transaction};
use super::ret::{Answer, Item, Ret};
use super::{Key, Value};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound;

/// The numbers that the model counts. A number that is not counted is 1 for every existing key, so
/// that a comparison with 0 still tells whether the key exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tracking {
    /// The version of each key: see `StoredKey::version`.
    pub versions: bool,
    /// The revisions of the creation and of the last change of each key. If they are counted, the
    /// versions are counted, too.
    pub revisions: bool,
}

/// The state of some keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Store {
    /// The revision of the last change. Constant if revisions are not counted.
    pub revision: u64,
    /// The keys that exist.
    pub keys: BTreeMap<Key, StoredKey>,
}

/// An existing key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StoredKey {
    /// Its value.
    pub value: Value,
    /// 1 after the creation of the key, and one more after each further write.
    pub version: u64,
    /// The revision that created it.
    pub create_revision: u64,
    /// The revision that changed it last.
    pub mod_revision: u64,
}

/// What is needed to undo an operation.
#[derive(Debug)]
pub struct Undo {
    revision: u64,
    /// The former states of the changed keys, in the order of the changes.
    keys: Vec<(Key, Option<StoredKey>)>,
}

impl StoredKey {
    /// Returns whether an answer can show the key as `item`. A number that the answer does not
    /// contain is not compared.
    fn matches(&self, item: &Item) -> bool {
        let is_equal =
            |actual: u64, answer: Option<u64>| answer.is_none_or(|count| count == actual);
        item.known_value().is_none_or(|value| self.value == *value)
            && is_equal(self.version, item.version)
            && is_equal(self.create_revision, item.create_revision)
            && is_equal(self.mod_revision, item.mod_revision)
    }
}

impl Store {
    /// Creates an empty store.
    pub fn new(first_revision: u64) -> Store {
        Store { revision: first_revision, keys: BTreeMap::new() }
    }

    /// Returns the size of the keys in bytes, without their strings, which other states share.
    pub(super) fn heap_bytes(&self) -> usize {
        self.keys.len() * size_of::<(Key, StoredKey)>()
    }

    /// Returns the keys of a range, in order.
    pub(super) fn range<'s>(
        &'s self,
        span: &'s Span,
    ) -> impl Iterator<Item = (&'s Key, &'s StoredKey)> {
        let from = Bound::Included(&*span.from);
        // `BTreeMap::range` panics if the end is before the start.
        let empty = span.to.as_ref().is_some_and(|to| *to <= span.from);
        let to = match &span.to {
            Some(to) if !empty => Bound::Excluded(&**to),
            Some(_) => Bound::Included(&*span.from),
            None => Bound::Unbounded,
        };
        let range = self.keys.range::<str, _>((from, to));
        range.take_while(move |_| !empty)
    }

    /// Returns whether a read of this state can return this answer.
    pub fn reads(&self, query: &Query, answer: &Answer) -> bool {
        match (query, answer) {
            (Query::Get { key }, Answer::Value(item)) => match (self.keys.get(key), item) {
                (Some(stored), Some(item)) => stored.matches(item),
                (stored, item) => stored.is_none() && item.is_none(),
            },
            (Query::Range { span, limit, count_only }, Answer::Range { entries, count }) => {
                let shown = if *count_only { 0 } else { limit.unwrap_or(u64::MAX) as usize };
                let mut entries = entries.iter();
                let are_equal = self.range(span).take(shown).all(|(key, stored)| {
                    entries.next().is_some_and(|(other, item)| key == other && stored.matches(item))
                });
                are_equal
                    && entries.next().is_none()
                    && count.is_none_or(|count| count == self.range(span).count() as u64)
            }
            _ => false,
        }
    }

    fn holds(&self, compare: &Compare) -> bool {
        let stored = self.keys.get(&compare.key);
        let count = |counted: fn(&StoredKey) -> u64| stored.map_or(0, counted);
        let order = match &compare.target {
            Target::Value(value) => match stored {
                Some(stored) => stored.value.cmp(value),
                None => return false,
            },
            Target::Version(version) => count(|stored| stored.version).cmp(version),
            Target::CreateRevision(revision) => {
                count(|stored| stored.create_revision).cmp(revision)
            }
            Target::ModRevision(revision) => count(|stored| stored.mod_revision).cmp(revision),
            Target::Exists(exists) => stored.is_some().cmp(exists),
        };
        match compare.is {
            Relation::Equal => order == Ordering::Equal,
            Relation::NotEqual => order != Ordering::Equal,
            Relation::Greater => order == Ordering::Greater,
            Relation::Less => order == Ordering::Less,
        }
    }

    /// Returns the actions to execute, and whether the comparisons were true.
    fn branch<'t>(&self, transaction: &'t Transaction) -> (bool, &'t [Action]) {
        let holds = transaction.compare.iter().all(|compare| self.holds(compare));
        (holds, transaction.branch(holds))
    }

    /// Returns the state after `op`, if its answer can be `ret`: see [`crate::Model::step`].
    pub(super) fn step(&self, tracking: Tracking, op: &Op, ret: Option<&Ret>) -> Option<Store> {
        if self.is_impossible(op, ret) {
            return None;
        }
        let mut next = self.clone();
        next.apply(tracking, op, ret).ok()?;
        Some(next)
    }

    /// Returns true if the answer is certainly impossible. This test does not copy the state.
    fn is_impossible(&self, op: &Op, ret: Option<&Ret>) -> bool {
        match (op, ret.map(|ret| &ret.answer)) {
            (Op::One(Action::Read(query)), Some(answer)) => !self.reads(query, answer),
            (Op::CompareAndSet { key, expected, .. }, Some(Answer::Swapped(swapped))) => {
                self.has(key, expected.as_ref()) != *swapped
            }
            (Op::Transaction(transaction), Some(Answer::Transaction { succeeded, .. })) => {
                self.branch(transaction).0 != *succeeded
            }
            _ => false,
        }
    }

    /// Returns whether the key is in the state that an answer shows.
    pub fn has_item(&self, key: &Key, item: &Item) -> bool {
        self.keys.get(key).is_some_and(|stored| stored.matches(item))
    }

    /// Describes the keys that an operation touches.
    pub fn describe_touched(&self, op: &Op) -> String {
        super::describe::describe_touched(op, self)
    }

    fn has(&self, key: &Key, value: Option<&Value>) -> bool {
        self.keys.get(key).map(|stored| &stored.value) == value
    }

    /// Executes `op`, if this answer is possible.
    ///
    /// # Errors
    /// If the answer is impossible. The state is then unchanged.
    pub fn apply(
        &mut self,
        tracking: Tracking,
        op: &Op,
        ret: Option<&Ret>,
    ) -> Result<Undo, ImpossibleAnswer> {
        let mut undo = Undo { revision: self.revision, keys: Vec::new() };
        let answer = ret.map(|ret| &ret.answer);
        let mut fits = self.try_apply(tracking, op, answer, &mut undo);
        if tracking.revisions && !undo.keys.is_empty() {
            self.revision += 1;
        }
        fits &= match (op, ret.and_then(|ret| ret.revision)) {
            (_, None) => true,
            // The answer contains the latest revision of the store, which may be later than the one
            // that was read.
            (Op::At(_, revision), Some(latest)) => latest >= *revision,
            (_, Some(revision)) => revision == self.revision,
        };
        if fits {
            return Ok(undo);
        }
        self.undo(undo);
        Err(ImpossibleAnswer)
    }

    /// Executes the operation. If the answer is impossible, it may execute only a part.
    fn try_apply(
        &mut self,
        tracking: Tracking,
        op: &Op,
        answer: Option<&Answer>,
        undo: &mut Undo,
    ) -> bool {
        match op {
            Op::One(action) => self.apply_action(tracking, action, answer, undo),
            Op::CompareAndSet { key, expected, value } => {
                let swaps = self.has(key, expected.as_ref());
                if swaps {
                    self.put(tracking, key, value, undo);
                }
                answer.is_none_or(|answer| *answer == Answer::Swapped(swaps))
            }
            Op::Transaction(transaction) => {
                let (holds, actions) = self.branch(transaction);
                let answers = match answer {
                    None => None,
                    Some(Answer::Transaction { succeeded, answers })
                        if *succeeded == holds && answers.len() == actions.len() =>
                    {
                        Some(answers)
                    }
                    Some(_) => return false,
                };
                actions.iter().enumerate().all(|(index, action)| {
                    let answer = answers.map(|answers| &answers[index]);
                    self.apply_action(tracking, action, answer, undo)
                })
            }
            Op::Stale(query) => answer.is_none_or(|answer| self.reads(query, answer)),
            // `Compacted` is always legal, because the store may delete old revisions at any time.
            // Other answers are only legal while the revision is the latest: see the documentation
            // of the model.
            Op::At(query, revision) => answer.is_none_or(|answer| {
                *answer == Answer::Compacted
                    || self.revision == *revision && self.reads(query, answer)
            }),
        }
    }

    fn apply_action(
        &mut self,
        tracking: Tracking,
        action: &Action,
        answer: Option<&Answer>,
        undo: &mut Undo,
    ) -> bool {
        let expected = match action {
            Action::Read(query) => return answer.is_none_or(|answer| self.reads(query, answer)),
            Action::Put { key, value } => {
                self.put(tracking, key, value, undo);
                Answer::Written
            }
            Action::Delete { key } => Answer::Deleted(self.delete(key, undo)),
            Action::DeleteRange(span) => {
                let keys: Vec<Key> = self.range(span).map(|(key, _)| key.clone()).collect();
                Answer::Deleted(keys.iter().map(|key| self.delete(key, undo)).sum())
            }
        };
        answer.is_none_or(|answer| *answer == expected)
    }

    fn put(&mut self, tracking: Tracking, key: &Key, value: &Value, undo: &mut Undo) {
        let before = self.keys.get(key);
        let revision = if tracking.revisions { undo.revision + 1 } else { 1 };
        let version = match before {
            Some(before) if tracking.versions || tracking.revisions => before.version + 1,
            _ => 1,
        };
        let stored = StoredKey {
            value: value.clone(),
            version,
            create_revision: before.map_or(revision, |before| before.create_revision),
            mod_revision: revision,
        };
        let before = self.keys.insert(key.clone(), stored);
        undo.keys.push((key.clone(), before));
    }

    fn delete(&mut self, key: &Key, undo: &mut Undo) -> u64 {
        let Some(before) = self.keys.remove(key) else {
            return 0;
        };
        undo.keys.push((key.clone(), Some(before)));
        1
    }

    /// Undoes the last operation.
    pub fn undo(&mut self, undo: Undo) {
        self.revision = undo.revision;
        for (key, before) in undo.keys.into_iter().rev() {
            match before {
                Some(stored) => self.keys.insert(key, stored),
                None => self.keys.remove(&key),
            };
        }
    }
}

impl Undo {
    /// Returns whether the operation changed something.
    pub fn is_change(&self) -> bool {
        !self.keys.is_empty()
    }
}

/// The operation cannot return this answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImpossibleAnswer;

/// Returns whether an operation with this answer changed the store. `None` if the answer does not
/// belong to the operation.
pub fn changed(op: &Op, answer: &Answer) -> Option<bool> {
    match (op, answer) {
        (Op::One(action), _) => action_changed(action, answer),
        (Op::CompareAndSet { .. }, Answer::Swapped(swapped)) => Some(*swapped),
        (Op::Transaction(transaction), Answer::Transaction { succeeded, answers }) => {
            let actions = transaction.branch(*succeeded);
            let mut any = (actions.len() == answers.len()).then_some(false);
            for (action, answer) in actions.iter().zip(answers) {
                any = Some(any? | action_changed(action, answer)?);
            }
            any
        }
        (Op::Stale(query) | Op::At(query, _), _) => action_changed(
            &Action::Read(query.clone()),
            answer,
        )
        .or(matches!((op, answer), (Op::At(..), Answer::Compacted)).then_some(false)),
        _ => None,
    }
}

/// Returns the keys in an answer, with their items.
pub fn seen_items<'a>(op: &'a Op, answer: &'a Answer) -> Vec<(&'a Key, &'a Item)> {
    match (op, answer) {
        (Op::One(Action::Read(query)) | Op::Stale(query) | Op::At(query, _), _) => {
            read_items(query, answer)
        }
        (Op::Transaction(transaction), Answer::Transaction { succeeded, answers }) => {
            let actions = transaction.branch(*succeeded).iter().zip(answers);
            let read = actions.flat_map(|(action, answer)| match action {
                Action::Read(query) => read_items(query, answer),
                _ => Vec::new(),
            });
            read.collect()
        }
        _ => Vec::new(),
    }
}

fn read_items<'a>(query: &'a Query, answer: &'a Answer) -> Vec<(&'a Key, &'a Item)> {
    match (query, answer) {
        (Query::Get { key }, Answer::Value(Some(item))) => vec![(key, item)],
        (_, Answer::Range { entries, .. }) => {
            entries.iter().map(|(key, item)| (key, item)).collect()
        }
        _ => Vec::new(),
    }
}

fn action_changed(action: &Action, answer: &Answer) -> Option<bool> {
    match (action, answer) {
        (Action::Read(Query::Get { .. }), Answer::Value(_))
        | (Action::Read(Query::Range { .. }), Answer::Range { .. }) => Some(false),
        (Action::Put { .. }, Answer::Written) => Some(true),
        (Action::Delete { .. } | Action::DeleteRange(_), Answer::Deleted(deleted)) => {
            Some(*deleted > 0)
        }
        _ => None,
    }
}
