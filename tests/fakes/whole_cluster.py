"""A self-managed cluster on which every command can run: its hosts have certificates, run pods, reboot and fail."""

from __future__ import annotations

import copy
import json
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import resources
from tests.fakes.certificates import CertifiedCluster
from tests.fakes.control_plane import ETCD, KEEPALIVED, FakeControlPlane
from tests.fakes.reboots import FakeReboots
from tests.fakes.scheduler import FakeScheduler
from tests.fakes.settings import FilesOnHosts

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host

_ISSUED: dict[object, dict[str, bytes]] = {}


class WholeCluster(CertifiedCluster):
    """Has two load balancers, and w1 to w3 of the pool ``web`` with a pod each; w4, w5, and m6 or e6 are on standby."""

    def __init__(
        self,
        directory: Path,
        *,
        masters: int = 3,
        etcd: int = 0,
        workers: int = 3,
        standby: tuple[str, ...] = (),
        **settings: Any,
    ) -> None:
        settings = {"vip": True, "api_endpoint": "10.0.0.100:6443", **settings}
        standby = standby or ("w4", "w5", "e6" if etcd else "m6")
        # The inventory's variables of the roles, for the group ``all`` or for one host.
        self.role_variables: dict[str, dict[str, Any]] = {}
        super().__init__(
            directory,
            *standby,
            masters=masters,
            etcd=etcd,
            workers=workers,
            pools={"web": {}},
            **settings,
        )
        self.kube, self.clock = self.fakes.kube, self.fakes.clock
        self.reboots, self.scheduler = FakeReboots(self), FakeScheduler(self.kube)
        self.prefetched: set[str] = set()
        # The hosts that are off, and the units that start when they boot.
        self.off: dict[str, set[str]] = {}
        self.fakes.playbooks.programs["prefetch.yml"] = self._prefetch
        self.fakes.playbooks.fail = lambda _, name: "UNREACHABLE: no route to host" if name in self.off else ""
        for name, node in self.kube.of("Node").items():
            if name.startswith("w"):
                self.machines[name].files["/var/lib/scaler/worker.json"] = json.dumps({"claim": {"node": name}})
            else:
                node["spec"]["taints"] = [{"key": "node-role.kubernetes.io/master", "effect": "NoSchedule"}]
        self.scheduler.scale(3)
        self.files_on_hosts = FilesOnHosts(self)

    @staticmethod
    def host(name: str) -> Host:
        return FakeControlPlane.host(name).model_copy(update={"pool": "web" if name.startswith("w") else None})

    def ready(self, address: str) -> bool:
        """Do not read the certificates for each request: none expires here."""
        return FakeControlPlane.ready(self, address)

    def power_off(self, name: str) -> None:
        """Stop everything on a host; the VIP moves, and its Node is not Ready."""
        machine = self.machines[name]
        self.off.setdefault(name, set(machine.units))
        if KEEPALIVED in machine.units:
            self._stop(machine, KEEPALIVED)
        machine.units.clear()
        self.etcd.stop(machine.host.address)
        self._set_power(name, on=False)

    def power_on(self, name: str) -> None:
        machine = self.machines[name]
        machine.units |= self.off.pop(name)
        if ETCD in machine.units:
            self.etcd.start(name, machine.host.address)
        self.reboots.stuck.discard(name)
        self._set_power(name, on=True)

    def state(self) -> dict[str, Any]:
        """Return a copy of everything that a command can change."""
        self.kube.get(resources.PODS)
        parts = {
            "inventory": (self.directory / "hosts.yml").read_text(),
            "objects": self.kube.objects,
            "hosts": {name: (each.files, each.units, each.lists) for name, each in self.machines.items()},
            "workers": (self.fakes.playbooks.hosts, [each.running for each in self.fakes.ssh.machines.values()]),
            "certificates": list(self.files().values()),
            "etcd": (self.etcd.all, self.etcd.led_by),
            "load balancers": (self.holder, [(each.servers, each.drained) for each in self.balancers.values()]),
            "restarts": (self.restarts, self.reboots.log),
            "prefetched": self.prefetched,
        }
        return copy.deepcopy(parts)

    def _read(self) -> Cluster:
        cluster = super()._read()
        groups = {group: tuple(map(self._with_variables, getattr(cluster, group))) for group in self.groups()}
        return cluster.model_copy(update=groups)

    def _with_variables(self, host: Host) -> Host:
        variables = self.role_variables.get("all", {}) | self.role_variables.get(host.name, {})
        return host.model_copy(update={"variables": host.variables | variables}) if variables else host

    def _set_power(self, name: str, *, on: bool) -> None:
        self.fakes.ssh.machines[name].unreachable = not on
        self._endpoints()
        if name in self.balancers:
            self.balancers[name].runs = on
        if name in self.kube.of("Node"):
            self.reboots.set_ready(name, "True" if on else "Unknown")

    def _joined(self, playbook: str, name: str) -> None:
        machine = self.machines[name]
        machine.claim = machine.claim or self.fakes.playbooks.hosts[name].variables["scaler_claim"]
        if name.startswith("w"):
            machine.files.setdefault("/var/lib/scaler/worker.json", json.dumps({"claim": {"node": name}}))
        super()._joined(playbook, name)

    def _issue(self, host: Host, *, etcd_only: bool = False) -> dict[str, bytes]:
        """Issue the credentials once for all tests, since that takes longer than most commands."""
        key = host.name, etcd_only, self.adds_to, (self.settings.pki_dir / "ca.crt").read_bytes()
        if key not in _ISSUED:
            _ISSUED[key] = super()._issue(host, etcd_only=etcd_only)
        return _ISSUED[key]

    def _prefetch(self, host: Host, *_: object) -> str:
        self.prefetched.add(host.name)
        return ""
