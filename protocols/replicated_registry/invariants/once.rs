//! Invariant: in a stable network, a unique name has at most one process, and a child runs exactly
//! once.

use super::wishes::Wishes;
use super::{Fingerprint, fingerprint};
use crate::discovery::Label;
use crate::names::Keys;
use crate::replicated_registry::{Key, Member, Settings};
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, Links, NodeId, SortedMap, SortedSet, Status, Time, Violation,
};

/// While all running members can reach each other and none of them starts, stops or leaves, a
/// unique name has at most one process, and a child that must run has exactly one. If a name or a
/// child breaks this rule, the members must correct this within [`Settings::settled`]. A
/// member does not forget that a child must run, unless a client has stopped this child.
///
/// Source: the documentation of Horde. The time limit is an addition of this implementation.
#[derive(Clone, Debug)]
pub struct ExactlyOnce {
    settings: Settings,
    subject: Subject,
    links: Links,
    /// Whether no link is cut.
    all_connected: bool,
    /// Each member after its latest event. `None` if it is not running or has left.
    members: Vec<Option<Seen>>,
    /// Since when all running members can reach each other and none of them has started, stopped or
    /// left.
    stable_since: Option<Time>,
    /// The present errors, and since when they exist.
    errors: SortedMap<Key, (Time, String)>,
    wishes: Wishes,
}

#[derive(Clone, Copy, Debug)]
enum Subject {
    Names,
    Children,
}

/// The state of a running member at its last check.
#[derive(Clone, Debug)]
struct Seen {
    fingerprint: Fingerprint,
    /// The keys of its checked processes, and of the children that it expects to run. The errors
    /// depend only on these keys, and most updates do not change them.
    keys: Vec<Key>,
}

/// The members that are running and have not left.
type Running<'a> = [(NodeId, &'a Member)];

impl Subject {
    fn see(self, member: &Member) -> Seen {
        let processes = member.processes.keys().cloned();
        let keys = match self {
            Subject::Names => processes.filter(|key| matches!(key, Key::Name(_))).collect(),
            Subject::Children => {
                let wanted = member.registrations.wanted().cloned().map(Key::Wanted);
                processes.filter(|key| matches!(key, Key::Child(_))).chain(wanted).collect()
            }
        };
        Seen { fingerprint: fingerprint(member), keys }
    }
}

impl ExactlyOnce {
    /// Creates the invariant for unique names.
    pub fn names(settings: &Settings) -> ExactlyOnce {
        ExactlyOnce::new(Subject::Names, settings)
    }

    /// Creates the invariant for the children of the supervisor.
    pub fn children(settings: &Settings) -> ExactlyOnce {
        ExactlyOnce::new(Subject::Children, settings)
    }

    fn new(subject: Subject, settings: &Settings) -> ExactlyOnce {
        ExactlyOnce {
            settings: *settings,
            subject,
            links: Links::all_connected(0),
            all_connected: true,
            members: Vec::new(),
            stable_since: None,
            errors: SortedMap::new(),
            wishes: Wishes::default(),
        }
    }

    /// Updates the errors after an event at the member `touched`.
    #[inline]
    fn update(&mut self, cluster: &Cluster<'_, Member>, touched: NodeId) {
        let same_links = self.links == *cluster.links();
        // Before the first event, the links differ. So `members` has been filled.
        if same_links {
            match (&mut self.members[touched.index()], running(cluster, touched)) {
                (None, None) => return,
                (Some(seen), Some(member)) => {
                    if seen.fingerprint != fingerprint(member) {
                        let before = std::mem::replace(seen, self.subject.see(member));
                        if before.keys != seen.keys {
                            self.find_errors(cluster);
                        }
                    }
                    return;
                }
                _ => {}
            }
        }
        self.reset_stability(cluster, same_links);
        self.find_errors(cluster);
    }

    /// Handles a change of the links, or a member that has started, stopped or left.
    fn reset_stability(&mut self, cluster: &Cluster<'_, Member>, same_links: bool) {
        if !same_links {
            self.links.clone_from(cluster.links());
            self.all_connected = self.links == Links::all_connected(cluster.len());
        }
        let ids = || (0..cluster.len()).map(NodeId::from_index);
        self.members = ids().map(|id| Some(self.subject.see(running(cluster, id)?))).collect();
        let members = || ids().filter(|id| self.members[id.index()].is_some());
        let reaches_all = |a| members().all(|b| a == b || self.links.connected(a, b));
        let is_stable = self.all_connected || members().all(reaches_all);
        self.stable_since = is_stable.then_some(cluster.now);
    }

    fn find_errors(&mut self, cluster: &Cluster<'_, Member>) {
        let members = cluster.nodes().filter(|(id, _)| self.members[id.index()].is_some());
        let members: Vec<(NodeId, &Member)> = members.collect();
        let errors = match self.subject {
            Subject::Names => names_with_several_processes(&self.settings, &members),
            Subject::Children => children_that_do_not_run_once(&members),
        };
        let since = |key: &Key| self.errors.get(key).map_or(cluster.now, |(since, _)| *since);
        self.errors =
            errors.into_iter().map(|(key, what)| (key.clone(), (since(&key), what))).collect();
    }
}

/// Returns a member, if it is running and has not left.
#[inline]
fn running<'a>(cluster: &Cluster<'a, Member>, id: NodeId) -> Option<&'a Member> {
    cluster.node(id).filter(|member| !member.swim.is_away() && cluster.status(id) == Status::Up)
}

/// Finds names with processes on several members. If names can have several processes, there is
/// nothing to find.
fn names_with_several_processes(
    settings: &Settings,
    running: &Running<'_>,
) -> SortedMap<Key, String> {
    let mut nodes: SortedMap<&Key, Vec<NodeId>> = SortedMap::new();
    for (id, member) in running.iter().filter(|_| settings.keys == Keys::Unique) {
        for key in member.processes.keys().filter(|key| matches!(key, Key::Name(_))) {
            nodes.or_default(key).push(*id);
        }
    }
    nodes.retain(|_, nodes| nodes.len() > 1);
    let describe = |(key, nodes): (&Key, Vec<NodeId>)| {
        (key.clone(), format!("{key:?} has processes on {nodes:?}"))
    };
    nodes.into_iter().map(describe).collect()
}

/// Finds the children that do not run as all members expect: a child that must run does not run
/// exactly once, or a child that must not run still runs.
fn children_that_do_not_run_once(running: &Running<'_>) -> SortedMap<Key, String> {
    let mut errors = SortedMap::new();
    let wanted = running.iter().flat_map(|(_, member)| member.registrations.wanted().cloned());
    let children = running.iter().flat_map(|(_, member)| member.processes.keys());
    let children = children.filter_map(|key| match key {
        Key::Child(child) => Some(child.clone()),
        Key::Name(_) | Key::Wanted(_) => None,
    });
    let children: SortedSet<Label> = wanted.chain(children).collect();
    for child in children {
        let wish = Key::Wanted(child.clone());
        let key = Key::Child(child);
        let is_wanted = |member: &Member| member.registrations.of(&wish).next().is_some();
        let wishes = running.iter().filter(|(_, member)| is_wanted(member)).count();
        let runs = running.iter().filter(|(_, member)| member.processes.contains_key(&key));
        let nodes: Vec<NodeId> = runs.map(|(id, _)| *id).collect();
        if wishes == running.len() && nodes.len() != 1 {
            errors.insert(key.clone(), format!("{key:?} must run once, and runs on {nodes:?}"));
        } else if wishes == 0 && !nodes.is_empty() {
            errors.insert(key.clone(), format!("{key:?} must not run, and runs on {nodes:?}"));
        }
    }
    errors
}

impl Invariant<Member> for ExactlyOnce {
    fn property(&self) -> &'static str {
        match self.subject {
            Subject::Names => "one-registrant",
            Subject::Children => "child-runs-once",
        }
    }

    fn reads_traffic(&self) -> bool {
        matches!(self.subject, Subject::Children)
    }

    fn on_input(&mut self, cluster: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        self.wishes.on_input(cluster, node, input);
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Member>,
        node: NodeId,
        _: &[Effect<Member>],
    ) -> Result<(), Violation> {
        let checked = cluster.node(node).map_or(Ok(()), |member| self.wishes.check(node, member));
        checked.or_else(|what| self.violated(what))
    }

    fn observe(&mut self, cluster: Cluster<'_, Member>, touched: NodeId) -> Result<(), Violation> {
        self.update(&cluster, touched);
        let Some(stable_since) = self.stable_since.filter(|_| !self.errors.is_empty()) else {
            return Ok(());
        };
        let limit = self.settings.settled(cluster.len());
        let is_late = |since: Time| cluster.now.since(since.max(stable_since)) > limit;
        let late = self.errors.values().find(|(since, _)| is_late(*since));
        let Some((since, what)) = late else { return Ok(()) };
        self.violated(format!(
            "{what} since {since}, although all members could reach each other since {stable_since}, longer than the \
             time to settle ({limit:?})"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::TestCluster;
    use super::*;

    #[test]
    fn a_unique_name_with_two_processes_for_too_long_is_a_violation() {
        let settings = Settings::default();
        let limit = settings.settled(3).as_millis() as u64;
        let mut cluster = TestCluster::new(3);
        let mut invariant = ExactlyOnce::names(&settings);
        let key = Key::Name(Label::new("a").unwrap());
        cluster.start_process(0, key.clone());
        assert_eq!(cluster.observe(&mut invariant, 0, 0), Ok(()));
        cluster.start_process(2, key.clone());
        assert_eq!(cluster.observe(&mut invariant, 9_000, 2), Ok(()));
        assert_eq!(cluster.observe(&mut invariant, 9_000 + limit, 1), Ok(()));
        let violation = cluster.observe(&mut invariant.clone(), 9_001 + limit, 1).unwrap_err();
        assert!(violation.what.starts_with("Name(\"a\") has processes on [n1, n3] since 9.000s"));
        // After a restart, the time is counted from zero again.
        let member = cluster.0[1].take();
        assert_eq!(cluster.observe(&mut invariant, 9_001 + limit, 1), Ok(()));
        cluster.0[1] = member;
        assert_eq!(cluster.observe(&mut invariant, 9_001 + limit, 1), Ok(()));
    }

    #[test]
    fn a_child_that_does_not_run_once_is_a_violation() {
        let settings = Settings::default();
        let limit = settings.settled(2).as_millis() as u64;
        let mut cluster = TestCluster::new(2);
        let child = Label::new("c").unwrap();
        let replica = cluster.member(0).replica;
        let (_, delta) = cluster.member(0).registrations.add(replica, Key::Wanted(child.clone()));
        cluster.member(0).update(delta.clone());
        let mut invariant = ExactlyOnce::children(&settings);
        assert_eq!(cluster.observe(&mut invariant, 0, 0), Ok(()));
        assert_eq!(cluster.observe(&mut invariant, 2 * limit, 0), Ok(()), "n2 does not know it");
        cluster.member(1).update(delta);
        assert_eq!(cluster.observe(&mut invariant, 2 * limit, 1), Ok(()));
        let violation = cluster.observe(&mut invariant.clone(), 3 * limit + 1, 1).unwrap_err();
        assert!(violation.what.starts_with("Child(\"c\") must run once, and runs on []"));
        cluster.start_process(1, Key::Child(child));
        assert_eq!(cluster.observe(&mut invariant, 3 * limit + 1, 1), Ok(()));
    }
}
