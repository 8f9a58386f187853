//! How layers are merged, and what the index says.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use tar::EntryType;

use crate::build::{Place, Sample, Tar, assert_fails, describe};

#[track_caller]
fn merges(layers: &[&str], expected: &str) {
    let place = Place::new();
    assert_eq!(describe(&place.load(&Sample::new(layers).docker(&[])).unwrap()), expected);
}

#[track_caller]
fn refuses(layers: &[&str], message: &str) {
    assert_fails(Place::new().load(&Sample::new(layers).docker(&[])), message);
}

#[test]
fn a_higher_layer_replaces_files_and_adds_to_folders() {
    merges(&[], "");
    merges(&["./ ./a/ ./a/x=1 b=1", "", "a/ a/y=2 b=2"], "a/ a/x=1 a/y=2 b=2");
    merges(&["a/x=1 b=1", "a=2 b/ b/y=2"], "a=2 b/ b/y=2");
    merges(&["a/x=1", "a=2", "a/"], "a/");
    merges(&["a=1", "a=2", "a=1"], "a=1");
}

#[test]
fn whiteouts_hide_only_lower_layers() {
    merges(&["a/b/x=1 c=1 d=1", ".wh.a .wh.c .wh.none"], "d=1");
    merges(&["a=1", "a=2 .wh.a"], "a=2");
    merges(&["a/x=1", ".wh.a a/y=2"], "a/ a/y=2");
    merges(&["a/x=1", "a/y=2 .wh.a"], "a/ a/y=2");
    merges(&["a/x=1 l->a", ".wh.l"], "a/ a/x=1");
    merges(&["a/x=1", "a/.wh. a/.wh.. a/.wh..."], "a/ a/x=1");
}

#[test]
fn an_opaque_folder_keeps_its_own_layer_in_any_order() {
    for upper in ["a/.wh..wh..opq a/b/y=2", "a/b/y=2 a/.wh..wh..opq"] {
        merges(&["a/b/x=1 a/z=1 c=1", upper], "a/ a/b/ a/b/y=2 c=1");
    }
    merges(&["a=1", "b=2 .wh..wh..opq"], "b=2");
    merges(&["usr/x=1 lib->usr", "lib/ lib/.wh..wh..opq"], "lib/ usr/ usr/x=1");
}

#[test]
fn symbolic_links_resolve_inside_the_root() {
    for target in ["usr/lib", "/usr/lib", "../../../usr/lib", "usr/lib/../lib/"] {
        let lower = format!("usr/lib/old=1 lib->{target}");
        let expected = format!("lib->{target} usr/ usr/lib/ usr/lib/new=2");
        merges(&[&lower, "lib/new=2 lib/.wh.old"], &expected);
    }
    refuses(&["a->b b->a a/x=1"], "the entry `a/x` is below a file or a loop");
    refuses(&["a=1", "a/x=1"], "the entry `a/x` is below a file");
}

#[test]
fn no_entry_touches_a_file_outside_of_the_cache() {
    let place = Place::new();
    let victim = place.write("outside/victim", b"safe");
    let (file, folder) = (victim.display(), victim.parent().unwrap().display());
    let up = "../../../../../outside";
    for (lower, upper, is_valid) in [
        (String::new(), format!("{file}=bad"), true),
        (String::new(), format!("l->{folder} l/victim=bad l/new=bad"), true),
        (format!("l->{folder}"), "l/victim=bad l/.wh.victim l/.wh..wh..opq".into(), true),
        (format!("l->{up}"), "l/victim=bad".into(), true),
        (format!("l->{file}"), "l=bad".into(), true),
        (format!("l->{file}"), "h=>l h=bad".into(), true),
        (String::new(), format!("{up}/victim=bad"), false),
        (String::new(), format!("h=>{file}"), false),
        (String::new(), format!("h=>{up}/victim"), false),
        (format!("l->{folder}"), "h=>l/victim".into(), false),
        (String::new(), format!(".->{folder} victim=bad"), false),
    ] {
        let result = place.load(&Sample::new(&[&lower, &upper]).docker(&[]));
        assert_eq!(result.is_ok(), is_valid, "{upper}: {result:?}");
        drop(result);
        place.cache.clear().unwrap();
        assert_eq!(fs::read(&victim).unwrap(), b"safe", "{upper}");
        assert_eq!(victim.metadata().unwrap().nlink(), 1, "{upper}");
        assert_eq!(fs::read_dir(victim.parent().unwrap()).unwrap().count(), 1, "{upper}");
    }
}

#[test]
fn hard_links_share_an_inode_across_layers() {
    let place = Place::new();
    let sample = Sample::new(&["a=1 b=>a c=>a", "d=>./b a=2"]);
    let image = place.load(&sample.docker(&[])).unwrap();
    assert_eq!(describe(&image), "a=2 b=1 c=1 d=1");
    let index = image.index().unwrap();
    let numbers: Vec<_> = index.iter().map(|(_, file)| (file.inode, file.links)).collect();
    assert_eq!(numbers, [(2, 2), (3, 1), (4, 3), (4, 3), (4, 3)]);
    refuses(&["a/ b=>a"], "is a hard link to something that is no file");
}

#[test]
fn the_index_has_the_attributes_and_the_real_files_are_harmless() {
    let layer = Tar::default()
        .entry(EntryType::Directory, "locked/", b"", |header| header.set_mode(0))
        .entry(EntryType::Regular, "locked/secret", b"s", |header| header.set_mode(0))
        .entry(EntryType::XHeader, "pax", b"22 mtime=1700000000.5\n15 uid=3000000\n", |_| {})
        .entry(EntryType::Regular, "su", b"elf", |header| {
            header.set_mode(0o6010);
            header.set_gid(42);
        })
        .entry(EntryType::Char, "null", b"", |header| {
            header.set_device_major(1).unwrap();
            header.set_device_minor(3).unwrap();
        })
        .entry(EntryType::Fifo, "pipe", b"", |_| {})
        .link(EntryType::Symlink, "link", "su");
    let place = Place::new();
    let image = place.load(&Sample::of(vec![layer.finish()]).docker(&[])).unwrap();
    assert_eq!(describe(&image), "link->su locked/ locked/secret=s null= pipe= su=elf");
    let index = image.index().unwrap();
    let get = |path| *index.get(Path::new(path)).unwrap();
    let su = get("/su");
    assert_eq!((su.user, su.group, su.modified_s, su.bytes), (3_000_000, 42, 1_700_000_000, 3));
    let modes = ["/", "/su", "/locked", "/null", "/pipe", "/link"].map(|path| get(path).mode);
    assert_eq!(modes, [0o40_755, 0o106_010, 0o40_000, 0o20_644, 0o10_644, 0o120_777]);
    assert_eq!((get("/null").device, get("/").links), (0x103, 3));
    assert_eq!(
        [get(""), get("locked/"), get("//locked/.")],
        [get("/"), get("/locked"), get("/locked")]
    );
    assert_eq!(index.get(Path::new("/none")), None);
    let real = |path| image.root.join(path).metadata().unwrap().mode();
    let real_modes = ["su", "locked", "locked/secret", "null"].map(real);
    assert_eq!(real_modes, [0o100_755, 0o40_755, 0o100_644, 0o100_644]);
}

#[test]
fn the_index_does_not_depend_on_other_images() {
    let (empty, used) = (Place::new(), Place::new());
    used.load(&Sample::new(&["a=1 b=>a", "c=>a"]).docker(&[])).unwrap();
    let archive = Sample::new(&["a=1 b=>a", "d/e=2"]).docker(&[]);
    let index = |place: &Place| place.load(&archive).unwrap().index().unwrap();
    assert_eq!(index(&empty), index(&used));
}

#[test]
fn input_above_a_limit_is_refused() {
    refuses(&[""; 257], "more than 256 layers");
    refuses(&[&"a/".repeat(300)], "a path of more than 256 parts");
    refuses(&[&"a".repeat(256)], "a file name of more than 255 bytes");
    refuses(&[&"a".repeat(4000)], "a path of more than 3072 bytes");
    refuses(&[&"a".repeat(2 << 20)], "a tar header of more than 1 MiB");
    let huge =
        Tar::default().entry(EntryType::Regular, "a", b"", |header| header.set_size(33 << 30));
    let archive = Sample::of(vec![huge.finish()]).docker(&[]);
    assert_fails(Place::new().load(&archive), "more than 32 GiB");
    let json = Tar::default().files(&vec![("manifest.json".into(), vec![b' '; 9 << 20])]);
    assert_fails(Place::new().load(&json.finish()), "a JSON file of more than 8 MiB");
}
