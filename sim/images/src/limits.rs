//! The largest accepted input. The documentation of the crate repeats these numbers.

use crate::error::Problem;

#[derive(Debug)]
pub(crate) struct Limit {
    pub(crate) most: u64,
    /// What larger input is called in a message.
    pub(crate) excess: &'static str,
}

impl Limit {
    pub(crate) fn check(&'static self, amount: u64) -> Result<(), Problem> {
        if amount > self.most { Err(Problem::TooLarge(self)) } else { Ok(()) }
    }
}

pub(crate) const BYTES: Limit = Limit { most: 32 << 30, excess: "more than 32 GiB of data" };
pub(crate) const ENTRIES: Limit = Limit { most: 2_000_000, excess: "more than 2,000,000 entries" };
pub(crate) const NAME_BYTES: Limit =
    Limit { most: 256 << 20, excess: "more than 256 MiB of file names" };
pub(crate) const LAYERS: Limit = Limit { most: 256, excess: "more than 256 layers" };
/// Linux allows 4095 bytes. The rest is left for the folder of the cache.
pub(crate) const PATH_BYTES: Limit = Limit { most: 3072, excess: "a path of more than 3072 bytes" };
/// The removal of a tree needs one file descriptor for each level.
pub(crate) const DEPTH: Limit = Limit { most: 256, excess: "a path of more than 256 parts" };
pub(crate) const PART_BYTES: Limit =
    Limit { most: 255, excess: "a file name of more than 255 bytes" };
pub(crate) const HEADER_BYTES: Limit =
    Limit { most: 1 << 20, excess: "a tar header of more than 1 MiB" };
pub(crate) const MEMBERS: Limit =
    Limit { most: 100_000, excess: "more than 100,000 files beside those in its layers" };
pub(crate) const JSON_BYTES: Limit =
    Limit { most: 8 << 20, excess: "a JSON file of more than 8 MiB" };
pub(crate) const JSON_FILES: Limit =
    Limit { most: 4096, excess: "more than 4096 manifests and configurations" };
pub(crate) const NESTING: Limit = Limit { most: 8, excess: "more than 8 levels of indexes" };

/// The number of symbolic links that Linux follows in one path.
pub(crate) const FOLLOWED_LINKS: u32 = 40;
