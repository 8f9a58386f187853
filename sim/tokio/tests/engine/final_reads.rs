//! The final reads find a server that has lost its data, or the run says that they have missed it.

use splitbrain::Seed;
use splitbrain::campaign::{Campaign, Coverage, Hooks, Recording, Summary};
use splitbrain::case::ProtocolEntry;
use splitbrain::check::models::register::{Op, Register, Ret};
use splitbrain::testing::ServiceProtocol;
use splitbrain_tokio::net::{TcpListener, TcpStream};
use splitbrain_tokio::{Outcome, ProcessInfo, Rng, Service, Tested, Tokio};
use std::cell::RefCell;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Each server has a copy of a register in memory. All clients write 1 to all servers.
#[derive(Debug)]
struct Copies<const READS_EVERYWHERE: bool>;

/// Writes this value unless it is zero, and returns the stored one.
async fn request(server: SocketAddr, value: i64) -> io::Result<i64> {
    let mut stream = TcpStream::connect(server).await?;
    stream.write_i64(value).await?;
    stream.read_i64().await
}

impl<const READS_EVERYWHERE: bool> Service for Copies<READS_EVERYWHERE> {
    type Op = Op;
    type Ret = Ret;

    async fn serve(process: ProcessInfo) {
        let listener = TcpListener::bind(process.address(80)).await.unwrap();
        let mut stored = 0;
        while let Ok((mut stream, _)) = listener.accept().await {
            stored = stored.max(stream.read_i64().await.unwrap());
            stream.write_i64(stored).await.unwrap();
        }
    }

    async fn call(process: ProcessInfo, op: Op) -> Outcome<Ret> {
        let servers = process.server_addresses(80);
        if let Op::Write(value) = op {
            for server in servers {
                request(server, value).await.unwrap();
            }
            return Outcome::Ok(Ret::Written);
        }
        let own = if READS_EVERYWHERE { process.id.index() % servers.len() } else { 0 };
        let value = request(servers[own], 0).await.unwrap();
        Outcome::Ok(Ret::Value((value != 0).then_some(value)))
    }
}

impl<const READS_EVERYWHERE: bool> Tested for Copies<READS_EVERYWHERE> {
    type Model = Register;

    fn operation(_: u64, _: &mut Rng) -> Op {
        Op::Write(1)
    }

    fn final_operations() -> Vec<Op> {
        vec![Op::Read]
    }
}

/// The third server crashes after the last write.
fn run<S: Tested>() -> (Summary, Vec<String>) {
    let text = "summary = 's'\nprotocol = 'service-under-test'\nduration = '5s'\n\
        cluster = { servers = 3, clients = 3 }\nworkload = { operations = 30, think = '1ms' }\n\
        [[nemesis]]\nfault = 'crash'\nvictims = 'n3'\nat = '4s'\nlasting = '100ms'";
    let entry = ProtocolEntry::on::<ServiceProtocol<S>, Tokio<S>>();
    let case = entry.load("copies", text, Path::new("copies.toml"), &[]).unwrap();
    let coverage = RefCell::new(Coverage::default());
    let mut recording = Recording::default();
    recording.coverage = Some(&coverage);
    let campaign = Campaign { seeds: 0..1, ..Campaign::default() };
    let summary =
        campaign.resume_recording(&*case, Summary::empty(Seed(0)), Hooks::none(), recording);
    (summary, coverage.into_inner().all_warnings(&*case))
}

#[test]
fn a_server_that_returns_empty_is_found() {
    let (summary, _) = run::<Copies<true>>();
    assert_eq!(summary.failures[0].1.property, "linearizability");
}

#[test]
fn a_crashed_server_that_all_clients_avoid_is_named() {
    let (summary, warnings) = run::<Copies<false>>();
    assert_eq!((summary.valid, warnings.len()), (1, 1), "{summary:?} {warnings:?}");
    assert!(warnings[0].starts_with("no final read has reached n3 "), "{warnings:?}");
}
