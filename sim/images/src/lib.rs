//! Finds container images and unpacks them into a cache, without root.
//!
//! [`Cache::find`] takes an image from the cache, the local Docker or Podman, the output of
//! `docker save` or an OCI layout. The result is one folder with the files of the image, and an
//! [`Index`] with their owners and modes. Only images for Linux on x86-64 are accepted.
//!
//! No name in an archive reaches the file system as it is. The files of a layer are stored under
//! numbers. The layers are then merged in memory, and only the resulting tree is created on disk.
//!
//! | subject | limit |
//! |---|---|
//! | an archive or layer without compression, and the files of all layers of an image | 32 GiB |
//! | entries in all layers of an image | 2,000,000, with 256 MiB of names |
//! | layers of an image | 256 |
//! | a path in an image | 3072 bytes and 256 parts |
//! | files in an archive of images | 100,000 |
//! | a JSON file | 8 MiB |
//! | JSON files that are read from one archive | 4096 |
//!
//! Extended attributes, such as file capabilities, are dropped. On systems other than Unix, this
//! crate is empty.
#![cfg(unix)]
#![warn(missing_docs)]

mod archive;
mod cache;
mod config;
mod digest;
mod engine;
mod error;
mod index;
mod layer;
mod limits;
mod manifest;
mod progress;
mod reference;
mod root;
mod store;
mod stream;
mod tree;

pub use cache::{Cache, Cleared, Image, Listed};
pub use config::{Config, HealthCheck};
pub use error::Error;
pub use index::{Attributes, Index};
pub use progress::Progress;
