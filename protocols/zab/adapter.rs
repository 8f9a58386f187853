//! The protocol `zab-kv` of the scenarios: a key-value store on ZAB.

mod zookeeper;

pub use zookeeper::ZooKeeper;

use crate::harness::Entry;
use crate::replica::items::{leader_items, store_items};
use crate::zab::{self, Config, Peer, Settings};
use splitbrain::Invariant;
use splitbrain::protocol::{Given, Protocol};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] =
    &[Entry::of::<ZabKv>(), Entry::of::<ZooKeeper>().with_mix(&zookeeper::MIX)];

/// The key-value store replicated by ZAB. The clients and their operations are those of
/// [`RaftKv`](crate::raft::adapter::RaftKv).
#[derive(Clone, Copy, Debug)]
pub struct ZabKv;

impl Protocol for ZabKv {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "zab-kv";
    const EARLY_INVARIANTS: &'static [&'static str] = &["acks-kept"];
    leader_items!();
    store_items!();

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        given.settings.validate().map_err(|error| error.to_string())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let (servers, clients) = (given.cluster.servers.get(), given.cluster.clients.get());
        zab::cluster(servers, clients, *given.settings, Config::StoreClient)
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        state_in_words(peer)
    }

    fn election_limit(settings: &Settings, _: Duration) -> Option<Duration> {
        Some(settings.election_limit())
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        zab::invariants::all()
    }
}

/// Describes the state of a server.
fn state_in_words(peer: &Peer) -> Option<String> {
    let server = peer.server()?;
    let (role, accepted) = (server.role(), server.accepted_epoch());
    let (position, delivered) = (server.position(), server.delivered());
    Some(format!(
        "{role}, has accepted epoch {accepted}, history of {position}, delivered up to \
         {delivered}"
    ))
}
