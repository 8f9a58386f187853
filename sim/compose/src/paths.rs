//! Paths of real files and of files in containers. Like Compose, these functions follow no links.

use std::path::{Component, Path, PathBuf};

/// Removes `.` and `..` from a path.
pub(crate) fn clean(path: &Path) -> PathBuf {
    let mut result = PathBuf::new();
    for part in path.components() {
        match (part, result.components().next_back()) {
            (Component::CurDir, _) | (Component::ParentDir, Some(Component::RootDir)) => {}
            (Component::ParentDir, Some(Component::Normal(_))) => drop(result.pop()),
            _ => result.push(part),
        }
    }
    result
}

/// Removes `.`, `..` and repeated slashes from an absolute path in a container.
pub(crate) fn clean_target(path: &str) -> String {
    if !path.starts_with('/') {
        return path.to_owned();
    }
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    format!("/{}", parts.join("/"))
}

/// The way from `folder` to `path`. It stays absolute if the two share only the root, like
/// `/etc/localtime` and a folder of a user.
pub(crate) fn relative(path: &Path, folder: &Path) -> PathBuf {
    let pairs = path.components().zip(folder.components());
    let shared: Vec<_> = pairs.take_while(|(a, b)| a == b).map(|(part, _)| part).collect();
    if !shared.iter().any(|part| matches!(part, Component::Normal(_))) {
        return path.to_owned();
    }
    let up = folder.components().skip(shared.len()).map(|_| Component::ParentDir);
    let way: PathBuf = up.chain(path.components().skip(shared.len())).collect();
    if way.as_os_str().is_empty() { ".".into() } else { way }
}
