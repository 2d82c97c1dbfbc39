"""Read and check the names, addresses, subject and validity of a certificate."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.x509.oid import NameOID

from scaler.errors import InputError
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Iterable
    from datetime import datetime

    from scaler.pki.certificates import Pair


def names_in(pem: bytes) -> set[str]:
    """Return every DNS name and address of the certificate's subject alternative names."""
    certificate = x509.load_pem_x509_certificate(pem)
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return set()
    return {*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))}


def missing(pem: bytes, wanted: Iterable[str]) -> list[str]:
    """Return the names and addresses of ``wanted`` that are not in the certificate."""
    have = {name.lower() for name in names_in(pem)}
    return [name for name in wanted if have.isdisjoint(_covering(name.lower()))]


def check_leaf(where: str, pair: Pair, authority: bytes, wanted: Iterable[str], now: datetime) -> None:
    """Refuse a certificate of another CA, with another key, not valid now, or without a name of ``wanted``."""
    try:
        certificate = x509.load_pem_x509_certificate(pair.certificate)
        key = serialization.load_pem_private_key(pair.key, password=None)
    except (ValueError, TypeError) as e:
        raise InputError(f"{where}: not a certificate of this cluster's CA with its unencrypted key: {e}") from e
    if not bundles.issuer(pair.certificate, authority):
        raise InputError(
            f"{where}: not a certificate of this cluster's CA, but of {certificate.issuer.rfc4514_string()}",
            hint="if that is a CA below the cluster's, append its certificate to the file",
        )
    if key.public_key() != certificate.public_key():
        raise InputError(
            f"{where}: the key does not belong to the certificate",
            hint="in a file with a chain, the host's own certificate comes first",
        )
    if not certificate.not_valid_before_utc <= now < certificate.not_valid_after_utc:
        begin, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
        raise InputError(f"{where}: not valid now, but from {begin} to {end}")
    lacks = missing(pair.certificate, wanted)
    if lacks:
        raise InputError(
            f"{where}: does not carry {', '.join(lacks)}", hint="issue it with these subject alternative names"
        )


def _covering(name: str) -> tuple[str, ...]:
    """Return the entries of a certificate that are valid for ``name``."""
    try:
        return (str(ipaddress.ip_address(name)),)
    except ValueError:
        return name, f"*.{name.partition('.')[2]}"


def rights(pem: str) -> str:
    """Return what a certificate permits, as text: a user with groups, or the CA; and until when. Empty without one."""
    # A key may be in the same file.
    pem = pem[max(pem.find("-----BEGIN CERTIFICATE-----"), 0) :].partition("-----END CERTIFICATE-----")[0]
    try:
        certificate = x509.load_pem_x509_certificate(f"{pem}-----END CERTIFICATE-----\n".encode())
        constraints = certificate.extensions.get_extension_for_class(x509.BasicConstraints).value
    except x509.ExtensionNotFound:
        constraints = x509.BasicConstraints(ca=False, path_length=None)
    except ValueError:
        return ""
    name, groups = (
        ", ".join(str(each.value) for each in certificate.subject.get_attributes_for_oid(oid))
        for oid in (NameOID.COMMON_NAME, NameOID.ORGANIZATION_NAME)
    )
    until = f"until {certificate.not_valid_after_utc:%Y-%m-%d}"
    if constraints.ca:
        return f"key of the CA {name}: issues any certificate, {until}"
    return f"user {name}{f', group {groups}' if groups else ''}, {until}"
