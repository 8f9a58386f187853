//! Random sequences of calls on sockets have the same results in a machine as in the real kernel.
//! `sockets.c` gives the numbers their meaning. `SPLITBRAIN_CASES` sets the number of sequences.

use crate::runtimes::build;
use crate::support::{Hosts, N1, is_installed};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngSeed, TestError, TestRunner};
use std::process::Command;

/// One start of the program runs this many sequences.
const BATCH: usize = 300;

/// The kind, the variant of the start, and the calls.
type Sequence = ([u8; 2], Vec<[u8; 5]>);

/// Returns the lines of each sequence, from the real kernel and from a machine.
fn run(program: &str, sequences: &[Sequence]) -> [Vec<String>; 2] {
    let line = |(head, calls): &Sequence| {
        let numbers: Vec<String> =
            head.iter().chain(calls.as_flattened()).map(u8::to_string).collect();
        numbers.join(" ") + "\n"
    };
    let input = format!("{program}.input");
    std::fs::write(&input, sequences.iter().map(line).collect::<String>()).unwrap();
    let real = Command::new(program).args([&input, "real"]).output().unwrap();
    assert!(real.status.success(), "{real:?}");
    let mut hosts = Hosts::new(0);
    hosts.start(N1, &[program, &input]);
    [String::from_utf8(real.stdout).unwrap(), hosts.run(60).join("\n") + "\n"].map(|text| {
        let results: Vec<_> = text.split_terminator("end\n").map(str::to_owned).collect();
        assert_eq!(results.len(), sequences.len(), "{:?}", results.last());
        results
    })
}

/// A busy kernel can deliver a packet after the call that has sent it. So a difference must last.
fn compare(program: &str, sequence: &Sequence) -> Result<(), TestCaseError> {
    let [real, simulated] = run(program, &vec![sequence.clone(); 3]);
    prop_assert!(real.contains(&simulated[0]), "\nLinux:\n{}\nmachine:\n{}", real[0], simulated[0]);
    Ok(())
}

#[test]
fn calls_on_sockets_have_the_results_of_the_real_kernel() {
    if !is_installed("cc") {
        return;
    }
    let program = build("sockets", &["cc", "-o", "OUT", "../sockets.c"]);
    let cases = std::env::var("SPLITBRAIN_CASES").map_or(BATCH, |cases| cases.parse().unwrap());
    let strategy = (any::<[u8; 2]>(), prop::collection::vec(any::<[u8; 5]>(), 0..40));
    let config = Config { rng_seed: RngSeed::Fixed(1), max_shrink_iters: 200, ..Config::default() };
    let mut runner = TestRunner::new(config);
    for _ in 0..cases.div_ceil(BATCH) {
        let trees: Vec<_> = (0..BATCH).map(|_| strategy.new_tree(&mut runner).unwrap()).collect();
        let sequences: Vec<Sequence> = trees.iter().map(ValueTree::current).collect();
        let [real, simulated] = run(&program, &sequences);
        for (index, tree) in trees.into_iter().enumerate() {
            if real[index] != simulated[index]
                && let Err(TestError::Fail(reason, _)) =
                    runner.run_one(tree, |it| compare(&program, &it))
            {
                panic!("{reason}");
            }
        }
    }
}
