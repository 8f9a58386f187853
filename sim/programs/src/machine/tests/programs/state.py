"""Builds up state that `fork` alone does not copy, sleeps, and then uses all of it."""
import ctypes, fcntl, mmap, os, signal, subprocess, threading, time

def create(name, content, flags=0):
    descriptor = os.open(name, os.O_RDWR | os.O_CREAT | flags)
    os.write(descriptor, content)
    return descriptor

def is_locked(name, lock):
    if (pid := os.fork()) == 0:
        try:
            lock(os.open(name, os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            os._exit(1)
        os._exit(0)
    return os.waitpid(pid, 0)[1] != 0

os.mkdir("folder")
os.chdir("folder")
create("digits", b"0123456789")
first, apart = os.open("digits", os.O_RDONLY), os.open("digits", os.O_RDONLY)
same = os.dup(first)
os.link("digits", "link")
os.symlink("digits", "symlink")
sparse = create("sparse", b"")
os.pwrite(sparse, b"end", 1 << 30)
removed = create("removed", b"old")
os.unlink("removed")
create("removed", b"new")
unnamed = os.open("/tmp", os.O_TMPFILE | os.O_RDWR)
os.write(unnamed, b"unnamed")
sealed = os.memfd_create("sealed", os.MFD_ALLOW_SEALING)
os.write(sealed, b"sealed")
fcntl.fcntl(sealed, fcntl.F_ADD_SEALS, fcntl.F_SEAL_GROW)
fcntl.flock(create("flock", b""), fcntl.LOCK_EX)
fcntl.lockf(create("posix", b""), fcntl.LOCK_EX, 5, 2)
os.mkfifo("fifo")
fifo = os.open("fifo", os.O_RDWR)
os.write(fifo, b"queued")
listing = os.scandir(".")
shared = mmap.mmap(-1, 64 << 20)
shared[-6:] = b"shared"
mapped_file = create("mapped", b"a" * 8192)
mapped, private = mmap.mmap(mapped_file, 8192), mmap.mmap(mapped_file, 8192, mmap.MAP_PRIVATE)
private[0] = ord("p")
hidden = mmap.mmap(-1, 4096, mmap.MAP_PRIVATE)
hidden[:6] = b"hidden"
hidden.madvise(mmap.MADV_DONTFORK)
subprocess.run("cp /bin/sleep . && cp /usr/lib/x86_64-linux-gnu/libz.so.1 /tmp", shell=True, check=True)
sleeper = subprocess.Popen(["./sleep", "100"])
library = ctypes.CDLL("/tmp/libz.so.1")
os.unlink("/tmp/libz.so.1")
signal.signal(signal.SIGUSR1, lambda *_: print("signal"))
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
signal.pthread_kill(threading.get_ident(), signal.SIGUSR1)
if (child := os.fork()) == 0:
    time.sleep(2)
    shared[:5] = b"child"
    os.read(first, 2)
    os._exit(0)

def round_upwards():
    # The mode of rounding is in the extended registers of the thread.
    ctypes.CDLL("libm.so.6").fesetround(0x800)
    time.sleep(3)
    print("rounding", float(len("1")) / 3 > 0.3333333333333333)

thread = threading.Thread(target=round_upwards)
thread.start()
thread.join()
os.waitpid(child, 0)

print("positions", os.read(same, 2), os.read(first, 2), os.read(apart, 2))
create("link", b"X")
print("links", open("symlink").read(), os.stat("digits").st_nlink)
print("sparse", os.lseek(sparse, 0, os.SEEK_DATA), os.read(sparse, 3))
print("removed", os.pread(removed, 3, 0), open("removed").read(), os.readlink(f"/proc/self/fd/{removed}"))
os.link(f"/proc/self/fd/{unnamed}", "/tmp/named", src_dir_fd=first, follow_symlinks=True)
print(open("/tmp/named").read(), os.pread(sealed, 9, 0), fcntl.fcntl(sealed, fcntl.F_GET_SEALS))
print("locks", is_locked("flock", fcntl.flock), is_locked("posix", fcntl.lockf))
print("fifo", os.read(os.open("fifo", os.O_RDONLY), 9), len(list(listing)), os.getcwd())
mapped[0], mapped[4096] = ord("m"), ord("m")
print("memory", shared[:5], shared[-6:], os.pread(mapped_file, 1, 0), private[:1], private[4096:4097], hidden[:6])
print("code", os.readlink(f"/proc/{sleeper.pid}/exe"), library.adler32(1, b"a", 1))
signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1])
sleeper.kill()
print("inodes", [os.fstat(it).st_ino for it in (first, removed, sealed, fifo)], os.fstat(sparse).st_mtime_ns)
print("".join(line for line in open("/proc/self/maps") if "/splitbrain" in line or "/tmp" in line or "/dev/zero" in line))
