//! The arguments of the command. Flags of `test` that Maelstrom also has keep their names and
//! defaults.

use crate::scenario::{Distribution, FaultKind, Test};
use crate::settings::{Plan, Settings};
use crate::workloads::{self, Topology};
use anyhow::{Context as _, ensure};
use clap::ArgAction;
use clap::builder::{EnumValueParser, PossibleValue, PossibleValuesParser, TypedValueParser};
use splitbrain::messaging::InvalidSetting;
use splitbrain_core::{Ratio, Seed};
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::time::Duration;

/// Test nodes in any language with Maelstrom's protocol.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Run a workload against nodes, and check the results
    #[command(args_override_self = true)]
    Test(Box<TestArguments>),
    /// Start one node, send it two requests, and explain problems
    Doctor(DoctorArguments),
    /// Show where the results are
    Serve {
        /// Folder with the results
        #[arg(long, value_name = "DIR", default_value = "store")]
        store: PathBuf,
        /// Accepted for compatibility: there is no server
        #[arg(short, long, hide = true)]
        port: Option<u16>,
        /// Accepted for compatibility: there is no server
        #[arg(short = 'b', long, hide = true)]
        host: Option<String>,
    },
    /// Maelstrom tests its own example nodes with this command
    #[command(hide = true)]
    Demo {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        rest: Vec<OsString>,
    },
    /// End the nodes of a test that was killed
    #[command(hide = true)]
    GuardNodes,
    /// Replace this process by a node that ends together with the test
    #[command(hide = true)]
    StartNode {
        #[arg(last = true)]
        command: Vec<String>,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArguments {
    /// The program that runs a node
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) bin: PathBuf,
    /// Workload whose first request is sent after `init`
    #[arg(short, long, default_value = "echo", value_parser = names())]
    pub(crate) workload: String,
    /// Arguments for the program. Flags need `--` before them
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TestArguments {
    /// Workload to run
    #[arg(short, long, default_value = "lin-kv", value_parser = names())]
    workload: String,
    /// The program that runs a node
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) bin: PathBuf,
    /// Number of nodes, with the names n0, n1, ..
    #[arg(long, value_name = "N", value_parser = positive)]
    node_count: Option<usize>,
    /// Names of the nodes [default: n1,n2,n3,n4,n5]
    #[arg(long, value_name = "NAMES", value_delimiter = ',', action = ArgAction::Set)]
    nodes: Vec<String>,
    /// Name of a node. Repeat this flag for each node
    #[arg(short, long, value_name = "NAME")]
    node: Vec<String>,
    /// File with the names of the nodes, one per line
    #[arg(long, value_name = "FILE")]
    nodes_file: Option<PathBuf>,
    /// Number of clients. `3n` means three for each node
    #[arg(long, value_name = "N", default_value = "1n")]
    concurrency: String,
    /// Operations per second, of all clients together
    #[arg(long, value_name = "RATE", default_value_t = 5.0)]
    rate: f64,
    /// Duration of the test in seconds, without the final reads
    #[arg(long, value_name = "SECONDS", default_value_t = 60.0)]
    time_limit: f64,
    /// Mean latency of messages between nodes, and to and from services, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 0.0)]
    latency: f64,
    /// How latencies vary
    #[arg(long, value_enum, default_value_t = Distribution::Constant)]
    latency_dist: Distribution,
    /// Share of messages between nodes that are lost, for example `1%`
    #[arg(long, value_name = "SHARE", default_value = "0")]
    loss: Ratio,
    /// Share of messages between nodes that arrive twice
    #[arg(long, value_name = "SHARE", default_value = "0")]
    duplication: Ratio,
    /// Faults to inject
    #[arg(
        long,
        value_name = "FAULTS",
        value_delimiter = ',',
        action = ArgAction::Set,
        value_parser = Trimmed(EnumValueParser::<FaultKind>::new())
    )]
    nemesis: Vec<FaultKind>,
    /// Mean duration of a fault, and mean time until the next one, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 10.0)]
    nemesis_interval: f64,
    /// Neighbours of the nodes in `broadcast`
    #[arg(long, value_enum, default_value_t = Topology::Grid)]
    topology: Topology,
    /// Share of operations that must succeed: `total`, or a number from 0 to 1
    #[arg(long, value_name = "SHARE")]
    availability: Option<String>,
    /// Isolation levels to check for transactions
    #[arg(
        long,
        value_name = "LEVELS",
        value_delimiter = ',',
        action = ArgAction::Set,
        default_value = "strict-serializable"
    )]
    consistency_models: Vec<String>,
    /// Number of keys that are in use at the same time
    #[arg(long, value_name = "N", value_parser = positive)]
    key_count: Option<usize>,
    /// Maximum number of steps in a transaction
    #[arg(long, value_name = "N", default_value = "4", value_parser = positive)]
    max_txn_length: usize,
    /// Number of writes to a key before transactions use another key
    #[arg(long, value_name = "N", default_value = "16", value_parser = positive)]
    max_writes_per_key: usize,
    /// Print the logs of the nodes after the test
    #[arg(long)]
    pub(crate) log_stderr: bool,
    /// Number of tests, each with another seed. The command stops after the first test that fails
    #[arg(long, value_name = "N", conflicts_with_all = ["seed", "seeds"], value_parser = positive)]
    test_count: Option<usize>,
    /// Seed of the test. It determines operations, latencies and faults
    #[arg(long, default_value_t = Seed(0))]
    seed: Seed,
    /// Seeds to try, for example `0..200`, until one finds an error
    #[arg(long, value_name = "A..B", conflicts_with = "seed")]
    seeds: Option<String>,
    /// Folder of an earlier test in real time. Its messages arrive in the same order again. Also
    /// give the other arguments of that test
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["seed", "seeds", "test_count"])]
    pub(crate) replay: Option<PathBuf>,
    /// After a failure, try smaller tests with as much work as this number of full tests
    #[arg(long, value_name = "N", default_value_t = 30)]
    pub(crate) shrink: usize,
    /// Clock of the nodes
    #[arg(long, value_enum, default_value_t = Clock::Auto)]
    pub(crate) clock: Clock,
    /// Folder for the results
    #[arg(long, value_name = "DIR", default_value = "store")]
    pub(crate) store: PathBuf,
    #[command(flatten)]
    ignored: IgnoredArguments,
    /// Arguments for the program. Flags need `--` before them
    pub(crate) arguments: Vec<String>,
}

/// The clock of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Clock {
    /// Virtual if possible, and real otherwise
    Auto,
    /// Timers end as soon as all nodes wait. The same seed gives the same test
    Virtual,
    Real,
}

// Flags of Maelstrom that have no effect here. Those for logging in to machines have no effect in
// Maelstrom either, because its nodes are processes. As a doc comment, this text would replace the
// help of the command.
#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each of them is a flag")]
struct IgnoredArguments {
    #[arg(long, hide = true)]
    log_net_send: bool,
    #[arg(long, hide = true)]
    log_net_recv: bool,
    #[arg(long, hide = true)]
    leave_db_running: bool,
    #[arg(long, hide = true)]
    logging_json: bool,
    #[arg(long, hide = true)]
    no_ssh: bool,
    #[arg(long, hide = true)]
    username: Option<String>,
    #[arg(long, hide = true)]
    password: Option<String>,
    #[arg(long, hide = true)]
    strict_host_key_checking: bool,
    #[arg(long, hide = true)]
    ssh_private_key: Option<String>,
}

/// Accepts blanks around a value, as in `--nemesis "kill, partition"`.
#[derive(Clone)]
struct Trimmed<P>(P);

impl<P: TypedValueParser> TypedValueParser for Trimmed<P> {
    type Value = P::Value;

    fn parse_ref(
        &self,
        command: &clap::Command,
        argument: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<P::Value, clap::Error> {
        let trimmed = value.to_str().map_or(value, |text| OsStr::new(text.trim()));
        self.0.parse_ref(command, argument, trimmed)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}

/// Returns the arguments of this process. For `maelstrom`, flags that begin with a typographic dash
/// get hyphens: a command line of the course Gossip Glomers contains `–-nemesis`.
pub fn command_line() -> Vec<OsString> {
    let mut arguments: Vec<OsString> = std::env::args_os().collect();
    if arguments.get(1).is_some_and(|command| command == "maelstrom") {
        // The arguments after `--` belong to the node.
        for argument in arguments.iter_mut().take_while(|argument| *argument != "--") {
            if let Some(flag) = argument.to_str().and_then(with_hyphens) {
                *argument = flag.into();
            }
        }
    }
    arguments
}

fn with_hyphens(argument: &str) -> Option<String> {
    let name = argument.trim_start_matches(['-', '–', '—']);
    let has_dash = argument[..argument.len() - name.len()].contains(['–', '—']);
    (has_dash && !name.is_empty()).then(|| format!("--{name}"))
}

fn names() -> PossibleValuesParser {
    PossibleValuesParser::new(workloads::ALL.iter().map(|workload| workload.name))
}

/// Reads a positive number.
fn positive(text: &str) -> anyhow::Result<usize> {
    let number = text.parse().with_context(|| format!("`{text}` is not a number"))?;
    anyhow::ensure!(number > 0, "expected at least 1");
    Ok(number)
}

/// Converts a duration. It must be less than a year, so that times in nanoseconds do not overflow.
fn duration(flag: &str, seconds: f64) -> anyhow::Result<Duration> {
    const YEAR: Duration = Duration::from_hours(365 * 24);
    let duration = Duration::try_from_secs_f64(seconds).ok().filter(|duration| *duration < YEAR);
    duration.with_context(|| format!("{flag}: expected a time from 0 to less than a year"))
}

impl TestArguments {
    /// Returns the names of the nodes. As in Jepsen, the names of all flags together count.
    fn names(&self) -> anyhow::Result<Vec<String>> {
        if let Some(count) = self.node_count {
            return Ok((0..count).map(|node| format!("n{node}")).collect());
        }
        if self.nodes_file.is_none() && self.nodes.is_empty() && self.node.is_empty() {
            return Ok((1..=5).map(|node| format!("n{node}")).collect());
        }
        let mut names = Vec::new();
        if let Some(file) = &self.nodes_file {
            let text = std::fs::read_to_string(file)
                .with_context(|| format!("--nodes-file {}: cannot be read", file.display()))?;
            names.extend(text.lines().map(str::to_owned));
            names.retain(|name| !name.trim().is_empty());
        }
        names.extend(self.nodes.iter().chain(&self.node).cloned());
        Ok(names.iter().map(|name| name.trim().to_owned()).collect())
    }

    /// Returns what the user may not expect from these flags.
    pub(crate) fn notes(&self) -> Vec<String> {
        let (mut notes, ignored) = (Vec::new(), &self.ignored);
        for (is_given, note) in [
            (
                ignored.leave_db_running,
                "--leave-db-running has no effect: the nodes end with the test",
            ),
            (
                ignored.logging_json,
                "--logging-json has no effect: results.json contains the results",
            ),
            (
                ignored.log_net_send || ignored.log_net_recv,
                "--log-net-send and --log-net-recv have no effect: run.html contains all messages",
            ),
        ] {
            notes.extend(is_given.then(|| note.to_owned()));
        }
        notes
    }

    pub(crate) fn test(&self) -> anyhow::Result<Test> {
        let names = self.names()?;
        ensure!(!names.is_empty(), "--nodes-file: expected at least one name");
        ensure!(names.len() <= 1000, "expected at most 1000 nodes, found {}", names.len());
        let clients = match self.concurrency.strip_suffix('n') {
            Some(count) => positive(count).map(|count| count.saturating_mul(names.len())),
            None => positive(&self.concurrency),
        };
        let clients = clients.context("--concurrency: expected a number like 10 or 2n")?;
        ensure!(
            clients <= 10_000,
            "--concurrency: expected at most 10000 clients, found {clients}"
        );
        let nodes = names.len();
        let bin = self.bin.to_str().context("--bin: expected a name in UTF-8")?;
        let settings = Settings {
            workload: self.workload.clone(),
            bin: bin.to_owned(),
            arguments: self.arguments.clone(),
            nodes: names,
            rate: self.rate,
            topology: self.topology,
            key_count: self.key_count,
            max_txn_length: self.max_txn_length,
            // TOML has no greater numbers, and no test has this many writes.
            max_writes_per_key: self.max_writes_per_key.min(u32::MAX as usize),
            consistency_models: self.consistency_models.clone(),
            availability: self.availability()?,
            ..Settings::default()
        };
        let of_flag = |InvalidSetting { key, message }| {
            anyhow::anyhow!("--{}: {message}", key.replace('_', "-"))
        };
        Ok(Test {
            plan: Plan::new(&settings, nodes, clients).map_err(of_flag)?,
            time_limit: duration("--time-limit", self.time_limit)?,
            latency: duration("--latency", self.latency / 1000.0)?,
            distribution: self.latency_dist,
            loss: self.loss,
            duplication: self.duplication,
            faults: self.nemesis.clone(),
            fault_interval: duration("--nemesis-interval", self.nemesis_interval)?,
        })
    }

    fn availability(&self) -> anyhow::Result<Option<f64>> {
        Ok(match self.availability.as_deref() {
            None => None,
            Some("total") => Some(1.0),
            Some(share) => {
                let number = share.parse().ok().filter(|share| (0.0..=1.0).contains(share));
                Some(number.with_context(|| {
                    format!(
                        "--availability: expected `total` or a number from 0 to 1, found `{share}`"
                    )
                })?)
            }
        })
    }

    pub(crate) fn seeds(&self) -> anyhow::Result<Vec<Seed>> {
        let Some(range) = &self.seeds else {
            let count = self.test_count.unwrap_or(1) as u64;
            return Ok((0..count).map(|seed| Seed(self.seed.0.saturating_add(seed))).collect());
        };
        let seeds = range.split_once("..").and_then(|(from, to)| {
            Some((from.trim().parse().ok()?, to.trim().parse::<u64>().ok()?))
        });
        let (from, to) = seeds
            .with_context(|| format!("--seeds: expected a range like 0..200, found `{range}`"))?;
        ensure!(from < to, "--seeds: the range {range} is empty");
        ensure!(to - from <= 1_000_000, "--seeds: expected at most 1000000 seeds");
        Ok((from..to).map(Seed).collect())
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        arguments: Arguments,
    }

    fn parse(flags: &[&str]) -> Result<TestArguments, clap::Error> {
        let line = ["maelstrom", "test", "--bin", "node"].iter().chain(flags);
        match Line::try_parse_from(line)?.arguments.command {
            Command::Test(arguments) => Ok(*arguments),
            _ => unreachable!("the line contains `test`"),
        }
    }

    /// The test with these flags.
    pub(crate) fn test(flags: &[&str]) -> Test {
        parse(flags).unwrap().test().unwrap()
    }

    #[test]
    fn command_lines_from_gossip_glomers_are_accepted() {
        let flags = "-w broadcast --node-count 25 --time-limit 20 --rate 100 --latency 100";
        let Test { plan, latency, time_limit, .. } = test(&flags.split(' ').collect::<Vec<_>>());
        assert_eq!((plan.names.len(), &*plan.names[24], plan.clients), (25, "n24", 25));
        assert_eq!((latency.as_millis(), time_limit.as_secs()), (100, 20));
        let flags = [
            "-w",
            "txn-rw-register",
            "--consistency-models",
            "read-uncommitted",
            "--concurrency",
            "2n",
            "--availability",
            "total",
            "--nemesis",
            "partition",
            "--",
            "--flag",
        ];
        let arguments = parse(&flags).unwrap();
        assert_eq!(arguments.arguments, ["--flag"]);
        let plan = arguments.test().unwrap().plan;
        assert_eq!(
            (plan.levels[0].level.name(), plan.settings.availability),
            ("read-uncommitted", Some(1.0))
        );
        assert_eq!(plan.clients, 10);
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("nodes");
        std::fs::write(&file, "a\n\n b \n").unwrap();
        let names = |flags: &[&str]| test(flags).plan.names;
        assert_eq!(names(&["--nodes-file", file.to_str().unwrap()]), ["a", "b"]);
        assert_eq!(names(&["-n", "x", "--node", "y"]), ["x", "y"]);
    }

    #[test]
    fn flags_of_jepsen_are_accepted() {
        let flags = "./node.py --rate 5 --no-ssh --username me --password x --rate 7 \
                     --strict-host-key-checking --ssh-private-key k --nemesis kill -- --cache -n";
        let mut flags: Vec<&str> = flags.split_whitespace().collect();
        let arguments = parse(&flags).unwrap();
        assert_eq!(arguments.arguments, ["./node.py", "--cache", "-n"]);
        assert_eq!((arguments.rate, arguments.notes().len()), (7.0, 0));
        flags.truncate(flags.len() - 3);
        flags.extend(["--nemesis", "pause, partition", "--leave-db-running", "--logging-json"]);
        let arguments = parse(&flags).unwrap();
        assert_eq!(arguments.nemesis, [FaultKind::Pause, FaultKind::Partition]);
        assert_eq!(arguments.notes().len(), 2);
        let names = |flags: &[&str]| test(flags).plan.names;
        assert_eq!(names(&["--nodes", "a, b", "-n", "d"]), ["a", "b", "d"]);
        let line = |line: &str| Line::try_parse_from(line.split(' '));
        assert!(line("maelstrom serve --port 8080 --host 0.0.0.0").is_ok());
        assert!(line("maelstrom demo --time-limit 5").is_ok());
    }

    #[test]
    fn wrong_arguments_are_explained() {
        for (flags, expected) in [
            (&["--concurrency", "3m"][..], "--concurrency: expected a number like 10 or 2n"),
            (&["--nodes", "n1,n1"], "`n1` is given twice"),
            (
                &["--nodes", "c1"],
                "`c1` cannot be the name of a node, because clients have such names",
            ),
            (&["--nodes", "n/1"], "`n/1` cannot be the name of a node: expected letters"),
            (&["--time-limit=-1"], "--time-limit: expected a time"),
            (&["--rate=-1"], "--rate: expected 0, or 0.001"),
            (&["--seeds", "5"], "--seeds: expected a range like 0..200"),
            (&["--availability", "2"], "--availability: expected `total`"),
            (&["-w", "txn-list-append", "--consistency-models", "best"], "`best` is unknown"),
            (
                &["-w", "txn-list-append", "--consistency-models", "read-your-writes"],
                "`read-your-writes` can only be checked for txn-rw-register",
            ),
        ] {
            let error = match parse(flags) {
                Err(error) => error.to_string(),
                Ok(arguments) => {
                    let result = arguments.test().and_then(|_| arguments.seeds());
                    format!("{:#}", result.unwrap_err())
                }
            };
            assert!(error.contains(expected), "{flags:?}: {error}");
        }
    }
}
