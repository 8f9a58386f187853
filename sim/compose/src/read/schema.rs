//! All keys of the Compose Specification, with their shapes and short forms.

use super::forms::{
    count, dependencies, external, gpus, grant, hosts, listed, named, parsed, path, port, target,
    ulimit, whole, wrapped,
};
use super::shape::Shape::{
    Any, Bool, Command, Context, Duration, Float, Int, List, Mode, Named, OneOf, Pairs, Path,
    Ports, Scalar, Short, Size, Table, Test, Text,
};
use super::shape::{Key, Shape};
use super::short;

const fn key(name: &'static str, shape: Shape) -> Key {
    Key { name, shape, is_required: false }
}

const fn required(name: &'static str, shape: Shape) -> Key {
    Key { name, shape, is_required: true }
}

pub(crate) static FILE: Shape = Table(&[
    key("version", Any),
    key("name", Text),
    key("include", List(&Short(|node| Ok(wrapped(node, "path")), &INCLUDE), whole)),
    key("services", Named(&SERVICE)),
    key("networks", Named(&NETWORK)),
    key("volumes", Named(&VOLUME)),
    key("secrets", Named(&SECRET)),
    key("configs", Named(&CONFIG)),
    key("models", Named(&Any)),
]);

pub(crate) static SERVICE: Shape = Table(SERVICE_KEYS);

pub(crate) const SERVICE_KEYS: &[Key] = &[
    key("annotations", PAIRS),
    key("attach", Bool),
    key("blkio_config", BLKIO),
    key("build", Short(|node| Ok(wrapped(node, "context")), &BUILD)),
    key("cap_add", TEXTS),
    key("cap_drop", TEXTS),
    key("cgroup", OneOf(&["host", "private"])),
    key("cgroup_parent", Text),
    key("command", Command),
    key("configs", GRANTS),
    key("container_name", Text),
    key("cpu_count", Int),
    key("cpu_percent", Float),
    key("cpu_period", Int),
    key("cpu_quota", Int),
    key("cpu_rt_period", Scalar),
    key("cpu_rt_runtime", Scalar),
    key("cpu_shares", Int),
    key("cpus", Float),
    key("cpuset", Text),
    key("credential_spec", PAIRS),
    key("depends_on", Short(dependencies, &Named(&DEPENDENCY))),
    key("deploy", DEPLOY),
    key("develop", Table(&[key("watch", List(&WATCH, whole))])),
    key("device_cgroup_rules", TEXTS),
    key("devices", List(&Short(|node| parsed(node, short::device), &DEVICE), target)),
    key("dns", TEXT_OR_TEXTS),
    key("dns_opt", TEXTS),
    key("dns_search", TEXT_OR_TEXTS),
    key("domainname", Text),
    key("entrypoint", Command),
    key("env_file", Short(|node| Ok(listed(node)), &List(&ENV_FILE, path))),
    key("environment", PAIRS),
    key("expose", List(&Scalar, whole)),
    key("extends", Short(|node| Ok(wrapped(node, "service")), &EXTENDS)),
    key("external_links", TEXTS),
    key("extra_hosts", HOSTS),
    key("gpus", Short(gpus, &REQUESTS)),
    key("group_add", List(&Scalar, whole)),
    key("healthcheck", HEALTHCHECK),
    key("hostname", Text),
    key("image", Text),
    key("init", Bool),
    key("ipc", Text),
    key("isolation", Text),
    key("label_file", PATHS),
    key("labels", PAIRS),
    key("links", TEXTS),
    key("logging", Table(&[key("driver", Text), key("options", PAIRS)])),
    key("mac_address", Text),
    key("mem_limit", Size),
    key("mem_reservation", Size),
    key("mem_swappiness", Size),
    key("memswap_limit", Size),
    key("models", Short(|node| named(node, &[]), &Named(&Any))),
    key("network_mode", Text),
    key("networks", Short(|node| named(node, &[]), &Named(&ATTACHMENT))),
    key("oom_kill_disable", Bool),
    key("oom_score_adj", Int),
    key("pid", Text),
    key("pids_limit", Int),
    key("platform", Text),
    key("ports", Ports(&PORT, port)),
    key("post_start", List(&HOOK, whole)),
    key("pre_start", List(&START_HOOK, whole)),
    key("pre_stop", List(&HOOK, whole)),
    key("privileged", Bool),
    key("profiles", TEXTS),
    key("provider", PROVIDER),
    key("pull_policy", Text),
    key("pull_refresh_after", Text),
    key("read_only", Bool),
    key("restart", Text),
    key("runtime", Text),
    key("scale", Int),
    key("secrets", GRANTS),
    key("security_opt", TEXTS),
    key("shm_size", Size),
    key("stdin_open", Bool),
    key("stop_grace_period", Duration),
    key("stop_signal", Text),
    key("storage_opt", PAIRS),
    key("sysctls", PAIRS),
    key("tmpfs", TEXT_OR_TEXTS),
    key("tty", Bool),
    key("ulimits", ULIMITS),
    key("use_api_socket", Bool),
    key("user", Text),
    key("userns_mode", Text),
    key("uts", Text),
    key("volumes", List(&Short(|node| parsed(node, short::volume), &MOUNT), target)),
    key("volumes_from", TEXTS),
    key("working_dir", Text),
];

const TEXTS: Shape = List(&Text, whole);
const TEXT_OR_TEXTS: Shape = Short(|node| Ok(listed(node)), &TEXTS);
const PATHS: Shape = Short(|node| Ok(listed(node)), &List(&Path, whole));
const PAIRS: Shape = Pairs(&Scalar);
const HOSTS: Shape = Short(hosts, &TEXTS);
const ULIMITS: Shape =
    Named(&Short(|node| Ok(ulimit(node)), &Table(&[required("soft", Int), required("hard", Int)])));

const INCLUDE: Shape = Table(&[
    key("path", Short(|node| Ok(listed(node)), &List(&Context, whole))),
    key("env_file", PATHS),
    key("project_directory", Path),
]);

const EXTENDS: Shape = Table(&[required("service", Text), key("file", Context)]);

const BUILD: Shape = Table(&[
    key("additional_contexts", Pairs(&Context)),
    key("args", PAIRS),
    key("cache_from", TEXTS),
    key("cache_to", TEXTS),
    key("context", Context),
    key("dockerfile", Text),
    key("dockerfile_inline", Text),
    key("entitlements", TEXTS),
    key("extra_hosts", HOSTS),
    key("isolation", Text),
    key("labels", PAIRS),
    key("network", Text),
    key("no_cache", Bool),
    key("no_cache_filter", TEXT_OR_TEXTS),
    key("platforms", TEXTS),
    key("privileged", Bool),
    key("provenance", Scalar),
    key("pull", Bool),
    key("sbom", Scalar),
    key("secrets", GRANTS),
    key("shm_size", Size),
    key("ssh", Any),
    key("tags", TEXTS),
    key("target", Text),
    key("ulimits", ULIMITS),
]);

const RATES: Shape = List(&Table(&[key("path", Text), key("rate", Size)]), whole);
const BLKIO: Shape = Table(&[
    key("device_read_bps", RATES),
    key("device_read_iops", RATES),
    key("device_write_bps", RATES),
    key("device_write_iops", RATES),
    key("weight", Int),
    key("weight_device", List(&Table(&[key("path", Text), key("weight", Int)]), whole)),
]);

/// The secrets or configs of a service.
const GRANTS: Shape = List(&Short(|node| Ok(wrapped(node, "source")), &GRANT), grant);
const GRANT: Shape = Table(&[
    required("source", Text),
    key("target", Text),
    key("uid", Text),
    key("gid", Text),
    key("mode", Mode),
]);

const DEPENDENCY: Shape = Table(&[
    required(
        "condition",
        OneOf(&["service_started", "service_healthy", "service_completed_successfully"]),
    ),
    key("required", Bool),
    key("restart", Bool),
]);

const DEPLOY: Shape = Table(&[
    key("endpoint_mode", Text),
    key("labels", PAIRS),
    key("mode", Text),
    key("placement", PLACEMENT),
    key("replicas", Int),
    key("resources", Table(&[key("limits", LIMITS), key("reservations", RESERVATIONS)])),
    key("restart_policy", RESTART_POLICY),
    key("rollback_config", ROLLOUT),
    key("update_config", ROLLOUT),
]);
const PLACEMENT: Shape = Table(&[
    key("constraints", TEXTS),
    key("max_replicas_per_node", Int),
    key("preferences", List(&Table(&[key("spread", Text)]), whole)),
]);
const LIMITS: Shape = Table(&[key("cpus", Float), key("memory", Size), key("pids", Int)]);
const RESERVATIONS: Shape = Table(&[
    key("cpus", Float),
    key("memory", Size),
    key("devices", REQUESTS),
    key("generic_resources", List(&Any, whole)),
]);
const REQUESTS: Shape = List(&REQUEST, whole);
const REQUEST: Shape = Table(&[
    key("capabilities", TEXTS),
    key("count", Short(|node| Ok(count(node)), &Int)),
    key("device_ids", TEXTS),
    key("driver", Text),
    key("options", PAIRS),
]);
const RESTART_POLICY: Shape = Table(&[
    key("condition", Text),
    key("delay", Duration),
    key("max_attempts", Int),
    key("window", Duration),
]);
const ROLLOUT: Shape = Table(&[
    key("delay", Duration),
    key("failure_action", Text),
    key("max_failure_ratio", Float),
    key("monitor", Duration),
    key("order", OneOf(&["start-first", "stop-first"])),
    key("parallelism", Int),
]);

const WATCH: Shape = Table(&[
    required("action", Text),
    required("path", Path),
    key("exec", HOOK),
    key("ignore", TEXT_OR_TEXTS),
    key("include", TEXT_OR_TEXTS),
    key("initial_sync", Bool),
    key("target", Text),
]);

const HOOK: Shape = Table(&[
    required("command", Command),
    key("environment", PAIRS),
    key("privileged", Bool),
    key("user", Text),
    key("working_dir", Text),
]);

const START_HOOK: Shape = Table(&[
    key("command", Command),
    key("environment", PAIRS),
    key("image", Text),
    key("per_replica", Bool),
    key("privileged", Bool),
    key("user", Text),
    key("working_dir", Text),
]);

const PROVIDER: Shape = Table(&[
    required("type", Text),
    key("options", Named(&Short(|node| Ok(listed(node)), &List(&Scalar, whole)))),
]);

const DEVICE: Shape =
    Table(&[required("source", Text), key("target", Text), key("permissions", Text)]);

const ENV_FILE: Shape = Short(
    |node| Ok(wrapped(node, "path")),
    &Table(&[required("path", Path), key("format", OneOf(&["raw"])), key("required", Bool)]),
);

const HEALTHCHECK: Shape = Table(&[
    key("disable", Bool),
    key("interval", Duration),
    key("retries", Int),
    key("start_interval", Duration),
    key("start_period", Duration),
    key("test", Test),
    key("timeout", Duration),
]);

/// A network of a service.
const ATTACHMENT: Shape = Table(&[
    key("aliases", TEXTS),
    key("driver_opts", PAIRS),
    key("gw_priority", Int),
    key("interface_name", Text),
    key("ipv4_address", Text),
    key("ipv6_address", Text),
    key("link_local_ips", TEXTS),
    key("mac_address", Text),
    key("priority", Int),
]);

const PORT: Shape = Table(&[
    required("target", Int),
    key("app_protocol", Text),
    key("host_ip", Text),
    key("mode", Text),
    key("name", Text),
    key("protocol", Text),
    key("published", Scalar),
]);

const MOUNT: Shape = Table(&[
    required("type", OneOf(&["bind", "volume", "tmpfs", "cluster", "npipe", "image"])),
    required("target", Text),
    key("bind", BIND),
    key("consistency", Text),
    key("image", Table(&[key("subpath", Text)])),
    key("read_only", Bool),
    key("source", Text),
    key("tmpfs", Table(&[key("mode", Mode), key("size", Size)])),
    key("volume", Table(&[key("labels", PAIRS), key("nocopy", Bool), key("subpath", Text)])),
]);
const BIND: Shape = Table(&[
    key("create_host_path", Bool),
    key("propagation", Text),
    key("recursive", OneOf(&["enabled", "disabled", "writable", "readonly"])),
    key("selinux", OneOf(&["z", "Z"])),
]);

const NETWORK: Shape = Short(
    external,
    &Table(&[
        key("attachable", Bool),
        key("driver", Text),
        key("driver_opts", PAIRS),
        key("enable_ipv4", Bool),
        key("enable_ipv6", Bool),
        key("external", Bool),
        key("internal", Bool),
        key("ipam", IPAM),
        key("labels", PAIRS),
        key("name", Text),
    ]),
);
const IPAM: Shape = Table(&[
    key("config", List(&POOL, |pool| pool.text_of("subnet").to_owned())),
    key("driver", Text),
    key("options", PAIRS),
]);
const POOL: Shape = Table(&[
    key("aux_addresses", PAIRS),
    key("gateway", Text),
    key("ip_range", Text),
    key("subnet", Text),
]);

const VOLUME: Shape = Short(
    external,
    &Table(&[
        key("driver", Text),
        key("driver_opts", PAIRS),
        key("external", Bool),
        key("labels", PAIRS),
        key("name", Text),
    ]),
);

const SECRET: Shape = Short(
    external,
    &Table(&[
        key("driver", Text),
        key("driver_opts", PAIRS),
        key("environment", Text),
        key("external", Bool),
        key("file", Path),
        key("labels", PAIRS),
        key("name", Text),
        key("template_driver", Text),
    ]),
);

const CONFIG: Shape = Short(
    external,
    &Table(&[
        key("content", Text),
        key("environment", Text),
        key("external", Bool),
        key("file", Path),
        key("labels", PAIRS),
        key("name", Text),
        key("template_driver", Text),
    ]),
);
