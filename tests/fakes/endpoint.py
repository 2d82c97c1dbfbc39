"""A cluster whose components connect to the servers in real kubeconfigs, and whose inventory has its endpoint."""

from __future__ import annotations

import json
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from scaler.host.change import endpoint as script
from scaler.host.read.endpoint import read_files
from scaler.pki import bundles
from scaler.pki.names import names_in
from tests.fakes.certificates import CertifiedCluster, certificates_of
from tests.fakes.control_plane import parse_yaml
from tests.fakes.ssh import request_of

if TYPE_CHECKING:
    from pathlib import Path

    from cryptography import x509

    from scaler.model.inventory import Cluster, Host
    from tests.fakes.control_plane import Machine

CLIENTS = ("kubelet", "kube-proxy")


def _server_in(kubeconfig: Path) -> str:
    return str(parse_yaml(kubeconfig.read_text())["clusters"][0]["cluster"]["server"])


@lru_cache
def _names_of(certificate: x509.Certificate) -> set[str]:
    return names_in(bundles.as_pem(certificate))


class MovingCluster(CertifiedCluster):
    """An API server ``reloads`` its certificate. A kubelet renews its Lease while its server serves it.

    ``forwards`` has the master behind each load balancer of the site. The kubelets in ``proxied`` reach only a master.
    """

    def __init__(self, directory: Path, *new: str, **more: Any) -> None:
        self.reloads = True
        self.forwards: dict[str, str] = {}
        self.proxied: set[str] = set()
        self._has_variables = False
        super().__init__(directory, *new, **more)
        self.variables = directory / "group_vars/all.yml"
        self.variables.parent.mkdir(exist_ok=True)
        with self.variables.open("a") as file:
            file.write(f"api_endpoint: {self.settings.api_endpoint}\n")
            if self.settings.vip:
                file.write(f"vip: {self.settings.vip}\n")
        self._has_variables = True
        self.context.cluster = self._read()

    def servers(self, host: str) -> set[str]:
        """Return HOST:PORT of each server to which the running components of ``host`` connect."""
        return {server.removeprefix("https://") for _, server in self.machines[host].kubeconfigs.values()}

    def cut_off(self) -> list[str]:
        """Return the hosts with a component whose server does not serve it."""
        return [name for name in self.services if any(map(self._unreached, self.servers(name)))]

    def served_names(self, master: str) -> set[str]:
        return set(_names_of(self.loaded[master, "kube-apiserver"][0]))

    def power(self, name: str, *, on: bool) -> None:
        self.fakes.ssh.machines[name].unreachable = not on

    def ready(self, address: str) -> bool:
        machine = self._at(address)
        return bool(machine and not self.fakes.ssh.machines[machine.host.name].unreachable and super().ready(address))

    def _has_clients(self, balancer: str) -> bool:
        """A new load balancer has no clients while all hosts use the inventory's endpoint or a master."""
        used = {server for name in self.services for server in self.servers(name)} - {self.settings.api_endpoint}
        is_new = balancer not in self.groups()["loadbalancers"]
        return any(map(self.balancer_at, used)) if is_new else super()._has_clients(balancer)

    def _certificate(self, master: str) -> bytes:
        return bundles.as_pem(self.loaded[master, "kube-apiserver"][0])

    def _read(self) -> Cluster:
        cluster = super()._read()
        if not self._has_variables:
            return cluster
        values = {"vip": None, "masters_are_loadbalancers": False} | parse_yaml(self.variables.read_text())
        return cluster.model_copy(update={"settings": cluster.settings.model_copy(update=values)})

    def _install_files(self, host: Host, shared: bytes) -> None:
        super()._install_files(host, shared)
        if "kube-proxy" not in self.services[host.name]:
            return
        server = self.settings.endpoint_for(host, master=host in self.context.cluster.masters)
        text = (self.place(host.name) / "kube-proxy.kubeconfig").read_text().replace("api:6443", server)
        for name in CLIENTS:
            (self.place(host.name) / f"{name}.kubeconfig").write_text(text)

    def _load(self, host: str, name: str) -> None:
        super()._load(host, name)
        if name in CLIENTS:
            path = self.place(host) / f"{name}.kubeconfig"
            self.machines[host].kubeconfigs[name] = (str(path), _server_in(path))

    def _masters_behind(self, server: str) -> list[str]:
        front = self.balancer_at(server)
        addresses = front.sends_to if front else {self.forwards.get(server, server.removesuffix(":6443"))}
        return [name for name, m in self.machines.items() if m.host.address in addresses and self.ready(m.host.address)]

    def _unreached(self, server: str) -> str:
        server = server or _server_in(self.settings.admin_kubeconfig).removeprefix("https://")
        masters, name = self._masters_behind(server), server.rpartition(":")[0]
        if any(name not in self.served_names(each) for each in masters):
            return f"certificate is not valid for {name}"
        return "" if masters else "dial tcp: connect: connection refused"

    def _asked(self, machine: Machine, ask: dict[str, Any]) -> str:
        server = f"{ask['address']}:{ask['port']}"
        return self._unreached(server) if server in self.forwards else super()._asked(machine, ask)

    def _served(self, target: Machine, port: int, ask: dict[str, Any]) -> str:
        if (target.host.name, "kube-apiserver") in self.loaded:
            target.files["/etc/kubernetes/pki/apiserver.crt"] = self._certificate(target.host.name).decode()
        return super()._served(target, port, ask)

    def _shown(self, address: str, port: int) -> str:
        masters = self._masters_behind(f"{address}:{port}")
        return self.certificate or (self._certificate(masters[0]).decode() if masters else super()._shown("", port))

    def _run_script(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        module, _, function = argv[-1].partition(".")
        if module != "endpoint":
            return super()._run_script(host, argv, stdin)
        place = self.place(host.name)
        if function != "read":
            self._did(f"{function} {host.name}")
        with self._guard:
            if function == "read":
                self._renew_lease(host.name)
                paths = {
                    name: [str(place / f"{name}.kubeconfig")] for name in CLIENTS if name in self.services[host.name]
                }
                services = self._read_host(host.name, str(place / "records"))["services"]
                result = read_files(paths, str(place / "records")) | {"services": services}
            else:
                result = getattr(script, function)(**request_of(stdin), records=str(place / "records"))
                self.date_files()
                if self.reloads and (loaded := self.loaded.get((host.name, "kube-apiserver"))):
                    loaded[0] = certificates_of(place / "apiserver.crt")[0]
        return SshResult(0, json.dumps(result), "")

    def _renew_lease(self, host: str) -> None:
        if "kubelet" not in self.machines[host].kubeconfigs:
            return
        server = self.machines[host].kubeconfigs["kubelet"][1].removeprefix("https://")
        if not self._unreached(server) and not (host in self.proxied and self.balancer_at(server)):
            self.fakes.kube.objects["Lease", "kube-node-lease", host] = {
                "kind": "Lease",
                "metadata": {"name": host, "namespace": "kube-node-lease"},
                "spec": {"renewTime": self.fakes.clock.now().isoformat()},
            }
