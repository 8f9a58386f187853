//! `multi`: several writes in one transaction (Javadoc of `ZooKeeper.multi`).

use super::action::Action;
use super::call::{Call, Path, Refusal, SessionId};
use super::tree::{Change, Tree};
use crate::zab::zxid::Zxid;
use serde::{Deserialize, Serialize};

/// A step of a [`multi`](Action::Multi).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum MultiStep {
    /// Requires that a znode exists, and changes nothing.
    Check {
        /// Its path.
        path: Path,
        /// The expected version, if it matters.
        version: Option<u64>,
    },
    /// A [`Call::Create`], [`Call::Delete`] or [`Call::SetData`]. Any other call makes the servers
    /// refuse the `multi` with [`Refusal::NoNode`].
    #[serde(untagged)]
    Write(Call),
}

impl MultiStep {
    /// The path of the znode.
    pub fn path(&self) -> Path {
        match self {
            MultiStep::Check { path, .. }
            | MultiStep::Write(
                Call::Create { path, .. }
                | Call::Delete { path, .. }
                | Call::SetData { path, .. }
                | Call::GetData { path, .. }
                | Call::GetChildren { path, .. },
            ) => path.clone(),
            MultiStep::Write(Call::Sync) => "/".into(),
        }
    }
}

impl Tree {
    /// Tries the steps on a copy of the tree, so that a failed `multi` leaves no trace.
    pub(super) fn prepare_multi(&self, session: SessionId, steps: Vec<MultiStep>) -> Change {
        let (mut copy, mut done) = (self.clone(), Vec::new());
        for step in steps {
            let change = copy.prepare_step(session, &step);
            copy.apply(Zxid::ZERO, session, &change);
            done.push(match change {
                Change::Refused(_) if bug!(KeepsPartOfMulti) && !done.is_empty() => break,
                Change::Refused(_) => return change,
                Change::Create { path, data, owner } => {
                    let ephemeral = owner.is_some();
                    MultiStep::Write(Call::Create { path, data, ephemeral, sequential: false })
                }
                _ => step,
            });
        }
        Change::multi(&done)
    }

    pub(super) fn prepare_step(&self, session: SessionId, step: &MultiStep) -> Change {
        match step {
            MultiStep::Check { path, version } => {
                self.check(path, *version).map_or_else(Change::Refused, |_| Change::Nothing)
            }
            MultiStep::Write(call)
                if call.has_effect() && matches!(Action::from(call), Action::Call(_)) =>
            {
                self.prepare_call(session, call)
            }
            MultiStep::Write(_) => Change::Refused(Refusal::NoNode),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use splitbrain_core::{NodeId, Time};

    /// The Javadoc of `ZooKeeper.multi`: all operations are executed, or none.
    #[test]
    fn a_multi_performs_all_steps_or_none() {
        let session = SessionId { client: NodeId::from_index(3), since: Time::ZERO };
        let mut tree = Tree::default();
        let mut multi = |steps: &[MultiStep]| {
            let change = tree.prepare_call(session, &Call::multi(steps));
            tree.apply(Zxid { epoch: 1, counter: 1 }, session, &change);
            format!("{}; {} znodes", change.answer(), tree.znodes().len())
        };
        let create = |path: &str, sequential| {
            let (path, data) = (path.into(), "".into());
            MultiStep::Write(Call::Create { path, data, ephemeral: false, sequential })
        };
        let check = |version| MultiStep::Check { path: "/a".into(), version: Some(version) };
        assert_eq!(multi(&[create("/a", false), check(1)]), "refused: BadVersion; 1 znodes");
        let steps = [create("/a", false), check(0), create("/a/n-", true), create("/a/n-", true)];
        assert_eq!(multi(&steps), "[/a /a /a/n-0000000000 /a/n-0000000001]; 4 znodes");
        for wrong in [Call::Sync, Call::multi(&[])] {
            let steps = [create("/b", false), MultiStep::Write(wrong)];
            assert_eq!(multi(&steps), "refused: NoNode; 4 znodes");
        }
    }
}
