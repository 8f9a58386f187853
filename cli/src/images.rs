//! `splitbrain images`: shows and changes the cache of container images. Also provides the images
//! that a Compose file needs.

use super::{Status, count, print};
use crate::progress::LINES;
use anyhow::{Context as _, anyhow, bail, ensure};
use indicatif::ProgressBar;
use splitbrain_images::{Cache, Listed, Progress};
use splitbrain_programs::compose::{Composed, MissingImage};
use std::io::{IsTerminal as _, stderr};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// List the images in the cache. This is the default
    List,
    /// Add the images of an archive or a folder, so that no Docker is needed
    Load {
        /// The output of `docker save`, or an OCI layout
        #[arg(value_name = "FILE")]
        path: PathBuf,
    },
    /// Remove images from the cache
    Remove {
        /// Names or digests
        #[arg(required = true, value_name = "IMAGE")]
        images: Vec<String>,
    },
    /// Remove all images that no running command uses
    Clear,
}

pub(super) fn command(arguments: &Arguments) -> anyhow::Result<Status> {
    let cache = Cache::open()?;
    let mut lines = Vec::new();
    match arguments.action.as_ref().unwrap_or(&Action::List) {
        Action::List => {
            let all = cache.list()?;
            let (images, size) = (count(all.len() as u64, "image"), mib(cache.total_bytes()?));
            lines.extend(all.iter().map(describe));
            lines.push(format!("{images}, {size} in {}", cache.folder().display()));
        }
        Action::Load { path } => {
            let name = path.to_string_lossy();
            let loaded = cache.load(path, &mut |progress| show_progress(&name, Some(progress)));
            show_progress(&name, None);
            let ids: Vec<String> = loaded?.into_iter().map(|image| image.id).collect();
            lines.extend(cache.list()?.iter().filter(|it| ids.contains(&it.id)).map(describe));
        }
        Action::Remove { images } => {
            for image in images {
                let removed = describe(&cache.remove(image)?);
                print(|out| writeln!(out, "removed {removed}"))?;
            }
        }
        Action::Clear => {
            let cleared = cache.clear()?;
            lines.push(format!("removed {}", count(cleared.removed.len() as u64, "image")));
            lines.extend(cleared.in_use.iter().map(|it| format!("in use: {}", describe(it))));
        }
    }
    print(|out| lines.iter().try_for_each(|line| writeln!(out, "{line}")))?;
    Ok(Status::Valid)
}

fn mib(bytes: u64) -> String {
    format!("{} MiB", bytes.div_ceil(1 << 20))
}

/// Docker shows the same 12 digits of an ID.
fn describe(image: &Listed) -> String {
    let names = image.names.join(", ");
    format!("{:.19}  {:>9}  {}", image.id, mib(image.bytes), names.escape_debug())
}

/// A terminal gets a line that changes. A log gets one line for each image.
pub(super) fn show_progress(name: &str, progress: Option<&Progress>) {
    static LINE: Mutex<Option<ProgressBar>> = Mutex::new(None);
    let (mut line, name) =
        (LINE.lock().unwrap_or_else(PoisonError::into_inner), name.escape_debug());
    let Some(progress) = progress else {
        return line.take().map_or((), |it| it.finish_and_clear());
    };
    let line = line.get_or_insert_with(|| {
        if !stderr().is_terminal() {
            eprintln!("unpacking {name}");
        }
        LINES.add(ProgressBar::new_spinner())
    });
    line.set_message(format!("{name}: {progress}"));
}

fn for_shell(image: &MissingImage) -> String {
    let words = image.command.iter().map(String::as_str);
    shlex::try_join(words).unwrap_or_default().replace(char::is_control, "?")
}

/// Debian 12 has Compose only as the command `docker-compose`.
fn for_installed_compose(mut image: MissingImage) -> MissingImage {
    let works = |words: &[&str]| {
        Command::new(words[0]).args(&words[1..]).output().is_ok_and(|it| it.status.success())
    };
    if image.command.get(1).is_some_and(|word| word == "compose")
        && !works(&["docker", "compose", "version"])
        && works(&["docker-compose", "version"])
    {
        image.command.splice(..2, ["docker-compose".to_owned()]);
    }
    image
}

/// Fails unless this machine has all images of a Compose file. With `may_get`, it builds or pulls the
/// missing ones.
pub(super) fn provide(composed: &Composed, may_get: bool) -> anyhow::Result<()> {
    let find_missing = || {
        let missing = composed.missing_images().map_err(|message| anyhow!(message))?;
        anyhow::Ok(missing.into_iter().map(for_installed_compose).collect::<Vec<_>>())
    };
    let mut missing = find_missing()?;
    if may_get && !missing.is_empty() {
        for image in &missing {
            let shown = for_shell(image);
            eprintln!("{shown}");
            let [program, arguments @ ..] = &image.command[..] else { continue };
            // The standard output belongs to the results.
            let status = Command::new(program)
                .args(arguments)
                .stdin(Stdio::null())
                .stdout(stderr())
                .status();
            let status =
                status.with_context(|| format!("{}: cannot run `{shown}`", image.place))?;
            ensure!(status.success(), "{}: `{shown}` has ended with {status}", image.place);
        }
        missing = find_missing()?;
    }
    let Some(first) = missing.first() else { return Ok(()) };
    let commands: Vec<String> = missing.iter().map(for_shell).collect();
    let others = match missing.len() - 1 {
        0 => "is".to_owned(),
        more => format!("and {} are", count(more as u64, "other")),
    };
    bail!(
        "{}: the image `{}` {others} not on this machine: run this{}\n  {}{}",
        first.place,
        first.name.escape_debug(),
        if may_get { "" } else { ", or add --get-images" },
        commands.join("\n  "),
        first.obstacle.as_ref().map(|reason| format!("\n{reason}")).unwrap_or_default()
    )
}
