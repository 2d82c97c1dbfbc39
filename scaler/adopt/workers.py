"""Build the model of a worker from the workers of a cluster, and what its control plane does for new nodes."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import PreflightError, ScalerError
from scaler.gateways.ssh import each
from scaler.model.worker_model import ControlPlane
from scaler.reference import worker
from scaler.reference.build import build

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.adopt.hosts import Login
    from scaler.adopt.model import ClusterReading
    from scaler.gateways.ssh import Ssh
    from scaler.model.worker_model import WorkerModel
    from scaler.reference.worker import Worker

_MANAGER = "kube-controller-manager"


class Workers(NamedTuple):
    """The workers that were read, their model, and why others were not read or there is no model."""

    read: tuple[Worker, ...] = ()
    model: WorkerModel | None = None
    errors: tuple[str, ...] = ()


def inspect(ssh: Ssh, login: Login, seen: ClusterReading, pod_network: str, reference: str) -> Workers:
    """Read the Ready workers of ``seen``, and build the model of ``reference`` or of their majority."""
    nodes = {host.name: node for host in seen.workers if (node := seen.api.node_at(host.address)) and node.ready}

    def one(name: str) -> Worker:
        host = login.host(name, nodes[name].internal_ip)
        return worker.read(ssh, host, nodes[name], pod_network, daemonset=seen.api.network_daemonset)

    results = each(nodes, one).values()
    read = tuple(item for item in results if not isinstance(item, ScalerError))
    errors = tuple(item.message for item in results if isinstance(item, ScalerError))
    try:
        return Workers(read, build(read, control_plane(seen), reference) if read or reference else None, errors)
    except PreflightError as e:
        if reference:
            raise
        return Workers(read, None, (*errors, e.message))


def control_plane(seen: ClusterReading) -> ControlPlane:
    """Return what the masters do for a new node."""
    types = _flags(seen, "kube-apiserver", "kubelet-preferred-address-types", "Hostname")
    # Without a cloud provider a Node has only these two kinds of address.
    first = [re.findall("Hostname|InternalIP", text)[:1] for text in types]
    durations = [
        text
        for flag in ("cluster-signing-duration", "experimental-cluster-signing-duration")
        for text in _flags(seen, _MANAGER, flag, "")
    ]
    hours = [int(found[1] or 0) for text in durations if text and (found := re.match(r"(?:(\d+)h)?", text))]
    return ControlPlane(
        needs_names=["Hostname"] in first,
        allocates_pod_cidrs=any(text != "false" for text in _flags(seen, _MANAGER, "allocate-node-cidrs", "false")),
        network_daemonset=seen.api.network_daemonset,
        certificate_days=min(hours) // 24 if hours else ControlPlane().certificate_days,
    )


def _flags(seen: ClusterReading, component: str, flag: str, default: str) -> Iterator[str]:
    for master in seen.masters:
        if running := master.running(component):
            setting = running.flag(flag)
            yield setting.value if setting else default
