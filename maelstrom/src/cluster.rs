//! The nodes, clients and services of one run. The harness decides when operations and faults
//! happen, and how long messages take.

mod clients;
mod inboxes;
mod messages;
mod outputs;
mod processes;

use crate::history;
use crate::message::Message;
use crate::nodes::Nodes;
use crate::recording::Replay;
use crate::services::Services;
use crate::settings::Plan;
use crate::verdict::{Record, STARTUP, STORM, Unanswered};
use crate::workloads::{Clients, Operation};
use clients::Worker;
use inboxes::Inbox;
use messages::Links;
use processes::Meter;
use serde_json::Value;
use splitbrain::messaging::{Stage, Testbed};
use splitbrain::protocol::Judgement;
use splitbrain::replay::Environment;
use splitbrain::run::{Finding, Unknown, Verdict};
use splitbrain_core::{NodeId, Purpose, Rng, Status, Time};
use splitbrain_history::ProcessId;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long all nodes may take at the start to answer `init` and the first request of the workload.
const SETUP_MAX: Duration = Duration::from_secs(10);

/// The `msg_id` of `init` and of the first request of the workload. Each is the only request of its
/// client.
const SETUP_REQUEST: u64 = 1;

/// The number of the first event. Lower numbers are positions in a recorded order of messages.
const FIRST_EVENT: u64 = 1 << 40;

#[derive(Debug)]
enum Event {
    /// A message arrives. `journal` is the index of its entry in the journal.
    Arrive { message: Message, journal: usize },
    /// The client with this address stops waiting for an answer.
    Timeout { client: usize, request: u64 },
    /// A node has had enough time to handle the `init` from this client.
    EndSilence { node: usize, init_client: usize },
}

/// Who uses a client address.
#[derive(Clone, Copy, Debug)]
enum Owner {
    /// A request to this node before the first operation.
    Setup {
        node: usize,
    },
    Worker(usize),
}

#[derive(Clone, Copy, Debug)]
struct Address {
    owner: Owner,
    /// False if no request from this address waits for an answer any more. Late answers are ignored.
    is_open: bool,
}

/// The progress of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Number of nodes that have not answered `init`.
    Init(usize),
    /// Number of nodes that have not answered the first request of the workload.
    Setup(usize),
    Running,
}

pub(crate) struct Cluster {
    plan: Plan,
    stage: Stage,
    nodes: Box<dyn Nodes>,
    meters: Vec<Meter>,
    inboxes: Vec<Inbox>,
    queue: BTreeMap<(Time, u64), Event>,
    next_event: u64,
    links: Links,
    replay: Option<Replay>,
    services: Services,
    service_rng: Rng,
    workload: Clients,
    workers: Vec<Worker>,
    addresses: Vec<Address>,
    phase: Phase,
    record: Record,
    /// A problem of this machine, or an [`Obstacle`](crate::nodes::Obstacle). It ends the run.
    error: Option<anyhow::Error>,
}

impl Cluster {
    /// `replay` makes messages arrive in the order of an earlier test in real time.
    pub(crate) fn new(
        plan: Plan,
        stage: Stage,
        nodes: Box<dyn Nodes>,
        replay: Option<Replay>,
    ) -> Cluster {
        let count = plan.names.len();
        Cluster {
            nodes,
            meters: vec![Meter::default(); count],
            inboxes: (0..count).map(|_| Inbox::default()).collect(),
            queue: BTreeMap::new(),
            next_event: FIRST_EVENT,
            links: Links::default(),
            replay,
            services: Services::default(),
            service_rng: stage.seed().stream(Purpose::User(0)),
            workload: plan.create_clients(),
            workers: (0..plan.clients).map(|worker| Worker::new(worker % count)).collect(),
            addresses: Vec::new(),
            phase: Phase::Init(count),
            record: Record { unanswered: vec![Unanswered::default(); count], ..Record::default() },
            error: None,
            plan,
            stage,
        }
    }

    /// Returns what has happened, unless an error has ended the run.
    pub(crate) fn into_record(self) -> anyhow::Result<(Plan, Record)> {
        self.error.map_or(Ok((self.plan, self.record)), Err)
    }

    /// The time that users see.
    fn shown_now(&self) -> Time {
        self.stage.shown(self.stage.now())
    }

    fn schedule(&mut self, at: Time, event: Event) {
        self.queue.insert((at, self.next_event), event);
        self.next_event += 1;
    }

    /// Runs until this time, or until `is_done` holds and nothing more is due.
    fn run(&mut self, until: Time, is_done: fn(&Cluster) -> bool) {
        while self.error.is_none() && self.record.failure.is_none() && !self.record.has_storm {
            let now = self.stage.now();
            let until = if is_done(self) { now } else { until.max(now) };
            let due = self.queue.keys().next().map(|(at, _)| *at).filter(|at| *at <= until);
            match self.run_nodes(due.unwrap_or(until).max(now)) {
                Err(error) => self.error = Some(error),
                Ok(true) => {}
                Ok(false) if due.is_none() => return,
                Ok(false) => self.step(),
            }
        }
    }

    fn step(&mut self) {
        match self.queue.pop_first() {
            Some(((_, number), Event::Arrive { message, journal })) => {
                self.arrive(number, message, journal);
            }
            Some((_, Event::Timeout { client, request })) => self.time_out(client, request),
            Some((_, Event::EndSilence { node, init_client })) => {
                self.end_silence(node, init_client);
            }
            None => {}
        }
    }

    /// Returns the verdict if the run cannot continue.
    fn check(&mut self) -> Result<(), Verdict> {
        let gave_up =
            |error: &anyhow::Error| Verdict::Unknown(Unknown::GaveUp(format!("{error:#}")));
        let property = match &self.record {
            _ if let Some(error) = &self.error => return Err(gave_up(error)),
            Record { failure: Some(_), .. } => STARTUP,
            Record { has_storm: true, .. } => STORM,
            _ => return Ok(()),
        };
        match self.judge(&|_| false) {
            Some((_, Judgement::Invalid { what, .. })) => {
                let (property, at) = (property.to_owned(), self.shown_now());
                Err(Verdict::Invalid(Finding { property, what, at }))
            }
            _ => self.error.as_ref().map_or(Ok(()), |error| Err(gave_up(error))),
        }
    }
}

impl Testbed for Cluster {
    fn stage(&self) -> &Stage {
        &self.stage
    }

    fn stage_mut(&mut self) -> &mut Stage {
        &mut self.stage
    }

    fn change_status(&mut self, server: NodeId, old: Status, new: Status) {
        let node = server.index();
        match (old, new) {
            _ if self.error.is_some() => {}
            (_, Status::Down) => self.kill(node),
            (_, Status::Paused) => self.pause(node),
            (Status::Paused, Status::Up) => self.resume(node),
            (_, Status::Up) => self.error = self.start(node).err(),
        }
    }

    fn wait_until_ready(&mut self) -> Result<(), Verdict> {
        self.run(Time::ZERO + SETUP_MAX, |cluster| cluster.phase == Phase::Running);
        let (missing, request) = match self.phase {
            Phase::Init(missing) => (missing, "init"),
            Phase::Setup(missing) => (missing, "topology"),
            Phase::Running => return self.check(),
        };
        if !self.record.has_storm {
            let all = self.plan.names.len();
            let what = format!("{missing} of {all} nodes did not answer `{request}` within 10 s");
            self.record.failure.get_or_insert(what);
        }
        self.check()
    }

    fn run_until(&mut self, until: Time) -> Result<(), Verdict> {
        self.run(until, |cluster| cluster.stage.has_ended_operations());
        self.check()
    }

    fn server_of(&self, client: usize) -> NodeId {
        NodeId::from_index(self.workers[client].node)
    }

    fn draw(&mut self, client: usize, rng: &mut Rng) -> Value {
        self.workload.draw(client, rng)
    }

    fn final_operations(&self) -> Vec<Value> {
        self.workload.final_operations()
    }

    fn describe(&self, op: &Value) -> String {
        match self.workload.operation(op) {
            Ok(Operation { f, value: Value::Null, .. }) => f.to_owned(),
            Ok(Operation { f, value, .. }) => format!("{f} {value}"),
            Err(_) => op.to_string(),
        }
    }

    fn invoke(&mut self, client: usize, process: ProcessId, op: &Value, is_final: bool) {
        match self.workload.begin(client, op) {
            Ok(operation) => self.begin(client, process, Operation { is_final, ..operation }),
            Err(reason) => self.error = Some(anyhow::anyhow!("`{op}` is no operation: {reason}")),
        }
    }

    fn judge(&mut self, is_skipped: &dyn Fn(&str) -> bool) -> Option<(String, Judgement)> {
        self.record.judge(&self.plan, is_skipped).unwrap_or_else(|error| {
            let unknown = Judgement::Unknown(format!("{error:#}"));
            self.error = Some(error);
            Some((self.plan.workload.property.to_owned(), unknown))
        })
    }

    fn finish(&mut self) -> Vec<String> {
        let finished = self.nodes.finish();
        self.stage.count_events(self.nodes.system_calls());
        finished.unwrap_or_else(|error| {
            self.error.get_or_insert(error);
            Vec::new()
        })
    }

    fn history_jsonl(&self) -> Vec<u8> {
        history::json_lines(&self.record.history)
    }

    fn environment(&self) -> Option<Environment> {
        self.nodes.environment()
    }
}
