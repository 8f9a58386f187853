//! Compares the reading of a project with that of `docker compose config`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use splitbrain_compose::{Options, Project};

/// The words that start Docker Compose.
pub(crate) struct Reference(&'static [&'static str]);

#[derive(Debug)]
pub(crate) enum Outcome {
    Alike,
    /// Neither reads the project. These are our message and that of Compose.
    BothRefuse(String, String),
    OnlyWeRefuse(String),
    OnlyComposeRefuses(String),
    /// The keys with different values.
    Different(Vec<String>),
}

/// Options with few variables, so that the machine does not matter.
pub(crate) fn options(folder: &Path, files: &[PathBuf]) -> Options {
    let mut options = Options::default();
    options.variables.retain(|name, _| name == "PATH" || name == "HOME");
    options.variables.insert("PWD".into(), folder.display().to_string());
    options.folder = folder.into();
    options.files = files.into();
    options
}

impl Reference {
    /// Finds a Docker Compose on the `PATH` that has at least the major version `oldest`.
    pub(crate) fn find(oldest: u32) -> Option<Self> {
        let major = |reference: &Self| {
            let output = reference.command().args(["version", "--short"]).output().ok()?;
            let text = String::from_utf8_lossy(&output.stdout);
            match text.trim().trim_start_matches('v').split('.').next()? {
                // The build of conda-forge has no number.
                "dev" => Some(oldest),
                major => major.parse().ok(),
            }
        };
        let all = [&["docker-compose"][..], &["docker", "compose"]].map(Self);
        all.into_iter().find(|reference| major(reference) >= Some(oldest))
    }

    fn command(&self) -> Command {
        let mut command = Command::new(self.0[0]);
        command.args(&self.0[1..]);
        command
    }

    fn config(&self, options: &Options) -> Result<Value, String> {
        let mut command = self.command();
        command.current_dir(&options.folder).env_clear().envs(&options.variables);
        for file in &options.files {
            command.arg("-f").arg(file);
        }
        for profile in &options.profiles {
            command.args(["--profile", profile]);
        }
        let output = command.args(["config", "--format", "json"]).output().unwrap();
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            let errors = errors.lines().filter(|line| !line.contains("level=warning"));
            return Err(errors.collect::<Vec<_>>().join(" "));
        }
        // Compose doubles each `$`, so that it can read its output again.
        let text = String::from_utf8_lossy(&output.stdout).replace("$$", "$");
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    pub(crate) fn compare(&self, options: &Options) -> Outcome {
        match (Project::load(options).and_then(|project| project.config()), self.config(options)) {
            (Ok(ours), Ok(theirs)) => {
                let mut found = Vec::new();
                differences(Some(&ours), Some(&theirs), &mut Vec::new(), &mut found);
                if found.is_empty() { Outcome::Alike } else { Outcome::Different(found) }
            }
            (Err(ours), Err(theirs)) => Outcome::BothRefuse(ours.to_string(), theirs),
            (Err(ours), Ok(_)) => Outcome::OnlyWeRefuse(ours.to_string()),
            (Ok(_), Err(theirs)) => Outcome::OnlyComposeRefuses(theirs),
        }
    }
}

fn differences<'a>(
    ours: Option<&'a Value>,
    theirs: Option<&'a Value>,
    path: &mut Vec<&'a str>,
    found: &mut Vec<String>,
) {
    match (ours, theirs) {
        (Some(Value::Object(a)), Some(Value::Object(b))) => {
            let keys: BTreeMap<_, _> = a.iter().chain(b).collect();
            for key in keys.into_keys() {
                path.push(key);
                differences(a.get(key), b.get(key), path, found);
                path.pop();
            }
        }
        (Some(Value::Array(a)), Some(Value::Array(b))) if a.len() == b.len() => {
            a.iter().zip(b).for_each(|(a, b)| differences(Some(a), Some(b), path, found));
        }
        (Some(a), Some(b))
            if a == b || a.as_f64().is_some_and(|a| b.as_f64().is_some_and(|b| is_near(a, b))) => {}
        // Compose prints one number for equal limits, if the file had one.
        (Some(a), Some(b)) if path.contains(&"ulimits") && a["soft"] == *b && a["hard"] == *b => {}
        (Some(a), Some(b)) if is_empty(a) && is_empty(b) && (a.is_object() || b.is_object()) => {}
        (Some(one), None) | (None, Some(one)) if means_nothing(one, path) => {}
        _ => {
            let text = |value: Option<&Value>| value.map_or("nothing".into(), Value::to_string);
            found.push(format!("{}: {} instead of {}", path.join("."), text(ours), text(theirs)));
        }
    }
}

/// Compose keeps `cpus` in 32 bits.
fn is_near(a: f64, b: f64) -> bool {
    (a - b).abs() < 1e-6
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(map) => map.values().all(is_empty),
        Value::Bool(true) => false,
    }
}

/// Whether a value is the same as no value. Compose leaves out most empty values.
fn means_nothing(value: &Value, path: &[&str]) -> bool {
    match path {
        [.., "command" | "entrypoint"] => value.is_null(),
        [.., "environment" | "networks" | "labels" | "args", _] if path.len() > 3 => false,
        [.., "replicas" | "scale" | "required"] => false,
        [.., "create_host_path"] => *value == true,
        ["services", _, "networks" | "environment"] => {
            value.as_object().is_some_and(serde_json::Map::is_empty)
        }
        [
            ..,
            "shm_size" | "mem_limit" | "memswap_limit" | "mem_reservation" | "mem_swappiness"
            | "memory" | "size",
        ] => *value == "0",
        _ => is_empty(value),
    }
}
