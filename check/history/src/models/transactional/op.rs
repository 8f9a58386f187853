//! Operations and their JSON form.

use super::form::Form;
use super::{Key, Value};
use crate::Touched;
use serde::{Deserialize, Serialize};

/// An operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Form", into = "Form")]
pub enum Op {
    /// A single action.
    One(Action),
    /// Writes a key if it has the expected value.
    CompareAndSet {
        /// The key.
        key: Key,
        /// The expected value. `None` if the key must be absent.
        expected: Option<Value>,
        /// The new value.
        value: Value,
    },
    /// Several actions that take effect atomically.
    Transaction(Transaction),
    /// A read that may return an old state ("serializable" in etcd).
    Stale(Query),
    /// A read of the state at a revision.
    At(Query, u64),
}

/// A read or a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "Form", into = "Form")]
pub enum Action {
    /// A read.
    Read(Query),
    /// Writes a key.
    Put {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: Key,
    },
    /// Removes all keys of a range.
    DeleteRange(Span),
}

/// A read of one key or of a range.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Query {
    /// One key.
    Get {
        /// The key.
        key: Key,
    },
    /// The keys of a range, in order.
    Range {
        /// The range.
        span: Span,
        /// The maximum number of keys in the answer.
        limit: Option<u64>,
        /// Whether the answer contains only the number of keys.
        count_only: bool,
    },
}

/// The keys from `from` up to, but not including, `to`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Span {
    /// The first key.
    pub from: Key,
    /// The end of the range. `None` for all keys from `from` on.
    #[serde(deserialize_with = "Option::deserialize")]
    pub to: Option<Key>,
}

/// Executes `then` if all comparisons are true, and `otherwise` if not. The actions take effect
/// atomically and in order, and each sees the effects of the earlier ones. etcd refuses two writes
/// of the same key in a transaction; in this model, the later one wins.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// The comparisons. An empty list is true.
    pub compare: Vec<Compare>,
    /// The actions if all comparisons are true.
    pub then: Vec<Action>,
    /// The actions if a comparison is false.
    pub otherwise: Vec<Action>,
}

/// A comparison of a property of a key with a given value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Compare {
    /// The key.
    pub key: Key,
    /// The relation.
    pub is: Relation,
    /// The property, and the value to compare it with.
    pub target: Target,
}

/// A relation. Values are compared byte by byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Relation {
    /// Equal.
    Equal,
    /// Not equal.
    NotEqual,
    /// The property of the key is greater.
    Greater,
    /// The property of the key is less.
    Less,
}

/// The compared property, and the value to compare it with. The version and the revisions of an
/// absent key are 0. Every comparison with the value of an absent key is false, as in etcd.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// The value.
    Value(Value),
    /// The version of the key: 1 after its creation, and one more after each further write.
    Version(u64),
    /// The revision that created the key.
    CreateRevision(u64),
    /// The revision that last wrote the key.
    ModRevision(u64),
    /// Whether the key exists. Absent is less than present.
    Exists(bool),
}

impl Span {
    /// Returns the range of all keys that start with `prefix`.
    pub fn prefix(prefix: &str) -> Span {
        let from: Key = prefix.into();
        // The end is the smallest string that is greater than all strings with this prefix: the
        // last character that has a successor is incremented.
        let mut end: Vec<char> = prefix.chars().collect();
        while let Some(last) = end.pop() {
            if let Some(next) = (last..=char::MAX).nth(1) {
                end.push(next);
                let end: String = end.into_iter().collect();
                return Span { from, to: Some(end.into()) };
            }
        }
        Span { from, to: None }
    }

    /// Returns whether the key is in the range.
    pub fn contains(&self, key: &str) -> bool {
        *self.from <= *key && self.to.as_ref().is_none_or(|to| *key < **to)
    }

    fn touched(&self) -> Touched<'_, Key> {
        Touched::Range(&self.from, self.to.as_ref())
    }
}

impl Query {
    /// Creates a read of one key.
    pub fn get(key: &str) -> Query {
        Query::Get { key: key.into() }
    }

    /// Creates a read of all keys of a range.
    pub fn range(span: Span) -> Query {
        Query::Range { span, limit: None, count_only: false }
    }

    fn touched(&self) -> Touched<'_, Key> {
        match self {
            Query::Get { key } => Touched::Key(key),
            Query::Range { span, .. } => span.touched(),
        }
    }
}

impl Action {
    fn touched(&self) -> Touched<'_, Key> {
        match self {
            Action::Read(query) => query.touched(),
            Action::Put { key, .. } | Action::Delete { key } => Touched::Key(key),
            Action::DeleteRange(span) => span.touched(),
        }
    }
}

impl Op {
    /// Creates a read of a key.
    pub fn get(key: &str) -> Op {
        Op::One(Action::Read(Query::get(key)))
    }

    /// Creates a read of a range.
    pub fn range(span: Span) -> Op {
        Op::One(Action::Read(Query::range(span)))
    }

    /// Creates a write of a key.
    pub fn put(key: &str, value: &str) -> Op {
        Op::One(Action::Put { key: key.into(), value: value.into() })
    }

    /// Creates a delete of a key.
    pub fn delete(key: &str) -> Op {
        Op::One(Action::Delete { key: key.into() })
    }

    /// Returns the keys that the operation reads or may write.
    pub(super) fn touched(&self) -> Vec<Touched<'_, Key>> {
        match self {
            Op::One(action) => vec![action.touched()],
            Op::CompareAndSet { key, .. } => vec![Touched::Key(key)],
            Op::Stale(query) | Op::At(query, _) => vec![query.touched()],
            Op::Transaction(transaction) => {
                let compared = transaction.compare.iter();
                let compared = compared.map(|compare| Touched::Key(&compare.key));
                let actions = transaction.actions().map(Action::touched);
                compared.chain(actions).collect()
            }
        }
    }

    /// Returns whether the operation may set the key to the value.
    pub fn may_put(&self, key: &Key, value: &Value) -> bool {
        let puts = |action: &Action| matches!(action, Action::Put { key: k, value: v } if (k, v) == (key, value));
        match self {
            Op::One(action) => puts(action),
            Op::CompareAndSet { key: k, value: v, .. } => (k, v) == (key, value),
            Op::Transaction(transaction) => transaction.actions().any(puts),
            Op::Stale(_) | Op::At(..) => false,
        }
    }

    /// Returns whether the operation may set the key to some value.
    #[doc(hidden)]
    pub fn may_put_key(&self, key: &Key) -> bool {
        let puts = |action: &Action| matches!(action, Action::Put { key: k, .. } if k == key);
        match self {
            Op::One(action) => puts(action),
            Op::CompareAndSet { key: k, .. } => k == key,
            Op::Transaction(transaction) => transaction.actions().any(puts),
            Op::Stale(_) | Op::At(..) => false,
        }
    }

    /// Returns whether the operation never writes, in any state.
    pub fn only_reads(&self) -> bool {
        let reads = |action: &Action| matches!(action, Action::Read(_));
        match self {
            Op::One(action) => reads(action),
            Op::CompareAndSet { .. } => false,
            Op::Transaction(transaction) => transaction.actions().all(reads),
            Op::Stale(_) | Op::At(..) => true,
        }
    }
}

impl Transaction {
    /// Returns the actions to execute: `then` if all comparisons are true, and `otherwise` if not.
    /// `holds` is the result of the comparisons.
    pub(super) fn branch(&self, holds: bool) -> &[Action] {
        if holds { &self.then } else { &self.otherwise }
    }

    /// Returns the actions of both lists.
    pub(super) fn actions(&self) -> impl Iterator<Item = &Action> {
        self.then.iter().chain(&self.otherwise)
    }
}
