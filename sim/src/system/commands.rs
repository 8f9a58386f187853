//! Turns the commands of a scenario into those of an engine.

use super::output::shown;
use super::template::Place;
use super::{Command, RecordFile, SHARED_FOLDER};
use crate::scenario::system::{Group, Ready, System, Variables};
use crate::scenario::{FullScenario, Victims};
use splitbrain_core::NodeId;

/// The program that asks for a break without faults, and its text.
pub(super) const STOP_FAULTS: (&str, &str) = (
    "/splitbrain/bin/stop-faults",
    "#!/bin/sh\necho \"{\\\"splitbrain_stop_faults\\\":\\\"$1\\\"}\" >>/splitbrain/output/sdk.jsonl\n",
);

/// The variables that tell programs where to report.
const VARIABLES: [(&str, &str); 4] = [
    ("ANTITHESIS_OUTPUT_DIR", RecordFile::FOLDER),
    ("ANTITHESIS_STOP_FAULTS", STOP_FAULTS.0),
    ("SPLITBRAIN_SHARED", SHARED_FOLDER),
    ("SPLITBRAIN_URL", "http://splitbrain"),
];

/// The variables and the folder of a service, a driver or a property.
pub(super) type Context<'a> = (&'a Variables, &'a Option<String>);

/// Returns the context of the programs of a host. The host of the harness has none.
pub(super) fn context(system: &System, host: NodeId) -> Context<'_> {
    let of_service = system.service(host).map(|it| (&it.environment, &it.working_dir));
    let of_driver = || system.driver(host).map(|it| (&it.environment, &it.working_dir));
    of_service.or_else(of_driver).unwrap_or((const { &Variables::new() }, &None))
}

impl Command {
    /// The name of its program in messages. A script of several commands has none.
    pub(super) fn name(&self) -> &str {
        if let Some(program) = self.words.first() {
            return program.rsplit('/').next().unwrap_or(program);
        }
        let is_script = self
            .text
            .split(['\'', '"'])
            .step_by(2)
            .any(|it| it.contains([';', '|']) || it.contains("&&"));
        let is_program = |word: &&str| *word != "exec" && !word.contains('=');
        let word = self.text.split_whitespace().find(is_program).filter(|_| !is_script);
        word.and_then(|word| word.trim_matches(['\'', '"']).rsplit('/').next())
            .unwrap_or("the command")
    }
}

/// A command may be spread over several lines, with or without backslashes.
fn on_one_line(command: &str) -> String {
    let lines = command.lines().map(|line| line.strip_suffix('\\').unwrap_or(line));
    lines.collect::<Vec<_>>().join(" ")
}

/// Refuses a script. On one line, its later commands would be arguments, or a part of a comment.
fn check_lines(command: &str) -> Result<(), String> {
    let lines: Vec<&str> = command.lines().filter(|line| !line.trim().is_empty()).collect();
    let indent = |line: &str| line.len() - line.trim_start().len();
    for pair in lines.windows(2) {
        let (line, next) = (pair[0].trim(), pair[1].trim());
        let is_continued = line.ends_with(['\\', ';', '&', '|'])
            || next.starts_with(['-', '&', '|'])
            || indent(pair[1]) > indent(lines[0]);
        let problem = if line.starts_with('#') || line.contains(" # ") {
            "a comment would hide the lines after it"
        } else if !is_continued {
            "the next line would become its arguments"
        } else {
            continue;
        };
        return Err(format!(
            "`{}`: a line break counts as a space, so {problem}: expected `&&` between commands, \
             an indented continuation, or a script in a file",
            shown(line, 60)
        ));
    }
    Ok(())
}

pub(super) fn command(place: &Place<'_>, text: &str, (own, folder): Context<'_>) -> Command {
    let mut environment = Variables::new();
    if !place.system.is_short_form {
        let files = [
            ("ANTITHESIS_SDK_LOCAL_OUTPUT", RecordFile::Assertions.path()),
            ("SPLITBRAIN_HISTORY", RecordFile::History.path()),
        ];
        let all = VARIABLES.into_iter().chain(files);
        environment.extend(all.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
    let variables = place.system.spec.environment.iter().chain(own);
    environment.extend(variables.map(|(name, value)| (name.clone(), place.expand(value))));
    Command {
        text: place.expand(&on_one_line(text)),
        words: Vec::new(),
        environment,
        working_dir: folder.as_ref().map(|folder| place.expand(folder)),
        volumes: place.system.volume_targets(place.host),
        user: place.system.service(place.host).and_then(|service| service.user.clone()),
        may_be_daemon: place.system.is_short_form,
        is_observed: false,
        has_watched_output: false,
    }
}

/// A command of a scenario, as it runs on the first host that can have it.
pub(crate) struct Located {
    /// The path of its key.
    pub(crate) path: Vec<String>,
    pub(crate) host: NodeId,
    /// The error says which placeholder is wrong.
    pub(crate) command: Result<Command, String>,
}

/// Returns all commands of a scenario, for its validation.
pub(crate) fn all_commands<S>(scenario: &FullScenario<S>, system: &System) -> Vec<Located> {
    let (members, mut all) = (system.initial_members(), Vec::new());
    let mut add = |path: [&str; 3], host: NodeId, text: &String, context: Context<'_>| {
        let place = Place::new(system, &members, host, scenario.duration);
        let lines = if system.is_short_form { Ok(()) } else { check_lines(text) };
        let command = lines.and(place.check(text)).map(|()| command(&place, text, context));
        all.push(Located { path: path.map(str::to_owned).to_vec(), host, command });
    };
    for group @ Group { name, .. } in &system.groups {
        let Some(host) = group.hosts().next() else { continue };
        let mut add = |table, key, text| add([table, name, key], host, text, context(system, host));
        if let Some(service) = system.service(host) {
            service.setup.as_slice().iter().for_each(|it| add("services", "setup", it));
            if !service.command.is_empty() {
                add("services", "command", &service.command);
            }
            service.sidecars.as_slice().iter().for_each(|it| add("services", "sidecars", it));
            service.on_remove.iter().for_each(|it| add("services", "on_remove", it));
            if let Some(Ready::Command(text)) = &service.ready {
                add("services", "ready", text);
            }
        }
        if let Some(text) = system.driver(host).and_then(|driver| driver.command.as_ref()) {
            add("drivers", "command", text);
        }
    }
    for (name, property) in &system.spec.properties {
        for ((_, key, text), host) in property.commands().zip(system.harness_host()) {
            add(
                ["properties", name, key],
                host,
                text,
                (&property.environment, &property.working_dir),
            );
        }
    }
    for (index, keys) in scenario.additions.service_keys.iter().enumerate() {
        let named = match &scenario.nemesis[index].victims {
            Some(Victims::Role(text)) => {
                system.selection(text).ok().and_then(|it| it.1.first().copied())
            }
            _ => None,
        };
        let host = named.unwrap_or(NodeId::from_index(0));
        for (key, text) in [("command", &keys.command), ("undo", &keys.undo)] {
            if let Some(text) = text {
                add(["nemesis", &index.to_string(), key], host, text, context(system, host));
            }
        }
    }
    all
}
