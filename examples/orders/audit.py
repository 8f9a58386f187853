"""Checks the books: `audit.py money` or `audit.py shipped`. Ends with status 1 if they are wrong."""
import os
import pathlib
import sys

from db import transaction


def fail(order, message):
    print(f"about: order {order}")
    sys.exit(f"order {order} {message}")


def money(cur):
    cur.execute("SELECT order_id, count(*) FROM payments GROUP BY 1 HAVING count(*) > 1 ORDER BY 1")
    for order, times in cur:
        fail(order, f"was charged {times} times")
    cur.execute("SELECT sum(balance) FROM accounts")
    if (total := cur.fetchone()[0]) != 30000:
        sys.exit(f"the accounts have {total} in total, and began with 30000")


def shipped(cur):
    file = pathlib.Path(os.environ["SPLITBRAIN_SHARED"], "accepted")
    accepted = [int(line) for line in file.read_text().split()]
    cur.execute("SELECT order_id, count(*) FROM shipments GROUP BY 1")
    shipments = dict(cur.fetchall())
    for order in accepted:
        if order not in shipments:
            fail(order, "was accepted, but never shipped")
    for order, times in shipments.items():
        if times > 1:
            fail(order, f"was shipped {times} times")


with transaction() as cursor:
    {"money": money, "shipped": shipped}[sys.argv[1]](cursor)
