"""Read a running worker: its units, files and programs, and which of the files are credentials."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.install.reference.component_files import ComponentFiles, FoundFile, find
from scaler.model import entry_lines
from scaler.model.endpoints import first_ipv6
from scaler.model.worker_model import NodeValues

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.model.state import Node

_COMPONENTS = ("flanneld", "containerd", "crio", "dockerd", "cri-dockerd", "kubelet", "kube-proxy")


@dataclass
class RunningWorker:
    """A running worker of a cluster whose pods are in ``pod_network``."""

    node: Node
    setup: ComponentFiles
    pod_network: str

    def setting(self, flag: str, field: str = "", *, bare: str = "") -> str:
        """Return a setting of the running kubelet."""
        return self.setup.setting("kubelet", flag, field, bare=bare)

    def kubeconfig(self, component: str) -> str:
        """Return the path of a component's kubeconfig."""
        return self.setup.setting(component, "kubeconfig", "clientConnection.kubeconfig")

    @property
    def serving(self) -> tuple[str, str]:
        """The paths of the kubelet's serving certificate and key; empty if they are not configured."""
        return self.setting("tls-cert-file", "tlsCertFile"), self.setting("tls-private-key-file", "tlsPrivateKeyFile")

    @cached_property
    def files(self) -> dict[str, FoundFile]:
        """The worker's files, without the credentials that are issued for each new node."""
        own = {*map(self.kubeconfig, self.setup.commands), self.setting("bootstrap-kubeconfig"), *self.serving}
        return {path: file for path, file in self.setup.files.items() if path not in own}

    @cached_property
    def lines(self) -> list[str]:
        """The lines of all the worker's files."""
        return [line for file in self.files.values() for line in (file.text or "").split("\n")]

    @cached_property
    def values(self) -> NodeValues:
        """The worker's name, addresses and pod CIDRs; a pod CIDR that its Node lacks is taken from its files."""
        node = self.node
        written = [cidr for line in self.lines if not self.route(line) for cidr in re.findall(entry_lines.CIDR, line)]
        parts = [each for each in written if entry_lines.is_pod_cidr(each, self.pod_network)]
        # Prefer the longest prefix: kube-proxy's configuration may name a larger part of the pod network.
        cidrs = [*node.spec.pod_cidrs, *sorted(parts, key=lambda each: -int(each.partition("/")[2]))]
        cidr = next((each for each in cidrs if (":" in each) == (":" in node.internal_ip)), "")
        return NodeValues(node.name, node.internal_ip, node.internal_ip6, cidr, first_ipv6(cidrs))

    @property
    def routes(self) -> dict[str, str]:
        """The worker's own pod CIDRs and the pod CIDRs in its routes, by node address."""
        in_kernel = entry_lines.pod_routes(self.setup.gateways, self.pod_network)
        return in_kernel | dict(filter(None, map(self.route, self.lines))) | self.values.routes

    def route(self, line: str) -> tuple[str, str] | None:
        """Return address and pod CIDR of a node, if ``line`` sets the route to its pods."""
        return entry_lines.route(line, self.pod_network)


def read(
    ssh: Ssh,
    host: Host,
    node: Node,
    pod_network: str,
    *,
    daemonset: bool,
    paths: Iterable[str] = (),
    secrets: bool = False,
) -> RunningWorker:
    """Read the worker on ``host``, and the extra ``paths``.

    With ``daemonset``, a DaemonSet sets up the pod network, so the CNI configuration and route units are left out.
    """
    network = "" if daemonset else pod_network
    found = find(ssh, host, _COMPONENTS, pod_network=network, paths=paths, secrets=secrets)
    worker = RunningWorker(node, found, pod_network)
    if worker.kubeconfig("kubelet") not in found.kubeconfigs:
        raise PreflightError(f"{host.name}: no systemd service runs a kubelet with a kubeconfig there")
    return worker
