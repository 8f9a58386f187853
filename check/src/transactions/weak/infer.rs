//! Infers for pairs of transactions which one must have committed first. These pairs are added to
//! those whose order is known from the processes and from the reads.

use super::WeakLevel;
use super::clocks::Clocks;
use super::order::order;
use super::scan::{NO_TRANSACTION, Read, Scan};
use super::tracks::Tracks;
use crate::transactions::graph::{Graph, Link};
use crate::transactions::grouped::Grouped;
use crate::transactions::history::{History, Key};
use crate::transactions::paths::{Paths, short_cycle};

/// The reason why one transaction committed before another one.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reason {
    /// Their process invoked them in this order.
    Process,
    /// The second transaction read from the first one.
    Read,
    /// Both wrote the key. The reader saw the first transaction, but read the key from the second
    /// one.
    Seen { reader: u32, key: Key },
}

/// `seen` committed before `writer`: both wrote the key, and the reader saw `seen` but read the key
/// from `writer`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Inferred {
    pub(super) seen: u32,
    pub(super) writer: u32,
    pub(super) reader: u32,
    pub(super) key: Key,
}

/// The reader found no value, although it had seen a transaction that wrote the key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Initial {
    pub(super) reader: u32,
    pub(super) key: Key,
    pub(super) writer: u32,
}

/// The reason why there is no order of commits.
pub(super) enum NoOrder {
    Initial(Initial),
    /// The inferred order, which has a cycle.
    Circle(Graph<Reason>),
}

/// Looks for an order of commits. The graph with its reasons is only built if there is none.
pub(super) fn infer(scan: &Scan, level: WeakLevel) -> Result<(), NoOrder> {
    let mut inference = Inference::default();
    match level {
        WeakLevel::ReadCommitted => inference.add_sources(scan, true),
        WeakLevel::ReadAtomic => {
            inference.add_sources(scan, false);
            inference.add_sessions(scan);
        }
        WeakLevel::Causal => match order(scan, None) {
            Some(order) => inference.add_causal(scan, &order),
            // A transaction depends on itself, so there is a cycle already.
            None => return Err(NoOrder::Circle(graph(scan, &[]))),
        },
    }
    let Inference { inferred, initial } = inference;
    if let Some(initial) = initial {
        return Err(NoOrder::Initial(initial));
    }
    check_order(scan, &inferred)
}

/// Checks that the inferred pairs have no cycle with the processes and the reads.
pub(super) fn check_order(scan: &Scan, inferred: &[Inferred]) -> Result<(), NoOrder> {
    let before = inferred.iter().map(|one| (one.writer as usize, one.seen));
    match order(scan, Some(&Grouped::new(scan.places.len(), before))) {
        Some(_) => Ok(()),
        None => Err(NoOrder::Circle(graph(scan, inferred))),
    }
}

/// Returns a few transactions that contradict causal consistency, if there are some.
///
/// Without sessions, causal consistency takes quadratic time. Then long histories are only checked
/// for read atomicity.
pub(crate) fn contradiction(history: &History, sessions: bool) -> Option<Vec<u32>> {
    const LONG: usize = 4_000;
    let (mut scan, _) = Scan::new(history).ok()?;
    if !sessions {
        scan = scan.without_sessions();
    }
    let atomic = !sessions && scan.places.len() > LONG;
    let level = if atomic { WeakLevel::ReadAtomic } else { WeakLevel::Causal };
    let wrong = infer(&scan, level).err()?;
    let direct = Paths::new(&graph(&scan, &[]));
    // The path by which the reader depends on the other transaction.
    let path = |from, to| {
        let path = direct.walk(from, to).unwrap_or_default();
        path.into_iter().flat_map(|link| [link.from, link.to])
    };
    let mut part: Vec<u32> = match wrong {
        NoOrder::Initial(Initial { reader, writer, .. }) => path(writer, reader).collect(),
        NoOrder::Circle(graph) => {
            let cycle = short_cycle(&graph)?;
            let transactions = cycle.into_iter().flat_map(|link| {
                let path = match link.label {
                    Reason::Seen { reader, .. } => path(link.from, reader).collect(),
                    _ => Vec::new(),
                };
                path.into_iter().chain([link.from, link.to])
            });
            transactions.collect()
        }
    };
    part.sort_unstable();
    part.dedup();
    Some(part)
}

/// Returns the graph of all known orders: the order within each process, writers before their
/// readers, and the inferred order.
pub(super) fn graph(scan: &Scan, inferred: &[Inferred]) -> Graph<Reason> {
    let mut links = Vec::new();
    let mut add = |from, to, label| links.push(Link { from, to, label });
    for session in scan.sessions() {
        for pair in session.windows(2) {
            add(pair[0], pair[1], Reason::Process);
        }
        for &transaction in session {
            let mut last = NO_TRANSACTION;
            for read in scan.reads(transaction) {
                if read.writer != NO_TRANSACTION && read.writer != last {
                    add(read.writer, transaction, Reason::Read);
                    last = read.writer;
                }
            }
        }
    }
    for &Inferred { seen, writer, reader, key } in inferred {
        add(seen, writer, Reason::Seen { reader, key });
    }
    Graph::new(scan.places.len(), &links)
}

#[derive(Default)]
struct Inference {
    inferred: Vec<Inferred>,
    initial: Option<Initial>,
}

impl Inference {
    /// Records that the reader saw `seen`, which wrote a key that the reader read from another
    /// transaction.
    fn add(&mut self, seen: u32, reader: u32, read: Read) {
        let Read { key, writer } = read;
        if writer == NO_TRANSACTION {
            self.initial = self.initial.or(Some(Initial { reader, key, writer: seen }));
        } else if writer != seen {
            self.inferred.push(Inferred { seen, writer, reader, key });
        }
    }

    /// Handles transactions from which the reader read directly. With `before_only`, the reader
    /// must have read from such a transaction before it read the key.
    ///
    /// The shorter list of keys is looked up in the longer one. One list has the keys that the
    /// reader read, and the other has those that the writer wrote.
    fn add_sources(&mut self, scan: &Scan, before_only: bool) {
        let mut by_key = ByKey::new(scan.keys);
        let mut sources: Vec<(u32, usize)> = Vec::new();
        for reader in scan.committed() {
            let reads = scan.reads(reader);
            if reads.len() < 2 {
                continue;
            }
            sources.clear();
            let places = reads.iter().zip(0..);
            sources.extend(places.map(|(read, place)| (read.writer, place)));
            // Keep only the first read from each writer.
            sources.sort_unstable();
            sources.dedup_by_key(|(source, _)| *source);
            by_key.set_reader(reader, reads);
            for &(source, first) in &sources {
                if source == NO_TRANSACTION {
                    break;
                }
                let from = if before_only { first + 1 } else { 0 };
                let writes = scan.writes(source);
                if writes.len() < reads.len() {
                    for key in writes {
                        let places = by_key.places(reader, *key);
                        for place in places.filter(|place| *place >= from) {
                            self.add(source, reader, reads[place]);
                        }
                    }
                } else {
                    for read in &reads[from..] {
                        if contains(writes, read.key) {
                            self.add(source, reader, *read);
                        }
                    }
                }
            }
        }
    }

    /// Handles earlier transactions of the reader's process. The last writer of each key is enough,
    /// as the others come before it.
    fn add_sessions(&mut self, scan: &Scan) {
        // For each key: the number of the process of the last writer, and the last writer.
        // Processes are numbered from 1, and 0 means none.
        let mut last: Vec<(u32, u32)> = vec![(0, 0); scan.keys];
        for (number, session) in (1..).zip(scan.sessions()) {
            for &transaction in session {
                for read in scan.reads(transaction) {
                    let (by, before) = last[read.key.0 as usize];
                    if by == number {
                        self.add(before, transaction, *read);
                    }
                }
                for key in scan.writes(transaction) {
                    last[key.0 as usize] = (number, transaction);
                }
            }
        }
    }

    /// Handles all transactions on which the reader depends. For each process, the last writer of
    /// the key is enough. In `order`, transactions come after those that they depend on.
    fn add_causal(&mut self, scan: &Scan, order: &[u32]) {
        let mut clocks = Clocks::new(scan);
        let mut writers = Tracks::new(scan, |writer| scan.writes(writer).iter().copied());
        for &reader in order {
            clocks.enter(scan, reader);
            // For each process: the number of its transactions on which the reader depends.
            let own = clocks.of(reader);
            for read in scan.reads(reader) {
                // The transactions on which the writer depends already come before the writer, so
                // they are left out.
                let of_writer = match read.writer {
                    NO_TRANSACTION => &[],
                    writer => clocks.of(writer),
                };
                let (of_key, places) = writers.of_key(read.key);
                for writer in of_key {
                    let session = writer.session as usize;
                    let known = of_writer.get(session).copied().unwrap_or(0);
                    if own[session] > known
                        && let Some(last) = writer.last_before(places, own[session])
                        && last >= known
                    {
                        let seen = scan.session(writer.session)[last as usize];
                        self.add(seen, reader, *read);
                    }
                }
            }
            clocks.leave(scan, reader);
        }
    }
}

/// Returns whether the key is one of these, which are sorted.
fn contains(keys: &[Key], key: Key) -> bool {
    const SHORT: usize = 16;
    if keys.len() <= SHORT { keys.contains(&key) } else { keys.binary_search(&key).is_ok() }
}

/// The reads of one transaction by key.
struct ByKey {
    /// For each key: the number of the last transaction that read it, plus one, and its first read
    /// of the key. 0 means that no transaction has read the key.
    first: Vec<(u32, u32)>,
    /// For each read, the next one of the same key, or its own place if there is none.
    next: Vec<u32>,
}

impl ByKey {
    fn new(keys: usize) -> ByKey {
        ByKey { first: vec![(0, 0); keys], next: Vec::new() }
    }

    fn set_reader(&mut self, reader: u32, reads: &[Read]) {
        self.next.clear();
        self.next.resize(reads.len(), 0);
        for (place, read) in (0..reads.len() as u32).zip(reads).rev() {
            let (by, first) = &mut self.first[read.key.0 as usize];
            self.next[place as usize] = if *by == reader + 1 { *first } else { place };
            (*by, *first) = (reader + 1, place);
        }
    }

    /// Returns the places of the reads of a key.
    fn places(&self, reader: u32, key: Key) -> impl Iterator<Item = usize> {
        let (by, first) = self.first[key.0 as usize];
        let first = (by == reader + 1).then_some(first);
        let next = |place: &u32| {
            let next = self.next[*place as usize];
            (next != *place).then_some(next)
        };
        std::iter::successors(first, next).map(|place| place as usize)
    }
}
