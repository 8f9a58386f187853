//! What the keys of a file mean, and the messages for invalid files. `like_compose` checks that
//! Docker Compose agrees with both tables.

use serde_json::{Value, json};
use splitbrain_compose::{Project, read_env_file};

use crate::{Folder, app};

/// The keys of `app`, a pointer into it, and the value there. `~` is the folder of the project.
#[rustfmt::skip]
pub(crate) const VALID: &[(&str, &str, &str)] = &[
    // Variables.
    ("user: $SET-${SET}-$$SET-$-$1", "/user", r#""value-value-$SET-$-$1""#),
    ("user: ${NONE:-a}${EMPTY:-b}${SET:-c}", "/user", r#""abvalue""#),
    ("user: ${NONE-a}${EMPTY-b}${SET-c}", "/user", r#""avalue""#),
    ("user: ${NONE:+a}${EMPTY:+b}${SET:+c}${NONE+d}${EMPTY+e}", "/user", r#""ce""#),
    ("user: ${EMPTY?a}${SET:?b}", "/user", r#""value""#),
    ("user: ${NONE:-${EMPTY:-${SET}}}.${SET:-${NONE:?unused}}", "/user", r#""value.value""#),
    ("user: '${NONE:-{\"a\":{}} }'", "/user", r#""{\"a\":{}} ""#),
    ("user: $SET $A\n== .env\nSET=other\nA=$SET", "/user", r#""value value""#),
    ("user: $COMPOSE_PROJECT_NAME\n^name: My.$SET", "/user", r#""myvalue""#),
    ("read_only: ${NONE:-true}", "/read_only", "true"),
    ("environment: [SET, NONE, A=b=c, A2=]", "/environment", r#"{"SET":"value","NONE":null,"A":"b=c","A2":""}"#),
    ("environment: {A: 3.10, B: 010, C: yes, D: True, E: 1e6, F: 1_0, G: 12:30, H: '1.0'}", "/environment",
     r#"{"A":"3.1","B":"8","C":"yes","D":"true","E":"1e+06","F":"10","G":"12:30","H":"1.0"}"#),
    ("env_file: [a, b, {path: c, required: false}]\nenvironment: [C=3]\n== a\nA=1\nB=1\nC=1\n== b\nB=2$A",
     "/environment", r#"{"A":"1","B":"21","C":"3"}"#),
    ("env_file: e\n== e\n# c\nexport A = x # c\nB='$SET\\n'\nC=\"\\$SET\\n$SET\\\"\"\nD: a#b\nSET\nE=\"1\n2\"\r",
     "/environment", r#"{"A":"x","B":"$SET\\n","C":"$SET\nvalue\"","D":"a#b","SET":"value","E":"1\n2"}"#),
    ("env_file: [{path: e, format: raw}]\n== e\nA='$SET' # c", "/environment", r#"{"A":"'$SET' # c"}"#),
    // YAML.
    ("x-a: &a {A: 1, B: 1}\nx-b: &b {B: 2, C: 2}\nenvironment: {A: 0, <<: [*a, *b]}", "/environment",
     r#"{"A":"0","B":"1","C":"2"}"#),
    ("command: [\n'a',\n^'b'\n]", "/command", r#"["a","b"]"#),
    ("user: \"a\n^  b\"", "/user", r#""a b""#),
    ("user: a\n^---\n^services: {app: {user: b}}", "/user", r#""b""#),
    // Short forms.
    (r#"command: sh -c "echo 'a b'" '\n' a\ b """#, "/command", r#"["sh","-c","echo 'a b'","\\n","a b",""]"#),
    ("command: a && b", "/command", r#"["a"]"#),
    ("entrypoint: ''", "/entrypoint", "[]"),
    ("healthcheck: {test: a b, interval: 90s, timeout: 0.5s, retries: '2'}", "/healthcheck",
     r#"{"test":["CMD-SHELL","a b"],"interval":"1m30s","timeout":"500ms","retries":2}"#),
    ("mem_limit: 1.5GB", "/mem_limit", r#""1610612736""#),
    ("ports: ['[::1]:90-91:80-81/udp']", "/ports/1",
     r#"{"host_ip":"::1","published":"91","target":81,"protocol":"udp","mode":"ingress"}"#),
    ("volumes: [../a:/b/:ro]", "/volumes/0/target", r#""/b""#),
    ("volumes: ['./a:/b:ro,z']", "/volumes/0",
     r#"{"type":"bind","source":"~/a","target":"/b","read_only":true,"bind":{"selinux":"z"}}"#),
    ("extra_hosts: ['b:10.0.0.1', 'a=[::1]']", "/extra_hosts", r#"["a=::1","b=10.0.0.1"]"#),
    ("secrets: [s]\n^secrets: {s: {file: s}}", "/secrets", r#"[{"source":"s","target":"/run/secrets/s"}]"#),
    ("links: ['db:sql']\n^  db: {image: db}", "/depends_on/db/condition", r#""service_started""#),
    ("build: src", "/build", r#"{"context":"~/src","dockerfile":"Dockerfile"}"#),
    // Several files.
    ("command: [a]\n== compose.override.yaml\nservices: {app: {command: b}}", "/command", r#"["b"]"#),
    ("environment: [A=1, B=1]\n== compose.override.yaml\nservices: {app: {environment: {B: 2}}}",
     "/environment", r#"{"A":"1","B":"2"}"#),
    ("volumes: [./a:/a, /b]\n== compose.override.yaml\nservices: {app: {volumes: [./c:/a]}}",
     "/volumes/0/source", r#""~/c""#),
    ("dns_opt: [a, b]\n== compose.override.yaml\nservices: {app: {dns_opt: [b, c]}}", "/dns_opt", r#"["a","b","c"]"#),
    ("dns_opt: [a]\n== compose.override.yaml\nservices: {app: {dns_opt: !override [c]}}", "/dns_opt", r#"["c"]"#),
    ("user: a\n== compose.override.yaml\nservices: {app: {user: !reset null}}", "/user", "null"),
    ("logging: {driver: a, options: {x: y}}\n== compose.override.yaml\nservices: {app: {logging: {driver: b}}}",
     "/logging", r#"{"driver":"b"}"#),
    ("user: a\n== .env\nCOMPOSE_FILE=compose.yaml:b.yaml\n== b.yaml\nservices: {app: {user: b}}", "/user", r#""b""#),
    ("extends: {file: lib/base.yaml, service: b}\n== lib/base.yaml\nservices: {a: {volumes: [./d:/d]}, b: {extends: a}}",
     "/volumes/0/source", r#""~/lib/d""#),
    ("extends: base\nuser: !reset null\n^  base: {image: b, user: a}", "/user", "null"),
    ("^include: [lib/c.yaml]\n== lib/c.yaml\nservices: {app: {env_file: .env, user: $U}}\n== lib/.env\nU=lib",
     "/user", r#""lib""#),
    ("profiles: [a]\n== .env\nCOMPOSE_PROFILES=b, a", "/image", r#""app""#),
    ("profiles: [a]\n^  db: {image: db}", "/image", "null"),
];

/// The keys of `app`, the line of the error, and a part of its message.
#[rustfmt::skip]
pub(crate) const INVALID: &[(&str, usize, &str)] = &[
    ("enviroment: {}", 4, "no key `services.app.enviroment`; did you mean `environment`?"),
    ("healthcheck:\n  intervall: 1s", 5, "did you mean `interval`?"),
    ("user: a\nuser: b", 5, "`user` is also in line 4"),
    ("user: a: b", 4, "not valid YAML"),
    ("user: *none", 4, "not valid YAML"),
    ("x-a: &a [*a]", 4, "inside of its own anchor"),
    ("<<: 1", 4, "`<<` needs a mapping"),
    ("user: 1000", 4, "`services.app.user` must be a text (put a number in quotes), but is a number"),
    ("environment:", 4, "`services.app.environment` must be a mapping or a list"),
    ("environment:\n- A: 1", 5, "must be a text like `NAME=value`"),
    ("environment: ['A =1']", 4, "has a space after `A`"),
    ("command: [sleep, 1]", 4, "put it in quotes"),
    ("command: a 'b", 4, "closed quotes"),
    ("user: ${A B}", 4, "in `services.app.user`, `${` starts no valid variable"),
    ("user: ${EMPTY:?give one}", 4, "the variable `EMPTY` needs a value: give one"),
    ("ports:\n- 80\n- 70000", 6, "`services.app.ports` must be ports like"),
    ("ports: ['1-3:1-2']", 4, "but is `1-3:1-2`"),
    ("volumes: ['/a::/b']", 4, "a volume like"),
    ("volumes: [{source: a, target: /b}]", 4, "`services.app.volumes.type` is missing"),
    ("volumes: [dta:/b]\n^volumes: {data: }", 4, "did you mean `data`?"),
    ("networks: [back]", 4, "`services.app.networks` names `back`"),
    ("stop_grace_period: '10'", 4, "a duration like"),
    ("mem_limit: 1x", 4, "a size like"),
    ("healthcheck: {test: [curl]}", 4, "must start with `CMD`"),
    ("env_file: none", 4, "missing file `none`"),
    ("scale: 2\ncontainer_name: one", 4, "`container_name` must be unique"),
    ("depends_on: [bd]\n^  db: {image: db}", 4, "which is no service; did you mean `db`?"),
    ("depends_on: [db]\n^  db: {image: db, profiles: [a]}", 4, "none of whose `profiles` is active"),
    ("depends_on: [db]\n^  db: {image: db, depends_on: [app]}", 5, "cycle: app -> db -> app"),
    ("extends: app", 4, "`services.app.extends` makes a cycle"),
    ("extends: {file: none.yaml, service: a}", 4, "cannot read `none.yaml`"),
    ("^include: [compose.yaml]", 4, "makes a cycle"),
    ("^  db: {user: a}", 4, "`services.db` needs `image` or `build`"),
    ("^secrets: {s: {}}", 4, "`secrets.s` needs exactly one of"),
];

#[test]
fn keys_have_the_meaning_of_the_specification() {
    for (keys, pointer, expected) in VALID {
        let folder = Folder::new(&app(keys));
        let project = folder.load().unwrap_or_else(|error| panic!("{keys}: {error}"));
        let config = project.config().unwrap();
        let found = config["services"]["app"].pointer(pointer).unwrap_or(&Value::Null);
        let found = found.to_string().replace(folder.path.to_str().unwrap(), "~");
        assert_eq!(found, serde_json::from_str::<Value>(expected).unwrap().to_string(), "{keys}");
    }
}

#[test]
fn an_invalid_file_gets_a_message_with_its_line() {
    for (keys, line, message) in INVALID {
        let error = Folder::new(&app(keys)).load().expect_err(keys);
        assert!(error.message.contains(message), "{keys}: {error}");
        assert!(error.to_string().starts_with(&format!("compose.yaml:{line}:")), "{keys}: {error}");
    }
}

#[test]
fn named_files_replace_the_default_ones() {
    let folder = Folder::new(&app(
        "user: a\n== compose.override.yaml\nservices: {app: {user: b}}\n== sub/more.yaml\n\
         services: {app: {volumes: [./d:/d], profiles: [p]}}",
    ));
    let mut options = folder.options();
    options.folder = folder.path.join("sub");
    let user = |options: &_| {
        Project::load(options).unwrap().config().unwrap()["services"]["app"]["user"].clone()
    };
    assert_eq!(user(&options), "b");
    options.files = vec!["../compose.yaml".into(), "more.yaml".into()];
    assert_eq!(user(&options), Value::Null);
    options.profiles = vec!["p".into()];
    assert_eq!(user(&options), "a");
    // Paths start at the first file.
    let scenario = Project::load(&options).unwrap().scenario().unwrap().value;
    assert_eq!(
        scenario["services"]["app"]["container"]["volumes"],
        json!([{"target": "/d", "bind": "../d"}])
    );
}

#[test]
fn files_of_windows_are_read() {
    let text = app("command: |\n  a\n  b\nuser: é").replace('\n', "\r\n");
    let wide = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [format!("\u{feff}{text}").into_bytes(), wide] {
        let folder = Folder::new("");
        std::fs::write(folder.path.join("compose.yaml"), bytes).unwrap();
        let config = folder.load().unwrap().config().unwrap();
        assert_eq!(config["services"]["app"]["command"], json!(["a", "b"]));
        assert_eq!(config["services"]["app"]["user"], "é");
    }
}

#[test]
fn errors_in_an_env_file_quote_no_value() {
    for (text, line) in [
        ("A=1\nB='hunter2", 2),
        ("A=\"1\n\"\nhunter2 hunter2", 3),
        ("A=${hunter2 }", 1),
        ("A=${B:?hunter2}", 1),
        ("A='x' hunter2!", 1),
    ] {
        let folder = Folder::new(text);
        let error = read_env_file(folder.path.join("compose.yaml"), false, &|_| None).unwrap_err();
        assert!(!error.to_string().contains("hunter2"), "{error}");
        assert_eq!(error.place.unwrap().line, line, "{text}");
    }
}

#[test]
fn an_env_file_gets_variables_from_its_caller() {
    let folder = Folder::new("B=1\nA=$B$C\nC\nD");
    let lookup = |name: &str| (name == "C").then(|| "2".to_owned());
    let found = read_env_file(folder.path.join("compose.yaml"), false, &lookup).unwrap();
    assert_eq!(json!(found), json!([["A", "12"], ["B", "1"], ["C", "2"]]));
}
