//! The committed transactions of each process, with their reads and writes.

use crate::ProcessId;
use crate::transactions::anomalies::Anomalies;
use crate::transactions::grouped::Grouped;
use crate::transactions::history::{History, Key, Micro, Seen, Status, Value};
use crate::transactions::report::Unfit;
use crate::transactions::versions::{Lookup, Version, check_steps, committed, written_versions};
use rustc_hash::FxHashMap;

/// Stands for the writer of a key without a value, and for the predecessor of a process's first
/// transaction.
pub(crate) const NO_TRANSACTION: u32 = u32::MAX;

/// A read of a key that the transaction had not written before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub(crate) key: Key,
    /// The writer, or [`NO_TRANSACTION`].
    pub(crate) writer: u32,
}

/// The place of a transaction within its process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    pub(crate) session: u32,
    pub(crate) place: u32,
}

/// The transactions of a history, in the form that checks of weak levels need.
#[derive(Debug, Default)]
pub(crate) struct Scan {
    /// The committed transactions of each process, in order.
    sessions: Grouped<u32>,
    /// The place of each transaction. Meaningless for those that did not commit.
    pub(crate) places: Vec<Place>,
    committed: Vec<bool>,
    /// The reads of each transaction.
    reads: Grouped<Read>,
    /// The keys that each transaction wrote, sorted, each once.
    writes: Grouped<Key>,
    pub(crate) keys: usize,
}

impl Scan {
    pub(crate) fn reads(&self, transaction: u32) -> &[Read] {
        self.reads.of(transaction as usize)
    }

    /// Returns the written keys, sorted.
    pub(crate) fn writes(&self, transaction: u32) -> &[Key] {
        self.writes.of(transaction as usize)
    }

    /// Returns the number of processes.
    pub(crate) fn session_count(&self) -> usize {
        self.sessions.count()
    }

    /// Returns the committed transactions of a process, in order.
    pub(crate) fn session(&self, session: u32) -> &[u32] {
        self.sessions.of(session as usize)
    }

    /// Returns the committed transactions of each process.
    pub(crate) fn sessions(&self) -> impl Iterator<Item = &[u32]> {
        (0..self.session_count() as u32).map(|session| self.session(session))
    }

    /// Returns the transaction before this one in its process, or [`NO_TRANSACTION`].
    pub(crate) fn previous(&self, transaction: u32) -> u32 {
        let Place { session, place } = self.places[transaction as usize];
        match place.checked_sub(1) {
            None => NO_TRANSACTION,
            Some(before) => self.session(session)[before as usize],
        }
    }

    /// Returns the committed transactions in order of their invocations.
    pub(crate) fn committed(&self) -> impl Iterator<Item = u32> {
        let all = (0..).zip(&self.committed);
        all.filter_map(|(transaction, committed)| committed.then_some(transaction))
    }

    /// Reads a history. Also returns the anomalies of single reads.
    pub(crate) fn new(history: &History) -> Result<(Scan, Anomalies), Unfit> {
        check_steps(history, false)?;
        let written = written_versions(history);
        let lookup = Lookup::new(history, &written)?;
        let (committed, keys) = (committed(history), history.key_count());
        let mut scan = Scan { committed, keys, ..Scan::default() };
        let mut found = Anomalies::default();
        scan.add_transactions(history, &written, &lookup, &mut found);
        let transactions = history.transactions().iter();
        scan.set_processes(transactions.map(|transaction| transaction.process));
        Ok((scan, found))
    }

    /// Builds a scan from the reads and the sorted writes of each transaction.
    pub(super) fn of_parts(
        history: &History,
        committed: Vec<bool>,
        reads: Grouped<Read>,
        writes: Grouped<Key>,
    ) -> Scan {
        let mut scan =
            Scan { committed, reads, writes, keys: history.key_count(), ..Scan::default() };
        scan.set_processes(history.transactions().iter().map(|transaction| transaction.process));
        scan
    }

    /// Returns the same transactions, each as the only one of its process.
    pub(crate) fn without_sessions(mut self) -> Scan {
        self.set_processes((0..self.places.len() as u64).map(ProcessId));
        self
    }

    /// Collects the writes of all transactions and the reads of committed ones.
    fn add_transactions(
        &mut self,
        history: &History,
        all: &[Version],
        lookup: &Lookup,
        found: &mut Anomalies,
    ) {
        // For each key: the number of the last transaction that wrote it, plus one, and the value.
        // 0 means that no transaction has written the key.
        let mut written: Vec<(u32, Value)> = vec![(0, Value(0)); history.key_count()];
        for (index, transaction) in (0..).zip(history.transactions()) {
            let first = self.writes.all.len();
            for micro in history.micros(transaction) {
                let key = micro.key();
                let own = &mut written[key.0 as usize];
                match *micro {
                    Micro::Write { value, .. } => {
                        if own.0 != index + 1 {
                            self.writes.all.push(key);
                        }
                        *own = (index + 1, value);
                    }
                    Micro::Read { seen, .. } if transaction.status == Status::Ok => {
                        if own.0 == index + 1 {
                            if seen != Seen::Value(own.1) {
                                found.add_internal(history, index, micro, Some(own.1));
                            }
                            continue;
                        }
                        let mut writer = NO_TRANSACTION;
                        if let Seen::Value(value) = seen {
                            let version = lookup.find(key, value);
                            let version = version.map(|version| all[version as usize]);
                            let read = (key, value, index);
                            if let Some(version) = found.check_read(history, read, version) {
                                writer = version.writer;
                                // The read shows that a writer of unknown outcome has committed. If
                                // the writer was aborted, `check_read` has reported this read.
                                self.committed[writer as usize] = true;
                            }
                        }
                        self.reads.all.push(Read { key, writer });
                    }
                    _ => {}
                }
            }
            self.writes.all[first..].sort_unstable();
            self.reads.end_group();
            self.writes.end_group();
        }
    }

    /// Reads a history with each step as a transaction of its own. Also returns the real
    /// transaction of each step.
    ///
    /// A read does not count as committed if its value was never written or was aborted.
    pub(crate) fn of_steps(history: &History) -> Result<(Scan, Vec<u32>), Unfit> {
        check_steps(history, false)?;
        let lookup = Lookup::new(history, &written_versions(history))?;
        let mut transaction_of = Vec::new();
        // For each version, the step that wrote it, or `NO_TRANSACTION` if it was aborted.
        let mut made = Vec::new();
        for (index, transaction) in (0..).zip(history.transactions()) {
            for micro in history.micros(transaction) {
                if matches!(micro, Micro::Write { .. }) {
                    let aborted = transaction.status == Status::Fail;
                    made.push(if aborted { NO_TRANSACTION } else { transaction_of.len() as u32 });
                }
                transaction_of.push(index);
            }
        }
        let mut scan = Scan { keys: history.key_count(), ..Scan::default() };
        for transaction in history.transactions() {
            for micro in history.micros(transaction) {
                let key = micro.key();
                let read = |writer| Read { key, writer };
                let read = match *micro {
                    _ if transaction.status == Status::Fail => None,
                    Micro::Write { .. } => {
                        scan.writes.all.push(key);
                        None
                    }
                    Micro::Read { seen, .. } => match seen {
                        Seen::Unknown => None,
                        Seen::Nothing => Some(read(NO_TRANSACTION)),
                        Seen::Value(value) => {
                            let version = lookup.find(key, value);
                            let writer = version.map(|version| made[version as usize]);
                            writer.filter(|writer| *writer != NO_TRANSACTION).map(read)
                        }
                    },
                    _ => None,
                };
                let is_write = matches!(micro, Micro::Write { .. });
                let is_aborted = transaction.status == Status::Fail;
                scan.committed.push(read.is_some() || is_write && !is_aborted);
                scan.reads.all.extend(read);
                scan.reads.end_group();
                scan.writes.end_group();
            }
        }
        let transactions = history.transactions();
        let processes = transaction_of.iter().map(|index| transactions[*index as usize].process);
        scan.set_processes(processes);
        Ok((scan, transaction_of))
    }

    /// Numbers the processes, and the transactions of each process.
    fn set_processes(&mut self, processes: impl Iterator<Item = ProcessId>) {
        let mut numbers = FxHashMap::default();
        let mut lengths: Vec<u32> = Vec::new();
        self.places = processes
            .zip(&self.committed)
            .map(|(process, committed)| {
                if !committed {
                    let (session, place) = (NO_TRANSACTION, 0);
                    return Place { session, place };
                }
                let next = lengths.len() as u32;
                let session = *numbers.entry(process).or_insert(next);
                if session == next {
                    lengths.push(0);
                }
                let length = &mut lengths[session as usize];
                *length += 1;
                let place = *length - 1;
                Place { session, place }
            })
            .collect();
        let places = (0..).zip(&self.places).filter(|(_, place)| place.session != NO_TRANSACTION);
        let sessions = places.map(|(index, place)| (place.session as usize, index));
        self.sessions = Grouped::new(lengths.len(), sessions);
    }
}
