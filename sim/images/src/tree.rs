//! Merges layers in memory, by the rules of `layer.md` in the OCI Image Format Specification.

use std::collections::BTreeMap;
use std::mem;

use crate::error::Problem;
use crate::layer::{Entry, Kind, Metadata};
use crate::limits;

pub(crate) const ROOT: usize = 0;

/// What Docker gives to the root, and to a folder without an entry. Its time would be the present.
const IMPLIED: Metadata = Metadata { permissions: 0o755, user: 0, group: 0, modified_s: 0 };

/// An inode. Several names can lead to it, unless it is a folder.
pub(crate) struct Node {
    /// Never a hard link.
    pub(crate) kind: Kind,
    pub(crate) metadata: Metadata,
    /// The position of the layer that has created the node.
    pub(crate) layer: usize,
    pub(crate) children: BTreeMap<Vec<u8>, Child>,
    /// The last layer that has hidden all lower content of this folder.
    opaque_in: usize,
}

pub(crate) struct Child {
    pub(crate) node: usize,
    /// The last layer with an entry at or below this name. A whiteout spares its own layer.
    layer: usize,
}

pub(crate) struct Tree {
    pub(crate) nodes: Vec<Node>,
    layer: usize,
}

/// The names and nodes of the folders from the root, which is left out, to some folder.
type Trail = Vec<(Vec<u8>, usize)>;

fn end(trail: &Trail) -> usize {
    trail.last().map_or(ROOT, |&(_, node)| node)
}

fn parts(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    path.split(|&byte| byte == b'/').filter(|part| !matches!(*part, b"" | b"."))
}

fn split_last(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|&byte| byte == b'/') {
        Some(slash) => (&path[..slash], &path[slash + 1..]),
        None => (&[], path),
    }
}

impl Tree {
    pub(crate) fn new() -> Self {
        let children = BTreeMap::new();
        let root = Node { kind: Kind::Folder, metadata: IMPLIED, layer: 0, children, opaque_in: 0 };
        Self { nodes: vec![root], layer: 0 }
    }

    /// Puts the next layer on top.
    pub(crate) fn apply(&mut self, entries: Vec<Entry>) -> Result<(), Problem> {
        entries.into_iter().try_for_each(|entry| self.add(entry))?;
        self.layer += 1;
        Ok(())
    }

    fn add(&mut self, Entry { path, kind, metadata }: Entry) -> Result<(), Problem> {
        let bad = |reason| Problem::BadEntry(path.clone(), reason);
        let (parent, name) = split_last(&path);
        if name.is_empty() {
            // Docker ignores the owner and mode of the root.
            let is_folder = matches!(kind, Kind::Folder);
            return if is_folder { Ok(()) } else { Err(bad("replaces the root with a file")) };
        }
        // Other names with `.wh..wh.` are internal files of AUFS.
        if parts(parent).any(|part| part.starts_with(b".wh.")) {
            return Ok(());
        }
        let folder = self.folder(parent, true)?;
        if let Some(hidden) = name.strip_prefix(b".wh.") {
            match folder {
                Some(folder) if hidden == b".wh..opq" => self.hide_content(folder),
                Some(folder) => self.hide(folder, hidden),
                None => {}
            }
            return Ok(());
        }
        let folder = folder.ok_or_else(|| bad("is below a file or a loop of symbolic links"))?;
        let node = match (kind, self.child(folder, name)) {
            (Kind::Folder, Some(old)) if self.is_folder(old) => {
                self.nodes[old].metadata = metadata;
                old
            }
            (Kind::HardLink(target), _) => {
                let (parent, name) = split_last(&target);
                let node = self.folder(parent, false)?.and_then(|folder| self.child(folder, name));
                node.filter(|&node| !self.is_folder(node)).ok_or_else(|| {
                    bad("is a hard link to something that is no file of the image")
                })?
            }
            (kind, _) => self.create(kind, metadata)?,
        };
        self.link(folder, name, node)
    }

    fn child(&self, folder: usize, name: &[u8]) -> Option<usize> {
        self.nodes[folder].children.get(name).map(|child| child.node)
    }

    pub(crate) fn is_folder(&self, node: usize) -> bool {
        matches!(self.nodes[node].kind, Kind::Folder)
    }

    fn create(&mut self, kind: Kind, metadata: Metadata) -> Result<usize, Problem> {
        limits::ENTRIES.check(self.nodes.len() as u64)?;
        let layer = self.layer;
        self.nodes.push(Node {
            kind,
            metadata,
            layer,
            children: BTreeMap::new(),
            opaque_in: layer,
        });
        Ok(self.nodes.len() - 1)
    }

    fn link(&mut self, folder: usize, name: &[u8], node: usize) -> Result<(), Problem> {
        limits::PART_BYTES.check(name.len() as u64)?;
        self.nodes[folder].children.insert(name.to_vec(), Child { node, layer: self.layer });
        Ok(())
    }

    /// Finds a folder as a process in the image would: no symbolic link leads above the root.
    /// With `for_new_entry`, it creates missing folders and adds the path to the current layer.
    fn folder(&mut self, path: &[u8], for_new_entry: bool) -> Result<Option<usize>, Problem> {
        let mut ahead: Vec<Vec<u8>> = parts(path).rev().map(<[u8]>::to_vec).collect();
        let mut trail = Trail::new();
        let mut followed = 0;
        while let Some(name) = ahead.pop() {
            if name == b".." {
                trail.pop();
                continue;
            }
            let node = match self.child(end(&trail), &name) {
                Some(node) => node,
                None if for_new_entry => {
                    let node = self.create(Kind::Folder, IMPLIED)?;
                    self.link(end(&trail), &name, node)?;
                    node
                }
                None => return Ok(None),
            };
            match &self.nodes[node].kind {
                Kind::Folder => trail.push((name, node)),
                Kind::Symlink(target) if followed < limits::FOLLOWED_LINKS => {
                    followed += 1;
                    if target.starts_with(b"/") {
                        trail.clear();
                    }
                    ahead.extend(parts(target).rev().map(<[u8]>::to_vec));
                }
                _ => return Ok(None),
            }
            limits::DEPTH.check(trail.len() as u64 + 1)?;
        }
        if for_new_entry {
            let mut folder = ROOT;
            for (name, node) in &trail {
                if let Some(child) = self.nodes[folder].children.get_mut(name) {
                    child.layer = self.layer;
                }
                folder = *node;
            }
        }
        Ok(Some(end(&trail)))
    }

    /// Removes what the lower layers have at and below a name.
    fn hide(&mut self, folder: usize, name: &[u8]) {
        match self.nodes[folder].children.get(name) {
            Some(child) if child.layer == self.layer => self.hide_content(child.node),
            _ => _ = self.nodes[folder].children.remove(name),
        }
    }

    /// Removes what the lower layers have below a folder. It visits a folder once for each layer.
    fn hide_content(&mut self, folder: usize) {
        let layer = self.layer;
        let mut ahead = vec![folder];
        while let Some(folder) = ahead.pop() {
            let node = &mut self.nodes[folder];
            if mem::replace(&mut node.opaque_in, layer) != layer {
                node.children.retain(|_, child| child.layer == layer);
                ahead.extend(node.children.values().map(|child| child.node));
            }
        }
    }
}
