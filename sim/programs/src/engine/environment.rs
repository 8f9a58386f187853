//! Records what a run has taken from this machine, and restores it for a replay.

use super::images;
use crate::machine::printable;
use splitbrain::replay::Environment;
use splitbrain::system::Restored;
use std::collections::BTreeSet;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::Xxh3;

/// The variables that programs get from the user. All others would make a run depend on the shell.
const INHERITED: [&str; 3] = ["PATH", "HOME", "JAVA_HOME"];

/// A replay file names this many files. A folder of dependencies can have thousands.
const FILES_MAX: usize = 100;

/// A hash covers this much of a file, and its size.
const HASHED_BYTES_MAX: u64 = 256 << 20;

/// The environment of this process, without files.
pub fn current() -> Environment {
    let value = |name: &str| {
        Some((name.to_owned(), std::env::var_os(name)?.to_string_lossy().into_owned()))
    };
    let mut environment = Environment::default();
    environment.folder = std::env::current_dir().unwrap_or_default().to_string_lossy().into_owned();
    environment.variables = INHERITED.into_iter().filter_map(value).collect();
    environment
}

/// Returns `None` unless this is a regular file that can be read.
fn hash(path: &Path) -> Option<String> {
    let size_bytes = path.metadata().ok().filter(std::fs::Metadata::is_file)?.len();
    let mut file =
        io::BufReader::new(std::fs::File::open(path).ok()?.take(HASHED_BYTES_MAX.min(size_bytes)));
    let mut hash = Xxh3::with_seed(size_bytes);
    while let bytes @ [_, ..] = io::BufRead::fill_buf(&mut file).ok()? {
        hash.update(bytes);
        let length = bytes.len();
        io::BufRead::consume(&mut file, length);
    }
    Some(format!("{:016x}", hash.digest()))
}

/// Adds the hashes of the files that a run has used. Those near the top of the folder come first.
pub fn with_files(mut environment: Environment, used: &BTreeSet<PathBuf>) -> Environment {
    let folder = Path::new(&environment.folder);
    let mut paths: Vec<&Path> =
        used.iter().map(|path| path.strip_prefix(folder).unwrap_or(path)).collect();
    paths.sort_by_key(|path| if path.is_absolute() { 0 } else { path.components().count() });
    let hashed = |path: &Path| Some((path.to_str()?.to_owned(), hash(&folder.join(path))?));
    environment.files = paths.into_iter().filter_map(hashed).take(FILES_MAX).collect();
    environment
}

/// Whether the current folder has its own version of the recorded code, such as a second checkout
/// with a fix. The user then means that version.
fn has_other_version(recorded: &Environment, current: &Path) -> bool {
    let mut own = recorded.files.keys().filter(|name| Path::new(name).is_relative());
    let old = Path::new(&recorded.folder);
    own.any(|name| {
        hash(&current.join(name)).is_some_and(|here| Some(here) != hash(&old.join(name)))
    })
}

/// Compares a recorded environment with this machine.
pub fn restore(recorded: &Environment) -> Restored {
    let (mut environment, mut differences, mut restored) = (current(), Vec::new(), Vec::new());
    let (old, new) = (&recorded.folder, environment.folder.clone());
    if *old != new {
        if Path::new(old).is_absolute()
            && Path::new(old).is_dir()
            && !has_other_version(recorded, Path::new(&new))
        {
            environment.folder.clone_from(old);
            restored.push(format!("the folder {old}"));
        } else {
            differences.push(format!("the folder is {new}, and was {old}"));
        }
    }
    // A replay file can come from anyone, so it sets no other variables than these.
    for name in INHERITED {
        let (old, new) = (recorded.variables.get(name), environment.variables.remove(name));
        if old == new.as_ref() {
            environment.variables.extend(new.map(|value| (name.to_owned(), value)));
        } else if old.is_none_or(|value| can_restore(name, value, recorded)) {
            environment.variables.extend(old.map(|value| (name.to_owned(), value.clone())));
            restored.push(name.to_owned());
        } else {
            let shown = |value: Option<&String>| value.map_or("not set".to_owned(), String::clone);
            differences.push(format!("{name} is {}, and was {}", shown(new.as_ref()), shown(old)));
            environment.variables.extend(new.map(|value| (name.to_owned(), value)));
        }
    }
    for (name, old) in recorded.files.iter().take(FILES_MAX) {
        match hash(&Path::new(&environment.folder).join(name)) {
            Some(new) if new == *old => {}
            Some(_) => differences.push(format!("{name} has changed")),
            None => differences.push(format!("{name} is missing")),
        }
    }
    for (name, old) in &recorded.images {
        let find = |reference| images::find(reference, Path::new(&environment.folder));
        // The source of an image can fill the cache with the recorded one.
        let other = find(old).is_err().then(|| find(name).ok()).flatten();
        let used = other.map_or(old.clone(), |it| it.image.id.clone());
        if used != *old {
            differences.push(format!("the image {name} is {used}, and was {old}"));
        }
        environment.images.insert(name.clone(), used);
    }
    let escaped = |texts: Vec<String>| {
        texts.iter().map(|it| it.chars().flat_map(printable).collect()).collect()
    };
    Restored { environment, differences: escaped(differences), restored: escaped(restored) }
}

/// A path of another machine would hide the programs of this one.
fn can_restore(name: &str, value: &str, recorded: &Environment) -> bool {
    let mut programs = recorded.files.keys().map(Path::new).filter(|path| path.is_absolute());
    if name == "PATH" { programs.all(Path::exists) } else { Path::new(value).is_dir() }
}
