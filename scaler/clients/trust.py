"""Verify a certificate by the rules of Go's crypto/x509, as kubectl and etcd do.

Go finds an issuer by its subject and signature alone, and ignores key IDs, nsCertType and the key usage of a leaf. The
verifier of ``cryptography`` has the rules of browsers, which refuse CAs of X.509 version 1 and Ed25519 keys; so that
library only parses certificates and checks signatures here. Its parser is stricter than Go's, so some certificates get
no verdict.
"""

from __future__ import annotations

import ipaddress
import ssl
import warnings
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509.oid import CertificatePoliciesOID, ExtendedKeyUsageOID, ExtensionOID

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from datetime import datetime

_LONGEST_CHAIN = 10
_SMALLEST_RSA_BITS = 1024
_LARGEST_SENT_RSA_BITS = 8192
_CURVES = (ec.SECP224R1, ec.SECP256R1, ec.SECP384R1, ec.SECP521R1)
_HASHES = (hashes.SHA256, hashes.SHA384, hashes.SHA512)
_CONSTRAINED_NAMES = (x509.DNSName, x509.IPAddress, x509.RFC822Name, x509.UniformResourceIdentifier)
_MAY_BE_CRITICAL = (
    ExtensionOID.BASIC_CONSTRAINTS,
    ExtensionOID.CERTIFICATE_POLICIES,
    ExtensionOID.CRL_DISTRIBUTION_POINTS,
    ExtensionOID.EXTENDED_KEY_USAGE,
    ExtensionOID.INHIBIT_ANY_POLICY,
    ExtensionOID.KEY_USAGE,
    ExtensionOID.POLICY_CONSTRAINTS,
    ExtensionOID.POLICY_MAPPINGS,
    ExtensionOID.SUBJECT_ALTERNATIVE_NAME,
)
_UNREADABLE = (
    NotImplementedError,
    TypeError,
    ValueError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
_USAGES = {"serverAuth": ExtendedKeyUsageOID.SERVER_AUTH, "clientAuth": ExtendedKeyUsageOID.CLIENT_AUTH}

# cryptography warns about certificates that Go accepts: with the serial number 0, or a country like "China".
warnings.filterwarnings("ignore", module=__name__)
warnings.filterwarnings("ignore", message="Attribute's length must be|Parsed a (negative )?serial number")


class CertificateFault(NamedTuple):
    """Why a certificate is refused, and what to do; if the fault is ``undecided``, Go may accept the certificate."""

    cause: str
    remedy: str = "replace that certificate"
    undecided: bool = False
    lacks_issuer: bool = False

    @property
    def message(self) -> str:
        """The reason why a connection to a server with that certificate fails."""
        return f"certificate verify failed: {self.cause}"


def find_fault(chain: Sequence[str], cas: Sequence[str], name: str | None, now: datetime) -> CertificateFault | None:
    """Return why ``chain`` is not valid for the server ``name``, or without a name for a client; None if it is valid.

    Each text is one certificate in PEM. ``chain`` starts with the leaf.
    """
    try:
        leaf = x509.load_pem_x509_certificate("".join(chain[:1]).encode())
        sent, errors = _parse(chain[1:_LONGEST_CHAIN])
        trusted, errors_of_cas = _parse(_possible_issuers(cas, [leaf, *sent]))
        errors += errors_of_cas
        # A certificate that cannot be read may be the missing issuer.
        no_path = _undecided(errors[0]) if errors else _unknown_issuer(leaf)
        usage = "clientAuth" if name is None else "serverAuth"
        faults = _path_faults(leaf, sent, trusted, usage, now)
        if faults is not None:
            return faults[-1] if faults and not errors_of_cas else no_path
        return None if name is None else _name_fault(leaf, name)
    except _UNREADABLE as e:
        return _undecided(e)


def _undecided(error: Exception) -> CertificateFault:
    return CertificateFault(f"a certificate cannot be read: {error}", undecided=True)


def _unknown_issuer(leaf: x509.Certificate) -> CertificateFault:
    return CertificateFault(
        f"{_title(leaf)} is not signed by a trusted CA (its issuer is {leaf.issuer.rfc4514_string()!r})",
        "check that the address and the CA belong to the same cluster",
        lacks_issuer=True,
    )


def _parse(texts: Iterable[str]) -> tuple[list[x509.Certificate], list[Exception]]:
    """Return the certificates that can be read, and the errors of the others."""
    certificates = []
    errors: list[Exception] = []
    for text in texts:
        try:
            certificates.append(x509.load_der_x509_certificate(ssl.PEM_cert_to_DER_cert(text.strip())))
        except _UNREADABLE as e:
            errors.append(e)
    return certificates, errors


def _possible_issuers(cas: Sequence[str], chain: list[x509.Certificate]) -> Iterator[str]:
    """Yield the CAs that may matter for ``chain``. A system's store has many, and some are malformed."""
    issuers = {certificate.issuer.public_bytes() for certificate in chain}
    for ca in cas:
        with suppress(ValueError):
            encoded = ssl.PEM_cert_to_DER_cert(ca)
            if any(issuer in encoded for issuer in issuers):
                yield ca


def _path_faults(
    leaf: x509.Certificate, sent: list[x509.Certificate], trusted: list[x509.Certificate], usage: str, now: datetime
) -> list[CertificateFault] | None:
    """Return None if a path of valid certificates leads from ``leaf`` to a trusted one, or else the faults found.

    Each certificate is tried once.
    """
    faults = []
    paths, unused = [[leaf]], list(dict.fromkeys([*trusted, *sent]))
    while paths:
        *below, last = path = paths.pop(0)
        if found := next(_faults(last, below, usage, now, trusted=last in trusted), None):
            faults.append(found)
        elif last in trusted:
            return None
        else:
            for issuer in [each for each in unused if _has_signed(each, last)]:
                unused.remove(issuer)
                paths.append([*path, issuer])
    return faults


def _has_signed(issuer: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm:
        return False
    return True


def _faults(
    certificate: x509.Certificate, below: list[x509.Certificate], usage: str, now: datetime, *, trusted: bool
) -> Iterator[CertificateFault]:
    """Yield the faults of one certificate of a path; ``below`` are the certificates from the leaf up to it."""
    title = _title(certificate)
    if now > (end := certificate.not_valid_after_utc):
        remedy = "renew it; on a self-managed cluster: scaler certs renew" + (" --ca" if below else "")
        yield CertificateFault(f"{title} has expired on {end:%F %R} UTC", remedy)
    if now < (start := certificate.not_valid_before_utc):
        yield CertificateFault(f"{title} is not valid before {start:%F %R} UTC", "check the clocks of both machines")
    usages = _extension(certificate, x509.ExtendedKeyUsage)
    if usages is not None and not {_USAGES[usage], ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE} & set(usages):
        yield CertificateFault(f"{title} lacks the extended key usage {usage}")
    for extension in certificate.extensions:
        if extension.critical and not _is_understood(extension):
            yield CertificateFault(f"{title} has the unsupported extension {extension.oid.dotted_string}")
    if why := _why_bad_key(certificate, trusted=trusted):
        yield CertificateFault(f"{title} has {why}")
    if not trusted and (algorithm := _unsupported_signature(certificate)):
        yield CertificateFault(f"{title} is signed with {algorithm}")
    if trusted and _requires_policy(below) and not _share_policy(below):
        yield CertificateFault(f"{_title(below[0])} lacks a certificate policy that its CAs require")
    if below and (why := _why_no_issuer(certificate, below, trusted=trusted)):
        yield CertificateFault(
            f"the issuer's {title.removeprefix('the ')} {why}", f"issue {_title(below[0])} with another CA"
        )


def _is_understood(extension: x509.Extension[x509.ExtensionType]) -> bool:
    if isinstance(extension.value, x509.NameConstraints):
        trees = [*(extension.value.permitted_subtrees or ()), *(extension.value.excluded_subtrees or ())]
        return all(isinstance(tree, _CONSTRAINED_NAMES) for tree in trees)
    return extension.oid in _MAY_BE_CRITICAL


def _why_bad_key(certificate: x509.Certificate, *, trusted: bool) -> str:
    key = certificate.public_key()
    if isinstance(key, rsa.RSAPublicKey):
        if key.key_size < _SMALLEST_RSA_BITS or (key.key_size > _LARGEST_SENT_RSA_BITS and not trusted):
            return f"an RSA key of {key.key_size} bits"
    elif isinstance(key, ec.EllipticCurvePublicKey):
        if not isinstance(key.curve, _CURVES):
            return f"a key on the unsupported curve {key.curve.name}"
    elif not isinstance(key, ed25519.Ed25519PublicKey):
        return "a key other than RSA, ECDSA or Ed25519"
    if key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo) not in certificate.tbs_certificate_bytes:
        return "a key in an unsupported form, like RSA-PSS, a compressed point or explicit curve parameters"
    return ""


def _unsupported_signature(certificate: x509.Certificate) -> str:
    """Return the algorithm of the certificate's signature if Go refuses it."""
    digest = certificate.signature_hash_algorithm
    if digest is None:
        return ""
    if not isinstance(digest, _HASHES):
        return digest.name.upper()
    parameters = certificate.signature_algorithm_parameters
    if isinstance(parameters, padding.PSS) and parameters._salt_length != digest.digest_size:  # noqa: SLF001
        return "RSA-PSS and a salt that is not as long as the hash"
    return ""


def _requires_policy(path: list[x509.Certificate]) -> bool:
    """Return whether ``path``, from the leaf up to but without the trusted CA, needs a common policy."""
    for depth, certificate in enumerate(path):
        constraints = _extension(certificate, x509.PolicyConstraints)
        skipped = constraints.require_explicit_policy if constraints else None
        if skipped is not None and skipped <= depth:
            return True
    return False


def _share_policy(path: list[x509.Certificate]) -> bool:
    """Return whether one policy is valid for all certificates of ``path``."""
    wildcard = CertificatePoliciesOID.ANY_POLICY
    shared = {wildcard}
    wildcards_left = len(path)
    for certificate in reversed(path):
        if any(extension.oid == ExtensionOID.POLICY_MAPPINGS for extension in certificate.extensions):
            raise NotImplementedError("policy mappings are not supported")
        own = {policy.policy_identifier for policy in _extension(certificate, x509.CertificatePolicies) or ()}
        if wildcards_left <= 0:
            own.discard(wildcard)
        if wildcard in shared:
            shared = own
        elif wildcard not in own:
            shared &= own
        wildcards_left -= 1
        if limit := _extension(certificate, x509.InhibitAnyPolicy):
            wildcards_left = min(wildcards_left, limit.skip_certs)
    return bool(shared)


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
    """Return whether a CA may issue ``name``."""
    permitted, excluded = constraints.permitted_subtrees or [], constraints.excluded_subtrees or []
    inside, outside = ([each.value for each in trees if type(each) is type(name)] for trees in (permitted, excluded))
    if not isinstance(name, x509.DNSName | x509.IPAddress):
        if isinstance(name, _CONSTRAINED_NAMES) and (inside or outside):
            raise NotImplementedError("name constraints on mail addresses and URIs are not supported")
        return True

    def is_within(tree: str | ipaddress.IPv4Network | ipaddress.IPv6Network) -> bool:
        if not isinstance(tree, str):
            return name.value in tree
        dot = "" if tree[:1] in {"", "."} else "."
        return f"{dot}{name.value}".lower().endswith(dot + tree.lower())

    # A wildcard may stand for an excluded name.
    if any(is_within(tree) or (isinstance(tree, str) and _matches(str(name.value), tree)) for tree in outside):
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


def _extension[E: x509.ExtensionType](certificate: x509.Certificate, kind: type[E]) -> E | None:
    return next((each.value for each in certificate.extensions if isinstance(each.value, kind)), None)


def _title(certificate: x509.Certificate) -> str:
    return f"the certificate {certificate.subject.rfc4514_string()!r}"
