//! Faults of hosts, clocks and disks. Those of links are in `net/wires.rs`.

use super::host::clock::START_RANGE_S;
use super::host::disk::Exhaustion;
use super::net::stack::Stack;
use super::tree::Reset;
use super::{Event, Machine, ProgramId};
use splitbrain::engine::parts::{Clock, keyed};
use splitbrain::volume::{FileSystem, Outage, outage_key};
use splitbrain::world::{CrashPoint, Unsynced};
use splitbrain::{Latency, NodeId, Time};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

impl Machine {
    /// Kills all programs of a host. Its kernel closes their connections and keeps what they have
    /// written.
    pub fn kill_all(&mut self, host: NodeId) {
        for index in 0..self.programs.len() {
            if self.programs[index].host == host {
                self.kill(ProgramId(index));
            }
        }
        let host = &mut self.hosts[host.index()];
        (host.is_paused, host.is_at_crash_point) = (false, false);
        host.disk.unmap_all();
    }

    /// Cuts the power of a host. It sends and answers nothing until [`power_on`](Machine::power_on)
    /// or the start of a program. Returns a description of each change that the disk has lost.
    ///
    /// With `Kept` and `Torn`, the seed and their number choose the pages that the disk has.
    pub fn power_off(&mut self, host: NodeId, unsynced: Unsynced) -> Vec<String> {
        self.cut_power(host, unsynced).losses.iter().map(ToString::to_string).collect()
    }

    pub(crate) fn cut_power(&mut self, host: NodeId, unsynced: Unsynced) -> Outage {
        let key = outage_key(self.seed, host);
        self.hosts[host.index()].is_on = false;
        self.kill_all(host);
        self.with_stack(host, Stack::forget_connections);
        let outage = self.hosts[host.index()].disk.lose_power(self.now, unsynced, key);
        self.clear_files(host, Reset::PowerLoss);
        self.stats.records_lost += outage.losses.len() as u64;
        outage
    }

    /// Chooses the file system of all hosts, and the size of their disks. No program may have run.
    pub(crate) fn format_disks(&mut self, rules: FileSystem, size_bytes: Option<u64>) {
        self.hosts.iter_mut().for_each(|host| host.disk.format(rules, size_bytes));
    }

    /// Damages one byte on the disk of a host. The seed and `number` choose it. Returns its file and
    /// its offset, unless the disk has no durable data.
    pub(crate) fn corrupt(&mut self, host: NodeId, number: u32) -> Option<(PathBuf, u64)> {
        let disk = &mut self.hosts[host.index()].disk;
        disk.advance(self.now);
        disk.corrupt(keyed(outage_key(self.seed, host), [number.into(), 0, 0]))
    }

    /// Returns a host that has run out of space without a fault. `suspect` is a host whose
    /// program has failed: a write through `mmap` to a full file system only causes a signal.
    pub(crate) fn take_exhaustion(
        &mut self,
        suspect: Option<NodeId>,
    ) -> Option<(NodeId, Exhaustion)> {
        if let Some(host) = suspect {
            self.hosts[host.index()].disk.check_real_space();
        }
        let mut hosts = self.hosts.iter_mut().enumerate();
        let found = hosts.find_map(|(index, host)| {
            Some((NodeId::from_index(index), host.disk.exhaustion.take()?))
        });
        // Snapshots may have taken the space.
        self.copying.is_unreliable |=
            self.copying.shares_memory && matches!(found, Some((_, Exhaustion::RealFolder)));
        found
    }

    /// Lets a host answer packets again.
    pub fn power_on(&mut self, host: NodeId) {
        self.hosts[host.index()].switch_on(self.now);
    }

    /// Deletes all files of a host, which must be off.
    pub fn wipe(&mut self, host: NodeId) {
        self.hosts[host.index()].disk.wipe();
        self.clear_files(host, Reset::Wipe);
    }

    /// Makes everything durable that the programs of a host have written.
    pub fn sync_disk(&mut self, host: NodeId) {
        self.hosts[host.index()].disk.sync_everything();
    }

    /// Stops or continues all programs of a host. Its kernel still accepts connections and data.
    pub fn set_paused(&mut self, host: NodeId, is_paused: bool) {
        self.hosts[host.index()].is_paused = is_paused;
    }

    /// Sets the time for which a host is busy whenever it has done some work.
    pub fn change_slowdown(&mut self, host: NodeId, change: impl FnOnce(Duration) -> Duration) {
        let slowdown = &mut self.hosts[host.index()].slowdown;
        *slowdown = change(*slowdown);
    }

    /// Sets the wall time at the start of the run, in seconds since 1970. The default is 2026-01-01.
    /// Fails after the start of a program, or unless the date is in the years 1971 to 2199.
    pub(crate) fn set_start_date(&mut self, start_s: i64) -> io::Result<()> {
        let reason = if !START_RANGE_S.contains(&start_s) {
            "the date must be in the years 1971 to 2199"
        } else if !self.programs.is_empty() {
            "the date must be set before the first program starts"
        } else {
            for host in &mut self.hosts {
                host.clock.set_start(start_s, self.now);
            }
            return Ok(());
        };
        Err(io::Error::new(io::ErrorKind::InvalidInput, reason))
    }

    /// Lets the clocks of a host drift or jump. Its timers follow.
    pub fn change_clock(&mut self, id: NodeId, change: impl FnOnce(&mut Clock)) {
        let host = &mut self.hosts[id.index()];
        change(&mut host.clock.faulty);
        host.clock.publish(self.now);
        for thread in self.threads.find_all(|thread| thread.host == id) {
            self.wake(thread);
        }
        for alarm in self.alarms.find_all(|alarm| alarm.host == id) {
            self.schedule_alarm(alarm);
        }
    }

    /// Sets how long the syncs of a host take.
    pub fn set_sync_latency(&mut self, host: NodeId, latency: &Latency) {
        self.hosts[host.index()].disk.set_latency(latency);
    }

    /// Sets whether the syncs of a host fail, and whether its disk is full.
    pub fn set_disk_faults(&mut self, host: NodeId, is_failing: bool, is_full: bool) {
        let disk = &mut self.hosts[host.index()].disk;
        disk.is_failing = is_failing;
        disk.set_full(is_full);
    }

    /// When a call of a host has last failed because its syncs fail or its disk is full.
    pub fn disk_failed_at(&self, host: NodeId) -> Option<Time> {
        self.hosts[host.index()].disk.failed_at
    }

    /// Returns whether a thread of a host waits for a sync.
    pub fn is_syncing(&self, host: NodeId) -> bool {
        self.hosts[host.index()].disk.busy_until > self.now
    }

    /// Sets the points at which a host stops, with [`Event::Reached`]. The point of a compaction is
    /// a `rename` in the data folder, because that is how programs replace a journal.
    pub fn set_crash_points(&mut self, host: NodeId, points: Vec<CrashPoint>) {
        self.hosts[host.index()].crash_points = points;
    }

    /// Returns whether the host stops at this point.
    pub(super) fn reach(&mut self, id: NodeId, point: CrashPoint) -> bool {
        let host = &mut self.hosts[id.index()];
        if !host.is_at_crash_point && host.crash_points.contains(&point) {
            host.is_at_crash_point = true;
            self.events.push(Event::Reached { host: id, point });
        }
        host.is_at_crash_point
    }
}
