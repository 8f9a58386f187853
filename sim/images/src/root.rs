//! Creates the merged tree on disk.
//!
//! Each path is the name of a child in a folder that this module has just created. No call follows
//! or replaces an existing file. So a symbolic link cannot redirect a write, not even on a file
//! system that ignores case.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use crate::error::{InCache, Problem};
use crate::index::Attributes;
use crate::layer::Kind;
use crate::limits;
use crate::tree::{Node, ROOT, Tree};

pub(crate) struct Created {
    pub(crate) files: Vec<(Vec<u8>, Attributes)>,
    /// The size of all regular files.
    pub(crate) bytes: u64,
}

/// Creates `root`. `layers` has the folder of each layer of the tree.
pub(crate) fn create(tree: &Tree, layers: &[PathBuf], root: &Path) -> Result<Created, Problem> {
    let names = names(tree)?;
    let mut links = vec![0; tree.nodes.len()];
    for &(_, node) in &names {
        links[node] += 1;
    }
    let mut inodes = vec![0; tree.nodes.len()];
    let mut last_inode = 1;
    let mut created = Created { files: Vec::with_capacity(names.len()), bytes: 0 };
    for (path, number) in names {
        let node = &tree.nodes[number];
        let real = root.join(OsStr::from_bytes(&path[1..]));
        create_node(node, layers, &real).in_cache(&real)?;
        let mut permissions = node.metadata.permissions;
        let (file_type, bytes, device) = match &node.kind {
            Kind::Folder => {
                let folders = node.children.values().filter(|child| tree.is_folder(child.node));
                links[number] = 2 + folders.count() as u64;
                (0o040_000, 4096, 0)
            }
            Kind::File { bytes, .. } => {
                created.bytes += if inodes[number] == 0 { *bytes } else { 0 };
                (0o100_000, *bytes, 0)
            }
            Kind::Symlink(target) => {
                permissions = 0o777;
                (0o120_000, target.len() as u64, 0)
            }
            Kind::Special { file_type, device } => (*file_type, 0, *device),
            Kind::HardLink(_) => unreachable!("a hard link is a second name of another node"),
        };
        if inodes[number] == 0 {
            last_inode += 1;
            inodes[number] = last_inode;
        }
        let attributes = Attributes {
            inode: inodes[number],
            links: links[number],
            mode: file_type | permissions,
            user: node.metadata.user,
            group: node.metadata.group,
            modified_s: node.metadata.modified_s,
            device,
            bytes,
        };
        created.files.push((path, attributes));
    }
    Ok(created)
}

/// Returns each absolute path with its node. A folder comes before its content.
fn names(tree: &Tree) -> Result<Vec<(Vec<u8>, usize)>, Problem> {
    let mut names = Vec::new();
    let mut name_bytes = 0;
    let mut ahead = vec![(b"/".to_vec(), ROOT)];
    while let Some((path, node)) = ahead.pop() {
        let prefix = if node == ROOT { &[][..] } else { &path };
        for (name, child) in tree.nodes[node].children.iter().rev() {
            // A symbolic link can make a path longer than the name of its entry.
            let path = [prefix, b"/", name].concat();
            name_bytes += path.len() as u64;
            limits::PATH_BYTES.check(path.len() as u64)?;
            limits::NAME_BYTES.check(name_bytes)?;
            ahead.push((path, child.node));
        }
        names.push((path, node));
    }
    Ok(names)
}

fn create_node(node: &Node, layers: &[PathBuf], real: &Path) -> io::Result<()> {
    match &node.kind {
        Kind::Folder => {
            fs::create_dir(real)?;
            fs::set_permissions(real, Permissions::from_mode(0o755))
        }
        Kind::File { number, .. } => {
            let content = layers[node.layer].join(number.to_string());
            // Some file systems have no hard links, and all limit their number.
            fs::hard_link(&content, real).or_else(|_| {
                let (mut from, mut to) = (File::open(&content)?, File::create_new(real)?);
                io::copy(&mut from, &mut to)?;
                let metadata = from.metadata()?;
                to.set_permissions(metadata.permissions())?;
                to.set_modified(metadata.modified()?)
            })
        }
        Kind::Symlink(target) => symlink(OsStr::from_bytes(target), real),
        // A device needs root, and a real pipe would connect all users of the image.
        Kind::Special { .. } | Kind::HardLink(_) => {
            File::create_new(real)?.set_permissions(Permissions::from_mode(0o644))
        }
    }
}
