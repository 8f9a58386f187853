//! How the command finds Compose files and images, and what it says about wrong ones.

use super::{Project, expect};
use std::process::Command;

const ONE: &str = "
services:
  app:
    image: BUSYBOX
    command: sh -c 'echo app has $$WORD; sleep 99'
    environment: { WORD: first }
  extra: { image: BUSYBOX, profiles: [debug], command: sh -c 'echo extra runs; sleep 99' }
";

const QUICK: &str = "--seed 0 --logs --set duration=1s --set nemesis=[]";

#[test]
fn files_profiles_and_scenarios_add_to_each_other() {
    let files = [
        ("compose.yaml", ONE),
        ("compose.override.yaml", "services: { app: { environment: { WORD: second } } }"),
        (
            "tests/more.toml",
            "compose = '../compose.yaml'\ntools = 'app'\n[properties.word]\nat_end = 'echo check has $WORD'",
        ),
    ];
    let Some(project) = Project::new(&files) else { return };
    let expected = ["app has first", "compose.override.yaml is not read"];
    assert!(
        !project.run(&format!("run compose.yaml {QUICK}"), 0, &expected).contains("extra runs")
    );
    let line = format!("run -f compose.yaml -f compose.override.yaml --profile debug {QUICK}");
    project.run(&line, 0, &["app has second", "extra runs"]);
    project.run(&format!("run tests/more.toml {QUICK}"), 0, &["check has first"]);
    let shard = "run -f compose.yaml --profile debug --seeds 0..2 --shard 1/1 --resume part.json";
    project.run(shard, 0, &[]);
    project.run("merge part.json", 0, &["2 valid"]);
}

#[test]
fn errors_name_the_line_that_the_user_has_written() {
    let Some(project) = Project::new(&[]) else { return };
    for (addition, expected) in [
        (
            "  db:\n    image: BUSYBOX\n    privileged: true",
            "compose.yaml:10: `services.db.privileged`",
        ),
        (
            "  db:\n    image: BUSYBOX\n    user: nobody2",
            "compose.yaml:8: services.db.container: the user `nobody2`",
        ),
        (
            "x-splitbrain:\n  duration: 1s\n  duratoin: 1s",
            "compose.yaml:10: unknown field `duratoin`",
        ),
        (
            "x-splitbrain:\n  nemesis:\n    - fault: crash\n      at: 1s\n      lasting: 1s\n      victims: ap",
            "compose.yaml:13: ",
        ),
    ] {
        project.write("compose.yaml", &format!("{ONE}{addition}"));
        project.run("run compose.yaml", 2, &[expected]);
    }
    project.write("compose.yaml", ONE);
    project.write("more.toml", "compose = 'compose.yaml'\n[services.app]\nreplicas = 0");
    project.run("run more.toml", 2, &["more.toml:3: services.app.replicas"]);
    project.write("more.toml", "\ncompose = 5");
    project.run("run more.toml", 2, &["more.toml:2: compose: expected a file"]);
    project.run("run missing.yaml", 2, &["missing.yaml"]);
}

#[test]
fn a_missing_image_names_the_command_that_provides_it() {
    let compose =
        "name: shop\nservices:\n  a: { build: . }\n  b: { image: splitbrain-example/missing }";
    let Some(mut project) = Project::new(&[("compose.yaml", compose)]) else { return };
    let commands =
        ["compose.yaml build a\n", "docker pull splitbrain-example/missing", "--get-images"];
    project.run("run compose.yaml", 2, &commands);

    // This Docker has no images, and fails to build one.
    project.write("bin/docker", "#!/bin/sh\n[ $1 = compose ] && echo \"called with $*\" || echo 'No such image' >&2; exit 1");
    project.variables = vec![("PATH", "bin")];
    project.run(
        "run compose.yaml --get-images",
        2,
        &["called with compose", "has ended with exit status: 1"],
    );
}

#[test]
fn an_archive_replaces_docker_and_the_cache_can_be_cleared() {
    let Some(mut project) = Project::new(&[("compose.yaml", ONE)]) else { return };
    let mut save = Command::new("docker");
    expect(
        save.args(["save", "splitbrain-example/busybox", "-o"]).arg(project.path("all.tar")),
        0,
        &[],
    );
    (project.cache, project.variables) = (project.path("cache"), vec![("PATH", "/nowhere")]);
    let run = format!("run compose.yaml {QUICK}");
    project.run(
        &run,
        2,
        &["compose.yaml:4: the image `splitbrain-example/busybox` is not on this machine"],
    );

    let archive = std::fs::read(project.path("all.tar")).unwrap();
    std::fs::write(project.path("cut.tar"), &archive[..archive.len() / 2]).unwrap();
    assert_eq!(project.run("images load cut.tar", 2, &["cut.tar"]).matches("error").count(), 1);
    project.run("images load all.tar", 0, &["splitbrain-example/busybox"]);
    project.run(&run, 0, &["app has first"]);
    project.run("images", 0, &["1 image, "]);
    project.run("images clear", 0, &["removed 1 image"]);
    project.run(&run, 2, &["is not on this machine"]);

    project.write("compose.yaml", &ONE.replace("BUSYBOX", "docker-archive:all.tar"));
    project.run(&run, 0, &["app has first"]);
}
