//! Creates a case from a scenario file or a replay file.

use super::LoadedCase;
use crate::case::validate::validate_for_protocol;
use crate::case::{Case, ProtocolEntry};
use crate::engine::EngineFeature;
use crate::fault::{Fault, Timed};
use crate::replay::{self, Replay, ReplayError};
use crate::scenario::system::Start;
use crate::scenario::{self, Loaded, ScenarioError, SourceText};
use crate::span::Span;
use crate::threads::Stall;
use std::path::Path;
use std::sync::Arc;

impl LoadedCase {
    pub(in crate::case) fn from_toml(
        entry: ProtocolEntry,
        name: &str,
        source: SourceText,
        sets: &[String],
    ) -> Result<Box<dyn Case>, ScenarioError> {
        let protocol = entry.protocol;
        let reader = scenario::SettingsReader {
            read: &|text| protocol.settings_of_scenario(text),
            check: &|scenario| validate_for_protocol(protocol, scenario),
        };
        let Loaded { scenario, mut combinations } =
            scenario::from_toml(&source.text, &source.file, sets, &reader)
                .map_err(|error| source.at_origin(error))?;
        // A limit that is too short even for the scenario's own settings is a deliberate goal.
        if let Some(Span(stated)) = scenario.leader_within
            && protocol.election_limit(&scenario).is_some_and(|needed| needed <= stated)
        {
            for drawn in &mut combinations {
                let needed = protocol.election_limit(drawn).map_or(stated, |it| it.max(stated));
                drawn.leader_within = Some(Span(needed));
                drawn.converge_within.0 += needed.saturating_sub(stated);
            }
        }
        // A combination has no `[draw]` table, so it could not tell that its seeds share no start.
        if scenario.seeds_per_start() == 1 {
            for drawn in &mut combinations {
                drawn.recorded.start = Some(Start::Own);
            }
        }
        Ok(Box::new(LoadedCase {
            entry,
            name: name.to_owned(),
            scenario,
            combinations,
            source: Some(source),
            warnings: Arc::default(),
            watcher: None,
        }))
    }

    pub(in crate::case) fn from_replay(
        entry: ProtocolEntry,
        text: &str,
        file: &Path,
    ) -> Result<(Box<dyn Case>, Replay), ReplayError> {
        let protocol = entry.protocol;
        let read_settings = |text: &str| protocol.settings_of_replay(text);
        let (mut scenario, replay) = replay::parse(text, file, &read_settings)?;
        validate_for_protocol(protocol, &mut scenario)
            .map_err(|invalid| replay::invalid_scenario(file, &invalid))?;
        for (index, request) in replay.script.operations.iter().flatten().enumerate() {
            protocol.check_operation(&scenario, request).map_err(|error| {
                let message = format!("op: this is not an operation of {}: {error}", entry.name);
                replay::wrong_item(file, "operations", index, &message)
            })?;
        }
        for (index, Timed { fault, .. }) in scenario.recorded.service_faults.iter().enumerate() {
            let message = match fault.stall() {
                Some(_) if scenario.system.is_none() => {
                    format!("{} has no real programs: expected no stall", entry.name)
                }
                Some(Stall { node, .. }) if node.index() >= scenario.cluster.servers.get() => {
                    format!("{node} cannot stall: expected the host of a service")
                }
                None if scenario.additions.system.services.is_empty() => {
                    "expected no such fault, because the scenario has no services".to_owned()
                }
                _ => continue,
            };
            return Err(replay::wrong_item(file, "service_faults", index, &message));
        }
        protocol.restore(&mut scenario.recorded);
        let network = &scenario.network;
        for injection in replay.script.faults.iter().flatten() {
            let mut refused = protocol.refuse(EngineFeature::Fault(injection.fault.kind()));
            if let Fault::Degrade { by, .. } = &injection.fault {
                let degraded = network.with_profile(network.profile().degraded(by));
                refused = refused.and_then(|()| protocol.refuse(EngineFeature::Network(&degraded)));
            }
            refused.map_err(|reason| {
                ReplayError::invalid(file, format!("faults: {} {reason}", entry.engine))
            })?;
        }
        let (name, combinations) = (replay.scenario.clone(), Vec::new());
        let case = LoadedCase {
            entry,
            name,
            scenario,
            combinations,
            source: None,
            warnings: Arc::default(),
            watcher: None,
        };
        Ok((Box::new(case), replay))
    }
}
