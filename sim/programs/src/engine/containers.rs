//! Gives the hosts with the key `container` their image, their variables and their secrets.

use super::images::{self, Unpacked};
use super::redaction::Redaction;
use super::users::User;
use crate::machine::{Base, Machine};
use splitbrain::replay::Environment;
use splitbrain::system::{Container, ContainerVolume, MountedFile, Signal};
use splitbrain::{NodeId, Span};
use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::Arc;

/// What Docker gives to an image without this variable.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Docker Swarm allows 500 KB for a secret, and 1,000 KB for a config.
const MOUNTED_BYTES_MAX: u64 = 16 << 20;

const SIGNALS: [(Signal, &str, i32); 8] = [
    (Signal::Term, "TERM", libc::SIGTERM),
    (Signal::Int, "INT", libc::SIGINT),
    (Signal::Quit, "QUIT", libc::SIGQUIT),
    (Signal::Hup, "HUP", libc::SIGHUP),
    (Signal::Usr1, "USR1", libc::SIGUSR1),
    (Signal::Usr2, "USR2", libc::SIGUSR2),
    (Signal::Winch, "WINCH", libc::SIGWINCH),
    (Signal::Kill, "KILL", libc::SIGKILL),
];

pub(super) fn signal_number(signal: Signal) -> i32 {
    SIGNALS.iter().find(|it| it.0 == signal).map_or(libc::SIGTERM, |it| it.2)
}

fn read_signal(text: &str) -> Result<Signal, String> {
    let name = text.to_ascii_uppercase();
    let name = name.strip_prefix("SIG").unwrap_or(&name);
    let found =
        SIGNALS.iter().find(|(_, known, number)| name == *known || name.parse() == Ok(*number));
    found.map(|it| it.0).ok_or_else(|| {
        let text = text.escape_debug();
        format!("its image has the stop signal `{text}`: expected another one in `stop_signal`")
    })
}

/// Adds the defaults of its image to a container, by the rules of Docker. Fails if a run could not
/// [prepare](Prepared::new) it.
pub(super) fn complete(given: &Container, environment: &Environment) -> Result<Container, String> {
    let unpacked = images::find_in(environment, &given.image)?;
    let (config, mut container) = (&unpacked.image.config, given.clone());
    // The command of an image only fits its own entrypoint.
    if container.entrypoint.iter().chain(&container.command).all(Vec::is_empty) {
        container.command = Some(config.command.clone());
    }
    container.entrypoint.get_or_insert_with(|| config.entrypoint.clone());
    container.user = container.user.or_else(|| config.user.clone());
    container.working_dir = container.working_dir.or_else(|| config.working_dir.clone());
    if let (None, Some(signal)) = (container.stop_signal, &config.stop_signal) {
        container.stop_signal = Some(read_signal(signal)?);
    }
    if let Some(check) = &config.health_check {
        let own = &mut container.healthcheck;
        own.test.get_or_insert_with(|| check.test.clone());
        own.timeout = own.timeout.or(check.timeout.map(Span));
    }
    for target in &config.volumes {
        let target = unpacked.resolve(Path::new(target));
        let is_given = |it: &ContainerVolume| unpacked.resolve(Path::new(&it.target)) == target;
        let is_system = ["/dev", "/proc", "/sys"].iter().any(|it| target.starts_with(it));
        if !container.volumes.iter().any(is_given) && !is_system && target != Path::new("/") {
            let mut volume = ContainerVolume::default();
            volume.target = target.to_string_lossy().into_owned();
            container.volumes.push(volume);
        }
    }
    Prepared::new(&container, None, environment, &mut Redaction::default())?;
    Ok(container)
}

/// What the programs of a container start with.
pub(super) struct Prepared {
    pub(super) unpacked: Arc<Unpacked>,
    pub(super) container: Container,
    pub(super) user: User,
    pub(super) variables: BTreeMap<String, String>,
    /// The content of each secret, and then that of each config.
    files: Vec<Vec<u8>>,
}

impl Prepared {
    /// `user` replaces that of the container. The values that must stay secret go to `redaction`.
    pub(super) fn new(
        container: &Container,
        user: Option<&String>,
        environment: &Environment,
        redaction: &mut Redaction,
    ) -> Result<Prepared, String> {
        let (unpacked, folder) =
            (images::find_in(environment, &container.image)?, Path::new(&environment.folder));
        let user = user.or(container.user.as_ref()).filter(|it| !it.is_empty());
        let [users, groups] = ["/etc/passwd", "/etc/group"].map(|it| unpacked.read_text(it));
        let user = User::find(user.map_or("0", String::as_str), &users, &groups);
        let user = user.map_err(|message| format!("{message} of its image"))?;
        let defaults = [("PATH", PATH), ("HOME", &user.home)];
        let mut variables = BTreeMap::from(defaults.map(|(a, b)| (a.to_owned(), b.to_owned())));
        variables.extend(unpacked.image.config.variables.iter().cloned());
        let of_process = |name: &str| std::env::var(name).ok();
        let path =
            container.project_env_file.as_ref().map(|it| folder.join(it)).filter(|it| it.is_file());
        let of_project =
            path.map(|path| splitbrain_compose::read_env_file(&path, false, &of_process));
        let of_project = of_project.transpose().map_err(|error| error.to_string())?;
        let of_project: BTreeMap<String, String> = of_project.into_iter().flatten().collect();
        let of_user = |name: &str| of_process(name).or_else(|| of_project.get(name).cloned());
        let mut of_files = BTreeMap::new();
        for file in &container.env_file {
            let path = folder.join(&file.path);
            if file.required != Some(false) || path.exists() {
                let find = |name: &str| of_user(name).or_else(|| of_files.get(name).cloned());
                let read = splitbrain_compose::read_env_file(&path, file.raw, &find);
                of_files.extend(read.map_err(|error| format!("env_file: {error}"))?);
            }
        }
        for (name, value) in &of_files {
            redaction.add_variable(name, value);
        }
        variables.extend(of_files.into_iter().chain(container.environment.clone()));
        let mut files = Vec::new();
        for (index, file) in container.secrets.iter().chain(&container.configs).enumerate() {
            let content = content(file, folder, &of_user);
            let content =
                content.map_err(|it| format!("`{}`: {it}", file.target.escape_debug()))?;
            if index < container.secrets.len() {
                redaction.add_secret(file.target.rsplit('/').next().unwrap_or_default(), &content);
            }
            files.push(content);
        }
        Ok(Prepared { unpacked, container: container.clone(), user, variables, files })
    }

    pub(super) fn base(&self) -> io::Result<Base> {
        Base::of_image(&self.unpacked.image.root, Arc::clone(&self.unpacked.index))
    }

    /// Call this when the host has its root and its volumes.
    pub(super) fn finish_host(&self, machine: &mut Machine, host: NodeId) -> io::Result<()> {
        let Container { secrets, configs, extra_hosts, read_only, .. } = &self.container;
        for (file, content) in secrets.iter().chain(configs).zip(&self.files) {
            let access = ((file.user, file.group), file.mode.unwrap_or(0o444));
            machine.mount_file(host, Path::new(&file.target), content, access).map_err(
                |error| {
                    io::Error::other(format!("the file {}: {error}", file.target.escape_debug()))
                },
            )?;
        }
        machine.set_extra_names(host, extra_hosts.clone());
        if *read_only {
            machine.protect_root(host);
        }
        Ok(())
    }
}

fn content(
    file: &MountedFile,
    folder: &Path,
    variable: &dyn Fn(&str) -> Option<String>,
) -> Result<Vec<u8>, String> {
    if let Some(name) = &file.variable {
        let value = variable(name).map(String::into_bytes);
        return value.ok_or_else(|| format!("expected the variable `{}`", name.escape_debug()));
    }
    let Some(name) = &file.file else { return Ok(file.text.clone().unwrap_or_default().into()) };
    let (path, mut bytes) = (folder.join(name), Vec::new());
    let wrong =
        |what: &dyn std::fmt::Display| format!("cannot read `{}`: {what}", name.escape_debug());
    if !path.metadata().map_err(|error| wrong(&error))?.is_file() {
        return Err(wrong(&"expected a regular file"));
    }
    let read = std::fs::File::open(path)
        .and_then(|it| it.take(MOUNTED_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.map_err(|error| wrong(&error))? as u64 > MOUNTED_BYTES_MAX {
        return Err(wrong(&"expected at most 16 MiB"));
    }
    Ok(bytes)
}
