//! The clients: they turn operations into requests, and record the results.

use super::{Address, Cluster, Event, Owner, Phase, SETUP_REQUEST};
use crate::history::{self, Kind};
use crate::message::{Message, Place, is_definite, shortened};
use crate::recording::Arrival;
use crate::verdict::Unanswered;
use crate::workloads::{Operation, Step};
use serde_json::Value;
use splitbrain::messaging::Ending;
use splitbrain_core::{Outcome, Time};
use splitbrain_history::ProcessId;

/// A client, which runs one operation at a time.
#[derive(Debug)]
pub(super) struct Worker {
    /// The node that the client talks to.
    pub(super) node: usize,
    /// The number of the client's process in the history.
    process: usize,
    /// The address of the client, once it has sent something. After an operation with unknown
    /// outcome, the client gets a new address.
    address: Option<usize>,
    /// The number of requests from this address. Each client of Maelstrom counts its requests from
    /// 1, so the requests of different clients have the same `msg_id`.
    requests: u64,
    open: Option<Open>,
}

/// An operation that has not ended.
#[derive(Debug)]
struct Open {
    operation: Operation,
    /// The `msg_id` of the request that waits for an answer.
    request: u64,
    sent_at: Time,
}

impl Worker {
    pub(super) fn new(node: usize) -> Worker {
        Worker { node, process: 0, address: None, requests: 0, open: None }
    }
}

impl Cluster {
    fn open_client(&mut self, owner: Owner) -> usize {
        self.addresses.push(Address { owner, is_open: true });
        self.addresses.len() - 1
    }

    fn send_from_client(&mut self, client: usize, node: usize, body: Value) {
        let dest = self.plan.names[node].clone();
        let message = Message { id: None, src: format!("c{client}"), dest, body };
        self.send(Place::Client(client), Place::Node(node), &message);
    }

    /// Sends a request from a new client. Returns the address of this client.
    pub(super) fn send_setup(&mut self, node: usize, mut body: Value) -> usize {
        let client = self.open_client(Owner::Setup { node });
        body["msg_id"] = SETUP_REQUEST.into();
        self.send_from_client(client, node, body);
        client
    }

    pub(super) fn begin(&mut self, worker: usize, process: ProcessId, operation: Operation) {
        if !operation.is_final {
            let at_ns = self.stage.now().as_nanos();
            self.record.drawn.push(Arrival { position: self.links.arrived, at_ns });
        }
        self.workers[worker].process = process.0 as usize;
        self.record(worker, Kind::Invoke, operation.clone(), None);
        let step = self.workload.next(worker, &operation, None);
        self.advance(worker, operation, step);
    }

    fn record(&mut self, worker: usize, kind: Kind, operation: Operation, error: Option<String>) {
        let (time_ns, process) = (self.shown_now().as_nanos(), self.workers[worker].process);
        self.record.history.push(history::Event { time_ns, process, kind, operation, error });
    }

    fn advance(&mut self, worker: usize, operation: Operation, step: Step) {
        match step {
            Step::Request(mut body) => {
                let address = match self.workers[worker].address {
                    Some(address) => address,
                    None => self.open_client(Owner::Worker(worker)),
                };
                self.workers[worker].address = Some(address);
                self.workers[worker].requests += 1;
                let request = self.workers[worker].requests;
                body["msg_id"] = request.into();
                let sent_at = self.stage.now();
                self.workers[worker].open = Some(Open { operation, request, sent_at });
                let timeout = Event::Timeout { client: address, request };
                self.schedule(sent_at + self.plan.settings.timeout.0, timeout);
                self.send_from_client(address, self.workers[worker].node, body);
            }
            Step::Done(value) => self.end(worker, Operation { value, ..operation }, Kind::Ok, None),
            Step::Malformed(reason) => {
                let node = self.workers[worker].node;
                self.report(node, &format!("answered `{}` wrongly: {reason}", operation.f));
                self.end(worker, operation, Kind::Info, Some(reason));
            }
            Step::Crash => {
                self.end(worker, operation, Kind::Info, Some("the client crashes".to_owned()));
            }
        }
    }

    fn end(&mut self, worker: usize, operation: Operation, kind: Kind, error: Option<String>) {
        let ending = match kind {
            Kind::Ok => Ending::Ok(operation.value.to_string()),
            Kind::Fail => Ending::Fail(shortened(error.as_deref().unwrap_or_default().as_bytes())),
            Kind::Info | Kind::Invoke => Ending::Info,
        };
        match ending {
            // The workload has read the answer.
            Ending::Ok(_) => {}
            Ending::Fail(_) => self.workload.end(worker, Outcome::Fail("it has had no effect")),
            Ending::Info => self.workload.end(worker, Outcome::Info),
        }
        self.stage.end_operation(worker, &ending);
        self.record(worker, kind, operation, error);
        let ended = &mut self.workers[worker];
        ended.open = None;
        if kind == Kind::Info {
            // The operation may still take effect. So the client continues with a new address.
            ended.requests = 0;
            if let Some(address) = ended.address.take() {
                self.addresses[address].is_open = false;
            }
        }
    }

    pub(super) fn receive_answer(&mut self, client: usize, message: &Message) {
        match self.addresses[client].owner {
            _ if !self.addresses[client].is_open => {}
            Owner::Setup { node } => {
                self.addresses[client].is_open = false;
                if message.body["in_reply_to"] != SETUP_REQUEST {
                    self.report_reply(node, SETUP_REQUEST, message);
                }
                self.finish_setup(node, message);
            }
            Owner::Worker(worker) => {
                let answered = message.body["in_reply_to"].as_u64();
                let Some(open) = &self.workers[worker].open else { return };
                if answered != Some(open.request) {
                    // A late or repeated answer has the number of an earlier request. This is no
                    // error.
                    let earlier = 1..open.request;
                    if answered.is_none_or(|answered| !earlier.contains(&answered)) {
                        let (node, request) = (self.workers[worker].node, open.request);
                        self.report_reply(node, request, message);
                    }
                    return;
                }
                let Some(Open { operation, .. }) = self.workers[worker].open.take() else { return };
                self.record.unanswered[self.workers[worker].node] = Unanswered::default();
                if message.kind() == "error" {
                    return self.fail(worker, operation, message);
                }
                let step = self.workload.next(worker, &operation, Some(&message.body));
                self.advance(worker, operation, step);
            }
        }
    }

    fn report_reply(&mut self, node: usize, request: u64, message: &Message) {
        let found = &message.body["in_reply_to"];
        let text = format!(
            "answered a client without the number of its request: expected `in_reply_to` {request}, \
             found {found}"
        );
        self.report(node, &text);
    }

    fn fail(&mut self, worker: usize, operation: Operation, message: &Message) {
        let code = message.body["code"].as_i64().unwrap_or(13);
        let text = format!("{code} {}", message.body["text"].as_str().unwrap_or_default());
        let kind = if is_definite(code) || operation.f == "read" { Kind::Fail } else { Kind::Info };
        self.end(worker, operation, kind, Some(text));
    }

    pub(super) fn time_out(&mut self, client: usize, request: u64) {
        let Address { owner: Owner::Worker(worker), is_open: true } = self.addresses[client] else {
            return;
        };
        let open = &mut self.workers[worker].open;
        let open = open.take_if(|open| open.request == request);
        if let Some(Open { operation, sent_at, .. }) = open {
            if !self.stage.had_fault_since(sent_at) {
                let now = self.shown_now();
                let unanswered = &mut self.record.unanswered[self.workers[worker].node];
                unanswered.requests += 1;
                unanswered.since.get_or_insert(now);
            }
            // A read without an answer has changed nothing.
            let kind = if operation.f == "read" { Kind::Fail } else { Kind::Info };
            self.end(worker, operation, kind, Some("no answer".to_owned()));
        }
    }

    /// Takes the answer to `init` or to the first request of the workload.
    fn finish_setup(&mut self, node: usize, message: &Message) {
        let (Phase::Init(missing) | Phase::Setup(missing)) = self.phase else {
            // A node has restarted. It also needs the first request of the workload again.
            if message.kind() == "init_ok"
                && let Some(body) = self.workload.setup(&self.plan.names)
            {
                self.send_setup(node, body);
            }
            return;
        };
        let kind = if matches!(self.phase, Phase::Init(_)) { "init_ok" } else { "topology_ok" };
        if message.kind() != kind {
            let (name, body) = (&self.plan.names[node], &message.body);
            self.record.failure =
                Some(format!("{name}: expected the answer `{kind}`, found {body}"));
            return;
        }
        if missing > 1 {
            self.phase = match self.phase {
                Phase::Init(_) => Phase::Init(missing - 1),
                _ => Phase::Setup(missing - 1),
            };
            return;
        }
        if kind == "init_ok"
            && let Some(body) = self.workload.setup(&self.plan.names)
        {
            self.phase = Phase::Setup(self.plan.names.len());
            for node in 0..self.plan.names.len() {
                self.send_setup(node, body.clone());
            }
            return;
        }
        self.phase = Phase::Running;
    }
}
