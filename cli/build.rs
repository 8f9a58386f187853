//! Finds the commit of a working copy. `splitbrain::build` knows the commit of all other sources.

use std::path::Path;
use std::process::Command;

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok().filter(|_| output.status.success())?;
    Some(text.trim().to_owned())
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // In a package, or in a copy inside another repository, git would describe other files.
    if git(&["rev-parse", "--show-prefix"]).as_deref() != Some("cli/") {
        return;
    }
    if let Some(commit) = git(&["rev-parse", "HEAD"]).as_ref().and_then(|commit| commit.get(..8)) {
        println!("cargo::rustc-env=SPLITBRAIN_COMMIT={commit}");
    }
    // The log of `HEAD` grows with each commit, checkout and rebase.
    for file in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", file]);
        if let Some(path) = path.filter(|path| Path::new(path).exists()) {
            println!("cargo::rerun-if-changed={path}");
        }
    }
}
