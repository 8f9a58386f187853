//! Each invariant must report a constructed invalid state, and accept a similar valid one.

use super::*;
use crate::sharded::group::{Group, Slot};
use crate::sharded::server::Machine;
use crate::sharded::sessions::Session;
use crate::sharded::tests::{configuration, with_context};
use crate::sharded::{Config, GroupId, Ret, Settings, Shard};
use splitbrain_core::{Cluster, Journal, Links, Node, NodeId, Status, Time};
use std::sync::Arc;

/// The servers of the controller and of two groups, two for each. Shards 0 and 2 start at g1,
/// shards 1 and 3 at g2.
struct Servers {
    nodes: Vec<Option<Peer>>,
    invariant: Box<dyn Invariant<Peer>>,
}

const CONTROLLER: usize = 0;
const G1: usize = 2;
const G2: usize = 4;

impl Servers {
    fn new(invariant: Box<dyn Invariant<Peer>>) -> Servers {
        let settings =
            Settings { shards: 4, controller_servers: 2, group_servers: 2, ..Settings::default() };
        let start = |config: &Config| {
            let journal = Journal::from_records(Peer::format(config));
            Some(with_context(|cx| Peer::start(config, journal, cx)))
        };
        let nodes = Config::cluster(6, 0, &settings).iter().map(start).collect();
        let mut servers = Servers { nodes, invariant };
        for index in 0..6 {
            servers.observe(index).unwrap();
        }
        servers
    }

    fn observe(&mut self, index: usize) -> Result<(), String> {
        let status = |node: &Option<Peer>| if node.is_some() { Status::Up } else { Status::Down };
        let status: Vec<Status> = self.nodes.iter().map(status).collect();
        let links = Links::all_connected(status.len());
        let cluster = Cluster::new(Time::ZERO, &self.nodes, &status, &links);
        self.invariant.observe(cluster, NodeId::from_index(index)).map_err(|error| error.what)
    }

    /// Changes the state of a server as if it had applied one command.
    fn step(&mut self, index: usize, change: impl FnOnce(&mut Machine)) -> Result<(), String> {
        let Some(Peer::Server(server)) = &mut self.nodes[index] else { panic!("no server") };
        server.log.skip_command();
        change(&mut server.machine);
        self.observe(index)
    }

    /// Sets the slot of shard 0, and its owner in the configuration of the group.
    fn set(&mut self, index: usize, owner: usize, slot: Slot) -> Result<(), String> {
        self.step(index, |machine| {
            let Machine::Group(Group { configuration, slots, .. }) = machine else { panic!() };
            let configuration = Arc::make_mut(configuration);
            configuration.number += u64::from(configuration.owners[0] != GroupId(owner));
            configuration.owners[0] = GroupId(owner);
            slots[0] = slot;
        })
    }
}

/// A shard with one value, after this operation of client 7.
fn shard(value: &str, sequence: u64) -> Arc<Shard> {
    let mut shard = Shard::default();
    shard.values.insert("k".into(), value.into());
    shard.sessions.0.insert(7, Session { sequence, ret: Ret::Changed(0), group: GroupId(1) });
    Arc::new(shard)
}

#[track_caller]
fn assert_violated(result: Result<(), String>, expected: &str) {
    let what = result.unwrap_err();
    assert!(what.contains(expected), "{what}");
}

#[test]
fn each_invariant_has_a_rule() {
    for invariant in all() {
        assert!(rule(invariant.property()).is_some(), "{}", invariant.property());
    }
}

#[test]
fn a_correct_move_violates_nothing_although_a_follower_is_behind() {
    for invariant in all() {
        let mut servers = Servers::new(invariant);
        servers.set(G1, 1, Slot::Serving(shard("a", 1))).unwrap();
        servers.set(G1, 2, Slot::Frozen(shard("a", 1))).unwrap();
        servers.set(G2, 2, Slot::Awaited).unwrap();
        servers.set(G2, 2, Slot::Serving(shard("a", 1))).unwrap();
        servers.set(G2, 2, Slot::Serving(shard("b", 2))).unwrap();
        servers.set(G1, 2, Slot::Absent).unwrap();
        servers.set(G1 + 1, 1, Slot::Serving(shard("a", 1))).unwrap();
    }
}

#[test]
fn two_groups_must_not_serve_a_shard_even_if_one_is_down() {
    let mut servers = Servers::new(Box::new(OneOwner::default()));
    servers.nodes[G1..G2].fill(None);
    servers.observe(G1).unwrap();
    assert_violated(servers.set(G2, 2, Slot::Serving(shard("a", 1))), "and g1 serves it");
}

#[test]
fn a_group_must_not_serve_the_shard_of_another() {
    let mut servers = Servers::new(Box::new(OneOwner::default()));
    assert_violated(servers.set(G1, 2, Slot::Serving(shard("a", 1))), "gives it to g2");
}

#[test]
fn the_owners_are_those_of_the_controller_and_not_of_a_wrong_copy() {
    let mut servers = Servers::new(Box::new(OneOwner::default()));
    servers.set(G1, 2, Slot::Absent).unwrap();
    let serves_early = servers.step(G2, |machine| {
        let Machine::Group(Group { configuration, slots, .. }) = machine else { panic!() };
        Arc::make_mut(configuration).owners[0] = GroupId(2);
        slots[0] = Slot::Serving(shard("a", 1));
    });
    assert_violated(serves_early, "gives it to g1");
}

#[test]
fn a_shard_must_not_be_deleted_before_it_is_installed() {
    let mut servers = Servers::new(Box::new(NoLostShard::default()));
    servers.set(G1, 2, Slot::Frozen(shard("a", 1))).unwrap();
    servers.set(G2, 2, Slot::Awaited).unwrap();
    assert_violated(servers.set(G1, 2, Slot::Absent), "no group has shard 0");
}

#[test]
fn a_shard_must_arrive_with_its_sessions_and_values() {
    let no_sessions = Shard { values: shard("b", 2).values.clone(), ..Shard::default() };
    for (arrived, expected) in [
        (Arc::new(no_sessions), "operation 2 of client 7"),
        (shard("a", 1), "operation 2 of client 7"),
        (shard("a", 2), "the values"),
    ] {
        let mut servers = Servers::new(Box::new(ShardContinuity::default()));
        servers.set(G1, 1, Slot::Serving(shard("b", 2))).unwrap();
        servers.set(G1, 2, Slot::Frozen(shard("b", 2))).unwrap();
        assert_violated(servers.set(G2, 2, Slot::Serving(arrived)), expected);
    }
}

#[test]
fn replicas_must_be_equal_after_the_same_commands() {
    let mut servers = Servers::new(Box::new(ReplicasAgree::default()));
    servers.set(G1, 2, Slot::Frozen(shard("a", 1))).unwrap();
    assert_violated(servers.set(G1 + 1, 2, Slot::Absent), "n4 and n3 of g1");
}

#[test]
fn configurations_must_be_balanced_with_few_moves() {
    let cases: [(&[usize], [usize; 4], Option<&str>); 6] = [
        (&[1, 2, 3], [1, 2, 1, 3], None),
        (&[1, 2], [1, 1, 1, 2], None),
        (&[1], [1, 2, 1, 1], Some("no member")),
        (&[1, 2, 3], [1, 2, 1, 2], Some("not balanced")),
        (&[1, 2, 3], [1, 2, 3, 3], Some("more shards than necessary")),
        (&[1, 2], [2, 1, 1, 2], Some("more shards than necessary")),
    ];
    for (members, owners, expected) in cases {
        let result =
            Servers::new(Box::new(BalancedConfigurations::default())).step(CONTROLLER, |machine| {
                let Machine::Controller(controller) = machine else { panic!() };
                controller.configurations.push(configuration(1, members, &owners));
            });
        match expected {
            Some(expected) => assert_violated(result, expected),
            None => result.unwrap(),
        }
    }
}
