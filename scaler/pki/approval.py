"""Check that a certificate signing request is exactly the one that a node of this run sends when it joins."""

from __future__ import annotations

import base64
from typing import TYPE_CHECKING, NamedTuple

from scaler.pki import requests

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.inventory import Host
    from scaler.model.state import Csr, Node

CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client-kubelet"
SERVING_SIGNER = "kubernetes.io/kubelet-serving"
_CLIENT_USAGES = {"digital signature", "key encipherment", "client auth"}
_NODE = "system:node:"
_SERVING_USAGES = {"digital signature", "key encipherment", "server auth"}


class Expected(NamedTuple):
    """A node of this run: the bootstrap token of its kubelet, and the names and addresses its certificate may have."""

    node: str
    token_id: str
    group: str
    names: frozenset[str]
    addresses: frozenset[str]


class Waiting(NamedTuple):
    """A pending request for a serving certificate; ``refusal`` is why it must not be approved, if so."""

    request: str = ""
    refusal: str = ""


def waiting(csrs: Iterable[Csr], nodes: Iterable[Node], hosts: Mapping[str, Host]) -> dict[str, Waiting]:
    """Return each node's newest pending request for a serving certificate; one that may be approved comes first.

    A kubelet reports the addresses of its Node itself, so that of ``hosts`` counts if the inventory has one.
    """
    by_user, found = {f"{_NODE}{node.name}": node for node in nodes}, dict[str, Waiting]()
    pending = [csr for csr in csrs if csr.pending and csr.spec.signer == SERVING_SIGNER]
    for csr in sorted(pending, key=lambda csr: -csr.metadata.created.timestamp() if csr.metadata.created else 0.0):
        node = by_user.get(csr.spec.username)
        if node is None or (node.name in found and not found[node.name].refusal):
            continue
        host = hosts.get(node.name)
        address = host.address if host and not host.by_dns else node.internal_ip
        internal = (each.address for each in node.status.addresses if each.type == "InternalIP")
        # A dual-stack node also has an address of the other IP version.
        addresses = frozenset({address, *(each for each in internal if (":" in each) != (":" in address))})
        why = refusal(csr, Expected(node.name, "", "", frozenset({node.name}), addresses)) or ""
        if not why or node.name not in found:
            found[node.name] = Waiting(csr.metadata.name, why)
    return found


def is_from(csr: Csr, node: str, token_id: str) -> bool:
    """Return whether the kubelet of ``node`` sent ``csr``, with its certificate or its bootstrap token."""
    return csr.spec.username in {f"{_NODE}{node}", f"system:bootstrap:{token_id}"}


def refusal(csr: Csr, expected: Expected) -> str | None:
    """Return why ``csr`` must not be approved for the node ``expected``, or None if it may.

    ``None`` means an exact match: requester, groups, signer, usages, subject, and names and addresses.
    """
    try:
        content = requests.read(base64.b64decode(csr.spec.request))
    except ValueError as e:
        return f"not a valid request: {e}"
    if content.names != (f"system:node:{expected.node}",) or content.organizations != ("system:nodes",):
        return f"it requests {'/'.join(content.names)} of {'/'.join(content.organizations)}"
    if csr.spec.signer == CLIENT_SIGNER:
        return _client(csr, expected, names=len(content.dns) + len(content.addresses) + content.others)
    if csr.spec.signer == SERVING_SIGNER:
        return _serving(csr, expected, content)
    return f"its signer is {csr.spec.signer}"


def _client(csr: Csr, expected: Expected, *, names: int) -> str | None:
    if csr.spec.username != f"system:bootstrap:{expected.token_id}" or expected.group not in csr.spec.groups:
        return f"it comes from {csr.spec.username}, not from this run's token"
    if names:
        return "it requests more than a client certificate's own subject"
    if not set(csr.spec.usages) <= _CLIENT_USAGES or "client auth" not in csr.spec.usages:
        return f"its usages are {', '.join(csr.spec.usages)}"
    return None


def _serving(csr: Csr, expected: Expected, content: requests.RequestedNames) -> str | None:
    if csr.spec.username != f"system:node:{expected.node}" or "system:nodes" not in csr.spec.groups:
        return f"it comes from {csr.spec.username}"
    if content.others or not content.dns <= expected.names or content.addresses != expected.addresses:
        return (
            f"it requests names {sorted(content.dns)} and addresses {sorted(content.addresses)}, "
            f"but the node has {' and '.join([*sorted(expected.names), *sorted(expected.addresses)])}"
        )
    if not set(csr.spec.usages) <= _SERVING_USAGES or "server auth" not in csr.spec.usages:
        return f"its usages are {', '.join(csr.spec.usages)}"
    return None
