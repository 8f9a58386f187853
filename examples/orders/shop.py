"""Places orders, and retries as a shop front end does. Notes each accepted order for the audit."""
import itertools
import json
import os
import sys
import time
import urllib.request

url, shop = sys.argv[1], int(sys.argv[2])


def place(order):
    body = json.dumps({"id": order, "customer": f"c{order % 3}", "price": 10}).encode()
    request = urllib.request.Request(f"{url}/orders", body, {"content-type": "application/json"})
    for attempt in range(4):
        try:
            urllib.request.urlopen(request, timeout=3).close()
            return True
        except OSError as error:
            print(f"order {order}, attempt {attempt}: {error}")
            time.sleep(0.5)
    return False


for order in itertools.count(1000 * shop + 1):
    if place(order):
        with open(f"{os.environ['SPLITBRAIN_SHARED']}/accepted", "a") as accepted:
            print(order, file=accepted)
    time.sleep(0.2)
