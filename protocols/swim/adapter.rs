//! The protocol `swim` of the scenarios: membership by gossip.

use crate::harness::{self, Entry};
use crate::swim::invariants::sweeps::SMALL_GROUP_MAX;
use crate::swim::{self, Config, Member, Op, Ret, Settings};
use splitbrain::check::jsonl;
use splitbrain::protocol::{Given, HistoryOf, Protocol};
use splitbrain::{Cluster, Invariant, Rng};
use std::io;

pub(crate) const CATALOG: &[Entry] = &[Entry::of::<Swim>().with_mix(&MIX)];

const MIX: [(&str, &str); 1] = [("leave", "Makes a member leave the group and join again later.")];

/// Membership by gossip. Every server is a member, and a new member can join through any of them,
/// or through the first three if there are 100 or more. The workload asks members for their lists.
#[derive(Clone, Copy, Debug)]
pub struct Swim;

impl Protocol for Swim {
    type Node = Member;
    type Settings = Settings;
    const NAME: &'static str = "swim";
    const SERVERS_MAX: usize = 1000;
    const MIX: &'static [&'static str] = &harness::names(&MIX);

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        if given.cluster.clients.get() > 0 {
            return Err(
                "swim has no clients, because operations begin at the members: remove `clients`"
                    .to_owned(),
            );
        }
        given.settings.validate()
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let servers = given.cluster.servers.get();
        // If all members of a large group contacted each other, they would send a million lists.
        let contacts = if servers <= SMALL_GROUP_MAX { servers } else { 3 };
        swim::cluster(servers, contacts, *given.settings)
    }

    fn operation(
        given: Given<'_, Settings>,
        _nth: u64,
        _previous: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        match given.workload.special(rng) {
            Some(_) => Op::Leave { lasting_ms: rng.between(200..=5_000) },
            None => Op::Members,
        }
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(_: Given<'_, Settings>) -> Vec<Op> {
        vec![Op::Members]
    }

    fn converged(cluster: Cluster<'_, Member>) -> Result<(), String> {
        swim::converged(cluster)
    }

    fn state_in_words(member: &Member) -> Option<String> {
        Some(if member.is_away() {
            "has left the group".to_owned()
        } else {
            format!("lists {:?} in incarnation {}", member.members(), member.incarnation())
        })
    }

    fn invariants(settings: &Settings) -> Vec<Box<dyn Invariant<Member>>> {
        swim::invariants::all(settings)
    }

    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        jsonl::write(history, out)
    }
}
