//! Collects what users should know about a run, apart from its verdict.

use super::Supervisor;
use crate::machine::{Machine, WARNINGS_MAX};
use crate::settings::Client;
use splitbrain::NodeId;
use std::sync::PoisonError;

impl Supervisor {
    /// Explains a run in which no operation has succeeded. The cause is usually in the scenario.
    fn diagnosis(&self, machine: &Machine) -> Option<String> {
        let stats = self.recorder.stats;
        if stats.ops_ok > 0 || stats.ops_fail + stats.ops_info == 0 {
            return None;
        }
        let (server, client) = (NodeId::from_index(0), self.states.last()?);
        let addresses: Vec<String> =
            machine.listening_on(server).iter().map(ToString::to_string).collect();
        let addresses =
            if addresses.is_empty() { "no TCP port".to_owned() } else { addresses.join(" and ") };
        let mut parts =
            vec![format!("no operation of a run has succeeded: {server} listens on {addresses}")];
        let refused = machine.refused_at(client.place.node);
        parts.extend(
            refused.map(|address| format!("a client was refused at port {}", address.port())),
        );
        if matches!(self.settings.client, Some(Client::Command(_))) && client.has_timed_out {
            parts.push(
                "a client has not answered: does it print `type`, end the line and flush?"
                    .to_owned(),
            );
        }
        Some(parts.join("; "))
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        let Ok(machine) = self.machine.try_borrow() else { return };
        let mut warnings = self.settings.warnings.lock().unwrap_or_else(PoisonError::into_inner);
        let room = WARNINGS_MAX.saturating_sub(warnings.len());
        let new = self.diagnosis(&machine).into_iter().chain(self.observer.warnings());
        let new = new.chain(machine.warnings().iter().cloned());
        warnings.extend(new.take(room));
    }
}
