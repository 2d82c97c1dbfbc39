"""Issue a certificate like an existing one: the same CA, subject, usages, names and kind of key."""

from __future__ import annotations

from contextlib import suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from scaler.errors import InputError
from scaler.model.names import is_address
from scaler.pki import bundles
from scaler.pki.certificates import BACKDATE, LEAF_LIFE, Pair, new_key, pem

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from datetime import datetime


def issued_by(certificate: str, bundle: str) -> str:
    """Return the CA that has signed ``certificate``, from ``bundle`` or its own chain; empty if it is not trusted."""
    ca = bundles.issuer(certificate, bundle)
    return bundles.as_pem(ca).decode() if ca else ""


def key_of(certificate: str, texts: Iterable[str]) -> str:
    """Return the one of ``texts`` that has the private key of ``certificate``; empty if there is none."""
    for text in texts:
        with suppress(InputError):
            if "PRIVATE KEY" in text and _key(text.encode()).public_key() == _load(certificate).public_key():
                return text
    return ""


def identity(certificate: str) -> tuple[str, list[str]]:
    """Return user and groups of a client certificate; empty if it cannot be read."""
    try:
        subject = _load(certificate).subject
    except ValueError:
        return "", []
    oids = x509.NameOID.COMMON_NAME, x509.NameOID.ORGANIZATION_NAME
    users, groups = ([str(each.value) for each in subject.get_attributes_for_oid(oid)] for oid in oids)
    return "".join(users[:1]), groups


def issue(
    like: str, ca: Pair, renamed: Callable[[str], str], now: datetime, key: str = "", *, more: Iterable[str] = ()
) -> Pair:
    """Issue a certificate with the names of ``like``, each also ``renamed``, and ``more``; for ``key`` or a new one.

    It expires with ``like``, but after a year at the earliest, and with the CA at the latest.
    """
    old, issuer = _load(like), _load(ca.certificate.decode())
    public = old.public_key()
    if key:
        private = _key(key.encode())
    elif isinstance(public, rsa.RSAPublicKey):
        # The cluster's cipher suites may allow only one kind of key.
        private = rsa.generate_private_key(65537, max(2048, public.key_size))
    else:
        private = new_key()
    ends = min(issuer.not_valid_after_utc, max(old.not_valid_after_utc, now + LEAF_LIFE))
    builder = x509.CertificateBuilder(
        issuer.subject, old.subject, private.public_key(), x509.random_serial_number(), now - BACKDATE, ends
    )
    for extension in old.extensions:
        value = extension.value
        if isinstance(value, x509.SubjectAlternativeName):
            names = [x509.DNSName(renamed(each)) for each in value.get_values_for_type(x509.DNSName)]
            addresses = [x509.IPAddress(ip_address(renamed(str(e)))) for e in value.get_values_for_type(x509.IPAddress)]
            extra = [x509.IPAddress(ip_address(each)) if is_address(each) else x509.DNSName(each) for each in more]
            value = x509.SubjectAlternativeName(dict.fromkeys([*value, *names, *addresses, *extra]))
        elif isinstance(value, x509.SubjectKeyIdentifier):
            # Without it, OpenSSL takes a certificate with the subject of its CA for self-signed.
            value = x509.SubjectKeyIdentifier.from_public_key(private.public_key())
        builder = builder.add_extension(value, extension.critical)
    certificate = builder.sign(_key(ca.key), hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    # What follows the first certificate is its chain.
    chain = bundles.as_pem(*bundles.certificates(like)[1:])
    return Pair(certificate + chain, key.encode("latin-1") or pem(private))


def _load(certificate: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(certificate.encode())


def _key(data: bytes) -> ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey:
    with suppress(ValueError, TypeError):
        key = bundles.private_key(data)
        if isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
            return key
    raise InputError("a key is not a plain ECDSA or RSA key in PEM")
