"""Sends the operations of the workload `set` to one replica: `client.py HOST`."""
import json
import sys

import pymysql

connection = None
for line in sys.stdin:
    operation = json.loads(line)
    try:
        connection = connection or pymysql.connect(
            host=sys.argv[1], user="app", database="app", autocommit=True, connect_timeout=2, read_timeout=2,
            # A read waits until its replica has applied all earlier commits.
            init_command="set wsrep_sync_wait = 1",
        )
        cursor = connection.cursor()
        if operation["f"] == "add":
            cursor.execute("insert into elements values (%s)", operation["element"])
            outcome = {"type": "ok"}
        else:
            cursor.execute("select element from elements")
            outcome = {"type": "ok", "elements": [element for element, in cursor]}
    except pymysql.Error:
        outcome, connection = {"type": "unknown" if connection else "fail"}, None
    print(json.dumps(outcome), flush=True)
