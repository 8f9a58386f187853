//! Two threads take two locks in opposite orders. Others wait for another lock, or for work.

use std::sync::{Condvar, Mutex, MutexGuard, RwLock};
use std::thread;
use std::time::Duration;

static ACCOUNTS: [Mutex<u32>; 2] = [Mutex::new(0), Mutex::new(0)];
static TABLE: RwLock<u32> = RwLock::new(0);

#[inline(always)]
fn take<T>(lock: &Mutex<T>) -> MutexGuard<'_, T> {
    lock.lock().unwrap() // line of take
}

#[inline(never)]
fn transfer(from: usize) {
    let _first = take(&ACCOUNTS[from]);
    thread::sleep(Duration::from_millis(1));
    *take(&ACCOUNTS[1 - from]) += 1; // line of transfer
}

#[inline(never)]
fn audit() {
    drop(TABLE.read()); // line of audit
}

#[inline(never)]
fn idle() {
    let (queue, work) = (Mutex::new(()), Condvar::new());
    drop(work.wait(take(&queue))); // line of idle
}

fn main() {
    let _table = TABLE.write();
    thread::spawn(|| transfer(0));
    thread::spawn(|| transfer(1));
    thread::Builder::new().name("auditor".to_owned()).spawn(audit).unwrap();
    thread::spawn(idle);
    thread::sleep(Duration::from_millis(10));
    println!("ready");
    thread::sleep(Duration::from_secs(1000)); // line of main
}
