//! Dependencies on packages, and between the modules of the harness.
//!
//! The project is required to use seven packages. Each must do its work in the code, and not only
//! stand in a manifest.

use std::fs;
use std::path::{Path, PathBuf};

/// A package, the folder of a crate that needs it, and the table of its manifest that lists it.
const REQUIRED: [(&str, &str, &str); 7] = [
    ("criterion", "benches", "dev-dependencies"),
    ("insta", "tests", "dev-dependencies"),
    ("madsim", "sim/madsim", "dependencies"),
    ("petgraph", "check", "dependencies"),
    ("proptest", "sim", "dependencies"),
    ("rand_chacha", "sim/core", "dependencies"),
    ("serde", "sim/core", "dependencies"),
];

/// Returns the Rust files of a crate, without those of other crates below it.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.join("Cargo.toml").exists() {
            files.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// Returns whether code outside of comments names an item of the package. An import counts, because
/// the lints refuse unused imports and dead code.
fn uses(source: &str, package: &str) -> bool {
    let code = source.lines().filter_map(|line| line.split("//").next());
    let mut paths =
        code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c)));
    paths.any(|path| path.split_once("::").is_some_and(|(first, _)| first == package))
}

#[test]
fn each_required_package_is_used() {
    for (package, name, table) in REQUIRED {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name);
        let manifest = fs::read_to_string(folder.join("Cargo.toml")).unwrap();
        let manifest: toml::Table = manifest.parse().unwrap();
        let listed = manifest.get(table).and_then(|table| table.get(package));
        assert!(listed.is_some(), "{name}/Cargo.toml: expected {package} in [{table}]");
        // A dependency that only tests use would not do its work.
        let code = if table == "dependencies" { folder.join("src") } else { folder };
        let is_used = sources(&code).iter().any(|file| {
            let source = fs::read_to_string(file).unwrap();
            uses(source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default(), package)
        });
        assert!(is_used, "{name}: no code uses the required package {package}");
    }
}

/// Modules of `sim/src`. Each may only use those before it, so they cannot form a circle.
const LAYERS: [&str; 8] =
    ["nemesis", "run", "replay", "case", "shrink", "compare", "campaign", "testing"];

#[test]
fn no_module_of_the_harness_uses_a_later_layer() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sim/src");
    for file in sources(&root) {
        let path = file.strip_prefix(&root).unwrap().with_extension("");
        let Some(layer) = LAYERS.iter().position(|layer| path.starts_with(layer)) else { continue };
        if path.iter().any(|part| part == "tests") {
            continue;
        }
        let source = fs::read_to_string(&file).unwrap();
        let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        for line in code.lines().filter_map(|line| line.split("//").next()) {
            let is_used = |module: &&&str| line.contains(&format!("crate::{module}::"));
            let later = LAYERS[layer + 1..].iter().find(is_used);
            assert!(later.is_none(), "{}: `{line}` uses a later layer", file.display());
        }
    }
}

/// The harness knows engines only by their traits. `programs` is also a table of scenario files, and
/// `compat.rs` keeps a released constant.
#[test]
fn the_harness_names_no_engine_but_its_kernel() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sim/src");
    for file in sources(&root).iter().filter(|file| !file.ends_with("compat.rs")) {
        let reads_files = file.starts_with(root.join("scenario"));
        let source = fs::read_to_string(file).unwrap();
        for line in source.lines().filter_map(|line| line.split("//").next()) {
            let lower = line.to_lowercase();
            let names_one = ["madsim", "maelstrom", "tokio"].iter().any(|it| lower.contains(it))
                || (!reads_files && line.contains("\"programs\""));
            assert!(!names_one, "{}: `{line}` names an engine", file.display());
        }
    }
}

#[test]
fn comments_and_similar_names_are_not_a_use() {
    assert!(uses("use petgraph::algo::astar;", "petgraph"));
    assert!(uses("    let now = madsim::time::now(); // virtual", "madsim"));
    assert!(!uses("// use petgraph::algo::astar;", "petgraph"));
    assert!(!uses("use splitbrain_madsim::run;\nuse crate::madsim::run;", "madsim"));
}
