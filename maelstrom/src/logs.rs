//! The logs of the nodes: what they write to their standard error.

use crate::message::shortened;
use anyhow::Context as _;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

/// The last lines of a log come from this many bytes at its end.
pub(crate) const TAIL_BYTES: u64 = 2000;

/// The log file of each node.
#[derive(Clone, Debug)]
pub(crate) struct Logs(Vec<PathBuf>);

impl Logs {
    /// Returns the logs in the folder of a test.
    pub(crate) fn of(folder: &Path, names: &[String]) -> Logs {
        Logs(names.iter().map(|name| folder.join(format!("node-logs/{name}.log"))).collect())
    }

    /// Creates empty logs in the folder of a test. They replace those of an earlier attempt.
    pub(crate) fn create(folder: &Path, names: &[String]) -> anyhow::Result<Logs> {
        let (logs, folder) = (Logs::of(folder, names), folder.join("node-logs"));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder)
            .and_then(|()| logs.0.iter().try_for_each(|log| fs::write(log, [])))
            .with_context(|| format!("{}: cannot be written", folder.display()))?;
        Ok(logs)
    }

    /// Opens a log for more lines.
    pub(crate) fn open(&self, node: usize) -> anyhow::Result<File> {
        let log = &self.0[node];
        let file = File::options().create(true).append(true).open(log);
        file.with_context(|| format!("{}: cannot be written", log.display()))
    }

    /// Returns the [`last_lines`] of a log.
    pub(crate) fn last_lines(&self, node: usize) -> String {
        let mut text = Vec::new();
        let mut read_tail = || -> io::Result<usize> {
            let mut file = File::open(&self.0[node])?;
            file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
            file.take(TAIL_BYTES).read_to_end(&mut text)
        };
        let _ = read_tail();
        last_lines(&text)
    }

    /// Prints all logs to standard error.
    pub(crate) fn print(&self, names: &[String]) {
        for (name, log) in names.iter().zip(&self.0) {
            for line in lines(&fs::read(log).unwrap_or_default()) {
                eprintln!("{name}: {line}");
            }
        }
    }
}

/// Returns the last lines of a text. Each is indented, and starts with a line break.
pub(crate) fn last_lines(text: &[u8]) -> String {
    let lines: Vec<String> = lines(text).map(|line| format!("\n    {line}")).collect();
    lines[lines.len().saturating_sub(5)..].concat()
}

fn lines(text: &[u8]) -> impl Iterator<Item = String> {
    text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(shortened)
}
