//! The configuration of servers and clients.

use super::snapshot::Snapshot;
use crate::kv::Store;
use crate::replica::{
    self, COUNT_MAX, Client, ConfigError, DRIFT_PPM_MAX, Elections, HasClients, Machine,
    Membership, ReadRoute, SharedSettings, StartsClients, replicated_settings,
};
use crate::settings::{HOUR_MS, check_range};
use serde::{Deserialize, Serialize};
use splitbrain_core::{Context, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The configuration of one node of a Raft cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Config {
    /// A server.
    Server(Member),
    /// A client.
    Client(Member),
}

/// The configuration of a server or client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// All servers, including those that are not members. At least one.
    pub servers: Arc<[NodeId]>,
    /// The voters that the cluster starts with, if this server is one of them. Empty for clients
    /// and for spare servers, which learn the members when they are added.
    pub founders: Arc<[NodeId]>,
    /// Number of past changes that the [store](crate::kv::Store) of a new cluster keeps.
    pub kept_changes: u64,
    /// Timeouts and limits. They must be [valid](Settings::validate).
    pub settings: Settings,
}

impl Member {
    /// The state of a new cluster: an empty snapshot with the founding members (dissertation §4.4).
    pub(super) fn founding_snapshot(&self) -> Snapshot {
        let voters = self.founders.iter().copied();
        let store = Store::keeping(self.kept_changes);
        Snapshot {
            membership: Arc::new(Membership::new(voters, [])),
            machine: Machine::new(store, BTreeMap::new()),
            ..Snapshot::default()
        }
    }
}

impl StartsClients for Member {
    fn start_client<N: HasClients>(&self, cx: &mut Context<'_, N>) -> Client {
        Client::start(&self.servers, self.settings, cx)
    }
}

/// Creates the configurations of a cluster with `servers` servers and `clients` clients. The
/// servers have the lowest ids. The first [`voters`](Settings::voters) servers are the founding
/// members. The store keeps no past changes.
pub fn cluster(servers: usize, clients: usize, settings: Settings) -> Vec<Config> {
    let voters = settings.voters.map_or(servers, |voters| voters as usize);
    let all: Arc<[NodeId]> = (0..servers).map(NodeId::from_index).collect();
    let founders: Arc<[NodeId]> = all.iter().copied().take(voters).collect();
    let member = |is_founder: bool| Member {
        servers: all.clone(),
        founders: if is_founder { founders.clone() } else { [].into() },
        kept_changes: 0,
        settings,
    };
    let servers = (0..servers).map(|index| Config::Server(member(index < voters)));
    servers.chain((0..clients).map(|_| Config::Client(member(false)))).collect()
}

/// How reads are answered (dissertation §6.4). All variants are linearizable, `Lease` only while no
/// clock drifts more than the settings allow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// Each read is a log entry, like a write.
    #[default]
    Log,
    /// The leader confirms with a round of heartbeats that it still leads (ReadIndex).
    Index,
    /// Any server can answer. It asks the leader for a read index, and waits until it has applied
    /// the log up to this index (end of dissertation §6.4).
    Follower,
    /// The leader answers immediately while it has a lease (dissertation §6.4.1). This relies on
    /// clocks with bounded drift: see [`clock_drift_ppm_max`](Settings::clock_drift_ppm_max).
    Lease,
}

impl crate::settings::Documented for Reads {}

replicated_settings! {
    /// Timeouts and limits. Times are in milliseconds, measured by each server's own monotonic
    /// clock.
    pub struct Settings {
        /// Number of servers that are voters when the cluster starts. Default: all. The others are
        /// spare: they can be added as members later.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub voters: Option<u64> = None;

        /// The minimum election timeout: a server that hears from no leader for this long may start
        /// an election (§5.2).
        pub election_ms_min: u64 = 150, in 1..=HOUR_MS;
        /// The maximum election timeout. Each timeout is random between the minimum and the
        /// maximum, so that split votes are rare and short.
        pub election_ms_max: u64 = 300, in 1..=HOUR_MS;
        /// The time between heartbeats of the leader. Less than `election_ms_min`.
        pub heartbeat_ms: u64 = 50, in 1..=HOUR_MS;
        /// Whether a server holds a pre-vote before an election: it asks the others whether it
        /// could win (dissertation §9.6). With this and `check_quorum`, a server that was cut off
        /// does not depose a healthy leader.
        pub pre_vote: bool = true;
        /// Whether a leader steps down if no quorum has answered it for an election timeout
        /// (dissertation §6.2). With this setting, followers also refuse to vote for others while
        /// they hear from their leader (§4.2.3).
        pub check_quorum: bool = true;

        /// Whether a server with damaged log entries votes for candidates whose log is at least as
        /// up to date as its own was before the damage. Without this, it does not vote before it
        /// has received the lost entries, and a majority of such servers can never elect a leader.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub recovering_votes: bool = false;

        /// How reads are answered: `"log"` (as log entries), `"index"` (by the leader, after a
        /// round of heartbeats), `"follower"` (by any server) or `"lease"` (by the leader, while it
        /// has a lease; needs `check_quorum`).
        pub reads: Reads = Reads::Log;
        /// For leases: the maximum drift of a server's clock, in parts per million. A higher value
        /// makes leases shorter. If a clock drifts more, reads may be stale.
        pub clock_drift_ppm_max: u64 = 100_000, in 0..=DRIFT_PPM_MAX;

        /// Maximum number of entries in one `AppendEntries`.
        pub entries_per_append: u64 = 64, in 1..=COUNT_MAX;
        /// Maximum size of the entries in one `AppendEntries`, and of the parts in one
        /// `InstallSnapshot`, in bytes. A single entry or part may be larger. Zero: no limit.
        #[serde(skip_serializing_if = "is_zero")]
        pub message_bytes_max: u64 = 0, in 0..=COUNT_MAX;
        /// For each follower, the maximum number of unanswered `AppendEntries` that carry entries.
        /// Later entries wait, and are then sent together.
        pub appends_in_flight: u64 = 4, in 1..=COUNT_MAX;
        /// If this many entries are uncommitted at the leader, or this many reads are waiting at a
        /// server, clients get the answer "busy" and try again.
        pub waiting_max: u64 = 1024, in 1..=COUNT_MAX;
        /// Number of applied entries after which a server takes a snapshot and compacts its log
        /// (dissertation §5). Zero: the number of entries does not matter.
        pub snapshot_entries: u64 = 1024, in 0..=COUNT_MAX;
        /// Also take a snapshot when the entries applied since the last snapshot have more than
        /// this number of bytes, and more bytes than the store. So the journal is not much longer
        /// than the store. Zero: the size does not matter.
        #[serde(skip_serializing_if = "is_zero")]
        pub snapshot_bytes: u64 = 0;
        /// Whether a server continues while its disk is full. It answers heartbeats and transfers
        /// leadership without waiting for the disk. If a sync fails, it compacts its journal to
        /// free space. If this setting is false, a server stops when its disk is full.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub survives_full_disk: bool = false;
        /// Whether a server continues to answer while it writes a snapshot to the disk. If this
        /// setting is false, its answers wait until the snapshot is written.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub background_snapshots: bool = false;
        /// Number of entries that stay in the log although the snapshot covers them, for followers
        /// that are slightly behind.
        pub snapshot_keeps: u64 = 64, in 0..=COUNT_MAX;
        /// Maximum number of parts in one `InstallSnapshot`: keys, past changes, leases and
        /// sessions.
        pub snapshot_parts_per_chunk: u64 = 64, in 1..=COUNT_MAX;
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes fields by reference")]
fn is_zero(value: &u64) -> bool {
    *value == 0
}

impl replica::Settings for Settings {
    fn read_route(&self) -> ReadRoute {
        match self.reads {
            Reads::Log => ReadRoute::Log,
            Reads::Index | Reads::Lease => ReadRoute::Leader,
            Reads::Follower => ReadRoute::AnyServer,
        }
    }
}

impl Settings {
    /// Checks that a cluster with this number of servers can work with these settings.
    ///
    /// # Errors
    /// The first wrong setting, and the reason.
    pub fn validate(&self, servers: usize) -> Result<(), ConfigError> {
        self.check_limits()?;
        check_range("voters", self.voters.unwrap_or(1), 1..=COUNT_MAX)?;
        self.elections().validate(self.heartbeat_ms)?;
        if self.reads == Reads::Lease && !self.check_quorum {
            return Err(ConfigError::LeaseWithoutCheckQuorum);
        }
        match self.voters {
            Some(voters) if voters > servers as u64 => {
                Err(ConfigError::TooFewServers { servers, voters })
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn elections(&self) -> Elections {
        let Settings { election_ms_min, election_ms_max, clock_drift_ppm_max, .. } = *self;
        Elections { election_ms_min, election_ms_max, clock_drift_ppm_max }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_invalid_setting() {
        let valid = Settings::default();
        assert_eq!(valid.validate(3), Ok(()));
        let expect_error = |change: fn(&mut Settings), expected: &str| {
            let mut settings = valid;
            change(&mut settings);
            let error = settings.validate(3).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        };
        expect_error(|s| s.heartbeat_ms = 0, "heartbeat_ms must not be zero");
        expect_error(|s| s.heartbeat_ms = 150, "heartbeat_ms (150) must be at most");
        expect_error(|s| s.election_ms_min = 301, "election_ms_min (301)");
        expect_error(|s| s.client_try_ms = 2001, "client_try_ms (2001)");
        expect_error(|s| s.appends_in_flight = 0, "appends_in_flight");
        expect_error(|s| s.election_ms_max = u64::MAX, "election_ms_max");
        expect_error(|s| s.voters = Some(0), "voters must not be zero");
        expect_error(|s| s.voters = Some(4), "voters (4)");
        expect_error(|s| s.clock_drift_ppm_max = 1_000_000, "clock_drift_ppm_max");
        expect_error(|s| (s.reads, s.check_quorum) = (Reads::Lease, false), "check_quorum");
    }

    #[test]
    fn a_cluster_lists_founders_then_spare_servers_then_clients() {
        let settings = Settings { voters: Some(2), ..Settings::default() };
        let configs = cluster(3, 2, settings);
        assert_eq!(configs.len(), 5);
        for (index, config) in configs.iter().enumerate() {
            let (Config::Server(member) | Config::Client(member)) = config;
            assert_eq!(matches!(config, Config::Server(_)), index < 3);
            assert_eq!(member.servers.len(), 3);
            assert_eq!(member.founders.len(), if index < 2 { 2 } else { 0 });
        }
    }
}
