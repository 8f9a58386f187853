//! Moves the clone of a tree to the copies of its files.

use super::nodes::Node;
use super::{Entry, Nodes, Origin, Tree};
use crate::machine::snapshot::FileCopy;
use std::collections::BTreeMap;
use std::mem::take;
use std::path::PathBuf;

fn relocate_keys<T>(map: &mut BTreeMap<PathBuf, T>, copy: &FileCopy) {
    *map = take(map).into_iter().map(|(real, value)| (copy.path(&real), value)).collect();
}

fn relocate_node(node: Node, copy: &FileCopy) -> Node {
    Node { lower: node.lower.as_deref().map(|real| copy.path(real)), ..node }
}

fn relocate_entry(entry: &mut Entry, copy: &mut FileCopy) {
    entry.real = copy.path(&entry.real);
    entry.lower = entry.lower.as_deref().map(|real| copy.path(real));
    entry.key =
        if entry.origin == Origin::Own { copy.key(entry.key) } else { copy.known_key(entry.key) };
}

impl Tree {
    pub(crate) fn relocate(&mut self, copy: &mut FileCopy) {
        let reals = self.mounts.iter_mut().map(|mount| &mut mount.real);
        for real in reals.chain([&mut self.sandbox, &mut self.home]) {
            *real = copy.path(real);
        }
        relocate_keys(&mut self.moved, copy);
        relocate_keys(&mut self.removed_folders, copy);
        // A stand-in can name the real path of its loader, so the next launch must write it again.
        self.stand_ins.retain(|_, (.., loader)| copy.path(loader) == *loader);
        relocate_keys(&mut self.stand_ins, copy);
        let changed = take(&mut self.changed).into_iter();
        self.changed =
            changed.map(|(key, it)| (copy.known_key(key), relocate_node(it, copy))).collect();
        self.folders.entries().for_each(|entry| relocate_entry(entry, copy));
    }
}

impl Nodes {
    pub(crate) fn relocate(&mut self, copy: &mut FileCopy, real_device: u64) {
        let all = take(&mut self.all).into_iter();
        self.all = all.map(|(key, node)| (copy.key(key), relocate_node(node, copy))).collect();
        self.real_device = real_device;
    }
}
