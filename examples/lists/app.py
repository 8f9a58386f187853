"""Lists in etcd, with transactions over several lists: `app.py ETCD_HOST..`.

POST /txn takes steps such as [["append", "a", 7], ["r", "b", null]], and fills in what they have read.
With BUG=write-skew, a commit only checks the lists that it changes.
"""
import base64
import json
import os
import random
import sys
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from antithesis.assertions import always, sometimes

BUG = os.environ.get("BUG", "none")


def encode(text):
    return base64.b64encode(text.encode()).decode()


def etcd(host, **txn):
    with urllib.request.urlopen(f"http://{host}:2379/v3/kv/txn", json.dumps(txn).encode(), timeout=2) as answer:
        return json.load(answer)


def read(host, keys):
    """Returns the lists and their revisions, all from one revision of etcd."""
    answer = etcd(host, success=[{"request_range": {"key": encode(key)}} for key in keys])
    lists, revisions = {}, dict.fromkeys(keys, 0)
    for key, response in zip(keys, answer["responses"]):
        for item in response["response_range"].get("kvs", []):
            lists[key], revisions[key] = json.loads(base64.b64decode(item["value"])), item["mod_revision"]
            always(len(set(lists[key])) == len(lists[key]), "no list has an element twice", {"about": key})
    return lists, revisions


def commit(host, changed, revisions):
    """Stores the changed lists, unless a list has changed since it was read."""
    checked = changed if BUG == "write-skew" else revisions
    answer = etcd(
        host,
        compare=[{"key": encode(key), "target": "MOD", "mod_revision": revisions[key]} for key in checked],
        success=[{"request_put": {"key": encode(key), "value": encode(json.dumps(new))}} for key, new in changed.items()],
    )
    sometimes(not answer.get("succeeded"), "two transactions conflict", {})
    return answer.get("succeeded")


def transact(steps):
    """Returns a status of HTTP and the steps. Only with status 504 is the outcome unknown."""
    host = random.choice(sys.argv[1:])
    try:
        lists, revisions = read(host, sorted({key for _, key, _ in steps}))
    except OSError:
        return 503, None
    changed = {}
    for step in steps:
        kind, key, element = step
        if kind == "append":
            changed[key] = lists[key] = lists.get(key, []) + [element]
        else:
            step[2] = lists.get(key)
    try:
        return (200, steps) if not changed or commit(host, changed, revisions) else (409, None)
    except OSError:
        return 504, None


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        status, steps = transact(json.loads(self.rfile.read(int(self.headers["content-length"]))))
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(steps).encode())

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
