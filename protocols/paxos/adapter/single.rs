//! The protocol `paxos-single` of the scenarios: Paxos for a single value.

use crate::paxos::single::{OneChosenValue, Server, Value};
use crate::settings::NoSettings;
use splitbrain::explore::{Advice, Decision, Explorable};
use splitbrain::protocol::{Given, Protocol};
use splitbrain::{Invariant, NodeId, Rng};
use std::sync::Arc;

/// Paxos for a single value. Every server proposes values, and learns which value is chosen.
#[derive(Clone, Copy, Debug)]
pub struct PaxosSingle;

impl Protocol for PaxosSingle {
    type Node = Server;
    type Settings = NoSettings;
    const NAME: &'static str = "paxos-single";

    fn validate(given: Given<'_, NoSettings>) -> Result<(), String> {
        if given.cluster.clients.get() > 0 {
            return Err("paxos-single has no clients, because operations begin at the servers: \
                        remove `clients`"
                .to_owned());
        }
        Ok(())
    }

    fn nodes(given: Given<'_, NoSettings>) -> Vec<Arc<[NodeId]>> {
        let servers: Arc<[NodeId]> =
            (0..given.cluster.servers.get()).map(NodeId::from_index).collect();
        vec![servers.clone(); servers.len()]
    }

    fn operation(
        _: Given<'_, NoSettings>,
        nth: u64,
        _previous: Option<(&Value, &Value)>,
        _: &mut Rng,
    ) -> Value {
        format!("v{}", nth + 1).into()
    }

    fn state_in_words(server: &Server) -> Option<String> {
        let accepted = server.accepted().map_or("nothing".to_owned(), ToString::to_string);
        let chosen = server.chosen().map_or("no chosen value", |value| value);
        Some(format!(
            "has promised ballot {}, has accepted {accepted}, knows {chosen}",
            server.promised()
        ))
    }

    fn invariants(_: &NoSettings) -> Vec<Box<dyn Invariant<Server>>> {
        vec![Box::new(OneChosenValue::default())]
    }

    fn rule(property: &str) -> Option<&'static str> {
        (property == "one-chosen-value").then_some("only one value is ever chosen")
    }
}

impl Explorable for PaxosSingle {
    const SYMMETRIC: bool = true;
    /// An exploration needs no timers, because operations start the algorithm.
    const TIMERS: u8 = 0;

    /// Nothing happens without a proposal.
    fn advise(_: &NoSettings, advice: &mut Advice) {
        advice.operations = 1..=Advice::LIMIT_MAX;
    }

    fn decisions(_: NodeId, server: &Server) -> Vec<Decision> {
        let decision = |value: &Value| Decision {
            property: "one-chosen-value",
            subject: "the chosen value".to_owned(),
            value: value.to_string(),
        };
        server.chosen().map(decision).into_iter().collect()
    }
}
