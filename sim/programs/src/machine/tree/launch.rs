//! Finds the real file that the kernel must execute for a program of the tree.
//!
//! The kernel would look for the interpreter of a script and for the loader of a binary in the real
//! root. So the tree reads `#!` lines itself, and runs a copy of a binary that needs another loader.

use super::nodes::{Key, key_of};
use super::{Caller, Entry, Follow, Origin, View, bytes, fail, inside};
use crate::machine::host::files::write_and_close;
use crate::machine::trace::tracee::{Errno, SysResult};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// Linux reads this much of the first line, and follows this many scripts. See execve(2).
const LINE_BYTES_MAX: usize = 255;
const SCRIPTS_MAX: usize = 5;

/// The real path of a program is on its stack, so it always has at least this length.
const PATH_BYTES_MIN: usize = 256;

/// How to run a program.
#[derive(Debug)]
pub(crate) struct Launch {
    /// The binary.
    pub(crate) entry: Entry,
    /// The path for the real `execve`. It is at least as long as the name of the program, and ends
    /// like it, because the kernel names the process by it. It is valid until the next launch.
    pub(crate) real: PathBuf,
    /// For a script, the words that replace the first argument: interpreters, options and the name.
    pub(crate) words: Vec<OsString>,
}

/// The real program with its size and the time of its last change, and the real loader.
pub(super) type Recipe = (Key, u64, (i64, i64), PathBuf);

/// The path of a loader in a binary, and the offset of the program header that points to it.
struct Loader {
    path: PathBuf,
    header: u64,
}

impl Launch {
    /// `name` is the path that the caller has given. Interpreters start at the folder `current`.
    pub(crate) fn prepare(
        caller: &mut impl Caller,
        current: &Entry,
        mut entry: Entry,
        name: &Path,
    ) -> SysResult<Launch> {
        let mut words = vec![name.as_os_str().to_owned()];
        for scripts in 0..=SCRIPTS_MAX {
            entry = caller.view().executable(&entry)?;
            // The kernel can execute a file that the real user cannot read.
            let (file, mut start) = (File::open(&entry.real).ok(), Vec::new());
            if let Some(file) = &file {
                file.take(LINE_BYTES_MAX as u64 + 1).read_to_end(&mut start)?;
            }
            let mut find =
                |path: &Path| caller.resolve(Some(current.clone()), path, Follow::Yes)?.existing();
            if let Some(first) = first_words(&start) {
                entry = find(Path::new(&first[0]))?;
                words.splice(..0, first);
                continue;
            }
            if file.is_some() && !start.starts_with(b"\x7fELF") {
                return fail(libc::ENOEXEC);
            }
            let mut real = entry.real.clone();
            if let Some(loader) = file.and_then(|file| loader_of(&file, &start)) {
                let found = find(&loader.path)?;
                let found = caller.view().executable(&found)?;
                let of_kernel = loader.path.metadata().ok().filter(|_| loader.path.is_absolute());
                if of_kernel.is_none_or(|file| key_of(&file) != found.key) {
                    real = caller.view().stand_in(&entry, loader.header, found.real)?;
                }
            }
            words.truncate(if scripts == 0 { 0 } else { words.len() });
            let real = caller.view().alias(&real, name)?;
            return Ok(Launch { entry, real, words });
        }
        fail(libc::ELOOP)
    }
}

impl View<'_> {
    pub(crate) fn check_executable(&self, entry: &Entry) -> SysResult<()> {
        match entry.kind() {
            libc::S_IFLNK => fail(libc::ELOOP),
            libc::S_IFREG => self.access(entry, libc::X_OK),
            _ => fail(libc::EACCES),
        }
    }

    /// Returns an entry that the real kernel can execute, if the user may.
    fn executable(&mut self, entry: &Entry) -> SysResult<Entry> {
        self.check_executable(entry)?;
        let has_new_mode = entry.origin == Origin::Base
            && self.tree.changed.contains_key(&entry.key)
            && rustix::fs::access(&entry.real, rustix::fs::Access::EXEC_OK).is_err();
        if has_new_mode { self.copy_up(entry, true) } else { Ok(entry.clone()) }
    }

    /// Returns a copy of a binary whose program header names this real loader. The old name stays
    /// in the memory of the program, where the loader reads it.
    fn stand_in(&mut self, entry: &Entry, header: u64, loader: PathBuf) -> SysResult<PathBuf> {
        let name = inside(&entry.seen, Path::new("/")).unwrap_or(&entry.seen);
        let real = self.tree.home.join("stand-ins").join(name);
        let mut source = File::open(&entry.real)?;
        let file = source.metadata()?;
        let recipe = (entry.key, file.size(), (file.ctime(), file.ctime_nsec()), loader);
        // Real times are coarse, so they cannot show each change of a file of the machine.
        if entry.origin != Origin::Own && self.tree.stand_ins.get(&real) == Some(&recipe) {
            return Ok(real);
        }
        real.parent().map_or(Ok(()), fs::create_dir_all)?;
        // The old copy may still run.
        let _ = fs::remove_file(&real);
        write_and_close(&real, |mut copy| {
            let offset = io::copy(&mut source, &mut copy)?;
            let text = [bytes(&recipe.3), b"\0"].concat();
            copy.write_all(&text)?;
            // The fields `p_offset` and `p_filesz`. See elf(5).
            copy.write_all_at(&offset.to_le_bytes(), header + 8)?;
            copy.write_all_at(&(text.len() as u64).to_le_bytes(), header + 32)?;
            copy.set_permissions(Permissions::from_mode(0o700))
        })?;
        self.tree.stand_ins.insert(real.clone(), recipe);
        Ok(real)
    }

    /// Returns a link to a real program, as [`Launch::real`] describes it.
    fn alias(&self, real: &Path, name: &Path) -> SysResult<PathBuf> {
        let folder = self.tree.home.join("launch");
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir(&folder)?;
        let last = name.file_name().ok_or(Errno(libc::EACCES))?;
        std::os::unix::fs::symlink(real, folder.join(last))?;
        let length = bytes(name).len().max(PATH_BYTES_MIN + last.len());
        let slashes = length.saturating_sub(bytes(&folder).len() + last.len()).max(1);
        let path = [bytes(&folder), &b"/".repeat(slashes), last.as_bytes()].concat();
        Ok(OsStr::from_bytes(&path).into())
    }
}

/// Reads the entry `PT_INTERP` of a 64-bit binary that starts with these bytes. See elf(5).
fn loader_of(file: &File, start: &[u8]) -> Option<Loader> {
    const HEADER_BYTES: usize = 56;
    let word = |bytes: &[u8], at: usize| Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
    let (first, count) = (word(start, 32)?, word(start, 56)? & 0xffff);
    if start[libc::EI_CLASS] != libc::ELFCLASS64 {
        return None;
    }
    let mut headers = vec![0; count as usize * HEADER_BYTES];
    file.read_exact_at(&mut headers, first).ok()?;
    let mut headers = headers.chunks(HEADER_BYTES).enumerate();
    let (index, header) = headers.find(|(_, it)| it.starts_with(&libc::PT_INTERP.to_le_bytes()))?;
    let mut text = vec![0; word(header, 32)?.min(libc::PATH_MAX as u64) as usize];
    file.read_exact_at(&mut text, word(header, 8)?).ok()?;
    let path = OsStr::from_bytes(text.split(|&byte| byte == 0).next()?).into();
    Some(Loader { path, header: first + (index * HEADER_BYTES) as u64 })
}

/// Returns the interpreter of a script, and the rest of its first line as one word.
fn first_words(start: &[u8]) -> Option<Vec<OsString>> {
    let ends_line = |byte: &u8| matches!(byte, b'\n' | 0);
    let line = start.strip_prefix(b"#!")?.split(ends_line).next()?;
    // Linux cuts an option that is too long, but not an interpreter.
    if line.len() + 2 > LINE_BYTES_MAX && !line.iter().skip_while(|it| is_blank(it)).any(is_blank) {
        return None;
    }
    let line = &line[..line.len().min(LINE_BYTES_MAX - 2)];
    let words = trim(line).splitn(2, is_blank).map(trim).filter(|word| !word.is_empty());
    let words: Vec<OsString> = words.map(|word| OsStr::from_bytes(word).to_owned()).collect();
    (!words.is_empty()).then_some(words)
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the functions of slices pass references")]
fn is_blank(byte: &u8) -> bool {
    matches!(byte, b' ' | b'\t')
}

/// Keeps a carriage return, as Linux does.
fn trim(bytes: &[u8]) -> &[u8] {
    let end = bytes.iter().rposition(|byte| !is_blank(byte)).map_or(0, |last| last + 1);
    &bytes[bytes[..end].iter().take_while(|byte| is_blank(byte)).count()..end]
}
