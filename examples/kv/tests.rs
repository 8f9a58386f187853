use crate::{Server, request};
use axum::http::{Method, StatusCode};
use splitbrain_tokio::models::key_value::{KeyValue, Op, Ret};
use splitbrain_tokio::{Failure, Outcome, ProcessInfo, Rng, Service, Tested, test};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::timeout;

#[derive(Debug)]
struct Store<const LOCAL_READS: bool>;

impl<const LOCAL_READS: bool> Service for Store<LOCAL_READS> {
    type Op = Op;
    type Ret = Ret;

    async fn serve(process: ProcessInfo) {
        let (servers, index) = (process.server_addresses(80), process.id.index());
        let server = Server { servers, index, local_reads: LOCAL_READS, values: Mutex::default() };
        let _ = server.run().await;
    }

    async fn call(process: ProcessInfo, op: Op) -> Outcome<Ret> {
        let servers = process.server_addresses(80);
        let path = format!("/kv/{}", op.key());
        let answer = match &op {
            Op::Put { value, .. } => request(servers[0], Method::PUT, &path, value),
            // Each client reads from its nearest server.
            _ => request(servers[process.id.index() % servers.len()], Method::GET, &path, ""),
        };
        let answer = timeout(Duration::from_secs(1), answer).await;
        match (op, answer) {
            (Op::Put { .. }, Ok(Ok((StatusCode::OK, _)))) => Outcome::Ok(Ret::Written),
            // The write may still take effect.
            (Op::Put { .. }, _) => Outcome::Info,
            (_, Ok(Ok((StatusCode::OK, value)))) => Outcome::Ok(Ret::Value(Some(value.into()))),
            (_, Ok(Ok((StatusCode::NOT_FOUND, _)))) => Outcome::Ok(Ret::Value(None)),
            _ => Outcome::Fail("no answer"),
        }
    }
}

impl<const LOCAL_READS: bool> Tested for Store<LOCAL_READS> {
    type Model = KeyValue;

    fn operation(nth: u64, rng: &mut Rng) -> Op {
        let key = ["x", "y"][rng.below(2) as usize].into();
        match rng.below(3) {
            0 => Op::Put { key, value: nth.to_string().into() },
            _ => Op::Get { key },
        }
    }

    fn final_operations() -> Vec<Op> {
        ["x", "y"].map(|key| Op::Get { key: key.into() }).into()
    }
}

#[test]
fn reads_from_the_leader_are_linearizable() -> Result<(), Failure> {
    test::<Store<false>>().partitions().run()?;
    Ok(())
}

#[ignore = "it fails, as the guide explains"]
#[test]
fn local_reads_are_linearizable() -> Result<(), Failure> {
    test::<Store<true>>().partitions().run()?;
    Ok(())
}

#[test]
fn local_reads_are_stale() {
    let failure = local_reads_are_linearizable().unwrap_err().to_string();
    assert!(failure.contains("linearizability") && failure.contains("shrunk"), "{failure}");
}
