//! Explores the protocol of a scenario with a small cluster.

use super::{Advice, Decision, Explored, Property, Scope, SharedNode, View};
use crate::protocol::{Given, HistoryOf, Judgement, OpOf, Protocol};
use crate::scenario::ScenarioOf;
use crate::{NodeId, Purpose, Seed, Violation};

/// A protocol whose scenarios can be explored. An exploration also checks the history of the
/// clients. It does not use the [invariants](Protocol::invariants), because many of them depend on
/// time.
pub trait Explorable: Protocol<Node: SharedNode> {
    /// Whether servers behave the same if they exchange their names: see [`Scope::symmetric`].
    const SYMMETRIC: bool = false;

    /// The number of timers that may expire in a run, if the user does not set it. Many protocols
    /// do nothing before the first timer.
    const TIMERS: u8 = 1;

    /// Narrows the limits that `splitbrain explore` varies, and suggests settings. By default, all
    /// limits matter.
    fn advise(_settings: &Self::Settings, _advice: &mut Advice) {}

    /// Returns everything that the node regards as final. The exploration remembers it, even if the
    /// node crashes.
    fn decisions(_id: NodeId, _node: &Self::Node) -> Vec<Decision> {
        Vec::new()
    }

    /// Checks one state.
    ///
    /// # Errors
    /// The violated property.
    fn check(_view: &View<'_, Self::Node>) -> Result<(), Violation> {
        Ok(())
    }
}

/// What to explore of a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// The number of servers.
    pub servers: u8,
    /// The number of operations. Each has its own client, if the protocol has clients.
    pub operations: u8,
    /// Determines the operations.
    pub seed: Seed,
    /// The number of timers that may expire in a run. By default, this depends on the protocol.
    pub timers: Option<u8>,
    /// The other limits of the exploration. `symmetric` has no effect if the protocol does not
    /// support it.
    pub scope: Scope,
}

/// The result for a scenario.
#[derive(Clone, Debug)]
pub struct ExploredScenario {
    /// The operations, each with its node.
    pub operations: Vec<String>,
    /// The limits of the exploration.
    pub scope: Scope,
    /// The result. The message of a violation starts with the name of the property.
    pub explored: Explored,
}

/// Explores the protocol of a scenario.
///
/// # Errors
/// The reason why the protocol does not work with such a cluster.
pub(crate) fn explore_scenario<P: Explorable>(
    scenario: &ScenarioOf<P::Settings>,
    plan: &Plan,
) -> Result<ExploredScenario, String> {
    let scenario = resized::<P>(scenario, plan.servers, plan.operations)?;
    let given = Given::from(&scenario);
    let clients = P::invoked_at(given);
    let operation = |(number, node): (u8, &NodeId)| {
        let mut rng = plan.seed.stream(Purpose::Workload(u32::from(number)));
        (*node, P::operation(given, u64::from(number), None, &mut rng))
    };
    let symmetric = P::SYMMETRIC && plan.scope.symmetric;
    let timers = plan.timers.unwrap_or(P::TIMERS);
    let scope = Scope { timers, symmetric, ..plan.scope };
    let operations: Vec<(NodeId, OpOf<P>)> =
        (0..plan.operations).zip(clients.iter().cycle()).map(operation).collect();
    Ok(ExploredScenario {
        explored: super::search(&P::nodes(given), &operations, scope, &OfProtocol::<P>::NEW),
        scope,
        operations: operations.iter().map(|(node, op)| format!("{node}: {op:?}")).collect(),
    })
}

/// Returns the limits and settings that are worth exploring for a scenario.
pub(crate) fn advice_for<P: Explorable>(scenario: &ScenarioOf<P::Settings>) -> Advice {
    let is_valid = |servers: &u8| resized::<P>(scenario, *servers, 1).is_ok();
    // If no cluster is valid, the exploration reports the reason.
    let servers_min = (1..=Advice::LIMIT_MAX).find(is_valid).unwrap_or(1);
    let mut advice = Advice::new(servers_min, P::TIMERS);
    if P::invoked_at(Given::from(scenario)).is_empty() {
        advice.operations = 0..=0;
    }
    P::advise(&scenario.settings, &mut advice);
    advice
}

/// Returns the scenario with the cluster of an exploration.
///
/// # Errors
/// The reason why the protocol does not work with such a cluster.
fn resized<P: Explorable>(
    scenario: &ScenarioOf<P::Settings>,
    servers: u8,
    operations: u8,
) -> Result<ScenarioOf<P::Settings>, String> {
    let mut scenario = scenario.clone();
    scenario.cluster.servers = i64::from(servers).try_into()?;
    if scenario.cluster.clients.get() > 0 {
        scenario.cluster.clients = i64::from(operations).try_into()?;
    }
    // Operations on different keys do not affect each other.
    scenario.workload.keys = 1_i64.try_into()?;
    P::validate(Given::from(&scenario))?;
    Ok(scenario)
}

/// The properties of a protocol.
struct OfProtocol<P>(std::marker::PhantomData<fn() -> P>);

impl<P: Explorable> OfProtocol<P> {
    const NEW: OfProtocol<P> = OfProtocol(std::marker::PhantomData);
}

/// The maximum number of steps of the history checker for one state. The few operations of an
/// exploration need far fewer.
const CHECKER_STEPS: u64 = 1_000_000;

impl<P: Explorable> Property<P::Node> for OfProtocol<P> {
    fn decisions(&self, id: NodeId, node: &P::Node) -> Vec<Decision> {
        P::decisions(id, node)
    }

    fn check(&self, view: &View<'_, P::Node>) -> Result<(), String> {
        P::check(view).map_err(|violation| violation.to_string())?;
        let Some(property) = P::HISTORY_PROPERTY else { return Ok(()) };
        let history: &HistoryOf<P> = view.history();
        match P::judge(history, CHECKER_STEPS) {
            Judgement::Valid => Ok(()),
            Judgement::Invalid { what, .. } => Err(format!("{property}: {what}")),
            Judgement::Unknown(why) => Err(format!("{property}: cannot be checked: {why}")),
        }
    }
}
