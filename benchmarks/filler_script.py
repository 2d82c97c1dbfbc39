"""Runs on a member of etcd: write random values in transactions. Arguments: MEGABYTES CA CERTIFICATE KEY."""

import base64
import http.client
import json
import os
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor

KEPT, DELETED = "/filler/kept/", "/filler/deleted/"
# With its key, a value nearly fills three pages of the database.
_VALUE_BYTES, _STORED_BYTES = 12_000, 3 * 4096
_KEYS_PER_TRANSACTION = 8
_WRITERS = 4
# scaler defragments a database only if about half of it is unused.
_KEPT_SHARE = 0.45


def _put(key: str) -> object:
    value = base64.b64encode(os.urandom(_VALUE_BYTES)).decode()
    return {"request_put": {"key": base64.b64encode(key.encode()).decode(), "value": value}}


def _write(transactions: range) -> None:
    ca, certificate, key = sys.argv[2:]
    tls = ssl.create_default_context(cafile=ca)
    tls.load_cert_chain(certificate, key)
    connection = http.client.HTTPSConnection("127.0.0.1", 2379, context=tls, timeout=60)
    for number in transactions:
        prefix = KEPT if number < _KEPT_SHARE * transactions.stop else DELETED
        puts = [_put(f"{prefix}{number}-{index}") for index in range(_KEYS_PER_TRANSACTION)]
        _commit(connection, json.dumps({"success": puts}))


def _commit(connection: http.client.HTTPSConnection, transaction: str) -> None:
    """Send a transaction up to five times: on a busy disk, etcd lets requests time out."""
    for _ in range(5):
        connection.request("POST", "/v3/kv/txn", transaction)
        response = connection.getresponse()
        body = response.read().decode()
        if response.status == http.client.OK:
            return
    raise SystemExit(body)


def main() -> None:
    """Share the transactions among the writers."""
    count = int(sys.argv[1]) * 10**6 // (_STORED_BYTES * _KEYS_PER_TRANSACTION)
    shares = [range(first, count, _WRITERS) for first in range(_WRITERS)]
    with ThreadPoolExecutor(_WRITERS) as pool:
        list(pool.map(_write, shares))


if __name__ == "__main__":
    main()
