//! Tests upgrades: the journals of earlier releases, and the replacement of one server after the
//! other.
//!
//! With `SPLITBRAIN_OLD_PROGRAM=FILE`, the rolling upgrade starts with this `splitbrain` of an
//! earlier release. Without the variable, it starts with the current program.

use super::cluster::{Cluster, SPLITBRAIN};
use super::keys::Client;
use super::load::Load;
use super::members::{RAFT, get, wait_until_recorded, write};
use hyper::Method;
use splitbrain_core::{Purpose, Seed};
use splitbrain_server::request::Connection;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

fn released(name: &str) -> Vec<u8> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    fs::read(folder.join(name)).expect("cannot read the released file")
}

fn set_released_journal(cluster: &Cluster, commit: &str, index: usize) {
    cluster.set_journal(index, &released(&format!("{commit}/n{}.journal", index + 1)));
}

/// Returns three servers that are down, with the journals of a release.
fn released_cluster(commit: &str) -> Cluster {
    let cluster = Cluster::unformatted(3, "");
    for index in 0..3 {
        let text = fs::read_to_string(cluster.config(index)).unwrap();
        fs::write(cluster.config(index), text.replace("\"test\"", "\"kept\"")).unwrap();
        set_released_journal(&cluster, commit, index);
    }
    cluster
}

/// Checks that all servers run and have the data of the released journals.
async fn expect_released_data(cluster: &mut Cluster) {
    for index in 0..3 {
        cluster.wait_until_caught_up(index).await;
        wait_until_recorded(cluster, index).await;
        let client = Client(cluster.http()[index].clone());
        assert_eq!(&client.get("/v1/keys/greeting").await.body()[..], b"hello");
        let page = client.json("/v1/keys?prefix=config/").await;
        let keys = page["keys"].as_array().unwrap();
        assert_eq!(keys.len(), 39, "{page}");
        for key in keys {
            let number = key["key"].as_str().unwrap().strip_prefix("config/k").unwrap();
            assert!(number != "7" && key["value"] == format!("value {number}"), "{key}");
        }
        assert_eq!(client.json("/v1/services/web").await["instances"][0]["service"], "web");
    }
    for index in 0..3 {
        assert!(!cluster.has_exited(index), "{}", cluster.read_log(index));
    }
}

fn expect_no_refusal(cluster: &Cluster) {
    for index in 0..3 {
        let log = cluster.read_log(index);
        assert!(!log.contains("refuses this server"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_journals_of_each_release_open_although_servers_are_killed_meanwhile() {
    let mut rng = Seed(1).stream(Purpose::User(0));
    for commit in ["598694c", "57afd724", "529eeecc"] {
        let mut cluster = released_cluster(commit);
        for nth in 0..15 {
            let index = if nth < 3 { nth } else { rng.index(3) };
            cluster.kill(index);
            cluster.start(index);
            sleep(Duration::from_millis(rng.below(3 + 10 * nth as u64))).await;
        }
        expect_released_data(&mut cluster).await;
        expect_no_refusal(&cluster);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_can_be_repeated_for_all_servers_but_not_for_one() {
    let mut cluster = released_cluster("598694c");
    for late in [0, 2] {
        for index in 0..3 {
            cluster.kill(index);
            set_released_journal(&cluster, "598694c", index);
        }
        // One server is upgraded after the others have continued without it.
        for index in (0..3).filter(|index| *index != late) {
            cluster.start(index);
        }
        cluster.wait_until_caught_up(1).await;
        write(&cluster, 1, "new").await;
        cluster.start(late);
        expect_released_data(&mut cluster).await;
    }
    expect_no_refusal(&cluster);
    // The old journal lacks what the server has acknowledged since its upgrade.
    cluster.kill(1);
    set_released_journal(&cluster, "598694c", 1);
    cluster.start(1);
    assert_eq!(cluster.wait_for_exit(1).await.code(), Some(2));
    for index in [0, 2] {
        assert_eq!(get(&cluster, index, "new").await, 200);
    }
}

/// Replaces one server after the other while clients write, and then goes back in the same way.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_upgrade_keeps_the_history_linearizable() {
    let old = std::env::var_os("SPLITBRAIN_OLD_PROGRAM").unwrap_or(SPLITBRAIN.into());
    // With these settings, a server that returns needs a snapshot of the other release.
    let raft = format!("{RAFT}snapshot_entries = 30\nsnapshot_keeps = 0\n");
    let mut cluster = Cluster::unformatted(3, &raft);
    cluster.program = old.clone().into();
    for index in 0..3 {
        cluster.run(index, "--format").unwrap();
    }
    cluster.start_all().await;
    let load = Load::start(cluster.http(), 6, 1);
    load.wait_for(100).await;
    for program in [SPLITBRAIN.into(), old] {
        cluster.program = program.into();
        // The leader is the second server, so that both releases lead a mixed cluster.
        let leader = cluster.leader(0).await;
        for index in [(leader + 1) % 3, leader, (leader + 2) % 3] {
            cluster.stop(index).await;
            load.wait_for(100).await;
            cluster.start(index);
            cluster.wait_until_caught_up(index).await;
            load.wait_for(50).await;
        }
    }
    load.finish().await;
    expect_no_refusal(&cluster);
}

/// The first release wrote no identity into its journals. `single.journal` is that of a cluster
/// with one server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_journal_of_the_first_release_is_opened_and_receives_an_identity() {
    let mut cluster = Cluster::unformatted(3, RAFT);
    cluster.set_journal(0, &released("598694c/single.journal"));
    // The first release accepted any list of peers, and computed the majority from it. This version
    // does not start with a wrong list.
    cluster.start(0);
    assert_eq!(cluster.wait_for_exit(0).await.code(), Some(2));
    let log = cluster.read_log(0);
    let expected = "created for a cluster of n1, but `[peers]` contains n1, n2, n3";
    assert!(log.contains(expected), "{log}");
    cluster.configure(0, 0..1, RAFT);
    for _ in 0..2 {
        cluster.start(0);
        cluster.wait_until_caught_up(0).await;
        let mut connection = Connection::to(&cluster.http()[0]).await.unwrap();
        for (key, expected) in [("greeting", "hello"), ("other", "written by the first release")] {
            let path = format!("/v1/keys/{key}");
            let answer = connection.ask(Method::GET, &path, String::new()).await.unwrap();
            assert_eq!(answer.body, expected);
        }
        // All servers of a cluster must keep the same number of changes, no matter when each of
        // them was upgraded. So this server keeps 1000, like the first release.
        let backup = connection.ask(Method::GET, "/v1/snapshot", String::new()).await.unwrap();
        assert!(backup.body.contains("\"keeps\":1000,"), "{}", backup.body);
        cluster.kill(0);
        let journal = fs::read(cluster.journal(0)).unwrap();
        assert!(journal.starts_with(b"splitjrn"));
    }
}
