//! The difference between a failing run and a similar run that does not fail.

use crate::fault::{self, AnyFault, Injection, Timed};
use crate::node_names::NodeNames;
use crate::run::Request;
use crate::scenario::NetworkSpec;
use serde_json::Value;
use std::fmt;

/// More faults or operations than this are not described one by one.
const LISTED_MAX: usize = 3;

/// The difference between a failing run and a similar run that does not fail.
#[derive(Clone, Debug, PartialEq)]
pub enum RemovedCause {
    /// The other run does not have these faults. The list lacks the faults of services.
    Faults(Vec<Injection>),
    /// The other run does not have these operations.
    Operations(Vec<Request<Value>>),
    /// The other run has this network, which is more reliable.
    Network(NetworkSpec),
}

/// Like [`RemovedCause`], with faults of any kind.
#[derive(Clone, Debug)]
pub(crate) enum Removal {
    Faults(Vec<Timed<AnyFault>>),
    Operations(Vec<Request<Value>>),
    Network(NetworkSpec),
}

impl Removal {
    /// For example ``without `crash db` at 2s``.
    pub(crate) fn describe(&self, names: &NodeNames) -> String {
        let (what, parts): (&str, Vec<String>) = match self {
            Removal::Faults(faults) => {
                let fault = |it: &Timed<AnyFault>| match it.fault.stall() {
                    Some(stall) => format!("{} at {}", stall.name(names), it.shown_at()),
                    None => format!("`{}` at {}", it.fault.describe(names), it.at),
                };
                ("faults", faults.iter().map(fault).collect())
            }
            Removal::Operations(operations) => {
                let operation = |request: &Request<Value>| {
                    format!("`{}` of client {} at {}", request.op, request.client, request.at)
                };
                ("operations", operations.iter().map(operation).collect())
            }
            Removal::Network(_) => return "with a more reliable network".to_owned(),
        };
        match &parts[..] {
            [first, .., last] if parts.len() > LISTED_MAX => {
                format!("without {} {what}, from {first} to {last}", parts.len())
            }
            _ => format!("without {}", parts.join(" and ")),
        }
    }

    pub(super) fn released(self) -> RemovedCause {
        match self {
            Removal::Faults(faults) => RemovedCause::Faults(fault::split(faults).0),
            Removal::Operations(operations) => RemovedCause::Operations(operations),
            Removal::Network(network) => RemovedCause::Network(network),
        }
    }
}

/// For example ``without `crash n3` at 2s``.
impl fmt::Display for RemovedCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let removal = match self {
            RemovedCause::Faults(faults) if faults.is_empty() => {
                return f.write_str("without some faults of services");
            }
            RemovedCause::Faults(faults) => Removal::Faults(fault::merge(faults, &[])),
            RemovedCause::Operations(operations) => Removal::Operations(operations.clone()),
            RemovedCause::Network(network) => Removal::Network(network.clone()),
        };
        f.write_str(&removal.describe(&NodeNames::NUMBERED))
    }
}
