//! The protocol `raft-kv` of the scenarios: a key-value store on Raft.

use super::{Config, Op, Peer, Reads, Role, Settings, View};
use crate::harness::{self, Entry};
use crate::raft;
use crate::raft::server::State;
use crate::replica::items::store_items;
use splitbrain::annotation::Hold;
use splitbrain::explore::{Advice, Decision, Explorable};
use splitbrain::protocol::{Given, Protocol};
use splitbrain::scenario::ClusterSpec;
use splitbrain::{Cluster, Invariant, NodeId, Rng};

pub(crate) const CATALOG: &[Entry] = &[Entry::explorable::<RaftKv>().with_mix(&MIX)];

const MIX: [(&str, &str); 2] = [
    (
        "change-members",
        "Makes three to five random servers the voters, and sometimes another one a learner.",
    ),
    ("transfer", "Transfers the leadership to a random server."),
];

/// Implements the items of `Protocol` that are the same for all protocols with a Raft cluster.
/// `$server` returns the Raft server of a node. The fields lead from the settings of the protocol
/// to those of Raft.
macro_rules! raft_protocol_items {
    ($peer:ty, $server:path $(, $($field:ident).+)?) => {
        const HAS_PROGRESS: bool = true;
        const HAS_LEADER: bool = true;

        fn leader(cluster: splitbrain::Cluster<'_, $peer>) -> Option<splitbrain::NodeId> {
            $crate::raft::View::new(cluster, $server).leader()
        }

        fn is_led(cluster: splitbrain::Cluster<'_, $peer>) -> bool {
            $crate::raft::View::new(cluster, $server).is_led()
        }

        fn election_limit(
            settings: &Self::Settings,
            delay: std::time::Duration,
        ) -> Option<std::time::Duration> {
            Some(settings$($(.$field)+)?.elections().limit(delay))
        }

        fn can_be_live(
            _: Given<'_, Self::Settings>,
            cluster: splitbrain::Cluster<'_, $peer>,
            damaged: &[splitbrain::NodeId],
        ) -> bool {
            $crate::raft::View::new(cluster, $server).can_be_live(damaged)
        }
    };
}

#[cfg(feature = "services")]
pub(crate) use raft_protocol_items;

/// The key-value store replicated by Raft.
#[derive(Clone, Copy, Debug)]
pub struct RaftKv;

impl Protocol for RaftKv {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "raft-kv";
    const EARLY_INVARIANTS: &'static [&'static str] = &["fresh-reads"];
    const MIX: &'static [&'static str] = &harness::names(&MIX);
    raft_protocol_items!(Peer, Peer::server);
    store_items!(special_operation);

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        let servers = given.cluster.servers.get();
        let valid = given.settings.validate(servers);
        valid.map_err(|error| error.to_string())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let ClusterSpec { servers, clients } = given.cluster;
        raft::cluster(servers.get(), clients.get(), *given.settings)
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        given.cluster.client_nodes()
    }

    fn converged(cluster: Cluster<'_, Peer>) -> Result<(), String> {
        View::new(cluster, Peer::server).converged()
    }

    fn holds(cluster: Cluster<'_, Peer>, node: NodeId) -> Vec<Hold> {
        let (server, now) = (cluster.node(node).and_then(Peer::server), cluster.clock(node));
        let Some(server) = server.filter(|server| server.has_lease(now)) else { return Vec::new() };
        let State::Leader(leader) = &server.state else { return Vec::new() };
        let until =
            now - leader.rounds.time_without_quorum(now) + server.settings.elections().lease();
        vec![
            Hold::exclusive("the lease")
                .with_detail(format!("term {}", server.term()))
                .until(until),
        ]
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        let server = peer.server()?;
        let (role, term, log) = (server.role(), server.term(), server.log());
        let (last, last_term) = (log.last_index(), log.last_term());
        let committed = server.commit_index();
        Some(format!(
            "{role} in term {term}, log up to {last} of term {last_term}, committed up to {committed}"
        ))
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        raft::invariants::all()
    }

    fn invariants_of(
        _: &Settings,
        is_checked: &dyn Fn(&str) -> bool,
    ) -> Vec<Box<dyn Invariant<Peer>>> {
        vec![raft::invariants::combined(is_checked)]
    }

    fn rule(property: &str) -> Option<&'static str> {
        raft::invariants::rule(property)
    }
}

impl Explorable for RaftKv {
    /// The clock of a server advances only when one of its timers expires. So each wait for an
    /// election timeout costs a timer.
    fn advise(settings: &Settings, advice: &mut Advice) {
        if settings.reads == Reads::Lease {
            advice.avoid_leases("settings.reads=index");
        }
        if settings.pre_vote {
            advice.suggest("settings.pre_vote=false", "pre-votes add steps to each election");
        }
        if settings.check_quorum {
            let reason = "a server votes only after one of its own timers has expired";
            advice.suggest("settings.check_quorum=false", reason);
        }
    }

    fn decisions(id: NodeId, peer: &Peer) -> Vec<Decision> {
        let Some(server) = peer.server() else { return Vec::new() };
        let leader = (server.role() == Role::Leader).then(|| Decision {
            property: "election-safety",
            subject: format!("the leader of term {}", server.term()),
            value: id.to_string(),
        });
        let log = server.log();
        let first = log.base().next();
        let committed = server.commit_index().since(log.base());
        let entries = log.starting_at(first).iter().take(committed).enumerate();
        let entry = |(place, entry): (usize, &raft::Entry)| Decision {
            property: "state-machine-safety",
            subject: format!("the committed entry {}", log.base().0 + 1 + place as u64),
            value: format!("`{}` of term {}", entry.command, entry.term),
        };
        leader.into_iter().chain(entries.map(entry)).collect()
    }
}

/// Sometimes draws an operation of [`MIX`].
fn special_operation(given: Given<'_, Settings>, rng: &mut Rng) -> Option<Op> {
    let servers = given.cluster.servers.get();
    Some(match given.workload.special(rng)? {
        "change-members" => change_members(servers, rng),
        _ => Op::TransferLeadership { to: NodeId::from_index(rng.index(servers)) },
    })
}

/// Draws new members. They may be the same as the current ones.
fn change_members(servers: usize, rng: &mut Rng) -> Op {
    let mut ids: Vec<NodeId> = (0..servers).map(NodeId::from_index).collect();
    rng.shuffle(&mut ids);
    let max = servers.min(5);
    let count = rng.between(max.min(3) as u64..=max as u64) as usize;
    let learner = rng.below(4) == 0;
    let learners = ids.drain(count..).take(usize::from(learner)).collect();
    Op::ChangeMembers { voters: ids, learners }
}
