//! Compares the model with real file systems, and checks what must hold in all its states.

mod properties;

use super::FileSystem::{Ext4, Posix, Xfs};
use super::*;
use crate::world::Unsynced;
use std::time::Duration;

/// Runs steps in the language of `observed.txt`.
fn run(rules: FileSystem, steps: &str) -> MemoryFiles {
    let (mut files, mut now) = (MemoryFiles::new(rules), Time::ZERO);
    for step in steps.split(',') {
        let words: Vec<&str> = step.split_whitespace().collect();
        let numbers: Vec<u64> = words.iter().filter_map(|word| word.parse().ok()).collect();
        let path = |index: usize| Path::new(words[index].trim_matches('.'));
        let bytes = || numbers[0]..numbers[0] + numbers[1];
        let volume = &mut files.volume;
        let mut file =
            || volume.find(path(1)).unwrap_or_else(|| volume.create(path(1), FileKind::File));
        let id = (!["sync", "wait", "mkdir"].contains(&words[0])).then(&mut file);
        let sync = |volume: &mut Volume, scope| volume.sync(&scope, volume.mark());
        match (words[0], id) {
            ("sync", _) => sync(volume, SyncScope::Everything),
            ("wait", _) => {
                now += Duration::from_secs(numbers[0]);
                volume.advance(now);
            }
            ("mkdir", _) => _ = volume.create(path(1), FileKind::Folder),
            ("unlink" | "rmdir", _) => volume.remove(path(1)),
            ("rename", _) => volume.rename(path(1), path(2)),
            ("link", Some(id)) => volume.link(path(2), id),
            ("close", Some(id)) => _ = volume.close(id),
            ("fsync", Some(id)) => sync(volume, SyncScope::File(id)),
            ("fdatasync", Some(id)) => sync(volume, SyncScope::Data(id)),
            ("failed-fsync", Some(id)) => volume.fail_sync(&SyncScope::File(id), volume.mark()),
            ("truncate", Some(id)) => files.resize(id, numbers[0]),
            ("punch", Some(id)) => files.punch(id, bytes()),
            ("allocate", Some(id)) => {
                volume.allocate(id, &bytes());
                files.resize(id, bytes().end);
            }
            ("write" | "write-dsync", Some(id)) => {
                files.write(id, numbers[0], words[4].repeat(numbers[1] as usize).as_bytes());
                if words[0] == "write-dsync" {
                    sync(&mut files.volume, SyncScope::DataRange(id, bytes()));
                }
            }
            // Any page may reach the disk by itself, so `sync_file_range` adds no state.
            ("create" | "write-back", _) => {}
            _ => panic!("unknown step `{step}`"),
        }
    }
    files
}

fn describe(files: &MemoryFiles) -> String {
    let entry = |(path, id): (PathBuf, FileId)| {
        let is_folder = files.volume.kind(id) == Some(FileKind::Folder);
        let mut words = vec![format!("{}{}", path.display(), if is_folder { "/" } else { "" })];
        for run in files.content(id).chunk_by(|first, second| first == second) {
            words.push(format!("{}{}", if run[0] == 0 { '_' } else { run[0] as char }, run.len()));
        }
        words.join(" ")
    };
    let entries: Vec<String> = files.volume.entries().into_iter().map(entry).collect();
    if entries.is_empty() { "nothing".to_owned() } else { entries.join(", ") }
}

fn after(files: &MemoryFiles, unsynced: Unsynced) -> (String, Outage) {
    let mut files = files.clone();
    let outage = files.lose_power(unsynced, 1);
    (describe(&files), outage)
}

fn states(rules: FileSystem, steps: &str, kind: fn(u32) -> Unsynced) -> BTreeSet<String> {
    let files = run(rules, steps);
    (0..300).map(|number| after(&files, kind(number)).0).collect()
}

#[track_caller]
fn assert_states(rules: FileSystem, steps: &str, expected: &[&str]) {
    assert_eq!(Vec::from_iter(states(rules, steps, Unsynced::Kept)), expected);
}

#[test]
fn the_model_has_the_states_of_real_file_systems() {
    let (mut steps, mut count) = ("", 0);
    for line in include_str!("tests/observed.txt").lines() {
        let (rules, real) = match line.split_once(": ") {
            Some(("ext4", real)) => (Ext4, real),
            Some(("xfs", real)) => (Xfs, real),
            other => {
                steps = other.filter(|(key, _)| *key == "steps").map_or(steps, |(_, text)| text);
                continue;
            }
        };
        // A marked state has more than the file system promises. All others are the least.
        let (is_least, real) = (!real.starts_with('+'), real.trim_start_matches("+ "));
        assert_eq!(
            after(&run(rules, steps), Unsynced::Lost).0 == real,
            is_least,
            "{rules}: {steps}"
        );
        for rules in [rules, Posix] {
            let files = run(rules, steps);
            let is_drawn = (0..2_000).any(|number| after(&files, Unsynced::Kept(number)).0 == real);
            assert!(is_drawn, "{rules}: {steps}: {real}");
        }
        count += 1;
    }
    assert!(count >= 60);
}

#[test]
fn pages_reach_the_disk_in_any_order_and_only_torn_ones_in_parts() {
    let steps = "write a 0 8192 x, sync, write a 4096 4096 y, write a 0 4096 z";
    for rules in FileSystem::ALL {
        assert_states(
            rules,
            steps,
            &["a x4096 y4096", "a x8192", "a z4096 x4096", "a z4096 y4096"],
        );
        let torn = states(rules, "write a 0 1024 x, sync, write a 0 1024 y", Unsynced::Torn);
        assert_eq!(Vec::from_iter(torn), ["a x1024", "a x512 y512", "a y1024", "a y512 x512"]);
    }
}

#[test]
fn only_xfs_stores_the_end_of_an_append_before_its_size() {
    let steps = "write a 0 1 x, sync, write a 1 1 y";
    assert_states(Xfs, steps, &["a x1", "a x1 y1"]);
    assert_states(Ext4, steps, &["a x1", "a x1 _1", "a x1 y1"]);
}

#[test]
fn only_ext4_stores_the_content_before_a_rename_that_replaces() {
    let steps = "write a 0 1 x, create b, sync, write b 0 1 y, rename b a";
    assert_states(Ext4, steps, &["a x1, b", "a x1, b _1", "a x1, b y1", "a y1"]);
    assert_states(Xfs, steps, &["a", "a x1, b", "a x1, b y1", "a y1"]);
}

#[test]
fn a_journal_keeps_names_in_order() {
    let steps = "create a, create b, sync, unlink a, rename b a, create c";
    for rules in [Ext4, Xfs] {
        assert_states(rules, steps, &["a", "a, b", "a, c", "b"]);
    }
    assert_states(Posix, steps, &["a", "a, b", "a, b, c", "a, c", "b", "b, c"]);
}

#[test]
fn posix_needs_a_sync_of_each_folder() {
    let lost = |steps| after(&run(Posix, steps), Unsynced::Lost).0;
    assert_eq!(lost("write a 0 1 x, fsync a"), "nothing");
    assert_eq!(lost("mkdir d, write d/a 0 1 x, fsync d/a, fsync d"), "nothing");
    assert_eq!(lost("mkdir d, write d/a 0 1 x, fsync d/a, fsync ."), "d/");
    assert_eq!(lost("mkdir d, write d/a 0 1 x, fsync d/a, fsync d, fsync ."), "d/, d/a x1");
}

#[test]
fn a_state_names_the_file_systems_that_allow_it() {
    let possible_on =
        |rules, steps| after(&run(rules, steps), Unsynced::Lost).1.possible_on.to_string();
    assert_eq!(possible_on(Posix, "write a 0 1 x"), "ext4, xfs and posix");
    assert_eq!(possible_on(Posix, "write a 0 1 x, fsync a"), "posix, but not ext4 or xfs");
    let replaced = "create a, sync, write b 0 1 y, rename b a, fsync .";
    assert_eq!(possible_on(Xfs, replaced), "xfs and posix, but not ext4");
    let renamed = "create a, sync, rename a b, fdatasync b";
    assert_eq!(possible_on(Ext4, renamed), "ext4 and posix, but not xfs");
    let appended = run(Ext4, "create a, sync, write a 0 1 x");
    for (state, outage) in (0..50).map(|number| after(&appended, Unsynced::Kept(number))) {
        assert_eq!(outage.possible_on.contains(Xfs), state != "a _1", "{state}");
    }
}

#[test]
fn timers_make_old_changes_durable() {
    for rules in FileSystem::ALL {
        let steps = "write a 0 1 x, wait 20, write a 1 1 y, wait 10";
        assert_eq!(after(&run(rules, steps), Unsynced::Lost).0, "a x1");
    }
}

#[test]
fn only_a_new_write_saves_the_page_of_a_failed_sync() {
    let steps = "write a 0 3 x, sync, write a 0 2 y, failed-fsync a, fsync a, wait 40";
    assert_states(Ext4, steps, &["a x3"]);
    assert_states(Ext4, &format!("{steps}, write a 2 1 z, fsync a"), &["a y2 z1"]);
}

#[test]
fn other_files_do_not_change_the_fate_of_a_page() {
    let steps = "write a 0 40960 x, write log 0 100 x, sync, write a 0 40960 y";
    let (alone, beside) =
        (run(Ext4, steps), run(Ext4, &format!("{steps}, wait 1, write log 0 9 x")));
    for number in 0..50 {
        assert_eq!(
            after(&alone, Unsynced::Torn(number)).0,
            after(&beside, Unsynced::Torn(number)).0
        );
    }
}

#[test]
fn a_full_disk_has_room_in_allocated_pages_and_after_a_removal() {
    let mut files = run(Ext4, "write a 0 100 x, write a 8192 1 x, write b 0 8192 x");
    let [a, b] = ["a", "b"].map(|name| files.volume.find(name.as_ref()).unwrap());
    let volume = &mut files.volume;
    volume.set_full(true);
    assert_eq!(
        [100..9000, 5000..5001, 8192..9000].map(|it| volume.fitting_bytes(a, &it)),
        [3996, 0, 808]
    );
    volume.open(b);
    volume.remove("b".as_ref());
    assert_eq!(volume.free_bytes(), 0);
    volume.close(b);
    assert_eq!(volume.fitting_bytes(a, &(0..1 << 20)), 4 * PAGE_BYTES);
}

#[test]
fn large_files_need_little_memory() {
    let mut volume = Volume::new(Ext4, 4 << 30);
    let never: Reader<'_> = &|offset, _| panic!("reads at {offset}");
    let sparse = volume.create("sparse".as_ref(), FileKind::File);
    let dense = volume.adopt("dense".as_ref(), FileKind::File, 3 << 30);
    volume.resize(sparse, 3 << 30, never);
    assert_eq!(volume.free_bytes(), 1 << 30);
    volume.resize(sparse, 0, never);
    volume.resize(dense, 0, never);
    assert_eq!((volume.usage.saved_bytes, volume.free_bytes()), (0, 4 << 30));
    let large = volume.adopt("large".as_ref(), FileKind::File, 1 << 30);
    volume.remove("large".as_ref());
    assert_eq!(volume.take_forgotten(), [large]);
}

#[test]
fn a_loss_has_the_path_of_its_renamed_folder() {
    let files = run(Posix, "mkdir new, sync, create new/log, rename new wal, fsync .");
    let (state, outage) = after(&files, Unsynced::Lost);
    assert_eq!((&*state, outage.losses), ("wal/", vec![Loss::Creation("wal/log".into())]));
}
