//! Tests folders, crashes at points, and what a crash loses.

use crate::support::{assert_contains, service, trace};
use splitbrain::Seed;
use splitbrain::run::{Script, Verdict};
use splitbrain::testing::{CRASHES, ServiceTest};
use splitbrain::world::TraceDetail;
use splitbrain_tokio::fs::{self, File, blocking};
use splitbrain_tokio::models::register::{Op, Register, Ret};
use splitbrain_tokio::net::{TcpListener, TcpStream};
use splitbrain_tokio::{Outcome, ProcessInfo, Rng, Service, Tested, Tokio, test};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::FileExt as _;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

const ONE_CRASH: &str =
    "[[nemesis]]\nfault = 'crash'\nvictims = 'one'\nat = '1s'\nlasting = '1s'\nunsynced = 'lost'";

#[test]
fn a_folder_can_be_synced_and_the_trace_names_the_losses() {
    service!(Files,
        server: {
            if fs::try_exists("data").await? {
                assert_eq!(fs::read_to_string("./data/journal").await?, "kept");
                assert_eq!(fs::read_to_string("data/old").await?, "");
                assert!(!fs::try_exists("data/new").await?);
                tracing::info!("recovered");
                return Ok(());
            }
            fs::create_dir("./data").await?;
            File::open(".").await?.sync_all().await?;
            fs::write("data/old", "").await?;
            let mut journal = File::create("data/journal").await?;
            journal.write_all(b"kept").await?;
            journal.sync_data().await?;
            let mut folder = File::open("data").await?;
            folder.sync_all().await?;
            assert!(folder.metadata().await?.is_dir());
            assert_eq!(folder.read_u8().await.unwrap_err().kind(), ErrorKind::IsADirectory);
            assert_eq!(folder.set_len(0).await.unwrap_err().kind(), ErrorKind::IsADirectory);
            assert_eq!(folder.read_at(&mut [0], 0).await.unwrap_err().kind(), ErrorKind::IsADirectory);
            assert_eq!(folder.write_at(b"x", 0).await.unwrap_err().kind(), ErrorKind::IsADirectory);
            assert_eq!(File::create("data").await.unwrap_err().kind(), ErrorKind::IsADirectory);
            assert_eq!(File::open("").await.unwrap_err().kind(), ErrorKind::NotFound);
            journal.write_all(b" and lost").await?;
            fs::write("data/new", "12345").await?;
            fs::remove_file("data/old").await?;
        },
        client: { String::new() },
    );
    let parts = [
        "loses bytes 4..13 of data/journal",
        "loses the creation of data/new",
        "loses the removal of data/old",
        "recovered",
    ];
    assert_contains(&trace::<Files>(ONE_CRASH), &parts);
}

#[test]
fn the_file_system_decides_whether_a_sync_of_a_file_stores_its_name() {
    service!(Unnamed,
        server: {
            tracing::info!("finds {:?}", fs::read_to_string("/d/link").await.ok());
            fs::DirBuilder::new().recursive(true).create("/d").await?;
            let _ = fs::symlink("/d/file", "/d/link").await;
            let mut file = File::create("/d/file").await?;
            file.write_all(b"data").await?;
            file.sync_all().await?;
        },
        client: { String::new() },
    );
    for (rules, is_found) in [("ext4", true), ("xfs", true), ("posix", false)] {
        let trace = trace::<Unnamed>(&format!("[disk]\nfile_system = '{rules}'\n{ONE_CRASH}"));
        assert_eq!(trace.contains("finds Some("), is_found, "{trace}");
    }
}

#[test]
fn crashes_keep_lose_and_tear_writes_by_default() {
    service!(Torn,
        server: {
            let file = blocking::File::options().write(true).create(true).open("/file")?;
            let found = blocking::read("/file")?;
            tracing::info!("finds {:?}", [found.first(), found.last()]);
            file.write_all_at(&[1; 1024], 0)?;
            file.sync_all()?;
            file.write_all_at(&[2; 1024], 0)?;
        },
        client: { String::new() },
    );
    let trace = trace::<Torn>(
        "[[nemesis]]\nfault = 'crash'\nvictims = 'one'\nevery = '30ms'\nlasting = '5ms'",
    );
    assert_contains(&trace, &["[Some(1), Some(1)]", "[Some(2), Some(2)]", "[Some(2), Some(1)]"]);
}

#[test]
fn destructors_cannot_sync_in_a_crash() {
    struct Journal(blocking::File);
    impl Drop for Journal {
        fn drop(&mut self) {
            self.0.sync_all().unwrap();
        }
    }
    service!(Careful,
        server: {
            let mut journal = Journal(blocking::File::create("/journal")?);
            blocking::File::open("/")?.sync_all()?;
            journal.0.write_all(b"123")?;
            std::future::pending::<()>().await;
        },
        client: { String::new() },
    );
    assert_contains(&trace::<Careful>(ONE_CRASH), &["loses bytes 0..3 of /journal"]);
}

/// A register in a file. With `EARLY`, it answers before its sync. With `THREAD`, it syncs in
/// `spawn_blocking`.
#[derive(Debug)]
pub(crate) struct Stored<const EARLY: bool, const THREAD: bool = false>;

impl<const EARLY: bool, const THREAD: bool> Stored<EARLY, THREAD> {
    /// Zero reads the register, other numbers are written.
    async fn answer(mut stream: TcpStream) -> io::Result<()> {
        let number = timeout(Duration::from_millis(200), stream.read_i64()).await??;
        if number == 0 {
            let text = fs::read_to_string("/value").await.unwrap_or_default();
            return stream.write_i64(text.parse().unwrap_or(0)).await;
        }
        fs::write("/next", number.to_string()).await?;
        if EARLY {
            stream.write_i64(number).await?;
        }
        if THREAD {
            let store = || {
                blocking::File::open("/next")?.sync_all()?;
                blocking::rename("/next", "/value")?;
                blocking::File::open("/")?.sync_all()
            };
            tokio::task::spawn_blocking(store).await??;
        } else {
            File::open("/next").await?.sync_all().await?;
            fs::rename("/next", "/value").await?;
            File::open("/").await?.sync_all().await?;
        }
        if EARLY { Ok(()) } else { stream.write_i64(number).await }
    }
}

impl<const EARLY: bool, const THREAD: bool> Service for Stored<EARLY, THREAD> {
    type Op = Op;
    type Ret = Ret;

    async fn serve(process: ProcessInfo) {
        let listener = TcpListener::bind(process.address(80)).await.unwrap();
        while let Ok((stream, _)) = listener.accept().await {
            let _ = Self::answer(stream).await;
        }
    }

    async fn call(_: ProcessInfo, op: Op) -> Outcome<Ret> {
        let ask = async {
            let mut stream = TcpStream::connect("n1:80").await?;
            stream.write_i64(if let Op::Write(number) = op { number } else { 0 }).await?;
            stream.read_i64().await
        };
        match (timeout(Duration::from_secs(1), ask).await, &op) {
            (Ok(Ok(value)), Op::Read) => Outcome::Ok(Ret::Value((value != 0).then_some(value))),
            (Ok(Ok(_)), _) => Outcome::Ok(Ret::Written),
            (_, Op::Read) => Outcome::Fail("no answer"),
            _ => Outcome::Info,
        }
    }
}

impl<const EARLY: bool, const THREAD: bool> Tested for Stored<EARLY, THREAD> {
    type Model = Register;

    fn operation(nth: u64, rng: &mut Rng) -> Op {
        if rng.below(2) == 0 { Op::Read } else { Op::Write(nth.cast_signed() + 1) }
    }
}

/// Returns the trace of the first of these seeds that fails.
fn first_failure<S: Tested>(test: ServiceTest<S, Tokio<S>>, seeds: u64) -> Option<String> {
    let case = test.servers(1).clients(2).case().unwrap();
    (0..seeds).find_map(|seed| {
        let report = case.run(Seed(seed), &Script::DRAWN, Some(TraceDetail::Notes));
        let events = report.trace.iter().flat_map(|trace| &trace.events);
        match report.verdict {
            Verdict::Invalid(finding) => assert_eq!(finding.property, "linearizability"),
            Verdict::Valid => return None,
            Verdict::Unknown(reason) => panic!("seed {seed}: {reason}"),
        }
        Some(events.map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    })
}

fn crash_at(points: &str) -> String {
    format!(
        "fault = 'crash-at'\npoint = {points}\nvictims = 'one'\nevery = '2s'\nlasting = '300ms'"
    )
}

#[test]
fn crashes_find_an_answer_before_the_sync() {
    let parts = ["crash n1 just before a sync is durable", "n1  loses "];
    assert_contains(&first_failure(test::<Stored<true>>().crashes(), 3).unwrap(), &parts);
    assert_contains(&first_failure(test::<Stored<true, true>>().crashes(), 3).unwrap(), &parts);
    // This sync takes no time, so crashes at random times never find the bug.
    assert_eq!(first_failure(test::<Stored<true, true>>().faults(CRASHES), 3), None);
    let after_send = test::<Stored<true, true>>().faults(&crash_at("'after-send'"));
    assert_contains(&first_failure(after_send, 3).unwrap(), &["just after sending a message"]);
}

#[test]
fn a_correct_server_survives_a_crash_at_each_point() {
    fn check<S: Tested>(point: &str) {
        let test = test::<S>().servers(1).clients(2).duration("10s").faults(&crash_at(point));
        let summary = test.seeds(1).run().unwrap();
        assert!(summary.stats.crashes_at_a_point > 0, "{point}");
    }
    for point in ["'before-sync'", "'after-sync'", "'after-send'", "'compaction'"] {
        check::<Stored<false>>(point);
        check::<Stored<false, true>>(point);
    }
}

#[test]
fn partitions_cut_clients_off_from_a_single_server() {
    let summary = test::<Stored<false>>().partitions().servers(1).seeds(1).run().unwrap();
    assert!(summary.stats.partitions > 0 && summary.stats.ops_info > 0, "{:?}", summary.stats);
}
