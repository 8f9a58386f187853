//! Invariant: clients know the instances that run.

use crate::discovery::Label;
use crate::eureka::{Action, Instance, Message, Peer, Settings};
use splitbrain_core::{
    Cluster, Effect, Input, Invariant, Links, NodeId, NodeMap, SortedMap, Status, Time, Violation,
};
use std::time::Duration;

/// While no link is cut, a client knows every instance that has been registered for longer than
/// [`Settings::settled`], even if peers crash and restart.
///
/// This is only checked while one of the peers has been running for so long that it knows all
/// instances.
///
/// Source: the purpose of `syncUp` and `waitTimeInMsWhenSyncEmpty` in Eureka, and of its
/// heartbeats.
#[derive(Clone, Debug)]
pub struct LiveInstancesListed {
    settings: Settings,
    links: Links,
    /// Whether no link is cut.
    all_connected: bool,
    /// When a link was last cut or restored.
    links_since: Time,
    /// Since when each node has been running without a pause.
    up_since: Vec<Option<Time>>,
    /// The registrations of the processes on each client, according to its messages.
    registrations: NodeMap<SortedMap<Label, Registration>>,
}

#[derive(Clone, Copy, Debug)]
struct Registration {
    /// The field `since` of its requests, which tells it from earlier ones of the same name.
    id: u64,
    /// When the client first received a peer's consent.
    accepted_at: Option<Time>,
}

impl LiveInstancesListed {
    /// Creates the invariant for nodes with these settings.
    pub fn new(settings: &Settings) -> LiveInstancesListed {
        LiveInstancesListed {
            settings: *settings,
            links: Links::all_connected(0),
            all_connected: true,
            links_since: Time::ZERO,
            up_since: Vec::new(),
            registrations: NodeMap::new(),
        }
    }
}

impl Invariant<Peer> for LiveInstancesListed {
    fn property(&self) -> &'static str {
        "live-instances-listed"
    }

    fn reads_traffic(&self) -> bool {
        true
    }

    fn on_input(&mut self, cluster: Cluster<'_, Peer>, node: NodeId, input: Input<'_, Peer>) {
        let registrations = self.registrations.or_default(node);
        match input {
            Input::Start => registrations.clear(),
            Input::Message { message: Message::Accepted(request), .. } => {
                let registration = registrations.get_mut(&request.instance.name);
                if let Some(registration) = registration.filter(|it| it.id == request.since) {
                    registration.accepted_at.get_or_insert(cluster.now);
                }
            }
            _ => {}
        }
    }

    fn on_effects(
        &mut self,
        cluster: Cluster<'_, Peer>,
        node: NodeId,
        effects: &[Effect<Peer>],
    ) -> Result<(), Violation> {
        let Some(client) = cluster.node(node).and_then(Peer::client) else { return Ok(()) };
        let registrations = self.registrations.or_default(node);
        for effect in effects {
            if let Effect::Send { message: Message::Request(request), .. } = effect
                && request.action != Action::Cancel
                && !registrations.contains_key(&request.instance.name)
            {
                let registration = Registration { id: request.since, accepted_at: None };
                registrations.insert(request.instance.name.clone(), registration);
            }
        }
        registrations.retain(|name, _| client.processes.contains_key(name));
        Ok(())
    }

    fn observe(&mut self, cluster: Cluster<'_, Peer>, touched: NodeId) -> Result<(), Violation> {
        self.up_since.resize(cluster.len(), Some(Time::ZERO));
        let up_since = &mut self.up_since[touched.index()];
        let is_up = cluster.status(touched) == Status::Up;
        *up_since = is_up.then(|| up_since.unwrap_or(cluster.now));
        if self.links != *cluster.links() {
            self.links.clone_from(cluster.links());
            self.all_connected = self.links == Links::all_connected(cluster.len());
            self.links_since = cluster.now;
        }
        let Some(known) = cluster.node(touched).and_then(Peer::client).map(|c| c.known_instances())
        else {
            return Ok(());
        };
        let servers = cluster.nodes().filter(|(_, peer)| peer.server().is_some()).count();
        let settled = self.settings.settled(servers);
        let is_longer = |since: Option<Time>, limit: Duration| {
            since.is_some_and(|since| cluster.now.since(since) > limit)
        };
        let is_settled = |node: NodeId| is_longer(self.up_since[node.index()], settled);
        let open = Duration::from_millis(self.settings.open_ms);
        let knows_all = |&(id, peer): &(NodeId, &Peer)| {
            peer.server().is_some() && is_longer(self.up_since[id.index()], open + settled)
        };
        if !self.all_connected
            || !is_longer(Some(self.links_since), settled)
            || !is_settled(touched)
            || !cluster.nodes().any(|node| knows_all(&node))
        {
            return Ok(());
        }
        for (&node, registrations) in self.registrations.iter().filter(|(id, _)| is_settled(**id)) {
            for (name, registration) in registrations {
                let instance = Instance { name: name.clone(), node };
                let is_known = known.is_some_and(|known| known.contains(&instance));
                if is_longer(registration.accepted_at, settled) && !is_known {
                    return self.violated(format!(
                        "{touched} does not know {name} on {node} at {}, although it is registered and no link has \
                         changed since {}",
                        cluster.now, self.links_since
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::TestCluster;
    use super::*;
    use crate::eureka::Request;
    use crate::eureka::client::application;

    #[test]
    fn a_live_instance_that_a_client_does_not_know_is_a_violation() {
        let settings = Settings::default();
        let limit = (settings.settled(1).as_millis() as u64) + settings.open_ms;
        let mut cluster = TestCluster::new(3);
        let mut invariant = LiveInstancesListed::new(&settings);
        let (node, status) = (NodeId::from_index(1), [Status::Up; 4]);
        let view = Cluster::new(Time::ZERO, &cluster.nodes, &status, &cluster.links);
        let instance = Instance { name: application(), node };
        let request = Request { action: Action::Register, instance, since: 0 };
        let (from, message) = (NodeId::from_index(0), Message::Request(request.clone()));
        invariant.on_effects(view, node, &[Effect::Send { to: from, message }]).unwrap();
        let message = &Message::Accepted(request);
        invariant.on_input(view, node, Input::Message { from, message });
        assert_eq!(cluster.observe(&mut invariant, 0, 1), Ok(()));
        assert_eq!(cluster.observe(&mut invariant, limit + 1, 1), Ok(()));
        let known = cluster.nodes[1].as_ref().unwrap().client().unwrap().known_instances();
        let partial: Vec<Instance> = known.unwrap().iter().skip(1).cloned().collect();
        cluster.fetch(1, partial);
        assert_eq!(cluster.observe(&mut invariant.clone(), limit, 1), Ok(()));
        let violation = cluster.observe(&mut invariant, limit + 1, 1).unwrap_err();
        assert!(violation.what.starts_with("n2 does not know app on n2 at"), "{violation}");
    }
}
