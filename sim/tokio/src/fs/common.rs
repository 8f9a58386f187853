//! The code that the asynchronous and the blocking interface share.

use std::io::{self, ErrorKind};
use std::path::{Component, Path, PathBuf};
use turmoil_fs::shim::std::fs as simulated;

/// Removes `.` from a path, because `turmoil-fs` treats `x` and `./x` as different files. The
/// result for the current folder is empty.
pub(super) fn plain(path: impl AsRef<Path>) -> PathBuf {
    path.as_ref().components().filter(|part| *part != Component::CurDir).collect()
}

/// An open file or folder. `turmoil-fs` opens only files.
#[derive(Debug)]
pub(super) enum Opened<F> {
    File(F),
    Folder(PathBuf),
}

impl<F> Opened<F> {
    /// Returns the folder at this path, if there is one.
    pub(super) fn folder(path: &Path, writes: bool) -> io::Result<Option<Opened<F>>> {
        if path.as_os_str().is_empty() {
            return Err(ErrorKind::NotFound.into());
        }
        let path = plain(path);
        match simulated::metadata(&path).is_ok_and(|entry| entry.is_dir()) {
            true if writes => Err(ErrorKind::IsADirectory.into()),
            is_folder => Ok(is_folder.then_some(Opened::Folder(path))),
        }
    }

    /// Syncs it in `turmoil-fs`, where each operation searches all changes that were not synced. That
    /// fails only if the path is gone, which is no error for an open file.
    #[expect(clippy::unnecessary_wraps, reason = "it is the result of a sync")]
    pub(super) fn settle(&self, sync: impl FnOnce(&F) -> io::Result<()>) -> io::Result<()> {
        let _ = match self {
            Opened::File(file) => sync(file),
            Opened::Folder(path) => simulated::sync_dir(path),
        };
        Ok(())
    }

    pub(super) fn file(&self) -> io::Result<&F> {
        match self {
            Opened::File(file) => Ok(file),
            Opened::Folder(_) => Err(ErrorKind::IsADirectory.into()),
        }
    }

    pub(super) fn file_mut(&mut self) -> io::Result<&mut F> {
        match self {
            Opened::File(file) => Ok(file),
            Opened::Folder(_) => Err(ErrorKind::IsADirectory.into()),
        }
    }
}

/// Defines the functions for paths, `OpenOptions`, and the functions of `File` that open a file. The
/// module has `File(Opened<simulated::File>, Handle)`. `$async` and `$await` are empty for blocking code.
macro_rules! interface {
    ([$($async:tt)*] [$($await:tt)*]) => {
        interface!(@paths [$($async)*]
            /// Returns the path without links.
            canonicalize() -> std::path::PathBuf;
            /// Creates a folder.
            create_dir() -> ();
            /// Creates a folder and its parents.
            create_dir_all() -> ();
            /// Returns the kind, the size and the times of an entry.
            metadata() -> Metadata;
            /// Returns the content of a file.
            read() -> Vec<u8>;
            /// Returns the entries of a folder.
            read_dir() -> ReadDir;
            /// Returns the target of a link.
            read_link() -> std::path::PathBuf;
            /// Returns the text of a file.
            read_to_string() -> String;
            /// Removes an empty folder.
            remove_dir() -> ();
            /// Removes a folder with its content.
            remove_dir_all() -> ();
            /// Removes a file.
            remove_file() -> ();
            /// Changes the permissions of an entry.
            set_permissions(permissions: Permissions) -> ();
            /// Like [`metadata`], but does not follow a link.
            symlink_metadata() -> Metadata;
        );
        interface!(@two_paths [$($async)*]
            /// Copies a file, and returns its size.
            copy -> u64;
            /// Gives a file a second name.
            hard_link -> ();
            /// Creates a link at the second path.
            symlink -> ();
        );

        /// Creates or replaces a file. It is not durable yet.
        ///
        /// # Errors
        /// As in `std::fs`.
        pub $($async)* fn write<P: AsRef<Path>, C: AsRef<[u8]>>(path: P, content: C) -> io::Result<()> {
            tracked::write(&plain(path), content.as_ref())
        }

        /// Renames an entry. This is durable after a sync of the folder.
        ///
        /// # Errors
        /// As in `std::fs`.
        pub $($async)* fn rename<P: AsRef<Path>, Q: AsRef<Path>>(from: P, to: Q) -> io::Result<()> {
            tracked::rename(&plain(from), &plain(to)).map(|()| after_rename())
        }

        /// Makes the entries of a folder durable, and takes no time. Code that also runs on a real
        /// disk opens the folder as a [`File`], and syncs that.
        ///
        /// # Errors
        /// The folder does not exist.
        pub $($async)* fn sync_dir<P: AsRef<Path>>(path: P) -> io::Result<()> {
            tracked::sync_dir(&plain(path))
        }

        impl File {
            /// Opens a file for reading, or a folder for a sync.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn open<P: AsRef<Path>>(path: P) -> io::Result<File> {
                OpenOptions::new().read(true).open(path)$($await)*
            }

            /// Creates or empties a file, and opens it for writing.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn create<P: AsRef<Path>>(path: P) -> io::Result<File> {
                OpenOptions::new().write(true).create(true).truncate(true).open(path)$($await)*
            }

            /// Returns empty options for opening a file.
            pub fn options() -> OpenOptions {
                OpenOptions::new()
            }

            /// Returns the kind, the size and the times of the file.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn metadata(&self) -> io::Result<Metadata> {
                match &self.0 {
                    Opened::File(file) => file.metadata()$($await)*,
                    Opened::Folder(path) => turmoil_fs::shim::std::fs::metadata(path),
                }
            }

            /// Cuts the file off, or extends it with zeros.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn set_len(&self, size: u64) -> io::Result<()> {
                self.0.file()?.set_len(size)$($await)*.map(|()| self.1.has_resized(size))
            }

            /// Opens the same file again.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn try_clone(&self) -> io::Result<File> {
                let opened = match &self.0 {
                    Opened::File(file) => Opened::File(file.try_clone()$($await)*?),
                    Opened::Folder(path) => Opened::Folder(path.clone()),
                };
                Ok(File(opened, self.1.clone()))
            }
        }

        /// A folder has no descriptor, so it returns -1.
        #[cfg(unix)]
        impl std::os::fd::AsRawFd for File {
            fn as_raw_fd(&self) -> std::os::fd::RawFd {
                self.0.file().map_or(-1, std::os::fd::AsRawFd::as_raw_fd)
            }
        }

        /// Returns the file of `turmoil-fs`. Panics for a folder. A crash loses what is written to it
        /// directly.
        impl std::ops::Deref for File {
            type Target = simulated::File;
            fn deref(&self) -> &simulated::File {
                self.0.file().expect("this call needs a file")
            }
        }

        impl std::ops::DerefMut for File {
            fn deref_mut(&mut self) -> &mut simulated::File {
                self.0.file_mut().expect("this call needs a file")
            }
        }

        /// The options for opening a file.
        #[derive(Clone, Debug, Default)]
        pub struct OpenOptions {
            simulated: simulated::OpenOptions,
            write: bool,
            append: bool,
            truncate: bool,
        }

        impl OpenOptions {
            /// No options.
            pub fn new() -> OpenOptions {
                OpenOptions::default()
            }

            /// Opens the file for writing.
            pub fn write(&mut self, write: bool) -> &mut OpenOptions {
                self.simulated.write(write);
                self.write = write;
                self
            }

            /// Writes at the end of the file.
            pub fn append(&mut self, append: bool) -> &mut OpenOptions {
                self.simulated.append(append);
                self.append = append;
                self
            }

            /// Empties the file.
            pub fn truncate(&mut self, truncate: bool) -> &mut OpenOptions {
                self.simulated.truncate(truncate);
                self.truncate = truncate;
                self
            }

            interface!(@options
                /// Opens the file for reading.
                read
                /// Creates the file if it does not exist.
                create
                /// Creates the file. Fails if it exists.
                create_new
                /// Demands aligned buffers and positions, as `O_DIRECT` does.
                direct_io
            );

            /// Opens a file, or a folder for a sync.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn open<P: AsRef<Path>>(&self, path: P) -> io::Result<File> {
                if let Some(folder) = Opened::folder(path.as_ref(), self.write || self.append)? {
                    return Ok(File(folder, Handle::open(&plain(path), false)));
                }
                let path = plain(path);
                let file = self.simulated.open(&path)$($await)*?;
                Ok(File(Opened::File(file), Handle::open(&path, self.write && self.truncate)))
            }
        }

        /// The options for creating a folder.
        #[derive(Debug)]
        pub struct DirBuilder(turmoil_fs::shim::std::fs::DirBuilder);

        impl Default for DirBuilder {
            fn default() -> DirBuilder {
                DirBuilder::new()
            }
        }

        impl DirBuilder {
            /// No options.
            pub fn new() -> DirBuilder {
                DirBuilder(turmoil_fs::shim::std::fs::DirBuilder::new())
            }

            /// Also creates the missing parents.
            pub fn recursive(&mut self, recursive: bool) -> &mut DirBuilder {
                self.0.recursive(recursive);
                self
            }

            /// Creates a folder.
            ///
            /// # Errors
            /// As in `std::fs`.
            pub $($async)* fn create<P: AsRef<Path>>(&self, path: P) -> io::Result<()> {
                tracked::creating_folders(&plain(path), |path| self.0.create(path))
            }
        }

        #[cfg(unix)]
        impl std::os::unix::fs::DirBuilderExt for DirBuilder {
            fn mode(&mut self, mode: u32) -> &mut DirBuilder {
                self.0.mode(mode);
                self
            }
        }

        #[cfg(unix)]
        impl std::os::unix::fs::OpenOptionsExt for OpenOptions {
            fn mode(&mut self, mode: u32) -> &mut OpenOptions {
                self.simulated.mode(mode);
                self
            }
            fn custom_flags(&mut self, flags: i32) -> &mut OpenOptions {
                self.simulated.custom_flags(flags);
                self
            }
        }
    };
    (@paths $async:tt $($(#[$doc:meta])* $name:ident($($arg:ident: $type:ty)?) -> $result:ty;)*) => {
        $(interface!(@function $async $(#[$doc])* $name [path: P] [$($arg: $type)?] $result);)*
    };
    (@two_paths $async:tt $($(#[$doc:meta])* $name:ident -> $result:ty;)*) => {
        $(interface!(@function $async $(#[$doc])* $name [from: P, to: Q] [] $result);)*
    };
    (@function [$($async:tt)*] $(#[$doc:meta])* $name:ident [$($path:ident: $kind:ident),*]
        [$($arg:ident: $type:ty)?] $result:ty) => {
        $(#[$doc])*
        ///
        /// # Errors
        /// As in `std::fs`.
        pub $($async)* fn $name<$($kind: AsRef<Path>),*>($($path: $kind,)* $($arg: $type)?)
        -> io::Result<$result> {
            tracked::$name($(plain($path),)* $($arg)?)
        }
    };
    (@options $($(#[$doc:meta])* $name:ident)*) => {$(
        $(#[$doc])*
        pub fn $name(&mut self, $name: bool) -> &mut OpenOptions {
            self.simulated.$name($name);
            self
        }
    )*};
}

pub(super) use interface;
