//! Gives single nodes their own settings. This works for every protocol: it configures the whole
//! cluster once for each variant of the settings, and each node takes its configuration from its
//! own variant.

use super::erased::ErasedProtocol;
use super::settings::{AnyScenario, AnySettings, given};
use crate::protocol::{Given, Protocol};
use crate::replay::json_error;
use crate::scenario::{FullScenario, Invalid, did_you_mean};
use serde_json::{Value, json};
use splitbrain_core::{Node, NodeId};

/// Returns the complete settings that result from `node_settings`, each with its nodes.
pub(super) fn own_settings(
    protocol: &dyn ErasedProtocol,
    scenario: &FullScenario<AnySettings>,
) -> Result<Vec<(AnySettings, Vec<NodeId>)>, Invalid> {
    let tables = &scenario.additions.node_settings;
    if tables.is_empty() {
        return Ok(Vec::new());
    }
    let unsupported = |message: String| Invalid::new(&["node_settings"], message);
    if protocol.facts().runs_programs {
        let message = "real programs have no settings of single nodes: expected a service for each \
                       kind of node (docs/systems.md)";
        return Err(unsupported(message.to_owned()));
    }
    let common = serde_json::to_value(&scenario.settings)
        .map_err(|error| unsupported(format!("the settings cannot be copied: {error}")))?;
    let mut all = Vec::new();
    for (names, nodes) in tables.groups(&scenario.additions.regions) {
        let mut values = common.clone();
        for name in &names {
            tables.apply(name, &mut values);
        }
        let settings = read(protocol, scenario, &values).map_err(|message| {
            let (name, region) = (names[names.len() - 1], names[0]);
            let cause = if name == region {
                String::new()
            } else {
                format!("with the settings of {region}: ")
            };
            Invalid::new(&["node_settings", name], cause + &message)
        })?;
        all.push((settings, nodes));
    }
    Ok(all)
}

/// Reads and validates settings.
fn read(
    protocol: &dyn ErasedProtocol,
    scenario: &AnyScenario,
    values: &Value,
) -> Result<AnySettings, String> {
    let text = json!({ "scenario": { "settings": values } }).to_string();
    let settings = protocol.settings_of_replay(&text).map_err(|error| {
        let (_, message) = json_error(&error);
        let mut quoted = message.split('`').skip(1).step_by(2);
        let unknown = quoted.next().filter(|_| message.starts_with("unknown "));
        let hint = unknown.map(|name| did_you_mean(name, quoted)).unwrap_or_default();
        format!("{message}{hint}")
    })?;
    protocol.validate_settings(&scenario.clone().with_settings(settings.clone()))?;
    Ok(settings)
}

/// Returns the configuration of every node.
pub(super) fn configurations<P: Protocol>(
    scenario: &FullScenario<AnySettings>,
) -> Vec<<P::Node as Node>::Config> {
    let common = given::<P>(scenario);
    let mut all = P::nodes(common);
    for (settings, nodes) in &scenario.own_settings {
        let variant = P::nodes(Given { settings: settings.of(), ..common });
        for node in nodes {
            all[node.index()] = variant[node.index()].clone();
        }
    }
    all
}
