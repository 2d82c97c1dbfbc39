"""Fake hosts and a fake cloud under the real Nodes of a case. They replace scaler's clients for the whole process."""

from __future__ import annotations

import json
from contextlib import nullcontext
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from unittest.mock import patch

import yaml

from scaler.clients.clock import SystemClock
from scaler.clients.ssh import SshResult
from scaler.cloud.session import CloudSession
from scaler.errors import UnreachableError
from scaler.inventory import sources
from scaler.model.pools import Pool
from scaler.nodes.join.steps import smoke_tests
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.managed import LABEL, FakePools, Machine
from tests.fakes.playbooks import FakePlaybooks
from tests.fakes.session import VerifiedStore
from tests.fakes.ssh import FakeMachine, FakeSsh, request_of, returned

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.contract.drain.faults.cluster import Cluster

Json = dict[str, Any]


class Cloud(FakePools):
    """Terminates a machine at once, with whatever runs on it."""

    def __init__(self, cluster: Cluster, pools: dict[str, list[str]]) -> None:
        clients: Any = SimpleNamespace(clock=SystemClock(), objects={})
        super().__init__(clients)
        self._cluster = cluster
        for pool, names in pools.items():
            sizes = {"target": len(names), "actual": len(names)}
            self.by_name[pool] = Pool(id=pool, name=pool, state="ready", label=LABEL, value=pool, **sizes)
            self.machines += [Machine(name, pool, "a", "running") for name in names]
            for name in names:
                cluster.patch(f"/api/v1/nodes/{name}", {"metadata": {"labels": {LABEL: pool}}})

    def _terminate(self, machines: Sequence[Machine]) -> None:
        for machine in machines:
            machine.state = "leaving"
            _halt(self._cluster, machine.name, "terminated")


class Hosts:
    """The hosts of the nodes; the ``dead`` ones do not answer."""

    def __init__(self, cluster: Cluster, dead: Collection[str]) -> None:
        self._cluster, self._dead = cluster, dead
        self._boots = dict.fromkeys(cluster.site.names, 0)
        self.ssh: Any = FakeSsh({name: FakeMachine({}, files=_files(name)) for name in ("m1", *self._boots)})
        self.ssh.programs.append(self._answer)
        self.playbooks: Any = FakePlaybooks()
        self.playbooks.removed.append(lambda _, name: _halt(cluster, name, "reset"))
        for name in self._boots:
            self._report_boot(name)

    def _boot_id(self, name: str) -> str:
        return f"{name}-boot-{self._boots[name]}"

    def _report_boot(self, name: str) -> None:
        info = {"bootID": self._boot_id(name), "machineID": f"machine-{name}"}
        self._cluster.patch(f"/api/v1/nodes/{name}/status", {"status": {"nodeInfo": info}})

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name = host.name
        if name in self._dead:
            raise UnreachableError(f"{name}: SSH does not answer: no answer")
        match argv:
            case ["cat", "/proc/sys/kernel/random/boot_id"]:
                self.ssh.machines[name].files[argv[1]] = self._boot_id(name)
            case [_, "-", "boot.current"]:
                return returned(boot_id=self._boot_id(name), machine_id=f"machine-{name}")
            case [_, "-", "units.stop"] if "kubelet.service" in request_of(stdin)["units"]:
                _halt(self._cluster, name, "stopped")
            case [_, "-", "components.read"]:
                return SshResult(1, "", "the fake host has no unit files")
            case [_, "-", "units.start"]:
                self._cluster.kubelets.resume(name)
            case [_, "-", "power.reboot"]:
                _halt(self._cluster, name, "rebooted")
                self._boots[name] += 1
                self._report_boot(name)
                self._cluster.kubelets.resume(name)
                return returned()
        return None


def use_cloud(directory: Path, settings: Json, cloud: Cloud) -> None:
    """Write the inventory of a managed cluster, and connect scaler to ``cloud``."""
    variables = {"kind": "tke", "cluster_name": "prod", "cluster_id": "cls-1", "region": "r", "poll_seconds": 1}
    (directory / "group_vars").mkdir()
    (directory / "group_vars" / "all.yml").write_text(yaml.safe_dump(variables | settings))
    patch.object(CloudSession, "cloud", cloud).start()


def use_hosts(directory: Path, settings: Json, names: Sequence[str], hosts: Hosts) -> None:
    """Write the inventory of a self-managed cluster, and connect scaler to ``hosts``."""
    workers = context.hosts(*names)
    known = context.cluster(directory, workers=workers, reconnect_seconds=5, **context.NODE_VARIABLES, **settings)
    groups = {"masters": known.masters, "workers": workers}
    listed = {group: {host.name: {"ansible_host": host.address} for host in each} for group, each in groups.items()}
    children = {group: {"hosts": each} for group, each in listed.items()}
    known.hosts_file.write_text(yaml.safe_dump({"all": {"children": children}}))
    known = known.model_copy(update={"hosts_digest": sources.digest(known.hosts_file)})
    store: Any = VerifiedStore(directory, "")
    session = sessions.Session(known, hosts.ssh, hosts.playbooks, store, SystemClock(), directory)
    patch.object(sessions, "read_cluster", lambda _: known).start()
    patch.object(sessions, "opened", lambda _: nullcontext(session)).start()
    # The smoke tests after a reboot need containers.
    patch.object(smoke_tests, "run_smoke_tests", lambda *_: {}).start()


def _files(name: str) -> dict[str, str]:
    receipt = json.dumps({"claim": {"cluster": "prod", "node": name}})
    return {"/etc/machine-id": f"machine-{name}\n", "/var/lib/scaler/worker.json": receipt}


def _halt(cluster: Cluster, node: str, how: str) -> None:
    cluster.note(f"{node} is {how}")
    cluster.kubelets.halt(node)
