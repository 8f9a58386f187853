//! Connects Maelstrom's nodes to the harness, so that all commands work for their scenarios.

use crate::cluster::Cluster;
use crate::nodes;
use crate::program::Program;
use crate::settings::{Plan, Settings};
use crate::verdict::PROPERTIES;
use crate::workloads::{Clients, Test};
use serde_json::Value;
use splitbrain::case::ProtocolEntry;
use splitbrain::messaging::{InvalidSetting, Layout, MessageEngine, Stage, Testbed};
use splitbrain::replay::Environment;
use splitbrain::scenario::ClusterSpec;
use splitbrain::system::Restored;

pub(crate) const NAME: &str = "maelstrom";

/// Loads the scenarios and replay files with `protocol = "maelstrom"`. They run in virtual time.
pub const PROTOCOL: ProtocolEntry = ProtocolEntry::of_messaging::<Maelstrom>();

pub(crate) struct Maelstrom;

fn program(settings: &Settings, recorded: Option<&Environment>) -> Result<Program, InvalidSetting> {
    let found = Program::find(settings.bin.as_ref(), &settings.arguments, recorded);
    found.map_err(|error| InvalidSetting { key: "bin", message: format!("{error:#}") })
}

impl MessageEngine for Maelstrom {
    type Settings = Settings;

    const NAME: &'static str = NAME;
    /// Most events are system calls. A trapped call takes about 20 µs, with the work of the program.
    const STEPS_PER_EVENT: u64 = 30;
    const LIKELY_LEAK: &'static str =
        "a real file outside of /tmp that the nodes change, or `rdrand` in generated code";
    const PROPERTIES: &'static [(&'static str, &'static str)] = PROPERTIES;

    fn layout(settings: &Settings, cluster: ClusterSpec) -> Result<Layout, InvalidSetting> {
        Plan::of(settings, cluster).map(|plan| plan.layout())
    }

    fn check_operation(settings: &Settings, op: &Value) -> Result<(), String> {
        // The form of an operation does not depend on the size of the test.
        let workload = settings.workload().map_err(|error| error.to_string())?;
        let test = Test { settings: &Settings::default(), nodes: 1, clients: 1 };
        Clients::new(workload, test).operation(op).map(drop)
    }

    fn check_machine(
        settings: &Settings,
        recorded: Option<&Environment>,
    ) -> Result<(), InvalidSetting> {
        program(settings, recorded)?;
        nodes::check_virtual_time().map_err(|obstacle| InvalidSetting {
            key: "bin",
            message: format!("{obstacle}; only `splitbrain maelstrom test` can use real time"),
        })
    }

    fn restore(recorded: &Environment) -> Restored {
        nodes::restore(recorded)
    }

    fn create(
        settings: &Settings,
        stage: Stage,
        recorded: Option<&Environment>,
    ) -> Result<Box<dyn Testbed>, String> {
        let plan = Plan::of(settings, stage.cluster()).map_err(|error| error.to_string())?;
        let program = program(settings, recorded).map_err(|error| error.to_string())?;
        let nodes = nodes::simulate(&program, None, &plan.names, stage.seed());
        let nodes = nodes.map_err(|error| format!("{error:#}"))?;
        Ok(Box::new(Cluster::new(plan, stage, nodes, None)))
    }
}
