#!/usr/bin/env python3
"""A node for `unique-ids` whose IDs show the order of messages.

It tells the other nodes about each request. An ID contains the number of messages that the node has
received so far.
"""
import json
import sys


def send(source, destination, body):
    print(json.dumps({"src": source, "dest": destination, "body": body}), flush=True)


nodes = []
for received, line in enumerate(sys.stdin, 1):
    message = json.loads(line)
    name, body = message["dest"], message["body"]
    nodes = body.get("node_ids", nodes)
    if body["type"] == "generate":
        for other in nodes:
            if other != name:
                send(name, other, {"type": "news"})
    if body["type"] != "news":
        answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "id": f"{name}-{received}"}
        send(name, message["src"], answer)
