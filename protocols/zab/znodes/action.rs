//! All calls of clients and all events of watches, including those that [`Call`] and [`Watch`] have
//! no variants for.

use super::call::{Call, Watch};
use super::multi::MultiStep;
use super::persistent::{PersistentWatch, WatchEvent};
use serde::{Deserialize, Serialize};
use std::fmt;

/// What a client asks its server to do. [`Op::actions`](crate::zab::Op::actions) creates an
/// operation from these values.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Action {
    /// Performs all steps in one transaction, or none of them. Each step sees the effects of the
    /// earlier ones.
    ///
    /// After a success, the answer is [`Children`](super::Answer::Children) with the path of each
    /// step. For a sequential znode, this is its final path. Otherwise, the answer is the refusal
    /// of the first step that has failed.
    Multi(Vec<MultiStep>),
    /// Sets a persistent watch. `ZooKeeper`: `addWatch`.
    AddWatch(PersistentWatch),
    /// Removes a persistent watch, if the client has it. `ZooKeeper`: `removeWatches`.
    RemoveWatch(PersistentWatch),
    /// A call from the paper.
    #[serde(untagged)]
    Call(Call),
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Multi(steps) => f.debug_tuple("Multi").field(steps).finish(),
            Action::AddWatch(watch) => f.debug_tuple("AddWatch").field(watch).finish(),
            Action::RemoveWatch(watch) => f.debug_tuple("RemoveWatch").field(watch).finish(),
            Action::Call(call) => call.fmt(f),
        }
    }
}

/// What a server tells a client that watches for a change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The change that this one-time watch waits for has happened.
    Triggered(Watch),
    /// A change that a persistent watch covers.
    Changed(WatchEvent),
}
