//! Changes real files at random, and compares them with files in memory after a loss of power.

use super::*;
use proptest::prelude::*;
use splitbrain::WorldConfig;
use splitbrain::volume::MemoryFiles;
use splitbrain::world::Unsynced;

const NAMES: [&str; 6] = ["a", "b", "d", "e", "d/a", "e/d"];

/// All entries below a folder. A folder has no content.
fn list(root: &Path, folder: &Path, into: &mut BTreeMap<PathBuf, Option<Vec<u8>>>) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        into.insert(path.strip_prefix(root).unwrap().to_owned(), fs::read(&path).ok());
        if path.is_dir() {
            list(root, &path, into);
        }
    }
}

struct Pair {
    disk: Disk,
    memory: MemoryFiles,
    data: PathBuf,
}

impl Pair {
    /// Stops where the real kernel refuses the step.
    fn step(&mut self, kind: u8, [name, other]: [&Path; 2], number: u64) -> io::Result<()> {
        let Pair { disk, memory, data } = self;
        let (real, real_other, now) = (data.join(name), data.join(other), Time::ZERO);
        let known = memory.volume.find(name).ok_or(io::ErrorKind::NotFound);
        match kind {
            0 => {
                File::create_new(&real)?;
                disk.has_created(now, real);
                memory.volume.create(name, FileKind::File);
            }
            1 => {
                fs::create_dir(&real)?;
                disk.has_created(now, real);
                memory.volume.create(name, FileKind::Folder);
            }
            2 => {
                let kept = disk.keep(&real);
                fs::remove_file(&real).or_else(|_| fs::remove_dir(&real))?;
                disk.has_removed(now, kept.unwrap());
                memory.volume.remove(name);
            }
            3 => {
                let kept = disk.keep(&real_other);
                fs::rename(&real, &real_other)?;
                disk.has_renamed(now, real, real_other, kept);
                memory.volume.rename(name, other);
            }
            4 => {
                fs::hard_link(&real, &real_other)?;
                disk.has_created(now, real_other);
                memory.volume.link(other, known?);
            }
            5 => {
                let file = disk.open(&real)?;
                disk.will_resize(now, file, number + 1);
                File::options().write(true).open(real)?.set_len(number + 1)?;
                memory.resize(known?, number + 1);
            }
            6 => {
                let scope = [SyncScope::File(disk.find(&real)?)];
                let mark = disk.begin_sync(&scope);
                disk.end_sync(&scope, mark);
                memory.volume.sync(&SyncScope::File(known?), memory.volume.mark());
            }
            _ => {
                let (file, bytes) = (disk.open(&real)?, [number as u8 | 1; 3000]);
                disk.hold(file);
                disk.will_write(file, number..number + 3000);
                File::options().write(true).open(real)?.write_all_at(&bytes, number)?;
                disk.release(file);
                memory.write(known?, number, &bytes);
            }
        }
        Ok(())
    }
}

proptest! {
    #[test]
    fn real_files_end_like_files_in_memory(
        rules in prop::sample::select(&[FileSystem::Ext4, FileSystem::Xfs, FileSystem::Posix][..]),
        steps in prop::collection::vec((0..13_u8, 0..6_usize, 0..6_usize, 0..9_000_u64), 0..80),
    ) {
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let [data, trash] = ["data", "trash"].map(|name| folder.path().join(name));
        [&data, &trash].into_iter().try_for_each(fs::create_dir).unwrap();
        let mut disk = Disk::new(data.clone(), trash.clone(), &WorldConfig::default().sync_latency);
        disk.format(rules, None);
        let mut pair = Pair { disk, memory: MemoryFiles::new(rules), data };
        for (kind, name, other, number) in steps.into_iter().chain([(12, 0, 0, 1)]) {
            if kind < 12 {
                let kind = if kind > 8 { [0, 0, 3][usize::from(kind - 9)] } else { kind };
                let _ = pair.step(kind, [NAMES[name], NAMES[other]].map(Path::new), number);
                continue;
            }
            let unsynced = if name == 1 { Unsynced::Lost } else { Unsynced::Torn(0) };
            let outage = pair.disk.lose_power(Time::ZERO, unsynced, number);
            prop_assert_eq!(outage.losses, pair.memory.lose_power(unsynced, number).losses);
            let is_file = |id| pair.memory.volume.kind(id) == Some(FileKind::File);
            let entry = |(name, id)| (name, is_file(id).then(|| pair.memory.content(id).to_vec()));
            let mut real = BTreeMap::new();
            list(&pair.data, &pair.data, &mut real);
            prop_assert!(real == pair.memory.volume.entries().into_iter().map(entry).collect());
            prop_assert_eq!(fs::read_dir(&trash).unwrap().count(), 0);
        }
    }
}
