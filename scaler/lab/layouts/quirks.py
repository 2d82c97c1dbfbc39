"""Certificates as some installers issue them: Kubernetes accepts them, and OpenSSL does not."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from scaler.pki import bundles
from scaler.pki.certificates import Pair, pem

if TYPE_CHECKING:
    from scaler.lab.layouts.model import Certificate

NS_CERT_TYPE_CLIENT = x509.UnrecognizedExtension(x509.ObjectIdentifier("2.16.840.1.113730.1.1"), b"\x03\x02\x07\x80")


def with_quirks(pair: Pair, ca: Pair, wanted: Certificate) -> Pair:
    """Return ``pair``, signed again with the extensions that the layout sets."""
    old = x509.load_pem_x509_certificate(pair.certificate)
    dates = old.not_valid_before_utc, old.not_valid_after_utc
    builder = x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), old.serial_number, *dates)
    for each in old.extensions:
        if wanted.authority_key_id or not isinstance(each.value, x509.AuthorityKeyIdentifier):
            builder = builder.add_extension(each.value, each.critical)
    if wanted.ns_cert_type_client:
        builder = builder.add_extension(NS_CERT_TYPE_CLIENT, critical=False)
    key: Any = serialization.load_pem_private_key(ca.key, password=None)
    return pair._replace(certificate=bundles.as_pem(builder.sign(key, hashes.SHA256())))


def with_rsa_key(ca: Pair) -> Pair:
    """Return a CA like ``ca``, with an RSA key."""
    old = x509.load_pem_x509_certificate(ca.certificate)
    key = rsa.generate_private_key(65537, 2048)
    dates = old.not_valid_before_utc, old.not_valid_after_utc
    builder = x509.CertificateBuilder(old.issuer, old.subject, key.public_key(), old.serial_number, *dates)
    for each in old.extensions:
        builder = builder.add_extension(each.value, each.critical)
    return Pair(bundles.as_pem(builder.sign(key, hashes.SHA256())), pem(key))
