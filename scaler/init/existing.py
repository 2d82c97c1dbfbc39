"""Find an existing cluster on a host, so that ``scaler init`` never replaces one that scaler did not build."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from scaler.clients.local import user_files
from scaler.clients.ssh import host_script
from scaler.model.base import Value
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host

# The API server's port, and etcd's client and peer ports.
PORTS = (6443, 2379, 2380)
CA_FILE = "/etc/kubernetes/pki/ca.crt"


class Claim(Value):
    """The cluster for which scaler installed files on a host, and the digest of its CA."""

    cluster: str
    ca: str


class RunningComponent(Value):
    """A running component."""

    program: str
    pid: int


class UsedPort(Value):
    """A port in use, and the program that listens there."""

    port: int
    program: str


class EndpointState(Value):
    """Whether an API server answers, and whether its certificate is from the cluster's CA."""

    answers: bool
    trusted: bool


class ClusterTraces(Value):
    """The signs of an existing cluster on a host; ``claims`` are from scaler's receipts there, by bundle name."""

    ca: str
    claims: dict[str, Claim]
    processes: tuple[RunningComponent, ...]
    listeners: tuple[UsedPort, ...]
    data: str
    kubeconfigs: dict[str, str]
    endpoint: EndpointState


def inspect(ssh: Ssh, host: Host, cluster: Cluster) -> ClusterTraces:
    """Return the signs of an existing cluster on ``host``; nothing is changed."""
    settings = cluster.settings
    # The operator's own load balancer may exist before the cluster does.
    balancer_ports = () if settings.loadbalancer == "external" else (settings.api_port,)
    ca = _ca(cluster).decode("ascii", "ignore")
    request = {"wanted_ports": sorted({*PORTS, *balancer_ports}), "endpoint": settings.api_endpoint, "ca": ca}
    failed = "cannot check for an existing cluster"
    return host_script.read(ssh, host, "existing.read", request, ClusterTraces, failed=failed)


def conflicts(traces: ClusterTraces, host: Host, cluster: Cluster) -> Iterator[str]:
    """Yield each sign that ``host`` is in use by a cluster other than the one that scaler built from this inventory."""
    endpoint = cluster.settings.api_endpoint
    master = host in cluster.masters
    if traces.ca and not bundles.same_cluster(traces.ca, _ca(cluster)):
        yield f"{CA_FILE} is the CA of another cluster"
    if is_own(traces, host, cluster):
        if master and traces.endpoint.answers and not traces.endpoint.trusted:
            yield f"the API server at {endpoint} (api_endpoint) has a certificate of another CA"
        return
    yield from (f"{process.program} is running (process {process.pid})" for process in traces.processes)
    if not master and host not in cluster.etcd:
        return
    for listener in traces.listeners:
        yield f"port {listener.port} is in use" + (f" by {listener.program}" if listener.program else "")
    if traces.data:
        yield f"{traces.data} has data"
    for path, server in traces.kubeconfigs.items():
        yield f"the cluster of {path} answers at {server}"
    if master and traces.endpoint.answers:
        yield f"an API server answers at {endpoint} (api_endpoint) already"


def is_own(traces: ClusterTraces, host: Host, cluster: Cluster) -> bool:
    """Return whether scaler's records on ``host`` show that scaler installed it for this cluster.

    A master needs the record of a master: scaler also adds workers to clusters that it did not build.
    """
    names = {"master"} if host in cluster.masters else {"etcd"} if host in cluster.etcd else set(traces.claims)
    ca = _ca(cluster)
    claims = [claim for name, claim in traces.claims.items() if name in names and claim.cluster == cluster.name]
    # A CA rotation changes ca.crt, but not the digest in the receipt.
    return bool(ca) and any(
        claim.ca == hashlib.sha256(ca).hexdigest() or bundles.same_cluster(traces.ca, ca) for claim in claims
    )


def _ca(cluster: Cluster) -> bytes:
    path = cluster.settings.pki_dir / "ca.crt"
    return user_files.read_pem(path) if path.exists() else b""
