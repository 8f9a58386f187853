//! Decides when a node gets the messages that have reached it.
//!
//! The first message of each process is `init`. Many nodes handle each message in its own thread,
//! so a message right behind `init` could still overtake it. Therefore other messages wait until
//! the node shows that it has handled `init`. They cannot all wait for `init_ok`, because a node may
//! ask services and other nodes before it answers.

use super::{Cluster, Event};
use crate::message::{Message, Place};
use std::time::Duration;

/// A node may also wait for other nodes before it sends anything. So it gets their messages this
/// long after `init`, even if it is silent.
const SILENCE_MAX: Duration = Duration::from_secs(5);

/// The state of the process of a node. The later stages of a process are greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// There is no process. Messages are dropped.
    #[default]
    Down,
    /// `init` is on the way. Other messages wait.
    Started,
    /// The node has got `init`. Other messages wait.
    Silent,
    /// The node has sent something. Only the requests of clients wait.
    Talking,
    /// The node has answered `init`.
    Ready,
}

#[derive(Debug, Default)]
pub(super) struct Inbox {
    stage: Stage,
    /// The address of the client that sends `init` to the current process.
    init_client: usize,
    /// The arrivals that wait for a later stage, with their numbers in the queue of events.
    early: Vec<(u64, Event)>,
    /// If the node is paused, the lines that it gets when it resumes.
    paused: Option<Vec<String>>,
}

impl Inbox {
    /// Whether a message of this sender has to wait.
    pub(super) fn holds(&self, from: Place) -> bool {
        match self.stage {
            Stage::Down | Stage::Ready => false,
            Stage::Started | Stage::Silent => from != Place::Client(self.init_client),
            Stage::Talking => matches!(from, Place::Client(_)),
        }
    }

    pub(super) fn hold(&mut self, number: u64, arrival: Event) {
        self.early.push((number, arrival));
    }

    /// Whether no process gets this message: there is none, or it is `init` for an earlier one.
    pub(super) fn drops(&self, from: Place, message: &Message) -> bool {
        let is_earlier = matches!(from, Place::Client(client) if client < self.init_client);
        self.stage == Stage::Down || is_earlier && message.kind() == "init"
    }
}

impl Cluster {
    /// Sends `init` to a new process of a node.
    pub(super) fn send_init(&mut self, node: usize) {
        let body = serde_json::json!({
            "type": "init", "node_id": self.plan.names[node], "node_ids": self.plan.names,
        });
        self.inboxes[node].init_client = self.send_setup(node, body);
        self.inboxes[node].stage = Stage::Started;
    }

    pub(super) fn is_down(&self, node: usize) -> bool {
        self.inboxes[node].stage == Stage::Down
    }

    /// Drops the messages to a node until it starts again. Returns whether it was paused.
    pub(super) fn set_down(&mut self, node: usize) -> bool {
        self.set_stage(node, Stage::Down);
        self.inboxes[node].paused.take().is_some()
    }

    fn set_stage(&mut self, node: usize, stage: Stage) {
        self.inboxes[node].stage = stage;
        // With their old numbers, the messages come before those that were sent later.
        for (number, arrival) in std::mem::take(&mut self.inboxes[node].early) {
            self.links.on_the_way += 1;
            self.queue.insert((self.stage.now(), number), arrival);
        }
    }

    /// Notes that a node has sent a message.
    pub(super) fn hear(&mut self, node: usize, to: Place) {
        let Inbox { stage, init_client, .. } = self.inboxes[node];
        let shown = if to == Place::Client(init_client) { Stage::Ready } else { Stage::Talking };
        if stage >= Stage::Silent && shown > stage {
            self.set_stage(node, shown);
        }
    }

    /// Stops waiting for the first message of the process that has got `init` from this client.
    pub(super) fn end_silence(&mut self, node: usize, init_client: usize) {
        if self.inboxes[node].init_client == init_client {
            self.hear(node, Place::Node(node));
        }
    }

    /// Passes a message to a node that is not down.
    pub(super) fn deliver(&mut self, node: usize, line: String) {
        let inbox = &mut self.inboxes[node];
        if let Some(lines) = &mut inbox.paused {
            return lines.push(line);
        }
        if inbox.stage == Stage::Started {
            inbox.stage = Stage::Silent;
            let event = Event::EndSilence { node, init_client: inbox.init_client };
            self.schedule(self.stage.now() + SILENCE_MAX, event);
        }
        self.write_line(node, &line);
    }

    pub(super) fn pause(&mut self, node: usize) {
        self.inboxes[node].paused.get_or_insert_default();
        self.nodes.set_paused(node, true);
    }

    pub(super) fn resume(&mut self, node: usize) {
        self.meters[node].read_at = self.stage.now();
        self.nodes.set_paused(node, false);
        for line in self.inboxes[node].paused.take().unwrap_or_default() {
            self.deliver(node, line);
        }
    }
}
