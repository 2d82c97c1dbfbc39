"""A name server outside of the cluster, and a pod on n1 that queries it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from scaler.lab import images

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

# Answers each query with one address.
NAME_SERVER = r"""
import socket, sys
server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
server.bind(("", 53))
while True:
    query, client = server.recvfrom(4096)
    question = query[12 : query.index(0, 12) + 5]
    answer = bytes.fromhex("c00c 0001 0001 00000001 0004") + socket.inet_aton(sys.argv[1])
    server.sendto(query[:2] + bytes.fromhex("8180 0001 0001 0000 0000") + question + answer, client)
"""


def start_client(cluster: Cluster) -> None:
    spec = json.dumps({"spec": {"nodeName": "n1", "terminationGracePeriodSeconds": 0}})
    cluster.kubectl("run", "client", f"--image={images.BUSYBOX_TAG}", f"--overrides={spec}", "--", "sleep", "3600")
    cluster.kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=50s")


def succeeds_in_client(cluster: Cluster, script: str) -> bool:
    """Run ``script`` in the client's namespaces, without the API."""
    enter = 'nsenter --target "$(pgrep -fx "sleep 3600")" --mount --net sh -ec "$0"'
    return cluster.hosts["n1"].exec(["sh", "-c", enter, script], check=False).status == 0
