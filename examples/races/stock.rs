//! The service of stock.go, with a thread for each connection.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

static STOCK: Mutex<()> = Mutex::new(());
static IS_SOLD: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];
static BALANCES: [Mutex<i64>; 2] = [Mutex::new(0), Mutex::new(0)];

fn reserve(bug: &str, item: usize) -> bool {
    let mut guard = (bug != "unlocked").then(|| STOCK.lock());
    if IS_SOLD[item].load(Relaxed) {
        return false;
    }
    if bug == "two-halves" || bug == "logged" {
        drop(guard);
        if bug == "logged" {
            println!("the item is in stock");
        }
        guard = Some(STOCK.lock());
    }
    IS_SOLD[item].store(true, Relaxed);
    drop(guard);
    true
}

fn transfer(bug: &str, from: usize) -> bool {
    let first = if bug.starts_with("deadlock") { from } else { 0 };
    let mut one = BALANCES[first].lock().unwrap();
    if bug == "deadlock-logged" {
        println!("a transfer begins");
    }
    let mut other = BALANCES[1 - first].lock().unwrap();
    let amount = if first == from { 1 } else { -1 };
    *one -= amount;
    *other += amount;
    true
}

fn serve(bug: &str, mut connection: &TcpStream) -> io::Result<()> {
    for line in BufReader::new(connection).lines() {
        let line = line?;
        let (action, number) = line.split_once(' ').expect("an action and a number");
        let action = if action == "reserve" { reserve } else { transfer };
        let answer = action(bug, number.parse().expect("a number"));
        connection.write_all(format!("{answer}\n").as_bytes())?;
    }
    Ok(())
}

fn main() -> io::Result<()> {
    let bug: &str = std::env::args().nth(1).expect("the name of a bug").leak();
    for connection in TcpListener::bind("0.0.0.0:8080")?.incoming() {
        let connection = connection?;
        std::thread::spawn(move || serve(bug, &connection));
    }
    Ok(())
}
