//! Scenarios with the table `[disk]`, with faults of disks, and with too little space.

use splitbrain::Seed;
use splitbrain::report::explanation;
use splitbrain::run::{Script, Verdict};
use splitbrain::world::TraceDetail;
use splitbrain_programs::PROTOCOL;
use std::path::Path;

/// Runs a shell script in the data folder of one server. Returns the verdict, and the trace with the
/// report.
fn run(seed: u64, script: &str, tables: &str) -> (Verdict, String) {
    let text = format!(
        "summary = 's'\nduration = '3s'\n[services.db]\ncommand = 'cd {{data}}; sh -e script; sleep 99'\n\
        files.script = '''{script}'''\nfail_on_log = 'WRONG'\n{tables}"
    );
    let case = PROTOCOL.load("disk", &text, Path::new("disk.toml"), &[]).unwrap();
    let report = case.run(Seed(seed), &Script::DRAWN, Some(TraceDetail::Notes));
    let lines: Vec<String> = report.trace.as_ref().unwrap().lines().collect();
    (report.verdict.clone(), lines.join("\n") + &explanation(&*case, &report))
}

fn fault(lines: &str) -> String {
    format!("[[nemesis]]\nvictims = 'db'\nat = '1s'\nlasting = '1s'\n{lines}\n")
}

#[test]
fn a_violation_names_the_file_systems_on_which_it_can_happen() {
    let script = "if [ -e conf ]; then [ -s conf ] || echo WRONG; exit; fi
        echo old > conf; sync; echo new > next; mv next conf; sync .";
    let crash = fault("fault = 'crash'\nunsynced = 'lost'");
    assert_eq!(run(0, script, &crash).0, Verdict::Valid);
    let (verdict, text) = run(0, script, &format!("[disk]\nfile_system = 'xfs'\n{crash}"));
    assert!(matches!(verdict, Verdict::Invalid(_)), "{text}");
    assert!(text.contains("this run has lost: xfs and posix, but not ext4"), "{text}");
}

#[test]
fn a_crash_at_a_point_can_tear_a_write() {
    let script = "if [ -e 0 ]; then grep -l '^a*b.*a\\|^a.*b' ? && echo WRONG; exit; fi
        for name in 0 1 2 3 4 5 6 7; do printf %02048d 0 | tr 0 a > $name; done; sync; sleep 2.5
        for name in 0 1 2 3 4 5 6 7; do printf %02048d 0 | tr 0 b 1<> $name; done; sync";
    let crash = fault("fault = 'crash-at'\npoint = 'before-sync'");
    assert!((0..12).any(|seed| matches!(run(seed, script, &crash).0, Verdict::Invalid(_))));
}

#[test]
fn a_corruption_changes_one_durable_byte() {
    let script = "seq 3000 > stored; sync; seq 3000 > dirty; sleep 3; cmp -l stored dirty | wc -l";
    let (verdict, text) = run(0, script, &fault("fault = 'corrupt'\n[budget]\ndisks = 1"));
    assert_eq!(verdict, Verdict::Valid, "{text}");
    for part in ["corrupt a file of db", "has a wrong bit in byte", " of stored", " 1\n"] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn a_disk_of_a_chosen_size_fills_up_and_one_of_the_default_size_ends_the_run() {
    let script = "head -c 2M /dev/zero > a || echo full at $(wc -c < a); rm a; head -c 1M /dev/zero > b; echo free";
    let (verdict, text) = run(0, script, "[disk]\nsize_mib = 1");
    assert_eq!(verdict, Verdict::Valid, "{text}");
    assert!(text.contains("full at 1048576") && text.contains("free"), "{text}");
    let (verdict, _) =
        run(0, "truncate -s 9G sparse; fallocate -l 4G a; echo more > b || echo WRONG", "");
    assert!(verdict.to_string().contains("db has filled its disk of 4096 MiB"), "{verdict}");
}
