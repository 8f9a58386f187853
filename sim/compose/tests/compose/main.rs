//! Tests of the public interface. One program for all tests builds faster than one for each file.

mod damage;
mod like_compose;
mod reading;
mod reference;
mod translation;

use std::path::PathBuf;

use splitbrain_compose::{Error, Options, Project};
use tempfile::TempDir;

/// A folder called `shop` with the files of a project.
struct Folder {
    path: PathBuf,
    _parent: TempDir,
}

impl Folder {
    /// In `text`, a line `== NAME` starts a further file. The first file is `compose.yaml`.
    fn new(text: &str) -> Self {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().canonicalize().unwrap().join("shop");
        for part in format!("compose.yaml\n{text}").split("\n== ") {
            let (name, content) = part.split_once('\n').unwrap_or((part, ""));
            std::fs::create_dir_all(path.join(name).parent().unwrap()).unwrap();
            std::fs::write(path.join(name), format!("{content}\n")).unwrap();
        }
        Self { path, _parent: parent }
    }

    fn options(&self) -> Options {
        let mut options = reference::options(&self.path, &[]);
        let variables = [("SET", "value"), ("EMPTY", "")];
        options.variables.extend(variables.map(|(name, value)| (name.into(), value.into())));
        options
    }

    fn load(&self) -> Result<Project, Error> {
        Project::load(&self.options())
    }
}

/// A file whose service `app` has an image in line 3, and `keys` from line 4 on. Lines that start
/// with `^` are at the top of the file.
fn app(keys: &str) -> String {
    let (keys, files) = keys.split_at(keys.find("\n== ").unwrap_or(keys.len()));
    let line = |line: &str| line.strip_prefix('^').map_or(format!("    {line}"), str::to_owned);
    let lines: Vec<String> = keys.lines().map(line).collect();
    format!("services:\n  app:\n    image: app\n{}{files}", lines.join("\n"))
}
