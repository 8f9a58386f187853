//! A scenario with all keys of its file.
//!
//! Programs can construct and destructure a [`ScenarioOf`], so it cannot get new fields. New keys
//! belong to [`Additions`], which is private to this crate.

use super::availability::Availability;
use super::node_settings::NodeSettings;
use super::regions::Regions;
use super::spec::default_converge_within;
use super::{Budget, Checks, ClusterSpec, Draw, Expect, FaultSpec, NetworkSpec};
use super::{Require, ScenarioOf, WorkloadSpec};
use crate::span::Span;
use serde::{Deserialize, Deserializer, Serialize};
use splitbrain_core::{NodeId, Ratio};
use std::ops::{Deref, DerefMut};

/// The keys that [`ScenarioOf`] lacks. Empty ones are not serialized, so they do not change the
/// fingerprint of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Additions {
    #[serde(skip_serializing_if = "Regions::is_empty")]
    pub(crate) regions: Regions,
    #[serde(skip_serializing_if = "NodeSettings::is_empty")]
    pub(crate) node_settings: NodeSettings,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) availability: Option<Availability>,
    /// The share of the probes that get a [strike](crate::campaign::Strike) in each run.
    #[serde(skip_serializing_if = "is_never")]
    pub(crate) strikes: Ratio,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_never(ratio: &Ratio) -> bool {
    ratio.is_never()
}

impl Additions {
    pub(crate) const NONE: Additions = Additions {
        regions: Regions::NONE,
        node_settings: NodeSettings::NONE,
        availability: None,
        strikes: Ratio::NEVER,
    };

    /// Removes a node and renumbers the nodes after it.
    pub(crate) fn remove_node(&mut self, removed: NodeId) {
        self.regions.remove_node(removed);
        self.node_settings.remove_node(removed, &self.regions);
    }
}

/// A scenario of a protocol with settings `S`, and its [`Additions`].
#[derive(Clone, Debug, Serialize)]
pub(crate) struct FullScenario<S> {
    #[serde(flatten)]
    pub(crate) base: ScenarioOf<S>,
    #[serde(flatten)]
    pub(crate) additions: Additions,
    /// The result of `node_settings`: complete settings, each with the nodes that have them. The
    /// validation for a protocol fills this list.
    #[serde(skip)]
    pub(crate) own_settings: Vec<(S, Vec<NodeId>)>,
}

impl<S> FullScenario<S> {
    /// Replaces the settings.
    pub(crate) fn with_settings<T>(self, settings: T) -> FullScenario<T> {
        let base = self.base.with_settings(settings);
        FullScenario { base, additions: self.additions, own_settings: Vec::new() }
    }
}

impl<S> Deref for FullScenario<S> {
    type Target = ScenarioOf<S>;

    fn deref(&self) -> &ScenarioOf<S> {
        &self.base
    }
}

impl<S> DerefMut for FullScenario<S> {
    fn deref_mut(&mut self) -> &mut ScenarioOf<S> {
        &mut self.base
    }
}

/// All keys in one struct. With `flatten`, serde would accept unknown keys, and its errors would
/// have no lines.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Keys<S> {
    summary: String,
    protocol: String,
    duration: Span,
    cluster: ClusterSpec,
    #[serde(default, alias = "programs")]
    settings: S,
    #[serde(default)]
    network: NetworkSpec,
    #[serde(default)]
    workload: WorkloadSpec,
    #[serde(default)]
    nemesis: Vec<FaultSpec>,
    #[serde(default)]
    budget: Budget,
    #[serde(default = "default_converge_within")]
    converge_within: Span,
    leader_within: Option<Span>,
    #[serde(default)]
    draw: Draw,
    #[serde(default)]
    require: Require,
    #[serde(default)]
    checks: Checks,
    #[serde(default)]
    expect: Expect,
    #[serde(default)]
    regions: Regions,
    #[serde(default)]
    node_settings: NodeSettings,
    availability: Option<Availability>,
    strikes: Option<Ratio>,
}

impl<'de, S: Deserialize<'de> + Default> Deserialize<'de> for FullScenario<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let keys = Keys::<S>::deserialize(deserializer)?;
        let base = ScenarioOf {
            summary: keys.summary,
            protocol: keys.protocol,
            duration: keys.duration,
            cluster: keys.cluster,
            settings: keys.settings,
            network: keys.network,
            workload: keys.workload,
            nemesis: keys.nemesis,
            budget: keys.budget,
            converge_within: keys.converge_within,
            leader_within: keys.leader_within,
            draw: keys.draw,
            require: keys.require,
            checks: keys.checks,
            expect: keys.expect,
        };
        let Keys { regions, node_settings, availability, strikes, .. } = keys;
        let strikes = strikes.unwrap_or(Ratio::NEVER);
        let additions = Additions { regions, node_settings, availability, strikes };
        Ok(FullScenario { base, additions, own_settings: Vec::new() })
    }
}
