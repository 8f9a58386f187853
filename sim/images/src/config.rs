//! The configuration of an image: how to start it, and which layers it has.
//!
//! The format is `config.md` of the OCI Image Format Specification. `Healthcheck` and `Shell` are
//! additions of Docker, which the types of the crate `oci-spec` lack.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;

use crate::digest::Digest;
use crate::error::Problem;

/// How a container of an image starts. An empty list means that the image says nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Config {
    /// `ENTRYPOINT`: the words before the command.
    pub entrypoint: Vec<String>,
    /// `CMD`.
    pub command: Vec<String>,
    /// `ENV`, in the order of the image. Each name occurs once.
    pub variables: Vec<(String, String)>,
    /// `USER`: a name or number, and possibly a colon and a group.
    pub user: Option<String>,
    /// `WORKDIR`.
    pub working_dir: Option<String>,
    /// `VOLUME`, sorted.
    pub volumes: Vec<String>,
    /// The TCP ports of `EXPOSE`, sorted.
    pub ports: Vec<u16>,
    /// `STOPSIGNAL`: a name such as `SIGINT`, or a number.
    pub stop_signal: Option<String>,
    /// `HEALTHCHECK`, unless it is `NONE`.
    pub health_check: Option<HealthCheck>,
    /// `SHELL`: the words before a health check of the form `CMD-SHELL`. The default of an image is
    /// `/bin/sh -c`.
    pub shell: Vec<String>,
}

/// The health check of an image. Docker uses its defaults for the values that are missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HealthCheck {
    /// The program and its arguments, with the shell if the check needs one.
    pub test: Vec<String>,
    /// The time between two checks.
    pub interval: Option<Duration>,
    /// The time after which a check has failed.
    pub timeout: Option<Duration>,
    /// The time after the start in which failures do not count.
    pub start_period: Option<Duration>,
    /// The time between two checks in the start period.
    pub start_interval: Option<Duration>,
    /// The number of failures in a row that make a container unhealthy.
    pub retries: Option<u32>,
}

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Platform {
    pub(crate) os: String,
    pub(crate) architecture: String,
    pub(crate) variant: Option<String>,
}

impl Platform {
    /// Like Docker, this accepts an image that leaves a field empty.
    pub(crate) fn is_supported(&self) -> bool {
        matches!(&*self.os, "linux" | "") && matches!(&*self.architecture, "amd64" | "x86_64" | "")
    }

    pub(crate) fn name(&self) -> String {
        match self.variant.as_deref() {
            None | Some("") => format!("{}/{}", self.os, self.architecture),
            Some(variant) => format!("{}/{}/{variant}", self.os, self.architecture),
        }
    }

    pub(crate) fn check(&self) -> Result<(), Problem> {
        if self.is_supported() { Ok(()) } else { Err(Problem::OtherPlatform(vec![self.name()])) }
    }
}

#[derive(Deserialize)]
pub(crate) struct ConfigFile {
    os: Option<String>,
    architecture: Option<String>,
    variant: Option<String>,
    config: Option<Settings>,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct RootFs {
    diff_ids: Option<Vec<Digest>>,
}

/// Go writes a set as a map to empty objects.
type Keys = BTreeMap<String, serde_json::Value>;

/// Go writes `null` for an empty list or map, so each field is optional.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Settings {
    entrypoint: Option<Words>,
    cmd: Option<Words>,
    env: Option<Vec<String>>,
    user: Option<String>,
    working_dir: Option<String>,
    volumes: Option<Keys>,
    exposed_ports: Option<Keys>,
    stop_signal: Option<String>,
    healthcheck: Option<Health>,
    shell: Option<Words>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string or a list of strings")]
enum Words {
    One(String),
    Many(Vec<String>),
}

/// Times are in nanoseconds. Zero means the default.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    test: Option<Vec<String>>,
    interval: Option<u64>,
    timeout: Option<u64>,
    start_period: Option<u64>,
    start_interval: Option<u64>,
    retries: Option<u32>,
}

impl ConfigFile {
    pub(crate) fn platform(&self) -> Platform {
        Platform {
            os: self.os.clone().unwrap_or_default(),
            architecture: self.architecture.clone().unwrap_or_default(),
            variant: self.variant.clone(),
        }
    }

    /// Returns the digests of the layers without compression, the lowest first.
    pub(crate) fn layers(&self) -> &[Digest] {
        self.rootfs.diff_ids.as_deref().unwrap_or_default()
    }

    pub(crate) fn into_config(self) -> Config {
        let settings = self.config.unwrap_or_default();
        let text = |text: Option<String>| text.filter(|text| !text.is_empty());
        let words = |words| match words {
            Some(Words::One(word)) => vec![word],
            Some(Words::Many(words)) => words,
            None => Vec::new(),
        };
        let mut shell = words(settings.shell);
        if shell.is_empty() {
            shell = vec!["/bin/sh".into(), "-c".into()];
        }
        Config {
            entrypoint: words(settings.entrypoint),
            command: words(settings.cmd),
            variables: variables(&settings.env.unwrap_or_default()),
            user: text(settings.user),
            working_dir: text(settings.working_dir),
            volumes: settings.volumes.unwrap_or_default().into_keys().collect(),
            ports: tcp_ports(settings.exposed_ports.unwrap_or_default().keys()),
            stop_signal: text(settings.stop_signal),
            health_check: settings.healthcheck.and_then(|health| health.resolve(&shell)),
            shell,
        }
    }
}

/// The last value of a name wins.
fn variables(lines: &[String]) -> Vec<(String, String)> {
    let pairs = || lines.iter().filter_map(|line| line.split_once('='));
    let mut values: BTreeMap<_, _> = pairs().collect();
    pairs().filter_map(|(name, _)| Some((name.into(), values.remove(name)?.into()))).collect()
}

/// Reads keys such as `80`, `80/tcp` and `8000-8003/tcp`.
fn tcp_ports<'a>(keys: impl Iterator<Item = &'a String>) -> Vec<u16> {
    let range = |key: &String| {
        let (ports, protocol) = key.split_once('/').unwrap_or((key, "tcp"));
        let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
        protocol.eq_ignore_ascii_case("tcp").then_some((first.parse().ok()?, last.parse().ok()?))
    };
    let mut ports: Vec<u16> = Vec::new();
    for (first, last) in keys.filter_map(range).collect::<BTreeSet<(u16, u16)>>() {
        match ports.last() {
            Some(&highest) if highest >= last => {}
            Some(&highest) => ports.extend(first.max(highest + 1)..=last),
            None => ports.extend(first..=last),
        }
    }
    ports
}

impl Health {
    fn resolve(self, shell: &[String]) -> Option<HealthCheck> {
        let test = match self.test?.split_first()? {
            (_, []) => return None,
            (form, words) if form == "CMD" => words.to_vec(),
            (form, words) if form == "CMD-SHELL" => [shell, words].concat(),
            // Docker runs no check for `NONE`, and none for a form that it does not know.
            _ => return None,
        };
        let time = |time_ns: Option<u64>| time_ns.filter(|&ns| ns > 0).map(Duration::from_nanos);
        Some(HealthCheck {
            test,
            interval: time(self.interval),
            timeout: time(self.timeout),
            start_period: time(self.start_period),
            start_interval: time(self.start_interval),
            retries: self.retries.filter(|&retries| retries > 0),
        })
    }
}
