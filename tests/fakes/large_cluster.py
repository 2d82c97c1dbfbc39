"""A cluster with hundreds of workers, and a meter for what a command costs on it."""

from __future__ import annotations

import json
import threading
import time
from collections import Counter
from contextlib import contextmanager
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from tests.fakes import kube_server
from tests.fakes.upgrades import UpgradingCluster

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    import httpx2 as httpx
    import pytest

    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host
    from tests.fakes.control_plane import Machine

# Each of them drains every node.
COMMANDS = {"reboot": ("reboot", "--all"), "upgrade": ("upgrade", "--to", "1.27.4"), "apply": ("apply",)}
REPLICAS = 5
NEW_SETTINGS = {"kubelet_config": {"cpuManagerPolicy": "static", "reservedSystemCPUs": "0"}}


class LargeCluster(UpgradingCluster):
    """Has three masters, and ``workers`` that each run a pod of a DaemonSet and one of a ReplicaSet with five pods."""

    def __init__(self, directory: Path, workers: int) -> None:
        super().__init__(directory, workers=workers, standby=("m6",))
        # The scheduler of the small clusters compares all pods with all nodes.
        self.kube.before_get.remove(self.scheduler._schedule)
        # No node joins, so no request has to search for one.
        self.kube.before_get.remove(self.kubelets._report)
        self.kube.cidrs.clear()
        self.kube.place_pod = self._emptiest_worker
        self.kube.pods_keep_status = True
        for name in self.kube.of("Pod"):
            del self.kube.objects["Pod", "default", name]
        status = {"numberReady": workers, "desiredNumberScheduled": workers}
        self.kube.add("DaemonSet", "agent", "kube-system", status=status)["metadata"]["uid"] = "uid-agent"
        nodes = self.kube.of("Node")
        for number in range(1, workers + 1):
            name = f"w{number}"
            nodes[name]["metadata"]["labels"]["scaler.dev/pool"] = "web"
            nodes[name]["spec"]["podCIDR"] = f"10.244.{number // 4}.{number % 4 * 64}/26"
            self.kube.add_pod(f"agent-{name}", name, "DaemonSet/agent", namespace="kube-system", hostNetwork=True)
            self._add_replica(f"app{(number - 1) // REPLICAS}", name)

    def _add_replica(self, app: str, node: str) -> None:
        spec = {"replicas": REPLICAS, "selector": {"matchLabels": {"app": app}}}
        self.kube.add("ReplicaSet", app, "default", spec=spec)["metadata"]["uid"] = f"uid-{app}"
        self.kube.add_pod(f"{app}-{node}", node, f"ReplicaSet/{app}", labels={"app": app})

    def _emptiest_worker(self, names: list[str]) -> str:
        pod_counts = Counter(pod["spec"].get("nodeName") for pod in self.kube.of("Pod").values())
        return min((name for name in names if name.startswith("w")), key=pod_counts.__getitem__)

    @staticmethod
    @cache
    def host(name: str) -> Host:
        if not name.startswith("w"):
            return UpgradingCluster.host(name)
        number = int(name.removeprefix("w"))
        first = UpgradingCluster.host("w1")
        connection = first.connection.model_copy(update={"address": f"10.0.{1 + number // 250}.{1 + number % 250}"})
        return first.model_copy(update={"name": name, "connection": connection})

    def prepare(self, command: str) -> tuple[str, ...]:
        """Give ``command`` work on every node, and return its arguments."""
        if command == "apply":
            self.role_variables["all"] = NEW_SETTINGS
        return COMMANDS[command]

    @cached_property
    def _machines_by_address(self) -> dict[str, Machine]:
        return {machine.host.address: machine for machine in self.machines.values()}

    def _at(self, address: str) -> Machine | None:
        return self._machines_by_address.get(address)

    def _issue(self, host: Host, *, etcd_only: bool = False) -> dict[str, bytes]:
        """Issue no credentials of a master for each worker, which needs only the CA of them."""
        return super()._issue(self.host("w1") if host.pool else host, etcd_only=etcd_only)


class Meter:
    """Counts the ``requests`` to the fakes and their ``bytes`` in both directions, by kind of object or operation.

    ``fake_seconds`` is the processor time of the fakes, which stand for other machines.
    """

    def __init__(self, cluster: Any, monkeypatch: pytest.MonkeyPatch) -> None:
        self.requests: Counter[str] = Counter()
        self.bytes: Counter[str] = Counter()
        self.fake_seconds = 0.0
        self._guard = threading.Lock()
        fakes = cluster.fakes
        self._kube = fakes.kube
        self._run_ssh = fakes.ssh.run
        self._run_playbook = fakes.playbooks.run
        monkeypatch.setattr(fakes.kube.connection, "_handle", self._on_api)
        monkeypatch.setattr(fakes.ssh, "run", self._on_ssh)
        monkeypatch.setattr(fakes.playbooks, "run", self._on_playbook)

    @contextmanager
    def _in_fake(self) -> Iterator[None]:
        began = time.thread_time()
        try:
            yield
        finally:
            with self._guard:
                self.fake_seconds += time.thread_time() - began

    def _count(self, subject: str, size: int) -> None:
        with self._guard:
            self.requests[subject] += 1
            self.bytes[subject] += size

    def _on_api(self, server: str, http: httpx.Request) -> httpx.Response:
        with self._in_fake():
            request, _ = kube_server.parse(http, self._kube._resources)
            try:
                response: httpx.Response = self._kube.handle(server, http)
            except kube_server.StatusError as e:
                response = e.response
            self._count(request.kind or "API", len(http.url.raw_path) + len(http.content) + len(response.content))
            return response

    def _on_ssh(self, host: Host, argv: list[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        with self._in_fake():
            result: SshResult = self._run_ssh(host, argv, stdin=stdin, timeout=timeout)
            # The other lines are the operation's code, whose constant size would hide any growth.
            request = stdin.partition("\n")[0]
            self._count("SSH", len(request) + len(result.out))
            return result

    def _on_playbook(self, playbook: str, hosts: Any, variables: Any, **options: Any) -> Any:
        with self._in_fake():
            self._count("Ansible", len(json.dumps([variables, options.get("host_variables")], default=str)))
            return self._run_playbook(playbook, hosts, variables, **options)
