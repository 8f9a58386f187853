"""Sends the transactions that Splitbrain generates to one replica: `client.py HOST`."""
import json
import sys
import urllib.error
import urllib.request

for line in sys.stdin:
    steps = json.dumps(json.loads(line)["value"]).encode()
    try:
        with urllib.request.urlopen(f"http://{sys.argv[1]}:8000/txn", steps, timeout=4.5) as answer:
            outcome = {"type": "ok", "value": json.load(answer)}
    except urllib.error.HTTPError as error:
        outcome = {"type": "fail" if error.code in (409, 503) else "unknown"}
    except (OSError, ValueError):
        outcome = {"type": "unknown"}
    print(json.dumps(outcome), flush=True)
