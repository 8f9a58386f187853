//! The state after a loss of power, and the file systems on which it can happen.

use super::content::{Cause, Content, Version};
use super::fates::{Dice, Fate, SECTORS};
use super::rules::PerJournal;
use super::tree::{Entry, NameChange};
use super::{FileId, FileSystem, FileSystems, PAGE_BYTES, SECTOR_BYTES, Volume};
use crate::world::Unsynced;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};

/// A change that a loss of power has undone. The paths are those after the loss, if they still exist.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Loss {
    /// A new name.
    Creation(PathBuf),
    /// The removal of a name.
    Removal(PathBuf),
    /// A rename.
    Rename { from: PathBuf, to: PathBuf },
    /// An exchange of two names.
    Exchange(PathBuf, PathBuf),
    /// A truncation, or a new hole.
    Size(PathBuf),
    /// Written bytes.
    Bytes(PathBuf, Range<u64>),
}

/// The text after `loses` in a trace.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Loss::Creation(path) => write!(f, "the creation of {}", path.display()),
            Loss::Removal(path) => write!(f, "the removal of {}", path.display()),
            Loss::Rename { from, to } => {
                write!(f, "the renaming of {} to {}", from.display(), to.display())
            }
            Loss::Exchange(one, other) => {
                write!(f, "the exchange of {} and {}", one.display(), other.display())
            }
            Loss::Size(path) => write!(f, "the new size of {}", path.display()),
            Loss::Bytes(path, bytes) => write!(f, "bytes {bytes:?} of {}", path.display()),
        }
    }
}

/// Bytes to write into a file.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct Patch {
    pub offset: u64,
    pub bytes: Vec<u8>,
}

/// How to give a file its content after a loss of power.
#[derive(Clone, Debug)]
pub struct Repair {
    /// The file.
    pub file: FileId,
    /// Its path after the loss.
    pub path: PathBuf,
    /// Its size. Set this first.
    pub size_bytes: u64,
    /// They can overlap, so write them in this order.
    pub patches: Vec<Patch>,
}

/// The result of a loss of power. An engine applies the first three lists in their order.
#[derive(Clone, Debug)]
pub struct Outage {
    /// The entries to take away, with their paths before the loss. A folder comes after its entries.
    pub removed: Vec<(PathBuf, FileId)>,
    /// The entries to put in, with their paths after the loss. A folder comes before its entries.
    /// The last item is a path that the file had just before the loss.
    pub added: Vec<(PathBuf, FileId, Option<PathBuf>)>,
    /// The files whose content changes.
    pub repairs: Vec<Repair>,
    /// What is lost, for a trace.
    pub losses: Vec<Loss>,
    /// The file systems that allow this state.
    pub possible_on: FileSystems,
}

/// What a state demands of a journal.
struct Demands {
    /// The journal must have the changes before this number.
    reaches: u64,
    /// The journal must lack the change with this number.
    lacks: PerJournal<u64>,
    /// Whether an append has its size, but not its data.
    has_empty_tail: bool,
}

impl Demands {
    fn keeps(&mut self, number: u64) {
        self.reaches = self.reaches.max(number + 1);
    }

    fn loses(&mut self, numbers: PerJournal<u64>) {
        self.lacks.merge(numbers, u64::min);
    }

    fn are_met_by(&self, rules: FileSystem, committed: PerJournal<u64>) -> bool {
        let journal = committed.of(rules).zip(self.lacks.of(rules));
        journal.is_none_or(|(committed, lacks)| committed.max(self.reaches) <= lacks)
            && !(rules == FileSystem::Xfs && self.has_empty_tail)
    }
}

impl Volume {
    /// Cuts the power, which also closes all files. With `Kept` and `Torn`, the state is a function
    /// of `key`, of their number, and of the changes that are not durable.
    pub fn lose_power(&mut self, unsynced: Unsynced, key: u64) -> Outage {
        self.sweep();
        let dice = Dice::new(key, unsynced);
        let names: Vec<u64> = self.tree.changes.iter().map(|change| change.number).collect();
        let journal = self.committed.of(self.rules).map(|committed| {
            dice.map_or(committed, |dice| dice.journal(committed..=self.next, &names))
        });
        let mut demands =
            Demands { reaches: 0, lacks: PerJournal::both(u64::MAX), has_empty_tail: false };
        let mut outage = Outage {
            removed: Vec::new(),
            added: Vec::new(),
            repairs: Vec::new(),
            losses: Vec::new(),
            possible_on: FileSystems::of(|_| true),
        };
        let lost = self.take_lost_names(journal, dice, &mut demands);
        self.undo_names(lost, &mut outage);
        for file in self.dirty.clone() {
            let (Some(path), Some(node)) = (self.path_of(file), self.tree.get_mut(file)) else {
                continue;
            };
            let (content, dice) = (&mut node.content, dice.map(|dice| dice.of_path(&path)));
            let journal =
                journal.unwrap_or_else(|| dice.map_or(0, |it| it.journal_of_file(content)));
            let tears = matches!(unsynced, Unsynced::Torn(_));
            let fate = Fate::draw(content, self.rules, journal, dice, tears);
            let undone = Undone::of(content, &fate, &mut demands);
            let Undone { size_bytes, patches, first_lost, .. } =
                undone.describe(&path, &mut outage);
            if !patches.is_empty() || size_bytes != content.size_bytes {
                outage.repairs.push(Repair { file, path, size_bytes, patches });
            }
            content.restart(size_bytes, &first_lost);
        }
        outage.possible_on = FileSystems::of(|rules| demands.are_met_by(rules, self.committed));
        for id in self.tree.ids() {
            self.tree.get_mut(id).into_iter().for_each(|node| node.opens = 0);
            self.account(id);
        }
        self.write_back(self.next);
        outage
    }

    /// Ends all changes of names, and returns the lost ones.
    fn take_lost_names(
        &mut self,
        journal: Option<u64>,
        dice: Option<Dice>,
        demands: &mut Demands,
    ) -> Vec<NameChange> {
        let mut ages = 0..;
        let is_kept = self.tree.with_causes(|change| match journal {
            Some(journal) => change.number < journal,
            None => dice.zip(ages.next()).is_some_and(|(dice, age)| dice.keeps_name(age)),
        });
        let (kept, _) = self.tree.take(is_kept);
        let (lost, _) = self.tree.take(vec![true; self.tree.changes.len()]);
        for change in &kept {
            demands.keeps(change.number);
        }
        for change in &lost {
            demands.loses(PerJournal::both(change.number));
        }
        lost
    }

    fn undo_names(&mut self, lost: Vec<NameChange>, outage: &mut Outage) {
        // An entry returns to what it was before its first lost change.
        let mut targets: BTreeMap<&Entry, Option<FileId>> = BTreeMap::new();
        for edit in lost.iter().flat_map(|change| &change.edits) {
            targets.entry(&edit.entry).or_insert(edit.before);
        }
        targets.retain(|entry, target| self.tree.at(entry) != *target);
        let mut added = Vec::new();
        for (entry, target) in &targets {
            outage.removed.extend(self.tree.path_of_entry(entry).zip(self.tree.at(entry)));
            added.extend(target.map(|id| (*entry, id, self.path_of(id))));
        }
        for (entry, target) in targets {
            self.tree.set(entry, target);
        }
        for (entry, id, source) in added {
            outage.added.extend(self.tree.path_of_entry(entry).map(|path| (path, id, source)));
        }
        outage.removed.sort_by(|first, second| second.cmp(first));
        outage.added.sort();
        outage.losses.extend(lost.into_iter().map(|change| self.with_current_paths(change)));
    }

    /// Describes a lost change with the paths that its folders have now. They may have been renamed
    /// since the change, or have lost their new names.
    fn with_current_paths(&self, NameChange { edits, mut loss, .. }: NameChange) -> Loss {
        let paths = match &mut loss {
            Loss::Creation(path) | Loss::Removal(path) => vec![path],
            Loss::Rename { from, to } => vec![to, from],
            Loss::Exchange(one, other) => vec![one, other],
            Loss::Size(_) | Loss::Bytes(..) => Vec::new(),
        };
        for (path, edit) in paths.into_iter().zip(&edits) {
            if let Some(current) = self.tree.path_of_entry(&edit.entry) {
                *path = current;
            }
        }
        loss
    }
}

/// What one file has lost.
struct Undone {
    size_bytes: u64,
    patches: Vec<Patch>,
    first_lost: Vec<(u64, Cause)>,
    lost_bytes: Vec<Range<u64>>,
    has_lost_cut: bool,
}

impl Undone {
    fn of(content: &Content, fate: &Fate<'_>, demands: &mut Demands) -> Undone {
        let (kept, lost) = content.sizes.split_at(fate.sizes_kept);
        kept.last().into_iter().for_each(|change| demands.keeps(change.number));
        let mut undone = Undone {
            size_bytes: lost.first().map_or(content.size_bytes, |first| first.old_bytes),
            patches: Vec::new(),
            first_lost: Vec::new(),
            lost_bytes: Vec::new(),
            has_lost_cut: lost.iter().any(|change| change.is_cut),
        };
        for change in lost {
            demands.loses(if change.is_cut {
                PerJournal::both(change.number)
            } else {
                change.before
            });
            undone
                .lost_bytes
                .extend((!change.is_cut).then_some(change.old_bytes..change.new_bytes));
        }
        for (&page, versions) in &content.pages {
            let kept = fate.draw_page(page, versions);
            let most = kept.into_iter().max().unwrap_or(0);
            undone.first_lost.extend(versions.get(most).map(|version| (page, version.cause)));
            for (index, version) in versions.iter().enumerate().rev() {
                let is_visible = version.bytes.start < undone.size_bytes;
                if index < most && is_visible && version.cause == Cause::FirstWrite {
                    demands.keeps(version.number);
                }
                // The rules for the order of writes assume that they succeed.
                if undone.undo(page, version, kept.map(|kept| kept <= index))
                    && !version.is_abandoned
                {
                    demands.loses(version.before);
                    let append = fate.last_append();
                    demands.has_empty_tail |= append.is_some_and(|it| it.number == version.number);
                }
            }
        }
        undone
    }

    /// Undoes a version in some sectors. Returns whether it had changed any of them.
    fn undo(&mut self, page: u64, version: &Version, is_lost: [bool; SECTORS]) -> bool {
        let (mut start, mut has_changed) = (page * PAGE_BYTES, false);
        for run in is_lost.chunk_by(|first, second| first == second) {
            let end = start + run.len() as u64 * SECTOR_BYTES;
            let part = start.max(version.bytes.start)..end.min(version.bytes.end);
            start = end;
            if !run[0] || part.is_empty() {
                continue;
            }
            has_changed = true;
            self.lost_bytes.extend((version.cause != Cause::Cut).then(|| part.clone()));
            let length = part.end.min(self.size_bytes).saturating_sub(part.start) as usize;
            if length > 0 {
                let old = version.old.get((part.start - version.bytes.start) as usize..);
                let mut bytes = old.unwrap_or_default().to_vec();
                bytes.resize(length, 0);
                self.patches.push(Patch { offset: part.start, bytes });
            }
        }
        has_changed
    }

    fn describe(mut self, path: &Path, outage: &mut Outage) -> Undone {
        self.lost_bytes.sort_by_key(|bytes| bytes.start);
        self.lost_bytes.dedup_by(|next, joined| {
            let touches = next.start <= joined.end;
            joined.end = if touches { joined.end.max(next.end) } else { joined.end };
            touches
        });
        outage.losses.extend(self.has_lost_cut.then(|| Loss::Size(path.to_owned())));
        let bytes = self.lost_bytes.iter().map(|bytes| Loss::Bytes(path.to_owned(), bytes.clone()));
        outage.losses.extend(bytes);
        self
    }
}
