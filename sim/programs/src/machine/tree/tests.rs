//! Tests a tree without any process. `machine/tests/same_files.rs` compares it with the real kernel.

use super::*;
use proptest::prelude::*;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};

/// A tree above an empty base with the folder `/work`.
struct Host {
    tree: Tree,
    nodes: Nodes,
    user: Credentials,
    /// The real `/work`.
    work: PathBuf,
    _folder: tempfile::TempDir,
}

impl Host {
    fn new() -> Host {
        let folder = tempfile::tempdir().unwrap();
        let real = folder.path().canonicalize().unwrap();
        let (home, work) = (real.join("machine/host"), real.join("base/work"));
        fs::create_dir_all(&work).unwrap();
        let tree = Tree::new(&home, [home.join("data"), home.join("system")], 0, 1).unwrap();
        let (user, nodes) = (tree.administrator(), Nodes::new(real.metadata().unwrap().dev()));
        let mut host = Host { tree, nodes, user, work, _folder: folder };
        host.view().set_base(Base::new(&real.join("base")).unwrap()).unwrap();
        host.user = Credentials::default();
        host
    }

    fn view(&mut self) -> View<'_> {
        View { tree: &mut self.tree, nodes: &mut self.nodes, user: &self.user, now_ns: 0 }
    }

    fn name(&mut self, path: &str) -> Found {
        self.view().resolve(None, path.as_ref(), Follow::Never).unwrap()
    }

    fn find(&mut self, path: &str) -> SysResult<Entry> {
        self.view().resolve(None, path.as_ref(), Follow::Yes)?.existing()
    }
}

#[test]
fn a_path_has_at_most_40_links_also_if_its_folder_is_cached() {
    let mut host = Host::new();
    symlink("/work", host.work.join("again")).unwrap();
    let path = |links| format!("/work{}", "/again".repeat(links));
    for _ in 0..2 {
        assert_eq!(host.find(&path(40)).unwrap().seen, Path::new("/work"));
        assert_eq!(host.find(&path(41)).unwrap_err(), Errno(libc::ELOOP));
    }
}

#[test]
fn a_cached_folder_does_not_outlive_its_permissions_or_its_user() {
    let mut host = Host::new();
    fs::create_dir_all(host.work.join("a/b/c")).unwrap();
    let folder = host.find("/work/a").unwrap();
    assert!(host.find("/work/a/b/c").is_ok());
    host.view().set_mode(&folder, 0o600).unwrap();
    assert_eq!(host.find("/work/a/b/c").unwrap_err(), Errno(libc::EACCES));
    host.user = host.tree.administrator();
    assert!(host.find("/work/a/b/c").is_ok());
    host.user = Credentials::default();
    assert_eq!(host.find("/work/a/b/c").unwrap_err(), Errno(libc::EACCES));
    assert_ne!(host.work.join("a").metadata().unwrap().mode() & 0o777, 0o600);
}

#[test]
fn a_file_of_the_base_keeps_its_identity_in_the_layer() {
    let mut host = Host::new();
    fs::write(host.work.join("old"), "text").unwrap();
    let before = host.find("/work/old").unwrap();
    assert_eq!(before.status.owner, host.tree.user);
    let (old, new) = (host.name("/work/old"), host.name("/work/new"));
    host.view().rename(&old, &new, Rename::Replace).unwrap();
    let after = host.find("/work/new").unwrap();
    assert_eq!(Status { changed_ns: before.status.changed_ns, ..after.status }, before.status);
    assert_eq!((before.origin, after.origin), (Origin::Base, Origin::Own));
    assert_eq!(host.tree.seen_path(&before.real), Path::new("/work/new"));
    let new = host.name("/work/new");
    host.view().remove(&new, false).unwrap();
    assert_eq!(host.tree.seen_path(&before.real), Path::new("/work/old (deleted)"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    /// `rm -r` reads some entries, removes them, and continues at its position.
    #[test]
    fn a_listing_has_each_entry_once_while_entries_are_removed(
        files in prop::collection::btree_map("[a-z]{1,9}", any::<bool>(), 0..30),
        step in 1..9_usize,
    ) {
        let mut host = Host::new();
        for (name, &is_in_base) in &files {
            if is_in_base {
                fs::write(host.work.join(name), "").unwrap();
            } else {
                let found = host.name(&format!("/work/{name}"));
                host.view().create(&found, New::Node { mode: libc::S_IFREG, device: 0 }).unwrap();
            }
        }
        let (mut position, mut removed) = (0, Vec::new());
        while position < END_OF_LISTING {
            let folder = host.find("/work").unwrap();
            let rest = host.view().list(&folder, position, BTreeMap::new()).unwrap().to_vec();
            position = rest.get(step).map_or(END_OF_LISTING, |next| next.position);
            for entry in rest.iter().take(step).filter(|entry| entry.kind == libc::S_IFREG) {
                let name = entry.name.to_str().unwrap().to_owned();
                let found = host.name(&format!("/work/{name}"));
                host.view().remove(&found, false).unwrap();
                removed.push(name);
            }
            // Another listing replaces the cached one.
            let other = host.find("/").unwrap();
            host.view().list(&other, 0, BTreeMap::new()).unwrap();
        }
        removed.sort();
        prop_assert!(removed.iter().eq(files.keys()));
        let in_base = files.values().filter(|&&is_in_base| is_in_base).count();
        prop_assert_eq!(host.work.read_dir().unwrap().count(), in_base);
    }
}
