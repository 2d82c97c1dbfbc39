"""Read PEM files with several certificates: a chain, or the old and the new CA of a rotation, in any order."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import lru_cache
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization

if TYPE_CHECKING:
    from collections.abc import Iterable

    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes

_BLOCK = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")


def certificates(pem: bytes | str) -> list[x509.Certificate]:
    """Return the certificates in ``pem``; like Kubernetes, ignore comments, keys and blocks that cannot be read."""
    found = []
    for block in _BLOCK.findall(pem if isinstance(pem, bytes) else pem.encode(errors="replace")):
        with suppress(ValueError, x509.InvalidVersion):
            found.append(x509.load_pem_x509_certificate(block))
    return found


def as_pem(*chain: x509.Certificate) -> bytes:
    """Return the certificates as a PEM file."""
    return b"".join(each.public_bytes(serialization.Encoding.PEM) for each in chain)


@lru_cache(maxsize=32)
def private_key(pem: bytes) -> PrivateKeyTypes:
    """Load a key without a password. Validating an RSA key is slow, and a CA's key is used for each certificate."""
    return serialization.load_pem_private_key(pem, password=None)


def signer(bundle: bytes, key: bytes) -> x509.Certificate | None:
    """Return the certificate of the private ``key``; of a renewed CA, the one that expires last."""
    public = private_key(key).public_key()
    return _latest(each for each in certificates(bundle) if each.public_key() == public)


def issuer(certificate: bytes | str, bundle: bytes | str) -> x509.Certificate | None:
    """Return the CA that has signed ``certificate``, if ``bundle`` has it or the chain behind it leads there."""
    chain, cas = certificates(certificate), certificates(bundle)
    for _ in chain[1:]:
        cas += [each for each in chain[1:] if each not in cas and any(has_signed(ca, each) for ca in cas)]
    return _latest(ca for ca in cas if chain and has_signed(ca, chain[0]))


def own_cas(bundle: bytes | str) -> list[x509.Certificate]:
    """Return the CAs of a cluster without those above them in a chain, which other clusters may have too."""
    cas = certificates(bundle)
    return [ca for ca in cas if not any(ca.public_key() != each.public_key() and has_signed(ca, each) for each in cas)]


def same_cluster(one: bytes | str, other: bytes | str) -> bool:
    """Return whether two CA files are of the same cluster, whatever their form."""
    return any(a.public_key() == b.public_key() for a in own_cas(one) for b in own_cas(other))


# The comparison of masters asks this for the same certificates many times.
@lru_cache(maxsize=1024)
def has_signed(ca: x509.Certificate, certificate: x509.Certificate) -> bool:
    """Return whether ``certificate`` has the signature of ``ca``."""
    try:
        certificate.verify_directly_issued_by(ca)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


def _latest(found: Iterable[x509.Certificate]) -> x509.Certificate | None:
    return max(found, key=lambda each: each.not_valid_after_utc, default=None)
