"""Prints the results of `splice` and its relatives. They must be the same in the real kernel and in a machine."""
import ctypes, errno, hashlib, itertools, os, socket, tempfile, threading

libc = ctypes.CDLL(None, use_errno=True)


def show(name, action):
    try:
        result = action()
    except OSError as error:
        result = errno.errorcode[error.errno]
    print(name, result, flush=True)


def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result


def tee(source, target, count, flags):
    return checked(libc.tee(source, target, ctypes.c_size_t(count), flags))


def vmsplice(descriptor, buffer):
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(buffer), len(buffer))
    return checked(libc.vmsplice(descriptor, vector, ctypes.c_size_t(1), 0))


def file(flags=0):
    with tempfile.NamedTemporaryFile() as named:
        return os.open(named.name, os.O_RDONLY), os.open(named.name, os.O_WRONLY | flags)


def unix():
    return [end.detach() for end in socket.socketpair()]


def tcp():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return socket.create_connection(server.getsockname()).detach(), server.accept()[0].detach()


def synchronous():
    return file(os.O_DSYNC)


# Each kind returns a descriptor that reads, and one that writes.
KINDS = [os.pipe, file, synchronous, unix, tcp]


def pairs():
    for source, target in itertools.product(KINDS, KINDS):
        (a, feed), (result, b) = source(), target()
        name = f"{source.__name__} to {target.__name__}"
        os.write(feed, b"0123456789")
        show(f"tee of {name}", lambda: (tee(a, b, 2, 0), os.read(result, 9)))
        show(name, lambda: (os.splice(a, b, 4), os.read(result, 9), os.read(a, 1)))
        if os.pipe in (source, target):
            show("source offset", lambda: (os.splice(a, b, 2, offset_src=1), os.read(result, 9), os.read(a, 1)))
            show("target offset", lambda: (os.splice(a, b, 2, offset_dst=6), os.read(result, 9)))
            os.close(feed)
            show("rest", lambda: (os.splice(a, b, 99), os.read(result, 99), os.splice(a, b, 99)))


def errors():
    (a, feed), (result, b) = os.pipe(), os.pipe()
    show("empty", lambda: os.splice(a, b, 1, flags=os.SPLICE_F_NONBLOCK))
    show("nothing", lambda: os.splice(a, b, 0))
    os.write(feed, b"abc"), os.write(b, bytes(65_536))
    show("full", lambda: os.splice(a, b, 1, flags=os.SPLICE_F_NONBLOCK))
    show("same pipe", lambda: os.splice(a, feed, 1))
    show("wrong end", lambda: os.splice(feed, b, 1))
    show("wrong direction", lambda: os.splice(a, file()[0], 1))
    show("closed", lambda: os.splice(a, 999, 1))
    show("flags", lambda: os.splice(a, b, 1, flags=64))
    show("append", lambda: os.splice(a, file(os.O_APPEND)[1], 1))
    os.close(result)
    show("no reader", lambda: (os.splice(a, b, 1), os.read(a, 9)))
    os.set_blocking(quiet := tcp()[0], False)
    show("quiet socket", lambda: os.splice(quiet, feed, 1))
    show("quiet Unix socket", lambda: os.splice(unix()[0], feed, 1, flags=os.SPLICE_F_NONBLOCK))


def relatives():
    (reader, writer), (stored, store) = os.pipe(), file()
    sent, received = ctypes.create_string_buffer(b"memory", 6), ctypes.create_string_buffer(4)
    show("vmsplice", lambda: (vmsplice(writer, sent), vmsplice(reader, received), received.raw, os.read(reader, 9)))
    os.write(store, b"0123456789")
    show("sendfile", lambda: (os.sendfile(writer, stored, 7, 9), os.sendfile(writer, stored, None, 2), os.read(reader, 9)))
    for descriptor, offset in [(stored, 5), (stored, -1), (stored, -1), (reader, -1), (reader, 0)]:
        os.pwritev(writer, [b"a", b"b"], -1, os.RWF_HIPRI)
        buffer = bytearray(2)
        show("preadv2", lambda: (os.preadv(descriptor, [buffer], offset, os.RWF_HIPRI), buffer))
    show("no wait", lambda: os.preadv(unix()[0], [buffer], -1, os.RWF_NOWAIT))
    print("printed", end=" ", flush=True)
    os.splice(stored, 1, 3)
    print()


def proxy():
    """Each call of this chain has to wait for the next one."""
    data, ends = hashlib.shake_128().digest(3_000_000), [*tcp(), *os.pipe(), *unix()]

    def pump(source, target):
        while os.splice(source, target, 1 << 30):
            pass
        os.close(target)

    threading.Thread(target=lambda: (os.write(ends[1], data), os.close(ends[1]))).start()
    threading.Thread(target=pump, args=(ends[0], ends[3])).start()
    threading.Thread(target=pump, args=(ends[2], ends[5])).start()
    show("proxy", lambda: open(ends[4], "rb").read() == data)


# In a machine, the files are on the simulated disk.
tempfile.tempdir = "/splitbrain/data" if os.path.isdir("/splitbrain/data") else None
pairs(), errors(), relatives(), proxy()
print("done")
