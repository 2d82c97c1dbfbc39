from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Any, cast

import yaml

from scaler.model.network import MODULES, PROGRAMS
from scaler.network.cni import PLUGINS
from scaler.preflight import cni_plugins, disk, kernel
from scaler.session.session import Session
from tests.fakes.context import Fakes
from tests.fakes.etcd import FakeMemberDoor
from tests.fakes.kubelets import FakeKubelets
from tests.fakes.ssh import FakeMachine

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from pathlib import Path

    from scaler.clients.etcd import Etcd, Etcdctl
    from scaler.clients.kube import Kube
    from scaler.clients.local.store import Binary, Store
    from scaler.model.inventory import Host


def facts(host: Host, **more: Any) -> dict[str, Any]:
    """Return what the probe reports of a host that passes preflight, except its time."""
    number = host.address.rpartition(".")[2]
    defaults: dict[str, Any] = {
        "hostname": host.name,
        "machine_id": f"machine-{host.name}",
        "product_uuid": f"uuid-{host.name}",
        "macs": [f"02:00:00:00:00:{int(number):02x}"],
        "addresses": ["127.0.0.1", host.address],
        "arch": "x86_64",
        "os_id": "debian",
        "os_version": "12",
        "kernel": "6.1.0",
        "python": "3.11.2",
        "systemd": True,
        "cgroup": 2,
        "controllers": sorted(kernel.CONTROLLERS[2]),
        "swaps": [],
        "filesystems": ["ext4", "overlay"],
        "sysctls": dict.fromkeys(kernel.SYSCTLS, "1"),
        "listeners": [],
        "spaces": [{"path": path, "free": 1 << 40, "writable": True} for path in disk.NEEDED],
        "leftovers": [],
        "ca_digest": "",
        "receipt": {},
        "containerd": "1.6.20~ds1",
        "routes": ["default", "10.0.0.0/24"],
        "reach": [],
        "resolv_conf": True,
        "modules": dict.fromkeys(MODULES, "there"),
        "programs": list(PROGRAMS),
        "files": [f"{cni_plugins.DEFAULT}/{plugin}" for plugin in PLUGINS],
        "links": [
            {"name": "lo", "mtu": 65536, "addresses": ["127.0.0.1/8"]},
            {"name": "eth0", "mtu": 1500, "addresses": [f"{host.address}/24"]},
        ],
    }
    return {**defaults, **more}


class VerifiedStore:
    """A store that has everything; its kubelet says the version it is defaults to say."""

    def __init__(self, directory: Path, kubelet_version: str, real: Store | None = None) -> None:
        self.root = directory
        self._real = real
        self.from_releases = real is not None and real.from_releases
        self.error: Exception | None = None
        self._kubelet = directory / "kubelet"
        self._kubelet.write_text(f"#!/bin/sh\necho '{kubelet_version}'\n", encoding="utf-8")
        self._kubelet.chmod(0o755)

    @property
    def manifest(self) -> dict[str, str]:
        return self._real.manifest if self._real else {}

    def verify(self, binaries: Iterable[Binary], progress: Callable[[str], None]) -> None:
        del binaries, progress
        if self.error:
            raise self.error

    def trust(self, _digests: object) -> None:
        pass

    def digest(self, binary: Binary) -> str:
        if binary.component == "cni-plugins" or binary.name.endswith(".tar"):
            # apply compares these with the files on fake hosts, each of which contains its path in the store.
            return hashlib.sha256(binary.path.encode()).hexdigest()
        return f"sha-of-{binary.name}"

    def url_for_hosts(self, _binary: Binary) -> str:
        return ""

    def path(self, binary: Binary) -> Path:
        del binary
        return self._kubelet

    here = path


class FakeSession(Session):
    """A session whose clients lead to fakes, with kubelets that join."""

    fakes: Fakes
    kubelets: FakeKubelets

    @property
    def kube(self) -> Kube:
        return self.fakes.kube.at(self.server) if self.server else self.fakes.kube

    @property
    def etcd(self) -> Etcdctl:
        return cast("Etcdctl", self.fakes.etcd)

    def read_inventory(self) -> None:
        """Take the workers and the hosts on standby from the disk, as a new command does."""
        content, known = self.cluster.hosts_file.read_bytes(), self.cluster.hosts()
        groups = yaml.safe_load(content)["all"]["children"]
        listed = {name: (groups.get(name) or {}).get("hosts") or () for name in ("workers", "standby")}
        update = {group: tuple(known[name] for name in names if name in known) for group, names in listed.items()}
        self.cluster = self.cluster.model_copy(update={**update, "hosts_digest": hashlib.sha256(content).hexdigest()})

    def etcd_on(self, host: Host) -> Etcd:
        return FakeMemberDoor(self.fakes.etcd, host.address)

    def certificate_at(self, address: str, port: int) -> str:
        return self.fakes.shown(address, port)


class Opened:
    """The clients that are open already."""

    def __init__(self, result: FakeSession) -> None:
        self._made = result

    def __enter__(self) -> FakeSession:
        return self._made

    def __exit__(self, *_: object) -> None:
        pass


def session(directory: Path, new: Sequence[Host], **more: Any) -> FakeSession:
    """Return a session with one master and one old worker; the machines of ``new`` pass preflight."""
    fakes = Fakes(directory, new, **more)
    for each in new:
        fakes.ssh.machines[each.name].facts = facts(each)
    fakes.kube.add_node("m1", address="10.0.0.1", cidr="10.244.100.0/24")
    fakes.kube.add_node("w1", address="10.0.0.2", cidr="10.244.101.0/24")
    fakes.ssh.machines |= {name: FakeMachine({}) for name in ("m1", "w1") if name not in fakes.ssh.machines}
    result = FakeSession(
        cluster=fakes.context.cluster,
        ssh=cast("Any", fakes.ssh),
        playbooks=cast("Any", fakes.playbooks),
        store=cast(
            "Store", VerifiedStore(directory, f"Kubernetes v{fakes.context.cluster.settings.kubernetes_version}")
        ),
        clock=cast("Any", fakes.clock),
        scratch=fakes.context.scratch,
    )
    result.fakes = fakes
    result.kubelets = FakeKubelets(fakes.kube, fakes.ssh, fakes.playbooks, new)
    # The inventory as it is on the disk, so that it can be written at the end.
    cluster = fakes.context.cluster
    groups = {"masters": cluster.masters, "workers": cluster.workers, "standby": cluster.standby}
    children = {
        name: {"hosts": {host.name: {"ansible_host": host.address} for host in members}}
        for name, members in groups.items()
    }
    text = yaml.safe_dump({"all": {"children": children}}, sort_keys=False)
    (directory / "hosts.yml").write_text(text, encoding="utf-8")
    digest = hashlib.sha256(text.encode()).hexdigest()
    result.cluster = fakes.context.cluster = result.cluster.model_copy(update={"hosts_digest": digest})
    return result
