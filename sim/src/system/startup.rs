//! The first step of a run. It ends where the seed of the run takes over from that of the start.

use super::dispatch::Dispatcher;
use super::hosts;
use super::stage::Task;
use crate::run::Verdict;
use crate::scenario::system::Start;
use splitbrain_core::{NodeId, Time};
use std::time::Duration;

/// The time within which a `first_` test command must end.
const FIRST_COMMAND_MAX: Duration = Duration::from_mins(10);

/// The test commands of containers wait this long for `antithesis_setup`, after all services are ready.
const SET_UP_MAX: Duration = Duration::from_mins(5);

/// The short form cannot say when its servers are ready. A shared start waits this long for their
/// setup, and then this long for their ports and their leader.
const SETUP_MAX: Duration = Duration::from_mins(10);
const SETTLING_MAX: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(50);

pub(super) fn run(run: &mut Dispatcher<'_>, start: Start) -> Result<(), Verdict> {
    let Some(host) = run.stage.system.harness_host() else {
        return if start.is_own() { Ok(()) } else { settle(run) };
    };
    run.stage.publish_names();
    hosts::create_files(&mut run.stage, host);
    run.run_while(&|it| !it.hosts.are_launched(&it.stage), Time::MAX)?;
    if let Start::WithFaults(_) = start {
        return Ok(());
    }
    if run.stage.scenario.has_faults_in_starts() {
        run.stage.runner.expect_fork();
    }
    run.run_while(&|it| !it.hosts.have_started(&it.stage), Time::MAX)?;
    if let Some(index) = run.tests.iter().position(|tests| tests.driver.is_none()) {
        run.run_while(&|it| !it.is_set_up, run.stage.now() + SET_UP_MAX)?;
        if !run.is_set_up {
            let what = format!(
                "no program has reported `antithesis_setup` within {SET_UP_MAX:?}, and the test \
                 commands wait for it"
            );
            run.stage.violate("startup", what, run.tests[index].first_host);
            run.finish_instant()?;
        }
        run.tests[index].run_first(&mut run.stage);
    }
    for driver in run.tests.iter().filter_map(|tests| tests.driver) {
        run.hosts.start_again(&run.stage, driver);
    }
    let unfinished = |it: &Dispatcher<'_>| {
        it.tests.iter().find_map(|tests| Some((tests.first_host, tests.unfinished()?)))
    };
    run.run_while(&|it| unfinished(it).is_some(), run.stage.now() + FIRST_COMMAND_MAX)?;
    if let Some((host, what)) = unfinished(run) {
        run.stage.violate("startup", format!("{what} within {FIRST_COMMAND_MAX:?}"), host);
        run.finish_instant()?;
    }
    Ok(())
}

/// Lets the servers of the short form run until they listen and have a leader.
fn settle(run: &mut Dispatcher<'_>) -> Result<(), Verdict> {
    let is_in_setup =
        |it: &Dispatcher<'_>| it.stage.programs.values().any(|it| it.task == Task::Setup);
    run.run_while(&is_in_setup, Time::ZERO + SETUP_MAX)?;
    let servers = (0..run.stage.scenario.cluster.servers.get()).map(NodeId::from_index);
    let names_leader = run.stage.system.spec.services.values().any(|it| it.leader.is_some());
    let is_settled = |run: &Dispatcher<'_>| {
        (!names_leader || servers.clone().any(|host| run.hosts[host].is_leader))
            && servers.clone().all(|host| !run.stage.runner.inspect(host).listening.is_empty())
    };
    let end = run.stage.now() + SETTLING_MAX;
    while !is_settled(run) && run.stage.now() < end {
        run.run_while(&|_| true, run.stage.now() + LOOK_EVERY)?;
    }
    Ok(())
}
