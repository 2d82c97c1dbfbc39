"""Small inventories, and ways to write them."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.inventory import writing
from tests.fakes.context import Fakes, host

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster

CLUSTER = {
    "cluster_name": "prod",
    "kubernetes_version": "1.30.4",
    "etcd_version": "3.5.9",
    "api_endpoint": "192.0.2.1:6443",
    "pod_cidr": "10.244.0.0/16",
    "service_cidr": "10.96.0.0/16",
    "cluster_dns": "10.96.0.10",
}
HOSTS = """\
# The head.
all:
  children:
    masters:
      hosts:
        m1: {ansible_host: 192.0.2.11}  # the first
    etcd:
      hosts:
        m1:
    workers:
      hosts:
        w1: {ansible_host: 192.0.2.21}
    standby:
      # Waiting.
      hosts:
        n1: {ansible_host: 192.0.2.31, ansible_port: 2222}  # rack 3
        n2: {ansible_host: 192.0.2.32}
"""
VARIABLES = """\
cluster_name: prod
kubernetes_version: "1.20.2"
etcd_version: "3.4.23"
api_endpoint: 192.0.2.10:6443
pod_cidr: 10.244.0.0/16
service_cidr: 10.96.0.0/16
cluster_dns: 10.96.0.10
"""


def write(directory: Path, files: dict[str, str]) -> Path:
    """Write ``files``, and return the first one."""
    for name, content in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(content)
    return directory / next(iter(files))


class Written:
    """An inventory of which only the file is real; ``text`` is what it holds."""

    def __init__(self, directory: Path, text: str, **groups: str) -> None:
        self.path = directory / "hosts.yml"
        self.path.write_bytes(text.encode())
        self.cluster: Cluster = Fakes(directory, []).context.cluster.model_copy(
            update={
                "hosts_file": self.path,
                "hosts_digest": hashlib.sha256(text.encode()).hexdigest(),
                **{group: tuple(host(name, 99) for name in names.split()) for group, names in groups.items()},
            }
        )

    @property
    def text(self) -> str:
        return self.path.read_bytes().decode()

    def move(self, *names: str, group: str = "workers") -> str:
        hosts = [host(name, 99) for name in names]
        waiting = [each for each in hosts if each.name not in self.cluster.hosts()]
        digest = writing.move(
            self.cluster.model_copy(update={"standby": (*self.cluster.standby, *waiting)}), hosts, group
        )
        return self._now(digest)

    def leave(self, *names: str, dead: bool = False, groups: tuple[str, ...] = ("workers",)) -> str:
        hosts = [host(name, 99) for name in names]
        digest = writing.leave(self.cluster, [] if dead else hosts, hosts if dead else [], groups)
        return self._now(digest)

    def _now(self, digest: str) -> str:
        assert digest == hashlib.sha256(self.path.read_bytes()).hexdigest()
        self.cluster = self.cluster.model_copy(update={"hosts_digest": digest})
        return self.text
