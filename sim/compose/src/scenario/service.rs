//! The keys of a service that are outside of its container: order, restarts and resources.

use super::{EXTENSION, Service, Translator, duration, extension, set_list};
use crate::error::Result;
use crate::node::{Data, Node};
use crate::read::consistency;
use crate::read::short::SECOND_NS;

const COMPLETED: &str = "service_completed_successfully";

impl Translator<'_> {
    pub(super) fn service(&mut self, service: Service<'_>) -> Result<Node> {
        self.check_support(service)?;
        let mut container = self.container(service)?;
        self.networks(service, &mut container)?;
        let mut result = Node::map([], &service.node.spot);
        if let Some((_, replicas)) =
            consistency::replicas(service.node).filter(|_| service.replicas() > 1)
        {
            result.set("replicas", replicas.clone());
        }
        if !service.is_driver() {
            let job = self.job(service);
            if let Some(job) = &job {
                // A job is ready when it has ended.
                container.remove("healthcheck");
                result.set("job", job.clone());
            } else if let Some(time) = ready_within(service.node) {
                result.set("ready_within", time);
            }
            self.order(service, &mut result)?;
            self.restart(service, job.is_some(), &mut result)?;
            resources(service, &mut result)?;
        }
        result.set("container", container);
        if let Some(mut own) = service.node.given(EXTENSION).cloned() {
            own.remove("driver");
            extension::overlay(&mut result, own);
        }
        Ok(result)
    }

    /// A service is a job if it says so, or if another one waits for its end.
    fn job(&self, service: Service<'_>) -> Option<Node> {
        let mut conditions = (self.running.values())
            .filter_map(|other| other.at(&["depends_on", service.name, "condition"]));
        let cause = match service.node.at(&[EXTENSION, "job"]) {
            Some(own) => Some(own).filter(|own| own.is_set()),
            None => conditions.find(|condition| condition.text() == COMPLETED),
        };
        cause.map(|cause| Node::new(Data::Bool(true), &cause.spot))
    }

    fn order(&self, service: Service<'_>, result: &mut Node) -> Result<()> {
        let (mut ready, mut started) = (Vec::new(), Vec::new());
        for (name, dependency) in service.node.entries_of("depends_on") {
            // The other service is optional, or has no replicas.
            let Some(node) = self.running.get(name) else { continue };
            if (Service { name, node }).is_driver() {
                let text = format!("has the driver `{name}`, but drivers start after all services");
                return Err(service.invalid(dependency, "depends_on", &text));
            }
            let waits = dependency.text_of("condition") != "service_started";
            let list = if waits { &mut ready } else { &mut started };
            list.push(Node::new(self.names[name].as_str(), &dependency.spot));
        }
        set_list(result, "depends_on", ready);
        set_list(result, "starts_after", started);
        Ok(())
    }

    fn restart(&mut self, service: Service<'_>, is_job: bool, result: &mut Node) -> Result<()> {
        // In Compose, the policy has priority.
        let policy = service.node.at(&["deploy", "restart_policy"]);
        let (key, node, text, limit) = match (policy, service.node.get("restart")) {
            (Some(policy), _) => {
                let limit = policy.given("max_attempts").is_some();
                ("deploy.restart_policy", policy, policy.text_of("condition"), limit)
            }
            (None, Some(node)) => match node.text().split_once(':') {
                Some(("on-failure", count)) if count.parse::<u32>().is_ok() => {
                    ("restart", node, "on-failure", count != "0")
                }
                _ => ("restart", node, node.text(), false),
            },
            (None, None) => return Ok(()),
        };
        let restart = match text {
            "" | "no" | "none" => return Ok(()),
            "on-failure" => "on-failure",
            "always" | "unless-stopped" | "any" if is_job => {
                self.warn(service, node, key, "only holds after a failure, because this is a job");
                "on-failure"
            }
            "always" | "unless-stopped" | "any" => "always",
            _ => {
                let expected = match policy {
                    Some(_) => "`none`, `on-failure` or `any`",
                    None => "`no`, `always`, `on-failure` or `unless-stopped`",
                };
                return Err(service.invalid(
                    node,
                    key,
                    &format!("has `{text}`; expected {expected}"),
                ));
            }
        };
        if limit {
            self.warn(service, node, key, "has no limit of attempts in a run");
        }
        result.set("restart", Node::new(restart, &node.spot));
        Ok(())
    }
}

/// The time after which Docker calls a container unhealthy, if that is more than the default.
fn ready_within(service: &Node) -> Option<Node> {
    const DEFAULT_NS: i128 = 60 * SECOND_NS;
    const DAY_NS: i128 = 24 * 3600 * SECOND_NS;
    let check = service.given("healthcheck").filter(|check| !super::container::is_off(check))?;
    let number = |key, default| check.given(key).and_then(Node::as_int).unwrap_or(default);
    let attempt_ns = number("interval", 30 * SECOND_NS) + number("timeout", 30 * SECOND_NS);
    let all_ns =
        attempt_ns.saturating_mul(number("retries", 3)).min(DAY_NS) + number("start_period", 0);
    (all_ns > DEFAULT_NS).then(|| Node::new(duration(all_ns.min(DAY_NS)), &check.spot))
}

fn resources(service: Service<'_>, result: &mut Node) -> Result<()> {
    const MIB: i128 = 1 << 20;
    let node = service.node;
    let limits = node.at(&["deploy", "resources", "limits"]);
    let limit = |key, other| node.given(key).or_else(|| limits?.given(other));
    if let Some((period, ns)) = node.get("stop_grace_period").and_then(|p| Some((p, p.as_int()?))) {
        result.set("stop_grace_period", Node::new(duration(ns), &period.spot));
    }
    if let Some(memory) = limit("mem_limit", "memory") {
        let mib = match memory.as_int().unwrap_or(0) {
            ..=0 => None,
            bytes if bytes < 6 * MIB => {
                let key = if node.given("mem_limit").is_some() {
                    "mem_limit"
                } else {
                    "deploy.resources.limits.memory"
                };
                return Err(service.invalid(memory, key, "must be at least `6m`, as in Docker"));
            }
            bytes => Some(((bytes + MIB - 1) / MIB).min(1024 * 1024)),
        };
        if let Some(mib) = mib {
            result.set("mem_limit", Node::new(Data::Text(format!("{mib}m")), &memory.spot));
        }
    }
    if let Some(Node { data: Data::Float(cpus), spot, .. }) = limit("cpus", "cpus")
        && *cpus > 1.0
    {
        result.set("cores", Node::new(Data::Int(cpus.ceil().min(64.0) as i128), spot));
    }
    Ok(())
}
