//! The watches of inotify(7), and the events that wait to be read.

use super::objects::ObjectId;
use super::trace::tracee::{Errno, SysResult};
use super::tree::{FileKey, Name};
use splitbrain::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::ffi::{OsStr, OsString};

/// The limits of `/proc/sys/fs/inotify`. Those for a user count for a host.
const QUEUED_EVENTS_MAX: usize = 16_384;
const INSTANCES_MAX: usize = 128;
const WATCHES_MAX: usize = 65_536;

/// The size of `struct inotify_event`, and the unit of its name.
const HEADER_BYTES: usize = 16;

#[derive(Clone, Debug)]
struct Notification {
    watch: i32,
    mask: u32,
    cookie: u32,
    name: OsString,
}

impl Notification {
    fn without_name(watch: i32, mask: u32) -> Notification {
        Notification { watch, mask, cookie: 0, name: OsString::new() }
    }

    fn name_bytes(&self) -> usize {
        if self.name.is_empty() { 0 } else { (self.name.len() + 1).next_multiple_of(HEADER_BYTES) }
    }

    fn encode(&self) -> Vec<u8> {
        let header = [self.watch as u32, self.mask, self.cookie, self.name_bytes() as u32];
        let header = header.map(u32::to_le_bytes);
        let mut bytes = [header.as_flattened(), self.name.as_encoded_bytes()].concat();
        bytes.resize(HEADER_BYTES + self.name_bytes(), 0);
        bytes
    }
}

#[derive(Clone, Debug)]
struct Instance {
    host: NodeId,
    /// By the numbers of their watches.
    files: BTreeMap<i32, FileKey>,
    last_watch: i32,
    queue: VecDeque<Notification>,
}

impl Instance {
    /// An event that repeats the last one is dropped.
    fn push(&mut self, mut new: Notification) {
        if self.queue.len() >= QUEUED_EVENTS_MAX {
            new = Notification::without_name(-1, libc::IN_Q_OVERFLOW);
        }
        let is_same =
            |it: &Notification| (it.watch, it.mask, &it.name) == (new.watch, new.mask, &new.name);
        if !self.queue.back().is_some_and(is_same) {
            self.queue.push_back(new);
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Watch {
    instance: ObjectId,
    number: i32,
    mask: u32,
}

/// A file and the name under which a call has reached it.
#[derive(Clone, Debug)]
pub(crate) struct Subject {
    pub(crate) file: FileKey,
    pub(crate) is_folder: bool,
    /// The top folder of a file system has none.
    pub(crate) name: Option<Name>,
    /// Whether the file has lost this name.
    pub(crate) is_removed: bool,
}

impl Subject {
    fn folder_flag(&self) -> u32 {
        if self.is_folder { libc::IN_ISDIR } else { 0 }
    }
}

#[derive(Clone, Debug)]
struct Writer {
    subject: Subject,
    /// Whether the file has lost all names.
    is_deleted: bool,
}

/// The watches of all hosts, because hosts can share a folder.
#[derive(Clone, Debug, Default)]
pub(crate) struct Watches {
    instances: BTreeMap<ObjectId, Instance>,
    by_file: BTreeMap<FileKey, Vec<Watch>>,
    /// The files that are open for writing.
    writers: BTreeMap<ObjectId, Writer>,
    last_cookie: u32,
    /// The instances with new events.
    woken: Vec<ObjectId>,
}

impl Watches {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_file.is_empty()
    }

    pub(crate) fn take_woken(&mut self) -> Vec<ObjectId> {
        std::mem::take(&mut self.woken)
    }

    fn instances_of(&self, host: NodeId) -> impl Iterator<Item = &Instance> {
        self.instances.values().filter(move |it| it.host == host)
    }

    pub(crate) fn create(&mut self, id: ObjectId, host: NodeId) -> SysResult<()> {
        if self.instances_of(host).count() >= INSTANCES_MAX {
            return Err(Errno(libc::EMFILE));
        }
        let instance =
            Instance { host, files: BTreeMap::new(), last_watch: 0, queue: VecDeque::new() };
        self.instances.insert(id, instance);
        Ok(())
    }

    pub(crate) fn destroy(&mut self, id: ObjectId) {
        for file in self.instances.remove(&id).into_iter().flat_map(|it| it.files.into_values()) {
            self.forget(id, file);
        }
    }

    fn forget(&mut self, id: ObjectId, file: FileKey) {
        if let Some(watches) = self.by_file.get_mut(&file) {
            watches.retain(|watch| watch.instance != id);
            if watches.is_empty() {
                self.by_file.remove(&file);
            }
        }
    }

    /// Returns the number of the watch.
    pub(crate) fn add(&mut self, id: ObjectId, file: FileKey, mask: u32) -> SysResult<i32> {
        if let Some(old) =
            self.by_file.get_mut(&file).into_iter().flatten().find(|it| it.instance == id)
        {
            if mask & libc::IN_MASK_CREATE != 0 {
                return Err(Errno(libc::EEXIST));
            }
            old.mask = mask | if mask & libc::IN_MASK_ADD == 0 { 0 } else { old.mask };
            return Ok(old.number);
        }
        let used: usize =
            self.instances_of(self.instances[&id].host).map(|it| it.files.len()).sum();
        let instance = self.instances.get_mut(&id).filter(|_| used < WATCHES_MAX);
        let instance = instance.ok_or(Errno(libc::ENOSPC))?;
        instance.last_watch += 1;
        let number = instance.last_watch;
        instance.files.insert(number, file);
        self.by_file.entry(file).or_default().push(Watch { instance: id, number, mask });
        Ok(number)
    }

    /// Returns whether the watch has existed.
    pub(crate) fn remove(&mut self, id: ObjectId, number: i32) -> bool {
        let Some(instance) = self.instances.get_mut(&id) else { return false };
        let Some(file) = instance.files.remove(&number) else { return false };
        instance.push(Notification::without_name(number, libc::IN_IGNORED));
        self.woken.push(id);
        self.forget(id, file);
        true
    }

    pub(crate) fn has_events(&self, id: ObjectId) -> bool {
        !self.instances[&id].queue.is_empty()
    }

    pub(crate) fn queued_bytes(&self, id: ObjectId) -> usize {
        self.instances[&id].queue.iter().map(|it| HEADER_BYTES + it.name_bytes()).sum()
    }

    /// Takes the events that fit. `None` if there are none.
    pub(crate) fn read(&mut self, id: ObjectId, limit: usize) -> SysResult<Option<Vec<u8>>> {
        let instance = self.instances.get_mut(&id).filter(|it| !it.queue.is_empty());
        let (Some(Instance { queue, .. }), mut bytes) = (instance, Vec::new()) else {
            return Ok(None);
        };
        while let Some(next) =
            queue.pop_front_if(|it| bytes.len() + HEADER_BYTES + it.name_bytes() <= limit)
        {
            bytes.extend(next.encode());
        }
        if bytes.is_empty() { Err(Errno(libc::EINVAL)) } else { Ok(Some(bytes)) }
    }

    /// Tells the watches of one file or folder, except for those with the flag `unless`.
    fn tell(&mut self, file: FileKey, mask: u32, (name, cookie): (&OsStr, u32), unless: u32) {
        for watch in self.by_file.get(&file).cloned().unwrap_or_default() {
            if watch.mask & mask & libc::IN_ALL_EVENTS != 0
                && watch.mask & unless == 0
                && let Some(instance) = self.instances.get_mut(&watch.instance)
            {
                instance.push(Notification {
                    watch: watch.number,
                    mask,
                    cookie,
                    name: name.into(),
                });
                self.woken.push(watch.instance);
                if watch.mask & libc::IN_ONESHOT != 0 {
                    self.remove(watch.instance, watch.number);
                }
            }
        }
    }

    fn tell_file(&mut self, file: FileKey, mask: u32) {
        self.tell(file, mask, (OsStr::new(""), 0), 0);
    }

    fn tell_folder(&mut self, subject: &Subject, mask: u32, cookie: u32) {
        if let Some(Name { folder, name }) = &subject.name {
            self.tell(*folder, mask | subject.folder_flag(), (name, cookie), 0);
        }
    }

    /// Reports an event such as `IN_MODIFY`, which both the file and its folder get.
    pub(crate) fn has_used(&mut self, subject: &Subject, event: u32) {
        let mask = event | subject.folder_flag();
        let unless =
            if subject.is_removed && event != libc::IN_ATTRIB { libc::IN_EXCL_UNLINK } else { 0 };
        if let Some(Name { folder, name }) = &subject.name {
            self.tell(*folder, mask, (name, 0), unless);
        }
        self.tell(subject.file, mask, (OsStr::new(""), 0), unless);
    }

    /// A further name of a file also changes its number of links.
    pub(crate) fn has_created(&mut self, subject: &Subject) {
        self.tell_file(subject.file, libc::IN_ATTRIB);
        self.tell_folder(subject, libc::IN_CREATE, 0);
    }

    /// `was_last` says whether the file has no other name.
    pub(crate) fn has_removed(&mut self, subject: &Subject, was_last: bool) {
        if !subject.is_folder {
            self.tell_file(subject.file, libc::IN_ATTRIB);
        }
        self.lose_name(subject, was_last);
        self.tell_folder(subject, libc::IN_DELETE, 0);
    }

    /// `old` and `new` are the same file. `replaced` is like the arguments of
    /// [`has_removed`](Watches::has_removed).
    pub(crate) fn has_moved(
        &mut self,
        old: &Subject,
        new: &Subject,
        replaced: Option<&(Subject, bool)>,
    ) {
        self.last_cookie = self.last_cookie.wrapping_add(1);
        self.tell_folder(old, libc::IN_MOVED_FROM, self.last_cookie);
        self.tell_folder(new, libc::IN_MOVED_TO, self.last_cookie);
        if let Some((other, _)) = replaced {
            self.tell_file(other.file, libc::IN_ATTRIB | other.folder_flag());
        }
        self.tell_file(old.file, libc::IN_MOVE_SELF);
        if let Some((other, was_last)) = replaced {
            self.lose_name(other, *was_last);
        }
        for Writer { subject, .. } in self.writers.values_mut() {
            if subject.file == old.file && subject.name == old.name {
                subject.name.clone_from(&new.name);
            }
        }
    }

    /// A file without names lasts until its last writer closes it.
    fn lose_name(&mut self, lost: &Subject, was_last: bool) {
        for writer in self.writers.values_mut().filter(|it| it.subject.file == lost.file) {
            writer.subject.is_removed |= writer.subject.name == lost.name;
            writer.is_deleted = was_last;
        }
        if was_last {
            self.delete_unless_open(lost.file);
        }
    }

    fn delete_unless_open(&mut self, file: FileKey) {
        if self.by_file.contains_key(&file)
            && !self.writers.values().any(|it| it.subject.file == file)
        {
            self.tell_file(file, libc::IN_DELETE_SELF);
            for watch in self.by_file.remove(&file).unwrap_or_default() {
                self.remove(watch.instance, watch.number);
            }
        }
    }

    pub(crate) fn add_writer(&mut self, object: ObjectId, subject: Subject) {
        self.writers.insert(object, Writer { subject, is_deleted: false });
    }

    pub(crate) fn has_written(&mut self, object: ObjectId) {
        if !self.is_empty()
            && let Some(writer) = self.writers.get(&object)
        {
            self.has_used(&writer.subject.clone(), libc::IN_MODIFY);
        }
    }

    pub(crate) fn has_closed(&mut self, object: ObjectId) {
        if let Some(Writer { subject, is_deleted }) = self.writers.remove(&object) {
            self.has_used(&subject, libc::IN_CLOSE_WRITE);
            if is_deleted {
                self.delete_unless_open(subject.file);
            }
        }
    }
}
