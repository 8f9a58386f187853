//! A server that hands out numbered tickets, and its client. Both use the SDK of Antithesis for their
//! assertions.
//!
//! `tickets serve FILE [--no-sync]` or `tickets take ADDRESS`
#![expect(clippy::disallowed_methods, reason = "this is an ordinary program")]

use antithesis_sdk::{antithesis_init, assert_always, assert_sometimes};
use serde_json::json;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, ToSocketAddrs as _};
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_millis(300);

/// No test takes this many tickets, so one assertion never holds.
const TICKETS_MAX: u64 = 1_000_000;

/// The file has one byte for each ticket.
fn serve(path: &Path, syncs: bool) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    File::open(path.parent().unwrap_or(path))?.sync_all()?;
    for stream in TcpListener::bind("0.0.0.0:7000")?.incoming() {
        file.write_all(b".")?;
        if syncs {
            file.sync_all()?;
        }
        let ticket = file.metadata()?.len();
        assert_sometimes!(ticket == TICKETS_MAX, "the tickets run out", &json!({}));
        // The client may be gone.
        let _ = stream?.write_all(&ticket.to_be_bytes());
    }
    Ok(())
}

fn take_one(address: &str) -> io::Result<u64> {
    let address = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let (mut stream, mut bytes) = (TcpStream::connect_timeout(&address, TIMEOUT)?, [0; 8]);
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.read_exact(&mut bytes)?;
    Ok(u64::from_be_bytes(bytes))
}

fn take(address: &str) -> ! {
    let mut last = 0;
    loop {
        let taken = take_one(address);
        assert_sometimes!(taken.is_err(), "a request fails", &json!({}));
        if let Ok(ticket) = taken {
            assert_always!(
                ticket > last,
                "tickets increase",
                &json!({ "ticket": ticket, "last": last })
            );
            last = ticket;
        }
        sleep(Duration::from_millis(200));
    }
}

fn main() -> io::Result<()> {
    antithesis_init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["serve", file] => serve(Path::new(file), true),
        ["serve", file, "--no-sync"] => serve(Path::new(file), false),
        ["take", address] => take(address),
        _ => Err(io::Error::other("expected `serve FILE [--no-sync]` or `take ADDRESS`")),
    }
}
