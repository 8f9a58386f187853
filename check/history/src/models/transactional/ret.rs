//! Answers and their JSON form.

use super::{Key, Value};
use crate::models::json;
use serde::{Deserialize, Serialize};

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "RetForm", into = "RetForm")]
pub struct Ret {
    /// The revision, if the system returns it. For a write that changed something, it is the
    /// revision of the write. For a read, it is the revision of the returned state, but for
    /// [`Op::At`](super::Op::At) it is the latest revision of the store.
    pub revision: Option<u64>,
    /// The rest of the answer.
    pub answer: Answer,
}

/// An answer without its revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The answer to a get. `None` if the key was absent.
    Value(Option<Item>),
    /// The answer to a range.
    Range {
        /// The keys, in order.
        entries: Vec<(Key, Item)>,
        /// The number of keys without the limit, if the system returns it.
        count: Option<u64>,
    },
    /// The answer to a put.
    Written,
    /// The answer to a delete: the number of deleted keys.
    Deleted(u64),
    /// The answer to a compare-and-set: whether the key had the expected value and was written.
    Swapped(bool),
    /// The answer to a transaction.
    Transaction {
        /// Whether all comparisons were true.
        succeeded: bool,
        /// The answers to the executed actions, in order.
        answers: Vec<Answer>,
    },
    /// The answer to a read at a revision that was compacted.
    Compacted,
}

/// The value of a key, with its version and revisions if the system returns them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Item {
    /// The value.
    pub value: Value,
    /// The version of the key: 1 after its creation, and one more after each further write.
    pub version: Option<u64>,
    /// The revision that created the key.
    pub create_revision: Option<u64>,
    /// The revision that last wrote the key.
    pub mod_revision: Option<u64>,
}

/// The [`Item::value`] of a key whose value the answer leaves out. It consists of noncharacters,
/// which Unicode reserves for such internal use.
const LEFT_OUT: &str = "\u{fdd0}\u{fdef}";

impl Item {
    /// Returns the value, unless the answer leaves it out, as a range with etcd's option `KeysOnly`
    /// does. In JSON, such an entry has no `value`.
    pub fn known_value(&self) -> Option<&Value> {
        Some(&self.value).filter(|value| ***value != *LEFT_OUT)
    }

    /// Creates an item with only a value.
    pub fn plain(value: &str) -> Item {
        Item { value: value.into(), version: None, create_revision: None, mod_revision: None }
    }
}

impl Answer {
    /// Returns the items in the answer.
    pub fn items(&self) -> Vec<&Item> {
        match self {
            Answer::Value(item) => item.iter().collect(),
            Answer::Range { entries, .. } => entries.iter().map(|(_, item)| item).collect(),
            Answer::Transaction { answers, .. } => answers.iter().flat_map(Answer::items).collect(),
            Answer::Written | Answer::Deleted(_) | Answer::Swapped(_) | Answer::Compacted => {
                Vec::new()
            }
        }
    }
}

/// The JSON form of an answer. The fields that are present determine its kind.
#[expect(clippy::option_option, reason = "a field that is `null` is not one that is missing")]
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct RetForm {
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
    #[serde(deserialize_with = "json::present", skip_serializing_if = "Option::is_none")]
    value: Option<Option<Value>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    create_revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mod_revision: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    entries: Option<Vec<EntryForm>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    swapped: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    succeeded: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    answers: Option<Vec<RetForm>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    compacted: Option<bool>,
}

/// A key of a range.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EntryForm {
    key: Key,
    #[serde(default, deserialize_with = "json::present", skip_serializing_if = "Option::is_none")]
    value: Option<Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    create_revision: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mod_revision: Option<u64>,
}

impl From<EntryForm> for (Key, Item) {
    fn from(form: EntryForm) -> (Key, Item) {
        let item = Item {
            value: form.value.unwrap_or_else(|| LEFT_OUT.into()),
            version: form.version,
            create_revision: form.create_revision,
            mod_revision: form.mod_revision,
        };
        (form.key, item)
    }
}

impl From<(Key, Item)> for EntryForm {
    fn from((key, item): (Key, Item)) -> EntryForm {
        EntryForm {
            key,
            value: item.known_value().cloned(),
            version: item.version,
            create_revision: item.create_revision,
            mod_revision: item.mod_revision,
        }
    }
}

impl From<Answer> for RetForm {
    fn from(answer: Answer) -> RetForm {
        let mut form = RetForm::default();
        match answer {
            Answer::Value(None) => form.value = Some(None),
            Answer::Value(Some(item)) => {
                form.value = Some(Some(item.value));
                form.version = item.version;
                form.create_revision = item.create_revision;
                form.mod_revision = item.mod_revision;
            }
            Answer::Range { entries, count } => {
                form.entries = Some(entries.into_iter().map(EntryForm::from).collect());
                form.count = count;
            }
            Answer::Written => {}
            Answer::Deleted(deleted) => form.deleted = Some(deleted),
            Answer::Swapped(swapped) => form.swapped = Some(swapped),
            Answer::Transaction { succeeded, answers } => {
                form.succeeded = Some(succeeded);
                form.answers = Some(answers.into_iter().map(RetForm::from).collect());
            }
            Answer::Compacted => form.compacted = Some(true),
        }
        form
    }
}

impl From<Ret> for RetForm {
    fn from(ret: Ret) -> RetForm {
        RetForm { revision: ret.revision, ..RetForm::from(ret.answer) }
    }
}

impl TryFrom<RetForm> for Ret {
    type Error = &'static str;

    fn try_from(mut form: RetForm) -> Result<Ret, Self::Error> {
        Ok(Ret { revision: form.revision.take(), answer: Answer::try_from(form)? })
    }
}

impl TryFrom<RetForm> for Answer {
    type Error = &'static str;

    fn try_from(form: RetForm) -> Result<Answer, Self::Error> {
        let kinds = [
            form.value.is_some(),
            form.entries.is_some(),
            form.deleted.is_some(),
            form.swapped.is_some(),
            form.succeeded.is_some(),
            form.compacted.is_some(),
        ];
        if kinds.into_iter().filter(|is_present| *is_present).count() > 1 {
            return Err(
                "expected at most one of `value`, `entries`, `deleted`, `swapped`, `succeeded` and `compacted`",
            );
        }
        if form.revision.is_some() {
            return Err("an answer within a transaction has no `revision` of its own");
        }
        let about_item = [form.version, form.create_revision, form.mod_revision];
        if about_item.iter().any(Option::is_some) && !matches!(form.value, Some(Some(_))) {
            return Err("`version`, `create_revision` and `mod_revision` belong to a `value`");
        }
        if form.count.is_some() && form.entries.is_none() {
            return Err("`count` belongs to `entries`");
        }
        if form.succeeded.is_some() != form.answers.is_some() {
            return Err("expected both or none of `succeeded` and `answers`");
        }
        if form.compacted == Some(false) {
            return Err("`compacted` can only be true");
        }
        if let (Some(succeeded), Some(answers)) = (form.succeeded, form.answers) {
            let answers: Result<_, _> = answers.into_iter().map(Answer::try_from).collect();
            return answers.map(|answers| Answer::Transaction { succeeded, answers });
        }
        Ok(match (form.value, form.entries, form.deleted, form.swapped) {
            (Some(value), ..) => Answer::Value(value.map(|value| Item {
                value,
                version: form.version,
                create_revision: form.create_revision,
                mod_revision: form.mod_revision,
            })),
            (_, Some(entries), ..) => Answer::Range {
                entries: entries.into_iter().map(Into::into).collect(),
                count: form.count,
            },
            (_, _, Some(deleted), _) => Answer::Deleted(deleted),
            (.., Some(swapped)) => Answer::Swapped(swapped),
            _ if form.compacted.is_some() => Answer::Compacted,
            _ => Answer::Written,
        })
    }
}
