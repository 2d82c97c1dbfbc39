"""Find out who renews each certificate of the control plane."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.probes.certificates import kind_of
from scaler.model.certificates import HERE
from scaler.model.status import CertificateSnapshot

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from cryptography import x509


class Located(NamedTuple):
    """A certificate in a file of ``host``, or at an address."""

    host: str
    what: str
    certificate: x509.Certificate


def classify(found: Sequence[Located]) -> Iterator[CertificateSnapshot]:
    """Yield each certificate with its kind; it is foreign unless it is a CA of the cluster, or signed by one."""
    authorities = _cluster_authorities(found)
    for host, what, certificate in found:
        kind = kind_of(certificate)
        authority = certificate.subject if kind == "ca" else certificate.issuer
        is_foreign = authority not in authorities
        ends = certificate.not_valid_after_utc
        yield CertificateSnapshot(host=host, what=what, ends=ends, kind="foreign" if is_foreign else kind)


def _cluster_authorities(found: Sequence[Located]) -> set[x509.Name]:
    """Return the CAs in ``pki_dir``, and those that a component trusts and that have signed one of its certificates."""
    leaves = [each for each in found if kind_of(each.certificate) == "leaf"]
    issuers = {each.certificate.issuer for each in leaves}
    # A CA in the file of a leaf is only its chain.
    chains = {(each.host, each.what) for each in leaves}
    return {
        certificate.subject
        for host, what, certificate in found
        if (host, what) not in chains and (host == HERE or certificate.subject in issuers)
    }
