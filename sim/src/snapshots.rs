//! Lets runs of real programs continue from the snapshots of earlier runs. No result depends on this.
//!
//! Only the thread that has started a process can trace it. So each [`Worker`] is a thread that keeps
//! its snapshots between runs.

use crate::case::{Case, LoadedCase};
use crate::run::{RunRecord, Script};
use serde_json::Value;
use splitbrain_core::Seed;
use std::any::Any;
use std::panic::resume_unwind;
use std::sync::mpsc::{self, Sender};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, JoinHandle};

/// Which snapshots are worth their cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keep {
    /// The runs only have their start in common.
    Starts,
    /// The runs are small changes of each other.
    Moments,
}

/// What a worker keeps between its runs.
#[cfg_attr(not(feature = "checkers"), expect(dead_code, reason = "only systems have snapshots"))]
pub(crate) struct Shelf {
    pub(crate) keep: Keep,
    /// The engine chooses the type.
    pub(crate) content: Option<Box<dyn Any>>,
}

type Job = Box<dyn FnOnce(&mut Shelf) + Send>;

/// Dropping it ends the thread, and with it all snapshots.
#[derive(Debug)]
struct Resident {
    jobs: Option<Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

impl Resident {
    fn start(keep: Keep) -> Option<Resident> {
        let (jobs, queue) = mpsc::channel::<Job>();
        let serve = move || {
            let mut shelf = Shelf { keep, content: None };
            for job in queue {
                job(&mut shelf);
            }
        };
        let thread = thread::Builder::new().spawn(serve).ok()?;
        Some(Resident { jobs: Some(jobs), thread: Some(thread) })
    }

    /// Passes on a panic of the job.
    fn run<R: Send + 'static>(
        &mut self,
        job: impl FnOnce(&mut Shelf) -> R + Send + 'static,
    ) -> Option<R> {
        let (sender, result) = mpsc::channel();
        self.jobs.as_ref()?.send(Box::new(move |shelf| _ = sender.send(job(shelf)))).ok()?;
        let result = result.recv().ok();
        if let Some(thread) = self.thread.take_if(|_| result.is_none()) {
            thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        }
        result
    }
}

impl Drop for Resident {
    fn drop(&mut self) {
        self.jobs = None;
        self.thread.take().map(JoinHandle::join);
    }
}

/// The snapshots of one campaign or search. They end with this value.
#[derive(Debug)]
pub(crate) struct Snapshots {
    keep: Keep,
    /// The threads that have no run at the moment.
    idle: Mutex<Vec<Resident>>,
}

impl Snapshots {
    pub(crate) fn new(keep: Keep) -> Snapshots {
        Snapshots { keep, idle: Mutex::default() }
    }

    /// Returns a worker for several runs that have much in common.
    pub(crate) fn worker(&self) -> Worker<'_> {
        Worker { all: self, resident: None }
    }
}

pub(crate) struct Worker<'a> {
    all: &'a Snapshots,
    resident: Option<Resident>,
}

impl Worker<'_> {
    /// Runs a script without a trace. `None` if snapshots are of no use for this run.
    pub(crate) fn try_run(
        &mut self,
        case: &dyn Case,
        seed: Seed,
        script: &Script<Value>,
        is_measured: bool,
    ) -> Option<RunRecord> {
        let keep = self.all.keep;
        let is_useful = |it: &&LoadedCase| {
            it.system().is_some() && (keep == Keep::Moments || !it.start_of(seed).is_own())
        };
        let case = case.as_loaded().filter(is_useful)?;
        let (run, script) = (case.detached(seed), script.clone());
        if self.resident.is_none() {
            let idle = self.all.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
            self.resident = idle.or_else(|| Resident::start(keep));
        }
        self.resident.as_mut()?.run(move |shelf| run(&script, is_measured, shelf))
    }
}

impl Drop for Worker<'_> {
    fn drop(&mut self) {
        self.all.idle.lock().unwrap_or_else(PoisonError::into_inner).extend(self.resident.take());
    }
}
