//! Finds the names that a user may have meant.

use std::collections::BTreeSet;

/// Longer names are not compared, because the time grows with their length.
const TYPED_BYTES_MAX: usize = 200;

/// A hint with more names than this does not help.
const HINTS_MAX: usize = 3;

/// Returns the names that contain `typed`, such as `raft/mixed` and `zab/mixed` for `mixed`. If
/// there are none, returns the names that need the fewest corrections, at most one for each three
/// letters. The part after a `/` also counts as a name. The case of letters does not matter.
pub fn similar_names<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    if !(2..=TYPED_BYTES_MAX).contains(&typed.len()) {
        return Vec::new();
    }
    let typed = typed.to_lowercase();
    let corrections = |name: &str| {
        let name = name.to_lowercase();
        if name.contains(&typed) {
            return 0;
        }
        let last_part = name.rsplit('/').next().unwrap_or(&name);
        strsim::osa_distance(&typed, &name).min(strsim::osa_distance(&typed, last_part))
    };
    let mut rated: Vec<_> = names.into_iter().map(|name| (corrections(name), name)).collect();
    // `registr` lacks one letter of `registry`, and one of `register`. Both are as likely.
    let distance = |name: &str| strsim::osa_distance(&typed, &name.to_lowercase());
    if rated.iter().any(|(corrections, name)| *corrections == 0 && distance(name) == 1) {
        rated.iter_mut().filter(|(_, name)| distance(name) == 1).for_each(|it| it.0 = 0);
    }
    let fewest = rated.iter().map(|(corrections, _)| *corrections).min();
    let fewest = fewest.filter(|fewest| *fewest <= typed.chars().count() / 3);
    let best = rated.into_iter().filter(|(corrections, _)| Some(*corrections) == fewest);
    // A name may be given twice, for example as a role and as a kind of victim.
    let mut seen = BTreeSet::new();
    best.map(|(_, name)| name).filter(|name| seen.insert(*name)).collect()
}

/// Returns the end of an error about an unknown name: ``; did you mean `raft-kv`?``. The text is
/// empty if no name is [similar](similar_names), or if many are.
pub fn did_you_mean<'a>(typed: &str, names: impl IntoIterator<Item = &'a str>) -> String {
    let similar = similar_names(typed, names);
    if !(1..=HINTS_MAX).contains(&similar.len()) {
        return String::new();
    }
    format!("; did you mean `{}`?", similar.join("` or `"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 5] = ["raft/clog", "raft/healthy", "raft/mixed", "raft/zoo", "zab/mixed"];

    #[test]
    fn parts_of_names_and_typing_errors_are_found() {
        for (typed, expected) in [
            ("mixed", &["raft/mixed", "zab/mixed"][..]),
            ("mxied", &["raft/mixed", "zab/mixed"]),
            ("RAFT/", &NAMES[..4]),
            ("raft/mixd", &["raft/mixed"]),
            ("jjj", &[]),
            ("", &[]),
        ] {
            assert_eq!(similar_names(typed, NAMES), expected, "{typed}");
        }
        assert_eq!(did_you_mean("mixed", NAMES), "; did you mean `raft/mixed` or `zab/mixed`?");
        assert_eq!(did_you_mean("raft", NAMES), "");
        let models = ["register", "cas-register", "registry"];
        assert_eq!(similar_names("registr", models), ["register", "registry"]);
    }
}
