//! The story of the subject of a violation: the log lines and messages that contain it, and the
//! faults between them. The text report and the page both tell it.

use super::context;
use super::faults::RunFault;
use super::subject::{Subject, numbered_words};
use crate::case::{Case, system_of};
use crate::run::{Finding, Report, Verdict};
use crate::world::{Trace, TraceKind};
use splitbrain_core::{NodeId, Time};
use splitbrain_history::html::Message;
use std::collections::{BTreeMap, BTreeSet};

/// A story shows about this many bytes of a message.
const MESSAGE_BYTES_MAX: usize = 180;

#[derive(Debug)]
pub(super) struct Story {
    /// What the violation is about: `order 52`.
    pub(super) subjects: Vec<String>,
    /// In the order of the trace. Empty if nothing contains a subject.
    pub(super) steps: Vec<Step>,
}

#[derive(Debug)]
pub(super) struct Step {
    pub(super) at: Time,
    /// The position in the trace.
    position: usize,
    /// Whether this message leads to a loss.
    precedes_loss: bool,
    pub(super) kind: StepKind,
    pub(super) words: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepKind {
    Line(NodeId),
    /// What a fault of the story has done to the disk of this host.
    Incident(NodeId),
    /// `index` is the position in the list of messages. A lost message stands for its repetitions,
    /// too: `losses` counts the lost ones.
    Message {
        index: usize,
        from: NodeId,
        to: NodeId,
        losses: usize,
    },
    /// `index` is the position in [`RunFault::shown_of`]. `until` is `None` for a single event, and for
    /// a fault that outlasts the run.
    Fault {
        index: usize,
        until: Option<Time>,
    },
}

impl Story {
    /// Returns `None` unless the run of a system has a violation with a subject. `messages` are those
    /// of the trace, and `needed` says for each injected fault whether it is a cause.
    pub(super) fn of(
        case: &dyn Case,
        report: &Report,
        messages: &[Message<'_>],
        needed: &[Option<bool>],
    ) -> Option<Story> {
        let (Verdict::Invalid(finding), Some(trace)) = (&report.verdict, &report.trace) else {
            return None;
        };
        let search = Search { trace, finding, checker: system_of(case)?.harness_host()? };
        let subjects = search.subjects();
        let searched: Vec<Subject> = subjects.iter().filter_map(|it| Subject::new(it)).collect();
        if searched.is_empty() {
            return None;
        }
        let mut steps = search.lines(&searched);
        steps.extend(search.messages(&searched, messages));
        let mut story = Story { subjects, steps };
        story.steps.extend(search.missing_step(&searched, messages, &story.steps));
        story.add_faults(case, report, trace, needed);
        story.steps.sort_by_key(|step| (step.position, !step.is_fault()));
        Some(story)
    }

    /// The hosts of the lines and messages.
    pub(super) fn hosts(&self) -> BTreeSet<NodeId> {
        let hosts = self.steps.iter().flat_map(|step| match step.kind {
            StepKind::Line(host) | StepKind::Incident(host) => vec![host],
            StepKind::Message { from, to, .. } => vec![from, to],
            StepKind::Fault { .. } => Vec::new(),
        });
        hosts.collect()
    }

    /// Adds the faults that are active between the first and the last step, and the known causes.
    /// Also adds the next fault that hits a host of the story, because it may explain why the story
    /// ends, unless a lost message does. Each fault comes with what it has done to a disk.
    fn add_faults(
        &mut self,
        case: &dyn Case,
        report: &Report,
        trace: &Trace,
        needed: &[Option<bool>],
    ) {
        let times = self.steps.iter().map(|step| step.at);
        let Some((first, last)) = times.clone().min().zip(times.max()) else { return };
        let is_lost = |step: &Step| matches!(step.kind, StepKind::Message { losses: 1.., .. });
        let (hosts, mut has_next) = (self.hosts(), self.steps.iter().any(is_lost));
        for (index, fault) in RunFault::shown_of(report, needed).into_iter().enumerate() {
            let (at, until) = (fault.start(), fault.end(case.duration(), report.virtual_time));
            let is_next =
                at > last && !has_next && fault.fault.nodes().iter().any(|it| hosts.contains(it));
            let is_near = is_next || at <= last && until >= first;
            if fault.origin.is_needed(needed).unwrap_or(is_near) {
                has_next |= is_next;
                let until = Some(until).filter(|until| at < *until && *until < report.virtual_time);
                let (position, kind) =
                    (fault_position(trace, at), StepKind::Fault { index, until });
                let incidents = trace.system.incidents.iter();
                for incident in incidents.filter(|it| fault.explains(it, case, report)) {
                    self.steps.push(Step {
                        at: incident.at,
                        position: fault_position(trace, incident.at),
                        precedes_loss: false,
                        kind: StepKind::Incident(incident.host),
                        words: incident.kind.to_string(),
                    });
                }
                let words = fault.description;
                self.steps.push(Step { at, position, precedes_loss: false, kind, words });
            }
        }
    }

    /// Keeps at most this many steps, and returns the number of the others. Messages that have simply
    /// arrived go first, then lost ones. Of each kind, the earliest and the latest stay.
    pub(super) fn shorten(&mut self, steps_max: usize) -> usize {
        let importance = |step: &Step| match step.kind {
            StepKind::Message { losses, .. } => usize::from(losses > 0 || step.precedes_loss),
            StepKind::Line(_) | StepKind::Incident(_) | StepKind::Fault { .. } => 2,
        };
        let before = self.steps.len();
        for level in 0..=2 {
            let count = self.steps.iter().filter(|step| importance(step) == level).count();
            let too_many = self.steps.len().saturating_sub(steps_max).min(count);
            let (first, mut seen) = ((count - too_many).div_ceil(2), 0);
            self.steps.retain(|step| {
                seen += usize::from(importance(step) == level);
                importance(step) != level || seen <= first || seen > first + too_many
            });
        }
        before - self.steps.len()
    }
}

impl Step {
    fn is_fault(&self) -> bool {
        matches!(self.kind, StepKind::Fault { .. })
    }
}

/// A fault can wait for a log line, and then follows it at the same time.
fn fault_position(trace: &Trace, at: Time) -> usize {
    let first = trace.events.partition_point(|event| event.at < at);
    let mut same_time = trace.events[first..].iter().take_while(|event| event.at == at);
    first + same_time.position(|event| matches!(event.what, TraceKind::Fault { .. })).unwrap_or(0)
}

struct Search<'a> {
    trace: &'a Trace,
    finding: &'a Finding,
    /// The host of the checks. They have found the violation, and are no part of its story.
    checker: NodeId,
}

impl Search<'_> {
    fn headline(&self) -> &str {
        self.finding.what.lines().next().unwrap_or_default()
    }

    /// Returns what the program has named. Otherwise, returns the first word with a number in its
    /// message that another host has logged. Its own log only repeats the message, as in `assert 1 == 2`.
    fn subjects(&self) -> Vec<String> {
        let system = &self.trace.system;
        // A violation without a host has the words of a checker or of the harness.
        if !system.subjects.is_empty() || system.violation_hosts.is_empty() {
            return system.subjects.clone();
        }
        let is_elsewhere = |step: &Step| matches!(step.kind, StepKind::Line(host) if !system.violation_hosts.contains(&host));
        let is_logged =
            |text: &String| self.lines(Subject::new(text).as_slice()).iter().any(is_elsewhere);
        numbered_words(self.headline()).into_iter().find(is_logged).into_iter().collect()
    }

    fn lines(&self, subjects: &[Subject]) -> Vec<Step> {
        let hosts = &self.trace.system.violation_hosts;
        let step = |&position: &usize| {
            let event = &self.trace.events[position];
            let TraceKind::Note { node, words } = &event.what else { return None };
            let reports_violation = *node == self.checker
                || hosts.contains(node)
                    && (words.starts_with("about:") || self.headline() == words.trim_start());
            let is_found = subjects.iter().any(|subject| subject.find_in_line(words).is_some());
            let kind = StepKind::Line(*node);
            (is_found && !reports_violation).then(|| Step {
                at: event.at,
                position,
                precedes_loss: false,
                kind,
                words: words.clone(),
            })
        };
        self.trace.system.log_lines.iter().filter_map(step).collect()
    }

    fn messages(&self, subjects: &[Subject], messages: &[Message<'_>]) -> Vec<Step> {
        let mut steps: Vec<Step> = Vec::new();
        // The steps of the messages that have not arrived yet. TCP sends them again.
        let mut lost: BTreeMap<(usize, usize, &str), usize> = BTreeMap::new();
        let place = |(index, message): (usize, &Message<'_>)| {
            let found = subjects.iter().find_map(|it| it.find_in_message(message.words));
            let is_check = [message.from, message.to].contains(&self.checker.index());
            found.filter(|_| !is_check).map(|place| (index, place))
        };
        let places: BTreeMap<usize, usize> =
            messages.iter().enumerate().filter_map(place).collect();
        let about = places.keys().copied().collect();
        let ids: Vec<&str> = subjects.iter().filter_map(|it| Some(it.noun_and_id()?.1)).collect();
        let interrupted = context::interruptions(messages, &about, &ids);
        for &index in about.union(&interrupted) {
            let (message, place) = (&messages[index], places.get(&index).copied().unwrap_or(0));
            let [from, to] = [message.from, message.to].map(NodeId::from_index);
            let (key, is_lost) =
                ((message.from, message.to, message.words), message.lost.is_some());
            if is_lost
                && let Some(StepKind::Message { losses, .. }) =
                    lost.get(&key).map(|it| &mut steps[*it].kind)
            {
                *losses += 1;
                continue;
            }
            if is_lost {
                lost.insert(key, steps.len());
            } else {
                lost.remove(&key);
            }
            steps.push(Step {
                at: Time::from_nanos(message.sent_ns),
                position: self.position_of(message),
                precedes_loss: interrupted.contains(&index),
                kind: StepKind::Message { index, from, to, losses: usize::from(is_lost) },
                words: excerpt(message.words, place),
            });
        }
        steps
    }

    /// Returns a last step that says what the subject lacks, compared with others of its kind.
    fn missing_step(
        &self,
        subjects: &[Subject],
        messages: &[Message<'_>],
        steps: &[Step],
    ) -> Option<Step> {
        let [subject] = subjects else { return None };
        let (noun, id) = subject.noun_and_id()?;
        // The page marks the step at the last log line, because no event of its own exists.
        let last = steps.iter().rfind(|step| matches!(step.kind, StepKind::Line(_)))?;
        let logged = self.trace.system.log_lines.iter().flat_map(|&position| {
            match &self.trace.events[position].what {
                TraceKind::Note { words, .. } => numbered_words(&words.to_ascii_lowercase()),
                _ => Vec::new(),
            }
        });
        let logged: BTreeSet<String> = logged.collect();
        let ids = logged.iter().filter_map(|words| words.strip_prefix(noun)?.strip_prefix(' '));
        let others: BTreeSet<&str> = ids.filter(|other| *other != id).collect();
        let missing = context::missing_step(messages, id, &others)?;
        let example = &messages[missing.example];
        let words = format!(
            "(MISSING for {noun} {id}: {} of {} others have a message such as {} -> {} `{}`)",
            missing.others,
            others.len(),
            self.trace.system.names.of(NodeId::from_index(example.from)),
            self.trace.system.names.of(NodeId::from_index(example.to)),
            excerpt(example.words, 0),
        );
        Some(Step { words, ..*last })
    }

    /// Returns the position of the event at which a message was sent.
    fn position_of(&self, sent: &Message<'_>) -> usize {
        let events = &self.trace.events;
        let first = events.partition_point(|event| event.at.as_nanos() < sent.sent_ns);
        let mut same_time =
            events[first..].iter().take_while(|it| it.at.as_nanos() == sent.sent_ns);
        let offset = same_time.position(|event| {
            matches!(&event.what, TraceKind::Send { from, to, message }
                if (from.index(), to.index(), &**message) == (sent.from, sent.to, sent.words))
        });
        first + offset.unwrap_or(0)
    }
}

/// Returns the start of a long text, and its part around this position.
fn excerpt(text: &str, place: usize) -> String {
    const THIRD: usize = MESSAGE_BYTES_MAX / 3;
    let part = |from: usize, until: usize| {
        &text[text.floor_char_boundary(from)..text.floor_char_boundary(until)]
    };
    let until = MESSAGE_BYTES_MAX.max(place + THIRD);
    let rest = if until < text.len() { ".." } else { "" };
    if until == MESSAGE_BYTES_MAX {
        return format!("{}{rest}", part(0, until));
    }
    format!("{} .. {}{rest}", part(0, THIRD), part(place - THIRD, until))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_story_keeps_its_lines_and_both_ends() {
        let host = NodeId::from_index(0);
        let shortened = |kinds: &str, steps_max| {
            let step = |(position, words): (usize, char)| {
                let losses = usize::from(words == 'x');
                let message = StepKind::Message { index: 0, from: host, to: host, losses };
                let kind = if words.is_uppercase() { StepKind::Line(host) } else { message };
                Step {
                    at: Time::ZERO,
                    position,
                    precedes_loss: false,
                    kind,
                    words: words.to_string(),
                }
            };
            let steps = kinds.chars().enumerate().map(step).collect();
            let mut story = Story { subjects: Vec::new(), steps };
            let left_out = story.shorten(steps_max);
            (story.steps.into_iter().map(|step| step.words).collect::<String>(), left_out)
        };
        assert_eq!(shortened("aAbxcBd", 9), ("aAbxcBd".to_owned(), 0));
        assert_eq!(shortened("aAbxcBd", 5), ("aAxBd".to_owned(), 2));
        assert_eq!(shortened("aAbxcBd", 3), ("AxB".to_owned(), 4));
        assert_eq!(shortened("ABxCDE", 3), ("ABE".to_owned(), 3));
    }

    #[test]
    fn the_excerpt_of_a_message_has_its_subject() {
        assert_eq!(excerpt("GET /52", 5), "GET /52");
        let text = format!("POST {0} 52 {0}", "\u{e4}".repeat(100));
        let short = excerpt(&text, 206);
        assert!(short.starts_with("POST ") && short.contains(" 52 "), "{short}");
        assert!(short.len() < 190 && short.ends_with(".."), "{short}");
    }
}
