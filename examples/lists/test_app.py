"""Ordinary tests of pytest. The last one lets Splitbrain stop and start etcd."""
import json
import urllib.error
import urllib.request

import pytest


def post(url, body=b""):
    with urllib.request.urlopen(url, body, timeout=30) as answer:
        return json.load(answer)


def transact(*steps):
    return post("http://app:8000/txn", json.dumps(steps).encode())


def test_a_transaction_reads_its_own_writes():
    assert transact(["append", "a", 1], ["r", "a", None])[1] == ["r", "a", [1]]


def test_a_list_survives_a_loss_of_power():
    transact(["append", "b", 2])
    post("http://splitbrain/crash/etcd")
    with pytest.raises(urllib.error.HTTPError, match="503"):
        transact(["r", "b", None])
    post("http://splitbrain/start/etcd")
    assert transact(["r", "b", None]) == [["r", "b", [2]]]
