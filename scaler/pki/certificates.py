"""Create and check certificates: ECDSA P-256 keys, one certificate per host and purpose, for a year at most."""

from __future__ import annotations

import ipaddress
from datetime import timedelta
from typing import TYPE_CHECKING, NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from scaler.errors import InputError
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Iterable
    from datetime import datetime

# A host whose clock is a little behind must not find its certificate "not yet valid" (CAPI#4304).
BACKDATE = timedelta(minutes=10)
LEAF_LIFE = timedelta(days=365)
CA_LIFE = timedelta(days=3650)
SERVER = ExtendedKeyUsageOID.SERVER_AUTH
CLIENT = ExtendedKeyUsageOID.CLIENT_AUTH


class Pair(NamedTuple):
    """A certificate and its private key, both PEM; the file of a CA may have other certificates too."""

    certificate: bytes
    key: bytes


class CertificateSubject(NamedTuple):
    """Who a certificate is for."""

    name: str
    organization: str = ""
    dns: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()


def new_key() -> ec.EllipticCurvePrivateKey:
    """Return a new ECDSA P-256 key."""
    return ec.generate_private_key(ec.SECP256R1())


def pem(key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey) -> bytes:
    """Return ``key`` as unencrypted PKCS#8 PEM."""
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def new_ca(name: str, now: datetime) -> Pair:
    """Create a CA called ``name``, valid for ten years."""
    key = new_key()
    subject = _name(CertificateSubject(name))
    builder = _builder(subject, subject, key.public_key(), now, CA_LIFE)
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    builder = builder.add_extension(_usage(ca=True), critical=True)
    builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
    return Pair(builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM), pem(key))


def issue(
    ca: Pair,
    subject: CertificateSubject,
    usages: Iterable[x509.ObjectIdentifier],
    now: datetime,
    life: timedelta = LEAF_LIFE,
) -> Pair:
    """Create a key and a certificate for ``subject``, signed by ``ca``; it expires with the CA at the latest."""
    issuer = signing_certificate(ca)
    signer = bundles.private_key(ca.key)
    if not isinstance(signer, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise InputError("the CA's key is neither ECDSA nor RSA")
    key = new_key()
    life = min(life, issuer.not_valid_after_utc - now)
    builder = _builder(_name(subject), issuer.subject, key.public_key(), now, life)
    builder = builder.add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
    builder = builder.add_extension(_usage(ca=False), critical=True)
    builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    builder = builder.add_extension(_identifier_of(issuer, signer.public_key()), critical=False)
    if subject.dns or subject.addresses:
        builder = builder.add_extension(x509.SubjectAlternativeName(_alternatives(subject)), critical=False)
    return Pair(builder.sign(signer, hashes.SHA256()).public_bytes(serialization.Encoding.PEM), pem(key))


def signing_certificate(ca: Pair, where: str = "the CA") -> x509.Certificate:
    """Return the certificate in the file of ``ca`` that belongs to its key; raises InputError if there is none."""
    try:
        found = bundles.signer(ca.certificate, ca.key)
    except TypeError as e:
        raise InputError(
            f"{where}: the CA's key is encrypted", hint="scaler needs an unencrypted key with mode 0600"
        ) from e
    except ValueError as e:
        raise InputError(f"{where}: not a PEM certificate and key: {e}") from e
    if not bundles.certificates(ca.certificate):
        raise InputError(f"{where}: not a PEM certificate and key: the file has no certificate that can be read")
    if found is None:
        raise InputError(
            f"{where}: the CA's key does not belong to its certificate",
            hint="the file may have a chain or several CAs, but one of them must be the certificate of this key",
        )
    return found


def _identifier_of(
    issuer: x509.Certificate, key: ec.EllipticCurvePublicKey | rsa.RSAPublicKey
) -> x509.AuthorityKeyIdentifier:
    """Return the ID of the CA's key: the one in the CA's certificate, since there are several ways to hash a key."""
    try:
        named = issuer.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
    except x509.ExtensionNotFound:
        return x509.AuthorityKeyIdentifier.from_issuer_public_key(key)
    return x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(named)


def request(key: ec.EllipticCurvePrivateKey, subject: CertificateSubject) -> bytes:
    """Return a PEM certificate signing request for ``subject``."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(_name(subject))
    if subject.dns or subject.addresses:
        builder = builder.add_extension(x509.SubjectAlternativeName(_alternatives(subject)), critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def alternative_names(certificate: str) -> list[str]:
    """Return the names and addresses in a PEM certificate; none if it cannot be read."""
    try:
        extensions = x509.load_pem_x509_certificate(certificate.encode()).extensions
        return [str(each.value) for each in extensions.get_extension_for_class(x509.SubjectAlternativeName).value]
    except ValueError, x509.ExtensionNotFound:
        return []


def new_service_account_key() -> Pair:
    """Create the key pair that signs service account tokens: RSA 2048, with the public key first."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    public = key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)
    return Pair(public, pem(key))


def public_key(private: bytes) -> bytes:
    """Return the public half of a PEM private key."""
    key = serialization.load_pem_private_key(private, password=None).public_key()
    return key.public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)


def check_ca(where: str, ca: Pair, now: datetime) -> None:
    """Refuse a certificate that is not a CA's, does not match its key, or expires within 30 days."""
    certificate = signing_certificate(ca, where)
    try:
        signs = is_ca(certificate)
    except ValueError as e:
        raise InputError(f"{where}: not a PEM certificate and key: {e}") from e
    if not signs:
        raise InputError(f"{where}: not a CA certificate", hint="give the CA's own certificate and key")
    if not isinstance(certificate.public_key(), ec.EllipticCurvePublicKey | rsa.RSAPublicKey):
        raise InputError(f"{where}: the CA's key is neither ECDSA nor RSA")
    left = certificate.not_valid_after_utc - now
    if left < timedelta(days=30):
        when = f"expires in {left.days} days" if left > timedelta() else "has expired"
        raise InputError(f"{where}: the CA {when}", hint="renew the CA before the cluster grows")


def is_ca(certificate: x509.Certificate) -> bool:
    """Return whether Kubernetes accepts ``certificate`` as a CA's; X.509 version 1 has no field for it: accepted."""
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        return certificate.version is x509.Version.v1


def _builder(
    subject: x509.Name,
    issuer: x509.Name,
    public_key: ec.EllipticCurvePublicKey,
    now: datetime,
    life: timedelta,
) -> x509.CertificateBuilder:
    builder = x509.CertificateBuilder().subject_name(subject).issuer_name(issuer).public_key(public_key)
    builder = builder.serial_number(x509.random_serial_number())
    return builder.not_valid_before(now - BACKDATE).not_valid_after(now + life)


def _name(subject: CertificateSubject) -> x509.Name:
    parts = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, subject.organization)] if subject.organization else []
    return x509.Name([*parts, x509.NameAttribute(NameOID.COMMON_NAME, subject.name)])


def _alternatives(subject: CertificateSubject) -> list[x509.GeneralName]:
    names: list[x509.GeneralName] = [x509.DNSName(name) for name in subject.dns]
    return names + [x509.IPAddress(ipaddress.ip_address(address)) for address in subject.addresses]


def _usage(*, ca: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_encipherment=False,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=ca,
        crl_sign=ca,
        encipher_only=False,
        decipher_only=False,
    )
