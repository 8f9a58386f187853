//! Finds the images of containers, once for each process, and looks at their files.

use splitbrain::replay::Environment;
use splitbrain::system::FolderEntry;
use splitbrain_images::{Cache, Error, Image, Index, Progress};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The limit of Linux, from `path_resolution(7)`.
const LINKS_MAX: usize = 40;

/// Gets the name of an image and its progress, and `None` at the end.
type Reporter = fn(&str, Option<&Progress>);

static REPORTER: OnceLock<Reporter> = OnceLock::new();

/// Shows the progress of all images that this process unpacks.
pub fn report_images_to(reporter: Reporter) {
    let _ = REPORTER.set(reporter);
}

/// An image in the cache, which keeps it while this exists.
pub(crate) struct Unpacked {
    pub(super) image: Image,
    pub(super) index: Arc<Index>,
}

/// Finds an image by its name, or by its digest. All runs of a campaign get the same one, even if
/// somebody builds it again meanwhile. `folder` is the start of the path of an archive.
pub(crate) fn find(reference: &str, folder: &Path) -> Result<Arc<Unpacked>, Error> {
    static FOUND: Mutex<BTreeMap<(String, PathBuf), Arc<Unpacked>>> = Mutex::new(BTreeMap::new());
    let mut found = FOUND.lock().unwrap_or_else(PoisonError::into_inner);
    let key = (reference.to_owned(), folder.to_owned());
    if let Some(known) = found.get(&key) {
        return Ok(Arc::clone(known));
    }
    let report =
        |progress: Option<&Progress>| REPORTER.get().map_or((), |it| it(reference, progress));
    let image = Cache::open()?.find(reference, folder, &mut |progress| report(Some(progress)));
    report(None);
    let image = image?;
    let unpacked = Arc::new(Unpacked { index: Arc::new(image.index()?), image });
    found.insert(key, Arc::clone(&unpacked));
    Ok(unpacked)
}

/// Finds the image that a name has in this environment.
pub(super) fn find_in(environment: &Environment, name: &str) -> Result<Arc<Unpacked>, String> {
    let recorded = environment.images.get(name);
    let found = find(recorded.map_or(name, String::as_str), Path::new(&environment.folder));
    found.map_err(|error| {
        let name = name.escape_debug();
        match recorded {
            _ if !error.is_missing() => error.to_string(),
            Some(_) => format!(
                "{error}: the replay needs it as `{name}`. Get the output of `docker save {name}`, \
                 and run `splitbrain images load FILE`"
            ),
            None => format!("{error}: run `docker pull {name}`, or build it"),
        }
    })
}

impl Unpacked {
    /// Follows the links of a path inside the image. The result is absolute, and may not exist.
    pub(super) fn resolve(&self, path: &Path) -> PathBuf {
        let (mut done, mut rest, mut links) = (PathBuf::from("/"), path.to_owned(), 0);
        while let Some(first) = rest.components().next() {
            let mut after: PathBuf = rest.components().skip(1).collect();
            match first {
                Component::RootDir => done = "/".into(),
                Component::ParentDir => drop(done.pop()),
                Component::Normal(name) => match self.real(&done.join(name)).read_link() {
                    Ok(_) if links == LINKS_MAX => return "/.too-many-links".into(),
                    Ok(target) => (after, links) = (target.join(after), links + 1),
                    Err(_) => done.push(name),
                },
                Component::CurDir | Component::Prefix(_) => {}
            }
            rest = after;
        }
        done
    }

    /// `resolved` has no links.
    fn real(&self, resolved: &Path) -> PathBuf {
        self.image.root.join(resolved.strip_prefix("/").unwrap_or(resolved))
    }

    /// A file that is missing counts as empty.
    pub(super) fn read_text(&self, path: &str) -> String {
        let real = Some(self.real(&self.resolve(Path::new(path)))).filter(|it| it.is_file());
        let bytes = real.and_then(|real| std::fs::read(real).ok()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// A folder that is missing counts as empty.
    pub(super) fn list(&self, folder: &Path) -> Vec<FolderEntry> {
        let folder = self.resolve(folder);
        let describe = |entry: std::fs::DirEntry| {
            let file = self.index.get(&self.resolve(&folder.join(entry.file_name())));
            let (kind, mode) = file.map_or((0, 0), |it| (it.mode & libc::S_IFMT, it.mode));
            FolderEntry {
                name: entry.file_name().to_string_lossy().into_owned(),
                is_folder: kind == libc::S_IFDIR,
                is_executable: kind == libc::S_IFREG && mode & 0o111 != 0,
            }
        };
        self.real(&folder).read_dir().into_iter().flatten().flatten().map(describe).collect()
    }
}
