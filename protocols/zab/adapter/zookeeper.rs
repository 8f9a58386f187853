//! The protocol `zookeeper` of the scenarios: a tree of znodes on ZAB.

use crate::harness;
use crate::zab::znodes::{Action, Answer, Call, MultiStep, Path, PersistentWatch};
use crate::zab::{self, Config, Op, Peer, Ret, Settings};
use splitbrain::protocol::{Given, Protocol};
use splitbrain::{Invariant, Rng};
use std::sync::Arc;
use std::time::Duration;

pub(super) const MIX: [(&str, &str); 2] = [
    ("multi", "Checks, creates, changes and deletes several znodes in one transaction."),
    ("persistent-watch", "Sets or removes a persistent watch, which may be recursive."),
];

/// The tree of znodes, with sessions and watches. Each client is connected to one of the servers,
/// and often makes several calls without waiting. The invariants check each answer against the
/// state after the transaction that the answer names, so there is no check of the history.
#[derive(Clone, Copy, Debug)]
pub struct ZooKeeper;

impl Protocol for ZooKeeper {
    type Node = Peer;
    type Settings = Settings;
    const NAME: &'static str = "zookeeper";
    const EARLY_INVARIANTS: &'static [&'static str] = &["acks-kept"];
    crate::replica::items::leader_items!();
    const MIX: &'static [&'static str] = &harness::names(&MIX);

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        given.settings.validate_sessions().map_err(|error| error.to_string())
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        let (servers, clients) = (given.cluster.servers.get(), given.cluster.clients.get());
        zab::cluster(servers, clients, *given.settings, Config::Client)
    }

    fn operation(
        given: Given<'_, Settings>,
        nth: u64,
        previous: Option<(&Op, &Ret)>,
        rng: &mut Rng,
    ) -> Op {
        let keys = given.workload.keys.get();
        let path = znode(rng.index(keys));
        let value: Arc<str> = nth.to_string().into();
        match given.workload.special(rng) {
            None => {}
            Some("multi") => return Op::actions([multi(keys, &value, rng)]),
            Some(_) => {
                let path = if rng.below(4) == 0 { "/".into() } else { path };
                let watch = PersistentWatch { path, recursive: rng.below(2) == 0 };
                let action = if rng.below(3) == 0 { Action::RemoveWatch } else { Action::AddWatch };
                return Op::actions([action(watch)]);
            }
        }
        // Replaces the data that the client has just read, if no other client was faster.
        if let Some((Op::Calls(calls), Ret::Calls(answers))) = previous
            && let (Some(Call::GetData { path, .. }), Some(Answer::Data(seen))) =
                (calls.last(), answers.last())
            && rng.below(2) == 0
        {
            let path = path.clone();
            return Op::Calls(vec![match seen {
                Some((_, version)) => Call::SetData { path, data: value, version: Some(*version) },
                None => Call::Create { path, data: value, ephemeral: false, sequential: false },
            }]);
        }
        let read = |path: &Path, rng: &mut Rng| {
            let (path, watch) = (path.clone(), rng.below(2) == 0);
            if rng.below(5) == 0 {
                Call::GetChildren { path, watch }
            } else {
                Call::GetData { path, watch }
            }
        };
        let set = |path: Path| Call::SetData { path, data: value.clone(), version: None };
        let root: Path = "/".into();
        Op::Calls(match rng.below(10) {
            0..4 => vec![read(&path, rng)],
            4 => vec![Call::Sync, read(&path, rng)],
            // Reads the znode right after the write: a client must see its own writes.
            5 => vec![set(path.clone()), read(&path, rng), read(&root, rng)],
            // Changes the configuration as in the paper (Hunt et al., USENIX ATC 2010, §2.3): deletes
            // `/ready` first, and creates it again after the change.
            6 => {
                let ready: Path = "/ready".into();
                let create = Call::Create {
                    path: ready.clone(),
                    data: value.clone(),
                    ephemeral: false,
                    sequential: false,
                };
                let changes = (0..keys.min(3)).map(|number| set(znode(number)));
                [Call::Delete { path: ready, version: None }]
                    .into_iter()
                    .chain(changes)
                    .chain([create])
                    .collect()
            }
            7 => vec![Call::Delete { path, version: None }],
            8 => {
                let parent = if rng.below(3) == 0 { path } else { "".into() };
                let path = format!("{parent}/n-").into();
                vec![Call::Create { path, data: value, ephemeral: true, sequential: true }]
            }
            _ => {
                let create =
                    Call::Create { path, data: value, ephemeral: false, sequential: false };
                vec![create, read(&root, rng)]
            }
        })
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        let read = |number| Call::GetData { path: znode(number), watch: false };
        (0..given.workload.keys.get())
            .map(|number| Op::Calls(vec![Call::Sync, read(number)]))
            .collect()
    }

    fn state_in_words(peer: &Peer) -> Option<String> {
        let Some(client) = peer.client() else {
            let sessions = peer.server()?.tree().sessions().len();
            return Some(format!("{}, {sessions} sessions", super::state_in_words(peer)?));
        };
        let (session, watches) = (client.session(), client.watches().count());
        Some(match client.connected_to() {
            Some(server) => format!("session {session} at {server}, {watches} watches"),
            None => format!("session {session}, not connected, {watches} watches"),
        })
    }

    fn election_limit(settings: &Settings, _: Duration) -> Option<Duration> {
        Some(settings.election_limit())
    }

    fn invariants(_: &Settings) -> Vec<Box<dyn Invariant<Peer>>> {
        [zab::invariants::all(), zab::invariants::of_clients()].into_iter().flatten().collect()
    }
}

fn znode(number: usize) -> Path {
    format!("/k{}", number + 1).into()
}

/// Draws a `multi`. Its steps often concern the same znode, so they depend on each other.
fn multi(keys: usize, value: &Arc<str>, rng: &mut Rng) -> Action {
    let steps = (0..rng.between(2..=4)).map(|_| {
        let (path, data) = (znode(rng.index(keys)), value.clone());
        let version = (rng.below(5) == 0).then(|| rng.below(3));
        MultiStep::Write(match rng.below(8) {
            0 | 1 => return MultiStep::Check { path, version },
            2 => Call::Create { path, data, ephemeral: false, sequential: false },
            3 => {
                let path = format!("{path}/n-").into();
                Call::Create { path, data, ephemeral: true, sequential: true }
            }
            4 => Call::Delete { path, version },
            _ => Call::SetData { path, data, version },
        })
    });
    Action::Multi(steps.collect())
}
