"""Two threads take two locks in opposite orders. Others wait for another lock, or for work."""
import queue
import threading
import time

accounts = [threading.Lock(), threading.Lock()]
table = threading.RLock()


def take(lock):
    lock.acquire()  # line of take


def transfer(source):
    take(accounts[source])
    time.sleep(0.001)
    take(accounts[1 - source])  # line of transfer


def audit():
    with table:  # line of audit
        pass


def idle(work, unrelated=accounts[0]):
    work.get()  # line of idle


def größe():
    threading.Event().wait()  # line of größe


table.acquire()
jobs = [(transfer, 0), (transfer, 1), (audit,), (idle, queue.Queue()), (idle, queue.SimpleQueue()), (größe,)]
for function, *arguments in jobs:
    threading.Thread(target=function, args=arguments).start()
time.sleep(0.01)
print("ready")
time.sleep(1000)  # line of <module>
