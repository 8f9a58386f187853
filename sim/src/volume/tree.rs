//! The names of a volume, and their changes that are not durable.
//!
//! The tree may know only a part of the real entries. The others are durable, and move with their
//! folders.

use super::content::Content;
use super::{Loss, Usage};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

/// Stands for a file or a folder, whatever names it has. A volume uses each ID once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId(u64);

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

const ROOT: FileId = FileId(0);

/// What an entry is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A regular file.
    File,
    /// A folder.
    Folder,
    /// A symbolic link, a socket or a named pipe.
    Other,
}

/// A name in a folder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) folder: FileId,
    pub(super) name: OsString,
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) kind: FileKind,
    pub(super) content: Content,
    pub(super) names: Vec<Entry>,
    children: BTreeMap<OsString, FileId>,
    /// How often the changes that are not durable refer to it.
    pub(super) mentions: usize,
    pub(super) opens: usize,
    /// The number after its creation.
    pub(super) created: u64,
    /// The number after the last change of its names, or of its entries.
    pub(super) renamed: u64,
    /// The number after its last change of any kind.
    pub(super) touched: u64,
    pub(super) usage: Usage,
}

impl Node {
    pub(super) fn is_named(&self) -> bool {
        !self.names.is_empty()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Edit {
    pub(super) entry: Entry,
    pub(super) before: Option<FileId>,
    after: Option<FileId>,
}

/// An atomic change of one or two entries.
#[derive(Clone, Debug)]
pub(super) struct NameChange {
    pub(super) number: u64,
    pub(super) edits: Vec<Edit>,
    pub(super) loss: Loss,
}

impl NameChange {
    fn mentioned(&self) -> impl Iterator<Item = FileId> {
        self.edits.iter().flat_map(|it| [Some(it.entry.folder), it.before, it.after]).flatten()
    }
}

#[derive(Clone, Debug)]
pub(super) struct Tree {
    nodes: BTreeMap<FileId, Node>,
    next_id: u64,
    /// The changes that are not durable, in order.
    pub(super) changes: Vec<NameChange>,
}

impl Tree {
    pub(super) fn new() -> Tree {
        let mut tree = Tree { nodes: BTreeMap::new(), next_id: 0, changes: Vec::new() };
        tree.add_node(FileKind::Folder, Content::durable(0));
        // The root has no name, and must not be forgotten.
        tree.nodes.values_mut().for_each(|root| root.mentions = 1);
        tree
    }

    pub(super) fn get(&self, id: FileId) -> Option<&Node> {
        self.nodes.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: FileId) -> Option<&mut Node> {
        self.nodes.get_mut(&id)
    }

    pub(super) fn ids(&self) -> Vec<FileId> {
        self.nodes.keys().copied().collect()
    }

    pub(super) fn add_node(&mut self, kind: FileKind, content: Content) -> FileId {
        let node = Node {
            kind,
            content,
            names: Vec::new(),
            children: BTreeMap::new(),
            mentions: 0,
            opens: 0,
            created: 0,
            renamed: 0,
            touched: 0,
            usage: Usage::default(),
        };
        self.nodes.insert(FileId(self.next_id), node);
        self.next_id += 1;
        FileId(self.next_id - 1)
    }

    /// Removes a node without names. Returns its former entries.
    pub(super) fn forget(&mut self, id: FileId) -> Vec<FileId> {
        let children = self.nodes.remove(&id).map_or(BTreeMap::new(), |node| node.children);
        for child in children.values() {
            self.get_mut(*child).into_iter().for_each(|it| it.names.retain(|it| it.folder != id));
        }
        children.into_values().collect()
    }

    pub(super) fn at(&self, entry: &Entry) -> Option<FileId> {
        self.get(entry.folder)?.children.get(&entry.name).copied()
    }

    pub(super) fn find(&self, path: &Path) -> Option<FileId> {
        path.iter().try_fold(ROOT, |folder, name| self.get(folder)?.children.get(name).copied())
    }

    pub(super) fn path_of(&self, id: FileId) -> Option<PathBuf> {
        if id == ROOT {
            return Some(PathBuf::new());
        }
        self.get(id)?.names.iter().find_map(|entry| self.path_of_entry(entry))
    }

    pub(super) fn path_of_entry(&self, entry: &Entry) -> Option<PathBuf> {
        Some(self.path_of(entry.folder)?.join(&entry.name))
    }

    pub(super) fn entries(&self) -> Vec<(PathBuf, FileId)> {
        let (mut entries, mut open) = (Vec::new(), vec![(PathBuf::new(), ROOT)]);
        while let Some((path, id)) = open.pop() {
            let children = self.get(id).into_iter().flat_map(|node| node.children.iter().rev());
            open.extend(children.map(|(name, child)| (path.join(name), *child)));
            entries.extend((id != ROOT).then_some((path, id)));
        }
        entries
    }

    /// Returns the entry for a path. Unknown folders above it become known, as durable ones.
    fn entry(&mut self, path: &Path) -> Entry {
        let mut names = path.iter().map(ToOwned::to_owned);
        let mut entry = Entry { folder: ROOT, name: names.next().unwrap_or_default() };
        for name in names {
            let folder = self.at(&entry).unwrap_or_else(|| {
                let folder = self.add_node(FileKind::Folder, Content::durable(0));
                self.set(&entry, Some(folder));
                folder
            });
            entry = Entry { folder, name };
        }
        entry
    }

    /// Changes an entry, and returns what it was.
    pub(super) fn set(&mut self, entry: &Entry, id: Option<FileId>) -> Option<FileId> {
        let children = &mut self.get_mut(entry.folder)?.children;
        let before = match id {
            Some(id) => children.insert(entry.name.clone(), id),
            None => children.remove(&entry.name),
        };
        if let Some(node) = before.and_then(|id| self.get_mut(id)) {
            node.names.retain(|other| other != entry);
        }
        if let Some(node) = id.and_then(|id| self.get_mut(id)) {
            node.names.push(entry.clone());
        }
        before
    }

    /// Sets a durable entry, and returns what it was.
    pub(super) fn place(&mut self, path: &Path, id: FileId) -> Option<FileId> {
        let entry = self.entry(path);
        self.set(&entry, Some(id))
    }

    /// Makes a change that is not durable. Returns the nodes that it concerns.
    pub(super) fn change(
        &mut self,
        number: u64,
        edits: &[(&Path, Option<FileId>)],
        loss: Loss,
    ) -> Vec<FileId> {
        let mut change = NameChange { number, edits: Vec::new(), loss };
        for &(path, after) in edits {
            let entry = self.entry(path);
            change.edits.push(Edit { before: self.set(&entry, after), entry, after });
        }
        let mentioned: Vec<FileId> = change.mentioned().collect();
        for id in &mentioned {
            if let Some(node) = self.get_mut(*id) {
                (node.mentions, node.renamed, node.touched) =
                    (node.mentions + 1, number + 1, number + 1);
            }
        }
        self.changes.push(change);
        mentioned
    }

    /// Takes the changes for which `is_taken` has `true`. Returns them, and the nodes that they
    /// concern.
    pub(super) fn take(&mut self, is_taken: Vec<bool>) -> (Vec<NameChange>, Vec<FileId>) {
        let mut is_taken = is_taken.into_iter();
        let taken: Vec<NameChange> =
            self.changes.extract_if(.., |_| is_taken.next() == Some(true)).collect();
        let mentioned: Vec<FileId> = taken.iter().flat_map(NameChange::mentioned).collect();
        for id in &mentioned {
            self.get_mut(*id).into_iter().for_each(|node| node.mentions -= 1);
        }
        (taken, mentioned)
    }

    /// Marks the chosen changes, and the earlier ones without which they make no sense: those of the
    /// same entries, and those inside of a removed folder. Folders move in order, so that none ends
    /// up inside of itself.
    pub(super) fn with_causes(&self, mut is_chosen: impl FnMut(&NameChange) -> bool) -> Vec<bool> {
        let (mut entries, mut emptied) = (BTreeSet::new(), BTreeSet::new());
        let (mut marks, mut has_moved_folder) = (vec![false; self.changes.len()], false);
        let is_folder = |id: &FileId| self.get(*id).is_some_and(|it| it.kind == FileKind::Folder);
        for (change, mark) in self.changes.iter().zip(&mut marks).rev() {
            let target = &change.edits[0];
            let moves_folder = change.edits.len() > 1
                && change.edits.iter().filter_map(|it| it.after.as_ref()).any(is_folder);
            let is_cause =
                |it: &Edit| entries.contains(&it.entry) || emptied.contains(&it.entry.folder);
            *mark = is_chosen(change)
                || moves_folder && has_moved_folder
                || change.edits.iter().any(is_cause);
            if *mark {
                entries.extend(change.edits.iter().map(|edit| &edit.entry));
                emptied.extend(target.before.filter(is_folder));
                has_moved_folder |= moves_folder;
            }
        }
        marks
    }
}
