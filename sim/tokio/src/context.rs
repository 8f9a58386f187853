//! Stores the current process of each thread. Replaced functions of the C library look it up here.

use crate::crash_points::CrashPoints;
use crate::threads::Threads;
use crate::warnings::Warnings;
use splitbrain::service::{Dns, LookupError};
use splitbrain::{NodeId, Rng};
use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

/// What all threads of a process share. Each start of a process has a new context.
pub(crate) struct Context {
    pub(crate) node: NodeId,
    /// The number of servers and clients.
    pub(crate) nodes: usize,
    pub(crate) dns: Dns,
    /// Decides about lookups of names, and seeds the threads of `spawn_blocking`.
    pub(crate) rng: Mutex<Rng>,
    pub(crate) files: turmoil_fs::Fs,
    pub(crate) disk: Arc<Mutex<crate::disk::Files>>,
    pub(crate) crash_points: CrashPoints,
    pub(crate) threads: Threads,
    pub(crate) requests: Arc<Requests>,
    pub(crate) warnings: Arc<Warnings>,
    /// The descriptors that other threads have closed. Some may be simulated sockets.
    #[cfg(replaces_sockets)]
    pub(crate) closed_elsewhere: Mutex<Vec<i32>>,
}

impl Context {
    /// Returns how long the lookup of a host name takes, and its result.
    pub(crate) fn look_up(&self, name: &str) -> (Duration, Result<IpAddr, LookupError>) {
        let (delay, result) = self.dns.look_up(name, self.nodes, &mut lock(&self.rng));
        if result == Err(LookupError::UnknownName) {
            self.warn("getaddrinfo", || {
                format!(
                    "no process has the host name {name:?}. The first server is `n1`, and each \
                    name like `kv-1`. Add other names in `Service::dns`."
                )
            });
        }
        (delay, result)
    }

    /// Whether the process has reached a crash point, or is being killed.
    pub(crate) fn has_crashed(&self) -> bool {
        if role() == Some(Role::Runtime) {
            self.crash_points.check_sent(self.node);
        }
        self.crash_points.is_dead()
    }

    /// Tells the user about a call that is not simulated, once for each kind of call.
    pub(crate) fn warn(&self, call: &'static str, text: impl FnOnce() -> String) {
        self.warnings.add(self.node, call, text);
    }
}

/// The kinds of thread of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The thread of the run, while it runs the tasks of the process.
    Runtime,
    /// A thread of `spawn_blocking`.
    Blocking,
    /// A thread that the service has started itself.
    #[cfg(replaces_sockets)]
    Other,
}

thread_local! {
    /// It has no destructor, so replaced functions can read it at any time.
    static ROLE: Cell<Option<Role>> = const { Cell::new(None) };
    static CURRENT: RefCell<Option<Arc<Context>>> = const { RefCell::new(None) };
}

/// Makes this thread a part of a process.
pub(crate) fn enter(context: Arc<Context>, role: Role) {
    CURRENT.set(Some(context));
    ROLE.set(Some(role));
}

pub(crate) fn leave() {
    ROLE.set(None);
    CURRENT.take();
}

/// Returns `None` if this thread does not belong to a process.
pub(crate) fn role() -> Option<Role> {
    ROLE.get()
}

/// Returns the process of this thread.
pub(crate) fn current() -> Option<Arc<Context>> {
    role()?;
    CURRENT.try_with(|current| current.try_borrow().ok()?.clone()).ok()?
}

/// Locks a mutex even if it is poisoned. A panic of the service must not cause one in the engine.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What the runtime must do before it waits. If there are both requests, the greater one counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Request {
    /// Advance the clock. Tokio does not do so itself while a thread of `spawn_blocking` waits.
    Tick,
    /// Look for events of sockets and threads. If tokio finds an event only when it waits, it
    /// advances its clock before it runs the woken task.
    Poll,
}

/// Passes requests to the main task of a runtime.
#[derive(Default)]
pub(crate) struct Requests(Mutex<(Option<Request>, Option<Waker>)>);

impl Requests {
    pub(crate) fn add(&self, request: Request) {
        let mut state = lock(&self.0);
        state.0 = state.0.max(Some(request));
        let waker = state.1.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    pub(crate) fn poll_take(&self, waker: &Waker) -> Poll<Request> {
        let mut state = lock(&self.0);
        state.1 = Some(waker.clone());
        state.0.take().map_or(Poll::Pending, Poll::Ready)
    }
}
