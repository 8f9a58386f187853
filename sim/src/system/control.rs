//! The HTTP interface at `http://splitbrain`: drivers cause faults, and any program can ask which
//! faults were active when. `docs/drivers.md` lists the requests.

use super::faults::{Faults, Started};
use super::hosts::Hosts;
use super::stage::Stage;
use crate::fault::{AnyFault, Fault, ServiceFault, Timed};
use crate::nemesis::{Nemesis, ServerState, Targets};
use crate::scenario::system::Date;
use crate::scenario::{AnyKind, FaultKind, SourceTable, Victims, did_you_mean, validate_source};
use crate::world::FaultId;
use serde::Deserialize as _;
use serde_json::{Value, json};
use splitbrain_core::{NodeId, Rng, Seed, Status, Time};
use std::time::Duration;

/// A driver that causes faults in a loop must not fill the memory.
const FAULTS_MAX: usize = 10_000;

/// The requests that end faults. Each is the natural word for some kinds.
const ENDS: [&str; 3] = ["start", "resume", "heal"];

pub(super) struct Request {
    pub(super) id: u64,
    pub(super) from: NodeId,
    pub(super) method: String,
    pub(super) target: String,
    pub(super) body: Vec<u8>,
}

/// A status and a message.
type Refusal = (u16, String);

/// An answer that waits until the hosts have followed the request.
struct Pending {
    request: u64,
    body: Value,
    stopping: Vec<(NodeId, u32)>,
    starting: Vec<NodeId>,
    /// Whether it waits for an upgrade or a removal.
    is_change: bool,
    deadline: Time,
}

pub(super) struct Control {
    rng: Rng,
    pending: Vec<Pending>,
    /// The faults with a duration, and when they end.
    ends: Vec<(Time, FaultId)>,
}

/// The parts of a run that a request can change.
pub(super) struct Parts<'a, 'b> {
    pub(super) stage: &'a mut Stage<'b>,
    pub(super) hosts: &'a mut Hosts,
    pub(super) faults: &'a mut Faults,
}

impl Control {
    pub(super) fn new(rng: Rng) -> Control {
        Control { rng, pending: Vec::new(), ends: Vec::new() }
    }

    /// `servers` has the state of each server.
    pub(super) fn on_request(
        &mut self,
        parts: &mut Parts<'_, '_>,
        request: &Request,
        servers: &[ServerState],
    ) {
        if let Err((status, error)) = self.handle(parts, request, servers) {
            parts.stage.note(request.from, || {
                let line = format!("{} {}: {error}", request.method, request.target);
                format!("is refused: {}", super::output::shown(&line, 400))
            });
            parts.stage.runner.answer(request.id, status, &json!({ "error": error }));
        }
    }

    fn handle(
        &mut self,
        parts: &mut Parts<'_, '_>,
        request: &Request,
        servers: &[ServerState],
    ) -> Result<(), Refusal> {
        let path: Vec<&str> = request.target.split('/').filter(|part| !part.is_empty()).collect();
        let (stage, from) = (&*parts.stage, request.from);
        let body = match (&*request.method, &path[..]) {
            ("GET", ["faults"]) => {
                let all: Vec<Value> =
                    parts.faults.all.iter().map(|it| describe(stage, it)).collect();
                json!({ "now": unix_s(stage, stage.now()), "faults": all })
            }
            ("GET", ["hosts"]) => describe_hosts(stage, parts.hosts),
            ("POST" | "DELETE", _) if stage.system.driver(from).is_none() => {
                return Err((403, "only a driver can cause faults".to_owned()));
            }
            ("DELETE", ["faults", id]) => {
                let is_meant =
                    |it: &Started| it.driver.is_some() && it.id.number().to_string() == *id;
                if !parts.faults.all.iter().any(is_meant) {
                    return Err((404, format!("no driver has caused a fault with the id `{id}`")));
                }
                self.end(parts, request.id, &is_meant);
                return Ok(());
            }
            ("POST", [verb, names @ ..]) if ENDS.contains(verb) && names.len() <= 1 => {
                let named = names.first().map(|name| stage.system.selection(name));
                let named = named.transpose().map_err(|error| (404, error))?;
                let hits = |it: &Started| {
                    let is_named = |host| named.as_ref().is_none_or(|(_, all)| all.contains(host));
                    it.driver.is_some() && it.fault.nodes().iter().any(is_named)
                };
                self.end(parts, request.id, &hits);
                return Ok(());
            }
            ("POST", [_, ..]) => {
                let table = table(&path, &request.body)?;
                return self.start(parts, request, table, servers);
            }
            _ => {
                let expected = "expected GET /faults, GET /hosts, POST /KIND/VICTIMS, POST /faults, \
                                POST /heal or DELETE /faults/ID";
                return Err((404, expected.to_owned()));
            }
        };
        parts.stage.runner.answer(request.id, 200, &body);
        Ok(())
    }

    fn start(
        &mut self,
        parts: &mut Parts<'_, '_>,
        request: &Request,
        table: Value,
        servers: &[ServerState],
    ) -> Result<(), Refusal> {
        if parts.faults.all.len() >= FAULTS_MAX {
            return Err((429, format!("a run can have at most {FAULTS_MAX} faults")));
        }
        let has_end = table.get("lasting").is_some();
        let named = table.get("victims").and_then(Value::as_str);
        let needs_leader =
            named.is_some_and(|text| text.split_whitespace().next() == Some("leader"));
        let Timed { lasting, fault, .. } =
            self.draw(parts.stage, table, servers).map_err(|it| (400, it))?;
        let Parts { stage, hosts, faults } = parts;
        let stops = matches!(
            fault,
            AnyFault::Node(
                Fault::Crash { .. }
                    | Fault::CrashAt { .. }
                    | Fault::Wipe { .. }
                    | Fault::Pause { .. }
            )
        );
        if stops && fault.nodes().contains(&request.from) {
            return Err((400, "a driver cannot stop itself: expected other victims".to_owned()));
        }
        // A source of faults would take any replica, but a script relies on its victim.
        if needs_leader
            && !fault.nodes().iter().any(|host| hosts.get(*host).is_some_and(|it| it.is_leader))
        {
            return Err((409, "none of these hosts is a leader now".to_owned()));
        }
        let incarnations: Vec<u32> = hosts.ids().map(|host| hosts[host].incarnation).collect();
        let Some(started) = faults.start(stage, hosts, fault, Some(request.from)).cloned() else {
            return Err((
                409,
                "the fault has no effect on these hosts in their current state".to_owned(),
            ));
        };
        let (victims, mut pending) = (started.fault.nodes(), Pending::new(stage, request.id));
        let mut is_instant = true;
        match &started.fault {
            AnyFault::Service(ServiceFault::AddReplica { .. }) => pending.starting = victims,
            AnyFault::Service(
                ServiceFault::Upgrade { .. } | ServiceFault::RemoveReplica { .. },
            ) => {
                pending.is_change = true;
            }
            AnyFault::Service(
                ServiceFault::Reset { .. } | ServiceFault::Command { undo: None, .. },
            ) => {}
            AnyFault::Service(ServiceFault::Stop { .. }) => {
                pending.stopping =
                    victims.iter().map(|it| (*it, incarnations[it.index()])).collect();
                is_instant = false;
            }
            _ => is_instant = false,
        }
        if is_instant || has_end {
            self.ends.push((stage.now() + lasting.0, started.id));
        }
        pending.body = describe(stage, &started);
        self.pending.push(pending);
        Ok(())
    }

    /// Reads a `[[nemesis]]` table without times, and selects the hosts of its fault.
    fn draw(
        &mut self,
        stage: &Stage<'_>,
        mut table: Value,
        server_states: &[ServerState],
    ) -> Result<Timed<AnyFault>, String> {
        let timing =
            ["at", "every", "from", "until", "when", "chance", "spread", "flap", "until_behind"];
        if let Some(key) = timing.into_iter().find(|key| table.get(key).is_some()) {
            return Err(format!("expected no `{key}`: the driver itself chooses the times"));
        }
        let kind =
            AnyKind::deserialize(&table["fault"]).map_err(|error| format!("fault: {error}"))?;
        if let AnyKind::Node(FaultKind::Swizzle | FaultKind::Corrupt) = kind {
            return Err(format!("a driver cannot cause `{}`", kind.name()));
        }
        let has_undo = table.get("undo").is_some();
        table["at"] = "0s".into();
        if table.get("lasting").is_none() && !kind.is_instant(has_undo) {
            table["lasting"] = "1h".into();
        }
        let SourceTable { mut spec, keys, between } =
            SourceTable::deserialize(table).map_err(|it| it.to_string())?;
        let scenario = stage.scenario;
        spec.between = between.map(|groups| scenario.nodes_of(&groups)).transpose()?;
        validate_source(scenario, &spec, &keys)
            .map_err(|(key, error)| format!("{key}: {error}"))?;
        if spec.victims == Some(Victims::Behind) || spec.victims == Some(Victims::Ahead) {
            return Err("victims: programs do not report their progress".to_owned());
        }
        let nodes: Vec<NodeId> = (0..scenario.cluster.nodes()).map(NodeId::from_index).collect();
        let (servers, clients) = nodes.split_at(scenario.cluster.servers.get());
        let leader = server_states.iter().find(|it| !it.role.is_empty()).map(|it| it.node);
        let (regions, system) = (&scenario.additions.regions, Some(stage.system));
        let targets = Targets { servers, clients, regions, system, leader, server_states };
        let mut nemesis =
            Nemesis::new(Seed(self.rng.next_u64()), &[spec], Time::MAX).with_service_keys(&[keys]);
        let planned = nemesis.draw(Time::ZERO, targets);
        planned.map(|planned| planned.injection).ok_or_else(|| "there is no such fault".to_owned())
    }

    /// Ends the active faults that `is_meant` accepts. Answers when their hosts are ready.
    fn end(
        &mut self,
        parts: &mut Parts<'_, '_>,
        request: u64,
        is_meant: &dyn Fn(&Started) -> bool,
    ) {
        let mut pending = Pending::new(parts.stage, request);
        let ended = end_all(parts, is_meant);
        let hosts = ended.iter().flat_map(|started| started.fault.nodes());
        pending.starting =
            hosts.filter(|host| parts.stage.system.service(*host).is_some()).collect();
        pending.body =
            json!({ "ended": ended.iter().map(|it| it.id.number()).collect::<Vec<_>>() });
        self.pending.push(pending);
    }

    pub(super) fn next_due(&self) -> Option<Time> {
        self.pending.iter().map(|it| it.deadline).chain(self.ends.iter().map(|(at, _)| *at)).min()
    }

    /// Ends the faults that are due, and sends the answers that are complete. Returns whether it has sent any.
    pub(super) fn act(&mut self, Parts { stage, hosts, faults }: &mut Parts<'_, '_>) -> bool {
        let (now, waiting) = (stage.now(), self.pending.len());
        for (_, id) in self.ends.extract_if(.., |(at, _)| *at <= now) {
            faults.end(stage, hosts, id, false);
        }
        self.pending.retain(|pending| {
            let is_stopping = |(host, incarnation): &&(NodeId, u32)| {
                hosts[*host].incarnation == *incarnation && hosts[*host].status != Status::Down
            };
            // Another fault may hold the host down, or may have removed it.
            let is_starting = |host: &&NodeId| {
                !hosts.is_ready(**host)
                    && stage.members.contains(host)
                    && !stage.ledger.host(**host).is_held_down
            };
            let mut late = pending.stopping.iter().filter(is_stopping).map(|(host, _)| host);
            let late = late.next().or(pending.starting.iter().find(is_starting));
            let reason =
                late.map(|&host| format!("{}: {}", stage.name(host), hosts.lack(stage, host)));
            match reason.or_else(|| faults.changes.unfinished(stage).filter(|_| pending.is_change))
            {
                Some(_) if now < pending.deadline => return true,
                Some(reason) => {
                    stage.runner.answer(pending.request, 504, &json!({ "error": reason }));
                }
                None => stage.runner.answer(pending.request, 200, &pending.body),
            }
            false
        });
        self.pending.len() < waiting
    }
}

impl Pending {
    fn new(stage: &Stage<'_>, request: u64) -> Pending {
        // The longest request restarts all replicas in turn.
        let services = stage.system.spec.services.values();
        let time =
            services.map(|it| (it.stop_grace_period.0 + it.ready_within.0) * it.replicas as u32);
        let deadline = stage.now() + time.max().unwrap_or(Duration::ZERO);
        Pending {
            request,
            body: Value::Null,
            stopping: Vec::new(),
            starting: Vec::new(),
            is_change: false,
            deadline,
        }
    }
}

/// Ends the active faults that `is_meant` accepts, and returns them.
pub(super) fn end_all(
    parts: &mut Parts<'_, '_>,
    is_meant: &dyn Fn(&Started) -> bool,
) -> Vec<Started> {
    let active = parts.faults.all.iter().filter(|it| it.until.is_none() && is_meant(it));
    let ended: Vec<Started> = active.cloned().collect();
    for it in &ended {
        parts.faults.end(parts.stage, parts.hosts, it.id, false);
    }
    ended
}

/// Returns the `[[nemesis]]` table that a request stands for. The body can add keys to the path.
fn table(path: &[&str], body: &[u8]) -> Result<Value, Refusal> {
    let mut table = match serde_json::from_slice(body) {
        _ if body.trim_ascii().is_empty() => json!({}),
        Ok(table @ Value::Object(_)) => table,
        _ => {
            return Err((
                400,
                "expected no body, or a JSON object with the keys of a fault".to_owned(),
            ));
        }
    };
    let names = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<_>>();
    let kinds = || AnyKind::all().map(AnyKind::name).chain(ENDS);
    match path {
        ["faults"] => return Ok(table),
        [kind, ..] if !kinds().any(|known| known == *kind) => {
            let hint = did_you_mean(kind, kinds());
            return Err((404, format!("`{kind}` is not a kind of fault{hint}")));
        }
        [_, victims] => table["victims"] = (*victims).into(),
        [_, one, other] => table["between"] = json!([names(one), names(other)]),
        _ => return Err((404, "expected /KIND/VICTIMS or /KIND/SIDE/SIDE".to_owned())),
    }
    table["fault"] = path[0].into();
    Ok(table)
}

/// Converts a time of the engine to the one that the wall clocks of the programs show.
fn unix_s(stage: &Stage<'_>, time: Time) -> f64 {
    stage.system.spec.date.unwrap_or(Date::DEFAULT).0 as f64 + time.as_secs_f64()
}

fn describe(stage: &Stage<'_>, started: &Started) -> Value {
    let hosts: Vec<String> = started.fault.nodes().into_iter().map(|it| stage.name(it)).collect();
    json!({
        "id": started.id.number(),
        "kind": started.fault.kind(),
        "hosts": hosts,
        "description": started.fault.describe(&stage.system.names),
        "from": unix_s(stage, started.from),
        "until": started.until.map(|until| unix_s(stage, until)),
    })
}

fn describe_hosts(stage: &Stage<'_>, hosts: &Hosts) -> Value {
    let services =
        stage.members.iter().filter(|host| stage.system.service(**host).is_some_and(|it| !it.job));
    let describe = |&host: &NodeId| {
        json!({
            "name": stage.name(host),
            "service": stage.system.member(host).map(|member| &member.group.name),
            "ip": stage.system.address(host),
            "status": match hosts[host].status {
                Status::Up => "up",
                Status::Paused => "paused",
                Status::Down => "down",
            },
            "ready": hosts.is_ready(host),
            "leader": hosts[host].is_leader,
        })
    };
    json!({ "hosts": services.map(describe).collect::<Vec<_>>() })
}
