"""The Kubernetes API over HTTPS: the client, its errors, and the reads that every change starts with."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways.kube import resources
from scaler.gateways.kube.client import JsonObject, Kube
from scaler.gateways.kube.errors import (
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
from scaler.gateways.kube.kubeconfig import WITHOUT_PROXY
from scaler.model.state import ClusterState, Csr, Node

if TYPE_CHECKING:
    from collections.abc import Iterable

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


def nodes(kube: Kube, names: Iterable[str] = ()) -> list[Node]:
    """Return Nodes, all or those named."""
    return [Node.model_validate(item) for item in kube.get(resources.NODES, names)]


def nodes_with_label(kube: Kube, label: str, value: str) -> list[Node]:
    """Return the Nodes whose ``label`` has this ``value``."""
    return [Node.model_validate(item) for item in kube.get(resources.NODES, labels=f"{label}={value}")]


def csrs(kube: Kube) -> list[Csr]:
    """Return every CertificateSigningRequest."""
    return [Csr.model_validate(item) for item in kube.get(resources.CSRS)]


def inspect(kube: Kube) -> ClusterState:
    """Read the Nodes and the server's version, from which a plan is made."""
    return ClusterState(server_version=kube.version(), nodes=tuple(nodes(kube)))
