//! What a run of real programs depends on, apart from its scenario and its seed.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A message names this many differences.
const DIFFERENCES_SHOWN: usize = 5;

/// What the programs of a run have taken from the machine that ran them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Environment {
    /// The folder in which the commands started.
    pub folder: String,
    /// The variables that the programs inherited.
    pub variables: BTreeMap<String, String>,
    /// The hash of each program, and of each file in the folder that a program has read. The path of
    /// a file in the folder is relative.
    pub files: BTreeMap<String, String>,
    /// The digest of each container image, by the name that the scenario has for it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
}

/// Why a replay can differ from the run that was recorded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Origin {
    /// The commit of Splitbrain that wrote the replay file, if the file names it.
    pub commit: Option<String>,
    /// Whether an earlier release wrote the file, and computed the digests of such runs in another
    /// way.
    pub has_other_digests: bool,
    /// How this machine differs from the recorded environment: `./store has changed`.
    pub differences: Vec<String>,
    /// The parts of the recorded environment that replace those of this machine: `PATH`.
    pub restored: Vec<String>,
}

impl Origin {
    /// Says why a replay differs from its recorded run: `the code has changed`.
    pub fn reason(&self, runs_programs: bool) -> String {
        let own = crate::build::commit();
        let other = self.commit.as_deref().filter(|commit| own.is_some_and(|own| own != *commit));
        match other.map(crate::scenario::one_line) {
            _ if !self.differences.is_empty() => {
                let (shown, rest) = self.differences.split_at(self.differences.len().min(DIFFERENCES_SHOWN));
                let more = if rest.is_empty() { String::new() } else { format!("; and {} more", rest.len()) };
                format!("the environment differs ({}{more})", shown.join("; "))
            }
            _ if self.has_other_digests => "an earlier release has recorded it, which ran such scenarios in another way".to_owned(),
            Some(commit) if runs_programs => format!("another build of Splitbrain has recorded it (commit {commit})"),
            None if runs_programs => {
                "a file that the replay does not name has changed, such as a library, or the programs are not deterministic".to_owned()
            }
            _ => "the code has changed".to_owned(),
        }
    }
}
