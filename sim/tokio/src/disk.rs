//! The disk of a process.
//!
//! The process reads and writes the files of `turmoil-fs`, whose types are part of the interface of
//! [`fs`](crate::fs). Each change also goes to a [`Volume`](splitbrain::volume::Volume), as in the
//! engine for programs. After a crash, the files of `turmoil-fs` are built again from this volume.

use crate::context::{self, lock};
use splitbrain::engine::parts::Delays;
use splitbrain::volume::{FileId, FileKind, FileSystem, MemoryFiles, Outage};
use splitbrain::world::Unsynced;
use splitbrain::{Latency, Rng, Time};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};
use turmoil_fs::shim::std::fs as simulated;
use turmoil_fs::{Fs, FsEnterGuard};

/// A trace names this many of the changes that a crash has lost.
const LOSSES_SHOWN: usize = 10;

thread_local! {
    /// How long syncs take for the process that runs in this thread.
    static CURRENT: RefCell<Option<Rc<RefCell<SyncDelays>>>> = const { RefCell::new(None) };
}

/// How long the syncs of a disk take.
struct SyncDelays {
    delays: Delays,
    rng: Rng,
}

/// The files as the model of the disk knows them.
pub(crate) struct Files {
    pub(crate) memory: MemoryFiles,
    pub(crate) link_targets: BTreeMap<FileId, PathBuf>,
}

/// Reports a change of the current process. After its crash, nothing happens.
pub(crate) fn record<T>(change: impl FnOnce(&mut Files) -> T) -> Option<T> {
    let context = context::current()?;
    (!context.has_crashed()).then(|| change(&mut lock(&context.disk)))
}

pub(crate) struct Disk {
    seed: u64,
    view: Fs,
    files: Arc<Mutex<Files>>,
    syncs: Rc<RefCell<SyncDelays>>,
}

/// Creates a file system with the root and the current folder, whose path is empty.
fn empty_view(seed: u64) -> Fs {
    let view = Fs::builder().seed(seed).build();
    let entered = view.enter();
    simulated::create_dir("").and_then(|()| simulated::sync_dir("")).expect("the disk is empty");
    drop(entered);
    view
}

fn empty_files(rules: FileSystem) -> Arc<Mutex<Files>> {
    let mut memory = MemoryFiles::new(rules);
    memory.volume.adopt(Path::new("/"), FileKind::Folder, 0);
    Arc::new(Mutex::new(Files { memory, link_targets: BTreeMap::new() }))
}

impl Disk {
    pub(crate) fn new(seed: u64, sync: &Latency, rng: Rng) -> Disk {
        Disk {
            seed,
            view: empty_view(seed),
            files: empty_files(FileSystem::default()),
            syncs: Rc::new(RefCell::new(SyncDelays { delays: Delays::new(sync), rng })),
        }
    }

    /// Lets file operations of this thread refer to this disk.
    pub(crate) fn enter(&self, now: Time) -> FsEnterGuard {
        self.view.set_now(now.since(Time::ZERO));
        lock(&self.files).memory.volume.advance(now);
        CURRENT.set(Some(self.syncs.clone()));
        self.view.enter()
    }

    /// Returns the files for a process: those that it reads, and those that it reports to.
    pub(crate) fn share(&self) -> (Fs, Arc<Mutex<Files>>) {
        (self.view.clone(), Arc::clone(&self.files))
    }

    /// Cuts the power. The process must have ended.
    pub(crate) fn crash(&mut self, now: Time, unsynced: Unsynced, key: u64) -> Outage {
        let entered = self.enter(now);
        let mut files = lock(&self.files);
        // Modes and times are always durable.
        let read = |(path, id)| Some((id, simulated::symlink_metadata(path).ok()?));
        let before: BTreeMap<_, _> =
            files.memory.volume.entries().into_iter().filter_map(read).collect();
        drop(entered);
        let outage = files.memory.lose_power(unsynced, key);
        self.view = empty_view(self.seed);
        let _entered = self.view.enter();
        for (path, id) in files.memory.volume.entries() {
            // Only the root exists already.
            let _ = restore(&self.view, &files, (&path, id), before.get(&id));
        }
        outage
    }

    /// Replaces the disk by an empty one. Without `rules`, they stay the same.
    pub(crate) fn format(&mut self, rules: Option<FileSystem>) {
        let rules = rules.unwrap_or_else(|| lock(&self.files).memory.volume.rules());
        (self.view, self.files) = (empty_view(self.seed), empty_files(rules));
    }

    pub(crate) fn set_sync_latency(&mut self, sync: &Latency) {
        self.syncs.borrow_mut().delays = Delays::new(sync);
    }
}

/// Waits as long as a sync of the current disk takes.
pub(crate) async fn wait_for_sync() {
    let delay = CURRENT.with_borrow(|current| {
        let mut syncs = current.as_ref()?.borrow_mut();
        let SyncDelays { delays, rng } = &mut *syncs;
        Some(Duration::from_nanos(delays.draw(rng.next_u64())))
    });
    if let Some(delay) = delay {
        tokio::time::sleep(delay).await;
    }
}

/// Creates an entry in `view`, which must be the current file system.
fn restore(
    view: &Fs,
    files: &Files,
    (path, id): (&Path, FileId),
    before: Option<&simulated::Metadata>,
) -> io::Result<()> {
    let times = before.and_then(|it| Some([it.created().ok()?, it.modified().ok()?]));
    let [created, modified] = times
        .unwrap_or([UNIX_EPOCH; 2])
        .map(|it| it.duration_since(UNIX_EPOCH).unwrap_or_default());
    view.set_now(created);
    if let Some(target) = files.link_targets.get(&id) {
        simulated::symlink(target, path)?;
    } else if files.memory.volume.kind(id) == Some(FileKind::Folder) {
        simulated::create_dir(path)?;
    } else {
        let mut file = simulated::File::create(path)?;
        view.set_now(modified);
        io::Write::write_all(&mut file, files.memory.content(id))?;
        file.sync_all()?;
    }
    // Each operation of `turmoil-fs` searches all changes that were not synced.
    simulated::sync_dir(path.parent().unwrap_or(path))?;
    let permissions = before.map(simulated::Metadata::permissions);
    match permissions {
        Some(old) if simulated::symlink_metadata(path)?.permissions() != old => {
            simulated::set_permissions(path, old)
        }
        _ => Ok(()),
    }
}

/// Returns the lines of a trace for a crash.
pub(crate) fn describe(outage: &Outage) -> Vec<String> {
    let shown = outage.losses.iter().take(LOSSES_SHOWN);
    let mut lines: Vec<String> =
        shown.map(|loss| format!("loses {loss}").escape_debug().to_string()).collect();
    let more = outage.losses.len() - lines.len();
    lines.extend((more > 0).then(|| format!("loses {more} more changes")));
    lines
}
