//! Unpacks one layer into numbered files and a list of its entries.

use std::cell::Cell;
use std::fs::{File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use tar::EntryType;

use crate::digest::{Digest, Hashing};
use crate::error::{InCache, Problem};
use crate::limits;
use crate::store::{read_record, write_record};
use crate::stream::{self, Counting, HeaderGuard};

const LIST: &str = "entries";

#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The result of [`clean`].
    pub(crate) path: Vec<u8>,
    pub(crate) kind: Kind,
    pub(crate) metadata: Metadata,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Kind {
    Folder,
    /// The content is in the file that is named after `number`.
    File {
        number: usize,
        bytes: u64,
    },
    Symlink(Vec<u8>),
    HardLink(Vec<u8>),
    /// A device or pipe, with its bits of `st_mode` and its `st_rdev`.
    Special {
        file_type: u32,
        device: u64,
    },
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) permissions: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) modified_s: i64,
}

/// What the layers of one image have used of the limits.
#[derive(Default)]
pub(crate) struct Usage {
    entries: Cell<u64>,
    name_bytes: Cell<u64>,
    bytes: Cell<u64>,
}

impl Usage {
    fn add(&self, entry: &Entry) -> Result<(), Problem> {
        let (target_bytes, bytes) = match &entry.kind {
            Kind::File { bytes, .. } => (0, *bytes),
            Kind::Symlink(target) | Kind::HardLink(target) => (target.len(), 0),
            Kind::Folder | Kind::Special { .. } => (0, 0),
        };
        for (used, amount, limit) in [
            (&self.entries, 1, &limits::ENTRIES),
            (&self.name_bytes, (entry.path.len() + target_bytes) as u64, &limits::NAME_BYTES),
            (&self.bytes, bytes, &limits::BYTES),
        ] {
            used.set(used.get().saturating_add(amount));
            limit.check(used.get())?;
        }
        Ok(())
    }
}

/// Returns the entries of a layer that is already unpacked.
pub(crate) fn read(folder: &Path, usage: &Usage) -> Result<Vec<Entry>, Problem> {
    let entries: Vec<Entry> = read_record(&folder.join(LIST))?;
    entries.iter().try_for_each(|entry| usage.add(entry))?;
    Ok(entries)
}

/// Unpacks a layer into an empty folder, and verifies its digest.
pub(crate) fn unpack(
    input: impl Read,
    digest: Digest,
    folder: &Path,
    usage: &Usage,
) -> Result<Vec<Entry>, Problem> {
    let mut content = Hashing::new(Counting::new(stream::decompressed(input)?, |_| {}));
    let guard = HeaderGuard::default();
    let mut tar = tar::Archive::new(guard.watch(&mut content));
    let mut members = tar.entries().map_err(Problem::of_reading)?;
    let mut buffer = vec![0; stream::BUFFER_BYTES];
    let mut entries = Vec::new();
    while let Some(mut member) = guard.next(&mut members)? {
        if member.header().entry_type() == EntryType::XGlobalHeader {
            continue;
        }
        let entry = describe(&mut member, entries.len())?;
        usage.add(&entry)?;
        if let Kind::File { number, bytes } = entry.kind {
            let mut file = File::create_new(folder.join(number.to_string())).in_cache(folder)?;
            if stream::copy(&mut member, &mut file, folder, &mut buffer)? != bytes {
                return Err(Problem::cut_short());
            }
            finish(&file, entry.metadata).in_cache(folder)?;
        }
        entries.push(entry);
    }
    // The digest also covers the padding after the last entry.
    io::copy(&mut content, &mut io::sink()).map_err(Problem::of_reading)?;
    if content.finish() != digest {
        return Err(Problem::Damaged("the content does not match its digest".into()));
    }
    write_record(&folder.join(LIST), &entries)?;
    Ok(entries)
}

fn finish(file: &File, metadata: Metadata) -> io::Result<()> {
    let mode = if metadata.permissions & 0o111 == 0 { 0o644 } else { 0o755 };
    file.set_permissions(Permissions::from_mode(mode))?;
    // Python compares this time with the one in its compiled files.
    let modified_s = metadata.modified_s.clamp(0, u32::MAX.into()).cast_unsigned();
    file.set_modified(UNIX_EPOCH + Duration::from_secs(modified_s))
}

/// Returns a path relative to the root, without `.`, `..` and repeated slashes. Like Docker, this
/// removes `..` before it follows links, and starts an absolute path at the root of the image.
fn clean(path: &[u8]) -> Result<Vec<u8>, Problem> {
    limits::PATH_BYTES.check(path.len() as u64)?;
    let bad = |reason| Problem::BadEntry(path.to_vec(), reason);
    let mut parts = Vec::new();
    for part in path.split(|&byte| byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => _ = parts.pop().ok_or_else(|| bad("leads out of the image"))?,
            _ if part.contains(&0) => return Err(bad("has a zero byte in its name")),
            _ => parts.push(part),
        }
    }
    Ok(parts.join(&b'/'))
}

/// Go reads a numeric field without digits as zero, so such layers work with Docker.
fn number<T: Default>(field: &[u8], parsed: io::Result<T>) -> Result<T, Problem> {
    let is_blank = field.iter().all(|byte| matches!(byte, 0 | b' '));
    if is_blank { Ok(T::default()) } else { parsed.map_err(Problem::of_reading) }
}

fn describe(member: &mut tar::Entry<'_, impl Read>, position: usize) -> Result<Entry, Problem> {
    let name = member.path_bytes().into_owned();
    let path = clean(&name)?;
    let bad = |reason| Problem::BadEntry(name.clone(), reason);
    let header = member.header().clone();
    let fields = header.as_old();
    let mut modified_s = number(&fields.mtime, header.mtime())?.cast_signed();
    let records = member.pax_extensions().map_err(Problem::of_reading)?;
    for record in records.into_iter().flatten().flatten() {
        if record.key_bytes().starts_with(b"GNU.sparse.") {
            return Err(bad("is a sparse file in the PAX format, which is not supported"));
        }
        if record.key_bytes() == b"mtime" {
            let seconds = record.value().ok().and_then(|time| time.split('.').next()?.parse().ok());
            modified_s = seconds.ok_or_else(|| bad("has an invalid time"))?;
        }
    }
    let id = |id: u64| u32::try_from(id).map_err(|_| bad("has an owner above 4294967295"));
    let metadata = Metadata {
        permissions: number(&fields.mode, header.mode())? & 0o7777,
        user: id(number(&fields.uid, header.uid())?)?,
        group: id(number(&fields.gid, header.gid())?)?,
        modified_s,
    };
    let target = member.link_name_bytes().unwrap_or_default();
    let device = |file_type| {
        let part = |part: io::Result<Option<u32>>| part.map_err(Problem::of_reading);
        let major = u64::from(part(header.device_major())?.unwrap_or(0));
        let minor = u64::from(part(header.device_minor())?.unwrap_or(0));
        // This is `makedev` of Linux.
        let device =
            (major >> 12 << 44) | (minor >> 8 << 20) | ((major & 0xfff) << 8) | (minor & 0xff);
        Ok::<_, Problem>(Kind::Special { file_type, device })
    };
    let kind = match header.entry_type() {
        EntryType::Directory => Kind::Folder,
        // The oldest format has no type for folders.
        EntryType::Regular if name.ends_with(b"/") => Kind::Folder,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
            Kind::File { number: position, bytes: member.size() }
        }
        EntryType::Symlink if target.is_empty() || target.contains(&0) => {
            return Err(bad("is a symbolic link without a valid target"));
        }
        EntryType::Symlink => {
            limits::PATH_BYTES.check(target.len() as u64)?;
            Kind::Symlink(target.into_owned())
        }
        EntryType::Link => Kind::HardLink(clean(&target)?),
        EntryType::Char => device(0o020_000)?,
        EntryType::Block => device(0o060_000)?,
        EntryType::Fifo => Kind::Special { file_type: 0o010_000, device: 0 },
        _ => return Err(bad("has an unknown type")),
    };
    Ok(Entry { path, kind, metadata })
}
