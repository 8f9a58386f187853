//! An acceptor never forgets a promise.

use super::server;
use crate::paxos::{Ballot, Peer};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// The promise of an acceptor never decreases below a ballot that it has answered, not even after a
/// crash (§2.2, §2.5).
#[derive(Clone, Debug, Default)]
pub struct PromisesKept {
    answered: NodeMap<Ballot>,
}

impl Invariant<Peer> for PromisesKept {
    fn property(&self) -> &'static str {
        "promises-kept"
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        let answered = self.answered.or_default(touched);
        if server.promised() < *answered {
            let what = format!(
                "{touched} has promised ballot {answered}, but now accepts ballot {}",
                server.promised()
            );
            return self.violated(what);
        }
        *answered = server.answered().max(*answered);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{State, observe};
    use super::*;

    #[test]
    fn a_forgotten_promise_is_a_violation() {
        let mut invariant = PromisesKept::default();
        let promised = State::new().promised(3);
        assert_eq!(observe(&mut invariant, &[&promised]), Ok(()));
        assert_eq!(observe(&mut invariant, &[&State::down()]), Ok(()));
        let forgotten = State::new().promised(2);
        let violation = observe(&mut invariant, &[&forgotten]).unwrap_err();
        assert_eq!(violation.what, "n1 has promised ballot 3.n1, but now accepts ballot 2.n1");
    }
}
