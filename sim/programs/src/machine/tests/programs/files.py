"""Runs sequences of calls on files. Reads one request for each line, and prints one answer."""
import ctypes, errno, fcntl, json, os, stat, sys

libc = ctypes.CDLL(None, use_errno=True)
CURRENT = -100
# Times before this one were set on purpose.
OLD_S = 1_000_000


def call(number, *arguments):
    words = [it.encode() if isinstance(it, str) else ctypes.c_long(it) if isinstance(it, int) else it for it in arguments]
    result = libc.syscall(number, *words)
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result


def fill(root):
    os.makedirs(root + "/a/b/c")
    os.mkdir(root + "/b")
    for name in "c", "a/a", "a/b/d":
        with open(f"{root}/{name}", "w") as file:
            file.write(name)
    for name, target in ("d", "a/b"), ("a/c", "../c"), ("a/d", root + "/b"), ("a/b/a", "a"), ("a/b/b", "e"):
        os.symlink(target, f"{root}/{name}")
    for folder, folders, files in os.walk(root):
        for name in folders + files + ["."]:
            os.utime(f"{folder}/{name}", (7, 7), follow_symlinks=False)


def describe(it):
    size = it.st_size if stat.S_ISREG(it.st_mode) else None
    time = it.st_mtime_ns if it.st_mtime < OLD_S else "now"
    owner = [{own: "own"}.get(id, id) for id, own in zip((it.st_uid, it.st_gid), FIRST_USER)]
    # In a host, a write does not clear the bits that give rights, because they give none.
    mode = it.st_mode & ~stat.S_ISGID if stat.S_ISREG(it.st_mode) else it.st_mode
    return [oct(mode), it.st_nlink, size, time, owner]


class Sequence:
    def __init__(self, root):
        self.root, self.open_files = root, {}

    def descriptor(self, slot):
        return self.open_files.get(slot, 999)

    def at(self, place):
        slot, path = place
        return self.open_files.get(slot, CURRENT), path.replace("@", self.root)

    def leaves(self, place):
        """Whether a call could reach a file outside of the folder of the sequence."""
        start, path = self.at(place)
        path = os.path.join("/proc/self/cwd" if start == CURRENT else f"/proc/self/fd/{start}", path)
        ends = path, os.path.dirname(path.rstrip("/"))
        return any(not (os.path.realpath(it) + "/").startswith(self.root + "/") for it in ends)

    def close(self, slot):
        if slot in self.open_files:
            os.close(self.open_files.pop(slot))

    def open(self, place, flags, mode, slot, rules):
        how = (ctypes.c_uint64 * 3)(flags | os.O_NONBLOCK * (not flags & os.O_PATH), mode, rules)
        if rules:
            how[1] *= bool(flags & os.O_CREAT or flags & os.O_TMPFILE == os.O_TMPFILE)
        new = call(437, *self.at(place), how, 24) if rules else call(257, *self.at(place), how[0], mode)
        if stat.S_ISFIFO(os.fstat(new).st_mode):
            return os.close(new)
        self.close(slot)
        self.open_files[slot] = new

    def read(self, place):
        file = call(257, *self.at(place), os.O_NONBLOCK)
        try:
            return os.read(file, 99).hex()
        finally:
            os.close(file)

    def stat(self, place, follows):
        start, path = self.at(place)
        it, extended = os.stat(path, dir_fd=start, follow_symlinks=follows), (ctypes.c_uint64 * 32)()
        call(332, start, path, 0 if follows else 0x100, 0x7FF, extended)
        assert (extended[3] >> 32, extended[4], extended[14]) == (it.st_mode, it.st_ino, it.st_mtime_ns // 10**9)
        return describe(it), [slot for slot, file in self.open_files.items() if os.path.samestat(it, os.fstat(file))]

    def list(self, slot):
        """Reads one entry at a time, with a seek before each."""
        folder, buffer, position, names = self.descriptor(slot), ctypes.create_string_buffer(24), 0, []
        if stat.S_ISDIR(os.fstat(folder).st_mode):
            os.lseek(folder, 0, 0)
        while call(217, folder, buffer, 24):
            position = int.from_bytes(buffer[8:16], "little")
            names.append([buffer[19:].split(b"\0")[0].decode(), buffer[18][0]])
            os.lseek(folder, 0, 0)
            os.lseek(folder, position, 0)
        return sorted(names)

    def readlink(self, place):
        start, path = self.at(place)
        return os.readlink(path, dir_fd=start).replace(self.root, "@")

    def link_open(self, slot, place):
        call(265, CURRENT, f"/proc/self/fd/{self.descriptor(slot)}", *self.at(place), 0x400)

    def user(self, user, group):
        os.seteuid(0), os.setegid(group), os.seteuid(user)

    def run(self, name, *a):
        at, descriptor, path = self.at, self.descriptor, lambda place: self.at(place)[1]
        times = lambda *pair: (ctypes.c_int64 * 4)(*[word for it in pair for word in ([it, 5] if it >= 0 else [0, (1 << 30) + it])])
        # A descriptor that only reads keeps the content of the base after a change.
        source = lambda slot: descriptor(slot) if fcntl.fcntl(descriptor(slot), fcntl.F_GETFL) & os.O_RDWR else 999
        simple = {
            "write": lambda: os.write(descriptor(a[0]), b"xy"),
            "sendfile": lambda: os.sendfile(descriptor(a[0]), source(a[1]), a[2], 3),
            "copy": lambda: os.copy_file_range(source(a[1]), descriptor(a[0]), 3, a[2], a[3]),
            "ftruncate": lambda: os.ftruncate(descriptor(a[0]), a[1]),
            "truncate": lambda: os.truncate(path(a[0]), a[1]),
            "fstat": lambda: describe(os.fstat(descriptor(a[0]))),
            "mkdir": lambda: call(258, *at(a[0]), a[1]),
            "mknod": lambda: call(259, *at(a[0]), a[1], 0),
            "symlink": lambda: call(266, a[1].replace("@", self.root), *at(a[0])),
            "link": lambda: call(265, *at(a[0]), *at(a[1]), a[2]),
            "unlink": lambda: call(263, *at(a[0]), a[1]),
            "rename": lambda: call(316, *at(a[0]), *at(a[1]), a[2]),
            "access": lambda: call(439, *at(a[0]), a[1], a[2]),
            "chmod": lambda: call(268, *at(a[0]), a[1]),
            "fchmod": lambda: os.fchmod(descriptor(a[0]), a[1]),
            "chown": lambda: call(260, *at(a[0]), a[1], a[2], a[3]),
            "fchown": lambda: os.fchown(descriptor(a[0]), a[1], a[2]),
            "utimens": lambda: call(280, *at(a[0]), times(a[1], a[2]), a[3]),
            "futimens": lambda: call(280, descriptor(a[0]), 0, times(a[1], a[2]), 0),
            "setxattr": lambda: os.setxattr(path(a[0]), a[1], b"v", a[2], follow_symlinks=a[3]),
            "getxattr": lambda: os.getxattr(path(a[0]), a[1]).hex(),
            "removexattr": lambda: os.removexattr(path(a[0]), a[1]),
            "chdir": lambda: os.chdir(path(a[0])),
            "fchdir": lambda: os.fchdir(descriptor(a[0])),
            "getcwd": lambda: os.getcwd().replace(self.root, "@"),
            "umask": lambda: os.umask(a[0]),
        }
        try:
            return simple[name]() if name in simple else getattr(self, name)(*a)
        except OSError as error:
            # Versions of Linux check a final slash before or after the relation of the two paths.
            if name == "rename" and (a[0][1] + " " + a[1][1] + " ").count("/ ") and error.errno in (errno.EINVAL, errno.ENOTEMPTY):
                return "ENOTDIR"
            return errno.errorcode[error.errno]

    def dump(self, path, numbers):
        it = os.lstat(path)
        result = [path.replace(self.root, "@"), describe(it), numbers.setdefault(it.st_ino, len(numbers))]
        if stat.S_ISLNK(it.st_mode):
            return [result + [self.readlink([None, path])]]
        os.chmod(path, 0o700)
        result.append(sorted(name for name in os.listxattr(path) if name.startswith("user.")))
        if not stat.S_ISDIR(it.st_mode):
            return [result + [stat.S_ISREG(it.st_mode) and self.read([None, path])]]
        entries = sorted(os.scandir(path), key=lambda entry: entry.name)
        assert all(entry.inode() == os.lstat(entry).st_ino for entry in entries)
        return [result] + [line for entry in entries for line in self.dump(entry.path, numbers)]


if sys.argv[1] == "nobody" and os.getuid() == 0:
    os.setgroups([]), os.setgid(65534), os.setuid(65534)
elif os.getuid() == 0:
    os.setgroups([])
FIRST_USER = os.getuid(), os.getgid()
for line in sys.stdin:
    request = json.loads(line)
    os.umask(0o022)
    for root in request["fill"]:
        fill(root)
    sequence, calls, results = Sequence(request["root"]), [], []
    os.chdir(sequence.root)
    for name, *arguments in request["calls"]:
        if not request["is_real"] or not any(isinstance(it, list) and sequence.leaves(it) for it in arguments):
            calls.append([name, *arguments])
            results.append([calls[-1], sequence.run(name, *arguments)])
    if os.getuid() == 0:
        sequence.user(0, 0)
    for slot in list(sequence.open_files):
        results.append(sequence.run("fstat", slot))
        sequence.close(slot)
    print(json.dumps({"calls": calls, "results": results + sequence.dump(sequence.root, {})}), flush=True)
