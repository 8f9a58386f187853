//! The protocol `paxos-kv` of the scenarios: a key-value store on Multi-Paxos.

mod single;

pub use single::PaxosSingle;

use super::{Peer, Proposal, Reads, Settings, Slot, invariants};
use crate::harness::Entry;
use crate::replica::items::replicated_store;
use splitbrain::explore::{Advice, Decision, Explorable};
use splitbrain::protocol::Protocol;
use splitbrain::{Invariant, NodeId};
use std::time::Duration;

pub(crate) const CATALOG: &[Entry] =
    &[Entry::explorable::<PaxosKv>(), Entry::explorable::<PaxosSingle>()];

/// The key-value store replicated by Multi-Paxos. The clients and their operations are those of
/// [`RaftKv`](crate::raft::adapter::RaftKv).
#[derive(Clone, Copy, Debug)]
pub struct PaxosKv;

impl Protocol for PaxosKv {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "paxos-kv";
    const EARLY_INVARIANTS: &'static [&'static str] = &["fresh-reads"];
    replicated_store!();

    fn state_in_words(peer: &Peer) -> Option<String> {
        let server = peer.server()?;
        let (role, promised, chosen) = (server.role(), server.promised(), server.chosen());
        let last = server.log().keys().next_back().map_or(chosen, |last| *last);
        Some(format!(
            "{role}, has promised ballot {promised}, accepted up to slot {last}, knows the chosen \
             commands up to {chosen}"
        ))
    }

    fn election_limit(settings: &Settings, delay: Duration) -> Option<Duration> {
        Some(settings.elections().limit(delay))
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        invariants::all()
    }
}

impl Explorable for PaxosKv {
    fn advise(settings: &Settings, advice: &mut Advice) {
        if settings.reads == Reads::Lease {
            advice.avoid_leases("settings.reads=log");
        }
    }

    fn decisions(_: NodeId, peer: &Peer) -> Vec<Decision> {
        let Some(server) = peer.server() else { return Vec::new() };
        let known = server.log().iter().take_while(|(slot, _)| **slot <= server.chosen());
        let decision = |(slot, proposal): (&Slot, &Proposal)| Decision {
            property: "one-chosen-value",
            subject: format!("the command in slot {slot}"),
            value: format!("`{}`", proposal.command),
        };
        known.map(decision).collect()
    }
}
