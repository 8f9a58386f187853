//! Calls without a trap give the same run as trapped ones.

use super::{Cluster, N1, N2, PROGRAMS, is_installed, run_outside};
use crate::machine::stalls;
use crate::quirks::{Choices, Quirks};
use splitbrain::Seed;
use splitbrain::system::StallPlan;
use std::time::Duration;

/// Runs a test with and without promises, and compares the runs. Returns the lines of the test, and the
/// share of calls without a trap.
fn compare(seed: u64, test: impl Fn(&mut Cluster) -> Vec<String>) -> (Vec<String>, f64) {
    let run = |memory_bytes| {
        let mut cluster = Cluster::new(seed);
        for host in [N1, N2] {
            cluster.machine.set_memory_limit(host, memory_bytes);
        }
        let lines = test(&mut cluster);
        let machine = &cluster.machine;
        assert!(machine.warnings().is_empty(), "{:?}", machine.warnings());
        ((lines, machine.digest(), machine.stats().events), machine.untrapped_calls)
    };
    // A host with little memory gets no promises.
    let ((trapped, none), (promised, untrapped_calls)) = (run(512 << 20), run(4 << 30));
    assert_eq!((&trapped, none), (&promised, 0), "seed {seed}");
    (promised.0, untrapped_calls as f64 / promised.2 as f64)
}

#[test]
fn promises_change_no_result_with_any_quirks_and_stalls() {
    if !is_installed("cc") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let program = format!("{}/calls", folder.path().display());
    run_outside(&["cc", "-pthread", "-o", &program, &format!("{PROGRAMS}/calls.c")]);
    for seed in 0..4 {
        let (lines, share) = compare(seed, |cluster| {
            if seed > 0 {
                cluster.machine.set_quirks(Quirks::draw(Seed(seed), &Choices::all(seed == 1)));
                let longest = [N1, N2].map(|host| (host, Duration::from_millis(20))).into();
                let plan = StallPlan::Drawn { longest, duration: Duration::from_secs(1) };
                stalls::begin(&mut cluster.machine, plan);
            }
            let server = cluster.start(N1, &[&program]);
            cluster.await_port(N1, 7000);
            let client = cluster.start(N2, &[&program, "n1"]);
            [cluster.finish(server), cluster.finish(client)].concat()
        });
        assert_eq!([&lines[1], &lines[3]], ["has met bad buffers"; 2]);
        assert!(seed > 0 || share > 0.25, "only {share} of the calls had no trap");
    }
}
