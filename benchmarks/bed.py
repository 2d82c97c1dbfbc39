"""The hosts that are measured on: a lab with one master, whose workers go back to standby after each measurement."""

from __future__ import annotations

import io
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from ruamel.yaml import YAML

from benchmarks.program import Scaler
from benchmarks.samples import ROOT
from scaler.clients.kube import Kube, resources
from scaler.clients.local.store import Binary
from scaler.errors import LabError
from scaler.install import node_access
from scaler.lab import lab
from scaler.lab.layout import Lab
from scaler.lab.roles import WORKER, role_of
from scaler.lab.tools import within
from scaler.session.session import read_cluster

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.lab.machine import LabMachine

_NAMESPACE_SECONDS = 60.0


class Bed:
    """The first workers of a lab, beside a master that runs.

    ``options`` are for ``lab up``, and ``installer`` is the checkout whose scaler creates the cluster.
    """

    def __init__(self, name: str, workers: int, *options: str, create: bool = False, installer: Path = ROOT) -> None:
        self.lab, self.scaler = Lab(name), Scaler(name)
        self.variables_file = self.lab.inventory / "group_vars" / "all.yml"
        self.scaler.forget()
        if create:
            lab.down(name)
            self.scaler.run("lab", "up", "--name", name, "--workers", str(workers), *options)
        self.workers = tuple(host for host in lab.find_hosts(name) if role_of(host.name) == WORKER)[:workers]
        if len(self.workers) < workers:
            raise LabError(f"lab {name} has too few workers", hint=f"scaler lab up --name {name} --workers {workers}")
        if not (self.lab.inventory / "admin.kubeconfig").exists():
            Scaler(name, checkout=installer).change("init")
        self._leave_dns_in_place()
        self.cluster = read_cluster(str(self.lab.inventory))
        settings = self.cluster.settings
        self.store = Path(settings.binaries)
        self.kubectl = self.store / Binary("kubernetes", settings.kubernetes_version, "amd64", "kubectl").path
        self.kube = Kube.connect(settings.admin_kubeconfig)
        self._standby = self._all_on_standby()
        self._used = set() if create else {host.name for host in self.workers}

    def _leave_dns_in_place(self) -> None:
        """Keep joins from moving CoreDNS to the workers, where each reset would destroy it."""
        text = self.variables_file.read_text()
        self.variables_file.write_text(re.sub(r"(?m)^coredns_image:", r"# \g<0>", text))

    def _all_on_standby(self) -> bytes:
        """Return the inventory's file as it was before any of the workers was added."""
        text = self.cluster.hosts_file.read_bytes()
        tree = YAML().load(text)
        groups = tree["all"]["children"]
        joined = [host.name for host in self.workers if host.name in (groups["workers"]["hosts"] or ())]
        if not joined:
            return text
        moved = {name: groups["workers"]["hosts"].pop(name) for name in joined}
        groups["standby"]["hosts"] = {**moved, **(groups["standby"]["hosts"] or {})}
        file = io.BytesIO()
        YAML().dump(tree, file)
        return file.getvalue()

    def use(self, hosts: Sequence[LabMachine]) -> None:
        """Note that ``hosts`` are about to be changed."""
        self._used |= {host.name for host in hosts}

    def reset(self, hosts: Sequence[LabMachine]) -> None:
        """Let ``hosts`` be freshly installed, and unknown to the cluster; the inventory stays as it is."""
        used = [host for host in hosts if host.name in self._used]
        reinstall(used)
        # Last, since a kubelet that is just starting registers its Node.
        self.kube.delete(resources.NODES, [host.name for host in used], wait=True)
        # The kubelets of the other contenders register themselves.
        node_access.admit(self.kube, [host.name for host in hosts])
        self._used -= {host.name for host in used}
        # The namespace of the last smoke tests is deleted in the background; the next run must not pay for it.
        within(_NAMESPACE_SECONDS, lambda: not self._has_smoke_tests(), every=0.25)

    def standby(self) -> None:
        """Reset all workers, and put them on standby in the inventory."""
        self.reset(self.workers)
        self.cluster.hosts_file.write_bytes(self._standby)

    def _has_smoke_tests(self) -> bool:
        spaces = self.kube.get(resources.NAMESPACES)
        return any(space["metadata"]["name"].startswith("scaler-verify-") for space in spaces)


def ssh(where: Lab, host: LabMachine) -> list[str]:
    """Return the argv of a plain ssh to ``host``, without its command."""
    options = {
        "UserKnownHostsFile": where.known_hosts,
        "GlobalKnownHostsFile": "/dev/null",
        "StrictHostKeyChecking": "yes",
        "BatchMode": "yes",
        "ControlPath": "none",
    }
    given = [word for key, value in options.items() for word in ("-o", f"{key}={value}")]
    return ["ssh", "-F", "/dev/null", "-i", str(where.client_key), *given, f"root@{host.address}"]


def reinstall(hosts: Sequence[LabMachine]) -> None:
    """Give ``hosts`` new disks, and wait until they have booted."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(_reinstall, hosts))


def _reinstall(host: LabMachine) -> None:
    try:
        host.reset()
    except LabError:
        # A disk may be busy for some seconds on a loaded machine.
        host.reset()
    host.power_on()
    host.exec(["systemctl", "is-system-running", "--wait"], check=False)
