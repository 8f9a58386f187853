//! Asks Docker or Podman, through their commands.

use std::fmt;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use crate::config::Platform;
use crate::digest::Digest;
use crate::error::{InCache, Problem};
use crate::progress::Report;
use crate::store::Store;

const PATIENCE_S: u64 = 60;

/// The reason why an engine does not provide an image.
#[derive(Debug)]
pub(crate) enum Refusal {
    NotInstalled,
    NotExecutable,
    NotRunning,
    PermissionDenied,
    NoSuchImage,
    NoAnswer,
    Other(String),
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotInstalled => f.write_str("is not installed"),
            Self::NotExecutable => f.write_str("is not installed for this user"),
            Self::NotRunning => f.write_str("cannot reach its daemon, which may not be running"),
            Self::PermissionDenied => f.write_str("has no permission to use its daemon"),
            Self::NoSuchImage => f.write_str("has no such image"),
            Self::NoAnswer => write!(f, "has not answered within {PATIENCE_S} s"),
            Self::Other(message) => write!(f, "failed: {message}"),
        }
    }
}

impl Refusal {
    /// Both commands exit with one status for all errors, so only their text tells them apart.
    fn of(stderr: &str) -> Self {
        let text = stderr.to_lowercase();
        let says = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));
        if says(&["no such image", "no such object", "image not known"]) {
            Self::NoSuchImage
        } else if says(&["permission denied"]) {
            Self::PermissionDenied
        } else if says(&["cannot connect", "failed to connect", "error during connect"]) {
            Self::NotRunning
        } else {
            Self::Other(last_line(stderr))
        }
    }
}

fn last_line(text: &str) -> String {
    text.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no message").trim().to_owned()
}

pub(crate) struct Inspected {
    /// With the image store of containerd, this is the digest of a manifest or index. Otherwise it
    /// is that of the configuration.
    pub(crate) id: Digest,
    pub(crate) platform: Platform,
}

fn command(engine: &Path) -> Command {
    let mut command = Command::new(engine);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn end(child: &mut Child) {
    // Both calls fail only if the child has already ended.
    let _ = child.kill();
    let _ = child.wait();
}

/// Waits for a command with little output. Returns nothing if it takes too long.
#[expect(clippy::disallowed_methods, reason = "this waits for a real process, before any run")]
fn patiently(mut child: Child) -> io::Result<Option<Output>> {
    for _ in 0..PATIENCE_S * 200 {
        if child.try_wait()?.is_some() {
            return child.wait_with_output().map(Some);
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    end(&mut child);
    Ok(None)
}

pub(crate) fn inspect(engine: &Path, reference: &str) -> Result<Inspected, Refusal> {
    let format = "{{.Id}} {{.Os}} {{.Architecture}}";
    let child = command(engine).args(["image", "inspect", "--format", format, reference]).spawn();
    let output = match child.and_then(patiently) {
        Ok(Some(output)) => output,
        Ok(None) => return Err(Refusal::NoAnswer),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(Refusal::NotInstalled),
        // A folder in `PATH` that the user may not search also gives this error.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            return Err(Refusal::NotExecutable);
        }
        Err(error) => return Err(Refusal::Other(error.to_string())),
    };
    if !output.status.success() {
        return Err(Refusal::of(&String::from_utf8_lossy(&output.stderr)));
    }
    let line = last_line(&String::from_utf8_lossy(&output.stdout));
    let mut words = line.split(' ').map(str::to_owned);
    let mut word = || words.next().unwrap_or_default();
    let id = Digest::parse(&word())
        .ok_or_else(|| Refusal::Other(format!("expected the ID of an image, but got `{line}`")))?;
    Ok(Inspected { id, platform: Platform { os: word(), architecture: word(), variant: None } })
}

/// Returns a temporary file with the archive of an image. It asks by ID, since a name can move.
pub(crate) fn save(
    engine: &Path,
    id: Digest,
    store: &Store,
    report: Report<'_>,
) -> Result<File, Problem> {
    let failed = |message| Problem::SaveFailed { engine: engine.display().to_string(), message };
    // Nobody would read a second pipe while the first one is copied.
    let mut log = store.temporary_file()?;
    let mut child = command(engine)
        .args(["save", &id.to_string()])
        .stderr(log.try_clone().in_cache(store.folder())?)
        .spawn()
        .map_err(|error| failed(error.to_string()))?;
    let output = child.stdout.take().expect("the output is a pipe");
    let archive = store.spool(output, report).inspect_err(|_| end(&mut child))?;
    if child.wait().map_err(|error| failed(error.to_string()))?.success() {
        return Ok(archive);
    }
    let mut message = Vec::new();
    log.rewind()
        .and_then(|()| log.take(1 << 16).read_to_end(&mut message))
        .in_cache(store.folder())?;
    Err(failed(last_line(&String::from_utf8_lossy(&message))))
}
