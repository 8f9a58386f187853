"""Prints the events of inotify for random changes. They must be the same in the real kernel and in a machine."""
import ctypes, errno, fcntl, os, random, select, shutil, struct, sys, tempfile, termios, threading

libc = ctypes.CDLL(None, use_errno=True)
# All events but those of reads, and `IN_OPEN`, whose order with a truncation depends on the kernel.
CHANGES = 0xFCE
OPEN, ONLY_FOLDER, NO_FOLLOW, EXCLUDE_UNLINKED, CREATE, ADD, ONE_SHOT = 0x20, *(1 << it for it in (24, 25, 26, 28, 29, 31))
PATHS = ["a", "b", "c", "d", "d/a", "d/b"]


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result


def attempt(action, *arguments):
    try:
        return action(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def watch(instance, path, mask):
    return checked(libc.inotify_add_watch(instance, path.encode(), ctypes.c_uint32(mask)))


def events(instance):
    found, cookies = [], [0]
    size = struct.unpack("i", fcntl.ioctl(instance, termios.FIONREAD, bytes(4)))[0]
    rest = os.read(instance, size) if size else b""
    while rest:
        number, mask, cookie, length = struct.unpack("iIII", rest[:16])
        cookies += [cookie] * (cookie not in cookies)
        found.append((number, hex(mask), cookies.index(cookie), rest[16 : 16 + length].rstrip(b"\0")))
        rest = rest[16 + length :]
    return found


def changes(seed, folder):
    draw, instance, files = random.Random(seed), libc.inotify_init1(os.O_NONBLOCK), []
    os.chdir(folder := tempfile.mkdtemp(dir=folder))
    os.mkdir("d"), watch(instance, ".", CHANGES), watch(instance, "d", CHANGES | EXCLUDE_UNLINKED)
    options = [0, 0, 0, ONLY_FOLDER, NO_FOLLOW, CREATE, ADD, ONE_SHOT]
    actions = {
        "watch": lambda a, b: watch(instance, a, draw.choice([CHANGES, CHANGES, 0x404]) | draw.choice(options)),
        "forget": lambda a, b: checked(libc.inotify_rm_watch(instance, draw.randrange(3, 6))),
        "create": lambda a, b: os.close(os.open(a, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)),
        "open": lambda a, b: files.append(os.open(a, os.O_WRONLY | os.O_CREAT)),
        "write": lambda a, b: files and os.write(files[0], b"x"),
        "close": lambda a, b: files and os.close(files.pop()),
        "truncate": lambda a, b: os.truncate(a, 9),
        "chmod": lambda a, b: os.chmod(a, 0o755),
        "touch": lambda a, b: os.utime(a),
        "mkdir": lambda a, b: os.mkdir(a),
        "rename": os.rename,
        # Kernels differ in when a file ends that is open under another name than its last one.
        "link": lambda a, b: files or os.link(a, b),
        "unlink": lambda a, b: os.unlink(a),
        "rmdir": lambda a, b: files or os.rmdir(a),
    }
    for name in draw.choices([*actions, "watch", "watch", "create", "rename"], k=30):
        paths = draw.choices(PATHS, k=2)
        print(seed, name, *paths, attempt(actions[name], *paths), events(instance))
    for descriptor in files + [instance]:
        os.close(descriptor)
    os.chdir("/"), shutil.rmtree(folder)


def reads():
    with tempfile.TemporaryDirectory() as folder:
        instance = libc.inotify_init()
        print(attempt(watch, instance, folder, 0), attempt(watch, 1, folder, OPEN), watch(instance, folder, OPEN | 2))
        threading.Timer(0.01, lambda: os.open(folder + "/new", os.O_CREAT)).start()
        print(select.select([instance], [], [])[0] == [instance], attempt(os.read, instance, 31), events(instance))
        descriptor = os.open(folder + "/new", os.O_WRONLY)
        for _ in range(3):
            os.write(descriptor, b"merged")
        print(events(instance))


for seed in range(int(sys.argv[1]) if sys.argv[1:] else 40):
    # In a machine, every other folder is on the simulated disk.
    changes(seed, "/splitbrain/data" if seed % 2 and os.path.isdir("/splitbrain/data") else None)
reads()
print("done")
