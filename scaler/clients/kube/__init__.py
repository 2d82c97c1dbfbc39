"""The Kubernetes API over HTTPS: the client, its errors, and the reads that every change starts with."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import resources
from scaler.clients.kube.errors import (
    AlreadyExistsError,
    CommandError,
    ExpiredError,
    ForbiddenError,
    InvalidError,
    KubeError,
    NoAnswerError,
    NotFoundError,
    NotReadyError,
    ObjectChangedError,
    PluginError,
    SilentServerError,
    TooManyRequestsError,
    UnauthorizedError,
    UnknownResourceError,
    WebhookError,
)
from scaler.clients.kube.kubeconfig import WITHOUT_PROXY
from scaler.model.state import ClusterState, Csr, Node
lazy from scaler.clients.kube.client import JsonObject, Kube

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

__all__ = [
    "WITHOUT_PROXY",
    "AlreadyExistsError",
    "CommandError",
    "ExpiredError",
    "ForbiddenError",
    "InvalidError",
    "JsonObject",
    "Kube",
    "KubeError",
    "NoAnswerError",
    "NotFoundError",
    "NotReadyError",
    "ObjectChangedError",
    "PluginError",
    "SilentServerError",
    "TooManyRequestsError",
    "UnauthorizedError",
    "UnknownResourceError",
    "WebhookError",
]


def cluster_uid(kube: Kube) -> str | None:
    """Return the UID of kube-system. Clusters can share a name, addresses and a CA, but not this UID."""
    namespace = kube.find(resources.NAMESPACES, "kube-system")
    return namespace["metadata"].get("uid") if namespace else None


def nodes(kube: Kube, names: Iterable[str] = ()) -> list[Node]:
    """Return Nodes, all or those named."""
    wanted = list(names)
    return [Node.model_validate(item) for item in kube.get(resources.NODES, wanted)] if wanted else [*each_node(kube)]


def each_node(kube: Kube) -> Iterator[Node]:
    """Yield all Nodes; a caller that stops early reads only the first pages."""
    return kube.scan(resources.NODES, Node)


def node_metadata(kube: Kube, labels: str = "") -> list[Node]:
    """Return the Nodes that match ``labels`` without their spec and status, which are most of their size."""
    return list(kube.scan(resources.NODES, Node, labels=labels, metadata_only=True))


class NodeRow(NamedTuple):
    """What ``kubectl get nodes -o wide`` shows of a Node."""

    ready: bool
    internal_ip: str


def node_rows(kube: Kube) -> dict[str, NodeRow]:
    """Return the row of each Node by its name, which is a small part of the whole Node."""
    return {
        row["Name"]: NodeRow("Ready" in row["Status"].split(","), row["Internal-IP"].removeprefix("<none>"))
        for row in kube.table(resources.NODES)
    }


def nodes_with_label(kube: Kube, label: str, value: str) -> list[Node]:
    """Return the Nodes whose ``label`` has this ``value``."""
    return list(kube.scan(resources.NODES, Node, labels=f"{label}={value}"))


def csrs(kube: Kube) -> list[Csr]:
    """Return every CertificateSigningRequest."""
    return list(kube.scan(resources.CSRS, Csr))


def inspect(kube: Kube) -> ClusterState:
    """Read the Nodes and the server's version, from which a plan is made."""
    return ClusterState(server_version=kube.version(), nodes=tuple(nodes(kube)))
