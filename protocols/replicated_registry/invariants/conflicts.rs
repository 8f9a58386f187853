//! Invariant: of two processes with the same unique name, exactly one loses it.

use crate::names::{self, Keys};
use crate::replicated_registry::processes::Process;
use crate::replicated_registry::{Dot, Key, Member, Op, Ret, Timer};
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, NodeId, NodeMap, OpId, Outcome, SortedMap, Violation,
};

/// A process loses its name only to another one, and the processes with a name do not all lose it
/// to each other. If a name can have several processes, none of them loses it. A process has lost
/// its name if it ends although nobody has asked for this.
///
/// Source: the documentation of `Horde.Registry`, which sends an exit signal to the process that
/// loses. If both lost, nobody would have the name after a partition.
#[derive(Clone, Debug, Default)]
pub struct OneWinner {
    /// The processes of each member after its previous event, without those that must end now.
    processes: NodeMap<SortedMap<Key, Process>>,
    /// Each loser, with the processes to which it may have lost.
    losses: SortedMap<Dot, Vec<Dot>>,
}

/// Returns the operations that are answered with the loss of a name, each with the winner's member.
fn reported_losses(effects: &[Effect<Member>]) -> impl Iterator<Item = (OpId, NodeId)> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Complete {
            id,
            outcome: Outcome::Ok(Ret::Names(names::Ret::Ended { lost_to, .. })),
        } => Some((*id, (*lost_to)?)),
        _ => None,
    })
}

impl OneWinner {
    /// Returns whether this process, or one to which it has lost, directly or not, may still run.
    fn has_survivor(&self, process: Dot) -> bool {
        let (mut reached, mut next) = (vec![process], 0);
        while let Some(dot) = reached.get(next) {
            let Some(winners) = self.losses.get(dot) else { return true };
            for winner in winners {
                if !reached.contains(winner) {
                    reached.push(*winner);
                }
            }
            next += 1;
        }
        false
    }
}

impl Invariant<Member> for OneWinner {
    fn property(&self) -> &'static str {
        "one-winner"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, _: Cluster<'_, Member>, node: NodeId, input: Input<'_, Member>) {
        match input {
            Input::Start | Input::Operation { op: Op::Leave { .. }, .. } => {
                self.processes.remove(&node);
            }
            Input::Timer(Timer::Exit(id)) => {
                self.processes.or_default(node).retain(|_, process| process.op != Some(id));
            }
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Member>,
        node: NodeId,
        effects: &[Effect<Member>],
    ) -> Result<(), Violation> {
        let (Some(member), now) = (cluster.node(node), cluster.now) else { return Ok(()) };
        let allows_duplicates = member.settings.keys == Keys::Duplicate;
        if allows_duplicates && let Some((_, winner)) = reported_losses(effects).next() {
            return self.violated(format!(
                "a process on {node} loses its name to {winner} at {now}, although a name can have several processes"
            ));
        }
        let before = self.processes.or_default(node);
        if before.values().map(|it| it.dot).eq(member.processes.values().map(|it| it.dot)) {
            return Ok(());
        }
        for (key, process) in std::mem::replace(before, member.processes.clone()) {
            let is_stopped = matches!(&key, Key::Child(child)
                if member.registrations.of(&Key::Wanted(child.clone())).next().is_none());
            if is_stopped || member.processes.contains_key(&key) {
                continue;
            }
            let reported = reported_losses(effects).find(|(op, _)| process.op == Some(*op));
            let can_win = |dot: &Dot| {
                !(allows_duplicates && matches!(key, Key::Name(_)))
                    && dot.replica.node != node
                    && reported.is_none_or(|(_, winner)| dot.replica.node == winner)
            };
            let winners: Vec<Dot> = member.registrations.of(&key).filter(can_win).collect();
            let Some(winner) = winners.first().map(|dot| dot.replica.node) else {
                return self.violated(format!(
                    "{key:?} on {node} ends at {now}, although {node} knows no process that takes its name"
                ));
            };
            self.losses.insert(process.dot, winners);
            if !self.has_survivor(process.dot) {
                return self.violated(format!(
                    "{key:?} on {node} loses its name to {winner} at {now}, although {winner} has lost it to {node}"
                ));
            }
        }
        Ok(())
    }

    fn observe(&mut self, _: Cluster<'_, Member>, _: NodeId) -> Result<(), Violation> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::TestCluster;
    use super::*;
    use crate::discovery::Label;

    /// Two members run a process with the same name, and know of each other.
    fn rivals() -> (TestCluster, OneWinner, Key) {
        let (mut cluster, mut invariant) = (TestCluster::new(2), OneWinner::default());
        let key = Key::Name(Label::new("a").unwrap());
        for id in [0, 1] {
            cluster.start_process(id, key.clone());
            let registrations = cluster.member(id).registrations.clone();
            cluster.member(1 - id).update(registrations);
            assert_eq!(cluster.observe(&mut invariant, 0, id), Ok(()));
        }
        (cluster, invariant, key)
    }

    #[test]
    fn two_processes_that_lose_to_each_other_are_a_violation() {
        let (mut cluster, mut invariant, key) = rivals();
        cluster.member(1).processes.remove(&key);
        assert_eq!(cluster.observe(&mut invariant, 1, 1), Ok(()));
        cluster.member(0).processes.remove(&key);
        assert_eq!(
            cluster.observe(&mut invariant, 2, 0).unwrap_err().what,
            "Name(\"a\") on n1 loses its name to n2 at 0.002s, although n2 has lost it to n1"
        );
    }

    #[test]
    fn a_process_that_loses_a_duplicate_name_is_a_violation() {
        let (mut cluster, mut invariant, key) = rivals();
        cluster.member(1).settings.keys = Keys::Duplicate;
        cluster.member(1).processes.remove(&key);
        let violation = cluster.observe(&mut invariant, 2, 1).unwrap_err();
        assert!(violation.what.ends_with("knows no process that takes its name"), "{violation}");
    }
}
