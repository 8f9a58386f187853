//! The table `container`: the image, and what replaces its settings.

use super::{Service, Translator, duration, images, set_list};
use crate::error::Result;
use crate::node::{Data, Node};

/// The signals that can stop a service, with their numbers on Linux on x86-64.
const SIGNALS: [(&str, &str); 8] = [
    ("HUP", "1"),
    ("INT", "2"),
    ("QUIT", "3"),
    ("KILL", "9"),
    ("USR1", "10"),
    ("USR2", "12"),
    ("TERM", "15"),
    ("WINCH", "28"),
];

impl Translator<'_> {
    /// All keys but those of the network.
    pub(super) fn container(&mut self, service: Service<'_>) -> Result<Node> {
        let node = service.node;
        let mut result = Node::map([], &node.spot);
        result.set("image", images::of(self.project, service));
        for key in ["entrypoint", "command"] {
            if let Some(words) = node.get(key).filter(|words| !words.is_null()) {
                result.set(key, words.clone());
            }
        }
        for key in ["user", "working_dir", "hostname", "read_only"] {
            if let Some(value) = node.given(key) {
                result.set(key, value.clone());
            }
        }
        // The input of a terminal does not end either, which keeps a shell alive.
        if let Some(flag) = node.given("stdin_open").or(node.given("tty")) {
            result.set("stdin_open", flag.clone());
        }
        if let Some(mut environment) = node.get("environment").cloned() {
            if let Some(variables) = environment.as_map_mut() {
                variables.retain(|name, value| !name.is_empty() && !value.is_null());
            }
            if environment.is_set() {
                result.set("environment", environment);
            }
        }
        let files = node.items_of("env_file").iter().map(|file| {
            let path = ("path", self.real(file.text_of("path")));
            let optional =
                (file.flag("required") == Some(false)).then_some(("required", Data::Bool(false)));
            let raw = file.get("format").map(|_| ("raw", Data::Bool(true)));
            Node::map([path].into_iter().chain(optional).chain(raw), &file.spot)
        });
        set_list(&mut result, "env_file", files.collect());
        if let Some(signal) = node.given("stop_signal") {
            result.set("stop_signal", stop_signal(service, signal)?);
        }
        if let Some(check) = node.get("healthcheck") {
            let check = healthcheck(service, check)?;
            if check.is_set() {
                result.set("healthcheck", check);
            }
        }
        self.mounts(service, &mut result)?;
        Ok(result)
    }
}

fn stop_signal(service: Service<'_>, node: &Node) -> Result<Node> {
    let text = node.text().to_uppercase();
    let text = text.strip_prefix("SIG").unwrap_or(&text);
    let Some((name, _)) = SIGNALS.iter().find(|(name, number)| [*name, *number].contains(&text))
    else {
        let all = SIGNALS.map(|(name, _)| format!("`SIG{name}`")).join(", ");
        let reason = format!("it is `{}`; expected one of {all}", node.text());
        return Err(service.refused(node, "stop_signal", &reason));
    };
    Ok(Node::new(Data::Text(format!("SIG{name}")), &node.spot))
}

pub(super) fn is_off(check: &Node) -> bool {
    check.given("disable").is_some()
        || check.items_of("test").first().is_some_and(|w| w.text() == "NONE")
}

fn healthcheck(service: Service<'_>, check: &Node) -> Result<Node> {
    if is_off(check) {
        return Ok(Node::map([("test", Data::List(Vec::new()))], &check.spot));
    }
    let mut result = Node::map([], &check.spot);
    if let Some((kind, words)) = check.items_of("test").split_first() {
        if words.is_empty() {
            return Err(service.invalid(kind, "healthcheck.test", "has no command"));
        }
        let shell: &[&str] = if kind.text() == "CMD-SHELL" { &["/bin/sh", "-c"] } else { &[] };
        let shell = shell.iter().map(|word| Node::new(*word, &kind.spot));
        set_list(&mut result, "test", shell.chain(words.iter().cloned()).collect());
    }
    if let Some((timeout, ns)) = check.given("timeout").and_then(|t| Some((t, t.as_int()?))) {
        result.set("timeout", Node::new(duration(ns), &timeout.spot));
    }
    Ok(result)
}
