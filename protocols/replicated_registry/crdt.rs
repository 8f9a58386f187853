//! The replicated data: a set of registrations, as a causal δ-CRDT.

use crate::discovery::Label;
use splitbrain_core::{NodeId, SortedMap, SortedSet, Time};
use std::collections::BTreeMap;
use std::ops::Bound;

/// A copy of the data on a member. When a member restarts or leaves the group, it gets a new
/// replica, because it then forgets which update numbers it has already used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Replica {
    /// The member.
    pub node: NodeId,
    /// A random number, different for each replica of the member.
    pub incarnation: u64,
}

/// The ID of an update: a *dot* in the paper.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Dot {
    /// The replica that made the update.
    pub replica: Replica,
    /// The number of the update at this replica, starting with 1.
    pub number: u64,
}

/// The subject of a registration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    /// A process of the member has this name.
    Name(Label),
    /// The member runs this child of the supervisor.
    Child(Label),
    /// The supervisor must run this child, on any member.
    Wanted(Label),
}

/// The updates that a replica knows: the *causal context* of the paper.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// For each replica, the number up to which all of its updates are known.
    vector: SortedMap<Replica, u64>,
    /// Known updates after a missing one.
    cloud: SortedSet<Dot>,
}

impl Context {
    fn known_up_to(&self, replica: Replica) -> u64 {
        self.vector.get(&replica).copied().unwrap_or(0)
    }

    /// Returns whether the update is known.
    pub fn contains(&self, dot: &Dot) -> bool {
        dot.number <= self.known_up_to(dot.replica) || self.cloud.contains(dot)
    }

    /// Returns the number of known updates.
    pub(super) fn updates(&self) -> u64 {
        self.vector.values().sum::<u64>() + self.cloud.len() as u64
    }

    /// Returns whether all updates of the other context are known.
    fn includes(&self, other: &Context) -> bool {
        // Both vectors are sorted, so one pass is enough.
        let mut vector = self.vector.iter();
        let mut is_known = |replica: &Replica, number: &u64| {
            let found = vector.find(|(own, _)| *own >= replica);
            found.is_some_and(|(own, known)| own == replica && known >= number)
        };
        other.vector.iter().all(|(replica, number)| is_known(replica, number))
            && other.cloud.iter().all(|dot| self.contains(dot))
    }

    fn extend(&mut self, dots: impl IntoIterator<Item = Dot>) {
        self.cloud.extend(dots);
        // The dots are sorted, so one pass closes all gaps.
        let Context { vector, cloud } = self;
        cloud.retain(|dot| {
            let known = vector.get(&dot.replica).copied().unwrap_or(0);
            if dot.number == known + 1 {
                vector.insert(dot.replica, dot.number);
            }
            dot.number > known + 1
        });
    }

    fn merge(&mut self, other: &Context) {
        let mut own = self.vector.iter().peekable();
        let mut newer = Vec::new();
        for (replica, number) in &other.vector {
            while own.next_if(|(own, _)| *own < replica).is_some() {}
            if own.peek().is_none_or(|(own, known)| *own != replica || *known < number) {
                newer.push((*replica, *number));
            }
        }
        for (replica, number) in newer {
            self.vector.insert(replica, number);
        }
        self.extend(other.cloud.iter().copied());
    }
}

/// The registrations, and the updates that led to them. Each change returns a small value of the
/// same type, its *delta*. A delta takes effect when it is [merged](Registrations::merge).
///
/// In the paper, a removal has no dot of its own. Here it has one, so replicas with equal contexts
/// know the same updates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registrations {
    /// Maps each update that added a registration to this registration.
    entries: BTreeMap<Dot, Key>,
    /// The same registrations by key, each with the time at which its process began.
    by_key: BTreeMap<Key, SortedMap<Dot, Time>>,
    context: Context,
}

impl Registrations {
    /// Returns the delta that adds a registration, and its ID.
    pub fn add(&self, replica: Replica, key: Key) -> (Dot, Registrations) {
        self.add_since(replica, key, Time::ZERO)
    }

    /// Like [`add`](Registrations::add), for a process that began at this time.
    pub fn add_since(&self, replica: Replica, key: Key, since: Time) -> (Dot, Registrations) {
        let dot = self.next_dot(replica);
        let mut delta = Registrations::default();
        delta.insert(dot, key, since);
        delta.context.extend([dot]);
        (dot, delta)
    }

    /// Returns the delta that removes these registrations. If another replica adds one with the
    /// same key at the same time, that one stays.
    #[must_use]
    pub fn remove(&self, replica: Replica, dots: impl IntoIterator<Item = Dot>) -> Registrations {
        let mut delta = Registrations::default();
        delta.context.extend(dots.into_iter().chain([self.next_dot(replica)]));
        delta
    }

    fn next_dot(&self, replica: Replica) -> Dot {
        Dot { replica, number: self.context.known_up_to(replica) + 1 }
    }

    /// Merges a delta or the whole state of another replica: the *join* of the paper. Returns
    /// whether it contained an unknown update.
    ///
    /// If one side knows the update that added a registration, but does not have the registration,
    /// then this side has removed the registration.
    pub fn merge(&mut self, other: &Registrations) -> bool {
        if self.context.includes(&other.context) {
            return false;
        }
        for dot in self.removed_in(other) {
            self.discard(dot);
        }
        for (dot, key) in &other.entries {
            if !self.context.contains(dot) || bug!(RestoresRemoved) {
                self.insert(*dot, key.clone(), other.by_key[key][dot]);
            }
        }
        self.context.merge(&other.context);
        true
    }

    /// Returns the registrations that the other side has removed. The result may also contain
    /// registrations that this side does not have.
    fn removed_in(&self, other: &Registrations) -> Vec<Dot> {
        let is_missing = |dot: &&Dot| !other.entries.contains_key(dot);
        let Context { vector, cloud } = &other.context;
        // A context never forgets a replica, so it can be much longer than the registrations.
        if self.entries.len() <= vector.len() {
            let known = self.entries.keys().filter(|dot| other.context.contains(dot));
            return known.filter(is_missing).copied().collect();
        }
        let known = vector.iter().flat_map(|(&replica, &number)| {
            self.entries.range(Dot { replica, number: 0 }..=Dot { replica, number })
        });
        known.map(|(dot, _)| dot).chain(cloud.iter()).filter(is_missing).copied().collect()
    }

    fn insert(&mut self, dot: Dot, key: Key, since: Time) {
        self.by_key.entry(key.clone()).or_default().insert(dot, since);
        self.entries.insert(dot, key);
    }

    fn discard(&mut self, dot: Dot) {
        let Some(key) = self.entries.remove(&dot) else { return };
        if let Some(dots) = self.by_key.get_mut(&key) {
            dots.remove(&dot);
            if dots.is_empty() {
                self.by_key.remove(&key);
            }
        }
    }

    /// Returns the number of registrations.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns whether there are no registrations.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the known updates.
    pub fn context(&self) -> &Context {
        &self.context
    }

    /// Returns all registrations.
    pub fn iter(&self) -> impl Iterator<Item = (&Dot, &Key)> {
        self.entries.iter()
    }

    /// Returns whether this registration exists.
    pub fn contains(&self, dot: &Dot) -> bool {
        self.entries.contains_key(dot)
    }

    /// Returns the registrations of a key, in ascending order of their members.
    pub fn of(&self, key: &Key) -> impl Iterator<Item = Dot> + '_ {
        self.by_key.get(key).into_iter().flat_map(|dots| dots.keys().copied())
    }

    /// Returns the registration of a key whose process began last, and this time. If the times are
    /// equal, the member with the highest ID wins.
    pub fn newest(&self, key: &Key) -> Option<(Time, Dot)> {
        self.by_key.get(key)?.iter().map(|(dot, since)| (*since, *dot)).max()
    }

    /// Returns the replicas that have made registrations.
    pub fn replicas(&self) -> impl Iterator<Item = Replica> + '_ {
        // The vector of the context lacks replicas whose first update was lost in a crash.
        let replica_of = |(dot, _): (&Dot, &Key)| dot.replica;
        std::iter::successors(self.entries.iter().next().map(replica_of), move |&replica| {
            let last = Dot { replica, number: u64::MAX };
            self.entries.range((Bound::Excluded(last), Bound::Unbounded)).next().map(replica_of)
        })
    }

    /// Returns the registrations that a replica has made.
    pub fn by(&self, replica: Replica) -> impl Iterator<Item = (&Dot, &Key)> {
        let range = Dot { replica, number: 0 }..=Dot { replica, number: u64::MAX };
        self.entries.range(range)
    }

    /// Returns the children that the supervisor must run.
    pub fn wanted(&self) -> impl Iterator<Item = &Label> {
        self.by_key.keys().filter_map(|key| match key {
            Key::Wanted(child) => Some(child),
            Key::Name(_) | Key::Child(_) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::{Purpose, Seed};

    fn replica(number: usize) -> Replica {
        Replica { node: NodeId::from_index(number), incarnation: 7 }
    }

    fn name(number: u64) -> Key {
        Key::Name(Label::new(&format!("k{number}")).unwrap())
    }

    #[test]
    fn a_removal_does_not_remove_what_was_added_at_the_same_time() {
        let (a, b) = (replica(0), replica(1));
        let mut state = Registrations::default();
        let (first, delta) = state.add(a, name(1));
        state.merge(&delta);
        let removal = state.remove(a, [first]);
        let (second, addition) = state.add(b, name(1));
        state.merge(&addition);
        state.merge(&removal);
        assert_eq!(state.of(&name(1)).collect::<Vec<_>>(), [second]);
        // A late copy of the first addition does not restore it.
        assert!(!state.merge(&delta));
        assert_eq!(state.len(), 1);
    }

    #[test]
    fn a_replica_whose_first_update_is_missing_is_listed() {
        let (a, b) = (replica(0), replica(1));
        let mut state = Registrations::default();
        let (_, lost) = state.add(b, name(1));
        state.merge(&lost);
        let (dot, second) = state.add(b, name(2));
        let mut other = Registrations::default();
        other.merge(&second);
        let (_, own) = other.add(a, name(3));
        other.merge(&own);
        assert_eq!(other.replicas().collect::<Vec<_>>(), [a, b]);
        let removal = other.remove(a, [dot]);
        other.merge(&removal);
        assert_eq!(other.replicas().collect::<Vec<_>>(), [a]);
    }

    #[test]
    fn a_missing_delta_removes_nothing() {
        let a = replica(0);
        let (mut state, mut other) = (Registrations::default(), Registrations::default());
        for number in 1..=3 {
            let (_, delta) = state.add(a, name(number));
            state.merge(&delta);
            if number != 2 {
                other.merge(&delta);
            }
        }
        assert_eq!(other.len(), 2);
        state.merge(&other);
        assert_eq!(state.len(), 3);
        assert!(other.merge(&state));
        assert_eq!(other, state);
    }

    /// Replicas that make random updates and exchange random deltas, some of them twice or never,
    /// are equal after they have exchanged their states.
    #[test]
    fn replicas_converge_whatever_the_order_of_deltas() {
        for seed in 0..200 {
            let mut rng = Seed(seed).stream(Purpose::User(0));
            let mut states = vec![Registrations::default(); 3];
            let mut deltas = Vec::new();
            for _ in 0..60 {
                let at = rng.index(3);
                let key = name(rng.below(4));
                let delta = match rng.below(4) {
                    0 => states[at].remove(replica(at), states[at].of(&key)),
                    1 | 2 => states[at].add(replica(at), key).1,
                    _ => match rng.pick(&deltas) {
                        Some(delta) => Registrations::clone(delta),
                        None => continue,
                    },
                };
                states[at].merge(&delta);
                deltas.push(delta);
            }
            let mut all = Registrations::default();
            for state in &states {
                all.merge(state);
            }
            for mut state in states {
                state.merge(&all);
                assert_eq!(state, all, "seed {seed}");
            }
            assert!(all.context.cloud.is_empty(), "seed {seed}");
        }
    }
}
