//! Released names that this crate no longer uses.

/// The name of the engine for real programs. Its protocol has the same name.
#[deprecated(note = "use `splitbrain_programs::NAME`, or `Case::runs_programs`")]
pub const PROGRAMS: &str = "programs";
