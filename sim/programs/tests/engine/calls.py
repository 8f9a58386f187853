"""Prints the results of system calls. They must be the same in the real kernel and in a machine."""
import array, errno, fcntl, os, select, signal, socket, struct, subprocess, sys, tempfile, threading, time


def show(name, action):
    try:
        result = action()
    except OSError as error:
        result = errno.errorcode.get(error.errno, "timeout")
    print(name, result, flush=True)


def settle():
    time.sleep(0.05)


def events(descriptor):
    poller = select.poll()
    poller.register(descriptor, select.POLLIN | select.POLLOUT | select.POLLRDHUP)
    return [ready for _, ready in poller.poll(0)]


def tcp_pair():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return socket.create_connection(server.getsockname()), server.accept()[0]


def pipes():
    reader, writer = os.pipe2(os.O_NONBLOCK)
    show("empty pipe", lambda: (events(reader), events(writer), os.read(reader, 1)))
    os.writev(writer, [b"ab", b"cd"])
    copy = os.dup(writer)
    os.close(writer)
    show("pipe", lambda: (events(reader), os.read(reader, 3), os.read(reader, 3)))
    show("flags", lambda: (os.get_blocking(copy), os.get_inheritable(copy), os.fstat(copy).st_mode))
    show("seek", lambda: os.lseek(reader, 0, os.SEEK_CUR))
    os.close(copy)
    show("closed writer", lambda: (events(reader), os.read(reader, 1)))
    reader, writer = os.pipe()
    os.close(reader)
    show("closed reader", lambda: os.write(writer, b"a"))
    show("large input", lambda: subprocess.run(["wc", "-c"], input=b"x" * 5_000_000, capture_output=True).stdout)


def streams():
    a, b = tcp_pair()
    a.sendall(b"hello")
    show("peek", lambda: (b.recv(2, socket.MSG_PEEK), b.recv(5, socket.MSG_WAITALL), events(b)))
    show("names", lambda: (a.getpeername() == b.getsockname(), a.getsockname() == b.getpeername()))
    a.shutdown(socket.SHUT_WR)
    show("half closed", lambda: (b.recv(1), events(b), b.send(b"x"), a.recv(1)))
    show("write after shutdown", lambda: a.send(b"x"))
    a, b = tcp_pair()
    a.send(b"unread")
    settle()
    b.close()
    settle()
    show("reset", lambda: a.recv(1))
    show("after reset", lambda: a.send(b"x"))
    a, b = tcp_pair()
    b.close()
    show("first write to a closed peer", lambda: (a.recv(1), a.send(b"x")))
    settle()
    show("second write", lambda: a.send(b"x"))
    a, b = tcp_pair()
    a.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", 0, 20_000))
    show("receive timeout", lambda: a.recv(1))
    c, d = tcp_pair()
    threading.Thread(target=c.sendall, args=[b"x" * 3_000_000]).start()
    show("wait for all", lambda: len(d.recv(3_000_000, socket.MSG_WAITALL)))
    d.setsockopt(socket.SOL_SOCKET, socket.SO_RCVLOWAT, 3)
    c.send(b"a")
    threading.Timer(0.02, c.send, [b"bcd"]).start()
    show("low water", lambda: d.recv(9))
    urgent = []
    signal.signal(signal.SIGURG, lambda *_: urgent.append(d.recv(1, socket.MSG_OOB)))
    fcntl.fcntl(d, fcntl.F_SETOWN, os.getpid())
    c.send(b"!", socket.MSG_OOB)
    settle()
    show("urgent", lambda: urgent)
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        show("address in use", lambda: socket.socket().bind(address))
    show("refused", lambda: socket.create_connection(address))
    show("not connected", lambda: socket.socket().recv(1))
    with tempfile.TemporaryFile() as file:
        file.write(b"0123456789")
        file.flush()
        show("sendfile", lambda: (os.sendfile(a.fileno(), file.fileno(), 2, 3), b.recv(9)))


def datagrams():
    a, b = socket.socket(type=socket.SOCK_DGRAM), socket.socket(type=socket.SOCK_DGRAM)
    b.bind(("127.0.0.1", 0))
    for message in [b"one", b"", b"three"]:
        a.sendto(message, b.getsockname())
    show("datagrams", lambda: (b.recvfrom(9)[1][1] == a.getsockname()[1], b.recv(9), b.recvmsg(2)[:3]))
    show("too long", lambda: a.sendto(b"x" * 70_000, b.getsockname()))
    a.connect(b.getsockname())
    b.close()
    a.send(b"x")
    show("no receiver", lambda: a.recv(1))


def unix_sockets():
    a, b = socket.socketpair()
    reader, writer = os.pipe()
    socket.send_fds(a, [b"x"], [writer])
    os.close(writer)
    _, [passed], _, _ = socket.recv_fds(b, 1, 1)
    os.write(passed, b"through a passed pipe")
    os.close(passed)
    show("rights", lambda: (os.read(reader, 99), os.read(reader, 99)))
    with tempfile.TemporaryFile(buffering=0) as file:
        socket.send_fds(a, [b"x"], [file.fileno()])
        os.close(lowest := os.dup(1))
        _, [passed], _, _ = socket.recv_fds(b, 1, 1)
        show("passed file", lambda: (os.write(passed, b"abc"), file.tell(), passed == lowest))
    show("peer", lambda: struct.unpack("iii", a.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0] == os.getpid())
    a.setblocking(False)
    a.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
    show("small buffer", lambda: (a.send(bytes(99_999)) < 20_000, events(a)))
    with tempfile.TemporaryDirectory() as folder:
        server, client = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
        server.bind(folder + "/socket")
        server.listen()
        show("no such socket", lambda: client.connect(folder + "/other"))
        show("is a socket", lambda: os.stat(folder + "/socket").st_mode >> 12)
        client.connect(folder + "/../" + os.path.basename(folder) + "/socket")
        server.accept()[0].close()
        show("unix", lambda: (os.listdir(folder), client.recv(1), events(client)))


def renamed_socket():
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX) as server:
        os.mkdir(folder + "/old")
        server.bind(folder + "/old/first")
        server.listen()
        os.rename(folder + "/old", folder + "/new")
        os.rename(folder + "/new/first", folder + "/new/second")
        os.link(folder + "/new/second", folder + "/third")
        for name in ["old/first", "new/first", "new/second", "third"]:
            show("socket at " + name, lambda: socket.socket(socket.AF_UNIX).connect(f"{folder}/{name}"))


def polling():
    a, b = socket.socketpair()
    for name, flags in [("level", 0), ("edge", select.EPOLLET), ("once", select.EPOLLONESHOT)]:
        with select.epoll() as poller:
            poller.register(b, select.EPOLLIN | flags)
            counts = [len(poller.poll(0))]
            for _ in range(2):
                a.send(b"x")
                counts += [len(poller.poll(0)), len(poller.poll(0))]
            b.recv(9)
            show(name, lambda: counts + [len(poller.poll(0.01))])
    poller = select.epoll()
    show("regular file", lambda: poller.register(open(__file__)))
    show("not registered", lambda: poller.unregister(a))
    counter = os.eventfd(2, os.EFD_SEMAPHORE | os.EFD_NONBLOCK)
    poller.register(counter, select.EPOLLIN)
    show("nested", lambda: len(select.select([poller], [], [], 1)[0]))
    show("counter", lambda: [os.eventfd_read(counter), os.eventfd_read(counter), events(counter)])
    show("closed descriptor", lambda: events(999))


def signals():
    caught = []
    for number in [signal.SIGALRM, signal.SIGUSR1]:
        signal.signal(number, lambda number, _: caught.append(number))
    signal.setitimer(signal.ITIMER_REAL, 0.3)
    signal.pause()
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1, signal.SIGUSR2])
    os.kill(os.getpid(), signal.SIGUSR1)
    show("blocked", lambda: (list(caught), signal.sigpending()))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGUSR1])
    show("unblocked", lambda: caught)
    threading.Timer(0.02, os.kill, [os.getpid(), signal.SIGUSR2]).start()
    show("sigwait", lambda: signal.sigtimedwait([signal.SIGUSR2], 30).si_pid == os.getpid())
    show("sigwait timeout", lambda: signal.sigtimedwait([signal.SIGUSR2], 0.01))


def processes():
    show("status", lambda: subprocess.run("exit 3", shell=True).returncode)
    show("missing program", lambda: subprocess.run(["/no/such/program"]))
    child = subprocess.Popen(["sleep", "100"])
    show("running", child.poll)
    child.terminate()
    show("terminated", child.wait)
    show("abort", lambda: subprocess.run([sys.executable, "-c", "import os; os.abort()"]).returncode)
    show("fault", lambda: subprocess.run([sys.executable, "-c", "import ctypes; ctypes.string_at(1)"]).returncode)
    code = "import os, threading, time; threading.Thread(target=os.execvp, args=('echo', ['echo', 'new'])).start(); time.sleep(99)"
    show("exec in a thread", lambda: subprocess.check_output([sys.executable, "-c", code]))
    show("shell", lambda: subprocess.check_output("sleep 0.05 & wait; yes | head -n 1; trap 'echo x' USR1; kill -USR1 $$", shell=True))
    reader, writer = os.pipe()
    if (pid := os.fork()) == 0:
        os.write(writer, array.array("i", [os.getpid(), os.getppid()]))
        os._exit(7)
    show("fork", lambda: (list(array.array("i", os.read(reader, 8))) == [pid, os.getpid()], os.wait()[1]))
    show("no child", os.wait)


def files():
    with tempfile.TemporaryDirectory() as folder:
        folder = os.path.realpath(folder)
        os.chdir(folder)
        os.symlink(folder + "/file", "link")
        with open("link", "w") as first, open("file") as second:
            show("paths", lambda: (os.getcwd() == folder, os.readlink("link") == folder + "/file"))
            show("same file", lambda: os.path.samestat(os.fstat(first.fileno()), os.stat(folder + "/link")))
            show("inodes", lambda: [entry.inode() == os.lstat(entry).st_ino for entry in os.scandir()])
            os.utime("file", (1, 2))
            os.utime(".", (1, 2))
            os.mkdir("new")
            show("times", lambda: (os.stat("file").st_mtime, os.stat(".").st_mtime > 2))
            fcntl.flock(first, fcntl.LOCK_EX)
            show("locked", lambda: fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB))
            threading.Timer(0.02, fcntl.flock, [first, fcntl.LOCK_UN]).start()
            show("waits for the lock", lambda: fcntl.flock(second, fcntl.LOCK_EX))
        os.chdir("/")


for test in [pipes, streams, datagrams, unix_sockets, renamed_socket, polling, signals, processes, files]:
    test()
print("done")
