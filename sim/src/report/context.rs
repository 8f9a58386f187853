//! Finds the messages that explain the story of a subject, although they do not name it: an exchange
//! that a fault has interrupted, and steps that only other subjects have.

use splitbrain_history::html::Message;
use std::collections::{BTreeMap, BTreeSet};

/// A loss within this time after a message about the subject probably belongs to the same request.
const EXCHANGE_NS: u64 = 250_000_000;

/// An interrupted exchange shows this many messages before the lost one.
const MESSAGES_BEFORE_LOSS: usize = 2;

/// A step is usual if at least this many other subjects have it, and four of five.
const OTHERS_MIN: usize = 5;

fn numbers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_digit()).filter(|number| !number.is_empty())
}

/// Returns the indexes of the first lost message between two hosts after their last message about the
/// subject, and of the messages just before it. `about` has the indexes of the subject's messages.
/// A lost message of these hosts to a third one also counts, if it has one of the `ids`.
pub(super) fn interruptions(
    messages: &[Message<'_>],
    about: &BTreeSet<usize>,
    ids: &[&str],
) -> BTreeSet<usize> {
    let hosts = |message: &Message<'_>| BTreeSet::from([message.from, message.to]);
    let mut found = BTreeSet::new();
    for &start in about.iter().filter(|&&start| messages[start].lost.is_none()) {
        let (pair, until_ns) = (hosts(&messages[start]), messages[start].sent_ns + EXCHANGE_NS);
        let later = (start + 1..messages.len()).take_while(|&it| messages[it].sent_ns <= until_ns);
        let has_id = |message: &Message<'_>| numbers(message.words).any(|it| ids.contains(&it));
        found.extend(later.clone().find(|&it| {
            messages[it].lost.is_some()
                && pair.contains(&messages[it].from)
                && has_id(&messages[it])
        }));
        let between = later.filter(|&it| hosts(&messages[it]) == pair);
        let rest: Vec<usize> = between.take_while(|it| !about.contains(it)).collect();
        if let Some(lost) = rest.iter().position(|&it| messages[it].lost.is_some()) {
            found.extend(&rest[lost.saturating_sub(MESSAGES_BEFORE_LOSS)..=lost]);
        }
    }
    found
}

/// A kind of message that most other subjects have.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct MissingStep {
    /// The index of the first such message.
    pub(super) example: usize,
    /// The number of subjects that have it.
    pub(super) others: usize,
}

/// Returns the first usual step that the subject with this ID lacks. Messages are of one kind if they
/// only differ in their numbers.
pub(super) fn missing_step(
    messages: &[Message<'_>],
    id: &str,
    other_ids: &BTreeSet<&str>,
) -> Option<MissingStep> {
    let mut kinds: BTreeMap<String, (usize, BTreeSet<&str>)> = BTreeMap::new();
    for (index, message) in messages.iter().enumerate() {
        let ids: Vec<&str> =
            numbers(message.words).filter(|it| *it == id || other_ids.contains(it)).collect();
        if !ids.is_empty() {
            let kind = message.words.replace(|letter: char| letter.is_ascii_digit(), "");
            kinds.entry(kind).or_insert((index, BTreeSet::new())).1.extend(ids);
        }
    }
    let needed = OTHERS_MIN.max((other_ids.len() * 4).div_ceil(5));
    kinds
        .into_values()
        .filter(|(_, ids)| ids.len() >= needed && !ids.contains(id))
        .map(|(example, ids)| MissingStep { example, others: ids.len() })
        .min_by_key(|step| step.example)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each entry has the time, the receiver and the words. A lost message ends with `!`.
    fn sent<'a>(entries: &[(u64, usize, &'a str)]) -> Vec<Message<'a>> {
        let message = |&(sent_ms, to, words): &(u64, usize, &'a str)| Message {
            from: 0,
            to,
            sent_ns: sent_ms * 1_000_000,
            ended_ns: None,
            lost: words.ends_with('!').then_some("partition"),
            words,
        };
        entries.iter().map(message).collect()
    }

    #[test]
    fn a_loss_soon_after_the_subject_is_shown_with_what_led_to_it() {
        let messages = sent(&[
            (0, 1, "insert order 7"),
            (1, 1, "update"),
            (2, 1, "commit"),
            (3, 2, "to another host!"),
            (4, 1, "done"),
            (5, 1, "begin!"),
            (6, 1, "begin!"),
            (900, 1, "insert order 7"),
            (901, 2, "accepted: 7!"),
            (2000, 1, "much later!"),
        ]);
        assert_eq!(interruptions(&messages, &[0, 7].into(), &["7"]), [2, 4, 5, 8].into());
    }

    #[test]
    fn the_first_step_that_only_other_subjects_have_is_missing() {
        let ids = ["11", "12", "13", "14", "15"];
        let steps =
            ids.iter().flat_map(|id| ["pay", "queue", "ship"].map(|it| format!("{it} ({id})")));
        let words: Vec<String> =
            ["retry (11)".into(), "pay (7)".into()].into_iter().chain(steps).collect();
        let messages = sent(&words.iter().map(|words| (0, 1, &**words)).collect::<Vec<_>>());
        let missing = missing_step(&messages, "7", &ids.into());
        assert_eq!(missing, Some(MissingStep { example: 3, others: 5 }));
        assert_eq!(missing_step(&messages, "7", &ids[..4].iter().copied().collect()), None);
        assert_eq!(missing_step(&messages, "11", &ids.into()), None);
    }
}
