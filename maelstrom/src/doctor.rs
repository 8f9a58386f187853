//! `splitbrain maelstrom doctor`: starts one node, sends it `init` and one request, and explains
//! what is wrong.

use crate::arguments::DoctorArguments;
use crate::logs::Logs;
use crate::message::{Message, shortened};
use crate::nodes::real::RealNodes;
use crate::nodes::{Event, Line, Nodes as _, SECOND_NS};
use crate::program::Program;
use crate::report::TestVerdict;
use crate::services::{self, Services};
use crate::settings::Settings;
use crate::workloads::{self, Clients, Step, Test};
use anyhow::Context as _;
use serde_json::json;
use splitbrain_core::{Purpose, Rng, Seed};
use std::collections::VecDeque;

/// How long the node may take for each answer.
const ANSWER_NS_MAX: u64 = 10 * SECOND_NS;

pub(crate) fn doctor(arguments: &DoctorArguments) -> anyhow::Result<TestVerdict> {
    let program = Program::of_flags(&arguments.bin, &arguments.arguments)?;
    say!("ok: {} is an executable file", arguments.bin.display());
    let folder = std::env::temp_dir().join(format!("splitbrain-doctor-{}", std::process::id()));
    let logs = Logs::create(&folder, &["n1".to_owned()])?;
    let result = examine(RealNodes::new(&program, &logs, 1), &arguments.workload);
    let log = logs.last_lines(0);
    let _ = std::fs::remove_dir_all(&folder);
    let verdict = match result? {
        Ok(()) => {
            say!("The node follows the protocol.");
            TestVerdict::Valid
        }
        Err(problem) => {
            say!("problem: {problem}");
            TestVerdict::Invalid
        }
    };
    if verdict != TestVerdict::Valid && !log.is_empty() {
        say!("The node wrote to its log (standard error):{log}");
    }
    Ok(verdict)
}

/// Sends the requests. The inner error is a problem of the node, and the outer one a problem of
/// this machine.
fn examine(mut process: RealNodes, name: &str) -> anyhow::Result<Result<(), String>> {
    process.start(0)?;
    let mut node = Node {
        process,
        events: VecDeque::new(),
        services: Services::default(),
        rng: Seed(0).stream(Purpose::User(0)),
    };
    let init = json!({ "type": "init", "msg_id": 1, "node_id": "n1", "node_ids": ["n1"] });
    let answer = match node.ask(init)? {
        Ok(answer) => answer,
        Err(problem) => return Ok(Err(problem)),
    };
    if answer.kind() != "init_ok" {
        let found = shortened(answer.body.to_string().as_bytes());
        return Ok(Err(format!(
            "the node has to answer `init` with {{\"type\": \"init_ok\", \"in_reply_to\": 1}}, but it answered\n    {found}"
        )));
    }
    say!("ok: the node answered `init`");
    let test = Test { settings: &Settings::default(), nodes: 1, clients: 1 };
    let mut workload =
        Clients::new(workloads::named(name).context("there is no such workload")?, test);
    if let Some(mut body) = workload.setup(&["n1".to_owned()]) {
        body["msg_id"] = 2.into();
        if let Err(problem) = node.ask(body)? {
            return Ok(Err(problem));
        }
        say!("ok: the node answered `topology`");
    }
    let drawn = workload.draw(0, &mut Seed(0).stream(Purpose::User(0)));
    let operation = workload.begin(0, &drawn).map_err(anyhow::Error::msg)?;
    let mut step = workload.next(0, &operation, None);
    let mut request = 2;
    loop {
        match step {
            Step::Request(mut body) => {
                request += 1;
                body["msg_id"] = request.into();
                let kind = body["type"].as_str().unwrap_or_default().to_owned();
                let answer = match node.ask(body)? {
                    Ok(answer) => answer,
                    Err(problem) => return Ok(Err(problem)),
                };
                if answer.kind() == "error" {
                    say!("ok: the node answered `{kind}` with the error {}", answer.body["code"]);
                    return Ok(Ok(()));
                }
                say!("ok: the node answered `{kind}`");
                step = workload.next(0, &operation, Some(&answer.body));
            }
            Step::Malformed(reason) => return Ok(Err(reason)),
            Step::Done(_) | Step::Crash => return Ok(Ok(())),
        }
    }
}

/// The node, with the services that it may need for its answers.
struct Node {
    process: RealNodes,
    /// What the node has done after its last answer.
    events: VecDeque<(usize, Event)>,
    services: Services,
    rng: Rng,
}

impl Node {
    /// Sends a request and waits for its answer.
    fn ask(&mut self, body: serde_json::Value) -> anyhow::Result<Result<Message, String>> {
        let (kind, request) = (body["type"].clone(), body["msg_id"].clone());
        let message = Message { id: Some(0), src: "c1".to_owned(), dest: "n1".to_owned(), body };
        self.process.send(0, &message.line());
        let until_ns = self.process.now_ns() + ANSWER_NS_MAX;
        loop {
            if self.events.is_empty() {
                self.events = self.process.run_until(until_ns)?.into();
            }
            let line = match self.events.pop_front().map(|(_, event)| event) {
                Some(Event::Printed(Line::Complete(line))) if line.trim_ascii().is_empty() => {
                    continue;
                }
                Some(Event::Logged(_)) => continue,
                Some(Event::Printed(Line::Complete(line) | Line::TooLong(line))) => line,
                Some(Event::Ended(status)) => {
                    return Ok(Err(format!("the node ended after {kind}, with {status}")));
                }
                None => {
                    return Ok(Err(format!(
                        "the node did not answer {kind} within 10 s. Programs often keep their output in a buffer: \
                         flush it after each line"
                    )));
                }
            };
            let shown = shortened(&line);
            let answer = match Message::parse(&line) {
                Ok(answer) => answer,
                Err(reason) => {
                    return Ok(Err(format!(
                        "the node printed a line that is not a message: {reason}\n    {shown}\nWrite other \
                         output to standard error"
                    )));
                }
            };
            if answer.dest != "c1" {
                self.answer_as_service(&answer);
                continue;
            }
            if answer.body["in_reply_to"] != request {
                let found = &answer.body["in_reply_to"];
                return Ok(Err(format!(
                    "the answer to {kind} needs `in_reply_to` {request}, the `msg_id` of the request, but it \
                     has {found}\n    {shown}"
                )));
            }
            return Ok(Ok(answer));
        }
    }

    fn answer_as_service(&mut self, request: &Message) {
        let service = &request.dest;
        if services::NAMES.contains(&service.as_str()) {
            let body = &request.body;
            let mut answer = self.services.answer(service, "n1", body, &mut self.rng);
            answer["in_reply_to"] = body["msg_id"].clone();
            let (src, dest) = (service.clone(), "n1".to_owned());
            let answer = Message { id: Some(0), src, dest, body: answer };
            self.process.send(0, &answer.line());
        }
    }
}
