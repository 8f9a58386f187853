//! Checks that the members want to run the children that the clients have asked for.

use super::{Fingerprint, fingerprint};
use crate::discovery::Label;
use crate::replicated_registry::{Dot, Key, Member, Op};
use splitbrain_core::{Cluster, Input, NodeId, NodeMap, SortedSet};

/// `StartChild` leads to a wish, which only `StopChild` removes. Without this rule, a child that no
/// member runs would look correct as soon as its wish is lost too.
#[derive(Clone, Debug, Default)]
pub(super) struct Wishes {
    /// The wishes that each member knew after its previous event.
    known: NodeMap<(Fingerprint, Vec<(Dot, Label)>)>,
    /// The wishes that a member knew when it was asked to stop their child.
    withdrawn: SortedSet<Dot>,
    /// The child of the operation that is being handled, and whether it must run.
    requested: Option<(Label, bool)>,
}

fn wishes_for(member: &Member, child: &Label) -> Vec<Dot> {
    member.registrations.of(&Key::Wanted(child.clone())).collect()
}

impl Wishes {
    pub(super) fn on_input(
        &mut self,
        cluster: Cluster<'_, Member>,
        node: NodeId,
        input: Input<'_, Member>,
    ) {
        match input {
            Input::Start | Input::Operation { op: Op::Leave { .. }, .. } => {
                self.known.remove(&node);
            }
            Input::Operation { op: Op::StartChild { child }, .. } => {
                self.requested = Some((child.clone(), true));
            }
            Input::Operation { op: Op::StopChild { child }, .. } => {
                self.requested = Some((child.clone(), false));
                let member = cluster.node(node).into_iter();
                self.withdrawn.extend(member.flat_map(|member| wishes_for(member, child)));
            }
            _ => {}
        }
    }

    /// Checks a member after its handler.
    pub(super) fn check(&mut self, node: NodeId, member: &Member) -> Result<(), String> {
        if let Some((child, must_run)) = self.requested.take()
            && !member.swim.is_away()
            && wishes_for(member, &child).is_empty() == must_run
        {
            let verb = if must_run { "start" } else { "stop" };
            return Err(format!("{node} ignores the request to {verb} the child {child}"));
        }
        let (seen, known) = self.known.or_default(node);
        if std::mem::replace(seen, fingerprint(member)) == fingerprint(member) {
            return Ok(());
        }
        let is_lost =
            |dot: &Dot| !member.registrations.contains(dot) && !self.withdrawn.contains(dot);
        if let Some((_, child)) = known.iter().find(|(dot, _)| is_lost(dot)) {
            return Err(format!(
                "{node} drops the request to run the child {child}, although nobody has stopped it"
            ));
        }
        known.clear();
        for child in member.registrations.wanted() {
            known.extend(wishes_for(member, child).into_iter().map(|dot| (dot, child.clone())));
        }
        Ok(())
    }
}
