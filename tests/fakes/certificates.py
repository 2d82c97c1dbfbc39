"""A control plane whose hosts have real files with certificates, and services that load them when they start."""

from __future__ import annotations

import json
import os
import time
from datetime import timedelta
from functools import lru_cache
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from scaler.host.change import renewal
from scaler.host.read import certificates as reading
from scaler.install import credentials
from scaler.pki import bundles
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, Pair, issue
from tests.certificates import with_end
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.ssh import request_of

if TYPE_CHECKING:
    from collections.abc import Iterable

    from cryptography import x509

    from scaler.model.inventory import Host

CAS = ("ca.crt", "etcd-ca.crt", "front-proxy-ca.crt")
# The files that each service names; it serves the first one.
FILES = {
    "etcd": ("etcd-server.crt", "etcd-peer.crt", "etcd-ca.crt"),
    "kube-apiserver": ("apiserver.crt", "etcd-client.crt", "front-proxy-client.crt", "shared.crt", *CAS),
    "kube-controller-manager": ("controller-manager.kubeconfig",),
    "kubelet": ("kubelet-server-current.pem", "ca.crt"),
    "kube-proxy": ("kube-proxy.kubeconfig",),
}


class CertifiedCluster(FakeControlPlane):
    """The scripts for hosts work on a directory for each. An API server is not ready with an expired certificate.

    ``restarts`` are host and service of each restart, ``fails`` those that end with an error, ``in_pods`` those without
    a unit. Time passes for the certificates with ``end_in``, which also cuts all connections.
    """

    def __init__(self, directory: Path, *new: str, **more: Any) -> None:
        self.loaded: dict[tuple[str, str], list[x509.Certificate]] = {}
        super().__init__(directory, *new, **more)
        self.now = self.fakes.clock.now()
        self.started: dict[tuple[str, str], float] = {}
        self.loopback: dict[str, bytes] = {}
        self.restarts: list[tuple[str, str]] = []
        self.fails: set[tuple[str, str]] = set()
        self.in_pods: set[tuple[str, str]] = set()
        self.clock_offsets: dict[str, float] = {}
        self._ticks = count(int(time.time()) - 10**6, 10)
        self._dated: dict[str, float] = {}
        cluster, self._ca = self.context.cluster, self.pair("ca")
        self._shared = issue(self._ca, CertificateSubject("service-accounts"), [CLIENT], self.now).certificate
        self.services: dict[str, list[str]] = {}
        for hosts, names in (
            (cluster.etcd, ["etcd"]),
            (cluster.masters, ["kube-apiserver", "kube-controller-manager"]),
            ((*cluster.masters, *cluster.workers), ["kubelet", "kube-proxy"]),
        ):
            for host in hosts:
                self.services.setdefault(host.name, []).extend(names)
        for name in self.services:
            self._install_files(self.host(name), self._shared)
        self.fakes.ssh.programs.insert(0, self._run_script)
        self.cut_connections()

    def place(self, host: str) -> Path:
        return self.directory / "hosts" / host

    def pair(self, name: str) -> Pair:
        return credentials.read_pair(self.settings.pki_dir, name)

    def files(self) -> dict[Path, bytes]:
        """Return all files with certificates or keys, also those of this machine."""
        paths = [
            *self.directory.glob("hosts/*/*.*"),
            *self.settings.pki_dir.glob("*.*"),
            self.settings.admin_kubeconfig,
        ]
        return {path: path.read_bytes() for path in paths}

    def in_use(self) -> list[x509.Certificate]:
        """Return the certificates in all files and in all processes."""
        stored = [each for path in self.files() for each in certificates_of(path)]
        return stored + [each for (_, name), own in self.loaded.items() for each in own if name != "etcd"]

    def end_in(self, days: float, hosts: Iterable[str] = (), *, cas: bool = False) -> None:
        """Let the leaves of ``hosts``, or all, end in ``days``; with ``cas`` also the CAs."""
        pairs = [self.pair(name) for name in credentials.CA_NAMES]
        ends, known = self.now + timedelta(days=days), dict[str, str]()

        def change(block: str) -> str:
            if not cas and bundles.certificates(block)[0] in bundles.certificates(b"".join(p[0] for p in pairs)):
                return block
            return known.setdefault(block, with_end(block, pairs, ends).strip())

        for path, content in self.files().items():
            if not hosts or path.parent.name in hosts:
                path.write_text(reading.rewrite(content.decode(), change))
        self.cut_connections()

    def cut_connections(self) -> None:
        self.date_files()
        for host, names in self.services.items():
            for name in names:
                self._load(host, name)

    def ready(self, address: str) -> bool:
        machine = self._at(address)
        if not self.loaded or machine is None:
            return super().ready(address)
        valid = [
            self._is_valid([*certificates_of(self.place(host) / "etcd-peer.crt"), self.loaded[host, "etcd"][-1]])
            for host, names in self.services.items()
            if "etcd" in names
        ]
        own = self.loaded.get((machine.host.name, "kube-apiserver"), [])
        return super().ready(address) and self._is_valid(own) and sum(valid) > len(valid) / 2

    def _unreached(self, server: str) -> str:
        valid = not self.loaded or self._is_valid(certificates_of(self.settings.admin_kubeconfig))
        return super()._unreached(server) if valid else "tls: expired certificate"

    def _is_valid(self, certificates: Iterable[x509.Certificate]) -> bool:
        return all(each.not_valid_after_utc > self.now for each in certificates)

    def _install_files(self, host: Host, shared: bytes) -> None:
        cluster = self.context.cluster
        files = self._issue(host) | {"shared.crt": shared}
        serving = issue(self._ca, CertificateSubject(host.name, dns=(host.name,)), [SERVER], self.now)
        proxy = issue(self._ca, CertificateSubject("system:kube-proxy"), [CLIENT], self.now)
        files["kubelet-server-current.pem"] = b"".join(serving)
        files["kube-proxy.kubeconfig"] = credentials.render_kubeconfig(cluster, "proxy", proxy, "https://api:6443")
        self.place(host.name).mkdir(parents=True, exist_ok=True)
        wanted = {file for name in self.services[host.name] for file in FILES[name]}
        for name in wanted | ({"ca.key"} if "kube-apiserver" in self.services[host.name] else set()):
            (self.place(host.name) / name).write_bytes(files[name])

    def date_files(self) -> None:
        """Give the files that were written meanwhile a time of this cluster, in which no two events are at once."""
        for path in self.directory.glob("hosts/*/*.*"):
            if self._dated.get(str(path)) != path.stat().st_mtime:
                self._dated[str(path)] = tick = next(self._ticks)
                os.utime(path, (tick, tick))

    def _load(self, host: str, name: str) -> None:
        self.started[host, name] = next(self._ticks)
        self.loaded[host, name] = [each for file in FILES[name] for each in certificates_of(self.place(host) / file)]
        if name == "kube-apiserver":
            self.loopback[host] = issue(self._ca, CertificateSubject("loopback"), [SERVER], self.now).certificate

    def _run_script(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        script, _, function = argv[-1].partition(".")
        if script not in {"certificates", "renewal"} and argv[-1] != "units.restart":
            return None
        request, records = request_of(stdin), str(self.place(host.name) / "records")
        # A master that has joined since has no certificates here, so the fake of the control plane restarts it.
        if request.get("unit") == APISERVER and "kube-apiserver" not in self.services.get(host.name, ()):
            return None
        if script != "certificates":
            self._did(f"{function} {host.name} {request.get('name', '')}".strip())
        with self._guard:
            if function == "read":
                result = self._read_host(host.name, records)
            elif function == "read_keys":
                result = reading.read_keys(**request)
            elif function == "restart":
                result = self._restart(host.name, request["name"])
            else:
                result = getattr(renewal, function)(**request, records=records)
                self.date_files()
        return SshResult(0, json.dumps(result), "")

    def _restart(self, host: str, name: str) -> dict[str, str]:
        if f"{name}.service" == APISERVER or (name == "etcd" and "kube-apiserver" in self.services[host]):
            self._stopped(self.machines[host], "restarted")
        self.restarts.append((host, name))
        if (host, name) in self.fails:
            self.started[host, name] = 0
            return {"error": f"Job for {name}.service failed"}
        self._load(host, name)
        return {"error": ""}

    def _install_joined_worker(self, host: str) -> None:
        self.services[host] = ["kubelet", "kube-proxy"]
        self._install_files(self.host(host), self._shared)
        self.date_files()
        for name in self.services[host]:
            self._load(host, name)

    def _read_host(self, host: str, records: str) -> dict[str, Any]:
        if host not in self.services and host in self.fakes.kube.of("Node"):
            self._install_joined_worker(host)
        installed = self.services.get(host, [])
        paths = {name: [str(self.place(host) / file) for file in FILES[name]] for name in installed}
        services = {}
        for name, (first, *_) in paths.items():
            shown = certificates_of(Path(first)) if name == "etcd" else self.loaded[host, name]
            pems = [(False, bundles.as_pem(shown[0]))] if name in reading.SERVERS else []
            pems += [(True, self.loopback[host])] if name == "kube-apiserver" else []
            served = [{"address": "::1", "port": 1, "loopback": own, "certificate": pem.decode()} for own, pem in pems]
            started = self.started[host, name]
            unit = "" if (host, name) in self.in_pods else f"{name}.service"
            services[name] = {"unit": unit, "started": started, "served": served if started else []}
        found = reading.read_files(paths, [], records)
        # The files and the processes have the times of this machine; move them all to the clock of the test.
        shift = self.fakes.clock.now().timestamp() + self.clock_offsets.get(host, 0) - found["time"]
        for each, key in (
            *((s, "started") for s in services.values()),
            *((f, "modified") for f in found["files"].values()),
        ):
            each[key] = each[key] and each[key] + shift
        return {**found, "time": found["time"] + shift, "services": services}


def certificates_of(path: Path) -> list[x509.Certificate]:
    return list(_parse(path.read_bytes()))


@lru_cache
def _parse(content: bytes) -> list[x509.Certificate]:
    return bundles.certificates("\n".join(reading.certificates_in(content.decode())))
