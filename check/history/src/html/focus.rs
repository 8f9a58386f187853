//! Chooses the nodes and messages that explain a violation.
//!
//! A violation is a text and sometimes a list of operations. So the choice follows the names of
//! nodes, the quoted operations and the numbers in this text. A violation with a
//! [subject](super::Subject) brings its own choice.

use super::headline::headline_of_run;
use super::{Message, NodeEvent, NodeEventKind, Run, StepItem, message_kind};
use rustc_hash::{FxHashMap, FxHashSet};
use serde::Serialize;

/// Maximum number of nodes from the text, and of operations. More would explain nothing.
const NAMED_MAX: usize = 8;
const OPERATIONS_MAX: usize = 50;

/// Maximum number of copies of one request.
const COPIES_MAX: usize = 6;

/// If more messages than this contain a number, the number does not identify one of them.
const MATCHES_MAX: usize = 12;

/// A headline with more bytes than this has remarks besides its main clause.
const SHORT_BYTES_MAX: usize = 130;

/// The part of a run that explains its violation. In a run without one, the part of the first mark.
#[derive(Debug, Default, Serialize)]
pub(super) struct Focus {
    /// The nodes, in ascending order.
    pub(super) nodes: Vec<usize>,
    /// The messages, as indices in the diagram.
    pub(super) messages: Vec<usize>,
    /// The operation that the text quotes, as in `put x = 1`.
    pub(super) quoted: Option<usize>,
    /// The copies of each request that a server has received several times.
    repeated: Vec<Vec<usize>>,
}

/// Returns the nodes that the violation of a run concerns, in ascending order. The page shows them
/// first. They are the nodes that the headline names, the nodes of contradicting operations, and
/// the senders of the messages that led to the violation.
pub fn involved_nodes(run: Run<'_>) -> Vec<usize> {
    Focus::of(run).nodes
}

impl Focus {
    pub(super) fn of(run: Run<'_>) -> Focus {
        let mut search = Search { run, routine: routine_kinds(run), focus: Focus::default() };
        if run.diagram.violation.is_some() || !run.page.operations.is_empty() {
            search.follow_violation();
        } else if let Some(mark) = run.extras.marks.first() {
            search.focus.nodes.extend(&mark.nodes);
            search.follow_operations(&mark.operations);
        }
        let mut focus = search.focus;
        for message in focus.messages.iter().map(|&index| &run.diagram.messages[index]) {
            focus.nodes.extend([message.from, message.to]);
        }
        for list in [&mut focus.nodes, &mut focus.messages] {
            list.sort_unstable();
            list.dedup();
        }
        focus
    }
}

struct Search<'a> {
    run: Run<'a>,
    routine: FxHashSet<&'a str>,
    focus: Focus,
}

impl<'a> Search<'a> {
    fn follow_violation(&mut self) {
        let Run { page, diagram, extras } = self.run;
        self.focus.nodes.extend(&extras.involved);
        if let Some(subject) = extras.subject.as_ref().filter(|subject| !subject.steps.is_empty()) {
            let messages = subject.steps.iter().filter_map(|step| match step.item {
                StepItem::Message(index) if index < diagram.messages.len() => Some(index),
                _ => None,
            });
            return self.focus.messages.extend(messages);
        }
        let at_ns = diagram.violation.map_or(diagram.end_ns, |(_, at_ns)| at_ns);
        let mut headline = headline_of_run(self.run).0;
        if headline.len() > SHORT_BYTES_MAX && !extras.quotes_program && extras.headline.is_none() {
            headline = main_clause(&headline);
        }
        let named = named_nodes(&headline, &diagram.nodes);
        self.focus.nodes.extend(&named);
        let marked: Vec<usize> = page.operations.iter().map(|shown| shown.operation).collect();
        self.follow_operations(&[&marked, diagram.mentioned].concat());
        for &operation in marked.iter().take(OPERATIONS_MAX) {
            let copies = self.repeated_request(operation);
            self.focus.messages.extend(&copies);
            self.focus.repeated.extend((!copies.is_empty()).then_some(copies));
        }
        if marked.is_empty() && !self.follow_quote(&headline, at_ns) {
            for reference in references(page.why.lines().next().unwrap_or_default()) {
                self.follow_reference(reference, &named, at_ns);
            }
        }
    }

    /// Returns the messages that have arrived, with their indices and times of arrival.
    fn arrived(&self) -> impl Iterator<Item = (usize, &'a Message<'a>, u64)> + use<'a> {
        let messages = self.run.diagram.messages.iter().enumerate();
        let messages = messages.filter(|(_, message)| message.lost.is_none());
        messages.filter_map(|(index, message)| Some((index, message, message.ended_ns?)))
    }

    fn is_routine(&self, message: &Message<'_>) -> bool {
        self.routine.contains(message_kind(message.words))
    }

    fn follow_operations(&mut self, operations: &[usize]) {
        for &operation in operations.iter().take(OPERATIONS_MAX) {
            self.focus.nodes.extend(self.run.diagram.places.get(operation));
            let answer = self.answer_to(operation);
            self.focus.messages.extend(answer);
        }
    }

    /// Returns the message that has ended an operation.
    fn answer_to(&self, operation: usize) -> Option<usize> {
        let node = *self.run.diagram.places.get(operation)?;
        let end_ns = self.run.page.bars.get(operation)?.completed?.time_ns;
        let answer = self
            .arrived()
            .find(|(_, message, at_ns)| message.to == node && at_ns.abs_diff(end_ns) < 1000);
        Some(answer?.0)
    }

    /// Returns the copies of a request, if the node that has answered it has received several.
    fn repeated_request(&self, operation: usize) -> Vec<usize> {
        let Some(answer) = self.answer_to(operation) else { return Vec::new() };
        let answer = &self.run.diagram.messages[answer];
        let during = self.run.page.bars[operation].invoked.time_ns..=answer.ended_ns.unwrap_or(0);
        let mut equal: FxHashMap<&str, Vec<usize>> = FxHashMap::default();
        // A text that the client also sends at other times, such as a ping, is not this request.
        let mut common = FxHashSet::default();
        for (index, message, at_ns) in self.arrived() {
            if (message.from, message.to) != (answer.to, answer.from) || self.is_routine(message) {
                continue;
            }
            if during.contains(&message.sent_ns) && during.contains(&at_ns) {
                equal.entry(message.words).or_default().push(index);
            } else if !message.words.contains(['{', '(']) {
                common.insert(message.words);
            }
        }
        equal.retain(|words, copies| copies.len() > 1 && !common.contains(words));
        let mut copies = equal.into_values().min().unwrap_or_default();
        copies.truncate(COPIES_MAX);
        copies
    }

    /// Follows an operation that the headline quotes: the last one with all words of the quote.
    /// Returns whether there is one.
    fn follow_quote(&mut self, headline: &str, at_ns: u64) -> bool {
        let Run { page, diagram, .. } = self.run;
        let quote: Vec<&str> = words(headline.split('`').nth(1).unwrap_or_default()).collect();
        if quote.len() < 2 {
            return false;
        }
        let fits = |text: &str| {
            quote.iter().all(|part| words(text).any(|word| word.eq_ignore_ascii_case(part)))
        };
        let quoted =
            page.bars.iter().rposition(|bar| bar.invoked.time_ns <= at_ns && fits(&bar.words));
        let Some((operation, &node)) = quoted.and_then(|at| Some((at, diagram.places.get(at)?)))
        else {
            return false;
        };
        let bar = &page.bars[operation];
        let during = bar.invoked.time_ns..=bar.completed.map_or(at_ns, |point| point.time_ns);
        // There may be several requests, because clients retry and the network duplicates messages.
        let requests = self.arrived().filter(|(_, message, _)| {
            message.from == node && during.contains(&message.sent_ns) && fits(message.words)
        });
        self.focus.messages.extend(requests.map(|(index, ..)| index).take(COPIES_MAX));
        self.focus.nodes.push(node);
        self.focus.quoted = Some(operation);
        true
    }

    /// Follows a word with a number, such as `token 12`, to the notes and messages that contain it.
    fn follow_reference(&mut self, reference: (&str, &str), named: &[usize], at_ns: u64) {
        let events = &self.run.diagram.events;
        let of_kind = |kind| events.iter().filter(move |event| event.kind == kind);
        let roles: FxHashMap<(usize, u64), &str> = of_kind(NodeEventKind::Role)
            .map(|role| ((role.node, role.at_ns), role.words))
            .collect();
        let new_role = |note: &NodeEvent<'_>| roles.get(&(note.node, note.at_ns)).copied();
        let notes: Vec<&NodeEvent<'_>> = of_kind(NodeEventKind::Note)
            .filter(|note| note.at_ns <= at_ns && refers_to(note.words, reference))
            .collect();
        let leaders = notes.iter().filter(|note| new_role(note).is_some_and(is_leading));
        self.focus.nodes.extend(leaders.chain(notes.last()).map(|note| note.node));
        // If notes about new roles contain these words, the words name a term. Many messages contain
        // the same term, so it does not identify one of them.
        if notes.iter().any(|note| new_role(note).is_some()) {
            return;
        }
        let matching = self.arrived().filter(|(_, message, arrived_ns)| {
            named.contains(&message.to)
                && *arrived_ns <= at_ns + 1000
                && refers_to(message.words, reference)
                && !self.is_routine(message)
        });
        let matching: Vec<(u64, usize)> =
            matching.map(|(index, _, at_ns)| (at_ns, index)).collect();
        if matching.len() <= MATCHES_MAX {
            self.focus.messages.extend(matching.iter().max().map(|(_, index)| *index));
        }
    }
}

/// Returns the kinds of messages that are frequent, such as heartbeats.
fn routine_kinds(run: Run<'_>) -> FxHashSet<&str> {
    let messages = &run.diagram.messages;
    let mut counts: FxHashMap<&str, usize> = FxHashMap::default();
    for message in messages {
        *counts.entry(message_kind(message.words)).or_default() += 1;
    }
    counts.retain(|_, count| *count > (messages.len() * 12 / 100).max(8));
    counts.into_keys().collect()
}

/// Returns whether this is the usual name of a leader's role.
pub(super) fn is_leading(role: &str) -> bool {
    ["lead", "coordinat", "primary", "master"].iter().any(|name| role.contains(name))
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter| !is_in_word(letter)).filter(|word| !word.is_empty())
}

/// Returns the start of the free text of an invariant, without remarks in parentheses. Its other
/// parts often name bystanders. This only guides the choice, and no page shows it.
fn main_clause(text: &str) -> String {
    let (mut clause, mut rest) = (String::new(), text.split("; ").next().unwrap_or(text));
    while let Some((before, remark)) = rest.split_once(" (")
        && let Some((_, after)) = remark.split_once(')')
    {
        clause.push_str(before);
        rest = after;
    }
    clause + rest
}

/// Returns the first nodes that a text names.
fn named_nodes(text: &str, names: &[String]) -> Vec<usize> {
    let place = |name: &str| {
        let mut places = text.match_indices(name).map(|(place, _)| place);
        places.find(|&place| {
            !text[..place].ends_with(is_in_word)
                && !text[place + name.len()..].starts_with(is_in_word)
        })
    };
    let names = names.iter().enumerate();
    let mut found: Vec<(usize, usize)> =
        names.filter_map(|(node, name)| Some((place(name)?, node))).collect();
    found.sort_unstable();
    found.into_iter().take(NAMED_MAX).map(|(_, node)| node).collect()
}

/// Returns the words with a whole number after them, such as `term 4`.
fn references(text: &str) -> Vec<(&str, &str)> {
    let parts: Vec<&str> = text.split(' ').collect();
    let pairs = parts.windows(2).map(|pair| {
        (pair[0].trim_start_matches('('), pair[1].trim_end_matches([',', ';', ':', '.', ')']))
    });
    let is_all =
        |text: &str, test: fn(&u8) -> bool| !text.is_empty() && text.as_bytes().iter().all(test);
    let is_reference = |(word, number): &(&str, &str)| {
        is_all(word, u8::is_ascii_lowercase) && is_all(number, u8::is_ascii_digit)
    };
    pairs.filter(is_reference).collect()
}

/// Returns whether a text contains this word and number. `token: Revision(12)` contains `token 12`.
fn refers_to(text: &str, (word, number): (&str, &str)) -> bool {
    text.match_indices(word).any(|(place, _)| {
        let rest = &text[place + word.len()..];
        let mut values = words(rest).skip_while(|value| value.starts_with(char::is_uppercase));
        !text[..place].ends_with(is_in_word)
            && !rest.starts_with(is_in_word)
            && values.next() == Some(number)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_in_the_text_is_found_in_notes_and_messages() {
        let found = references("n1 wrote with token 12, at 5.450s (term 3) for 140ms");
        assert_eq!(found, [("token", "12"), ("term", "3")]);
        assert!(refers_to("Access { token: Some(Revision(12)) }", found[0]));
        assert!(refers_to("holds l2 with token 12", found[0]));
        for other in ["token 120", "tokens 12", "old_token: 12", "token: None, nth: 12"] {
            assert!(!refers_to(other, found[0]), "{other}");
        }
    }

    #[test]
    fn nodes_are_named_by_whole_words() {
        let names = ["n1", "n10", "client 2"].map(str::to_owned);
        assert_eq!(named_nodes("client 2 and n10 disagree", &names), [2, 1]);
    }
}
