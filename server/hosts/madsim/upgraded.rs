//! Starts servers with the journals of a release under madsim. They upgrade their journals and
//! admit each other with the code of deployed servers. The workload and the check of the history
//! are those of [`RaftKv`].

use crate::admission::Gate;
use crate::admission::records::recorded_incarnation;
use crate::hosted::{PowerGuard, SYNC_TIME, address, connect, random_time, seed};
use crate::upgrade::add_identity;
use madsim::rand::random;
use prometheus_client::registry::Registry;
use splitbrain::protocol::{Given, HistoryOf, Judgement, OpOf, Protocol, RetOf};
use splitbrain::{Cluster, NodeId, Outcome, Rng};
use splitbrain_catalog::RaftKv;
use splitbrain_hosts::{
    Admission, Decision, FileJournal, Handle, Identity, Introduction, Network, NetworkSettings,
    NodeIo, PowerLossDisk, Refusal, host, listen,
};
use splitbrain_madsim::service::{Process, ProcessInfo, Service};
use splitbrain_protocols::raft::{Op, Ret, Settings};
use splitbrain_protocols::service::{self, Config, Peer, Server};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::{fs, io};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

/// Three servers with the journals of a release.
#[derive(Debug)]
pub(crate) struct Upgraded;

/// The number of upgrades in all runs that a crash has undone.
pub(crate) static REPEATED_UPGRADES: AtomicU64 = AtomicU64::new(0);

/// The state that outlives the processes of a run.
#[derive(Default)]
struct Machines {
    configs: Vec<Config>,
    /// The release whose journals the servers start with.
    commit: Option<&'static str>,
    disks: BTreeMap<NodeId, (TempDir, Arc<PowerLossDisk>)>,
    clients: BTreeMap<NodeId, Handle<Peer>>,
    /// The incarnation of each server at its latest start.
    incarnations: BTreeMap<NodeId, u64>,
    /// The servers that have the released data and the records of all incarnations.
    complete: BTreeSet<NodeId>,
    /// All disks are right, so any final refusal is an error.
    refusal: Option<String>,
}

thread_local! {
    /// Each run has its own thread, so this is the state of one run.
    static MACHINES: RefCell<Machines> = RefCell::default();
}

fn with_machines<R>(use_machines: impl FnOnce(&mut Machines) -> R) -> R {
    MACHINES.with_borrow_mut(use_machines)
}

/// A gate whose final refusals make the run fail.
#[derive(Debug)]
struct Observed(Arc<Gate>);

impl Admission for Observed {
    fn prepare(&self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        self.0.prepare()
    }
    fn introduce(&self) -> Introduction {
        self.0.introduce()
    }
    fn admit<'a>(
        &'a self,
        server: &'a Introduction,
    ) -> Pin<Box<dyn Future<Output = Decision> + Send + 'a>> {
        self.0.admit(server)
    }
    fn on_admitted(&self, by: &Introduction) {
        self.0.on_admitted(by);
    }
    fn on_refused(&self, by: &Introduction, refusal: &Refusal) {
        if refusal.is_final {
            with_machines(|machines| machines.refusal = Some(refusal.reason.clone()));
        }
        self.0.on_refused(by, refusal);
    }
}

/// Returns the disk of a server, and whether it was used before.
async fn disk(id: NodeId) -> (Arc<PowerLossDisk>, bool) {
    if let Some(disk) = with_machines(|machines| Some(machines.disks.get(&id)?.1.clone())) {
        // madsim may still be dropping the previous process, which has the journal open.
        while disk.regain_power().is_none() {
            sleep(Duration::from_millis(1)).await;
        }
        return (disk, true);
    }
    // Only the journals of the first release are converted, so most runs use these.
    let drawn = match random::<u64>() % 10 {
        0 => "57afd724",
        5 => "529eeecc",
        _ => "598694c",
    };
    let commit = with_machines(|machines| *machines.commit.get_or_insert(drawn));
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/released");
    let journal = fs::read(released.join(format!("{commit}/{id}.journal"))).unwrap();
    let folder = tempfile::tempdir().expect("the temporary folder can be written");
    fs::write(folder.path().join("journal"), journal).unwrap();
    // A slow disk delays the start of the node, but not that of its network.
    let sync_time = SYNC_TIME / 10 + random_time(60);
    let disk = PowerLossDisk::new(folder.path(), Some(sync_time)).expect("the journal exists");
    with_machines(|machines| machines.disks.insert(id, (folder, disk.clone())));
    (disk, false)
}

/// Runs a server as `server/serve.rs` does. The disk loses its power when this future is dropped.
async fn run_server(process: ProcessInfo) {
    let id = process.id;
    with_machines(|machines| machines.complete.remove(&id));
    let (disk, was_used) = disk(id).await;
    let power = PowerGuard { disk, may_damage: false, may_cut: false };
    let (mut journal, records) = FileJournal::open_on(&power.disk).expect("the journal opens");
    let (records, identity) = if let Some(identity) = journal.identity() {
        (records, identity.clone())
    } else {
        REPEATED_UPGRADES.fetch_add(u64::from(was_used), Ordering::Relaxed);
        let new = Identity {
            cluster: "kept".to_owned(),
            node: id,
            incarnation: random::<u64>().max(1),
            founders: process.servers().collect(),
            upgraded: false,
            backup: 0,
        };
        add_identity(Path::new("data"), &mut journal, records, new).expect("the founders are right")
    };
    with_machines(|machines| machines.incarnations.insert(id, identity.incarnation));
    let listener = loop {
        // The tasks of the previous start may still have the address.
        match listen(address(id)).await {
            Ok(listener) => break listener,
            Err(_) => sleep(Duration::from_millis(1)).await,
        }
    };
    let gate = Gate::new(identity, None);
    let peers = process.servers().filter(|peer| *peer != id);
    let peers = peers.map(|peer| (peer, address(peer).to_string())).collect();
    let recorder = NodeId::from_index(1000 + id.index());
    let mut registry = Registry::default();
    let (network, mut inboxes) = Network::start_with_admission(
        listener,
        &[id, recorder],
        peers,
        NetworkSettings::default(),
        Some(Arc::new(Observed(gate.clone()))),
        &mut registry,
    );
    let mut start = |id, index: usize, journal| {
        let io = NodeIo {
            id,
            seed: seed(),
            network: network.clone(),
            inbox: inboxes.remove(0),
            journal,
        };
        host::<Peer>(with_machines(|machines| machines.configs[index].clone()), io, &mut registry)
    };
    let (server, server_task) = start(id, id.index(), Some((journal, records)));
    let (client, client_task) = start(recorder, process.servers, None);
    gate.set_server(server.clone());
    tokio::select! {
        biased;
        ended = server_task => panic!("{id} {ended}"),
        ended = client_task => panic!("{recorder} {ended}"),
        reason = gate.refused(process.servers().collect()) => panic!("{id}: {reason}"),
        () = gate.clone().keep_records(|op| client.invoke(op)) => {}
        () = observe(id, &server) => {}
    }
}

/// Reports whether a server is complete. Never returns.
async fn observe(id: NodeId, server: &Handle<Peer>) {
    loop {
        let complete = server.look(|peer| peer.server().is_some_and(is_complete)).await;
        with_machines(|machines| match complete {
            Some(true) => machines.complete.insert(id),
            _ => machines.complete.remove(&id),
        });
        sleep(Duration::from_millis(100)).await;
    }
}

fn is_complete(server: &Server) -> bool {
    let value = |key: &str| server.store().get(key).map(ToString::to_string);
    let has_key = |number| {
        value(&format!("config/k{number}")) == (number != 7).then(|| format!("value {number}"))
    };
    let incarnations = with_machines(|machines| machines.incarnations.clone());
    let is_recorded = |(id, own)| recorded_incarnation(server, id) == Some(own);
    value("greeting").as_deref() == Some("hello")
        && (1..=40).all(has_key)
        && incarnations.into_iter().all(is_recorded)
}

/// Returns the client node of this process. Starts it if necessary. Clients never crash.
async fn client(process: ProcessInfo) -> Handle<Peer> {
    if let Some(client) = with_machines(|machines| machines.clients.get(&process.id).cloned()) {
        return client;
    }
    let mut registry = Registry::default();
    let (network, inbox) = connect(process, &mut registry).await;
    let io = NodeIo { id: process.id, seed: seed(), network, inbox, journal: None };
    let config = with_machines(|machines| machines.configs[process.id.index()].clone());
    let (client, task) = host::<Peer>(config, io, &mut registry);
    with_machines(|machines| machines.clients.insert(process.id, client.clone()));
    tokio::spawn(task);
    client
}

impl Service for Upgraded {
    type Op = Op;
    type Ret = Ret;

    async fn serve(process: ProcessInfo) {
        if !with_machines(|machines| machines.disks.contains_key(&process.id)) {
            // Some servers start together, and others after a leader was elected without them.
            sleep(random_time([1, 50, 3000][random::<u64>() as usize % 3])).await;
            // The nemesis rarely hits the short time of the upgrade itself.
            while random::<bool>() {
                let _ = timeout(random_time(400), Box::pin(run_server(process))).await;
            }
        }
        Box::pin(run_server(process)).await;
    }

    async fn call(process: ProcessInfo, op: Op) -> Outcome<Ret> {
        let Op::Kv(op) = op else {
            return Outcome::Fail("the workload only uses the store");
        };
        client(process).await.invoke(service::Op::Kv(op)).await.map(|ret| match ret {
            service::Ret::Kv(ret) => Ret::Kv(ret),
            other => panic!("{other} is no answer of the store"),
        })
    }
}

impl Protocol for Upgraded {
    type Node = Process<Self>;
    type Settings = Settings;
    const NAME: &'static str = "upgraded-service";
    const HISTORY_PROPERTY: Option<&'static str> = RaftKv::HISTORY_PROPERTY;

    fn validate(given: Given<'_, Settings>) -> Result<(), String> {
        RaftKv::validate(given)
    }
    fn nodes(given: Given<'_, Settings>) -> Vec<ProcessInfo> {
        let (servers, clients) = (given.cluster.servers.get(), given.cluster.clients.get());
        let settings = service::Settings { raft: *given.settings, ..service::Settings::default() };
        with_machines(|machines| machines.configs = service::cluster(servers, clients, settings));
        ProcessInfo::all(servers, clients)
    }
    fn invoked_at(given: Given<'_, Settings>) -> Vec<NodeId> {
        RaftKv::invoked_at(given)
    }
    fn operation(
        given: Given<'_, Settings>,
        nth: u64,
        previous: Option<(&OpOf<Self>, &RetOf<Self>)>,
        rng: &mut Rng,
    ) -> Op {
        RaftKv::operation(given, nth, previous, rng)
    }
    fn final_operations(given: Given<'_, Settings>) -> Vec<Op> {
        RaftKv::final_operations(given)
    }
    fn converged(_: Cluster<'_, Process<Self>>) -> Result<(), String> {
        with_machines(|Machines { refusal, complete, .. }| match refusal {
            Some(reason) => Err(format!("a server was refused: {reason}")),
            None if complete.len() == 3 => Ok(()),
            None => Err(format!("only {complete:?} have the released data and all records")),
        })
    }
    fn judge(history: &HistoryOf<Self>, budget_steps: u64) -> Judgement {
        RaftKv::judge(history, budget_steps)
    }
    fn write_history(history: &HistoryOf<Self>, out: &mut dyn io::Write) -> io::Result<()> {
        RaftKv::write_history(history, out)
    }
}
