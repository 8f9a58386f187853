//! Runs random steps, and compares the state after a loss of power with all earlier states.

use crate::volume::*;
use crate::world::Unsynced;
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const PATHS: [&str; 7] = ["", "a", "b", "d", "e", "d/a", "e/d"];

#[derive(Clone, Debug)]
enum Step {
    Write(u64, u64),
    Resize(u64),
    Punch(u64, u64),
    Close,
    CreateFolder,
    Remove,
    Rename(&'static str),
    Link(&'static str),
    Exchange(&'static str),
    Sync { is_only_data: bool },
    SyncRange(u64, u64),
    SyncEverything,
}

fn steps() -> impl Strategy<Value = Vec<(&'static str, Step)>> {
    let path = || prop::sample::select(&PATHS[..]);
    let offset = || prop_oneof![Just(0), Just(PAGE_BYTES), 0..9_000_u64];
    let step = prop_oneof![
        8 => (offset(), 1..6_000_u64).prop_map(|(offset, length)| Step::Write(offset, length)),
        2 => offset().prop_map(Step::Resize),
        1 => (offset(), 1..9_000_u64).prop_map(|(offset, length)| Step::Punch(offset, length)),
        1 => Just(Step::Close),
        3 => Just(Step::CreateFolder),
        2 => Just(Step::Remove),
        4 => path().prop_map(Step::Rename),
        1 => path().prop_map(Step::Link),
        1 => path().prop_map(Step::Exchange),
        4 => any::<bool>().prop_map(|is_only_data| Step::Sync { is_only_data }),
        1 => (offset(), 1..5_000_u64).prop_map(|(offset, length)| Step::SyncRange(offset, length)),
        1 => Just(Step::SyncEverything),
    ];
    prop::collection::vec((path(), step), 0..30)
}

type Names = BTreeMap<PathBuf, FileId>;

fn names(volume: &Volume) -> Names {
    volume.entries().into_iter().collect()
}

/// The entries of a folder, if it has a path.
fn listing(volume: &Volume, folder: FileId) -> Option<Names> {
    let folder = volume.path_of(folder)?;
    let inside = volume.entries().into_iter().filter(|(path, _)| path.parent() == Some(&folder));
    Some(inside.map(|(path, id)| (path.file_name().unwrap().into(), id)).collect())
}

/// What POSIX allows: any state of a file or a folder since its last sync, for each of its parts.
#[derive(Default)]
struct Promises {
    contents: BTreeMap<FileId, Vec<Vec<u8>>>,
    /// For a page that a sync of a range has covered, the position of its oldest allowed content.
    oldest: BTreeMap<(FileId, u64), usize>,
    listings: BTreeMap<FileId, Vec<Names>>,
    trees: Vec<Names>,
}

impl Promises {
    fn observe(&mut self, files: &MemoryFiles) {
        let tree = names(&files.volume);
        for id in tree.values().copied().chain(files.volume.find("".as_ref())) {
            let history = self.contents.entry(id).or_insert_with(|| vec![Vec::new()]);
            if history.last().is_none_or(|last| last != files.content(id)) {
                history.push(files.content(id).to_vec());
            }
            let history = self.listings.entry(id).or_insert_with(|| vec![Names::new()]);
            history.extend(listing(&files.volume, id));
        }
        self.trees.push(tree);
    }

    fn sync(&mut self, volume: &mut Volume, scope: &SyncScope) {
        volume.sync(scope, volume.mark());
        if let SyncScope::DataRange(id, bytes) = scope {
            self.oldest
                .extend(pages_of(bytes).map(|page| ((*id, page), self.contents[id].len() - 1)));
            return;
        }
        let is_covered = |id: &FileId| scope.file().is_none_or(|file| file == *id);
        self.oldest.retain(|(id, _), _| !is_covered(id));
        for (id, history) in self.contents.iter_mut().filter(|(id, _)| is_covered(id)) {
            history.drain(..history.len() - 1);
            self.listings.entry(*id).and_modify(|history| drop(history.drain(..history.len() - 1)));
        }
    }

    fn check(&self, files: &MemoryFiles) {
        for id in names(&files.volume).into_values().chain(files.volume.find("".as_ref())) {
            let (content, history) = (files.content(id), &self.contents[&id]);
            let size = content.len();
            let is_inside_write = size % 4096 == 0
                && history.windows(2).any(|pair| (pair[0].len()..pair[1].len()).contains(&size));
            assert!(is_inside_write || history.iter().any(|old| old.len() == size), "size {size}");
            assert_eq!(files.volume.size_bytes(id), size as u64);
            for (index, sector) in content.chunks(512).enumerate() {
                let oldest = self.oldest.get(&(id, index as u64 / 8)).copied().unwrap_or(0);
                let matches = |old: &Vec<u8>| {
                    let old = old.get(index * 512..).unwrap_or_default();
                    let (data, rest) = sector.split_at(old.len().min(sector.len()));
                    old.starts_with(data) && rest.iter().all(|byte| *byte == 0)
                };
                assert!(history[oldest..].iter().any(matches), "sector {index} of {id}");
            }
            let entries = listing(&files.volume, id).unwrap();
            for name in ["a", "b", "d", "e"].map(Path::new) {
                assert!(self.listings[&id].iter().any(|old| old.get(name) == entries.get(name)));
            }
        }
    }
}

/// Runs a step, unless Linux would refuse it.
fn apply(files: &mut MemoryFiles, promises: &mut Promises, path: &Path, step: &Step, byte: u8) {
    let kind = |path: &Path| files.volume.find(path).and_then(|id| files.volume.kind(id));
    let is_folder = |path: &Path| kind(path) == Some(FileKind::Folder);
    let is_free = |path: &Path| kind(path).is_none() && path.parent().is_some_and(is_folder);
    let is_empty =
        |path: &Path| files.volume.entries().iter().all(|it| it.0.parent() != Some(path));
    let is_removable =
        |path: &Path| path.parent().is_some() && kind(path).is_some() && is_empty(path);
    let is_file = kind(path) == Some(FileKind::File);
    match (step, files.volume.find(path)) {
        (Step::SyncEverything, _) => promises.sync(&mut files.volume, &SyncScope::Everything),
        (Step::CreateFolder, _) if is_free(path) => _ = files.volume.create(path, FileKind::Folder),
        (Step::Write(..), _) if is_free(path) => {
            files.volume.create(path, FileKind::File);
            promises.observe(files);
            apply(files, promises, path, step, byte);
        }
        (Step::Write(offset, length), Some(id)) if is_file => {
            files.write(id, *offset, &vec![byte; *length as usize]);
        }
        (Step::Resize(size), Some(id)) if is_file => files.resize(id, *size),
        (Step::Punch(offset, length), Some(id)) if is_file => {
            files.punch(id, *offset..offset + length);
        }
        (Step::Close, Some(id)) => _ = files.volume.close(id),
        (Step::Remove, _) if is_removable(path) => files.volume.remove(path),
        (Step::Link(to), Some(id)) if is_file && is_free(to.as_ref()) => {
            files.volume.link(to.as_ref(), id);
        }
        (Step::Exchange(other), Some(_)) => {
            let other = Path::new(other);
            if kind(other).is_some() && !other.starts_with(path) && !path.starts_with(other) {
                files.volume.exchange(path, other);
            }
        }
        (Step::Rename(to), Some(_)) => {
            let to = Path::new(to);
            if !to.starts_with(path) && (is_free(to) || is_removable(to) && kind(to) == kind(path))
            {
                files.volume.rename(path, to);
            }
        }
        (Step::Sync { is_only_data }, Some(id)) => {
            let scope = if *is_only_data { SyncScope::Data(id) } else { SyncScope::File(id) };
            promises.sync(&mut files.volume, &scope);
        }
        (Step::SyncRange(offset, length), Some(id)) if is_file => {
            promises.sync(&mut files.volume, &SyncScope::DataRange(id, *offset..offset + length));
        }
        _ => {}
    }
    promises.observe(files);
}

/// Changes the names as an engine does.
fn repair(mut tree: Names, outage: &Outage) -> Names {
    let mut taken: BTreeMap<FileId, Names> = BTreeMap::new();
    for (_, id, source) in &outage.added {
        assert!(source.as_ref().is_none_or(|source| tree[source] == *id));
    }
    for (path, id) in &outage.removed {
        assert_eq!(tree.remove(path), Some(*id));
        let inside = tree.extract_if(.., |other, _| other.starts_with(path));
        taken.insert(
            *id,
            inside.map(|(it, id)| (it.strip_prefix(path).unwrap().into(), id)).collect(),
        );
    }
    for (path, id, _) in &outage.added {
        assert!(path.parent().is_some_and(|it| it.as_os_str().is_empty() || tree.contains_key(it)));
        assert_eq!(tree.insert(path.clone(), *id), None);
        tree.extend(taken.remove(id).into_iter().flatten().map(|(rest, id)| (path.join(rest), id)));
    }
    tree
}

proptest! {
    /// A second round shows that a volume is sound after a loss of power.
    #[test]
    fn each_state_keeps_the_promises_of_posix(
        rules in prop::sample::select(&FileSystem::ALL[..]),
        rounds in [(steps(), 0..5_u32, any::<u64>()), (steps(), 0..5_u32, any::<u64>())],
    ) {
        let (mut files, mut promises) = (MemoryFiles::new(rules), Promises::default());
        for (steps, kind, key) in rounds {
            promises.observe(&files);
            promises.sync(&mut files.volume, &SyncScope::Everything);
            promises.trees = vec![names(&files.volume)];
            for (byte, (path, step)) in (1..).zip(steps) {
                apply(&mut files, &mut promises, path.as_ref(), &step, byte);
            }
            let before = names(&files.volume);
            let unsynced = [Unsynced::Lost, Unsynced::Kept(0), Unsynced::Torn(0)][kind.div_ceil(2) as usize];
            let outage = files.lose_power(unsynced, key);
            promises.check(&files);
            let after = names(&files.volume);
            prop_assert_eq!(&repair(before, &outage), &after);
            prop_assert!(outage.possible_on.contains(rules));
            // A journal leaves a tree that has existed.
            if outage.possible_on.contains(FileSystem::Ext4) || outage.possible_on.contains(FileSystem::Xfs) {
                prop_assert!(promises.trees.contains(&after));
            }
            prop_assert_eq!(files.volume.usage.saved_bytes + files.volume.usage.removed_pages, 0);
            prop_assert!(files.lose_power(Unsynced::Lost, 0).losses.is_empty());
        }
    }
}
