//! Loads and runs the scenarios of an engine for servers that exchange messages.

use super::erased::{ErasedProtocol, Facts, RunRequest};
use super::settings::{AnyScenario, AnySettings};
use super::{Case, EngineManual};
use crate::engine::EngineFeature;
use crate::messaging::{InvalidSetting, MessageEngine, MessageSimulation, Stage, Testbed};
use crate::run::metrics::OperationMetrics;
use crate::run::{self, Request, RunOptions, RunRecord, Script, Verdict};
use crate::scenario::{self, ClusterSpec, FaultSpec, Invalid, NetworkSpec, Recorded};
use crate::scenario::{Victims, WorkloadSpec};
use crate::span::Span;
use crate::world::TraceDetail;
use crate::{panics, replay};
use serde_json::Value;
use splitbrain_core::{NodeId, Seed};
use std::marker::PhantomData;
use std::time::Duration;

const FAULTS: [&str; 4] = ["partition", "degrade", "crash", "pause"];

struct Messaging<E>(PhantomData<fn(E)>);

pub(super) const fn erase<E: MessageEngine>() -> &'static dyn ErasedProtocol {
    &Messaging::<E>(PhantomData)
}

impl From<InvalidSetting> for Invalid {
    fn from(InvalidSetting { key, message }: InvalidSetting) -> Invalid {
        Invalid::new(&["settings", key], message)
    }
}

/// Runs a seed like [`Case::run`], but on a testbed that the caller creates and gets back. A front
/// end can so choose another clock, and report more than the harness knows.
///
/// # Errors
/// The error of `create`.
///
/// # Panics
/// Panics unless the engine `E` has loaded the case.
pub fn run_on<E: MessageEngine, T: Testbed, Error: From<InvalidSetting>>(
    case: &dyn Case,
    seed: Seed,
    script: &Script<Value>,
    trace: Option<TraceDetail>,
    create: impl FnOnce(&E::Settings, Stage) -> Result<T, Error>,
) -> Result<(RunRecord, T), Error> {
    let (scenario, _) = case.as_loaded().expect("the engine has loaded the case").as_drawn(seed);
    let mut testbed = create(scenario.settings.of(), stage::<E>(scenario, seed)?)?;
    let request = RunRequest {
        seed,
        script,
        trace,
        guidance: None,
        is_measured: false,
        keep_history: None,
        watcher: None,
    };
    Ok((simulate(scenario, &request, &mut testbed), testbed))
}

/// Returns a scenario with a duration and a number of clients that may exceed the limits of
/// scenario files. Its replay files then do not open.
///
/// # Errors
/// The settings do not allow this many clients.
///
/// # Panics
/// Panics unless the engine `E` has loaded the case.
pub fn enlarged<E: MessageEngine>(
    case: &dyn Case,
    duration: Duration,
    clients: usize,
) -> Result<Box<dyn Case>, InvalidSetting> {
    let loaded = case.as_loaded().expect("the engine has loaded the case");
    let mut scenario = loaded.as_drawn(Seed(0)).0.clone();
    scenario.duration = Span(duration);
    scenario.cluster = ClusterSpec::of(case.servers(), clients);
    scenario.names = E::layout(scenario.settings.of(), scenario.cluster)?.names();
    Ok(loaded.with_scenario(scenario))
}

fn stage<E: MessageEngine>(scenario: &AnyScenario, seed: Seed) -> Result<Stage, InvalidSetting> {
    let layout = E::layout(scenario.settings.of(), scenario.cluster)?;
    Ok(Stage::new(seed, layout, scenario.cluster, &scenario.network.world_config()))
}

fn simulate(scenario: &AnyScenario, request: &RunRequest<'_>, on: &mut dyn Testbed) -> RunRecord {
    let options = RunOptions::new(request.seed, request.script, request.trace, request.guidance);
    let scripted = request.script.operations.iter().flatten().map(|it| it.op.clone());
    on.stage_mut().on_update = request.watcher.map(|watcher| watcher(request.seed));
    let mut world = MessageSimulation::new(on, scripted.collect(), scenario.duration);
    let (mut record, starts) = run::execute(&scenario.base, &options.within(scenario), &mut world);
    if request.trace.is_some() {
        record.report.history_jsonl = Some(world.history_jsonl());
    }
    if request.is_measured {
        record.metrics = OperationMetrics::new(scenario.duration);
        world.measure(&mut record.metrics);
    }
    // Shrinking starts with the operations of the failing run.
    if request.trace.is_some() || matches!(record.report.verdict, Verdict::Invalid(_)) {
        let request = |(Request { at, client, .. }, op)| Request { at, client, op };
        let operations = starts.into_iter().zip(world.started).map(request);
        record.report.operations = Some(operations.collect());
    }
    record
}

/// Returns the first key that would have no effect, and the reason.
fn unused_key(scenario: &AnyScenario) -> Option<(&'static str, &'static str)> {
    let (additions, network) = (&scenario.additions, &scenario.network);
    let workload = WorkloadSpec { operations: scenario.workload.operations, ..Default::default() };
    let is_server = |node: NodeId| node.index() < scenario.cluster.servers.get();
    let of_system = additions.system.first_key_of_programs();
    Some(match () {
        () if let Some(key) = of_system => {
            (key, "expected no such key: `settings` has the program")
        }
        () if scenario.cluster.clients.get() == 0 => {
            ("cluster", "no clients: set `cluster.clients` to at least 1")
        }
        () if scenario.workload != workload => {
            ("workload", "expected only `operations`: `settings` describes the workload")
        }
        () if scenario.leader_within.is_some() => ("leader_within", "no leader is known"),
        () if !additions.regions.is_empty() => ("regions", "expected `network.links` instead"),
        () if !network.links.iter().all(|link| is_server(link.from) && is_server(link.to)) => {
            ("network", "expected only links between servers")
        }
        () if network.sync != NetworkSpec::default().sync => {
            ("network", "expected no `sync`: disks are not simulated")
        }
        () => return None,
    })
}

fn unused_key_of_fault(spec: &FaultSpec, servers: usize) -> Option<(&'static str, &'static str)> {
    const ONLY_SERVERS: &str = "clients have no faults: expected servers";
    let is_client = |node: &NodeId| node.index() >= servers;
    Some(match &spec.victims {
        Some(Victims::Client) => ("victims", ONLY_SERVERS),
        Some(Victims::Node(node)) if is_client(node) => ("victims", ONLY_SERVERS),
        _ if spec.named_cuts().is_some_and(|cuts| cuts.nodes().iter().any(is_client)) => {
            (if spec.between.is_some() { "between" } else { "cuts" }, ONLY_SERVERS)
        }
        _ if spec.unsynced.is_some() => {
            ("unsynced", "expected no such key: a crash keeps all files")
        }
        _ => return None,
    })
}

impl<E: MessageEngine> ErasedProtocol for Messaging<E> {
    fn facts(&self) -> &'static Facts {
        const {
            &Facts {
                name: E::NAME,
                mix: &[],
                servers_max: 1000,
                has_progress: false,
                has_leader: false,
                runs_programs: true,
                replays_in_command: true,
                roles: &[],
                probes: &[],
                engine: E::NAME,
                has_disks: false,
                keeps_unsynced: true,
                has_files: false,
                observed_probe_kinds: &[],
                steps_per_event: E::STEPS_PER_EVENT,
                likely_leak: E::LIKELY_LEAK,
            }
        }
    }

    fn refuse(&self, feature: EngineFeature<'_>) -> Result<(), String> {
        match feature {
            EngineFeature::Fault(kind) if !FAULTS.contains(&kind) => {
                Err(format!("cannot do `{kind}`: expected one of {}", FAULTS.join(", ")))
            }
            EngineFeature::Network(it) if it.bursts.is_some() || it.capacity.is_some() => {
                Err("has no `bursts` and no `capacity`".to_owned())
            }
            EngineFeature::KernelProbe(probe) => Err(format!("does not count the probe `{probe}`")),
            EngineFeature::Fault(_) | EngineFeature::Network(_) => Ok(()),
        }
    }

    fn rule(&self, property: &str) -> Option<&'static str> {
        E::PROPERTIES.iter().find(|(name, _)| *name == property).map(|(_, rule)| *rule)
    }

    fn default_settings(&self) -> AnySettings {
        AnySettings::new(E::Settings::default())
    }

    fn manual(&self) -> Option<EngineManual> {
        Some(EngineManual::of::<E::Settings>(&[]))
    }

    fn settings_of_scenario(&self, text: &str) -> Result<AnySettings, toml::de::Error> {
        scenario::read_settings(text).map(AnySettings::new::<E::Settings>)
    }

    fn settings_of_replay(&self, text: &str) -> serde_json::Result<AnySettings> {
        replay::read_settings(text).map(AnySettings::new::<E::Settings>)
    }

    fn check_operation(&self, scenario: &AnyScenario, it: &Request<Value>) -> Result<(), String> {
        E::check_operation(scenario.settings.of(), &it.op)
    }

    fn validate(&self, scenario: &mut AnyScenario) -> Result<(), Invalid> {
        if let Some((key, message)) = unused_key(scenario) {
            return Err(Invalid::new(&[key], message));
        }
        for (index, spec) in scenario.nemesis.iter().enumerate() {
            if let Some((key, message)) = unused_key_of_fault(spec, scenario.cluster.servers.get())
            {
                return Err(Invalid::new(&["nemesis", &index.to_string(), key], message));
            }
        }
        scenario.names = E::layout(scenario.settings.of(), scenario.cluster)?.names();
        Ok(())
    }

    fn validate_settings(&self, scenario: &AnyScenario) -> Result<(), String> {
        E::layout(scenario.settings.of(), scenario.cluster).map(drop).map_err(|it| it.to_string())
    }

    fn restore(&self, recorded: &mut Recorded) {
        recorded.restore(E::restore);
    }

    fn check_machine(&self, scenario: &AnyScenario) -> Result<(), Invalid> {
        Ok(E::check_machine(scenario.settings.of(), scenario.recorded.environment.as_ref())?)
    }

    fn warnings(&self, _: &AnySettings) -> Vec<String> {
        Vec::new()
    }

    fn invoked_at(&self, scenario: &AnyScenario) -> Vec<NodeId> {
        scenario.cluster.client_nodes()
    }

    fn election_limit(&self, _: &AnyScenario) -> Option<Duration> {
        None
    }

    fn has_released_digests(&self, _: &AnyScenario) -> bool {
        false
    }

    fn properties(&self, _: &AnyScenario) -> Vec<String> {
        E::PROPERTIES.iter().map(|(name, _)| (*name).to_owned()).collect()
    }

    fn run(&self, scenario: &AnyScenario, request: RunRequest<'_>) -> Result<RunRecord, String> {
        panics::catch(|| {
            let stage = stage::<E>(scenario, request.seed).map_err(|it| it.to_string())?;
            let recorded = scenario.recorded.environment.as_ref();
            let mut testbed = E::create(scenario.settings.of(), stage, recorded)?;
            Ok(simulate(scenario, &request, &mut *testbed))
        })?
    }
}
