"""Sends eight orders for one item at once, and then eight transfers. Repeats that for some seconds."""
import itertools, socket, sys, time

host, end = sys.argv[1], time.time() + int(sys.argv[2])
connections = [socket.create_connection((host, 8080), timeout=10).makefile("rw") for _ in range(8)]


def at_once(requests):
    for connection, request in zip(connections, requests):
        print(request, file=connection, flush=True)
    return [connection.readline().strip() for connection in connections]


for item in itertools.takewhile(lambda _: time.time() < end, range(65536)):
    buyers = at_once([f"reserve {item}"] * 8).count("true")
    assert buyers == 1, f"{buyers} orders get the last item"
    assert at_once(["transfer 0", "transfer 1"] * 4) == ["true"] * 8
    time.sleep(0.05)
