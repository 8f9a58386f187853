//! Tests that Splitbrain finds and replays the bug, and that the fixed service is valid.
#![cfg(madsim)]

use madsim::Config;
use madsim::runtime::{Handle, Runtime};
use splitbrain::Seed;
use splitbrain::campaign::{Campaign, ExpectationResult, Hooks, Summary};
use splitbrain::case::{Case, ProtocolEntry};
use splitbrain::report::write_failure;
use splitbrain::run::{Script, Verdict};
use splitbrain_example_register::tested::Tested;
use splitbrain_example_register::{client, server};
use splitbrain_madsim::service::Running;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

type Buggy = Tested<false>;
type Fixed = Tested<true>;

const BUGGY: ProtocolEntry = ProtocolEntry::on::<Buggy, Running<Buggy>>();
const FIXED: ProtocolEntry = ProtocolEntry::on::<Fixed, Running<Fixed>>();

fn case(entry: ProtocolEntry) -> Box<dyn Case> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("partitions.toml");
    let text = fs::read_to_string(&file).unwrap();
    entry.load("register", &text, &file, &[]).unwrap()
}

fn campaign(case: &dyn Case, stop_at_first: bool) -> Summary {
    Campaign { seeds: 0..40, jobs: 2, stop_at_first, ..Campaign::default() }
        .run(case, Hooks::none())
}

#[test]
fn the_missing_write_back_is_found_and_replayed() {
    let case = case(BUGGY);
    let summary = campaign(&*case, true);
    let (seed, finding) = summary.failures.first().expect("a later read returns an older value");
    assert_eq!(finding.property, "linearizability");
    let output = format!("seed {seed}: {}", finding.what);
    let page = include_str!("../../docs/async-services.md");
    assert!(page.contains(output.trim_end()), "docs/async-services.md must contain:\n{output}");

    let folder = tempfile::tempdir().unwrap();
    let written = write_failure(folder.path(), &*case, *seed).unwrap().unwrap();
    let text = fs::read_to_string(&written.replay).unwrap();
    let (buggy, replay) = BUGGY.load_replay(&text, &written.replay).unwrap();
    let report = buggy.run(replay.seed, &replay.script, None);
    assert_eq!(report.digest, replay.digest);
    assert_eq!(report.verdict, Verdict::Invalid(replay.finding));

    // The fixed service is valid with the same seed, faults and operations.
    let (fixed, replay) = FIXED.load_replay(&text, &written.replay).unwrap();
    let report = fixed.run(replay.seed, &replay.script, None);
    assert_eq!(report.verdict, Verdict::Valid);
}

#[test]
fn the_fixed_service_is_valid() {
    let case = case(FIXED);
    assert_eq!(campaign(&*case, false).expectation_result(&*case), ExpectationResult::Yes);
}

#[test]
fn runs_with_the_same_seed_are_equal() {
    let case = case(FIXED);
    for seed in [0, 1, 2].map(Seed) {
        let [one, other] = [(); 2].map(|()| case.run(seed, &Script::DRAWN, None));
        assert_eq!(one.digest, other.digest);
        assert!(one.stats.ops_ok > 50);
        // The budgets for shrinking count events. Each operation asks five servers.
        assert!(one.stats.events > 10 * one.stats.ops_ok, "{:?}", one.stats);
    }
}

/// `check_determinism` of madsim runs the service twice and compares every random number.
#[test]
fn the_service_is_deterministic() {
    fn at(number: u8) -> SocketAddr {
        (Ipv4Addr::new(10, 0, 0, number), 7000).into()
    }
    let read = Runtime::check_determinism(1, Config::default(), || async {
        let process = |number| {
            let handle = Handle::current();
            handle.create_node().ip(at(number).ip()).build()
        };
        for number in 1..=3 {
            process(number).spawn(server::serve(at(number)));
        }
        let client = process(9).spawn(async {
            let servers = [at(1), at(2), at(3)];
            let mut read = Vec::new();
            for value in 0..20 {
                client::write(&servers, value).await?;
                read.extend(client::read(&servers, true).await?);
            }
            std::io::Result::Ok(read)
        });
        client.await.expect("the client is not killed").expect("a majority answers")
    });
    assert!(read.into_iter().eq(0..20));
}
