//! Reports for a user who waits.

use std::fmt;

/// The current step of the work on an image. An image that is in the cache reports nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// Another process changes the cache.
    Waiting,
    /// An engine sends the image, or a compressed archive is read.
    Reading {
        /// The amount so far. The total is unknown.
        done_bytes: u64,
    },
    /// The layers that are not in the cache are unpacked.
    Unpacking {
        /// The current layer, counted from 1.
        layer: usize,
        /// The number of layers in the image.
        layers: usize,
        /// The amount so far, over all layers.
        done_bytes: u64,
        /// The size of all layers in the archive.
        total_bytes: u64,
    },
    /// The layers are merged into one folder.
    Merging,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting => f.write_str("waiting for another process that changes the cache"),
            Self::Reading { done_bytes } => write!(f, "reading, {} MiB", done_bytes >> 20),
            Self::Unpacking { layer, layers, done_bytes, total_bytes } => write!(
                f,
                "unpacking layer {layer} of {layers}, {} of {} MiB",
                done_bytes >> 20,
                total_bytes >> 20
            ),
            Self::Merging => f.write_str("merging the layers"),
        }
    }
}

pub(crate) type Report<'a> = &'a mut dyn FnMut(&Progress);
