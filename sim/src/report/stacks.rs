//! Shows what the threads of the services do at a violation. Equal stacks form a group, and threads that
//! wait for locks or spin come first.

use super::explain::counted;
use crate::run::Report;
use crate::scenario::one_line;
use crate::threads::{Frame, ThreadName, ThreadStack, ThreadState};
use splitbrain_core::NodeId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// The file in the folder of a failure that has all stacks.
pub(super) const FILE: &str = "stacks.txt";

/// How much of the stacks a text shows.
#[derive(Clone, Copy)]
struct Limits {
    groups: usize,
    frames: usize,
    names: usize,
    /// Whether idle threads and the frames of runtimes are left out.
    folds: bool,
}

const TERMINAL: Limits = Limits { groups: 4, frames: 5, names: 2, folds: true };
const PAGE: Limits = Limits { groups: 30, frames: 20, names: 4, folds: true };
const EVERYTHING: Limits =
    Limits { groups: usize::MAX, frames: usize::MAX, names: usize::MAX, folds: false };

/// Threads with the same stack.
struct Group<'a> {
    stack: &'a ThreadStack,
    hosts: BTreeSet<NodeId>,
    threads: Vec<&'a ThreadName>,
}

impl Group<'_> {
    fn is_blocked(&self) -> bool {
        matches!(self.stack.state, ThreadState::WaitsForLock | ThreadState::Spins)
    }

    /// The innermost frame that the authors of the program have written.
    fn own_frame(&self) -> Option<&Frame> {
        self.stack.frames.iter().find(|frame| !frame.is_runtime)
    }

    fn is_idle(&self) -> bool {
        !self.is_blocked() && self.own_frame().is_none()
    }

    fn state(&self) -> String {
        let verb = |verb: &str| format!("{verb}{}", if self.threads.len() == 1 { "s" } else { "" });
        match &self.stack.state {
            ThreadState::WaitsForLock => format!("{} for a lock", verb("wait")),
            ThreadState::Spins => verb("spin"),
            ThreadState::Waits(reason) => format!("{} ({reason})", verb("wait")),
            ThreadState::Runs => verb("run"),
        }
    }

    /// Keeps the frames of the program, and the function of a runtime that the innermost one has called.
    fn folded_frames(&self) -> Vec<&Frame> {
        let frames = &self.stack.frames;
        let Some(own) = frames.iter().position(|frame| !frame.is_runtime) else {
            return frames.iter().collect();
        };
        let called = own.checked_sub(1).map(|index| &frames[index]);
        called.into_iter().chain(frames[own..].iter().filter(|frame| !frame.is_runtime)).collect()
    }
}

/// The stacks of a traced run.
pub(super) struct Stacks<'a> {
    report: &'a Report,
    groups: Vec<Group<'a>>,
    is_hang: bool,
}

impl<'a> Stacks<'a> {
    /// Returns `None` if the run has recorded no stacks.
    pub(super) fn of(report: &'a Report) -> Option<Stacks<'a>> {
        let system = &report.trace.as_ref()?.system;
        let mut groups = BTreeMap::new();
        for (host, stack) in &system.stacks {
            let new = || Group { stack, hosts: BTreeSet::new(), threads: Vec::new() };
            let group =
                groups.entry((&stack.state, &stack.process, &stack.frames)).or_insert_with(new);
            group.hosts.insert(*host);
            group.threads.push(&stack.thread);
        }
        let mut groups: Vec<Group<'a>> = groups.into_values().collect();
        // Many threads queue behind the few that form a deadlock.
        let has_source = |it: &Group<'_>| it.own_frame().map(|frame| frame.file.is_some());
        groups.sort_by_key(|it| (!it.is_blocked(), Reverse(has_source(it)), it.threads.len()));
        (!groups.is_empty()).then_some(Stacks { report, groups, is_hang: system.is_hang })
    }

    fn hosts(&self, hosts: &BTreeSet<NodeId>) -> String {
        self.report.trace.iter().map(|trace| trace.system.names.list(hosts)).collect()
    }

    /// A driver or a check can fail for any reason. Then only threads that cannot continue are news.
    fn are_relevant(&self) -> bool {
        self.is_hang || self.groups.iter().any(Group::is_blocked)
    }

    /// The short form for a terminal. It may be empty.
    pub(super) fn short(&self) -> String {
        if !self.are_relevant() {
            return String::new();
        }
        let blocked = self.groups.iter().filter(|group| group.is_blocked()).count();
        let groups = if blocked > 0 { blocked.min(TERMINAL.groups) } else { TERMINAL.groups };
        format!("\nthe threads at this time:\n{}", self.describe(Limits { groups, ..TERMINAL }))
    }

    /// The form for a page. It may be empty.
    pub(super) fn long(&self) -> String {
        if self.are_relevant() { self.describe(PAGE) } else { String::new() }
    }

    pub(super) fn complete(&self) -> String {
        self.describe(EVERYTHING)
    }

    /// For example ``At the end, 9 threads of api cannot continue, in `transfer` (bank.go:77).``
    pub(super) fn sentence(&self) -> Option<String> {
        let blocked = || self.groups.iter().filter(|group| group.is_blocked());
        let count = Some(blocked().map(|it| it.threads.len()).sum()).filter(|count| *count > 0)?;
        let hosts = self.hosts(&blocked().flat_map(|group| group.hosts.iter().copied()).collect());
        let places: BTreeSet<&Frame> = blocked().filter_map(Group::own_frame).collect();
        let places: Vec<String> = places.iter().take(3).map(ToString::to_string).collect();
        let places = if places.is_empty() {
            String::new()
        } else {
            format!(", in {}", places.join(" and "))
        };
        let threads = counted(count, "thread");
        Some(one_line(&format!("At the end, {threads} of {hosts} cannot continue{places}.")))
    }

    fn describe(&self, limits: Limits) -> String {
        let (mut text, mut left_out) = (String::new(), 0);
        for (index, group) in self.groups.iter().enumerate() {
            if index >= limits.groups || limits.folds && group.is_idle() {
                left_out += group.threads.len();
            } else {
                self.write_group(&mut text, group, limits);
            }
        }
        let threads =
            counted(left_out, if text.is_empty() { "idle thread" } else { "other thread" });
        if limits.folds {
            let rest = if left_out > 0 { format!("{threads} left out; ") } else { String::new() };
            let _ = writeln!(text, "  ({rest}{FILE} in the folder of the failure has all stacks)");
        }
        text
    }

    fn write_group(&self, text: &mut String, group: &Group<'_>, limits: Limits) {
        let mut names: Vec<String> =
            group.threads.iter().take(limits.names).map(ToString::to_string).collect();
        names.extend((group.threads.len() > limits.names).then(|| "..".to_owned()));
        let (process, hosts) = (&group.stack.process, self.hosts(&group.hosts));
        let owner = if *process == hosts { hosts } else { format!("{process} on {hosts}") };
        let heading = format!(
            "{} of {owner} {}: {}",
            counted(group.threads.len(), "thread"),
            group.state(),
            names.join(", ")
        );
        let _ = writeln!(text, "  {}", one_line(&heading));
        let frames =
            if limits.folds { group.folded_frames() } else { group.stack.frames.iter().collect() };
        for frame in frames.iter().take(limits.frames) {
            let _ = writeln!(text, "      {}", one_line(&frame.to_string()));
        }
        if frames.len() > limits.frames {
            text.push_str("      ..\n");
        }
    }
}
