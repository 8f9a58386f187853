//! `cargo zoo --general`: compares the cost of several searches until they find a bug.

use crate::series::{Search, Series, describe_misses};
use crate::statistics::median;
use comfy_table::{CellAlignment, Table, presets};
use serde::Serialize;
use std::fmt::Write as _;

/// A bug counts for the mean ratios if the baseline needs more runs than this. Easy bugs are found
/// before a search has learned anything.
const HARD_RUNS_MIN: u64 = 20;

/// Returns the general scenarios of the protocol of a scenario. Their names start with
/// `PROTOCOL/general`. If there are none, `swarm` or `mixed` replaces them.
pub(crate) fn scenarios_like(scenario: &str) -> Vec<&'static str> {
    let protocol = scenario.split('/').next().unwrap_or_default();
    let named = |word: &str| -> Vec<&'static str> {
        let (name, start) = (format!("{protocol}/{word}"), format!("{protocol}/general-"));
        let is_wanted =
            |known: &&str| **known == name || word == "general" && known.starts_with(&start);
        splitbrain_catalog::NAMES.iter().copied().filter(is_wanted).collect()
    };
    let choices = ["general", "swarm", "mixed"].map(named);
    choices.into_iter().find(|names| !names.is_empty()).unwrap_or_default()
}

/// The cost of finding one bug in one scenario. The first search is the baseline.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Comparison {
    bug: String,
    scenario: String,
    budget: u64,
    searches: Vec<Costs>,
}

/// The cost of all series of one search.
#[derive(Clone, Debug, Serialize)]
struct Costs {
    search: Search,
    /// Number of series that found the bug.
    caught_in: usize,
    /// Medians over all series. A series that did not find the bug counts with all its runs.
    runs_median: u64,
    events_median: u64,
    cpu_us_median: u64,
    series: Vec<Series>,
}

impl Comparison {
    pub(crate) fn new(bug: &str, scenario: &str, budget: u64) -> Comparison {
        Comparison { bug: bug.to_owned(), scenario: scenario.to_owned(), budget, searches: vec![] }
    }

    pub(crate) fn add(&mut self, search: Search, series: Vec<Series>) {
        let of_all = |value: fn(&Series) -> u64| {
            median(&series.iter().map(value).collect::<Vec<u64>>()).unwrap_or_default()
        };
        self.searches.push(Costs {
            search,
            caught_in: series.iter().filter(|series| series.found).count(),
            runs_median: of_all(|series| series.runs),
            events_median: of_all(|series| series.events),
            cpu_us_median: of_all(|series| series.cpu_us),
            series,
        });
    }

    /// Returns how many times as many events, and as much time, the baseline needs as this search.
    fn gain(&self, search: usize) -> [f64; 2] {
        let (baseline, other) = (&self.searches[0], &self.searches[search]);
        let ratio = |one: u64, other: u64| one.max(1) as f64 / other.max(1) as f64;
        [
            ratio(baseline.events_median, other.events_median),
            ratio(baseline.cpu_us_median, other.cpu_us_median),
        ]
    }
}

/// Returns whether each search caught each bug with all series, in one of the bug's scenarios.
pub(crate) fn all_caught(rows: &[Comparison]) -> bool {
    let is_caught = |bug: &str, search: usize| {
        let mut costs = rows.iter().filter(|row| row.bug == bug).map(|row| &row.searches[search]);
        costs.any(|costs| costs.caught_in == costs.series.len())
    };
    rows.iter().all(|row| (0..row.searches.len()).all(|search| is_caught(&row.bug, search)))
}

/// Describes the result of random seeds for one bug in its best scenario, for the page of canaries.
pub(crate) fn best(rows: &[Comparison], bug: &str) -> String {
    let found = rows.iter().filter(|row| row.bug == bug).filter_map(|row| {
        let random = row.searches.iter().find(|costs| costs.search == Search::Random)?;
        // Otherwise the median is the budget.
        let is_measured = 2 * random.caught_in >= random.series.len();
        is_measured.then_some((random.runs_median, &row.scenario))
    });
    let best = found.min_by_key(|(runs, _)| *runs);
    best.map_or_else(|| "-".to_owned(), |(runs, scenario)| format!("{runs} in {scenario}"))
}

/// Formats the results as a Markdown table, followed by the geometric means of the gains.
pub(crate) fn table(rows: &[Comparison]) -> String {
    let name = |costs: &Costs| format!("{:?}", costs.search).to_lowercase();
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN);
    let costs = ["caught", "runs", "events", "CPU ms", "gain in events", "gain in time"];
    table.set_header(["bug", "scenario", "search"].into_iter().chain(costs));
    let mut notes = String::new();
    for row in rows {
        for (search, costs) in row.searches.iter().enumerate() {
            let mut cells = vec![row.bug.clone(), row.scenario.clone(), name(costs)];
            cells.push(format!("{}/{}", costs.caught_in, costs.series.len()));
            cells.extend([costs.runs_median.to_string(), costs.events_median.to_string()]);
            cells.push(format!("{:.1}", costs.cpu_us_median as f64 / 1000.0));
            cells.extend(row.gain(search).map(|gain| format!("{gain:.1}")));
            table.add_row(cells);
            for miss in describe_misses(&costs.series, row.budget) {
                let _ = writeln!(notes, "{} in {}, {}: {miss}", row.bug, row.scenario, name(costs));
            }
        }
    }
    for column in table.column_iter_mut().skip(3) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    let hard: Vec<_> =
        rows.iter().filter(|row| row.searches[0].runs_median > HARD_RUNS_MIN).collect();
    let searches = hard.first().map_or(&[][..], |row| &row.searches);
    for (search, costs) in searches.iter().enumerate().skip(1) {
        let [events, time] = [0, 1].map(|unit| {
            let logarithms = hard.iter().map(|row| row.gain(search)[unit].ln());
            (logarithms.sum::<f64>() / hard.len() as f64).exp()
        });
        let _ = writeln!(
            notes,
            "{}: where the baseline needs more than {HARD_RUNS_MIN} runs, the geometric mean of the gain is \
             {events:.1} in events and {time:.1} in time",
            name(costs)
        );
    }
    format!(
        "{table}\n\nThe costs are medians. A series that did not find the bug counts with everything that it ran.\n\
         A gain is the cost of the first search, divided by the cost of this one.\n{notes}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bug_gets_the_general_scenarios_of_its_protocol() {
        let scenarios = scenarios_like("service/watches");
        assert_eq!(
            scenarios,
            ["service/general-elections", "service/general-revocations", "service/general"]
        );
        // This protocol has no general scenario.
        assert_eq!(scenarios_like("paxos/other"), ["paxos/swarm"]);
        assert!(scenarios_like("mine.toml").is_empty());
    }

    #[test]
    fn a_series_without_a_result_counts_with_all_its_runs() {
        let found = |runs| Series::example(Some("p"), runs, 100);
        let mut row = Comparison::new("E1", "one", 500);
        row.add(Search::Random, vec![found(80), Series::example(None, 500, 100), found(160)]);
        row.add(Search::Hunt, vec![found(20), found(5), found(40)]);
        let [random, hunt] = &row.searches[..] else { panic!() };
        assert_eq!((random.caught_in, random.runs_median), (2, 160));
        assert_eq!((hunt.caught_in, hunt.events_median), (3, 2000));
        let mut easy = Comparison::new("E1", "other", 500);
        easy.add(Search::Random, vec![found(2)]);
        easy.add(Search::Hunt, vec![found(9)]);
        let rows = [row, easy];
        assert!(!all_caught(&rows[..1]));
        assert!(all_caught(&rows), "one of its scenarios caught the bug");
        assert_eq!(best(&rows, "E1"), "2 in other");
        let table = table(&rows);
        assert!(table.contains("E1 in one, random: 1 of 3 series did not find it"), "{table}");
        assert!(table.ends_with("8.0 in events and 8.0 in time\n"), "{table}");
    }
}
