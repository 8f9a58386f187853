//! Names, removal, and the use of one cache by several users at once.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};

use splitbrain_images::Progress;

use crate::build::{Place, Sample, assert_fails, describe};

#[test]
fn names_are_normalised() {
    let place = Place::new();
    let names = ["postgres:latest", "localhost:5000/a/b:1"];
    let id = place.load(&Sample::new(&["a=1"]).docker(&names)).unwrap().id;
    for name in ["postgres", "library/postgres", "index.docker.io/postgres", names[1], &id] {
        assert_eq!(place.find(name).unwrap().id, id);
    }
    let listed = place.cache.list().unwrap().remove(0);
    assert_eq!(listed.names, ["docker.io/library/postgres:latest", names[1]]);
    assert_eq!((listed.id, listed.bytes), (id, 1));
    for name in ["postgres:17", "quay.io/postgres", "localhost:5000/a/b"] {
        assert!(place.find(name).unwrap_err().is_missing());
    }
    for name in ["", "Postgres", "--help", "-a.b/c", "a:", "a@b", "sha256:12", "oci:", "a\x1b[2J"] {
        assert_fails(place.find(name), "this is no valid name of an image");
    }
}

#[test]
fn nothing_is_created_until_it_is_needed() {
    let place = Place::new();
    assert!(place.find("redis").unwrap_err().is_missing());
    assert!(place.cache.remove("redis").unwrap_err().is_missing());
    assert_eq!(place.cache.clear().unwrap().removed, place.cache.list().unwrap());
    assert_eq!(place.cache.total_bytes().unwrap(), 0);
    assert!(!place.cache.folder().exists());
}

#[test]
fn removal_spares_shared_layers_used_images_and_other_files() {
    let place = Place::new();
    let notes = ["cache/notes", "cache/images-v1/layers/notes"].map(|name| place.write(name, b""));
    let base = format!("base={}", "x".repeat(100_000));
    let used = place.load(&Sample::new(&[&base, "a=1"]).docker(&["a"])).unwrap();
    let idle = place.load(&Sample::new(&[&base, "b=1"]).docker(&["b"])).unwrap().id;
    assert!((100_000..110_000).contains(&place.cache.total_bytes().unwrap()));

    assert_fails(place.cache.remove("a"), "a: a running process uses the image");
    let cleared = place.cache.clear().unwrap();
    assert_eq!((&cleared.removed[0].id, &cleared.in_use[0].id), (&idle, &used.id));
    assert!(place.find("b").unwrap_err().is_missing());
    assert_eq!(describe(&used), format!("a=1 {base}"));

    let archive = place.write("c", &Sample::new(&[&base]).docker(&[]));
    let mut steps = Vec::new();
    let third =
        place.cache.load(&archive, &mut |step| steps.push(step.clone())).unwrap().remove(0).id;
    assert_eq!(steps, [Progress::Merging]);
    drop(used);
    place.cache.remove("a").unwrap();
    place.cache.remove(&third[7..19]).unwrap();
    assert_eq!(place.cache.total_bytes().unwrap(), 0);
    assert!(notes.iter().all(|note| note.exists()));
}

#[test]
fn an_interrupted_unpacking_leaves_no_image() {
    let place = Place::new();
    let big = format!("b={}", "x".repeat(2 << 20));
    let archive = place.write("x", &Sample::new(&["a=1", &big]).docker(&["x"]));
    let mut interrupt = |step: &Progress| {
        assert!(!matches!(step, Progress::Unpacking { done_bytes: 1_000_000.., .. }), "stop here");
    };
    assert!(catch_unwind(AssertUnwindSafe(|| place.cache.load(&archive, &mut interrupt))).is_err());
    // A killed process also leaves its unfinished files.
    place.write("cache/images-v1/unfinished/0", b"part");
    assert!(place.find("x").unwrap_err().is_missing());
    let image = place.cache.load(&archive, &mut |_| {}).unwrap().remove(0);
    assert_eq!(describe(&image), format!("a=1 {big}"));
}

#[test]
fn finding_and_clearing_at_once_always_gives_a_whole_image() {
    let place = Place::new();
    place.write("x", &Sample::new(&["a/b=1 c=2", "d=3"]).docker(&[]));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..20 {
                    let image = place.find("docker-archive:x").unwrap();
                    assert_eq!(describe(&image), "a/ a/b=1 c=2 d=3");
                    drop(image);
                    place.cache.clear().unwrap();
                }
            });
        }
    });
}

#[test]
fn a_damaged_index_is_noticed_and_can_be_cleared() {
    let place = Place::new();
    let archive = Sample::new(&["a=1"]).docker(&[]);
    let image = place.load(&archive).unwrap();
    fs::write(image.root.with_file_name("index"), [0; 80]).unwrap();
    assert_fails(image.index(), "is damaged; clear the cache");
    drop(image);
    place.cache.clear().unwrap();
    assert_eq!(describe(&place.load(&archive).unwrap()), "a=1");
}
