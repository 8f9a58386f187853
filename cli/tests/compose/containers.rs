//! What the programs of containers see.

use super::{Project, UNSAVED};

const LOGS: &str = "run compose.yaml --seed 0 --logs --set nemesis=[] --set duration=3s";

#[test]
fn a_run_changes_none_of_the_bound_files() {
    let compose = "
services:
  app:
    image: BUSYBOX
    working_dir: /new/folder
    read_only: true
    volumes: [./code:/code, ./code:/same:ro, ./one.txt:/etc/one.txt, ./missing:/data, inner:/code/new/inner]
    configs: [{ source: note, target: /note, uid: '7', mode: 0o440 }]
    command: [sh, /code/main.sh]
volumes: { inner: }
configs: { note: { content: noted } }";
    let script = r#"exec 2>&1
cd /code; echo more >> lib/a; mv lib moved; rm gone; echo "sees $(cat moved/a | xargs) $(ls | xargs)"
echo "same $(cat /same/lib/a) $(ls /same | xargs)"; touch /same/x; touch /bin/x
echo two >> /etc/one.txt; echo "file $(xargs < /etc/one.txt)"
echo kept > /data/file; sync; echo "config $(cat /note) $(stat -c '%u %a' /note) $OLDPWD"
cat; echo 'input ends' > /proc/1/fd/1; exec sleep 1000"#;
    let files = [
        ("compose.yaml", compose),
        ("code/main.sh", script),
        ("code/lib/a", "old\n"),
        ("code/gone", ""),
        ("one.txt", "one\n"),
    ];
    let Some(project) = Project::new(&files) else { return };
    let expected = [
        "sees old more main.sh moved new\n",
        "same old gone lib main.sh\n",
        "/same/x: Read-only file system",
        "/bin/x: Read-only file system",
        "file one two\n",
        "config noted 7 440 /new/folder\n",
        "input ends",
    ];
    project.run(LOGS, 0, &expected);
    assert_eq!([project.read("code/lib/a"), project.read("one.txt")], ["old\n", "one\n"]);
    assert_eq!(project.path("code").read_dir().unwrap().count(), 3);
    assert!(!project.path("missing").exists());
}

#[test]
fn a_volume_loses_what_was_not_synced_and_can_be_exported() {
    let compose = r#"
services:
  db:
    image: BUSYBOX
    volumes: [./state:/state]
    command: sh -c 'cd /state; [ -e a ] && echo "has $$(cat *)" && exit 3; echo -n A > a; sync; echo B > b; sleep 99'
x-splitbrain:
  nemesis: [{ fault: crash, victims: one, at: 1s, lasting: 1s, unsynced: lost }]"#;
    let Some(project) = Project::new(&[("compose.yaml", compose)]) else { return };
    project.run("run compose.yaml --seed 0 --shrink 0", 1, &["service-exit", "after `has A`"]);
    project.run("replay failures/compose-0 --at 0.5s --host db --export out", 0, &[]);
    assert_eq!(project.read("out/state/b"), "B\n");
    project.run("replay failures/compose-0 --at 0.5s --host db -- ls /state", 0, &["a\nb\n"]);
}

#[test]
fn containers_reach_only_their_own_networks() {
    let compose = "
x-server: &server { image: splitbrain-example/static, environment: { GREETING: hi } }
services:
  a: { <<: *server, networks: { front: { aliases: [web], ipv4_address: 10.0.0.3 } } }
  b: { <<: *server, networks: { back: { aliases: [web, hidden], ipv4_address: 172.20.0.5 } } }
  probe:
    image: BUSYBOX
    hostname: watcher.test
    networks: [front]
    links: [a:other]
    depends_on: [a, b]
    command:
      - sh
      - -c
      - |
        sleep 1; echo $$HOSTNAME is $$(hostname)
        for to in a web other 10.0.0.3 b hidden 172.20.0.5; do
          echo $$to: $$(wget -q -O - http://$$to:8080/ 2>/dev/null || echo unreachable)
        done; sleep 99
networks:
  front: { ipam: { config: [{ subnet: 10.0.0.0/24 }] } }
  back: { ipam: { config: [{ subnet: 172.20.0.0/24 }] } }";
    let Some(project) = Project::new(&[("compose.yaml", compose)]) else { return };
    let reached = ["a: hi", "web: hi", "other: hi", "10.0.0.3: hi", "watcher.test is watcher.test"];
    let others = ["b: unreachable", "hidden: unreachable", "172.20.0.5: unreachable"];
    project.run(LOGS, 0, &[&reached[..], &others].concat());
}

#[test]
fn no_file_of_a_failure_has_a_secret() {
    let compose = r#"
services:
  web: { image: splitbrain-example/static, env_file: web.env }
  app:
    image: BUSYBOX
    secrets: [token, other]
    command: sh -c 'sleep 2; cd /run/secrets; echo "got $$(wget -q -O - http://web:8080/$$(cat token)) $$(cat token other | xargs)"; exit 1'
secrets: { token: { file: token.txt }, other: { environment: OTHER } }
x-splitbrain: { nemesis: [] }"#;
    let files = [
        ("compose.yaml", compose),
        ("web.env", "GREETING=${START}-zebra"),
        (".env", "OTHER=okapi\nSTART=striped"),
        ("token.txt", "giraffe\n"),
    ];
    let Some(project) = Project::new(&files) else { return };
    let printed = project.run("run compose.yaml --seed 0", 1, &["got [GREETING] [token] [other]"]);
    let (mut left, mut texts) = (vec![project.path("failures")], Vec::new());
    while let Some(path) = left.pop() {
        match path.read_dir() {
            Ok(entries) => left.extend(entries.map(|entry| entry.unwrap().path())),
            Err(_) => texts.push(std::fs::read_to_string(path).unwrap()),
        }
    }
    assert!(texts.iter().any(|text| text.contains("GET /[token]")));
    for text in texts.iter().chain([&printed]) {
        assert!(
            !["striped", "zebra", "okapi", "giraffe"].iter().any(|it| text.contains(it)),
            "{text}"
        );
    }
    project.run("replay failures/compose-0", 1, &["reproduced"]);
    std::fs::remove_file(project.path("token.txt")).unwrap();
    project.run("replay failures/compose-0", 2, &["cannot read `", "token.txt"]);
}

#[test]
fn a_health_check_decides_at_the_start_and_after_the_faults() {
    let compose = "
services:
  app:
    image: BUSYBOX
    command: sh -c 'mkdir /once && touch /dev/shm/healthy; sleep 999'
    healthcheck: { test: [CMD, test, -e, /dev/shm/healthy] }
x-splitbrain:
  nemesis: [{ fault: crash, victims: one, at: 1s, lasting: 1s }]";
    let Some(project) = Project::new(&[("compose.yaml", compose)]) else { return };
    project.run(LOGS, 0, &[]);
    let expected = ["convergence", "its health check has not succeeded"];
    project.run(&format!("run compose.yaml --seed 0 {UNSAVED}"), 1, &expected);
}

#[test]
fn the_test_commands_of_antithesis_run_in_their_containers() {
    let compose = r#"
services:
  first:
    image: BUSYBOX
    volumes: [./first:/opt/antithesis/test/v1/main, state:/state]
    command: sh -c 'sleep 5; echo "$$READY" >> $$ANTITHESIS_OUTPUT_DIR/sdk.jsonl; touch /state/set-up; sleep 999'
    environment: { READY: '{"antithesis_setup":{"status":"complete"}}' }
  second:
    image: BUSYBOX
    volumes: [./second:/opt/antithesis, state:/state]
    command: sleep 999
volumes: { state: }
x-splitbrain: { duration: 3s, nemesis: [] }"#;
    let files = [
        ("compose.yaml", compose),
        ("first/first_prepare", "#!/bin/sh\nsleep 1; mv /state/set-up /state/prepared"),
        (
            "second/test/v1/main/parallel_driver_work",
            "#!/bin/sh\nls /state/prepared && hostname > /state/worker",
        ),
        (
            "first/finally_check",
            "#!/bin/sh\necho $(hostname) has seen $(cat /state/worker); exit 1",
        ),
    ];
    let Some(project) = Project::new(&files) else { return };
    let line = format!("run compose.yaml --seed 0 {UNSAVED}");
    project.run(&line, 1, &["violates finally_check", "first has seen second"]);
    project.write("compose.yaml", &compose.replace("antithesis_setup", "other"));
    project.run(&line, 1, &["no program has reported `antithesis_setup`"]);
}

#[test]
fn restart_hides_neither_a_crash_nor_a_server_that_never_listens_again() {
    let compose = "
services:
  app:
    image: BUSYBOX
    restart: unless-stopped
    command: sh -c 'mkdir /tmp/lock && exec httpd -f -p 80; sleep 2; exit 1'
x-splitbrain:
  nemesis: [{ fault: crash, victims: one, at: 1s, lasting: 1s }]";
    let Some(project) = Project::new(&[("compose.yaml", compose)]) else { return };
    let line = format!("run compose.yaml --seed 0 {UNSAVED}");
    project.run(&line, 1, &["convergence", "`restart` has started it again"]);
    project.write("compose.yaml", &compose.replace("exit 1", "kill -SEGV $$$$"));
    project.run(&line, 1, &["service-exit", "SIGSEGV"]);
    // A `tmpfs` is empty after any kind of end.
    let fixed = compose.replace("restart: unless-stopped", "tmpfs: /tmp");
    project.write("compose.yaml", &fixed.replace("fault: crash", "fault: stop"));
    project.run(&line, 0, &["1 stop"]);
}

#[test]
fn a_job_prepares_the_disk_of_a_service_and_a_driver_brings_its_job() {
    let compose = r#"
services:
  prepare: { image: BUSYBOX, volumes: [data:/new], command: sh -c 'mkdir /new/d; echo job > /new/d/a; chown 7 /new/d' }
  db:
    image: BUSYBOX
    user: "7"
    env_file: db.env
    volumes: [data:/data]
    depends_on: { prepare: { condition: service_completed_successfully } }
    command: sh -c 'cd /data/d; echo $$LEVEL $$(cat *); echo unsynced > b; sleep 99'
  fill: { image: BUSYBOX, profiles: [t], command: echo fill runs }
  test:
    image: BUSYBOX
    profiles: [t]
    depends_on: { fill: { condition: service_completed_successfully } }
    command: sleep 3
    x-splitbrain: { driver: true }
volumes: { data: }
x-splitbrain:
  nemesis: [{ fault: crash, victims: db, at: 1s, lasting: 1s, unsynced: lost }]"#;
    let files = [("compose.yaml", compose), ("db.env", "LEVEL=critical")];
    let Some(project) = Project::new(&files) else { return };
    let printed = project.run("run compose.yaml --seed 0 --logs", 0, &["fill runs", "loses"]);
    assert_eq!(printed.matches("[LEVEL] job\n").count(), 2, "{printed}");
    let line =
        format!("run compose.yaml --seed 0 {UNSAVED} --set services.db.fail_on_log=critical");
    project.run(&line, 1, &["fail-on-log"]);
}
