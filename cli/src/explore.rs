//! `splitbrain explore`: tries all orders of events in a small cluster.

mod limits;
mod report;
mod survey;

use super::html::shell_word;
use super::values::parse_seed;
use super::{Status, expected_result, print};
use crate::engines::LOADER;
use anyhow::anyhow;
use indicatif::ProgressBar;
use limits::{Limits, Ranges, USUAL_NODES};
use report::{Report, violated_property};
use splitbrain::Seed;
use splitbrain::case::Case;
use splitbrain::explore::{Advice, Explored, ExploredScenario, Plan, Scope};
use splitbrain::parallel::with_threads;
use splitbrain::scenario::ExpectedVerdict;
use splitbrain_catalog::{KERNEL, PROTOCOLS};
use survey::{Request, Survey, Tried};

/// The default number of states for one scope.
const SCOPE_STATES: usize = 2_000_000;
/// The default number of states for all scopes of a survey together. They take a few seconds.
const SURVEY_STATES: usize = 100_000;
/// The largest value of `--max-states`.
const STATES_MAX: usize = 1_000_000_000;

const SCOPES: &str = "\
Without a limit, the command tries many scopes, from the smallest upward. With a limit, it explores \
one scope. The other limits are then 3 servers, 1 operation, 0 or 1 timer depending on the \
protocol, and no faults.";

#[derive(Debug, clap::Args)]
#[command(after_help = SCOPES)]
pub(super) struct Arguments {
    /// Name of a scenario from the catalog, or a TOML file. Its protocol and settings are used, but
    /// not its faults
    #[arg(value_name = "SCENARIO")]
    scenario: String,
    /// Limit: number of servers
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: Option<u8>,
    /// Limit: number of operations. Each one may start at any moment
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=9))]
    operations: Option<u8>,
    /// Limit: number of timers that may expire in a run
    #[arg(long, value_name = "N")]
    timers: Option<u8>,
    /// Limit: number of crashes in a run. A crashed server restarts immediately
    #[arg(long, value_name = "N")]
    crashes: Option<u8>,
    /// Limit: number of messages that arrive twice in a run. Any number of messages may be lost
    #[arg(long, value_name = "N")]
    duplicates: Option<u8>,
    /// Keep the given limits, and try many values of the others, from the smallest upward
    #[arg(long)]
    grow: bool,
    /// Budget of states for one scope. The default is 2000000. Many scopes get up to 100000 more
    /// states together, or this number with --grow. A million states need several hundred megabytes
    #[arg(long, value_name = "N", value_parser = parse_max_states)]
    max_states: Option<usize>,
    /// Seed for the choice of the operations
    #[arg(long, value_name = "N", default_value = "0", value_parser = parse_seed)]
    seed: Seed,
    /// Number of threads. The default is the number of cores
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Override a value of the scenario, such as settings.reads=index
    #[arg(long = "set", value_name = "KEY=VALUE")]
    sets: Vec<String>,
    /// Follow every step, also those that cannot lead to new results. This takes longer and finds
    /// the same violations
    #[arg(long)]
    full: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

fn parse_max_states(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(states @ 1..=STATES_MAX) => Ok(states),
        _ => Err(format!("expected a number from 1 to {STATES_MAX}")),
    }
}

pub(super) fn explore(arguments: &Arguments) -> anyhow::Result<Status> {
    let case = LOADER.load_on(KERNEL, &arguments.scenario, &arguments.sets)?;
    let advice = case.exploration_advice(arguments.seed).ok_or_else(|| arguments.unsupported())?;
    let limits = arguments.with_defaults(&advice);
    let states_max = arguments.max_states.unwrap_or(SCOPE_STATES);
    if !arguments.is_survey() {
        let tried = Tried { limits, result: arguments.explore(&*case, limits, states_max)? };
        return arguments.report(&*case, &advice, &tried, None);
    }
    // Scripts pass a large limit for the required scope. It must not make the other scopes slow.
    let budget_max = if arguments.grow { STATES_MAX } else { SURVEY_STATES };
    let request = Request {
        ranges: Ranges::new(arguments.given(), &advice),
        budget: arguments.max_states.unwrap_or(SURVEY_STATES).min(budget_max),
        required: limits,
        required_states_max: states_max,
    };
    let progress = ProgressBar::new_spinner();
    let survey = Survey::run(&request, |limits, states_max| {
        progress.set_message(format!("{}, up to {states_max} states", limits.flags().join(" ")));
        arguments.explore(&*case, limits, states_max)
    });
    progress.finish_and_clear();
    let survey = survey?;
    arguments.report(&*case, &advice, survey.decisive(), Some(&survey))
}

impl Arguments {
    fn given(&self) -> [Option<u8>; 5] {
        [self.nodes, self.operations, self.timers, self.crashes, self.duplicates]
    }

    /// Whether the command tries many scopes.
    fn is_survey(&self) -> bool {
        self.grow || self.given().iter().all(Option::is_none)
    }

    /// Returns the given limits, and the defaults for the others. Scripts rely on this scope, so a
    /// survey always includes it.
    fn with_defaults(&self, advice: &Advice) -> Limits {
        Limits {
            nodes: self.nodes.unwrap_or(USUAL_NODES.max(*advice.servers.start())),
            operations: self.operations.unwrap_or(1),
            timers: self.timers.unwrap_or(*advice.timers.start()),
            crashes: self.crashes.unwrap_or(0),
            duplicates: self.duplicates.unwrap_or(0),
        }
    }

    fn unsupported(&self) -> anyhow::Error {
        let known = PROTOCOLS.iter().filter(|entry| entry.is_explorable);
        let known: Vec<_> = known.map(|entry| entry.name).collect();
        anyhow!(
            "{}: the protocol cannot be explored: expected a scenario of {}",
            self.scenario,
            known.join(", ")
        )
    }

    /// Explores one scope.
    fn explore(
        &self,
        case: &dyn Case,
        limits: Limits,
        states_max: usize,
    ) -> anyhow::Result<ExploredScenario> {
        let Limits { nodes, operations, timers, crashes, duplicates } = limits;
        let (seed, full) = (self.seed, self.full);
        let scope = Scope { timers, crashes, duplicates, symmetric: !full, states_max, full };
        let plan = Plan { servers: nodes, operations, seed, timers: Some(timers), scope };
        let explore = || case.explore(&plan);
        let result = match self.jobs {
            Some(jobs) => with_threads(jobs.into(), explore),
            None => explore(),
        };
        let result = result.ok_or_else(|| self.unsupported())?;
        result.map_err(|reason| anyhow!("{}: {reason}", self.scenario))
    }

    /// Returns the command that explores exactly one scope, with at least this number of states.
    fn command_for(&self, limits: Limits, states: usize) -> String {
        self.command(limits.flags(), (states > SCOPE_STATES).then_some(states.min(STATES_MAX)))
    }

    /// Returns this command with the suggested settings.
    fn suggested_command(&self, advice: &Advice) -> String {
        let mut flags = limits::flags(self.given());
        flags.extend(self.grow.then(|| "--grow".to_owned()));
        // With these settings, the required scope of a survey can take minutes.
        let states_max = self.max_states.or(self.is_survey().then_some(SURVEY_STATES));
        let mut words = vec![self.command(flags, states_max)];
        words.extend(advice.settings.iter().map(|it| format!("--set {}", shell_word(it.set))));
        words.join(" ")
    }

    /// Returns a command with the same scenario, settings and operations.
    fn command(&self, flags: Vec<String>, states_max: Option<usize>) -> String {
        let mut words = vec![format!("splitbrain explore {}", shell_word(&self.scenario))];
        words.extend(flags);
        words.extend(states_max.map(|states| format!("--max-states {states}")));
        words.extend((self.seed != Seed(0)).then(|| format!("--seed {}", self.seed.0)));
        words.extend(self.full.then(|| "--full".to_owned()));
        words.extend(self.sets.iter().map(|set| format!("--set {}", shell_word(set))));
        words.join(" ")
    }

    fn report(
        &self,
        case: &dyn Case,
        advice: &Advice,
        decisive: &Tried,
        survey: Option<&Survey>,
    ) -> anyhow::Result<Status> {
        let explored = &decisive.result.explored;
        let expect = case.expect();
        let is_expected = expect.verdict == ExpectedVerdict::Violation
            && violated_property(explored) == Some(expected_result(expect));
        let scope = survey.and_then(Survey::worth_trying);
        let report = Report {
            name: case.name(),
            decisive,
            survey,
            is_expected,
            command: scope.map(|(limits, states)| self.command_for(limits, states)),
            suggested: &advice.settings,
            suggested_command: self.suggested_command(advice),
        };
        if self.json {
            print(|out| writeln!(out, "{}", report.json()))?;
        } else {
            print(|out| report.write(out))?;
        }
        Ok(match explored {
            Explored::Holds { .. } => Status::Valid,
            Explored::Violated { .. } if is_expected => Status::Valid,
            Explored::Violated { .. } => Status::Invalid,
            Explored::TooLarge { .. } => Status::Unknown,
        })
    }
}
