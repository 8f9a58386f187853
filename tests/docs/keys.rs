//! Compares `docs/scenarios.md`, and the documentation of settings, with the parser of scenarios.

use crate::pages::repository;
use splitbrain_catalog::{NAMES, PROTOCOLS, entry, load, scenario_from_bytes};
use std::path::Path;
use toml::{Table, Value};

/// A key that no table has. The error about it lists the keys that the table has.
const UNKNOWN: &str = "no-such-key";

/// Tables without a section of their own on the page. Each is followed by the table whose section
/// documents it.
const DOCUMENTED_WITH: [(&str, &str); 1] = [("links", "network")];

fn scenario(protocol: &str) -> Table {
    let text = format!(
        "summary = 'keys'\nprotocol = '{protocol}'\nduration = '10s'\ncluster = {{ servers = 3 }}"
    );
    text.parse().unwrap()
}

/// Adds the content of `value` to the table at this path. If the flag of a key is true, its value
/// is a list with the table as the only element.
fn set(table: &mut Table, path: &[(String, bool)], value: Value) {
    let Some(((key, in_list), rest)) = path.split_first() else {
        let Value::Table(content) = value else { unreachable!("only tables are set") };
        table.extend(content);
        return;
    };
    let mut inner = Table::new();
    set(&mut inner, rest, value);
    let inner = Value::Table(inner);
    table.insert(key.clone(), if *in_list { Value::Array(vec![inner]) } else { inner });
}

/// The keys that the parser accepts in the table at this path. `None` if there is no table.
fn keys(protocol: &str, path: &[(String, bool)]) -> Option<Vec<String>> {
    let mut scenario = scenario(protocol);
    let unknown = Table::from_iter([(UNKNOWN.to_owned(), Value::Integer(1))]);
    set(&mut scenario, path, Value::Table(unknown));
    let text = toml::to_string(&scenario).unwrap();
    let error = scenario_from_bytes(text.into_bytes(), Path::new("keys.toml"), &[]).unwrap_err();
    let error = error.to_string();
    if error.contains(&format!("unknown field `{UNKNOWN}`, there are no fields")) {
        return Some(Vec::new());
    }
    let (_, expected) = error.split_once(&format!("unknown field `{UNKNOWN}`, expected "))?;
    if expected.contains('`') {
        let quoted = expected.split('`').skip(1).step_by(2);
        return Some(quoted.map(str::to_owned).collect());
    }
    let list = expected.trim_start_matches("one of ");
    Some(list.split(", ").map(str::to_owned).collect())
}

/// Calls `visit` with the path of each table and each of its keys, except for keys that are tables
/// themselves. Returns false if there is no table at this path.
fn walk(protocol: &str, path: &[(String, bool)], visit: &mut impl FnMut(&[&str], &str)) -> bool {
    let Some(keys) = keys(protocol, path) else { return false };
    let names: Vec<&str> = path.iter().map(|(name, _)| &**name).collect();
    // `programs` is another name for the table `settings`.
    for key in keys.into_iter().filter(|key| key != "programs") {
        let inner = |in_list| [path, &[(key.clone(), in_list)]].concat();
        // A list is tried last, because serde also accepts a list in place of a table.
        if !walk(protocol, &inner(false), visit) && !walk(protocol, &inner(true), visit) {
            visit(&names, &key);
        }
    }
    true
}

/// Returns whether the page has a row for this key. The row is in the section of the table, or it
/// starts with both names, as in `latency.min`.
fn documents(page: &str, table: &str, key: &str) -> bool {
    let other = DOCUMENTED_WITH.iter().find(|(name, _)| *name == table);
    let table = other.map_or(table, |(_, other)| other);
    let headings = [format!("`{table}`"), format!("`[{table}]`"), format!("`[[{table}]]`")];
    let mut in_section = false;
    page.lines().any(|line| {
        if line.starts_with('#') {
            in_section = headings.iter().any(|heading| line.contains(heading))
                || (table == "file" && line == "## The file");
        }
        let Some(cell) = line.strip_prefix('|').and_then(|line| line.split('|').next()) else {
            return false;
        };
        cell.contains(&format!("`{table}.{key}`"))
            || in_section && cell.contains(&format!("`{key}`"))
    })
}

#[test]
fn the_page_lists_every_key_that_the_parser_accepts() {
    let page = std::fs::read_to_string(repository().join("docs/scenarios.md")).unwrap();
    let compose = std::fs::read_to_string(repository().join("docs/compose.md")).unwrap();
    let (_, of_containers) = compose.split_once("## Without a Compose file").unwrap();
    let mut count = 0;
    let mut missing = Vec::new();
    walk("raft-kv", &[], &mut |path, key| {
        let table = path.last().unwrap_or(&"file");
        if path.first() == Some(&"settings") {
            return;
        }
        count += 1;
        // The table of a container is on its own page.
        let is_documented = if path.first() == Some(&"tools") {
            let rows = of_containers.lines().filter(|line| line.starts_with('|'));
            let code = rows.flat_map(|row| row.split('`').skip(1).step_by(2));
            code.flat_map(|it| it.split([' ', ','])).any(|word| word == key)
        } else {
            documents(&page, table, key)
        };
        if !is_documented {
            missing.push(format!("{key} of {table}"));
        }
    });
    assert!(count > 100, "{count} keys");
    assert!(missing.is_empty(), "docs/scenarios.md lacks these keys:\n{}", missing.join("\n"));
}

#[test]
fn every_setting_that_the_parser_accepts_has_a_description() {
    let mut count = 0;
    for protocol in PROTOCOLS.iter().map(|protocol| protocol.name) {
        let mut accepted = Vec::new();
        walk(protocol, &[("settings".to_owned(), false)], &mut |path, key| {
            accepted.push([&path[1..], &[key]].concat().join("."));
        });
        let settings = entry(protocol).unwrap().settings();
        let described: Vec<&str> = settings.iter().map(|setting| &*setting.key).collect();
        assert_eq!(described, accepted, "declare the settings of {protocol} with `settings!`");
        for setting in &settings {
            let is_sentence = setting.text.contains(' ') && setting.text.ends_with('.');
            assert!(is_sentence && !setting.text.contains("]("), "{protocol}: {setting:?}");
        }
        count += settings.len();
    }
    assert!(count > 300, "{count} settings");
}

/// A protocol that forgets to call `check_ranges` would document limits that do not apply.
#[test]
fn the_documented_limits_of_settings_apply() {
    let mut protocols: Vec<&str> = PROTOCOLS.iter().map(|protocol| protocol.name).collect();
    for name in NAMES.iter() {
        let file = repository().join(format!("scenarios/{name}.toml"));
        let scenario: Table = std::fs::read_to_string(file).unwrap().parse().unwrap();
        let protocol = scenario["protocol"].as_str().unwrap();
        if !protocols.contains(&protocol) || scenario.contains_key("draw") {
            continue;
        }
        protocols.retain(|other| *other != protocol);
        for setting in entry(protocol).unwrap().settings() {
            let Some(range) = setting.range else { continue };
            let set = format!("settings.{}={}", setting.key, range.end() + 1);
            let error = load(name, std::slice::from_ref(&set)).err().map(|error| error.to_string());
            let key = setting.key.rsplit('.').next().unwrap();
            let is_refused = error.as_ref().is_some_and(|error| error.contains(key));
            assert!(is_refused, "{name} with {set}: {error:?}");
        }
    }
    assert!(protocols.is_empty(), "{protocols:?}: expected a scenario without `[draw]`");
}

/// Returns the special operations of a protocol. The error about an unknown one lists them.
fn special_operations(protocol: &str) -> Vec<String> {
    let mut scenario = scenario(protocol);
    let unknown = Table::from_iter([(UNKNOWN.to_owned(), Value::Integer(1))]);
    let path = ["workload", "mix"].map(|key| (key.to_owned(), false));
    set(&mut scenario, &path, Value::Table(unknown));
    let text = toml::to_string(&scenario).unwrap();
    let error = scenario_from_bytes(text.into_bytes(), Path::new("mix.toml"), &[]).unwrap_err();
    let error = error.to_string();
    assert!(error.contains("is not a special operation"), "{error}");
    let names = error.split_once("expected one of ").map(|(_, names)| names.split(", "));
    names.into_iter().flatten().map(str::to_owned).collect()
}

#[test]
fn every_special_operation_has_a_description() {
    let mut count = 0;
    for protocol in PROTOCOLS.iter().map(|protocol| protocol.name) {
        let mix = entry(protocol).unwrap().mix;
        let described: Vec<&str> = mix.iter().map(|(name, _)| *name).collect();
        assert_eq!(described, special_operations(protocol), "{protocol}: see `Entry::with_mix`");
        count += mix.len();
    }
    assert!(count > 25, "{count} special operations");
}
