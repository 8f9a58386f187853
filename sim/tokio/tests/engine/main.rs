//! Tests the engine: faults, clocks and random numbers here, and the rest in the modules.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the engine replaces the clocks of the system"
)]

use splitbrain::Seed;
use splitbrain::case::{Case, ProtocolEntry};
use splitbrain::check;
use splitbrain::protocol::{Contradiction, Given, HistoryOf, Judgement, OpOf, Protocol, RetOf};
use splitbrain::run::{Script, Verdict};
use splitbrain::service::Process;
use splitbrain::world::TraceDetail;
use splitbrain_tokio::fs::{self, File};
use splitbrain_tokio::net::{TcpListener, TcpStream};
use splitbrain_tokio::{Outcome, ProcessInfo, Rng, Service, Tokio};
use std::collections::BTreeSet;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

/// Implements a protocol whose clients repeat one operation without arguments.
macro_rules! protocol {
    ($service:ty, $name:literal, $judge:expr) => {
        impl Protocol for $service {
            type Node = Process<Self>;
            type Settings = ();
            const NAME: &'static str = $name;
            const HISTORY_PROPERTY: Option<&'static str> = Some("answers");

            fn nodes(given: Given<'_, ()>) -> Vec<ProcessInfo> {
                ProcessInfo::all(given.cluster.servers.get(), given.cluster.clients.get())
            }
            fn operation(
                _: Given<'_, ()>,
                _: u64,
                _: Option<(&OpOf<Self>, &RetOf<Self>)>,
                _: &mut Rng,
            ) {
            }
            fn judge(history: &HistoryOf<Self>, _: u64) -> Judgement {
                $judge(history)
            }
        }
    };
}

// These modules use the macro.
mod disks;
mod final_reads;
mod net;
#[cfg(replaces_sockets)]
mod output;
#[cfg(replaces_sockets)]
mod sockets;
mod support;
#[cfg(replaces_sockets)]
mod system;

fn case<S: Service + Protocol<Node = Process<S>>>(faults: &str) -> Box<dyn Case> {
    let text = format!(
        "summary = 's'\nprotocol = '{}'\nduration = '10s'\n[cluster]\nservers = 2\nclients = 3\n{faults}",
        S::NAME
    );
    let entry = ProtocolEntry::on::<S, Tokio<S>>();
    entry.load("engine", &text, Path::new("engine.toml"), &[]).unwrap()
}

/// Hands out numbers. The last number is in a file, so that none is handed out twice after a crash.
#[derive(Debug)]
struct Numbers<const SYNC: bool>;

async fn next_number(sync: bool) -> io::Result<u64> {
    let last = fs::read_to_string("/last").await.unwrap_or_default();
    let next = last.parse().unwrap_or(0) + 1;
    let mut file = File::create("/new").await?;
    file.write_all(u64::to_string(&next).as_bytes()).await?;
    if sync {
        file.sync_all().await?;
    }
    fs::rename("/new", "/last").await?;
    if sync {
        fs::sync_dir("/").await?;
    }
    Ok(next)
}

impl<const SYNC: bool> Service for Numbers<SYNC> {
    type Op = ();
    type Ret = u64;

    async fn serve(process: ProcessInfo) {
        let listener = TcpListener::bind(process.address(80)).await.expect("the port is free");
        loop {
            let Ok((mut stream, _)) = listener.accept().await else { continue };
            let number = next_number(SYNC).await.expect("the disk works");
            let _ = stream.write_u64(number).await;
        }
    }

    async fn call(process: ProcessInfo, (): ()) -> Outcome<u64> {
        let answer = async {
            let mut stream = TcpStream::connect(process.server_addresses(80)[0]).await?;
            stream.read_u64().await
        };
        match timeout(Duration::from_secs(1), answer).await {
            Ok(Ok(number)) => Outcome::Ok(number),
            _ => Outcome::Info,
        }
    }
}

fn numbers_are_unique<Op: Clone>(history: &check::History<Op, u64>) -> Judgement {
    let mut seen = BTreeSet::new();
    for operation in history.operations().expect("the history is complete") {
        if let check::Outcome::Ok(number) = operation.outcome
            && !seen.insert(number)
        {
            let what = format!("{number} was handed out twice");
            return Judgement::Invalid { what, contradiction: Contradiction::default() };
        }
    }
    Judgement::Valid
}

protocol!(Numbers<true>, "numbers", numbers_are_unique);
protocol!(Numbers<false>, "unsynced-numbers", numbers_are_unique);

const CRASHES: &str =
    "[[nemesis]]\nfault = 'crash'\nvictims = 'one'\nevery = '2s'\nlasting = '500ms'";

#[test]
fn a_crash_removes_only_unsynced_data() {
    let verdict = |case: &dyn Case, seed| case.run(Seed(seed), &Script::DRAWN, None).verdict;
    let synced = case::<Numbers<true>>(CRASHES);
    for seed in 0..5 {
        assert_eq!(verdict(&*synced, seed), Verdict::Valid);
    }
    let unsynced = case::<Numbers<false>>(CRASHES);
    assert!((0..5).any(|seed| matches!(verdict(&*unsynced, seed), Verdict::Invalid(_))));
}

/// Each fault in the list happens, and the service recovers from all of them.
#[test]
fn the_service_recovers_from_faults_of_the_network_the_disk_and_the_processes() {
    let faults = [
        "fault = 'partition'\nbetween = [['n1'], ['n3']]\ndirection = 'out'\nat = '1s'",
        "fault = 'degrade'\nvictims = 'one'\nloss = '1/4'\nat = '2s'",
        "fault = 'clog'\nvictims = 'one'\nat = '3s'",
        "fault = 'slow-sync'\nvictims = 'one'\nsync = { min = '10ms', mean = '90ms' }\nat = '4s'",
        "fault = 'pause'\nvictims = 'one'\nat = '5s'",
        "fault = 'crash'\nvictims = 'one'\nat = '6s'",
        "fault = 'partition'\nshape = 'halves'\nin_flight = 'cut'\nat = '7s'",
    ];
    let faults = faults.map(|fault| format!("[[nemesis]]\n{fault}\nlasting = '600ms'\n"));
    // A packet that was lost and one that was cut in flight must still arrive in order.
    let case = case::<Numbers<true>>(&format!("[network]\nloss = '1/20'\n{}", faults.concat()));
    for seed in 0..3 {
        let report = case.run(Seed(seed), &Script::DRAWN, None);
        assert_eq!(report.verdict, Verdict::Valid);
        assert_eq!(report.faults.len(), 7);
        assert!(report.stats.ops_ok > 50, "{:?}", report.stats);
    }
}

#[test]
fn unsupported_faults_are_refused_by_name() {
    let entry = ProtocolEntry::on::<Random, Tokio<Random>>();
    let text = "summary = 's'\nprotocol = 'random'\nduration = '10s'\n[cluster]\nservers = 1\n\
        [[nemesis]]\nfault = 'drift'\nvictims = 'one'\nppm = [1, 2]\nat = '1s'\nlasting = '1s'";
    let error = entry.load("engine", text, Path::new("engine.toml"), &[]).unwrap_err().to_string();
    assert!(error.starts_with("engine.toml:7: ") && error.contains("`drift`"), "{error}");
}

#[test]
fn unsupported_properties_of_links_are_refused() {
    let entry = ProtocolEntry::on::<Random, Tokio<Random>>();
    let error = |table: &str| {
        let text = format!(
            "summary = 's'\nprotocol = 'random'\nduration = '10s'\n\
             [cluster]\nservers = 2\n{table}\ncapacity = {{ bytes_per_s = 200, queue_bytes = 300 }}"
        );
        entry.load("engine", &text, Path::new("engine.toml"), &[]).unwrap_err().to_string()
    };
    let network = error("[network]");
    assert!(network.contains("has no `capacity`"), "{network}");
    let link = error("[[network.links]]\nfrom = 'n1'\nto = 'n2'");
    assert!(link.contains("has no `capacity`"), "{link}");
    let fault = error("[[nemesis]]\nfault = 'degrade'\nvictims = 'one'\nat = '1s'\nlasting = '1s'");
    assert!(fault.starts_with("engine.toml:7: ") && fault.contains("has no `capacity`"), "{fault}");
}

#[test]
fn events_of_tracing_appear_in_traces() {
    let case = case::<Random>("");
    let report = case.run(Seed(0), &Script::DRAWN, Some(TraceDetail::Notes));
    let events = report.trace.expect("the run was traced").events;
    let line = events.iter().find(|event| event.to_string().contains("waiting"));
    let line = line.expect("clients log a line").to_string();
    assert!(line.contains("INFO engine: waiting ms=7"), "{line}");
}

/// Answers with a hash, the date and a duration. In an ordinary program, they differ in each run.
#[derive(Debug)]
struct Random;

impl Service for Random {
    type Op = ();
    type Ret = String;

    async fn serve(_: ProcessInfo) {
        std::future::pending::<()>().await;
    }

    async fn call(_: ProcessInfo, (): ()) -> Outcome<String> {
        tracing::info!(ms = 7, "waiting");
        let started = Instant::now();
        sleep(Duration::from_millis(7)).await;
        let hash = RandomState::new().hash_one("text");
        let date = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Outcome::Ok(format!("{hash} {date:?} {:?}", started.elapsed()))
    }
}

protocol!(Random, "random", |_| Judgement::Valid);

#[cfg(replaces_clocks)]
#[test]
fn clocks_and_random_numbers_depend_only_on_the_seed() {
    let case = case::<Random>("");
    let digest = |seed| case.run(Seed(seed), &Script::DRAWN, None).digest;
    assert_eq!(digest(1), digest(1));
    assert_ne!(digest(1), digest(2));
}

/// Replay files of released versions contain such digests.
#[test]
fn digests_stay_the_same() {
    let case = case::<Numbers<true>>(CRASHES);
    let digests = [0, 1].map(|seed| case.run(Seed(seed), &Script::DRAWN, None).digest);
    assert_eq!(digests, [16_963_530_615_496_855_827, 8_354_330_251_021_845_468]);
}
