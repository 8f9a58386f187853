//! Finds the commit of the source, if Cargo has fetched it from a repository or a registry.
//!
//! A working copy gets no commit here, because each new commit would rebuild all crates. The
//! command finds its own.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let folder = PathBuf::from(env::var_os("CARGO_MANIFEST_DIR").unwrap_or_default());
    let of_package = || {
        let text = fs::read_to_string(folder.join(".cargo_vcs_info.json")).ok()?;
        Some(text.split_once("\"sha1\"")?.1.split('"').nth(1)?.to_owned())
    };
    // Cargo marks its own checkouts with this file.
    let of_checkout = || {
        folder.join("../.cargo-ok").exists().then_some(())?;
        let git = Command::new("git").args(["rev-parse", "HEAD"]).current_dir(&folder).output();
        String::from_utf8(git.ok()?.stdout).ok()
    };
    if let Some(commit) = of_package().or_else(of_checkout).as_ref().and_then(|it| it.get(..8)) {
        println!("cargo::rustc-env=SPLITBRAIN_COMMIT={commit}");
    }
}
