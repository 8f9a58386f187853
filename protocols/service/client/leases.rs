//! Renews leases: sends the requests to a server and handles the answers.

use super::super::message::{KeepAlive, KeepAliveReply, KeepAliveResult, Message};
use super::super::probes::PROBES;
use super::super::{Peer, Timer, set_timer_at};
use super::Client;
use splitbrain_core::{Context, NodeId, probe};
use std::time::Duration;

impl Client {
    /// Drops the expired leases and sends the renewals that are due.
    pub(super) fn renew_leases(&mut self, cx: &mut Context<'_, Peer>) {
        let now = cx.now();
        for lease in self.held_leases.remove_expired(now) {
            // No renewal was answered in time.
            probe!(cx, "a client lost a lease that was not renewed in time");
            cx.note(format_args!("has lost lease {lease}"));
        }
        let retry_after = Duration::from_millis(self.settings.raft.client_try_ms);
        let mut switched_server = false;
        while let Some((lease, nonce, unanswered)) = {
            let rng = cx.rng();
            self.held_leases.next_renewal(now, retry_after, || rng.next_u64())
        } {
            if unanswered && !switched_server {
                // All leases are renewed at one server. Several of them may have unanswered
                // requests, but this call switches to the next server at most once.
                switched_server = true;
                self.renewal_server = self.next_server(self.renewal_server);
                probe!(cx, "a client asked the next server to keep a lease alive");
            }
            let message = Message::KeepAlive(KeepAlive { lease, nonce });
            cx.send(self.servers[self.renewal_server], message);
        }
        set_timer_at(Timer::Holdings, self.held_leases.next_due(), cx);
    }

    pub(super) fn on_keep_alive_reply(
        &mut self,
        from: NodeId,
        reply: KeepAliveReply,
        cx: &mut Context<'_, Peer>,
    ) {
        let KeepAliveReply { lease, nonce, kept } = reply;
        if !self.held_leases.awaits(lease, nonce) {
            return;
        }
        match kept {
            KeepAliveResult::Alive => {
                self.renewal_server = self.server_index(from).unwrap_or(self.renewal_server);
                self.held_leases.extend(lease, nonce);
            }
            KeepAliveResult::Gone => {
                probe!(cx, "a client learnt from a renewal that its lease had ended");
                cx.note(format_args!("has lost lease {lease}"));
                self.held_leases.remove(lease);
            }
            KeepAliveResult::NotLeader(Some(leader)) => {
                // Send the same request to the leader, with the same nonce. If it succeeds, the
                // lease is extended from the time of the first sending.
                self.renewal_server = self.server_index(leader).unwrap_or(self.renewal_server);
                bug!(DropsLeaseSilently => self.held_leases.remove(lease));
                if leader != from {
                    cx.send(leader, Message::KeepAlive(KeepAlive { lease, nonce }));
                }
            }
            KeepAliveResult::NotLeader(None) => {
                bug!(DropsLeaseOnRefusal => self.held_leases.remove(lease));
            }
        }
        self.renew_leases(cx);
    }
}
