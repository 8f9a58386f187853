//! Identifies this build of Splitbrain. Several releases have the same version number, so replay
//! files and the instructions for upgrades go by commit.

use std::sync::OnceLock;

static COMMIT: OnceLock<&'static str> = OnceLock::new();

/// The first eight digits of the commit. `None` if the source is a working copy, unless the program
/// has called [`set_commit`].
pub fn commit() -> Option<&'static str> {
    COMMIT.get().copied().or(option_env!("SPLITBRAIN_COMMIT"))
}

/// Sets the commit, for a program that is built in a working copy of Splitbrain. Only the first call
/// has an effect.
pub fn set_commit(commit: &'static str) {
    COMMIT.get_or_init(|| commit);
}
