//! Finds the file that the kernel must execute for a path, which may be that of a `#!` script.
//!
//! The kernel would not find an interpreter in a folder of the host. It would also give the real path
//! of a script to its interpreter, and that path differs between runs.

use super::files::Files;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// Linux reads this much of the first line, and follows this many scripts. See execve(2).
const LINE_BYTES_MAX: u64 = 255;
const SCRIPTS_MAX: usize = 5;

/// Returns the words that replace the name of a script: its interpreter, an option, and its path.
/// `None` if the kernel can run the file by itself. `folder` is the real working folder.
pub(crate) fn interpreter_words(
    files: &Files,
    folder: &Path,
    seen: &Path,
) -> io::Result<Option<Vec<OsString>>> {
    let (mut words, mut is_on_host) = (vec![seen.as_os_str().to_owned()], false);
    for _ in 0..=SCRIPTS_MAX {
        let real = files.real_path(Path::new(&words[0]));
        is_on_host |= real != words[0];
        let Some(first) = first_words(&folder.join(real)) else {
            return Ok((is_on_host && words.len() > 1).then_some(words));
        };
        words.splice(..0, first);
    }
    Err(io::Error::from_raw_os_error(libc::ELOOP))
}

/// Returns the first executable file with this name in the folders of `PATH`, as programs see it.
pub(crate) fn find_in_path(
    files: &Files,
    folder: &Path,
    path: &OsStr,
    name: &Path,
) -> Option<PathBuf> {
    let mut candidates = std::env::split_paths(path).map(|entry| entry.join(name));
    candidates.find(|seen| is_executable(&folder.join(files.real_path(seen))))
}

/// Whether a file may be executed, but is neither a binary nor a script.
pub(crate) fn has_unknown_format(real: &Path) -> bool {
    start(real).is_some_and(|start| !start.starts_with(b"\x7fELF") && first_words(real).is_none())
}

fn is_executable(real: &Path) -> bool {
    real.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
}

fn start(real: &Path) -> Option<Vec<u8>> {
    let (file, mut start) = (is_executable(real).then(|| File::open(real))?.ok()?, Vec::new());
    file.take(LINE_BYTES_MAX).read_to_end(&mut start).ok().map(|_| start)
}

/// Returns the interpreter of a script, and the rest of its first line as one word.
fn first_words(real: &Path) -> Option<Vec<OsString>> {
    let start = start(real)?;
    let line = start.strip_prefix(b"#!")?.split(|byte| matches!(byte, b'\n' | 0)).next()?;
    let words = trim(line).splitn(2, is_blank).map(trim).filter(|word| !word.is_empty());
    let words: Vec<OsString> = words.map(|word| OsStr::from_bytes(word).to_owned()).collect();
    (!words.is_empty()).then_some(words)
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the functions of slices pass references")]
fn is_blank(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

/// Keeps a carriage return, as Linux does.
fn trim(bytes: &[u8]) -> &[u8] {
    let end = bytes.iter().rposition(|byte| !is_blank(byte)).map_or(0, |last| last + 1);
    &bytes[bytes[..end].iter().take_while(|byte| is_blank(byte)).count()..end]
}
