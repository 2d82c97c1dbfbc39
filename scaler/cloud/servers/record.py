"""Record in the cluster which servers scaler has added, so that no checkout reinstalls them twice or terminates them.

A server's entry is written before its request is sent, and stays when its node is removed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import ValidationError

from scaler.clients.kube import resources
from scaler.errors import AmbiguousError, CloudError, PreflightError, UnreachableError
from scaler.model.base import Value
from scaler.model.pools import Operation

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.clients.kube import Kube

NAMESPACE = "kube-system"
NAME = "scaler-added-servers"


class ServerEntry(Value):
    """One server. It is ``pending`` until a run has seen it join or fail; ``operation`` is the cloud's response."""

    version: Literal[1] = 1
    pending: bool = True
    operation: Operation | None = None


def read(kube: Kube) -> dict[str, ServerEntry]:
    """Return the entries by instance ID; one that is not understood counts as pending."""
    stored = kube.find(resources.CONFIG_MAPS, NAME, namespace=NAMESPACE) or {}
    entries = {}
    for server, text in (stored.get("data") or {}).items():
        try:
            entries[server] = ServerEntry.model_validate_json(text)
        except ValidationError:
            entries[server] = ServerEntry()
    return entries


def must_be_writable(kube: Kube) -> None:
    """Raise PreflightError if the kubeconfig may not write the record."""
    for verb, name in (("create", ""), ("patch", NAME)):
        if not kube.can_i(verb=verb, resource="configmaps", namespace=NAMESPACE, name=name):
            raise PreflightError(
                f"the kubeconfig may not {verb} the ConfigMap {NAMESPACE}/{NAME}, which lists the added servers",
                hint="grant get, create and patch for it",
            )


def send_once(kube: Kube, servers: Sequence[str], send: Callable[[], Operation]) -> Operation:
    """Record ``servers`` as pending, and ``send`` their request; they stay pending unless the cloud refuses it."""
    earlier = read(kube)
    _write(kube, servers, ServerEntry())
    try:
        operation = send()
    except AmbiguousError:
        raise
    except CloudError, UnreachableError:
        for server in servers:
            _write(kube, [server], earlier.get(server))
        raise
    # Every entry would have all servers of the request.
    short = Operation.model_validate(operation.model_dump(exclude={"instances", "troubles", "more"}))
    _write(kube, servers, ServerEntry(operation=short))
    return operation


def settle(kube: Kube, servers: Iterable[str]) -> None:
    """Record that ``servers`` have joined or failed; a machine that scaler did not add gets no entry."""
    _write(kube, read(kube).keys() & set(servers), ServerEntry(pending=False))


def _write(kube: Kube, servers: Iterable[str], entry: ServerEntry | None) -> None:
    """Store ``entry`` for ``servers``; None deletes their entries."""
    text = entry.model_dump_json(exclude_none=True) if entry else None
    if data := dict.fromkeys(servers, text):
        metadata = {"name": NAME, "namespace": NAMESPACE}
        kube.apply([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}])
