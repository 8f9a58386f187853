//! `splitbrain maelstrom test`: runs the scenario of the flags, and stores the results as Maelstrom
//! does.

use crate::arguments::{Clock, TestArguments};
use crate::cluster::Cluster;
use crate::engine::Maelstrom;
use crate::logs::Logs;
use crate::nodes::real::RealNodes;
use crate::nodes::{self, Nodes, Obstacle};
use crate::program::Program;
use crate::recording::{Recording, Replay};
use crate::report::{Report, TestVerdict};
use crate::scenario::{self, Scenario, Test};
use crate::settings::Plan;
use crate::store;
use crate::verdict::ANSWERS;
use serde_json::Value;
use splitbrain::case::Case;
use splitbrain::messaging;
use splitbrain::run::{Script, Verdict};
use splitbrain::shrink::{self, Limits, ShrinkAttempt};
use splitbrain::world::TraceDetail;
use splitbrain_core::Seed;
use std::path::Path;
use std::time::{Duration, Instant};

/// How long the command looks for a smaller test that also fails.
const SHRINK_TIME_MAX: Duration = Duration::from_mins(1);

/// Runs a test with each seed, until one is invalid.
pub(crate) fn test(arguments: &TestArguments) -> anyhow::Result<TestVerdict> {
    let test = arguments.test()?;
    let program = Program::of_flags(&arguments.bin, &arguments.arguments)?;
    for note in arguments.notes().iter().chain(&test.plan.notes) {
        say!("{note}");
    }
    let recording = arguments.replay.as_deref().map(Recording::load).transpose()?;
    let (seeds, clock) = match &recording {
        Some(recording) => (vec![recording.seed], Clock::Real),
        None => (arguments.seeds()?, arguments.clock),
    };
    let mut tester = Tester { arguments, test, program, recording, clock };
    let mut worst = TestVerdict::Valid;
    for seed in seeds {
        worst = worst.max(tester.test_seed(seed)?);
        if worst == TestVerdict::Invalid {
            break;
        }
    }
    say!(
        "{}",
        match worst {
            TestVerdict::Valid => "Everything looks good!",
            TestVerdict::Unknown => "The verdict is unknown.",
            TestVerdict::Invalid => "The test found an error.",
        }
    );
    Ok(worst)
}

/// The reason why a run needs real time, if this is its error.
fn need_for_real_time(error: &anyhow::Error) -> Option<&str> {
    match error.downcast_ref() {
        Some(Obstacle::NeedsRealTime(reason)) => Some(reason),
        _ => None,
    }
}

struct Tester<'a> {
    arguments: &'a TestArguments,
    test: Test,
    program: Program,
    recording: Option<Recording>,
    /// It becomes [`Clock::Real`] if the nodes cannot use virtual time.
    clock: Clock,
}

impl Tester<'_> {
    fn test_seed(&mut self, seed: Seed) -> anyhow::Result<TestVerdict> {
        let folder = store::create_folder(&self.arguments.store, self.test.plan.workload.name)?;
        let (Scenario { case, text }, report) = self.run_seed(seed, &folder)?;
        // Other commands only run scenarios in virtual time.
        let text = text.filter(|_| report.is_virtual);
        if let Some(text) = &text {
            store::write(&folder, scenario::FILE, text.as_bytes())?;
        }
        report.write(&folder, &*case, text.is_some())?;
        let logs = Logs::of(&folder, &report.plan.names);
        if self.arguments.log_stderr {
            logs.print(&report.plan.names);
        }
        let page = folder.join("run.html");
        say!("{}  {}\n", report.print(self.test.wants_faults()), page.display());
        if report.has_no_answers() {
            let log = logs.last_lines(0);
            let bin = self.arguments.bin.display();
            say!("`splitbrain maelstrom doctor --bin {bin}` may explain this.");
            let problems = &report.record.problems;
            if !log.is_empty() && !problems.iter().any(|problem| problem.what.ends_with(&log)) {
                say!("The log of {} ends with:{log}", report.plan.names[0]);
            }
        }
        let Verdict::Invalid(finding) = &report.run.verdict else { return Ok(report.result()) };
        let shown = folder.display();
        match (report.is_virtual, &text) {
            (false, _) => {
                say!("to repeat this test with the same order of messages, add --replay {shown}");
            }
            (true, None) => say!("to repeat this test, add --seed {seed}"),
            (true, Some(_)) => {
                say!("to repeat this test, add --seed {seed}, or run `splitbrain replay {shown}`");
            }
        }
        // A message storm needs no second look, and takes long.
        if report.is_virtual && report.record.failure.is_none() && !report.record.has_storm {
            say!("{}", self.repeat(&*case, &report, &folder.join("repeated"))?);
            if self.arguments.shrink > 0 && finding.property != ANSWERS {
                self.shrink(&*case, &report, &folder.join("shrunk"), text.is_some())?;
            }
        }
        Ok(TestVerdict::Invalid)
    }

    /// Runs a seed, in virtual time if that is allowed and possible.
    fn run_seed(&mut self, seed: Seed, folder: &Path) -> anyhow::Result<(Scenario, Report)> {
        loop {
            let scenario = self.test.scenario(seed, self.clock != Clock::Real)?;
            let error = match self.run(&*scenario.case, seed, &Script::DRAWN, folder) {
                Ok(report) => return Ok((scenario, report)),
                Err(error) => error,
            };
            let Some(reason) = need_for_real_time(&error) else { return Err(error) };
            anyhow::ensure!(self.clock == Clock::Auto, "--clock virtual: {reason}");
            say!("{reason}: the test runs in real time, and the same seed may give another result");
            self.clock = Clock::Real;
        }
    }

    /// Runs the harness, and writes the logs of the nodes to this folder.
    fn run(
        &self,
        case: &dyn Case,
        seed: Seed,
        script: &Script<Value>,
        folder: &Path,
    ) -> anyhow::Result<Report> {
        let (started, is_virtual) = (Instant::now(), self.clock != Clock::Real);
        let trace = Some(TraceDetail::Everything);
        let (run, cluster) =
            messaging::run_on::<Maelstrom, _, _>(case, seed, script, trace, |settings, stage| {
                let plan = Plan::of(settings, stage.cluster())?;
                let logs = Logs::create(folder, &plan.names)?;
                let nodes: Box<dyn Nodes> = if is_virtual {
                    nodes::simulate(&self.program, Some(&logs), &plan.names, seed)?
                } else {
                    Box::new(RealNodes::new(&self.program, &logs, plan.names.len()))
                };
                anyhow::Ok(Cluster::new(
                    plan,
                    stage,
                    nodes,
                    self.recording.as_ref().map(Replay::new),
                ))
            })?;
        let (plan, record) = cluster.into_record()?;
        Ok(Report::new(plan, run, record, is_virtual, started.elapsed()))
    }

    /// Repeats a test like its replay file, and says whether the nodes sent the same messages.
    fn repeat(&self, case: &dyn Case, report: &Report, folder: &Path) -> anyhow::Result<String> {
        let repeated = match self.run(case, report.run.seed, &report.run.script(), folder) {
            Err(error) if need_for_real_time(&error).is_some() => {
                return Ok("the test could not be repeated with virtual time".to_owned());
            }
            result => result?,
        };
        let (first, second) = (&report.record.journal, &repeated.record.journal);
        if first == second {
            return Ok(format!("repeated: the same {} messages", first.len()));
        }
        let same = first.iter().zip(second).take_while(|(a, b)| a == b).count();
        let at = first.get(same).or(second.get(same)).map_or(0.0, |it| it.sent_at.as_secs_f64());
        Ok(format!(
            "repeated: message {} differs, at {at:.3} s; the nodes depend on something that the test does \
             not control, such as a file that they change",
            same + 1
        ))
    }

    /// Looks for a smaller test that also fails, and writes its results to this folder.
    fn shrink(
        &self,
        case: &dyn Case,
        report: &Report,
        folder: &Path,
        has_replay: bool,
    ) -> anyhow::Result<()> {
        say!("shrinking for at most {} s", SHRINK_TIME_MAX.as_secs());
        let until = Instant::now() + SHRINK_TIME_MAX;
        let steps_per_test = report.run.stats.events.saturating_mul(case.steps_per_event());
        let steps = steps_per_test.saturating_mul(self.arguments.shrink as u64);
        let limits = Limits { steps, stop: &|| Instant::now() > until };
        let attempt = shrink::try_shrink_report(case, &report.run, limits, &mut |_, _| {});
        let Some(ShrinkAttempt { shrunk, is_finished, .. }) = attempt else { return Ok(()) };
        let smaller = self.run(&*shrunk.case, shrunk.seed, &shrunk.script, folder)?;
        if smaller.result() != TestVerdict::Invalid {
            say!("the smaller test has not failed again");
            return Ok(());
        }
        smaller.write(folder, &*shrunk.case, has_replay)?;
        let (old, new) = (report.run.script().counts(), shrunk.script.counts());
        say!(
            "smaller: {} of {} nodes, {} of {} faults, {} of {} operations",
            shrunk.case.servers(),
            case.servers(),
            new.0,
            old.0,
            new.1,
            old.1
        );
        say!("{}  {}\n", smaller.print(false), folder.join("run.html").display());
        if !is_finished && has_replay {
            say!("to continue shrinking, run `splitbrain shrink {}`", folder.display());
        }
        Ok(())
    }
}
