//! Descriptions of operations, answers and states.

use super::op::{Action, Op, Query, Relation, Span, Target, Transaction};
use super::ret::{Answer, Item, Ret};
use super::store::{Store, StoredKey};
use super::{Key, Value};
use crate::Touched;
use crate::models::cell;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The maximum number of keys in the description of a state.
const KEYS_MAX: usize = 6;

fn or_absent(value: Option<&Value>) -> &str {
    value.map_or("absent", |value| value)
}

fn list<T>(items: &[T], describe: impl Fn(&T) -> String) -> String {
    items.iter().map(describe).collect::<Vec<_>>().join(", ")
}

fn span(span: &Span) -> String {
    match &span.to {
        Some(to) => format!("{}..{to}", span.from),
        None => format!("{}..", span.from),
    }
}

fn query(query: &Query) -> String {
    match query {
        Query::Get { key } => format!("get {key}"),
        Query::Range { span: keys, limit, count_only } => {
            let function = if *count_only { "count" } else { "range" };
            let limit = limit.map_or(String::new(), |limit| format!(" (at most {limit})"));
            format!("{function} {}{limit}", span(keys))
        }
    }
}

fn action(action: &Action) -> String {
    match action {
        Action::Read(of) => query(of),
        Action::Put { key, value } => format!("put {key} = {value}"),
        Action::Delete { key } => format!("delete {key}"),
        Action::DeleteRange(keys) => format!("delete {}", span(keys)),
    }
}

fn relation(relation: Relation) -> &'static str {
    match relation {
        Relation::Equal => "=",
        Relation::NotEqual => "!=",
        Relation::Greater => ">",
        Relation::Less => "<",
    }
}

fn transaction(transaction: &Transaction) -> String {
    let compare = list(&transaction.compare, |compare| {
        let is = relation(compare.is);
        let key = &compare.key;
        match &compare.target {
            Target::Value(value) => format!("{key} {is} {value}"),
            Target::Version(version) => format!("version of {key} {is} {version}"),
            Target::CreateRevision(revision) => format!("create revision of {key} {is} {revision}"),
            Target::ModRevision(revision) => format!("mod revision of {key} {is} {revision}"),
            Target::Exists(exists) => format!("exists({key}) {is} {exists}"),
        }
    });
    let actions = |actions| format!("[{}]", list(actions, action));
    let (then, otherwise) = (actions(&transaction.then), actions(&transaction.otherwise));
    match (compare.is_empty(), transaction.otherwise.is_empty()) {
        (true, _) => format!("transaction {then}"),
        (false, true) => format!("transaction if {compare} then {then}"),
        (false, false) => format!("transaction if {compare} then {then} else {otherwise}"),
    }
}

fn operation(op: &Op) -> String {
    match op {
        Op::One(of) => action(of),
        Op::CompareAndSet { key, expected, value } => {
            let expected = or_absent(expected.as_ref());
            format!("compare-and-set {key} from {expected} to {value}")
        }
        Op::Transaction(of) => transaction(of),
        Op::Stale(of) => format!("stale {}", query(of)),
        Op::At(of, revision) => format!("{} at revision {revision}", query(of)),
    }
}

fn item(item: &Item) -> String {
    let mut about = Vec::new();
    if let Some(version) = item.version {
        about.push(format!("version {version}"));
    }
    if let Some(revision) = item.create_revision {
        about.push(format!("created at {revision}"));
    }
    if let Some(revision) = item.mod_revision {
        about.push(format!("modified at {revision}"));
    }
    let value = item.known_value().map_or("any value", |value| value);
    if about.is_empty() {
        return value.to_owned();
    }
    format!("{value} ({})", about.join(", "))
}

fn answer(answer: &Answer) -> String {
    match answer {
        Answer::Value(None) => "absent".to_owned(),
        Answer::Value(Some(of)) => item(of),
        Answer::Range { entries, count } => {
            let mut words = list(entries, |(key, of)| format!("{key} = {}", item(of)));
            words = format!("[{words}]");
            if let Some(count) = count {
                let _ = write!(words, " of {count}");
            }
            words
        }
        Answer::Written => "written".to_owned(),
        Answer::Deleted(deleted) => format!("{deleted} deleted"),
        Answer::Swapped(swapped) => swapped.to_string(),
        Answer::Transaction { succeeded, answers } => {
            format!("{succeeded} [{}]", list(answers, self::answer))
        }
        Answer::Compacted => "compacted".to_owned(),
    }
}

/// See [`crate::Model::describe`].
pub(super) fn describe(op: &Op, ret: Option<&Ret>) -> String {
    let mut words = operation(op);
    let Some(ret) = ret else { return words };
    let is_put = matches!(op, Op::One(Action::Put { .. }));
    if !is_put || ret.answer != Answer::Written {
        let _ = write!(words, " -> {}", answer(&ret.answer));
    }
    if let Some(revision) = ret.revision {
        let _ = write!(words, " at revision {revision}");
    }
    words
}

/// See [`crate::Model::needs`].
pub(super) fn needs(op: &Op, ret: &Ret) -> String {
    if ret.answer == Answer::Written {
        return match (op, ret.revision) {
            (Op::One(Action::Put { .. }), Some(revision)) => format!("next revision = {revision}"),
            _ => "another kind of answer".to_owned(),
        };
    }
    let state = match (op, &ret.answer) {
        (
            Op::One(Action::Read(Query::Get { key }))
            | Op::Stale(Query::Get { key })
            | Op::At(Query::Get { key }, _),
            Answer::Value(value),
        ) => match value {
            Some(of) => format!("{key} = {}", item(of)),
            None => format!("{key} absent"),
        },
        (Op::CompareAndSet { key, expected, value }, Answer::Swapped(swapped)) => {
            let action = cell::Action::CompareAndSet { expected: expected.as_ref(), value };
            cell::needs(key, action, cell::Answer::Swapped(*swapped))
        }
        (Op::One(Action::Delete { key }), Answer::Deleted(0)) => format!("{key} absent"),
        (Op::One(Action::Delete { key }), Answer::Deleted(1)) => format!("{key} present"),
        (_, other) => format!("a state in which the answer is {}", answer(other)),
    };
    let revision = match op {
        Op::At(_, revision) => Some(*revision),
        _ => ret.revision,
    };
    match revision {
        Some(revision) => format!("{state} (revision {revision})"),
        None => state,
    }
}

/// See [`crate::Model::describe_state`].
pub(super) fn describe_state(key: Option<&Key>, store: &Store, revisions: bool) -> String {
    let mut words =
        if revisions { format!("revision {}: ", store.revision) } else { String::new() };
    if let Some(key) = key {
        let value = store.keys.get(key).map(|stored| &stored.value);
        let _ = write!(words, "{key} is {}", or_absent(value));
        return words;
    }
    if store.keys.is_empty() {
        words.push_str("every key is absent");
        return words;
    }
    let shown: Vec<_> = store.keys.iter().take(KEYS_MAX).collect();
    words.push_str(&list(&shown, |(key, stored)| format!("{key} is {}", stored.value)));
    let more = store.keys.len().saturating_sub(KEYS_MAX);
    if more > 0 {
        let _ = write!(words, " and {more} more");
    }
    words
}

/// Describes the keys that an operation touches, with their versions and revisions.
pub(super) fn describe_touched(op: &Op, store: &Store) -> String {
    let mut keys: BTreeMap<&Key, Option<&StoredKey>> = BTreeMap::new();
    for touched in op.touched() {
        match touched {
            Touched::Key(key) => {
                keys.insert(key, store.keys.get(key));
            }
            Touched::Range(from, to) => {
                let range = Span { from: from.clone(), to: to.cloned() };
                let stored = store.keys.iter().filter(|(key, _)| range.contains(key));
                keys.extend(stored.map(|(key, stored)| (key, Some(stored))));
            }
        }
    }
    if keys.is_empty() {
        return "none of its keys exists".to_owned();
    }
    let more = keys.len().saturating_sub(KEYS_MAX);
    let shown: Vec<_> = keys.into_iter().take(KEYS_MAX).collect();
    let mut words = list(&shown, |(key, stored)| match stored {
        None => format!("{key} is absent"),
        Some(stored) => format!(
            "{key} is {} (version {}, created at {}, modified at {})",
            stored.value, stored.version, stored.create_revision, stored.mod_revision
        ),
    });
    if more > 0 {
        let _ = write!(words, " and {more} more");
    }
    words
}
