"""CAs as a company has them: a root, intermediates below it, and files with several certificates."""

from __future__ import annotations

from codecs import BOM_UTF8
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from scaler.pki import bundles
from scaler.pki.certificates import Pair, new_key, pem

if TYPE_CHECKING:
    from collections.abc import Iterable


def _key(pair: Pair) -> ec.EllipticCurvePrivateKey:
    key = serialization.load_pem_private_key(pair.key, password=None)
    assert isinstance(key, ec.EllipticCurvePrivateKey)
    return key


def create_ca(name: str, parent: Pair | None = None, *, days: int = 3650, renews: Pair | None = None) -> Pair:
    """Return a CA that ``parent`` signs, or a root; it has the key of the CA that it ``renews``."""
    key, now = _key(renews) if renews else new_key(), datetime.now(UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    issuer = x509.load_pem_x509_certificate(parent.certificate).subject if parent else subject
    begins, ends = now - timedelta(days=400), now + timedelta(days=days)
    builder = x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number(), begins, ends)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    certificate = builder.sign(_key(parent) if parent else key, hashes.SHA256())
    return Pair(certificate.public_bytes(serialization.Encoding.PEM), pem(key))


def saved_on_windows(*cas: Pair) -> bytes:
    """Return a bundle with a byte order mark, CRLF, and comments that are not ASCII."""
    return BOM_UTF8 + "# Zertifizierungsstelle Zürich\n".encode().join(ca.certificate for ca in cas).replace(
        b"\n", b"\r\n"
    )


def with_end(certificate: str, cas: Iterable[Pair], ends: datetime) -> str:
    """Return ``certificate`` as if it was issued a year before ``ends``; as it is, if none of ``cas`` has signed it."""
    old = x509.load_pem_x509_certificate(certificate.encode())
    for ca in cas:
        if bundles.issuer(certificate, ca.certificate):
            begins = ends - timedelta(days=365)
            serial = x509.random_serial_number()
            builder = x509.CertificateBuilder(old.issuer, old.subject, old.public_key(), serial, begins, ends)
            for extension in old.extensions:
                builder = builder.add_extension(extension.value, extension.critical)
            return builder.sign(_key(ca), hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
    return certificate
