//! The commands of a script.

use super::process::Process;
use super::words::{self, Arguments, Filter};
use super::{Protocol, Setup};
use splitbrain::{Input, Invariant, Links, Node, NodeId, OpId, Status, Time};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Maximum number of messages that `stabilize` delivers.
const STABILIZE_LIMIT: usize = 10_000;

pub(super) type MessageOf<P> = <<P as Protocol>::Node as Node>::Message;

/// A message in flight, with its sender and receiver.
pub(super) struct Envelope<M> {
    pub(super) number: u64,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) message: M,
}

/// The state of one script.
pub(super) struct Script<P: Protocol> {
    pub(super) now: Time,
    pub(super) auto_sync: bool,
    pub(super) configs: Vec<<P::Node as Node>::Config>,
    pub(super) nodes: Vec<Option<P::Node>>,
    pub(super) status: Vec<Status>,
    pub(super) processes: Vec<Process<P::Node>>,
    pub(super) links: Links,
    /// The invariants that are not violated yet. After a violation, the results of an invariant are
    /// not meaningful.
    pub(super) invariants: Vec<Box<dyn Invariant<P::Node>>>,
    pub(super) in_flight: Vec<Envelope<MessageOf<P>>>,
    pub(super) next_number: u64,
    /// The operations without an answer, and the nodes that received them.
    pub(super) unanswered: BTreeMap<OpId, NodeId>,
    pub(super) next_op: OpId,
    pub(super) printed: String,
}

impl<P: Protocol> Script<P> {
    pub(super) fn new() -> Script<P> {
        Script {
            now: Time::ZERO,
            auto_sync: true,
            configs: Vec::new(),
            nodes: Vec::new(),
            status: Vec::new(),
            processes: Vec::new(),
            links: Links::all_connected(0),
            invariants: Vec::new(),
            in_flight: Vec::new(),
            next_number: 1,
            unanswered: BTreeMap::new(),
            next_op: OpId(1),
            printed: String::new(),
        }
    }

    /// Runs one command and returns its output.
    pub(super) fn run(&mut self, command: &str) -> Result<String, String> {
        let words: Vec<&str> = command.split_whitespace().collect();
        let Some((&verb, words)) = words.split_first() else {
            return Ok(String::new());
        };
        match verb {
            "quietly" => self.quietly(words)?,
            "cluster" => self.cluster(words)?,
            "timer" => self.timer(words)?,
            "deliver" => self.deliver(words)?,
            "drop" => self.drop(words)?,
            "duplicate" => self.duplicate(words)?,
            "stabilize" => self.stabilize(words)?,
            "invoke" => self.invoke(words)?,
            "sync" => self.sync(words)?,
            "auto-sync" => self.set_auto_sync(words)?,
            "crash" => self.crash(words)?,
            "restart" => self.restart(words)?,
            "wipe" => self.wipe(words)?,
            "corrupt" => self.corrupt(words)?,
            "disk" => self.disk(words)?,
            "pause" => self.change_status(verb, words, Status::Up, Status::Paused)?,
            "resume" => self.change_status(verb, words, Status::Paused, Status::Up)?,
            "partition" => self.partition(words)?,
            "heal" => self.heal(words)?,
            "clock" => self.clock(words)?,
            "messages" => self.messages(words)?,
            "state" => self.state(words)?,
            _ => return Err(format!("there is no command `{verb}`")),
        }
        Ok(std::mem::take(&mut self.printed))
    }

    /// Runs a command without its output. Violations are still printed.
    fn quietly(&mut self, words: &[&str]) -> Result<(), String> {
        let printed = self.run(&words.join(" "))?;
        let lines = printed.split_inclusive('\n');
        let violations = lines.filter(|line| line.starts_with("VIOLATION"));
        self.printed = violations.collect();
        Ok(())
    }

    fn cluster(&mut self, words: &[&str]) -> Result<(), String> {
        let mut arguments = Arguments::parse(words)?;
        let Setup { configs, invariants } = P::cluster(&mut arguments)?;
        arguments.finish()?;
        let count = configs.len();
        *self = Script {
            processes: configs
                .iter()
                .enumerate()
                .map(|(index, config)| {
                    Process::new(NodeId::from_index(index), P::Node::format(config))
                })
                .collect(),
            nodes: (0..count).map(|_| None).collect(),
            status: vec![Status::Down; count],
            links: Links::all_connected(count),
            configs,
            invariants,
            ..Script::new()
        };
        for index in 0..count {
            self.start(NodeId::from_index(index));
        }
        Ok(())
    }

    fn timer(&mut self, words: &[&str]) -> Result<(), String> {
        let [node, expected] = words else {
            return Err("expected `timer n1 election`".into());
        };
        let id = self.running_node(node)?;
        let armed = &self.processes[id.index()].timers;
        let matches = |timer: &&<P::Node as Node>::Timer| {
            let name = format!("{timer:?}").to_lowercase();
            let mut parts = name.split(|c: char| !c.is_alphanumeric());
            parts.any(|part| part.starts_with(&expected.to_lowercase()))
        };
        let mut fitting = armed.iter().filter(matches);
        let (Some(&timer), None) = (fitting.next(), fitting.next()) else {
            return Err(format!("expected exactly one of the armed timers of {id}: {armed:?}"));
        };
        self.processes[id.index()].timers.remove(&timer);
        self.print(format_args!("{id}: timer {timer:?}"));
        self.show_input(id, Input::Timer(timer));
        self.step(id, |node, cx| node.on_timer(timer, cx));
        Ok(())
    }

    fn deliver(&mut self, words: &[&str]) -> Result<(), String> {
        for number in self.select(words, |to| self.can_receive(to))? {
            self.deliver_one(number);
        }
        Ok(())
    }

    fn drop(&mut self, words: &[&str]) -> Result<(), String> {
        for number in self.select(words, |_| true)? {
            let envelope = self.take(number);
            let text = P::message(&envelope.message);
            self.print(format_args!("{} -x {}: {text}", envelope.from, envelope.to));
        }
        Ok(())
    }

    fn duplicate(&mut self, words: &[&str]) -> Result<(), String> {
        for number in self.select(words, |_| true)? {
            let envelope = self.take(number);
            self.send(envelope.from, envelope.to, envelope.message.clone());
            self.in_flight.push(envelope);
            self.in_flight.sort_by_key(|envelope| envelope.number);
        }
        Ok(())
    }

    fn stabilize(&mut self, words: &[&str]) -> Result<(), String> {
        expect_no_arguments(words)?;
        for _ in 0..STABILIZE_LIMIT {
            let mut deliverable =
                self.in_flight.iter().filter(|envelope| self.can_receive(envelope.to));
            let Some(number) = deliverable.next().map(|envelope| envelope.number) else {
                return Ok(());
            };
            self.deliver_one(number);
        }
        Err(format!(
            "messages are still in flight after {STABILIZE_LIMIT} deliveries: the nodes may answer each other endlessly"
        ))
    }

    fn invoke(&mut self, words: &[&str]) -> Result<(), String> {
        let Some((node, words)) = words.split_first() else {
            return Err("expected `invoke n4` and an operation".into());
        };
        let id = self.running_node(node)?;
        let op = P::op(words)?;
        let number = self.next_op;
        self.next_op.0 += 1;
        self.unanswered.insert(number, id);
        self.print(format_args!("{id}: op{} {}", number.0, words.join(" ")));
        self.show_input(id, Input::Operation { id: number, op: &op });
        self.step(id, |node, cx| node.on_invoke(number, op, cx));
        Ok(())
    }

    fn sync(&mut self, words: &[&str]) -> Result<(), String> {
        let id = self.running_node(only_argument("sync", words)?)?;
        if !self.processes[id.index()].has_pending_sync() {
            return Err(format!("{id} has no sync pending"));
        }
        self.print(format_args!("{id}: durable"));
        self.complete_sync(id);
        self.settle(id);
        Ok(())
    }

    fn set_auto_sync(&mut self, words: &[&str]) -> Result<(), String> {
        self.auto_sync = match words {
            ["on"] => true,
            ["off"] => false,
            _ => return Err("expected `auto-sync on` or `auto-sync off`".into()),
        };
        if self.auto_sync && self.processes.iter().any(Process::has_pending_sync) {
            return Err("a sync is pending: `sync` that node first".into());
        }
        Ok(())
    }

    fn crash(&mut self, words: &[&str]) -> Result<(), String> {
        let id = self.existing_node(only_argument("crash", words)?)?;
        if self.status[id.index()] == Status::Down {
            return Err(format!("{id} is down already"));
        }
        self.print(format_args!("{id}: crashes"));
        self.stop(id);
        self.observe(id);
        Ok(())
    }

    /// Removes all records of a node that is down.
    fn wipe(&mut self, words: &[&str]) -> Result<(), String> {
        let id = self.stopped_node(only_argument("wipe", words)?)?;
        self.processes[id.index()].wipe();
        Ok(())
    }

    /// Damages one record of a node that is down.
    fn corrupt(&mut self, words: &[&str]) -> Result<(), String> {
        let [node, position] = words else {
            return Err("expected `corrupt n1 3`".into());
        };
        let id = self.stopped_node(node)?;
        let process = &mut self.processes[id.index()];
        match position.parse() {
            Ok(position) if process.corrupt(position) => Ok(()),
            _ => Err(format!(
                "`{position}` is not a record of {id}: expected a number below {}",
                process.durable().len()
            )),
        }
    }

    /// Prints the durable records of a node.
    fn disk(&mut self, words: &[&str]) -> Result<(), String> {
        let id = self.existing_node(only_argument("disk", words)?)?;
        let mut list = format!("{id}, on its disk:\n");
        for (position, record) in self.processes[id.index()].durable().iter().enumerate() {
            let text = match record {
                Ok(record) => P::record(record),
                Err(damage) => damage.to_string(),
            };
            let _ = writeln!(list, "  {position}: {text}");
        }
        self.printed += &list;
        Ok(())
    }

    /// Crashes a node. Only its durable records are left.
    pub(super) fn stop(&mut self, id: NodeId) {
        self.nodes[id.index()] = None;
        self.status[id.index()] = Status::Down;
        let (records, outputs) = self.processes[id.index()].crash();
        if records > 0 {
            self.print(format_args!("  loses {records} record(s) that were not durable"));
        }
        if outputs > 0 {
            self.print(format_args!("  never sends {outputs} held message(s) or answer(s)"));
        }
        let messages = self.in_flight.extract_if(.., |envelope| envelope.to == id).count();
        if messages > 0 {
            self.print(format_args!("  misses {messages} message(s) on their way to it"));
        }
        let lost: Vec<OpId> =
            self.unanswered.extract_if(.., |_, at| *at == id).map(|(op, _)| op).collect();
        for op in lost {
            self.print(format_args!("  op{} -> info", op.0));
        }
    }

    fn restart(&mut self, words: &[&str]) -> Result<(), String> {
        let id = self.stopped_node(only_argument("restart", words)?)?;
        self.start(id);
        Ok(())
    }

    fn change_status(
        &mut self,
        command: &str,
        words: &[&str],
        from: Status,
        to: Status,
    ) -> Result<(), String> {
        let id = self.existing_node(only_argument(command, words)?)?;
        if self.status[id.index()] != from {
            return Err(format!("{id} is {:?}", self.status[id.index()]));
        }
        self.status[id.index()] = to;
        Ok(())
    }

    fn partition(&mut self, words: &[&str]) -> Result<(), String> {
        let groups = words::groups(words)?;
        if let Some(unknown) = groups.keys().find(|id| id.index() >= self.nodes.len()) {
            return Err(format!("there is no {unknown}"));
        }
        self.links = Links::all_connected(self.nodes.len());
        for (&from, group) in &groups {
            for (&to, other) in &groups {
                if group != other {
                    self.links.cut(from, to);
                }
            }
        }
        Ok(())
    }

    fn heal(&mut self, words: &[&str]) -> Result<(), String> {
        expect_no_arguments(words)?;
        self.links = Links::all_connected(self.nodes.len());
        Ok(())
    }

    fn clock(&mut self, words: &[&str]) -> Result<(), String> {
        let [step] = words else {
            return Err("expected `clock +250ms`".into());
        };
        self.now = words::parse_clock_step(self.now, step)?;
        Ok(())
    }

    fn messages(&mut self, words: &[&str]) -> Result<(), String> {
        expect_no_arguments(words)?;
        let mut list = String::new();
        for envelope in &self.in_flight {
            let text = P::message(&envelope.message);
            let _ =
                writeln!(list, "#{} {} -> {}: {text}", envelope.number, envelope.from, envelope.to);
        }
        if list.is_empty() {
            list.push_str("none in flight\n");
        }
        self.printed += &list;
        Ok(())
    }

    fn state(&mut self, words: &[&str]) -> Result<(), String> {
        let only = words.iter().map(|word| self.existing_node(word));
        let only: Vec<NodeId> = only.collect::<Result<_, _>>()?;
        for index in 0..self.nodes.len() {
            let id = NodeId::from_index(index);
            if !only.is_empty() && !only.contains(&id) {
                continue;
            }
            let line = match (&self.nodes[index], self.status[index]) {
                (Some(node), Status::Paused) => format!("{} (paused)", P::state(node)),
                (Some(node), _) => P::state(node),
                (None, _) => "down".to_owned(),
            };
            self.print(format_args!("{id}: {line}"));
        }
        Ok(())
    }

    /// Returns the selected messages in flight to these receivers. Fails if there are none.
    fn select(
        &self,
        words: &[&str],
        receivers: impl Fn(NodeId) -> bool,
    ) -> Result<Vec<u64>, String> {
        let filter = Filter::parse(words)?;
        let selected: Vec<u64> = self
            .in_flight
            .iter()
            .filter(|envelope| {
                let text = P::message(&envelope.message);
                receivers(envelope.to)
                    && filter.matches(envelope.number, envelope.from, envelope.to, &text)
            })
            .map(|envelope| envelope.number)
            .collect();
        if selected.is_empty() {
            return Err("no such message is in flight (to a node that is not paused)".into());
        }
        Ok(selected)
    }

    pub(super) fn take(&mut self, number: u64) -> Envelope<MessageOf<P>> {
        let at = self.in_flight.iter().position(|envelope| envelope.number == number);
        self.in_flight.remove(at.expect("a selected message is in flight"))
    }

    /// Returns true if messages to this node can be delivered. They wait while the node is paused.
    fn can_receive(&self, id: NodeId) -> bool {
        self.status[id.index()] != Status::Paused
    }

    fn existing_node(&self, name: &str) -> Result<NodeId, String> {
        let id = words::node(name)?;
        match self.nodes.len() {
            0 => Err("there is no cluster yet: begin with `cluster`".into()),
            count if id.index() < count => Ok(id),
            count => Err(format!("there is no {id}: the nodes are n1 to n{count}")),
        }
    }

    fn running_node(&self, name: &str) -> Result<NodeId, String> {
        let id = self.existing_node(name)?;
        match self.status[id.index()] {
            Status::Up => Ok(id),
            status => Err(format!("{id} is {status:?}")),
        }
    }

    fn stopped_node(&self, name: &str) -> Result<NodeId, String> {
        let id = self.existing_node(name)?;
        match self.status[id.index()] {
            Status::Down => Ok(id),
            _ => Err(format!("{id} is not down: `crash` it first")),
        }
    }

    pub(super) fn print(&mut self, line: std::fmt::Arguments<'_>) {
        let _ = writeln!(self.printed, "{line}");
    }
}

/// Returns the argument of a command that needs the name of one node.
fn only_argument<'a>(command: &str, words: &[&'a str]) -> Result<&'a str, String> {
    match words {
        [node] => Ok(node),
        _ => Err(format!("expected `{command} n1`")),
    }
}

fn expect_no_arguments(words: &[&str]) -> Result<(), String> {
    match words.first() {
        None => Ok(()),
        Some(word) => Err(format!("unexpected `{word}`: this command has no arguments")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripts::toy::Toy;

    #[test]
    fn invalid_commands_cause_clear_errors() {
        let mut script = Script::<Toy>::new();
        let mut error = |command| script.run(command).expect_err(command);
        assert_eq!(error("crash n1"), "there is no cluster yet: begin with `cluster`");
        assert_eq!(error("cluster nodes=2"), "unknown argument `nodes`");
        script.run("cluster servers=2").unwrap();
        for (command, expected) in [
            ("begin", "there is no command `begin`"),
            ("cluster servers=x", "`servers=x` is not a valid value"),
            ("cluster 3", "`3` is not of the form key=value"),
            ("crash n3", "there is no n3: the nodes are n1 to n2"),
            ("crash 1", "`1` is not a node: expected n1, n2, n3, .."),
            ("timer n1 x", "expected exactly one of the armed timers of n1: {Ping}"),
            ("deliver", "no such message is in flight (to a node that is not paused)"),
            ("deliver #x", "`#x` is not the number of a message"),
            ("deliver a b", "unexpected `b`: only one kind of message can be selected"),
            ("stabilize n1", "unexpected `n1`: this command has no arguments"),
            ("sync n1", "n1 has no sync pending"),
            ("corrupt n1 0", "n1 is not down: `crash` it first"),
            ("disk", "expected `disk n1`"),
            ("resume n1", "n1 is Up"),
            ("restart n1", "n1 is not down: `crash` it first"),
            ("partition n1,n2 | n2", "n2 is on two sides"),
            ("partition n1 | n3", "there is no n3"),
            ("clock 5ms", "`5ms` is not a step of the clock: expected +250ms or +2s"),
            ("invoke n1 x", "the only operation is `add`"),
        ] {
            assert_eq!(script.run(command).expect_err(command), expected);
        }
    }

    #[test]
    fn stabilize_fails_if_messages_never_end() {
        let mut script = Script::<Toy>::new();
        script.run("cluster servers=2").unwrap();
        script.run("timer n1 ping").unwrap();
        let error = script.run("stabilize").unwrap_err();
        assert!(error.starts_with("messages are still in flight"), "{error}");
    }
}
