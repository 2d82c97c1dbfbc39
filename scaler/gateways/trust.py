"""Verify a certificate that OpenSSL has refused by the rules of Go's crypto/x509, as kubectl and etcd do.

Go finds an issuer by its subject and signature alone, and ignores key IDs, nsCertType and the key usage of a leaf. The
verifier of ``cryptography`` has the rules of browsers, which refuse CAs of X.509 version 1 and Ed25519 keys; so that
library only parses certificates and checks signatures here.
"""

from __future__ import annotations

import ipaddress
import ssl
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from datetime import datetime

E = TypeVar("E", bound=x509.ExtensionType)
_LONGEST_CHAIN = 10
_SMALLEST_RSA_BITS = 1024
_MAY_BE_CRITICAL = (
    x509.BasicConstraints,
    x509.CertificatePolicies,
    x509.CRLDistributionPoints,
    x509.ExtendedKeyUsage,
    x509.KeyUsage,
    x509.NameConstraints,
    x509.SubjectAlternativeName,
)
_UNREADABLE = (
    ValueError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
_USAGES = {"serverAuth": ExtendedKeyUsageOID.SERVER_AUTH, "clientAuth": ExtendedKeyUsageOID.CLIENT_AUTH}


class CertificateFault(NamedTuple):
    """Why a certificate is refused, and what to do."""

    cause: str
    remedy: str = "replace that certificate"

    @property
    def message(self) -> str:
        """The reason why a connection to a server with that certificate fails."""
        return f"certificate verify failed: {self.cause}"


def find_fault(chain: Sequence[str], cas: Sequence[str], name: str | None, now: datetime) -> CertificateFault | None:
    """Return why ``chain`` is not valid for the server ``name``, or without a name for a client; None if it is valid.

    Each text is one certificate in PEM. ``chain`` starts with the leaf.
    """
    try:
        leaf, *sent = (x509.load_pem_x509_certificate(each.encode()) for each in chain[:_LONGEST_CHAIN])
        # Only the CAs that may matter are parsed: a system's store has some that are malformed.
        issuers = {each.issuer.public_bytes() for each in (leaf, *sent)}
        encoded = map(ssl.PEM_cert_to_DER_cert, cas)
        trusted = [x509.load_der_x509_certificate(ca) for ca in encoded if any(each in ca for each in issuers)]
        fault = _path_fault(leaf, sent, trusted, "clientAuth" if name is None else "serverAuth", now)
        return fault or (None if name is None else _name_fault(leaf, name))
    except _UNREADABLE as e:
        return CertificateFault(f"a certificate cannot be read: {e}")


def _path_fault(
    leaf: x509.Certificate, sent: list[x509.Certificate], trusted: list[x509.Certificate], usage: str, now: datetime
) -> CertificateFault | None:
    """Search for a path of valid certificates from ``leaf`` to a trusted one; each certificate is tried once."""
    fault = CertificateFault(
        f"{_title(leaf)} is not signed by a trusted CA (its issuer is {leaf.issuer.rfc4514_string()!r})",
        "check that the address and the CA belong to the same cluster",
    )
    paths, unused = [[leaf]], list(dict.fromkeys([*trusted, *sent]))
    while paths:
        *below, last = path = paths.pop(0)
        if found := next(_faults(last, below, usage, now, trusted=last in trusted), None):
            fault = found
        elif last in trusted:
            return None
        else:
            for issuer in [each for each in unused if _has_signed(each, last)]:
                unused.remove(issuer)
                paths.append([*path, issuer])
    return fault


def _has_signed(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except (ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm):
        return False
    return True


def _faults(
    certificate: x509.Certificate, below: list[x509.Certificate], usage: str, now: datetime, *, trusted: bool
) -> Iterator[CertificateFault]:
    """Yield the faults of one certificate of a path; ``below`` are the certificates from the leaf up to it."""
    title, key = _title(certificate), certificate.public_key()
    if now > (end := certificate.not_valid_after_utc):
        remedy = "renew it; on a self-managed cluster: scaler certs renew" + (" --ca" if below else "")
        yield CertificateFault(f"{title} has expired on {end:%F %R} UTC", remedy)
    if now < (start := certificate.not_valid_before_utc):
        yield CertificateFault(f"{title} is not valid before {start:%F %R} UTC", "check the clocks of both machines")
    usages = _extension(certificate, x509.ExtendedKeyUsage)
    if usages is not None and not {_USAGES[usage], ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE} & set(usages):
        yield CertificateFault(f"{title} lacks the extended key usage {usage}")
    for each in certificate.extensions:
        if isinstance(each.value, x509.PolicyConstraints) or (
            each.critical and not isinstance(each.value, _MAY_BE_CRITICAL)
        ):
            yield CertificateFault(f"{title} has the unsupported extension {each.oid.dotted_string}")
    if isinstance(key, rsa.RSAPublicKey) and key.key_size < _SMALLEST_RSA_BITS:
        yield CertificateFault(f"{title} has an RSA key of only {key.key_size} bits")
    if not trusted and isinstance(certificate.signature_hash_algorithm, hashes.SHA1 | hashes.MD5):
        yield CertificateFault(f"{title} is signed with SHA-1 or MD5")
    if below and (why := _why_no_issuer(certificate, below, trusted=trusted)):
        yield CertificateFault(
            f"the issuer's {title.removeprefix('the ')} {why}", f"issue {_title(below[0])} with another CA"
        )


def _why_no_issuer(ca: x509.Certificate, below: list[x509.Certificate], *, trusted: bool) -> str:
    basic, usage = _extension(ca, x509.BasicConstraints), _extension(ca, x509.KeyUsage)
    # Version 1 has no extensions.
    is_ca = basic.ca if basic else trusted and ca.version is x509.Version.v1
    if not is_ca or (usage and not usage.key_cert_sign):
        return "is not a CA certificate"
    if basic and basic.path_length is not None and len(below) - 1 > basic.path_length:
        return f"allows only {basic.path_length} intermediate CAs"
    if constraints := _extension(ca, x509.NameConstraints):
        for name in (name for each in below for name in _names(each)):
            if not _is_allowed(name, constraints):
                return f"has name constraints that do not allow {str(name.value)!r}"
    return ""


def _is_allowed(name: x509.GeneralName, constraints: x509.NameConstraints) -> bool:
    """Return whether a CA may issue ``name``; constraints on more than DNS names and addresses allow nothing."""
    permitted, excluded = constraints.permitted_subtrees or [], constraints.excluded_subtrees or []
    if not all(isinstance(each, x509.DNSName | x509.IPAddress) for each in (*permitted, *excluded)):
        return False
    inside, outside = ([each.value for each in trees if type(each) is type(name)] for trees in (permitted, excluded))

    def is_within(tree: str | ipaddress.IPv4Network | ipaddress.IPv6Network) -> bool:
        if not isinstance(tree, str):
            return name.value in tree
        dot = "" if tree[:1] in {"", "."} else "."
        return f"{dot}{name.value}".lower().endswith(dot + tree.lower())

    # A wildcard may stand for an excluded name.
    if any(is_within(tree) or (isinstance(tree, str) and _matches(name.value, tree)) for tree in outside):
        return False
    return not inside or any(map(is_within, inside))


def _name_fault(leaf: x509.Certificate, name: str) -> CertificateFault | None:
    names = _names(leaf)
    try:
        valid = x509.IPAddress(ipaddress.ip_address(name)) in names
    except ValueError:
        valid = any(_matches(each.value, name) for each in names if isinstance(each, x509.DNSName))
    if valid:
        return None
    listed = ", ".join(repr(str(each.value)) for each in names) or "no name"
    return CertificateFault(
        f"{_title(leaf)} is valid for {listed}, not for {name}",
        f"connect by a name that the certificate has, or issue the certificate again with {name}",
    )


def _matches(pattern: str, name: str) -> bool:
    name = name.lower().removesuffix(".")
    first, _, domain = name.partition(".")
    return bool(first) and pattern.lower() in {name, f"*.{domain}" if domain else name}


def _names(certificate: x509.Certificate) -> list[x509.GeneralName]:
    return list(_extension(certificate, x509.SubjectAlternativeName) or ())


def _extension(certificate: x509.Certificate, kind: type[E]) -> E | None:
    return next((each.value for each in certificate.extensions if isinstance(each.value, kind)), None)


def _title(certificate: x509.Certificate) -> str:
    return f"the certificate {certificate.subject.rfc4514_string()!r}"
