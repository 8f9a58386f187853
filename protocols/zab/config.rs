//! The settings of servers and clients.

use crate::replica::{
    self, COUNT_MAX, ConfigError, Member, SharedSettings, check_max, replicated_settings,
};
use crate::settings::HOUR_MS;
use std::time::Duration;

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Config {
    /// A server.
    Server(Member<Settings>),
    /// A client of the tree of znodes.
    Client(Member<Settings>),
    /// A client of the key-value store.
    StoreClient(Member<Settings>),
}

/// Creates the configurations of a cluster. The servers have the lowest ids. `client` is
/// [`Config::Client`] or [`Config::StoreClient`].
pub fn cluster(
    servers: usize,
    clients: usize,
    settings: Settings,
    client: fn(Member<Settings>) -> Config,
) -> Vec<Config> {
    let nodes = replica::cluster(servers, clients, settings).into_iter();
    let config = |node| match node {
        replica::Config::Server(member) => Config::Server(member),
        replica::Config::Client(member) => client(member),
    };
    nodes.map(config).collect()
}

replicated_settings! {
    /// Timeouts and limits. Times are in milliseconds, measured by each node's own monotonic clock.
    /// Some comments also give the name of the same setting in `ZooKeeper`.
    pub struct Settings {
        /// The time between pings of the leader. `ZooKeeper`: half of `tickTime`. Less than
        /// `timeout_ms`.
        pub heartbeat_ms: u64 = 50, in 1..=HOUR_MS;
        /// A follower that does not hear from its leader for this long elects another one. A leader
        /// steps down if it does not hear from a quorum. `ZooKeeper`: `syncLimit` ticks.
        pub timeout_ms: u64 = 200, in 1..=HOUR_MS;
        /// How long a server waits for better votes after a quorum has agreed. `ZooKeeper`:
        /// `finalizeWait`.
        pub vote_wait_ms: u64 = 50, in 1..=HOUR_MS;
        /// How long a new leader tries to complete discovery and synchronization. `ZooKeeper`:
        /// `initLimit` ticks.
        pub init_ms: u64 = 1000, in 1..=HOUR_MS;
        /// Maximum number of transactions that are proposed and not committed. Beyond that, clients
        /// get the answer "busy" and try again.
        pub waiting_max: u64 = 1024, in 1..=COUNT_MAX;
        /// Number of transactions after which a server takes a snapshot. Zero: never.
        pub snapshot_entries: u64 = 1024, in 0..=COUNT_MAX;
        /// Number of transactions that a server keeps although its snapshot contains them, for
        /// followers that are slightly behind.
        pub snapshot_keeps: u64 = 64, in 0..=COUNT_MAX;
        /// The leader closes the session of a client if no server hears from the client for this
        /// long. `ZooKeeper`: `sessionTimeout`. Only for the protocol `zookeeper`. At least six
        /// times `heartbeat_ms`.
        pub session_ms: u64 = 2000, in 1..=HOUR_MS;
    }
}

impl replica::Settings for Settings {}

impl Settings {
    pub(super) fn heartbeat(&self) -> Duration {
        Duration::from_millis(self.heartbeat_ms)
    }

    /// A time in which a healthy cluster gets a leader. No votes split, but an attempt that began
    /// during the faults may have to time out first.
    #[cfg(feature = "harness")]
    pub(crate) fn election_limit(&self) -> Duration {
        2 * Duration::from_millis(self.timeout_ms + self.vote_wait_ms + self.init_ms)
    }

    pub(super) fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms)
    }

    /// Checks that a cluster can work with these settings.
    ///
    /// # Errors
    /// The first wrong setting, and the reason.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.check_limits()?;
        let why = "followers elect another leader although theirs is healthy";
        check_max("heartbeat_ms", self.heartbeat_ms, self.timeout_ms - 1, "timeout_ms - 1", why)
    }

    /// Checks that the sessions of the tree of znodes can work as well. A client connects to another
    /// server after a third of the session timeout. So `ZooKeeper`'s minimum of two ticks would not
    /// be enough here.
    ///
    /// # Errors
    /// The first wrong setting, and the reason.
    pub fn validate_sessions(&self) -> Result<(), ConfigError> {
        self.validate()?;
        let why = "clients leave healthy servers, and lose their sessions";
        check_max("heartbeat_ms", self.heartbeat_ms, self.session_ms / 6, "session_ms / 6", why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_invalid_setting() {
        assert_eq!(Settings::default().validate(), Ok(()));
        for (settings, expected) in [
            (
                Settings { heartbeat_ms: 200, ..Settings::default() },
                "heartbeat_ms (200) must be at",
            ),
            (Settings { init_ms: 0, ..Settings::default() }, "init_ms must not be zero"),
            (Settings { vote_wait_ms: 1 << 40, ..Settings::default() }, "vote_wait_ms (1099511"),
            (Settings { client_try_ms: 2001, ..Settings::default() }, "client_deadline_ms (2000)"),
        ] {
            let error = settings.validate().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn sessions_last_at_least_six_heartbeats() {
        let settings = |session_ms| Settings { session_ms, ..Settings::default() };
        assert_eq!(settings(300).validate_sessions(), Ok(()));
        assert_eq!(settings(299).validate(), Ok(()));
        let error = settings(299).validate_sessions().unwrap_err().to_string();
        assert!(
            error.starts_with("heartbeat_ms (50) must be at most session_ms / 6 (49)"),
            "{error}"
        );
    }
}
