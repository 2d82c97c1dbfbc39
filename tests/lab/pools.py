"""A pool of all worker hosts of the shared cluster, in two racks."""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING, NamedTuple

from tests.lab.conftest import WORKERS

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

RACKS = {"n1": "rack-a", "n2": "rack-a", "n3": "rack-b", "n4": "rack-b"}
POOLS = """
pools:
  web: {min: 1, max: 4, labels: {disk: ssd}, taints: ["dedicated=web:NoSchedule"]}
"""


class Pool(NamedTuple):
    cluster: Cluster
    inventory: bytes

    def begins_with(self, *workers: str, brought: tuple[str, ...] = ()) -> None:
        """Let exactly ``workers`` be nodes, and the hosts that run have a cache if they are among ``brought``."""
        cluster = self.cluster
        cluster.kubectl("delete", "--ignore-not-found", "deployment/web", "service/web", "pdb/web")
        for name in WORKERS:
            cluster.hosts[name].power_on()
        cluster.have_workers(*workers, leaving=("--keep-binaries",))
        cluster.fresh(*[name for name in WORKERS if name not in (*workers, *brought)])
        if brought:
            code, envelope = cluster.change("prefetch", *brought)
            assert code == 0, envelope


@contextmanager
def pooled(cluster: Cluster) -> Iterator[Pool]:
    cluster.pristine()
    variables = cluster.variables.read_bytes()
    text = cluster.inventory.read_text()
    for name, rack in RACKS.items():
        text = re.sub(rf"({name}: {{[^}}]*)}}", rf"\1, pool: web, failure_domain: {rack}}}", text)
    try:
        cluster.variables.write_bytes(variables + POOLS.encode())
        cluster.inventory.write_text(text)
        yield Pool(cluster, text.encode())
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "deployment/web", "service/web", "pdb/web")
        # The pools go last, since hosts name them.
        cluster.inventory.write_bytes(cluster.baseline)
        cluster.variables.write_bytes(variables)
        cluster.pristine()
