"""Check that a certificate signing request is exactly the one that a node of this run sends when it joins."""

from __future__ import annotations

import base64
from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.x509.oid import NameOID

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from cryptography.x509 import CertificateSigningRequest, ObjectIdentifier

    from scaler.model.inventory import Host
    from scaler.model.state import Csr, Node


class RequestedNames(NamedTuple):
    """The names and addresses in a request; ``others`` is the number of all other attributes and extensions."""

    names: tuple[str, ...]
    organizations: tuple[str, ...]
    dns: frozenset[str]
    addresses: frozenset[str]
    others: int


# A run compares each pending request with each of its hosts, at each poll.
@lru_cache(maxsize=1024)
def read(pem: bytes) -> RequestedNames:
    """Return the content of a PEM request; raises ValueError if it is invalid or not signed by its own key."""
    try:
        return _parse(x509.load_pem_x509_csr(pem))
    except (UnsupportedAlgorithm, x509.DuplicateExtension, x509.UnsupportedGeneralNameType) as e:
        # Clients can send any request, and these errors are not subclasses of ValueError.
        raise ValueError(str(e)) from e


def _parse(request: CertificateSigningRequest) -> RequestedNames:
    if not request.is_signature_valid:
        raise ValueError("the request is not signed by its own key")
    alternatives: list[x509.GeneralName] = []
    others = 0
    for extension in request.extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            alternatives = list(extension.value)
        else:
            others += 1
    dns = frozenset(n.value for n in alternatives if isinstance(n, x509.DNSName))
    addresses = frozenset(str(n.value) for n in alternatives if isinstance(n, x509.IPAddress))
    names = _values(request, NameOID.COMMON_NAME)
    organizations = _values(request, NameOID.ORGANIZATION_NAME)
    others += len(alternatives) - len(dns) - len(addresses)
    others += len(list(request.subject)) - len(names) - len(organizations)
    return RequestedNames(names, organizations, dns, addresses, others)


def _values(request: CertificateSigningRequest, oid: ObjectIdentifier) -> tuple[str, ...]:
    return tuple(str(attribute.value) for attribute in request.subject.get_attributes_for_oid(oid))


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
        content = read(base64.b64decode(csr.spec.request))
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


def _serving(csr: Csr, expected: Expected, content: RequestedNames) -> str | None:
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
