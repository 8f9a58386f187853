//! The examples of docs/compose.md.

use super::{Project, UNSAVED};

#[test]
fn a_file_without_additions_is_valid_under_the_default_faults() {
    let Some(small) = Project::of_example("compose/small") else { return };
    let printed = small.run("run compose.yaml --seeds 0..4", 0, &["4 valid", "crash", "partition"]);
    assert!(!printed.contains("warning"), "{printed}");
}

#[test]
fn the_correct_orders_are_valid() {
    let Some(orders) = Project::of_example("orders") else { return };
    let printed = orders.run("run compose.yaml --seed 0", 0, &["1 valid", "charged-once: "]);
    assert!(!printed.contains("warning"), "{printed}");
}

#[test]
fn both_bugs_of_the_orders_are_found_under_their_names() {
    let Some(mut orders) = Project::of_example("orders") else { return };
    let bugs = [
        ("double-charge", ["charged-once", "was charged 2 times"]),
        ("outbox", ["shipped-once", "was accepted, but never shipped"]),
    ];
    for (bug, texts) in bugs {
        orders.variables = vec![("BUG", bug)];
        orders.run(
            &format!("run compose.yaml --seeds 0..40 --jobs 1 --stop-at-first {UNSAVED}"),
            1,
            &texts,
        );
    }
}

#[test]
fn the_lock_bug_of_etcd_replays_in_another_folder_without_docker() {
    let Some(etcd) = Project::of_example("compose/etcd") else { return };
    etcd.run(
        "run compose.yaml --seeds 0..20 --stop-at-first --shrink 0 --jobs 1",
        1,
        &["violates lock"],
    );
    let folder = etcd.path("failures").read_dir().unwrap().next().unwrap().unwrap().path();
    let replay = std::fs::read_to_string(folder.join("replay.json")).unwrap();
    assert!(
        replay.contains(r#""splitbrain-example/etcd":"#) && replay.contains("sha256:"),
        "{replay}"
    );
    drop(etcd);

    let mut other = Project::new(&[("replay.json", &replay)]).unwrap();
    other.variables = vec![("PATH", "/nowhere")];
    other.run("replay replay.json", 1, &["acquire", "reproduced"]);
    other.cache = other.path("empty");
    other.run("replay replay.json", 2, &["the replay needs it as `splitbrain-example/etcd`"]);
}
