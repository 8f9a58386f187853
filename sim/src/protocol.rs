//! The interface between the harness and a protocol under test.

use crate::annotation::{Hold, Mark};
use crate::run::Refutation;
use crate::scenario::{ClusterSpec, ScenarioOf, WorkloadSpec};
use crate::world::World;
use serde::Serialize;
use serde::de::DeserializeOwned;
use splitbrain_core::{Cluster, Invariant, Node, NodeId, Rng, Status};
use splitbrain_history::{
    Budget, Counterexample, History, Model, Part, Possible, Shown, Verdict, check, jsonl,
};
use std::fmt::Debug;
use std::io;
use std::time::Duration;

/// Describes a protocol to the harness: the configuration of its nodes, the operations of its
/// clients, its leader, and its properties. The behaviour of the protocol is in its [`Node`]
/// implementation.
///
/// All functions must be pure. Random choices must come from the `rng` argument.
pub trait Protocol: Debug + Send + Sync + 'static {
    /// The type of all nodes: servers and clients.
    type Node: Node<Op: Serialize + DeserializeOwned>;
    /// The `[settings]` table of a scenario.
    type Settings: Clone + Debug + Default + Send + Sync + Serialize + DeserializeOwned;

    /// The name of the protocol in scenarios.
    const NAME: &'static str;

    /// The special operations that the `mix` of a [workload](WorkloadSpec::mix) may request, by
    /// name. Document next to this constant what each of them does.
    const MIX: &'static [&'static str] = &[];

    /// The maximum number of servers in a scenario, up to 1,000. Raise it only if neither the nodes
    /// nor the invariants do work for each pair of nodes at each event.
    const SERVERS_MAX: usize = 99;

    /// Checks the settings against the cluster and the workload.
    ///
    /// # Errors
    /// The reason why they are invalid.
    fn validate(_given: Given<'_, Self::Settings>) -> Result<(), String> {
        Ok(())
    }

    /// Checks that this machine can run the scenario, for example that the programs that it needs
    /// are installed. A scenario can be loaded and listed without them.
    ///
    /// # Errors
    /// What is missing, and how to get it.
    fn check_machine(_given: Given<'_, Self::Settings>) -> Result<(), String> {
        Ok(())
    }

    /// Returns what users should know about the runs with these settings so far, for example that
    /// a part of a program was not simulated.
    fn warnings(_settings: &Self::Settings) -> Vec<String> {
        Vec::new()
    }

    /// Returns the configuration of every node: first the servers, then the clients.
    fn nodes(given: Given<'_, Self::Settings>) -> Vec<<Self::Node as Node>::Config>;

    /// Returns the nodes at which client operations start, one process per node. By default, these
    /// are the clients, or the servers if there are no clients.
    fn invoked_at(given: Given<'_, Self::Settings>) -> Vec<NodeId> {
        let (servers, nodes) = (given.cluster.servers.get(), given.cluster.nodes());
        let first = if nodes > servers { servers } else { 0 };
        (first..nodes).map(NodeId::from_index).collect()
    }

    /// Returns the next operation of a client. `nth` is different for every operation of a run, so
    /// use it to make values unique. `previous` is the previous operation of this client and its
    /// result, if that operation succeeded. Call [`WorkloadSpec::special`] to decide whether to
    /// return a special operation.
    fn operation(
        given: Given<'_, Self::Settings>,
        nth: u64,
        previous: Option<(&OpOf<Self>, &RetOf<Self>)>,
        rng: &mut Rng,
    ) -> OpOf<Self>;

    /// Returns operations, usually reads, that must succeed after the healed cluster has converged.
    /// The harness distributes them over the processes. By default there are none.
    fn final_operations(_given: Given<'_, Self::Settings>) -> Vec<OpOf<Self>> {
        Vec::new()
    }

    /// Whether the [final operations](Protocol::final_operations) run again at as many
    /// [processes](Protocol::invoked_at) as there are servers. This shows a server that has lost its
    /// data. A process at which they do not succeed causes a warning. So does a server that has
    /// crashed, if no final operation reaches it.
    ///
    /// Set this to false if [`converged`](Protocol::converged) compares the states of all servers,
    /// or if a final operation must not run twice.
    const REPEATS_FINAL_OPERATIONS: bool = true;

    /// Whether the nodes report their progress with [`Node::progress`]. Scenarios can then select
    /// nodes that are behind or ahead.
    const HAS_PROGRESS: bool = false;

    /// Whether the protocol has a [leader](Protocol::leader). Scenarios can then use
    /// `leader_within`.
    const HAS_LEADER: bool = false;

    /// Returns the current leader. Faults with `victims = "leader"` hit this node.
    fn leader(_cluster: Cluster<'_, Self::Node>) -> Option<NodeId> {
        None
    }

    /// Returns whether the cluster has a working leader. `leader_within` waits for this. By
    /// default, this is the case if [`leader`](Protocol::leader) returns a node. Override this if a
    /// node may still believe that it is the leader after it was replaced.
    fn is_led(cluster: Cluster<'_, Self::Node>) -> bool {
        Self::leader(cluster).is_some()
    }

    /// Returns a time in which a healthy cluster with these settings almost certainly elects a
    /// leader. `delay` is the mean time of a message plus that of a sync.
    ///
    /// If `leader_within` is at least this time for the settings and the network of a scenario,
    /// it grows to this time for the values that a seed draws.
    fn election_limit(_settings: &Self::Settings, _delay: Duration) -> Option<Duration> {
        None
    }

    /// Checks whether the healed cluster has converged. The harness calls this when all nodes are
    /// up, except for those that halted because of a damaged disk. It also waits until all
    /// operations have ended. By default, nothing else is required.
    ///
    /// # Errors
    /// A description of what the cluster is still waiting for.
    fn converged(_cluster: Cluster<'_, Self::Node>) -> Result<(), String> {
        Ok(())
    }

    /// Describes the state of a node in a few words, for the end of a timeline. Include the values
    /// that the invariants check.
    fn state_in_words(_node: &Self::Node) -> Option<String> {
        None
    }

    /// Returns the leases, locks and names that a node believes it holds. The page of a run draws
    /// them as bars. In runs with a full trace, the harness calls this after each event at the node.
    fn holds(_cluster: Cluster<'_, Self::Node>, _node: NodeId) -> Vec<Hold> {
        Vec::new()
    }

    /// Returns the operations that the page of a run should mark, for example stale reads. Put the
    /// best example first, because the page of a valid run opens there.
    fn marks(_history: &HistoryOf<Self>) -> Vec<Mark> {
        Vec::new()
    }

    /// Returns whether the healed cluster can make progress although the disks of some servers are
    /// damaged. By default, fewer than half of the servers may be down because of such damage.
    fn can_be_live(
        given: Given<'_, Self::Settings>,
        cluster: Cluster<'_, Self::Node>,
        damaged: &[NodeId],
    ) -> bool {
        let down = |id: &&NodeId| cluster.status(**id) != Status::Up;
        damaged.iter().filter(down).count() * 2 < given.cluster.servers.get()
    }

    /// Returns the invariants that are checked after every event.
    fn invariants(_settings: &Self::Settings) -> Vec<Box<dyn Invariant<Self::Node>>> {
        Vec::new()
    }

    /// Returns the invariants for a run that checks only some properties. Override this if one
    /// object can check several properties with less work. It must report the same violations.
    fn invariants_of(
        settings: &Self::Settings,
        is_checked: &dyn Fn(&str) -> bool,
    ) -> Vec<Box<dyn Invariant<Self::Node>>> {
        let mut invariants = Self::invariants(settings);
        invariants.retain(|invariant| is_checked(invariant.property()));
        invariants
    }

    /// The invariants that only find a bug earlier than the other properties do. A run does not
    /// check them if its scenario expects, or its replay file has recorded, the violation of
    /// another property. So you can add such an invariant without breaking these files.
    const EARLY_INVARIANTS: &'static [&'static str] = &[];

    /// Returns the rule behind a property, in a few words for readers who do not know the protocol.
    /// The page of a failing run shows this rule. By default, the page shows only the name of the
    /// property.
    fn rule(_property: &str) -> Option<&'static str> {
        None
    }

    /// The name of the property that [`judge`](Protocol::judge) checks, if it checks one.
    ///
    /// If the history must be linearizable, [`linearizable!`](crate::linearizable!) implements this
    /// constant and the two functions below.
    const HISTORY_PROPERTY: Option<&'static str> = None;

    /// Checks the history of a run. The checker may use `budget_steps` steps.
    fn judge(_history: &HistoryOf<Self>, _budget_steps: u64) -> Judgement {
        Judgement::Valid
    }

    /// Writes the history as JSON, one object per line. By default, the answers are written as
    /// their `Debug` texts.
    ///
    /// # Errors
    /// Any error of the writer.
    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        #[derive(Serialize)]
        struct Answer {
            answer: String,
        }
        let answer = |ret| Answer { answer: format!("{ret:?}") };
        jsonl::write(&history.as_ref().map(|op| op, answer), out)
    }
}

/// Implements the part of [`Protocol`] that concerns histories, for a protocol whose histories must
/// be linearizable with respect to a [`Model`].
///
/// ```ignore
/// impl Protocol for Copies {
///     splitbrain::linearizable!(Register);
///     // ..
/// }
/// ```
///
/// If the model has other operations than the protocol, write a function that translates the
/// history of the protocol ([`HistoryOf`]) to a [`Part`] with the operations of the model. Pass its
/// name as the second argument: `linearizable!(KeyValue, translate)`.
#[macro_export]
macro_rules! linearizable {
    ($model:expr) => {
        $crate::linearizable!(@ $model, of, |history| history, |history| history);
    };
    ($model:expr, $translate:path) => {
        $crate::linearizable!(@ $model, of_part, |history| &$translate(history), |part| &part.history);
    };
    (@ $model:expr, $judge:ident, |$h:ident| $checked:expr, |$p:ident| $written:expr) => {
        const HISTORY_PROPERTY: Option<&'static str> = Some("linearizability");

        fn judge(
            $h: &$crate::protocol::HistoryOf<Self>,
            budget_steps: u64,
        ) -> $crate::protocol::Judgement {
            $crate::protocol::Judgement::$judge(&$model, $checked, budget_steps)
        }

        fn write_history(
            $h: &$crate::protocol::HistoryOf<Self>,
            out: &mut dyn ::std::io::Write,
        ) -> ::std::io::Result<()> {
            #[allow(clippy::redundant_locals, reason = "without a translation, both are the same")]
            let $p = $checked;
            $crate::check::jsonl::write($written, out)
        }
    };
}

/// The parts of a scenario that a protocol may use. They are constant during a run.
#[derive(Debug)]
pub struct Given<'a, S> {
    /// The number of servers and clients.
    pub cluster: &'a ClusterSpec,
    /// The workload of the clients.
    pub workload: &'a WorkloadSpec,
    /// The settings of the protocol.
    pub settings: &'a S,
}

// Not derived, because a derived implementation would require `S: Clone`.
impl<S> Clone for Given<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for Given<'_, S> {}

impl<'a, S> From<&'a ScenarioOf<S>> for Given<'a, S> {
    fn from(scenario: &'a ScenarioOf<S>) -> Given<'a, S> {
        Given {
            cluster: &scenario.cluster,
            workload: &scenario.workload,
            settings: &scenario.settings,
        }
    }
}

/// The operation type of a protocol.
pub type OpOf<P> = <<P as Protocol>::Node as Node>::Op;

/// The result type of a protocol.
pub type RetOf<P> = <<P as Protocol>::Node as Node>::Ret;

/// The history type of a protocol.
pub type HistoryOf<P> = History<OpOf<P>, RetOf<P>>;

/// The [`World`] type that simulates a protocol.
pub type WorldOf<P> = World<<P as Protocol>::Node>;

/// The operations in a counterexample, as positions in [`History::operations`]. Timelines mark
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contradiction {
    /// The operations that cannot be ordered, in the order of the counterexample.
    pub operations: Vec<usize>,
    /// Other operations that the counterexample mentions, such as the last operation before the
    /// contradiction.
    pub mentioned: Vec<usize>,
}

impl From<&Counterexample> for Contradiction {
    fn from(counterexample: &Counterexample) -> Contradiction {
        let index = |shown: &Shown| shown.operation;
        let operations: Vec<usize> = counterexample.operations.iter().map(index).collect();
        let blocked = counterexample.blocked.iter();
        let after = blocked.filter_map(|blocked| match &blocked.possible {
            Possible::After(shown) => Some(shown),
            Possible::AtFirst | Possible::Never => None,
        });
        let mentioned = counterexample.start.last.iter().chain(after).map(index);
        Contradiction {
            mentioned: mentioned.filter(|index| !operations.contains(index)).collect(),
            operations,
        }
    }
}

/// The verdict of a checker on a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Judgement {
    /// The history is correct, or there is nothing to check.
    Valid,
    /// The history is incorrect.
    Invalid {
        /// Describes the counterexample.
        what: String,
        /// The operations in the counterexample.
        contradiction: Contradiction,
    },
    /// The checker ran out of steps, or the history is malformed. The text gives the reason.
    Unknown(String),
}

impl Judgement {
    /// Checks whether the history is linearizable with respect to the model. The checker may use
    /// `budget_steps` steps.
    pub fn of<M: Model>(
        model: &M,
        history: &History<M::Op, M::Ret>,
        budget_steps: u64,
    ) -> Judgement {
        match check(model, history, Budget { steps: budget_steps }) {
            Ok(Verdict::Valid) => Judgement::Valid,
            Ok(Verdict::Invalid(counterexample)) => {
                let (what, operations) = (counterexample.to_string(), history.operations());
                Refutation::offer(&what, &counterexample, &|position| {
                    let operation = operations.as_ref().ok()?.get(position)?;
                    let ret = match operation.outcome {
                        splitbrain_history::Outcome::Ok(ret) => Some(ret),
                        _ => None,
                    };
                    Some(model.describe(operation.op, ret))
                });
                Judgement::Invalid { what, contradiction: Contradiction::from(&counterexample) }
            }
            Ok(Verdict::Unknown(reason)) => Judgement::Unknown(reason.to_string()),
            Err(error) => Judgement::Unknown(format!("the history is malformed: {error}")),
        }
    }

    /// Checks a part of a history like [`Judgement::of`]. The positions in the contradiction refer
    /// to the whole history.
    pub fn of_part<M: Model>(
        model: &M,
        part: &Part<M::Op, M::Ret>,
        budget_steps: u64,
    ) -> Judgement {
        Judgement::of(model, &part.history, budget_steps).in_whole_history(part)
    }

    /// Converts a judgement on a part of a history to one on the whole history: replaces the
    /// positions of the operations.
    #[must_use]
    pub fn in_whole_history<Op, Ret>(mut self, part: &Part<Op, Ret>) -> Judgement {
        if let Judgement::Invalid { contradiction, .. } = &mut self {
            let Contradiction { operations, mentioned } = contradiction;
            for index in operations.iter_mut().chain(mentioned) {
                *index = part.places[*index];
            }
        }
        self
    }

    #[doc(hidden)]
    #[must_use]
    #[deprecated(note = "renamed to `in_whole_history`")]
    pub fn in_whole<Op, Ret>(self, part: &Part<Op, Ret>) -> Judgement {
        self.in_whole_history(part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_history::ProcessId;
    use splitbrain_history::models::register::{Op, Register, Ret};

    /// A history of a register in which 1 and 2 are written, and then 1 is read. Between these
    /// operations, `other` can add some that the model does not have.
    fn stale_read(other: impl Fn(&mut History<Option<Op>, Ret>)) -> History<Option<Op>, Ret> {
        let (p, q) = (ProcessId(0), ProcessId(1));
        let mut history = History::new();
        other(&mut history);
        history.invoke(10, p, Some(Op::Write(1)));
        other(&mut history);
        history.ok(20, p, Ret::Written);
        other(&mut history);
        history.invoke(30, p, Some(Op::Write(2)));
        history.ok(40, p, Ret::Written);
        other(&mut history);
        history.invoke(50, q, Some(Op::Read));
        other(&mut history);
        history.ok(60, q, Ret::Value(Some(1)));
        history
    }

    fn find_contradiction(history: &History<Option<Op>, Ret>) -> (String, Contradiction) {
        match Judgement::of_part(&Register, &history.clone().only(|op| op), 1_000) {
            Judgement::Invalid { what, contradiction } => (what, contradiction),
            other => panic!("expected a contradiction, found {other:?}"),
        }
    }

    #[test]
    fn contradictions_in_a_part_refer_to_the_whole_history() {
        let part = stale_read(|_| {});
        let whole = stale_read(|history| {
            history.invoke(1, ProcessId(9), None);
            history.ok(2, ProcessId(9), Ret::Written);
        });
        let (part_text, in_part) = find_contradiction(&part);
        let (whole_text, in_whole) = find_contradiction(&whole);
        assert_eq!(part_text, whole_text);
        assert!(!in_part.operations.is_empty() && !in_part.mentioned.is_empty());
        let all = |found: Contradiction| [found.operations, found.mentioned].concat();
        let (in_part, in_whole) = (all(in_part), all(in_whole));
        assert_eq!(in_part.len(), in_whole.len());
        let (part, whole) = (part.operations().unwrap(), whole.operations().unwrap());
        for (in_part, in_whole) in in_part.into_iter().zip(in_whole) {
            assert!(in_whole > in_part, "other operations precede it in the whole history");
            assert_eq!(part[in_part].op, whole[in_whole].op);
            assert_eq!(part[in_part].outcome, whole[in_whole].outcome);
        }
    }
}
