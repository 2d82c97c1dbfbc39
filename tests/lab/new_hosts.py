"""Prepare hosts on standby, and see them refused."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

import pytest

from tests.lab.conftest import WORKERS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster


@pytest.fixture(autouse=True)
def _empty(cluster: Cluster) -> Iterator[None]:
    cluster.pristine()
    variables = cluster.variables.read_bytes()
    yield
    cluster.variables.write_bytes(variables)
    with ThreadPoolExecutor() as pool:
        list(pool.map(cluster.reset_host, WORKERS))
    cluster.pristine()


def plant(cluster: Cluster, name: str, *lines: str) -> None:
    cluster.hosts[name].exec(["sh", "-ec", "\n".join(lines)])


def state_of(cluster: Cluster) -> dict[str, Any]:
    """Everything a refused change must leave alone."""
    with ThreadPoolExecutor() as pool:
        hosts = dict(zip(WORKERS, pool.map(lambda name: digests_of(cluster, name), WORKERS), strict=True))
    return {"hosts": hosts, "nodes": sorted(cluster.nodes()), "inventory": cluster.inventory.read_bytes()}


def digests_of(cluster: Cluster, name: str) -> object:
    """Hash the host's files from outside, since a host may lack Python."""
    line = "find /etc /usr/local /var/lib/kubelet /var/lib/scaler -type f -exec sha256sum {} + 2>/dev/null | sort -k2"
    return cluster.hosts[name].exec(["sh", "-c", line]).out


def refusals(cluster: Cluster) -> dict[str, str]:
    """Add all hosts, hold that it is refused and nothing changed; return what is said of each host that is refused."""
    before = state_of(cluster)
    code, envelope = cluster.add(*WORKERS)
    assert (code, envelope["error"]["kind"]) == (4, "preflight"), envelope
    assert "nothing was changed" in envelope["error"]["hint"]
    assert state_of(cluster) == before
    found: dict[str, str] = {}
    for line in envelope["error"]["message"].splitlines():
        host, refused, reason = line.partition(": refused: ")
        if refused:
            found[host] = f"{found.get(host, '')}{reason}\n"
    return found
