//! The images that a scenario needs, and the commands that provide them.

use std::collections::BTreeMap;

use super::{Service, extension};
use crate::Project;
use crate::error::Place;
use crate::node::{Data, Node};

/// An image that a container of the scenario runs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NeededImage {
    /// The name as in the scenario, such as `postgres:17`.
    pub name: String,
    /// The service that builds the image, or else the first one that uses it.
    pub service: String,
    /// The key `image` or `build`.
    pub place: Place,
    /// The program and arguments that provide the image, to be run in
    /// [`Options::folder`](crate::Options::folder).
    pub command: Vec<String>,
    /// Whether `command` builds the image. Otherwise, it pulls it.
    pub is_built: bool,
}

/// The name of the image of a service.
pub(super) fn of(project: &Project, service: Service<'_>) -> Node {
    service.node.given("image").cloned().unwrap_or_else(|| {
        let name = format!("{}-{}", project.root.text_of("name"), service.name);
        Node::new(Data::Text(name), &service.node.get("build").unwrap_or(service.node).spot)
    })
}

pub(super) fn needed(project: &Project, scenario: &Node) -> Vec<NeededImage> {
    let mut builders = BTreeMap::new();
    let mut platforms = BTreeMap::new();
    for (name, node) in project.active().into_iter().chain(project.root.entries_of("services")) {
        let image = of(project, Service { name, node }).text().to_owned();
        if let Some(platform) = node.given("platform") {
            platforms.entry(image.clone()).or_insert(platform.text());
        }
        if let Some(build) = node.given("build") {
            builders.entry(image).or_insert((name, build));
        }
    }
    let users = ["services", "drivers", "properties"]
        .into_iter()
        .flat_map(|table| scenario.entries_of(table));
    let containers = users.filter_map(|(name, user)| Some((name, user.get("container")?)));
    let mut images = BTreeMap::new();
    for (user, container) in containers.chain(scenario.get("tools").map(|tools| ("tools", tools))) {
        let Some(image) = container.get("image").filter(|image| image.as_text().is_some()) else {
            continue;
        };
        let name = image.text();
        let builder = builders.get(name).copied();
        let (service, origin) = builder.unwrap_or((user, image));
        images.entry(name).or_insert_with(|| NeededImage {
            name: name.to_owned(),
            service: service.to_owned(),
            place: extension::place(origin).unwrap_or_else(|| project.root.spot.place()),
            command: match builder {
                Some(_) => build_command(project, service),
                None => pull_command(name, platforms.get(name).copied()),
            },
            is_built: builder.is_some(),
        });
    }
    images.into_values().collect()
}

fn build_command(project: &Project, service: &str) -> Vec<String> {
    let files = project.files.iter().flat_map(|file| ["-f".into(), file.to_string_lossy().into()]);
    let profiles = project.profiles.iter().flat_map(|name| ["--profile".into(), name.clone()]);
    let start = ["docker", "compose"].map(String::from).into_iter();
    start.chain(files).chain(profiles).chain(["build".into()]).chain(operand(service)).collect()
}

fn pull_command(image: &str, platform: Option<&str>) -> Vec<String> {
    let platform = platform.into_iter().flat_map(|platform| ["--platform", platform]);
    ["docker", "pull"].into_iter().chain(platform).map(String::from).chain(operand(image)).collect()
}

/// Keeps a name from being read as an option.
fn operand(name: &str) -> impl Iterator<Item = String> {
    name.starts_with('-').then_some("--").into_iter().chain([name]).map(String::from)
}
