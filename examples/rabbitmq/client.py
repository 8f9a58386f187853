"""Sends the operations of the workload `queue` to one replica: `client.py HOST`."""
import json
import sys

import pika


def connect():
    connection = pika.BlockingConnection(pika.ConnectionParameters(sys.argv[1], socket_timeout=2, stack_timeout=3))
    channel = connection.channel()
    channel.queue_declare("jobs", durable=True, arguments={"x-queue-type": "quorum"})
    channel.confirm_delivery()
    return channel


channel = None
for line in sys.stdin:
    operation, has_effect = json.loads(line), False
    try:
        channel = channel or connect()
        if operation["f"] == "enqueue":
            has_effect = True
            channel.basic_publish("", "jobs", str(operation["element"]), mandatory=True)
            outcome = {"type": "ok"}
        else:
            delivery, _, body = channel.basic_get("jobs")
            if delivery:
                has_effect = True
                channel.basic_ack(delivery.delivery_tag)
            outcome = {"type": "ok", "element": body and int(body)}
    except (OSError, pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException):
        outcome, channel = {"type": "unknown" if has_effect else "fail"}, None
    print(json.dumps(outcome), flush=True)
