//! Refuses the keys of a service that change its behaviour in a way that is not simulated.
//!
//! A key has no effect if it only describes the container, concerns the world outside, or limits
//! what a correct program does not need. The files for mounts and networks check their own keys.

use std::collections::BTreeSet;

use super::{Service, Translator};
use crate::error::Result;
use crate::node::Node;

/// Other files translate these keys.
const FOLLOWED: &[&str] = &[
    "build",
    "command",
    "configs",
    "container_name",
    "cpus",
    "depends_on",
    "domainname",
    "entrypoint",
    "env_file",
    "environment",
    "extends",
    "extra_hosts",
    "healthcheck",
    "hostname",
    "image",
    "links",
    "mem_limit",
    "network_mode",
    "networks",
    "profiles",
    "read_only",
    "restart",
    "scale",
    "secrets",
    "stdin_open",
    "stop_grace_period",
    "stop_signal",
    "tmpfs",
    "tty",
    "user",
    "volumes",
    "volumes_from",
    "working_dir",
];

const WITHOUT_EFFECT: &[&str] = &[
    "annotations",
    "attach",
    "blkio_config",
    "cap_drop",
    "cgroup",
    "cgroup_parent",
    "cpu_count",
    "cpu_percent",
    "cpu_period",
    "cpu_quota",
    "cpu_rt_period",
    "cpu_rt_runtime",
    "cpu_shares",
    "cpuset",
    "develop",
    "device_cgroup_rules",
    "dns_opt",
    "expose",
    "init",
    "isolation",
    "label_file",
    "labels",
    "logging",
    "mac_address",
    "mem_reservation",
    "mem_swappiness",
    "memswap_limit",
    "oom_kill_disable",
    "oom_score_adj",
    "pids_limit",
    "ports",
    "pull_policy",
    "pull_refresh_after",
    "security_opt",
    "shm_size",
    "storage_opt",
    "ulimits",
    "userns_mode",
];

/// With these capabilities, programs change the kernel: its mounts, routes, modules or clock.
const KERNEL_CAPABILITIES: &[&str] =
    &["ALL", "BPF", "NET_ADMIN", "SYS_ADMIN", "SYS_BOOT", "SYS_MODULE", "SYS_RAWIO", "SYS_TIME"];

/// The starts of the kernel parameters that only size buffers and tables, or concern IPv6 and ports
/// below 1024. Timers such as `net.ipv4.tcp_keepalive_time` decide what a fault does.
const HARMLESS_PARAMETERS: &[&str] = &[
    "fs.mqueue.",
    "kernel.msg",
    "kernel.sem",
    "kernel.shm",
    "net.core.",
    "net.ipv6.",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_max_syn_backlog",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_tw_reuse",
    "net.ipv4.tcp_wmem",
];

const NO_DEVICES: &str = "a simulated host has no devices";

/// The value that is not supported, and why.
type Refusal<'a> = Option<(&'a Node, String)>;

impl Translator<'_> {
    pub(super) fn check_support(&self, service: Service<'_>) -> Result<()> {
        let keys =
            service.node.entries().filter(|(key, node)| node.is_set() && !key.starts_with("x-"));
        let refusals =
            keys.filter_map(|(key, node)| Some((key, self.refusal(service, key, node)?)));
        match refusals.min_by_key(|(_, (node, _))| node.spot.line) {
            Some((key, (node, reason))) => Err(service.refused(node, key, &reason)),
            None => Ok(()),
        }
    }

    fn refusal<'a>(&self, service: Service<'_>, key: &str, node: &'a Node) -> Refusal<'a> {
        let others =
            || self.running.iter().filter(|(name, _)| **name != service.name).map(|e| *e.1);
        let attachments = || others().flat_map(|other| other.entries_of("networks")).map(|e| e.1);
        let text = node.text();
        let reason = match key {
            _ if FOLLOWED.contains(&key) || WITHOUT_EFFECT.contains(&key) => return None,
            "cap_add" => return capability(node),
            "sysctls" => return parameter(node),
            "deploy" => {
                let reserved = node.at(&["resources", "reservations"])?;
                let key = ["devices", "generic_resources"]
                    .into_iter()
                    .find(|k| reserved.given(k).is_some())?;
                let reason = format!("it has `resources.reservations.{key}`, but {NO_DEVICES}");
                return Some((reserved.get(key)?, reason));
            }
            // Servers outside cannot be reached anyway.
            "dns" => {
                let own: BTreeSet<_> =
                    attachments().map(|network| network.text_of("ipv4_address")).collect();
                node.items().iter().find(|server| own.contains(server.text()))?;
                "all hosts ask the simulated DNS server; pass a zone to a service with `dns` in \
                 its `x-splitbrain`"
            }
            "dns_search" => {
                let aliases =
                    attachments().flat_map(|network| network.items_of("aliases")).map(Node::text);
                let keys = ["hostname", "container_name"];
                let names = others().flat_map(|other| keys.map(|key| other.text_of(key)));
                let names = aliases.chain(names).chain(self.running.keys().copied());
                let domains: BTreeSet<_> = (names.filter_map(|name| name.split_once('.')))
                    .map(|(_, domain)| domain)
                    .chain(others().map(|other| other.text_of("domainname")))
                    .collect();
                node.items()
                    .iter()
                    .find(|domain| domain.is_set() && domains.contains(domain.text()))?;
                "names are resolved as they are written; give the services aliases without this \
                 domain"
            }
            "ipc" if ["none", "private", "shareable"].contains(&text) => return None,
            "ipc" if text == "host" && others().all(|other| other.text_of("ipc") != "host") => {
                return None;
            }
            "ipc" => "simulated hosts share no memory",
            "platform" if is_x86_64(text) => return None,
            "platform" => "programs must be built for `linux/amd64`",
            "runtime" if ["runc", "crun", "io.containerd.runc.v2"].contains(&text) => return None,
            "runtime" => "Splitbrain runs the programs itself",
            "credential_spec" => "it is for containers of Windows",
            "devices" | "gpus" => NO_DEVICES,
            "external_links" => "containers outside of the project do not exist in a run",
            "group_add" if adds_no_rights(service.node.text_of("user"), node) => return None,
            "group_add" => "a program has only the groups of `user`",
            "models" | "provider" => "only services with an image can run",
            "pid" => "each simulated host sees only its own processes",
            "post_start" | "pre_start" | "pre_stop" => {
                "hooks do not run; use `setup` or `sidecars` in `x-splitbrain`, or a further service"
            }
            "privileged" => "a simulated host has no real kernel or devices to control",
            "use_api_socket" => "there is no Docker in a run",
            "uts" => "each simulated host has its own name",
            _ => "Splitbrain does not simulate it",
        };
        Some((node, reason.to_owned()))
    }
}

/// Root may use all files anyway, and each user has its own group.
fn adds_no_rights(user: &str, groups: &Node) -> bool {
    let (user, own) = user.split_once(':').unwrap_or((user, ""));
    ["root", "0"].contains(&user) || groups.items().iter().all(|group| group.text() == own)
}

fn is_x86_64(platform: &str) -> bool {
    let platform = platform.to_lowercase();
    let mut parts = platform.split('/').skip_while(|part| *part == "linux");
    parts.next().is_none_or(|processor| ["amd64", "x86_64", "x86-64"].contains(&processor))
}

fn capability(list: &Node) -> Refusal<'_> {
    let item = list.items().iter().find(|item| {
        KERNEL_CAPABILITIES.contains(&item.text().to_uppercase().trim_start_matches("CAP_"))
    })?;
    Some((item, format!("`{}` lets programs change the kernel, which is simulated", item.text())))
}

fn parameter(pairs: &Node) -> Refusal<'_> {
    let is_harmless = |name: &str| HARMLESS_PARAMETERS.iter().any(|start| name.starts_with(start));
    let (name, node) = pairs.entries().find(|(name, _)| !is_harmless(name))?;
    Some((node, format!("the simulated kernel has no parameter `{name}`")))
}
