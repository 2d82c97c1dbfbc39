"""Read the version of an etcd cluster, which its leader raises once all members run a new minor."""

import contextlib
import http.client
import json
from typing import Dict, List
from urllib.parse import urlsplit

from scaler.host.common import Json
from scaler.host.read.https import exchange
from scaler.host.tls import connect


def read(urls: List[str], files: Dict[str, str]) -> Json:
    """Return the cluster's version according to each member that answers; this needs no quorum."""
    versions = []
    for url in map(urlsplit, urls):
        address, port = url.hostname or "", url.port or 2379
        unanswered = contextlib.suppress(OSError, ValueError, KeyError, http.client.HTTPException)
        with unanswered, connect(address, port, 5, **files) as connection:
            body = exchange(connection, address, port, "/version").read()
            versions.append(json.loads(body.decode())["etcdcluster"])
    return {"versions": versions}
