//! Shows the state of a host to users, and hands its processes to a debugger.

use super::Machine;
use super::trace::breakpoints::Breakpoints;
use super::trace::sys;
use splitbrain::NodeId;
use std::net::SocketAddr;
use syscalls::Sysno;

/// A real process that is stopped, and that a debugger can attach to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoppedProcess {
    /// Its host.
    pub host: NodeId,
    /// The name of its program file.
    pub name: String,
    /// Its real ID.
    pub pid: i32,
}

impl Machine {
    /// The addresses on which a host accepts TCP connections.
    pub fn listening_on(&self, host: NodeId) -> Vec<SocketAddr> {
        self.stack(host).listening_on()
    }

    /// The last address that has refused a connection from a host.
    pub fn refused_at(&self, host: NodeId) -> Option<SocketAddr> {
        self.stack(host).refused_at
    }

    /// Stops tracing the processes of a host, and leaves them stopped. A process can have only one
    /// tracer, so the host never runs again. Dropping the machine still kills the processes.
    pub fn release_to_debugger(&mut self, host: NodeId) -> Vec<StoppedProcess> {
        self.set_paused(host, true);
        // The owner may start a debugger.
        self.flags = None;
        let mut stopped = Vec::new();
        for &process in self.hosts[host.index()].processes.values() {
            let process = &self.processes[process];
            let pid = self.threads[process.threads[0]].tracee.process;
            for &id in &process.threads {
                let thread = &mut self.threads[id];
                let (tracee, is_in_call) = (&mut thread.tracee, thread.call.is_some());
                tracee.breakpoints.change_to(Breakpoints::default(), tracee.id);
                // With Yama, only ancestors may trace a process unless it allows others.
                let _ = tracee.call(Sysno::prctl, &[libc::PR_SET_PTRACER as u64, u64::MAX]);
                // Without a tracer, nothing else ends the process if this one is killed.
                let _ = tracee
                    .call(Sysno::prctl, &[libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64]);
                if is_in_call {
                    tracee.rewind();
                } else {
                    tracee.store_registers();
                }
                let _ = sys::signal_thread(pid, tracee.id, libc::SIGSTOP);
                let _ = sys::detach(tracee.id);
            }
            stopped.push(StoppedProcess { host, name: process.name.clone(), pid });
        }
        stopped
    }
}
