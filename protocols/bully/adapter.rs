//! The protocol `bully` of the scenarios: the bully election.

use crate::bully::{self, Config, Member, Op, Role, Settings};
use crate::harness::Entry;
use serde::Serialize;
use splitbrain::check::jsonl;
use splitbrain::explore::{Advice, Explorable, View};
use splitbrain::protocol::{Given, HistoryOf, Judgement, Protocol};
use splitbrain::{Cluster, Invariant, NodeId, Rng, Violation};
use std::io;

pub(crate) const CATALOG: &[Entry] = &[Entry::explorable::<Bully>()];

/// The bully election. Every server is a member. The workload asks members for their coordinator.
#[derive(Clone, Copy, Debug)]
pub struct Bully;

/// The answer of an operation in a history file, such as `{"value":"n5"}`.
#[derive(Serialize)]
struct WrittenRet {
    value: Option<NodeId>,
}

impl Protocol for Bully {
    type Node = Member;
    type Settings = Settings;
    const NAME: &'static str = "bully";
    const HAS_LEADER: bool = true;
    /// Members only report their coordinator. Different answers do not contradict each other.
    const HISTORY_PROPERTY: Option<&'static str> = None;

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        if given.cluster.clients.get() > 0 {
            return Err(
                "bully has no clients, because operations begin at the members: remove `clients`"
                    .to_owned(),
            );
        }
        given.settings.validate()
    }

    fn nodes(given: Given<'_, Settings>) -> Vec<Config> {
        bully::cluster(given.cluster.servers.get(), *given.settings)
    }

    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        (0..given.cluster.servers.get()).map(NodeId::from_index).collect()
    }

    fn operation(
        _: Given<'_, Settings>,
        _nth: u64,
        _previous: Option<(&Op, &Option<NodeId>)>,
        _: &mut Rng,
    ) -> Op {
        Op::Coordinator
    }

    // `converged` compares all servers.
    const REPEATS_FINAL_OPERATIONS: bool = false;

    fn final_operations(_: Given<'_, Settings>) -> Vec<Op> {
        vec![Op::Coordinator]
    }

    fn leader(cluster: Cluster<'_, Member>) -> Option<NodeId> {
        bully::coordinator(cluster)
    }

    fn converged(cluster: Cluster<'_, Member>) -> Result<(), String> {
        bully::converged(cluster)
    }

    fn state_in_words(member: &Member) -> Option<String> {
        Some(match member.role() {
            Role::Electing => "holds an election".to_owned(),
            Role::Waiting => "waits for a higher member".to_owned(),
            Role::Obeying(coordinator) => format!("obeys {coordinator}"),
            Role::Coordinating => "believes itself coordinator".to_owned(),
        })
    }

    fn invariants(settings: &Settings) -> Vec<Box<dyn Invariant<Member>>> {
        bully::all(settings)
    }

    fn rule(property: &str) -> Option<&'static str> {
        Some(match property {
            "split-brain" => "there is one coordinator, except for a short handover",
            "one-leader-per-component" => "members that reach each other have one coordinator",
            "agreement" => "after the faults have ended, all members follow the highest one",
            _ => return None,
        })
    }

    fn judge(_: &HistoryOf<Self>, _budget_steps: u64) -> Judgement {
        Judgement::Valid
    }

    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        let written = history.as_ref().map(|op| op, |value| WrittenRet { value: *value });
        jsonl::write(&written, out)
    }
}

impl Explorable for Bully {
    /// Operations only read the coordinator, and no property depends on their answers.
    fn advise(_: &Settings, advice: &mut Advice) {
        advice.operations = 0..=0;
    }

    /// The invariant `split-brain` allows two coordinators during a handover. An exploration does
    /// not know how long they coexist, so it allows only one.
    fn check(view: &View<'_, Member>) -> Result<(), Violation> {
        let coordinating = |member: &&Member| member.role() == Role::Coordinating;
        match view.nodes().filter(coordinating).count() {
            0 | 1 => Ok(()),
            count => Err(Violation {
                property: "split-brain",
                what: format!("{count} coordinators at the same time"),
            }),
        }
    }
}
