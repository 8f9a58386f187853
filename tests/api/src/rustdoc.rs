//! Runs cargo and rustdoc to get the JSON of each published crate.
//!
//! A stable rustdoc writes JSON only with `RUSTC_BOOTSTRAP=1`. Build scripts watch this variable,
//! so cargo would compile all dependencies again if it saw it. Instead, cargo runs this program in
//! place of rustdoc, and this program sets the variable.

use crate::crates::{Crates, Published};
use anyhow::{Context as _, Result, ensure};
use rustdoc_types::FORMAT_VERSION;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::{env, fs};

/// The packages to describe, separated by commas. Only set while cargo runs this program.
const PACKAGES: &str = "SPLITBRAIN_API_PACKAGES";
/// The real rustdoc.
const RUSTDOC: &str = "SPLITBRAIN_API_RUSTDOC";

/// Does the work of rustdoc if cargo has started this program for that.
pub(crate) fn stand_in() -> Option<Result<ExitCode>> {
    let (packages, rustdoc) = (env::var(PACKAGES).ok()?, env::var_os(RUSTDOC)?);
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    if !packages.split(',').any(|published| published == package) {
        return Some(Ok(ExitCode::SUCCESS));
    }
    let status = Command::new(rustdoc)
        .args(env::args_os().skip(1))
        .args(["-Zunstable-options", "--output-format=json", "--document-hidden-items"])
        // Without private items, the JSON lacks the `cfg` of private modules, and the methods of
        // types that a program can get but not name.
        .arg("--document-private-items")
        .env("RUSTC_BOOTSTRAP", "1")
        .status();
    Some(status.context("cannot run rustdoc").map(|status| u8::from(!status.success()).into()))
}

/// The output of `cargo metadata`.
#[derive(Deserialize)]
pub(crate) struct Workspace {
    #[serde(rename = "workspace_root")]
    pub(crate) root: PathBuf,
    target_directory: PathBuf,
    build_directory: PathBuf,
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    /// The allowed registries. `publish = false` gives an empty list.
    publish: Option<Vec<String>>,
    features: BTreeMap<String, Vec<String>>,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    name: String,
    kind: Vec<String>,
}

impl Package {
    fn published_library(&self) -> Option<&str> {
        let library = self.targets.iter().find(|target| target.kind.iter().any(|k| k == "lib"))?;
        self.publish.as_ref().is_none_or(|list| !list.is_empty()).then_some(&library.name)
    }
}

impl Workspace {
    /// Returns the workspace of the current folder.
    pub(crate) fn current() -> Result<Workspace> {
        let mut command = cargo();
        command.args(["metadata", "--no-deps", "--format-version=1"]).stderr(Stdio::inherit());
        let output = command.output().context("cannot run cargo")?;
        ensure!(output.status.success(), "`cargo metadata` has failed");
        serde_json::from_slice(&output.stdout).context("the output of `cargo metadata`")
    }

    /// Describes the published libraries with all their features.
    pub(crate) fn document(&self) -> Result<Crates> {
        let libraries: Vec<(&Package, &str)> =
            self.packages.iter().filter_map(|p| Some((p, p.published_library()?))).collect();
        let names: Vec<&str> = libraries.iter().map(|(package, _)| &*package.name).collect();
        // An own target folder keeps the HTML pages, and the usual build folder has the checked
        // dependencies. Old JSON must not stand in for a crate that cargo leaves out.
        let target = self.target_directory.join("api");
        let folder = target.join("doc");
        if folder.exists() {
            fs::remove_dir_all(&folder).with_context(|| folder.display().to_string())?;
        }
        let status = cargo()
            // With the packages and features of .ci/run, dependencies have the same features.
            .args(["doc", "--workspace", "--all-features", "--lib", "--no-deps"])
            .args(["--config", "build.rustdocflags=['--cap-lints=allow']"])
            .env_remove("RUSTDOCFLAGS")
            .env("CARGO_TARGET_DIR", &target)
            .env("CARGO_BUILD_BUILD_DIR", &self.build_directory)
            .env(PACKAGES, names.join(","))
            .env(RUSTDOC, env::var_os("RUSTDOC").unwrap_or("rustdoc".into()))
            .env("RUSTDOC", env::current_exe()?)
            .status()?;
        ensure!(status.success(), "`cargo doc` has failed");
        let crates = libraries.into_iter().map(|(package, name)| {
            let file = folder.join(name).with_extension("json");
            let json = read(&file).with_context(|| file.display().to_string())?;
            Ok(Published { name: name.to_owned(), features: package.features.clone(), json })
        });
        Ok(Crates::new(crates.collect::<Result<_>>()?))
    }
}

fn cargo() -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    // `cargo run` sets these for this program. The build script of `ring` would run again.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            command.env_remove(name);
        }
    }
    command
}

fn read(file: &Path) -> Result<rustdoc_types::Crate> {
    #[derive(Deserialize)]
    struct Head {
        format_version: u32,
    }
    let text = fs::read_to_string(file)?;
    let parsed = serde_json::from_str::<rustdoc_types::Crate>(&text);
    let version = match &parsed {
        Ok(json) => json.format_version,
        Err(_) => serde_json::from_str::<Head>(&text)?.format_version,
    };
    ensure!(
        version == FORMAT_VERSION,
        "this rustdoc writes JSON of format {version}: expected format {FORMAT_VERSION}. Use Rust \
         {}, or set `rustdoc-types` to 0.{version} in tests/api/Cargo.toml",
        env!("CARGO_PKG_RUST_VERSION")
    );
    Ok(parsed?)
}
