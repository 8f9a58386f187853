"""Prints what pseudo-terminals do. It must be the same in the real kernel and in a machine."""
import errno, fcntl, os, random, re, select, signal, struct, sys, termios, threading, time, tty
from termios import *

IUTF8 = 0o40000
FLAGS = [(0, flag) for flag in (ISTRIP, INLCR, IGNCR, ICRNL, IUCLC, IXON, IXANY, IUTF8, PARMRK)]
FLAGS += [(1, flag) for flag in (OPOST, OLCUC, ONLCR, OCRNL, ONOCR, ONLRET, XTABS)]
FLAGS += [(3, flag) for flag in (ISIG, ICANON, ECHO, ECHOE, ECHOK, ECHONL, ECHOCTL, ECHOPRT, ECHOKE, NOFLSH, IEXTEN)]
KEYS = [bytes([key]) for key in b"abZ_ .;\t\t\b\n\r\0\1\3\4\x11\x11\x12\x13\x15\x16\x17\x17\x7f\x7f\x7f"] + ["¶".encode()]


def attempt(action, *arguments):
    try:
        return action(*arguments)
    except (OSError, termios.error) as error:
        return errno.errorcode[error.args[0]]


def show(name, *values):
    print(name, *values, flush=True)


def events(descriptor):
    poller = select.poll()
    poller.register(descriptor, select.POLLIN | select.POLLOUT)
    return [ready for _, ready in poller.poll(0)]


def drain(descriptor):
    """The real kernel handles typed bytes in the background. A read that finds nothing waits for that."""
    reads = []
    while isinstance(read := attempt(os.read, descriptor, 5), bytes):
        reads.append(read)
    return reads


def change(descriptor, index, flag, characters={}):
    modes = tcgetattr(descriptor)
    modes[index] ^= flag
    modes[6][VMIN], modes[6][VTIME] = 1, 0
    for which, value in characters.items():
        modes[6][which] = value
    tcsetattr(descriptor, TCSANOW, modes)


def typing(seed):
    draw, (master, slave) = random.Random(seed), os.openpty()
    os.set_blocking(master, False), os.set_blocking(slave, False)
    for index, flag in draw.sample(FLAGS, draw.randrange(6)):
        change(slave, index, flag, {VEOL: b";"})
    for _ in range(8):
        keys = b"".join(draw.choices(KEYS, k=draw.randrange(1, 12)))
        kind = draw.randrange(8)
        if kind == 0:
            change(slave, *draw.choice(FLAGS + [(3, ICANON)] * 9))
        elif kind == 1:
            show("written", attempt(os.write, slave, keys), b"".join(drain(master)))
        show("left", drain(slave), b"".join(drain(master)))
        # A complete line is readable at once, so it must be the end of a write. `^C` drops the output
        # that is still on its way, so it must be the start of one.
        for part in filter(None, re.split(rb"(?<=[\n\r\4;])|(?=\x03)", keys)):
            os.write(master, part)
            show(seed, part, drain(slave), b"".join(drain(master)), events(slave))
    os.close(master), os.close(slave)


def devices():
    master = os.open("/dev/ptmx", os.O_RDWR | os.O_NOCTTY)
    path = "/dev/pts/%d" % struct.unpack("i", fcntl.ioctl(master, 0x80045430, bytes(4)))
    show("locked", attempt(os.open, path, os.O_RDWR | os.O_NOCTTY), events(master))
    fcntl.ioctl(master, 0x40045431, bytes(4))
    slave = os.open(path, os.O_RDONLY | os.O_NOCTTY)
    show("names", os.ttyname(slave) == path, os.path.basename(path) in os.listdir("/dev/pts"))
    show("modes", tcgetattr(slave), attempt(os.write, slave, b"a"), attempt(os.tcgetpgrp, slave))
    fcntl.ioctl(master, TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
    show("window", os.get_terminal_size(slave))
    os.write(master, b"x" * 5000 + b"\n")
    show("long line", len(os.read(slave, 9999)))
    os.write(master, b"unread\n")
    select.select([slave], [], [])
    show("unread", fcntl.ioctl(slave, FIONREAD, bytes(4)), tcflush(slave, TCIFLUSH), events(slave))
    os.close(slave), drain(master)
    show("without slave", events(master), attempt(os.read, master, 1))
    slave = os.open(path, os.O_RDWR | os.O_NOCTTY)
    show("with slave", events(master))
    os.close(master)
    show("hung up", events(slave), os.read(slave, 1), attempt(os.write, slave, b"a"), os.isatty(slave))


def timers():
    master, slave = os.openpty()
    tty.setraw(slave)
    for least, tenths, keys in [(0, 0, b""), (0, 1, b""), (3, 1, b"ab"), (2, 0, b"abc")]:
        change(slave, 0, 0, {VMIN: least, VTIME: tenths})
        os.write(master, keys)
        show("raw", least, tenths, os.read(slave, 9))
    if os.fork() == 0:
        os._exit(os.write(slave, os.read(slave, 9)))
    threading.Timer(0.05, os.write, [master, b"both wait"]).start()
    show("answer", os.read(master, 9), os.wait()[1])
    if os.fork() == 0:
        os._exit(os.write(slave, b"y" * 100_000) != 100_000)
    count = 0
    while count < 100_000:
        count += len(os.read(master, 9999))
    show("long write", count, os.wait()[1])


def session(work):
    """Runs `work` as the leader of a session with a terminal, and returns when it has written to it."""
    pid, master = os.forkpty()
    if pid == 0:
        os.dup2(report, 1)
        for number in (signal.SIGINT, signal.SIGHUP, signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU):
            signal.signal(number, signal.SIG_DFL)
        work()
        os._exit(0)
    os.read(master, 1)
    return pid, master


def shell():
    show("own", os.tcgetpgrp(0) == os.getpid(), os.isatty(os.open("/dev/tty", os.O_RDWR)))
    if (job := os.fork()) == 0:
        os.setpgid(0, 0)
        line = os.read(0, 9)
        os.write(0, b"!")
        time.sleep(30)
    show("background", signal.Signals(os.WSTOPSIG(os.waitpid(job, os.WUNTRACED)[1])).name)
    os.tcsetpgrp(0, job)
    show("orphaned", attempt(os.read, 0, 1), attempt(os.tcsetpgrp, 0, os.getpid()))
    os.write(0, b"?"), os.kill(job, signal.SIGCONT)
    show("suspended", signal.Signals(os.WSTOPSIG(os.waitpid(job, os.WUNTRACED)[1])).name)
    os.kill(job, signal.SIGCONT), os.write(0, b"$")
    show("interrupted", os.waitpid(job, 0)[1])
    os.write(0, b"%")
    time.sleep(30)


def leaves_a_job():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGHUP])
    if os.fork() == 0:
        show("left", signal.sigwait([signal.SIGHUP]))
    os.write(0, b"?")


def jobs():
    pid, master = session(shell)
    for keys, answer in [(b"go\n", b"!"), (b"\x1a", b"$"), (b"\3", b"%")]:
        os.write(master, keys)
        while answer not in os.read(master, 99):
            pass
    os.close(master)
    show("hang-up", os.waitpid(pid, 0)[1])
    reader, writer = os.pipe()
    pid, master = session(leaves_a_job)
    os.close(writer), os.read(reader, 1), os.waitpid(pid, 0)
    if os.fork() == 0:
        os.setsid()
        show("no terminal", attempt(os.open, "/dev/tty", os.O_RDWR))
        os._exit(0)
    os.wait()


report = os.dup(1)
for seed in range(int(sys.argv[1]) if sys.argv[1:] else 100):
    typing(seed)
devices(), timers(), jobs()
print("done")
