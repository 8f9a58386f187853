//! Tests ordinary asynchronous services. Their servers and clients have their own tasks and
//! sockets, and do not implement [`Node`](splitbrain::Node).
//!
//! Write the code for tokio and compile it with `madsim-tokio`, which has the same API. Each server
//! and each client is a separate madsim node. Otherwise, tests work as for all protocols: a
//! scenario specifies the faults, the clients record a history, and failing seeds can be shrunk and
//! replayed. See `examples/register` for a complete example.
//!
//! Faults have these effects:
//!
//! * A partition delays the data of existing connections until it ends, as TCP does. New
//!   connections are refused. Data in flight always arrives, even if the scenario drops messages in
//!   flight.
//! * Lost packets only cause delays, because madsim sends them again.
//! * A crash deletes the memory of a process. There is no simulated disk.
//!
//! These features are not deterministic in madsim 0.2.34 and must not be used: `tokio::select!`
//! without `biased`, `tokio::sync::watch`, and functions of the standard library that get data from
//! the system. Hash maps of the standard library are deterministic: madsim sets their random state
//! for the first runtime of a thread, and each run has its own thread.

use crate::Madsim;
use crate::cluster::Cluster;
use crate::driver::{Drive, ProcessStart, Shared};
use madsim::task::spawn_local;
use splitbrain::NodeId;
use splitbrain::engine::EngineFeature;
use std::marker::PhantomData;
use std::rc::Rc;

pub use splitbrain::service::{Process, ProcessInfo, Service, ip};

#[doc(hidden)]
#[deprecated(note = "renamed to `ProcessInfo`")]
pub type Place = ProcessInfo;

/// The engine that runs a service. Pass it to
/// [`ProtocolEntry::on`](splitbrain::case::ProtocolEntry::on).
pub type Running<S> = Madsim<Process<S>, Services<S>>;

/// Runs the servers and clients of a service.
#[derive(Debug)]
pub struct Services<S>(PhantomData<S>);

impl<S: Service> Drive<Process<S>> for Services<S> {
    const IS_SERVICE: bool = true;

    fn live(shared: Rc<Shared<Process<S>>>, node: NodeId) -> impl Future<Output = ()> + 'static {
        live::<S>(shared, node)
    }

    /// A service sends its data directly through madsim, so this crate cannot add delays or
    /// duplicates.
    fn refuse(feature: EngineFeature<'_>) -> Result<(), String> {
        match feature {
            EngineFeature::Network(network) if !network.latency.tail.is_never() => {
                Err("has no `latency.tail` for a service".to_owned())
            }
            EngineFeature::Network(network) if !network.duplication.is_never() => {
                Err("has no `duplication` for a service".to_owned())
            }
            _ => Ok(()),
        }
    }
}

async fn live<S: Service>(shared: Rc<Shared<Process<S>>>, node: NodeId) {
    let ProcessStart { config: process, op_arrived } = shared.start(node);
    if node.index() < process.servers {
        S::serve(process).await;
        let returned = |cluster: &mut Cluster<_>| cluster.halt(node, "it has returned".to_owned());
        shared.with(returned);
        return;
    }
    loop {
        op_arrived.notified().await;
        while let Some((id, op)) = shared.with(|cluster| cluster.take_pending_op(node)) {
            let shared = shared.clone();
            spawn_local(async move {
                let outcome = S::call(process, op).await;
                shared.with(|cluster| cluster.end_op(id, outcome));
            });
        }
    }
}
