//! The invariants of agreement: all servers apply the same commands, and get the same state.

use super::model::ReplayedState;
use super::{Command, HasServer, Index, Machine};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, SortedMap, Violation};
use std::fmt::Debug;
use std::marker::PhantomData;

/// The log and the state of a server.
pub trait HasLog {
    /// The server has applied all commands up to this position.
    fn applied(&self) -> Index;

    /// Returns the command at this position, unless the server lacks it or has compacted it.
    fn command(&self, index: Index) -> Option<&Command>;

    /// The state after the applied commands.
    fn machine(&self) -> &Machine;
}

/// Returns both invariants.
pub fn all<N: HasServer<Server: HasLog> + Debug + 'static>() -> Vec<Box<dyn Invariant<N>>> {
    vec![Box::new(StateMachineSafety::default()), Box::new(AppliedStateEqual::default())]
}

/// The position up to which each server had applied the commands at its latest event.
#[derive(Clone, Debug, Default)]
struct Checked(NodeMap<Index>);

impl Checked {
    /// Returns the server and its earlier position, if the position has changed.
    fn advance<'a, N: HasServer<Server: HasLog>>(
        &mut self,
        cluster: Cluster<'a, N>,
        touched: NodeId,
    ) -> Option<(&'a N::Server, Index)> {
        let Some(server) = cluster.node(touched).and_then(N::server) else {
            self.0.remove(&touched);
            return None;
        };
        let before = self.0.insert(touched, server.applied());
        (before != Some(server.applied())).then_some((server, before.unwrap_or_default()))
    }
}

/// No two servers ever apply different commands at the same position, not even after a restart.
#[derive(Clone, Debug, Default)]
pub struct StateMachineSafety {
    /// The command at each position, with the first server that has applied it.
    applied: SortedMap<Index, (NodeId, Command)>,
    checked: Checked,
}

impl<N: HasServer<Server: HasLog>> Invariant<N> for StateMachineSafety {
    fn property(&self) -> &'static str {
        "state-machine-safety"
    }

    fn observe(&mut self, cluster: Cluster<'_, N>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, before)) = self.checked.advance(cluster, touched) else { return Ok(()) };
        for index in (before.0 + 1..=server.applied().0).map(Index) {
            let Some(command) = server.command(index) else { continue };
            let (first, known) = self.applied.or_insert_with(index, || (touched, command.clone()));
            if known != command {
                let what = format!(
                    "{touched} has applied `{command}` as command {index}, but {first} `{known}`"
                );
                return Invariant::<N>::violated(self, what);
            }
        }
        Ok(())
    }
}

/// Servers that have applied the same commands have the same store and sessions.
///
/// The invariant applies all commands to a model, and compares the state of each server that has
/// applied as many. So it also finds a snapshot with a wrong state. If the first server that
/// reaches a position has already compacted its command, the invariant continues with the state of
/// this server.
#[derive(Clone, Debug)]
pub struct AppliedStateEqual<N> {
    expected: ReplayedState,
    checked: Checked,
    nodes: PhantomData<fn() -> N>,
}

// Not derived, because a derived implementation would require `N: Default`.
impl<N> Default for AppliedStateEqual<N> {
    fn default() -> Self {
        let expected = ReplayedState::default();
        AppliedStateEqual { expected, checked: Checked::default(), nodes: PhantomData }
    }
}

impl<N: HasServer<Server: HasLog> + Debug> Invariant<N> for AppliedStateEqual<N> {
    fn property(&self) -> &'static str {
        "applied-state-equal"
    }

    fn observe(&mut self, cluster: Cluster<'_, N>, touched: NodeId) -> Result<(), Violation> {
        let Some((server, _)) = self.checked.advance(cluster, touched) else { return Ok(()) };
        let (applied, expected) = (server.applied(), &mut self.expected);
        while expected.index < applied {
            let Some(command) = server.command(expected.index.next()) else {
                *expected = ReplayedState::copy_of(applied, server.machine());
                return Ok(());
            };
            expected.apply(command);
        }
        if expected.index == applied
            && let Some(what) = expected.difference(server.machine())
        {
            return self.violated(format!(
                "{touched} has another state after command {applied} than a replay gives: {what}"
            ));
        }
        Ok(())
    }
}
