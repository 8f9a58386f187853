//! Translates the flags of a test to a scenario.

use crate::engine::{Maelstrom, NAME, PROTOCOL};
use crate::settings::{Plan, Settings, TRANSIT_MAX};
use anyhow::Context as _;
use splitbrain::case::Case;
use splitbrain::{Latency, Ratio, Seed, Span, messaging};
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

/// The name of the scenario in the folder of a test.
pub(crate) const FILE: &str = "scenario.toml";

/// The limits of scenario files. The flags allow more.
const DURATION_MAX: Duration = Duration::from_hours(1);
const CLIENTS_MAX: usize = 3999;

/// The fault `delay` makes this share of the messages up to `LATE_MAX` later.
const LATE: Ratio = Ratio::new(1, 20).unwrap();
const LATE_MAX: Duration = Duration::from_secs(1);

/// How the delays of messages between nodes vary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Distribution {
    Constant,
    /// Between 0 and twice the mean.
    Uniform,
    Exponential,
}

/// A kind of fault, by its name on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum FaultKind {
    /// Cuts the links between some nodes
    Partition,
    /// Cuts one direction of the links between some nodes
    OneWay,
    /// Kills nodes and starts them again
    Kill,
    /// Pauses nodes
    Pause,
    /// Delays some messages between nodes by up to a second, so that newer ones overtake them
    Delay,
}

/// A test, as its flags describe it.
#[derive(Clone, Debug)]
pub(crate) struct Test {
    pub(crate) plan: Plan,
    pub(crate) time_limit: Duration,
    pub(crate) latency: Duration,
    pub(crate) distribution: Distribution,
    pub(crate) loss: Ratio,
    pub(crate) duplication: Ratio,
    pub(crate) faults: Vec<FaultKind>,
    pub(crate) fault_interval: Duration,
}

/// A scenario, and its text.
pub(crate) struct Scenario {
    pub(crate) case: Box<dyn Case>,
    /// `None` if the test exceeds the limits of scenario files.
    pub(crate) text: Option<String>,
}

fn span(duration: Duration) -> Span {
    Span(duration.min(DURATION_MAX))
}

impl Test {
    /// Returns the scenario for a seed. Only the parity of the seed matters.
    pub(crate) fn scenario(&self, seed: Seed, is_virtual: bool) -> anyhow::Result<Scenario> {
        let text = self.text(seed, is_virtual)?;
        let case = PROTOCOL.load(self.plan.workload.name, &text, Path::new(FILE), &[]);
        let case = case.context("the flags do not give a valid scenario")?;
        if self.time_limit <= DURATION_MAX && self.plan.clients <= CLIENTS_MAX {
            return Ok(Scenario { case, text: Some(text) });
        }
        let case = messaging::enlarged::<Maelstrom>(&*case, self.duration(), self.plan.clients)?;
        Ok(Scenario { case, text: None })
    }

    /// Whether the flags ask for faults that the harness counts.
    pub(crate) fn wants_faults(&self) -> bool {
        self.faults.iter().any(|kind| *kind != FaultKind::Delay)
    }

    fn duration(&self) -> Duration {
        self.time_limit.max(Duration::from_nanos(1))
    }

    fn text(&self, seed: Seed, is_virtual: bool) -> anyhow::Result<String> {
        let transit = if is_virtual { TRANSIT_MAX } else { Duration::ZERO };
        let Plan { workload, names, clients, .. } = &self.plan;
        let mut settings = Settings {
            client_latency: Latency::uniform(Span::default(), Span(transit)),
            ordered: self.distribution == Distribution::Constant,
            ..self.plan.settings.clone()
        };
        if workload.name == "lin-kv" {
            settings.timeout = span(Duration::from_secs(1).max(self.latency * 10));
        }
        if self.distribution == Distribution::Exponential {
            settings.exponential_latency = span(self.latency);
        }
        let summary = format!("{} passes the workload {}", settings.bin, workload.name);
        // An operation has at most two requests.
        let converge_within = span(settings.timeout.0 * 2 + Duration::from_secs(1));
        let mut text = format!(
            "summary = {}\n\
             protocol = \"{NAME}\"\n\
             duration = \"{}\"\n\
             converge_within = \"{converge_within}\"\n\
             cluster = {{ servers = {}, clients = {} }}\n\
             workload = {{ operations = 1000000 }}\n\
             require = {{ ops_ok = 0 }}\n\n\
             [settings]\n",
            toml::Value::from(summary),
            span(self.duration()),
            names.len(),
            CLIENTS_MAX.min(*clients),
        );
        for (key, value) in toml::Table::try_from(&settings)? {
            writeln!(text, "{key} = {value}")?;
        }
        let latency = toml::Value::try_from(self.network_latency(seed, transit))?;
        let Test { loss, duplication, .. } = self;
        write!(
            text,
            "\n[network]\nlatency = {latency}\nloss = \"{loss}\"\nduplication = \"{duplication}\"\n"
        )?;
        for kind in &self.faults {
            self.write_sources(*kind, &mut text)?;
        }
        Ok(text)
    }

    fn network_latency(&self, seed: Seed, transit: Duration) -> Latency {
        let (min, max) = match self.distribution {
            Distribution::Constant => (self.latency, self.latency),
            Distribution::Uniform => (Duration::ZERO, self.latency * 2),
            Distribution::Exponential => (Duration::ZERO, Duration::ZERO),
        };
        let latency = Latency::uniform(span(min), span(max + transit));
        // Many errors only occur if messages overtake each other. So tests with an odd seed delay
        // some messages even without a flag. With an even seed, such as the default 0, the network
        // behaves as in Maelstrom.
        if seed.0.is_multiple_of(2) && !self.faults.contains(&FaultKind::Delay) {
            return latency;
        }
        // The tail doubles the longest usual delay. Doublings of a nanosecond would delay nothing.
        let latency = Latency::uniform(span(min), span(max + TRANSIT_MAX));
        Latency { tail: LATE, tail_max: span(max + LATE_MAX), ..latency }
    }

    /// As in Maelstrom, the first fault starts after about one interval and lasts about as long.
    /// The next one starts about every two intervals. The harness draws the time to a start between
    /// half and one and a half of `every`, so the first fault needs a source of its own.
    fn write_sources(&self, kind: FaultKind, text: &mut String) -> std::fmt::Result {
        let nodes = self.plan.names.len();
        let cut = |shapes: &str| {
            format!("fault = \"partition\"\nin_flight = \"cut\"\nshape = [{shapes}]")
        };
        let several = if nodes < 3 { "one" } else { "minority" };
        let (keys, others) = match kind {
            FaultKind::Delay => return Ok(()),
            FaultKind::Partition | FaultKind::OneWay if nodes < 2 => return Ok(()),
            FaultKind::Partition => {
                let ring = if nodes < 4 { "" } else { ", \"majorities-ring\"" };
                (cut(&format!("\"isolate-one\", \"random-split\", \"halves\"{ring}")), "one")
            }
            FaultKind::OneWay => (cut("\"one-way\", \"halves-one-way\""), "one"),
            FaultKind::Kill => ("fault = \"crash\"".to_owned(), several),
            FaultKind::Pause => ("fault = \"pause\"".to_owned(), several),
        };
        let interval = self.fault_interval.max(Duration::from_millis(2));
        let (shortest, longest) = (span(interval / 2), span(interval * 3 / 2));
        let (lasting, rare) =
            (format!("lasting = [\"{shortest}\", \"{longest}\"]"), span(interval * 4));
        let first = format!("every = \"{}\"\nuntil = \"{longest}\"", span(interval));
        let mut sources = vec![("leader", first), (others, format!("every = \"{rare}\""))];
        if interval < span(self.duration()).0 {
            sources.push(("leader", format!("every = \"{rare}\"\nfrom = \"{}\"", Span(interval))));
        }
        for (victims, times) in sources {
            write!(text, "\n[[nemesis]]\n{keys}\nvictims = \"{victims}\"\n{times}\n{lasting}\n")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::tests::test;

    fn scenario(flags: &str, seed: u64) -> Scenario {
        let test = test(&flags.split(' ').collect::<Vec<_>>());
        test.scenario(Seed(seed), true).unwrap_or_else(|error| panic!("{flags}: {error:#}"))
    }

    #[test]
    fn all_flags_give_a_valid_scenario() {
        for nodes in [1, 2, 3, 4, 25] {
            for times in [
                "--time-limit 0 --nemesis-interval 0",
                "--time-limit 0.5 --latency 0.001 --loss 1%",
                "--time-limit 20 --nemesis-interval 100000 --latency 60000 --latency-dist uniform",
                "--time-limit 3600 --latency 7 --latency-dist exponential --duplication 30%",
            ] {
                let faults = "--nemesis partition,one-way,kill,pause,delay";
                let scenario = scenario(&format!("--node-count {nodes} {faults} {times}"), 0);
                assert_eq!(scenario.case.servers(), nodes);
                assert!(scenario.text.is_some() && !scenario.case.nemesis().is_empty());
            }
        }
    }

    #[test]
    fn only_odd_seeds_and_the_flag_delay_messages() {
        let tail = |flags, seed| scenario(flags, seed).case.network().latency.tail;
        assert_eq!(tail("--latency 10", 2), Ratio::NEVER);
        assert_eq!(tail("--latency 10", 3), LATE);
        assert_eq!(tail("--nemesis delay", 2), LATE);
    }

    #[test]
    fn a_test_may_exceed_the_limits_of_files() {
        let Scenario { case, text } = scenario("--time-limit 7200 --concurrency 10000", 0);
        assert_eq!((case.duration(), case.invoked_at().len()), (Span::from_secs(7200), 10_000));
        assert!(text.is_none());
    }
}
