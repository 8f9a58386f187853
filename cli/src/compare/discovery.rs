//! `splitbrain compare discovery`: measures models of real service discovery systems, with their
//! default settings or with those of the user.

use super::{Output, Results, show};
use crate::values::parse_seed;
use crate::wrap::wrap;
use crate::{Status, print};
use anyhow::{anyhow, ensure};
use clap::builder::{PossibleValuesParser, RangedU64ValueParser};
use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;
use serde_json::{Map, json};
use splitbrain::Seed;
use splitbrain_protocols::profiles::{
    Delay, Figures, INSTANCES_MAX, INSTANCES_MIN, Observed, Parameter, Profiles, SYSTEMS, System,
    Trial,
};
use std::num::NonZero;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// Measure only these systems
    #[arg(value_name = "SYSTEM", value_parser = PossibleValuesParser::new(SYSTEMS.map(|system| system.name)))]
    systems: Vec<String>,
    /// Change a setting, such as etcd.ttl=10s
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Print the settings, their values and their sources, and measure nothing
    #[arg(long, conflicts_with = "html")]
    settings: bool,
    /// Numbers of instances, from 3 to 1000
    #[arg(
        long, value_name = "N,..", value_delimiter = ',', default_value = "10,100,1000",
        value_parser = RangedU64ValueParser::<usize>::new().range(INSTANCES_MIN as u64..=INSTANCES_MAX as u64)
    )]
    instances: Vec<usize>,
    /// Number of crashes, and of new instances, for each row
    #[arg(
        long, value_name = "N", default_value_t = 21,
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=10_000)
    )]
    samples: usize,
    /// The seed of the first run of each row
    #[arg(long, value_name = "N", value_parser = parse_seed, default_value = "0")]
    seed: Seed,
    #[command(flatten)]
    output: Output,
}

/// One system with one number of instances.
#[derive(Serialize)]
struct Row {
    system: &'static str,
    #[serde(flatten)]
    figures: Figures,
}

pub(super) fn compare(arguments: &Arguments) -> anyhow::Result<Status> {
    let is_chosen = |system: &&System| {
        arguments.systems.is_empty() || arguments.systems.iter().any(|name| name == system.name)
    };
    let systems: Vec<&'static System> = SYSTEMS.into_iter().filter(is_chosen).collect();
    let applies = |parameter: &Parameter| systems.iter().any(|it| parameter.applies_to(it));
    let mut profiles = Profiles::default();
    for setting in &arguments.set {
        let (key, value) = setting.split_once('=').ok_or_else(|| {
            anyhow!("--set {}: expected KEY=VALUE, such as etcd.ttl=10s", setting.escape_debug())
        })?;
        profiles.set(key.trim(), value.trim()).map_err(|error| anyhow!("--set: {error}"))?;
    }
    for parameter in Parameter::all().filter(|parameter| profiles.is_set(parameter)) {
        let (key, chosen) = (parameter.key, arguments.systems.join(" or "));
        ensure!(applies(parameter), "--set: {key} has no effect: expected a setting of {chosen}");
    }
    let parameters: Vec<&Parameter> = Parameter::all().filter(|it| applies(it)).collect();
    let mut json = describe(&systems, &parameters, &profiles);
    if arguments.settings {
        print(|out| {
            if arguments.output.json {
                return writeln!(out, "{}", json!(json));
            }
            writeln!(out, "{}", settings(&systems, &parameters, &profiles))
        })?;
        return Ok(Status::Valid);
    }
    let (rows, notes) = measure(&systems, &profiles, arguments)?;
    json.insert("discovery".to_owned(), json!(rows));
    json.insert("notes".to_owned(), json!(notes));
    let remark = remark(&systems, &profiles, &rows, &notes, arguments.samples);
    let results = Results { json, table: table(&rows), remark };
    show(&[results], "Comparison of service discovery", &arguments.output)
}

/// Returns the rows, and the notes about values that were not used as they were set.
fn measure(
    systems: &[&'static System],
    profiles: &Profiles,
    arguments: &Arguments,
) -> anyhow::Result<(Vec<Row>, Vec<String>)> {
    let mut notes = Vec::new();
    let (mut trials, mut rows) = (Vec::<Trial>::new(), Vec::new());
    for &instances in &arguments.instances {
        for &system in systems {
            let planned = profiles.trials(system, instances, arguments.samples, arguments.seed);
            let planned = planned.map_err(anyhow::Error::msg)?;
            for note in planned[0].notes() {
                if !notes.contains(&note) {
                    notes.push(note);
                }
            }
            let (simulated, count) = (planned[0].instances, planned.len());
            // Rows that are extrapolated from the same cluster share its runs.
            let is_same = |it: &Trial| it.system.name == system.name && it.instances == simulated;
            let first = trials.iter().position(is_same).unwrap_or_else(|| {
                trials.extend(planned);
                trials.len() - count
            });
            rows.push((system.name, instances, simulated, first..first + count));
        }
    }
    let runs = run_all(&trials).map_err(anyhow::Error::msg)?;
    let rows = rows.into_iter().map(|(system, instances, simulated, range)| Row {
        system,
        figures: Figures::of(&runs[range], instances, simulated),
    });
    Ok((rows.collect(), notes))
}

/// Runs the trials on all cores. The last ones are usually the largest, so they start first.
fn run_all(trials: &[Trial]) -> Result<Vec<Observed>, String> {
    let results: Vec<OnceLock<_>> = trials.iter().map(|_| OnceLock::new()).collect();
    let started = AtomicUsize::new(0);
    let work = || {
        while let Some(index) = trials.len().checked_sub(1 + started.fetch_add(1, Relaxed)) {
            results[index].get_or_init(|| trials[index].run());
        }
    };
    thread::scope(|scope| {
        for _ in 1..thread::available_parallelism().map_or(1, NonZero::get) {
            // If the system refuses a thread, the others do its work.
            let _ = thread::Builder::new().spawn_scoped(scope, work);
        }
        work();
    });
    results.into_iter().filter_map(OnceLock::into_inner).collect()
}

fn describe(
    systems: &[&System],
    parameters: &[&Parameter],
    profiles: &Profiles,
) -> Map<String, serde_json::Value> {
    let systems = systems.iter().map(|System { name, version, differences, .. }| {
        json!({ "name": name, "version": version, "differences": differences })
    });
    let settings = parameters.iter().map(|it| {
        let (value, default) = (it.format(profiles.get(it)), it.format(it.default));
        json!({ "key": it.key, "value": value, "default": default, "source": it.source })
    });
    Map::from_iter([
        ("systems".to_owned(), systems.collect()),
        ("settings".to_owned(), settings.collect()),
    ])
}

/// Lists the settings of the experiment, and then those of each system.
fn settings(systems: &[&System], parameters: &[&Parameter], profiles: &Profiles) -> String {
    let mut lines = vec!["the experiment".to_owned()];
    for parameter in parameters {
        if let Some(system) = systems.iter().find(|it| it.parameters.first() == Some(*parameter)) {
            lines.push(format!("\n{} {}", system.name, system.version));
        }
        lines.push(format!("  {}", assignment(parameter, profiles)));
        lines.push(format!("      {}", parameter.source));
    }
    lines.join("\n")
}

fn assignment(parameter: &Parameter, profiles: &Profiles) -> String {
    let text = format!("{}={}", parameter.key, parameter.format(profiles.get(parameter)));
    if !profiles.is_set(parameter) {
        return text;
    }
    format!("{text} (default: {})", parameter.format(parameter.default))
}

fn seconds(seconds: f64) -> String {
    format!("{seconds:.*} s", usize::from(seconds < 9.95))
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN);
    table.set_header([
        "instances",
        "system",
        "crash noticed",
        "start noticed",
        "wrong answers",
        "outage",
        "messages/s",
    ]);
    let time = |time: Option<f64>| time.map_or("not".to_owned(), seconds);
    let delay = |delay: Delay| format!("{} / {}", time(delay.median_s), time(delay.longest_s));
    for Row { system, figures } in rows {
        let Figures { instances, majority, minority, .. } = figures;
        let mark = if figures.simulated_instances < *instances { " *" } else { "" };
        table.add_row([
            format!("n = {instances}"),
            format!("{system}{mark}"),
            delay(figures.crash),
            delay(figures.start),
            format!("{:.0} % / {:.0} %", majority.wrong_percent, minority.wrong_percent),
            format!("{} / {}", seconds(majority.outage_s), seconds(minority.outage_s)),
            format!("{:.0}", figures.messages_per_second),
        ]);
    }
    for column in table.column_iter_mut().skip(2) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

fn remark(
    systems: &[&System],
    profiles: &Profiles,
    rows: &[Row],
    notes: &[String],
    samples: usize,
) -> String {
    let value = |key: &str| {
        let parameter = Parameter::all().find(|parameter| parameter.key == key);
        parameter.map_or(String::new(), |it| it.format(profiles.get(it)))
    };
    let mut lines = vec![
        format!(
            "Noticed: the time until all callers have dropped an instance whose host has crashed, \
             or list a new one. Median / longest of {samples}."
        ),
        format!(
            "A partition cuts off the leader and a third of the instances for {}, and an instance \
             starts on each side. Wrong answers: listed instances that a caller cannot reach. \
             Outage: the time in which a caller's list lacks a reachable instance. Both columns \
             show the majority side / the minority side.",
            value("partition")
        ),
    ];
    let figures = || rows.iter().map(|row| &row.figures);
    if figures().any(|it| it.crash.longest_s.is_none() || it.start.longest_s.is_none()) {
        let wait = value("wait");
        lines.push(format!(
            "\"not\" means that a caller had not noticed the change after wait={wait}."
        ));
    }
    if let Some(small) = figures().find(|it| it.simulated_instances < it.instances) {
        lines.push(format!(
            "* Simulated with {} instances. Messages are scaled by the number of node pairs.",
            small.simulated_instances
        ));
    }
    let changed = Parameter::all().filter(|parameter| profiles.is_set(parameter));
    lines.extend(changed.map(|parameter| format!("Set: {}", assignment(parameter, profiles))));
    lines.extend(notes.iter().map(|note| format!("Note: {note}")));
    lines.push(String::new());
    lines.push(
        "--settings lists the settings of these models. They differ from the real systems:"
            .to_owned(),
    );
    lines
        .extend(systems.iter().map(|it| format!("{} {}: {}", it.name, it.version, it.differences)));
    lines.iter().map(|line| wrap(line, "", "  ")).collect::<Vec<_>>().join("\n")
}
