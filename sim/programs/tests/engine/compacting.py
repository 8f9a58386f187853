"""A store for examples/programs/client.py that replaces its journal with a snapshot once.

Usage: compacting.py DATA-FOLDER [--fixed]

It removes the journal before the snapshot is durable. Only a loss of power during one sync shows this.
"""
import json, os, socket, sys

os.chdir(sys.argv[1])
values = {}
if not os.path.exists("journal") and os.path.exists("snapshot"):
    assert os.path.getsize("snapshot"), "the snapshot is empty"
for name in filter(os.path.exists, ["snapshot", "journal"]):
    values.update(json.loads(line) for line in open(name))


def append(name, entries):
    file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(file, "".join(json.dumps(entry) + "\n" for entry in entries).encode())
    return file


def sync(file):
    os.fsync(file)
    os.close(file)


def compact():
    snapshot = append("snapshot", values.items())
    if "--fixed" in sys.argv:
        os.fsync(snapshot)
    os.remove("journal")
    sync(os.open(".", os.O_RDONLY))
    print(f"process {os.getpid()} has compacted {len(values)} keys")
    sync(snapshot)


listener, writes = socket.create_server(("", 7000)), 0
while True:
    with listener.accept()[0] as link:
        try:
            link.settimeout(0.1)
            request = json.loads(link.makefile().readline())
            if "value" in request:
                sync(append("journal", [(request["key"], request["value"])]))
                values[request["key"]] = request["value"]
                writes += 1
            link.sendall(json.dumps(values.get(request["key"])).encode() + b"\n")
        except (OSError, ValueError):
            pass
    if writes >= 5 and not os.path.exists("snapshot"):
        compact()
