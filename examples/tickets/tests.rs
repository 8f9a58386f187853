//! The released SDK of Antithesis reports through Splitbrain.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use splitbrain::campaign::Summary;
use splitbrain::testing::{Failure, run};
use splitbrain_programs::PROTOCOL;
use std::path::Path;

/// `option` is for the server.
fn campaign(option: &str, seeds: u64) -> Result<Summary, Failure> {
    let text = include_str!("tickets.toml")
        .replace(
            "\"tickets serve {data}/tickets",
            &format!("\"tickets serve {{data}}/tickets {option}"),
        )
        .replace("command = \"tickets", concat!("command = \"", env!("CARGO_BIN_EXE_tickets")));
    let case = PROTOCOL.load("tickets", &text, Path::new("tickets.toml"), &[]).unwrap();
    run(&*case, seeds, Path::new(env!("CARGO_TARGET_TMPDIR")))
}

#[test]
fn a_false_assertion_is_a_violation_with_its_details() {
    let failure = campaign("--no-sync", 5).unwrap_err().to_string();
    assert!(failure.contains("tickets increase") && failure.contains("\"last\":"), "{failure}");
}

#[test]
fn a_few_seeds_are_valid() {
    assert_eq!(campaign("", 3).unwrap().valid, 3);
}

#[test]
fn a_long_campaign_names_the_sometimes_that_never_happens() {
    let failure = campaign("", 20).unwrap_err().to_string();
    assert!(failure.contains("none of 20 runs has satisfied `the tickets run out`"), "{failure}");
    assert!(!failure.contains("a request fails"), "{failure}");
}
