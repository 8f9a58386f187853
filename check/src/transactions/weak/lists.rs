//! Weak isolation levels of lists.
//!
//! A read returns the elements of the transactions that its own transaction sees, in the order of
//! commits, and then its own elements. This is the framework of Cerone, Bernardi & Gotsman, "A
//! framework for transactional consistency models with atomic visibility", CONCUR 2015. So two
//! replicas may return `[1]` and `[2]`, and later `[1 2]`.
//!
//! A list names all writers that its reader saw, and their order. So no search is needed: each list
//! must contain the writers that the level makes visible, and the orders must have no cycle.

use super::clocks::Clocks;
use super::infer::{Inferred, NoOrder, check_order, graph};
use super::order::order;
use super::scan::{Read, Scan};
use super::tracks::Tracks;
use super::{WeakLevel, WeakStep, WeakViolation, steps};
use crate::Verdict;
use crate::transactions::anomalies::{Anomalies, Kind};
use crate::transactions::anomaly::Anomaly;
use crate::transactions::describe::show;
use crate::transactions::grouped::Grouped;
use crate::transactions::history::{History, Key, Micro, Status, Value};
use crate::transactions::paths::{Paths, short_cycle};
use crate::transactions::report::{Report, Unfit};
use crate::transactions::versions::{Lookup, Version, Versions, check_steps, committed, versions};
use rustc_hash::FxHashMap;
use std::ops::Range;

/// See [`check_weak`](super::check_weak).
pub(super) fn check(history: &History, level: WeakLevel) -> Result<Verdict<WeakViolation>, Unfit> {
    check_steps(history, true)?;
    let versions = versions(history);
    let mut reader = Reader {
        history,
        lookup: Lookup::new(history, &versions.all)?,
        last_list: vec![0; versions.all.len()],
        last_before: vec![None; versions.all.len()],
        versions,
        committed: committed(history),
        reads: Grouped::default(),
        writes: Grouped::default(),
        lists: Grouped::default(),
        inferred: Vec::new(),
        found: Anomalies::default(),
    };
    (0..history.transactions().len() as u32).for_each(|index| reader.add_transaction(index));
    let Reader { committed, reads, writes, lists, inferred, found, .. } = reader;
    let anomalies = found.into_vec();
    if !anomalies.is_empty() {
        let report = Report { anomalies, ..Report::default() };
        return Ok(Verdict::Invalid(WeakViolation::Reads(report)));
    }
    let scan = Scan::of_parts(history, committed, reads, writes);
    let steps = if let Err(NoOrder::Circle(graph)) = check_order(&scan, &inferred) {
        steps(history, &short_cycle(&graph).unwrap_or_default())
    } else if let Some(Missed { writer, reader, key }) = missed(&scan, &lists, level) {
        let path = Paths::new(&graph(&scan, &[])).walk(writer, reader).unwrap_or_default();
        let mut steps = steps(history, &path);
        let why = format!("it saw {} without what the next one appended", history.key_name(key));
        steps.push(WeakStep { transaction: show(history, reader), why });
        steps
    } else {
        return Ok(Verdict::Valid);
    };
    Ok(Verdict::Invalid(WeakViolation::Circle { level, steps }))
}

/// A list that a transaction read.
struct List {
    key: Key,
    /// The writers of its elements, as a range in [`Scan::reads`] of the transaction.
    writers: Range<usize>,
}

/// Collects the reads and writes of all transactions, and the anomalies of single lists.
struct Reader<'a> {
    history: &'a History,
    versions: Versions,
    lookup: Lookup,
    /// For each version, the number of the last list that contained it, from 1.
    last_list: Vec<usize>,
    /// For each version, the writer before it in the last list. Most lists repeat the same pairs.
    last_before: Vec<Option<u32>>,
    committed: Vec<bool>,
    reads: Grouped<Read>,
    writes: Grouped<Key>,
    lists: Grouped<List>,
    /// The order of the writers in the lists.
    inferred: Vec<Inferred>,
    found: Anomalies,
}

impl Reader<'_> {
    fn add_transaction(&mut self, index: u32) {
        let history = self.history;
        let transaction = &history.transactions()[index as usize];
        let first_read = self.reads.all.len();
        let mut appended: FxHashMap<Key, Vec<Value>> = FxHashMap::default();
        for micro in history.micros(transaction) {
            match *micro {
                Micro::Append { key, element } => appended.entry(key).or_default().push(element),
                Micro::ReadList { key, elements: Some(list) }
                    if transaction.status == Status::Ok =>
                {
                    let own = appended.get(&key).map_or(&[][..], Vec::as_slice);
                    let Some(of_others) = history.elements(list).strip_suffix(own) else {
                        self.found.add(Kind::Internal, || Anomaly::Internal {
                            transaction: show(history, index),
                            step: history.micro_words(micro),
                            expected: format!("a list that ends with {}", history.list_words(own)),
                        });
                        continue;
                    };
                    let start = self.reads.all.len() - first_read;
                    self.add_elements(index, key, of_others);
                    let writers = start..self.reads.all.len() - first_read;
                    self.lists.all.push(List { key, writers });
                }
                _ => {}
            }
        }
        let mut keys: Vec<Key> = appended.into_keys().collect();
        keys.sort_unstable();
        self.writes.all.extend(keys);
        self.reads.end_group();
        self.writes.end_group();
        self.lists.end_group();
    }

    /// Adds the elements that the next list has from other transactions.
    fn add_elements(&mut self, reader: u32, key: Key, elements: &[Value]) {
        let (history, number) = (self.history, self.lists.all.len() + 1);
        // The versions after which their writers appended more to this key.
        let mut unfinished = Vec::new();
        let mut before = None;
        for &element in elements {
            let Some(index) = self.lookup.find(key, element).map(|index| index as usize) else {
                self.found.add_thin_air(history, key, element, reader);
                continue;
            };
            self.check_element(reader, index, number);
            let Version { writer, overwritten, .. } = self.versions.all[index];
            unfinished.extend(overwritten.then_some(index));
            if before == Some(writer) {
                continue;
            }
            // The read shows that a writer of unknown outcome has committed.
            self.committed[writer as usize] = true;
            self.reads.all.push(Read { key, writer });
            if std::mem::replace(&mut self.last_before[index], before) != before {
                self.inferred.extend(before.map(|seen| Inferred { seen, writer, reader, key }));
            }
            before = Some(writer);
        }
        // The versions of one writer and key have consecutive indexes.
        for index in unfinished.into_iter().filter(|index| self.last_list[index + 1] != number) {
            self.found.add_intermediate_read(history, self.versions.all[index], reader);
        }
    }

    /// Checks the next element of the list with this number. `index` is that of its version.
    fn check_element(&mut self, reader: u32, index: usize, number: usize) {
        let (history, version) = (self.history, self.versions.all[index]);
        let earlier = index.checked_sub(1).filter(|earlier| {
            self.versions.all[*earlier].overwritten && self.last_list[*earlier] != number
        });
        if std::mem::replace(&mut self.last_list[index], number) == number {
            self.found.add(Kind::DuplicateElement, || {
                let (key, element) = history.names(version.key, version.value);
                Anomaly::DuplicateElement { key, element, read: show(history, reader) }
            });
        } else if version.writer == reader {
            self.found.add_future_read(history, version);
        } else if history.transactions()[version.writer as usize].status == Status::Fail {
            self.found.add_aborted_read(history, version, reader);
        } else if let Some(earlier) = earlier.map(|earlier| self.versions.all[earlier]) {
            self.found.add(Kind::TornAppend, || Anomaly::TornAppend {
                key: history.key_name(version.key).to_string(),
                earlier: history.value_name(earlier.value).to_string(),
                later: history.value_name(version.value).to_string(),
                read: show(history, reader),
                write: show(history, version.writer),
            });
        }
    }
}

/// The reader had to see the writer, but a list of this key lacks its elements.
struct Missed {
    writer: u32,
    reader: u32,
    key: Key,
}

/// Finds a list that lacks a writer. The processes and the reads must have no cycle.
fn missed(scan: &Scan, lists: &Grouped<List>, level: WeakLevel) -> Option<Missed> {
    let mut clocks = (level == WeakLevel::Causal).then(|| Clocks::new(scan));
    let mut tracks = Tracks::new(scan, |writer| scan.writes(writer).iter().copied());
    // For each transaction, the number of the last list that contained its elements, from 1.
    let (mut last_list, mut number) = (vec![0_usize; scan.places.len()], 0);
    for reader in order(scan, None)? {
        let (reads, own) = (scan.reads(reader), scan.places[reader as usize]);
        if let Some(clocks) = &mut clocks {
            clocks.enter(scan, reader);
        }
        for List { key, writers } in lists.of(reader as usize) {
            number += 1;
            for read in &reads[writers.clone()] {
                last_list[read.writer as usize] = number;
            }
            let is_missing = |writer: &u32| last_list[*writer as usize] != number;
            // The transactions from which the reader read directly. The clocks contain them, too.
            let sources = match level {
                WeakLevel::ReadCommitted => &reads[..writers.start],
                WeakLevel::ReadAtomic => reads,
                WeakLevel::Causal => &[],
            };
            let sources = sources.iter().map(|read| read.writer).filter(is_missing);
            let sources = sources.filter(|writer| scan.writes(*writer).binary_search(key).is_ok());
            // The number of transactions of a process that the reader sees.
            let seen = |session: u32| match &clocks {
                Some(clocks) => clocks.of(reader)[session as usize],
                None if level == WeakLevel::ReadAtomic && session == own.session => own.place,
                None => 0,
            };
            let (of_key, places) = tracks.of_key(*key);
            let earlier = of_key.iter().flat_map(|track| {
                let seen = seen(track.session);
                let places = track.all(places).iter().take_while(move |place| **place < seen);
                places.map(|place| scan.session(track.session)[*place as usize])
            });
            if let Some(writer) = sources.chain(earlier.filter(is_missing)).next() {
                return Some(Missed { writer, reader, key: *key });
            }
        }
        if let Some(clocks) = &mut clocks {
            clocks.leave(scan, reader);
        }
    }
    None
}
