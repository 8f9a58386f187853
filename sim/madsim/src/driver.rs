//! The tasks that run a node in madsim.

use crate::cluster::Cluster;
use crate::process::Outgoing;
use madsim::net::{Endpoint, NetSim};
use madsim::task::spawn_local;
use madsim::time::{self, TimeHandle};
use send_wrapper::SendWrapper;
use splitbrain::engine::EngineFeature;
use splitbrain::engine::parts::Delays;
use splitbrain::service::ip;
use splitbrain::{Node, NodeId, Time};
use std::cell::RefCell;
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc};

/// The number of tasks that receive messages. In madsim, each receive operation takes a
/// millisecond, so several must run at the same time.
const RECEIVERS: usize = 32;

/// The tag of all messages. madsim requires a tag, because a receiver can select messages by their
/// tag.
const TAG: u64 = 0;

/// The code that a process runs from its start to its end.
pub trait Drive<N: Node>: 'static {
    /// Whether the code uses the sockets of madsim itself, and has no disk. The engine then sees no
    /// handler calls, and counts the packets of madsim as events.
    const IS_SERVICE: bool = false;

    /// Runs the process. The engine calls this at each start of the process.
    fn live(shared: Rc<Shared<N>>, node: NodeId) -> impl Future<Output = ()> + 'static;

    /// Rejects a feature of a scenario that this code does not support, although madsim does.
    ///
    /// # Errors
    /// Returns a description of the unsupported feature.
    fn refuse(_feature: EngineFeature<'_>) -> Result<(), String> {
        Ok(())
    }
}

/// Runs a node: calls its handlers and executes their effects.
#[derive(Debug)]
pub struct Nodes;

impl<N: Node + 'static> Drive<N> for Nodes {
    fn live(shared: Rc<Shared<N>>, node: NodeId) -> impl Future<Output = ()> + 'static {
        run_node(shared, node)
    }
}

/// The data that all tasks of a run share.
pub struct Shared<N: Node> {
    /// `None` while the runtime does not run. The engine then owns the cluster.
    pub(crate) cluster: RefCell<Option<Box<Cluster<N>>>>,
    /// Wakes the engine when an operation or the run has ended.
    pub(crate) wake_engine: Notify,
}

/// A message in madsim's network. madsim requires `Send`, so it is wrapped in a `SendWrapper`. This
/// is correct because each run has a single thread.
pub(crate) struct Envelope<M> {
    pub(crate) from: NodeId,
    /// When the node sent it, as in the trace.
    pub(crate) created_at: Time,
    /// When madsim began to send it, which is a little later.
    pub(crate) sent_at: Time,
    pub(crate) message: M,
}

/// Returns the virtual time since the start of the run.
pub(crate) fn now() -> Time {
    Time::ZERO + TimeHandle::current().elapsed()
}

/// Waits until this time, but at least a millisecond, which is the minimum of madsim.
pub(crate) async fn sleep_until(at: Time) {
    time::sleep(at.since(now())).await;
}

fn address(node: NodeId) -> SocketAddr {
    (ip(node), 1).into()
}

impl<N: Node> fmt::Debug for Shared<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

impl<N: Node> Shared<N> {
    /// Sets the current time and calls `change` with the cluster.
    pub(crate) fn with<R>(&self, change: impl FnOnce(&mut Cluster<N>) -> R) -> R {
        let mut cluster = self.cluster.borrow_mut();
        let cluster = cluster.as_mut().expect("tasks run only while they own the cluster");
        cluster.now = now();
        let result = change(cluster);
        if cluster.finding.is_some() || !cluster.recorder.ended.is_empty() {
            self.wake_engine.notify_one();
        }
        result
    }
}

pub(crate) struct ProcessStart<C> {
    pub(crate) config: C,
    /// Notifies the process of a new operation.
    pub(crate) op_arrived: Rc<Notify>,
}

impl<N: Node> Shared<N> {
    /// Starts the node of a process.
    pub(crate) fn start(&self, node: NodeId) -> ProcessStart<N::Config> {
        self.with(|cluster| {
            cluster.start(node);
            let process = &cluster.processes[node.index()];
            ProcessStart { config: process.config.clone(), op_arrived: process.op_arrived.clone() }
        })
    }
}

/// Starts a node and runs it until it stops.
async fn run_node<N: Node + 'static>(shared: Rc<Shared<N>>, node: NodeId) {
    let bound = Endpoint::bind(address(node)).await;
    let endpoint = bound.expect("the previous process was killed, so its address is free");
    let (sender, mut inbox) = mpsc::unbounded_channel();
    for _ in 0..RECEIVERS {
        spawn_local(receive(endpoint.clone(), sender.clone()));
    }
    let ProcessStart { op_arrived, .. } = shared.start(node);
    loop {
        send_all(&shared, &endpoint, node);
        if shared.with(|cluster| cluster.is_over(node)) {
            return;
        }
        let next_at = shared.with(|cluster| cluster.processes[node.index()].next_at());
        let event_is_due = async {
            match next_at {
                Some(at) => sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = op_arrived.notified() => shared.with(|cluster| while cluster.invoke_next_op(node) {}),
            Some(envelope) = inbox.recv() => {
                let envelope = SendWrapper::take(envelope);
                shared.with(|cluster| cluster.deliver(node, envelope));
            }
            // Only one event at a time, because its handler may stop the node or change its timers.
            () = event_is_due => { shared.with(|cluster| cluster.process_due_event(node)); }
        }
    }
}

/// Receives messages from madsim and passes them to the node. This is a separate task, because a
/// cancelled receive operation would lose its message.
async fn receive<M: 'static>(
    endpoint: Endpoint,
    inbox: mpsc::UnboundedSender<SendWrapper<Envelope<M>>>,
) {
    while let Ok((payload, _)) = endpoint.recv_from_raw(TAG).await {
        // Only this crate sends messages, so the type is always correct.
        if let Ok(envelope) = payload.downcast()
            && inbox.send(*envelope).is_err()
        {
            return;
        }
    }
}

/// Sends the waiting messages of a node. Each message has its own task, because madsim needs a
/// millisecond to send one.
fn send_all<N: Node + 'static>(shared: &Rc<Shared<N>>, endpoint: &Endpoint, from: NodeId) {
    let outgoing = shared.with(|cluster| {
        let outgoing = std::mem::take(&mut cluster.processes[from.index()].outgoing).into_iter();
        outgoing.map(|message| (message, tail_delay(cluster))).collect::<Vec<_>>()
    });
    for (Outgoing { to, created_at, message }, delay) in outgoing {
        let (shared, endpoint) = (shared.clone(), endpoint.clone());
        spawn_local(async move {
            let envelope = Envelope { from, created_at, sent_at: now(), message };
            if !delay.is_zero() {
                time::sleep(delay).await;
            }
            let payload = Box::new(SendWrapper::new(envelope));
            let sent = endpoint.send_to_raw(address(to), TAG, payload).await;
            debug_assert!(sent.is_ok(), "sending a datagram does not fail");
            shared.with(|cluster| count_sent(cluster, from, to, created_at));
        });
    }
}

/// Returns the additional delay of a message. It is zero unless the latency has a long tail and
/// this message is in it.
fn tail_delay<N: Node>(cluster: &mut Cluster<N>) -> Duration {
    let latency = cluster.profile.latency;
    if latency.tail.is_never() || !latency.tail.hits(cluster.network_rng.next_u64()) {
        return Duration::ZERO;
    }
    let tail = splitbrain::Latency { tail: splitbrain::Ratio::ALWAYS, ..latency };
    let delay = Duration::from_nanos(Delays::new(&tail).draw(cluster.network_rng.next_u64()));
    // madsim adds the usual latency.
    delay.saturating_sub(latency.mean.0)
}

/// Counts the last message as dropped if madsim has dropped it. madsim does not report this, but
/// its message counter contains only accepted messages.
fn count_sent<N: Node>(cluster: &mut Cluster<N>, from: NodeId, to: NodeId, created_at: Time) {
    let accepted = NetSim::current().stat().msg_count;
    if accepted > cluster.messages_accepted {
        cluster.messages_accepted = accepted;
        if cluster.nodes[to.index()].is_none() {
            cluster.recorder.stats.dropped_at_dead_node += 1;
            cluster.trace_lost(from, to, created_at, "the receiver is down");
        }
    } else if cluster.links.connected(from, to) {
        cluster.recorder.stats.dropped_by_loss += 1;
        cluster.trace_lost(from, to, created_at, "lost");
    } else {
        cluster.recorder.stats.dropped_by_partition += 1;
        cluster.trace_lost(from, to, created_at, "the link is cut");
    }
}
