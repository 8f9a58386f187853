"""A small key-value store with a journal. The first server stores the data, and the others forward
requests to it.

Usage: store.py DATA-FOLDER OWN-IP ALL-IPS [--no-sync] [--cache]

Each option adds a bug: --no-sync answers before a write is durable, and --cache answers reads from
a copy while the first server cannot be reached.
"""
import json, os, socket, socketserver, sys, threading

data, own_ip, ips, *bugs = sys.argv[1:]
primary = ips.split(",")[0]
journal = open(f"{data}/journal", "a+b", buffering=0)
values, lock = {}, threading.Lock()


def recover():
    journal.seek(0)
    # A loss of power may have torn the last line, or have left zeros in it.
    complete = journal.read().partition(b"\0")[0].rpartition(b"\n")[0]
    values.update(json.loads(line) for line in complete.splitlines())
    journal.truncate(len(complete) + bool(complete))
    os.fsync(journal.fileno())


def append(line):
    end = journal.seek(0, os.SEEK_END)
    if journal.write(line) < len(line):
        journal.truncate(end)
        raise OSError("the disk is full")


def execute(request):
    with lock:
        if "value" in request:
            append(json.dumps([request["key"], request["value"]]).encode() + b"\n")
            try:
                if "--no-sync" not in bugs:
                    os.fsync(journal.fileno())
            except OSError as error:
                print("cannot sync:", error)
                os._exit(1)
            values[request["key"]] = request["value"]
        return values.get(request["key"])


def forward(request):
    try:
        with socket.create_connection((primary, 7000), timeout=0.5) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            values[request["key"]] = json.loads(connection.makefile().readline())
    except (OSError, ValueError):
        if "--cache" not in bugs or "value" in request:
            raise
        print("answers from its cache")
    return values.get(request["key"])


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        try:
            request = json.loads(self.rfile.readline())
            answer = execute(request) if own_ip == primary else forward(request)
            self.wfile.write(json.dumps(answer).encode() + b"\n")
        except (OSError, ValueError) as error:
            print("request failed:", error)


recover()
print("serves as primary" if own_ip == primary else "forwards")
# After a kill, old connections still hold the port.
socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer((own_ip, 7000), Handler).serve_forever()
