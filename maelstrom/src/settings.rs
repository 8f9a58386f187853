//! The table `[settings]` of a scenario: the program, the workload and the demands.

use crate::levels::{self, Check};
use crate::services;
use crate::workloads::{self, Clients, NamedWorkload, Test, Topology};
use serde::{Deserialize, Serialize};
use splitbrain::messaging::{InvalidSetting, Layout};
use splitbrain::scenario::ClusterSpec;
use splitbrain::{Latency, Span};
use std::time::Duration;

/// In virtual time, computations take no time. So each message takes up to this long, as between
/// processes of one machine. Otherwise, each operation would end before the next one begins, and
/// races between operations would not occur.
pub(crate) const TRANSIT_MAX: Duration = Duration::from_micros(500);

/// The pause between the end of the faults and the final reads.
const RECOVERY: Duration = Duration::from_secs(10);

/// The limit for the number of keys, and for the length of a transaction.
const SIZE_MAX: usize = 1_000_000;

splitbrain::engine_settings! {
    #[derive(Clone, Debug, Serialize, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub(crate) struct Settings {
        /// The name of the workload, as for `splitbrain maelstrom test --workload`.
        pub(crate) workload: String,
        /// The program that runs a node.
        pub(crate) bin: String,
        /// The arguments of the program.
        pub(crate) arguments: Vec<String>,
        /// The names of the nodes. Without names, they are n1, n2 and so on. Further names than
        /// servers are ignored.
        pub(crate) nodes: Vec<String>,
        /// The operations per second of all clients together: 0, or 0.001 to 100000.
        pub(crate) rate: f64,
        /// The neighbours in `broadcast`: `"grid"`, `"line"`, `"total"`, or `"tree2"` to `"tree4"`.
        pub(crate) topology: Topology,
        /// The number of keys in use at a time. Without a value, transactions use 10, and `kafka` 4.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub(crate) key_count: Option<usize>,
        /// The most steps of a transaction.
        pub(crate) max_txn_length: usize,
        /// After this many writes of transactions, a new key replaces a key.
        pub(crate) max_writes_per_key: usize,
        /// The isolation levels that transactions must have, with the names of Elle.
        pub(crate) consistency_models: Vec<String>,
        /// The share of the operations that must succeed, from 0 to 1.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub(crate) availability: Option<f64>,
        /// How long a client waits for an answer.
        pub(crate) timeout: Span,
        /// The latency between clients and nodes, in the form of `network.latency`.
        pub(crate) client_latency: Latency,
        /// The mean of an additional, exponentially distributed delay between nodes and services.
        pub(crate) exponential_latency: Span,
        /// Whether the messages of a link keep their order, except for those in the tail of the
        /// latency.
        pub(crate) ordered: bool,
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            workload: "lin-kv".to_owned(),
            bin: String::new(),
            arguments: Vec::new(),
            nodes: Vec::new(),
            rate: 5.0,
            topology: Topology::Grid,
            key_count: None,
            max_txn_length: 4,
            max_writes_per_key: 16,
            consistency_models: vec!["strict-serializable".to_owned()],
            availability: None,
            timeout: Span::from_secs(5),
            client_latency: Latency::uniform(Span::default(), Span(TRANSIT_MAX)),
            exponential_latency: Span::default(),
            ordered: false,
        }
    }
}

/// Valid settings, for a cluster of a certain size.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) settings: Settings,
    pub(crate) workload: &'static NamedWorkload,
    /// The model that judges the history, if the workload has one.
    pub(crate) model: Option<&'static str>,
    pub(crate) names: Vec<String>,
    pub(crate) clients: usize,
    pub(crate) levels: Vec<Check>,
    /// Says which levels are checked instead of others.
    pub(crate) notes: Vec<String>,
}

fn require(key: &'static str, is_valid: bool, message: &str) -> Result<(), InvalidSetting> {
    if is_valid { Ok(()) } else { Err(InvalidSetting { key, message: message.to_owned() }) }
}

fn check_names(names: &[String]) -> Result<(), InvalidSetting> {
    for (index, name) in names.iter().enumerate() {
        // The name is also part of the name of a log file.
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let problem = if name.is_empty() || name.starts_with('.') || !name.chars().all(is_allowed) {
            "cannot be the name of a node: expected letters, digits, `-`, `_` and `.`, as in n1"
        } else if name.strip_prefix('c').is_some_and(|rest| rest.parse::<u64>().is_ok()) {
            "cannot be the name of a node, because clients have such names: expected a name like n1"
        } else if names[..index].contains(name) {
            "is given twice"
        } else {
            continue;
        };
        return require("nodes", false, &format!("`{}` {problem}", name.escape_debug()));
    }
    Ok(())
}

impl Settings {
    pub(crate) fn workload(&self) -> Result<&'static NamedWorkload, InvalidSetting> {
        workloads::named(&self.workload).ok_or_else(|| {
            let all = workloads::ALL.each_ref().map(|workload| workload.name).join(", ");
            let name = self.workload.escape_debug();
            InvalidSetting {
                key: "workload",
                message: format!("`{name}` is unknown: expected one of {all}"),
            }
        })
    }

    fn check_values(&self) -> Result<(), InvalidSetting> {
        require("bin", !self.bin.is_empty(), "expected the program that runs a node")?;
        let rate = self.rate;
        let expected =
            format!("expected 0, or 0.001 to 100000 operations per second, found {rate}");
        require("rate", rate == 0.0 || (0.001..=100_000.0).contains(&rate), &expected)?;
        for (key, size) in
            [("key_count", self.key_count.unwrap_or(1)), ("max_txn_length", self.max_txn_length)]
        {
            require(key, (1..=SIZE_MAX).contains(&size), &format!("expected 1 to {SIZE_MAX}"))?;
        }
        require("max_writes_per_key", self.max_writes_per_key > 0, "expected at least 1")?;
        let is_share = self.availability.is_none_or(|share| (0.0..=1.0).contains(&share));
        require("availability", is_share, "expected a number from 0 to 1")?;
        require("timeout", !self.timeout.0.is_zero(), "expected more than 0s")?;
        let latency = self.client_latency.validate();
        latency.map_err(|message| InvalidSetting { key: "client_latency", message })
    }
}

impl Plan {
    pub(crate) fn new(
        settings: &Settings,
        nodes: usize,
        clients: usize,
    ) -> Result<Plan, InvalidSetting> {
        let workload = settings.workload()?;
        settings.check_values()?;
        let mut names: Vec<String> = settings.nodes.iter().take(nodes).cloned().collect();
        if names.is_empty() {
            names = (1..=nodes).map(|node| format!("n{node}")).collect();
        }
        require(
            "nodes",
            names.len() == nodes,
            &format!("expected {nodes} names, one for each server"),
        )?;
        check_names(&names)?;
        let (mut levels, mut notes) = (Vec::new(), Vec::new());
        let model = Clients::new(workload, Test { settings, nodes, clients }).model();
        let has_levels = matches!(model, Some("list-append" | "rw-register"));
        for name in settings.consistency_models.iter().filter(|_| has_levels) {
            let (checks, implied) =
                levels::checks(name, model == Some("list-append")).map_err(|error| {
                    InvalidSetting { key: "consistency_models", message: format!("{error:#}") }
                })?;
            levels.extend(checks);
            notes.extend(implied.map(|implied| {
                format!(
                    "`{}` cannot be checked for {}: the test checks the weaker level `{implied}`",
                    name.trim(),
                    workload.name
                )
            }));
        }
        Ok(Plan { settings: settings.clone(), workload, model, names, clients, levels, notes })
    }

    pub(crate) fn of(settings: &Settings, cluster: ClusterSpec) -> Result<Plan, InvalidSetting> {
        Plan::new(settings, cluster.servers.get(), cluster.clients.get())
    }

    pub(crate) fn create_clients(&self) -> Clients {
        let Plan { settings, names, clients, .. } = self;
        Clients::new(self.workload, Test { settings, nodes: names.len(), clients: *clients })
    }

    /// The host `setup` follows the clients. It sends `init` and `topology`.
    pub(crate) fn layout(&self) -> Layout {
        let clients = (0..self.clients).map(|client| format!("client-{client}"));
        let has_final_reads = !self.create_clients().final_operations().is_empty();
        Layout {
            servers: self.names.clone(),
            clients: clients.chain(["setup".to_owned()]).collect(),
            services: services::NAMES.map(str::to_owned).to_vec(),
            client_latency: self.settings.client_latency,
            is_ordered: self.settings.ordered,
            rate: self.settings.rate,
            recovery: if has_final_reads { RECOVERY } else { Duration::ZERO },
        }
    }
}
