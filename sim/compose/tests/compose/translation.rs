//! What a project becomes in a scenario, and which keys are refused.

use serde_json::{Value, json};
use splitbrain_compose::Translation;

use crate::{Folder, app};

pub(crate) const SHOP: &str = include_str!("shop.txt");

fn translate(text: &str) -> Translation {
    let translation = Folder::new(text).load().and_then(|project| project.scenario());
    translation.unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn line_of(translation: &Translation, path: &str) -> Option<usize> {
    let path: Vec<String> = path.split('.').map(String::from).collect();
    translation.places.get(&path).map(|place| place.line)
}

#[test]
fn a_project_becomes_a_scenario() {
    let translation = translate(SHOP);
    let tests = json!({"target": "/tests", "bind": "./tests", "read_only": true});
    let expected = json!({
        "summary": "the services of compose.yaml",
        "duration": "20s",
        "nemesis": [{"fault": "crash", "every": "5s"}],
        "tools": {"image": "python:3", "volumes": [tests]},
        "services": {
            "db": {
                "fail_on_log": "PANIC",
                "container": {
                    "image": "postgres:17",
                    "environment": {"POSTGRES_PASSWORD_FILE": "/run/secrets/password", "MODE": "fast"},
                    "secrets": [{"target": "/run/secrets/password", "file": "./password.txt"}],
                    "volumes": [{"target": "/var/lib/postgresql/data", "name": "data"}],
                    "healthcheck": {"test": ["/bin/sh", "-c", "pg_isready"], "timeout": "1500ms"},
                    "networks": {"back": {"aliases": ["sql"], "address": "172.20.0.5"}},
                },
            },
            "migrate": {
                "job": true,
                "depends_on": ["db"],
                "container": {"image": "shop-api", "command": ["migrate", "--all"], "networks": {"back": {}}},
            },
            "api": {
                "replicas": 2, "restart": "always", "cores": 2, "mem_limit": "512m",
                "depends_on": ["migrate"],
                "starts_after": ["db"],
                "container": {
                    "image": "shop-api",
                    "env_file": [{"path": "./api.env"}],
                    "networks": {"back": {}, "default": {}},
                    "links": {"postgres": "db"},
                },
            },
        },
        "drivers": {
            "load": {
                "target": "api",
                "container": {
                    "image": "python:3",
                    "command": ["python3", "/tests/load.py"],
                    "volumes": [{"target": "/cache"}, tests],
                    "networks": {"default": {}},
                },
            },
        },
    });
    assert_eq!(translation.value, expected);
    assert_eq!(translation.warnings, []);
    assert!(!format!("{translation:?}").contains("hunter2"));
    for (path, line) in [
        ("services.db", 6),
        ("services.db.container.volumes.0.name", 13),
        ("services.db.fail_on_log", 24),
        ("services.api.restart", 4),
        ("nemesis.0.every", 59),
    ] {
        assert_eq!(line_of(&translation, path), Some(line), "{path}");
    }
}

#[test]
fn each_image_has_the_command_that_provides_it() {
    let images = translate(SHOP).images.into_iter();
    let images: Vec<_> = images
        .map(|it| json!([it.name, it.command.join(" "), it.is_built, it.place.line]))
        .collect();
    let expected = [
        json!(["postgres:17", "docker pull postgres:17", false, 7]),
        json!(["python:3", "docker pull python:3", false, 42]),
        json!(["shop-api", "docker compose -f compose.yaml build api", true, 2]),
    ];
    assert_eq!(images, expected);
}

#[test]
fn a_scenario_adds_to_the_extension() {
    let folder = Folder::new(SHOP);
    let project = folder.load().unwrap();
    let additions = json!({
        "duration": "1m",
        "tools": "db",
        "nemesis": [{"fault": "partition"}],
        "services": {"migrate": {"container": {"image": "other", "command": ["true"]}}},
    });
    let translation = project.scenario_with(&additions).unwrap();
    let value = &translation.value;
    assert_eq!(value["duration"], "1m");
    assert_eq!(value["tools"]["image"], "postgres:17");
    assert_eq!(
        value["nemesis"],
        json!([{"fault": "crash", "every": "5s"}, {"fault": "partition"}])
    );
    assert_eq!(value["services"]["migrate"]["container"]["command"], json!(["true"]));
    assert_eq!(translation.images[0].name, "other");
    assert_eq!(line_of(&translation, "nemesis.0"), Some(59));
    assert_eq!(line_of(&translation, "nemesis.1"), None);
    assert_eq!(line_of(&translation, "duration"), None);
    let error = project.scenario_with(&json!({"tools": "laod"})).unwrap_err();
    assert_eq!(error.to_string(), "`tools` is `laod`, which is no service; did you mean `load`?");
}

/// The keys of `app`, a pointer into its translation, the value there, and a part of the warning.
#[rustfmt::skip]
const TRANSLATED: &[(&str, &str, &str, &str)] = &[
    ("entrypoint: []\ncommand:", "/container/entrypoint", "[]", ""),
    ("command: a | b", "/container/command", r#"["a"]"#, "ends at `|`"),
    ("environment: [SET, NONE, A=$NONE]", "/container/environment", r#"{"SET":"value","A":""}"#, "`NONE` is not set"),
    ("env_file: [{path: /none, required: false, format: raw}]", "/container/env_file",
     r#"[{"path":"/none","required":false,"raw":true}]"#, ""),
    ("user: root\ngroup_add: [adm]", "/container/user", r#""root""#, ""),
    ("^include: [b.yaml]\n== b.yaml\nx-splitbrain: {duration: 1s}", "/container/image", r#""app""#, "included file"),
    ("secrets: [s]\n^include: [b/c.yaml]\n== b/c.yaml\nsecrets: {s: {environment: S}}\n== b/.env\nS=1",
     "/container/secrets/0/variable", r#""S""#, ""),
    ("tty: true", "/container/stdin_open", "true", ""),
    ("stop_signal: '3'", "/container/stop_signal", r#""SIGQUIT""#, ""),
    ("stop_signal: int", "/container/stop_signal", r#""SIGINT""#, ""),
    ("stop_grace_period: 1m30s", "/stop_grace_period", r#""90s""#, ""),
    ("healthcheck: {disable: true}", "/container/healthcheck", r#"{"test":[]}"#, ""),
    ("healthcheck: {test: [CMD, a], start_period: 1m}", "/ready_within", r#""240s""#, ""),
    ("restart: on-failure:3", "/restart", r#""on-failure""#, "no limit of attempts"),
    ("restart: always\ndeploy: {restart_policy: {condition: none}}", "/restart", "null", ""),
    ("restart: always\nx-splitbrain: {job: true}", "/restart", r#""on-failure""#, "this is a job"),
    ("scale: 0\n^  db: {image: db}", "", "null", ""),
    ("depends_on: [db]\n^  db: {image: db, scale: 0}", "/starts_after", "null", ""),
    ("depends_on: [My.DB]\n^  My.DB: {image: db}", "/starts_after", r#"["my-db"]"#, "is called `my-db`"),
    ("network_mode: none", "/container/networks", "{}", ""),
    ("container_name: c1\nhostname: h\ndomainname: d", "/container/networks/default/aliases", r#"["c1","h","h.d"]"#, ""),
    ("networks: [b]\n^networks: {a: {name: n}, b: {name: n}}", "/container/networks", r#"{"a":{}}"#, ""),
    ("extra_hosts: {me: host-gateway}", "/container/extra_hosts", r#"{"me":"192.0.2.1"}"#, "cannot reach"),
    ("tmpfs: ['/run:size=1m', /dev/shm]", "/container/volumes", r#"[{"target":"/run","temporary":true}]"#, ""),
    ("volumes: ['vol:/v:nocopy']\n^volumes: {vol: {external: true}}", "/container/volumes",
     r#"[{"target":"/v","name":"vol","nocopy":true}]"#, "starts empty"),
    ("volumes: [vol:/v]\n^volumes: {vol: {driver_opts: {type: none, o: bind, device: ./d}}}", "/container/volumes",
     r#"[{"target":"/v","bind":"./d"}]"#, ""),
    ("volumes: [/dev/null:/etc/a]", "/container/configs", r#"[{"target":"/etc/a","text":""}]"#, ""),
    ("volumes_from: ['db:ro']\nvolumes: [/b]\n^  db: {image: db, volumes: [/a, ./x:/b]}", "/container/volumes",
     r#"[{"target":"/a","name":"db-a","read_only":true},{"target":"/b"}]"#, ""),
    ("secrets: [{source: s, target: t, uid: '7', mode: 0440}]\n^secrets: {s: {environment: SET}}", "/container/secrets",
     r#"[{"target":"/run/secrets/t","variable":"SET","user":7,"mode":288}]"#, ""),
    ("configs: [c]\n^configs: {c: {content: $SET}}", "/container/configs", r#"[{"target":"/c","text":"value"}]"#, ""),
    ("privileged: false\nlogging: {driver: a}\ncap_add: [IPC_LOCK]\ndns: 192.0.2.53\nipc: host\nplatform: linux/amd64\n\
      ulimits: {nofile: 9}\nsysctls: {net.core.somaxconn: 9}\n^  off: {image: a, profiles: [p], privileged: true}", "",
     r#"{"container":{"image":"app","networks":{"default":{}}}}"#, ""),
];

#[test]
fn keys_are_translated() {
    for (keys, pointer, expected, warning) in TRANSLATED {
        let translation = translate(&app(keys));
        let found = translation.value["services"]["app"].pointer(pointer).unwrap_or(&Value::Null);
        assert_eq!(*found, serde_json::from_str::<Value>(expected).unwrap(), "{keys}");
        match &translation.warnings[..] {
            [] => assert_eq!(*warning, "", "{keys}"),
            [(_, found)] => {
                assert!(!warning.is_empty() && found.contains(warning), "{keys}: {found}");
            }
            several => panic!("{keys}: {several:?}"),
        }
    }
}

#[test]
fn a_service_gets_a_valid_name_and_keeps_its_own_as_an_alias() {
    let others = ["n1", "leader", "leader-service", "app-2", "2fa", "App"];
    let lines = others.map(|name| format!("\n^  {name}: {{image: a}}")).concat();
    let value = translate(&app(&format!("scale: 2{lines}"))).value;
    let aliases = |service: &Value| service["container"]["networks"]["default"]["aliases"].clone();
    let services = value["services"].as_object().unwrap().iter();
    let found: Value = services.map(|(name, service)| (name.clone(), aliases(service))).collect();
    let expected = json!({
        "app": null, "leader-service": null, "n1-service": ["n1"], "leader-service2": ["leader"],
        "app-2-service": ["app-2"], "service-2fa": ["2fa"], "app-service": ["App"],
    });
    assert_eq!(found, expected);
}

/// The keys of `app`, and the key that the message for line 4 names.
#[rustfmt::skip]
pub(crate) const REFUSED: &[(&str, &str)] = &[
    ("privileged: true", "services.app.privileged"),
    ("volumes: [/var/run/docker.sock:/s]", "services.app.volumes"),
    ("volumes: [/proc:/host/proc]", "services.app.volumes"),
    ("volumes: [./a:/sys/a]", "services.app.volumes"),
    ("volumes: [./a:relative]", "services.app.volumes"),
    ("volumes: [{type: image, source: a, target: /a}]", "services.app.volumes"),
    ("volumes: [{type: volume, target: /a, volume: {subpath: b}}]", "services.app.volumes.volume.subpath"),
    ("volumes_from: ['container:other']", "services.app.volumes_from"),
    ("network_mode: host", "services.app.network_mode"),
    ("network_mode: service:db\n^  db: {image: db}", "services.app.network_mode"),
    ("networks: {default: {ipv6_address: 'fd00::2'}}", "services.app.networks.ipv6_address"),
    ("dns: 10.1.0.2\n^  db: {image: db, networks: {default: {ipv4_address: 10.1.0.2}}}", "services.app.dns"),
    ("dns_search: lan\n^  db: {image: db, hostname: sql.lan}", "services.app.dns_search"),
    ("cap_add: [cap_net_admin]", "services.app.cap_add"),
    ("sysctls: [net.ipv4.tcp_keepalive_time=5]", "services.app.sysctls"),
    ("devices: [/dev/fuse]", "services.app.devices"),
    ("gpus: all", "services.app.gpus"),
    ("deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}", "services.app.deploy"),
    ("group_add: [adm]\nuser: www", "services.app.group_add"),
    ("post_start: [{command: a}]", "services.app.post_start"),
    ("pid: host", "services.app.pid"),
    ("ipc: host\n^  db: {image: db, ipc: host}", "services.app.ipc"),
    ("platform: linux/arm64", "services.app.platform"),
    ("stop_signal: SIGRTMIN+3", "services.app.stop_signal"),
    ("restart: sometimes", "services.app.restart"),
    ("mem_limit: 1m", "services.app.mem_limit"),
    ("depends_on: [d]\n^  d: {image: d, x-splitbrain: {driver: true}}", "services.app.depends_on"),
    ("x-splitbrain: {driver: 1}", "services.app.x-splitbrain.driver"),
    ("^  db: {image: db, secrets: [s]}\n^secrets: {s: {external: true}}", "secrets.s.external"),
    ("^  db: {image: db, secrets: [s]}\n^secrets: {s: {file: none}}", "secrets.s.file"),
];

#[test]
fn an_unsupported_key_is_refused_with_its_line() {
    for (keys, key) in REFUSED {
        let folder = Folder::new(&app(keys));
        let error = folder.load().unwrap().scenario().expect_err(keys);
        assert!(error.message.starts_with(&format!("`{key}` ")), "{keys}: {error}");
        let line = if key.starts_with("secrets") { 5 } else { 4 };
        assert_eq!(error.place.unwrap().line, line, "{keys}");
    }
}
