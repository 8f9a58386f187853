//! Guided searches for violations ([`Campaign::hunt`]). In these tests, the server `forget`
//! acknowledges writes without saving them to disk, and the server `none` is correct.

use super::case;
use crate::campaign::{Campaign, ExpectationResult, FaultPlan, Hooks, HuntSummary};
use crate::case::Case;
use crate::run::{Script, Verdict};
use crate::span::Span;
use splitbrain_core::Seed;

const CRASHES: &str = "[[nemesis]]\nfault = ['crash', 'pause']\nvictims = 'one'\nevery = ['300ms', '3s']\n\
                       lasting = ['10ms', '500ms']";

/// Searches with this many runs. The runs have the numbers from 5 on.
fn hunt(case: &dyn Case, runs: u64, jobs: usize) -> HuntSummary {
    Campaign { seeds: 5..5 + runs, jobs, ..Campaign::default() }.hunt(case, Hooks::none())
}

#[test]
fn a_search_does_not_depend_on_the_number_of_threads() {
    let case = case("forget", CRASHES);
    let [one, three] = [1, 3].map(|jobs| hunt(&*case, 200, jobs));
    assert_eq!(one.summary, three.summary);
    assert_eq!(
        (one.fresh, one.sequences, one.role_combinations),
        (three.fresh, three.sequences, three.role_combinations)
    );
    assert_eq!(one.summary.seeds, 200);
    // Some runs are new (`fresh`), the others vary an earlier run. `sequences`
    // counts the different pairs of probes that runs have reached one after the other.
    assert!((1..200).contains(&one.fresh) && one.sequences > 0, "{one:?}");
}

#[test]
fn a_failing_run_of_a_search_can_be_repeated() {
    let case = case("forget", CRASHES);
    let hunt = hunt(&*case, 200, 2);
    assert!(hunt.summary.failures.len() > 10);
    for (run_number, finding) in &hunt.summary.failures {
        let run = hunt.failing_run(*run_number).unwrap();
        assert_eq!(run.run(None).verdict, Verdict::Invalid(finding.clone()), "run {run_number}");
    }
    let (run_number, finding) = &hunt.summary.failures[0];
    let reason = format!(
        "run {run_number} violates {}, which the scenario does not expect",
        finding.property
    );
    assert_eq!(hunt.expectation_result(&*case), ExpectationResult::No(reason));
}

#[test]
fn a_search_stops_at_the_first_violation() {
    let campaign = Campaign { seeds: 0..200, jobs: 3, stop_at_first: true, ..Campaign::default() };
    let hunt = campaign.hunt(&*case("forget", CRASHES), Hooks::none());
    assert_eq!((hunt.summary.invalid, hunt.summary.failures.len()), (1, 1));
    let Seed(failing_run_number) = hunt.summary.failures[0].0;
    assert_eq!(failing_run_number + 1, hunt.summary.seeds, "no later run counts");
}

#[test]
fn a_plan_with_the_faults_of_a_run_repeats_it_up_to_the_first_new_fault() {
    let case = case("none", CRASHES);
    let mut differing = 0;
    for seed in (0..10).map(Seed) {
        let drawn = case.run(seed, &Script::DRAWN, None);
        let same_faults = FaultPlan { fixed: drawn.faults.clone(), ..FaultPlan::default() };
        let (repeated, moments) = case.run_planned(seed, &same_faults);
        assert_eq!((repeated.digest, &repeated.faults), (drawn.digest, &drawn.faults));
        assert!(moments.is_sorted_by_key(|moment| moment.at));
        // The same faults, and additional ones that are drawn from 2 s on.
        let from = Span::from_secs(2);
        let more_faults = FaultPlan { drawn_from: Some(from), seed: Seed(99), ..same_faults };
        let (other, _) = case.run_planned(seed, &more_faults);
        let earlier = |faults: &[crate::Injection]| {
            faults.iter().filter(|fault| fault.at < from).cloned().collect::<Vec<_>>()
        };
        assert_eq!(earlier(&other.faults), earlier(&drawn.faults));
        differing += usize::from(other.digest != drawn.digest);
    }
    assert!(differing > 5, "{differing}");
}
