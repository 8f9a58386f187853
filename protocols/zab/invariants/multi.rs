//! A `multi` takes effect completely or not at all.

use super::reference::Reference;
use super::server;
use super::transcript::{Step, Transcript, reads_transcript};
use crate::zab::znodes::Action;
use crate::zab::{Peer, Zxid};
use splitbrain_core::{Cluster, Invariant, NodeId, NodeMap, Violation};

/// After a `multi`, the tree of each server has the effects of all its steps. If one step cannot be
/// performed, the tree has none of them (Javadoc of `ZooKeeper.multi`).
#[derive(Clone, Debug, Default)]
pub struct Multi {
    /// `None` until a client calls `multi`, so that other runs cost nothing.
    reference: Option<Reference>,
    transcript: Transcript,
    checked: NodeMap<Zxid>,
}

impl Invariant<Peer> for Multi {
    fn property(&self) -> &'static str {
        "multi"
    }

    reads_transcript!();

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        let steps = self.transcript.take();
        if steps.iter().any(|(_, step)| matches!(step, Step::Call { action: Action::Multi(_), .. }))
        {
            self.reference.get_or_insert_default();
        }
        let Some(reference) = &mut self.reference else {
            return Ok(());
        };
        reference.read(&cluster, touched, &steps);
        let Some(server) = server(&cluster, touched) else {
            return Ok(());
        };
        let delivered = server.delivered();
        let checked = self.checked.insert(touched, delivered).unwrap_or_default();
        let Some((zxid, answer)) = reference.last_multi(checked, delivered) else {
            return Ok(());
        };
        let Some(difference) = reference.at(delivered).and_then(|at| at.difference(server.tree()))
        else {
            return Ok(());
        };
        let what = format!(
            "the multi in transaction {zxid} must have the result `{answer}`, but afterwards \
             {touched} has {difference}"
        );
        self.violated(what)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{ClientState, State, observe};
    use super::*;
    use crate::zab::znodes::{Call, Change, MultiStep, Refusal};

    #[test]
    fn the_first_step_of_a_failed_multi_is_a_violation() {
        let call = Call::multi(&[
            MultiStep::Write(Call::SetData { path: "/".into(), data: "a".into(), version: None }),
            MultiStep::Check { path: "/missing".into(), version: None },
        ]);
        let client = ClientState::new(1).called(1, &call).into();
        let mut invariant = Multi::default();
        assert_eq!(observe(&mut invariant, &[&State::down(), &client]), Ok(()));
        let refused = State::new().connected().change_tree(1, 1, &Change::Refused(Refusal::NoNode));
        assert_eq!(observe(&mut invariant.clone(), &[&refused.delivered()]), Ok(()));
        let partial = State::new().connected().set_root(1, 1, "a").delivered();
        assert_eq!(
            observe(&mut invariant, &[&partial]).unwrap_err().what,
            "the multi in transaction 1.1 must have the result `refused: NoNode`, but afterwards n1 \
             has `a, version 1` at /, and not `, version 0`"
        );
    }
}
