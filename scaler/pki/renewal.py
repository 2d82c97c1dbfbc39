"""Sign certificates again: with the same key, subject, names and usages, and a later end."""

from __future__ import annotations

import threading
from contextlib import suppress
from datetime import timedelta
from ipaddress import ip_address
from typing import TYPE_CHECKING

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from scaler.errors import InputError
from scaler.model.names import is_address
from scaler.pki.bundles import has_signed
from scaler.pki.certificates import BACKDATE, CA_LIFE, LEAF_LIFE

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from datetime import datetime

Key = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
# RFC 5280 allows 20 bytes with a sign.
_LARGEST_SERIAL = (1 << 159) - 1


class Signer:
    """Renew the certificates of one cluster; threads may share it.

    ``cas`` and ``leaves`` are those that the control plane and this machine have, and ``due`` those of them that are
    renewed. ``find_keys`` yields texts that may have the key of a CA. All copies of a certificate get the same
    successor, also after an interruption: masters are compared by their files.
    """

    def __init__(
        self,
        cas: Iterable[x509.Certificate],
        leaves: Iterable[x509.Certificate],
        find_keys: Callable[[x509.Certificate], Iterable[str]],
        now: datetime,
    ) -> None:
        self._cas, self._leaves, self._find_keys, self._now = set(cas), set(leaves), find_keys, now
        self.due: set[x509.Certificate] = set()
        self._keys: dict[x509.Certificate, Key | None] = {}
        self._renewed: dict[tuple[x509.Certificate, str], x509.Certificate] = {}
        self._guard = threading.RLock()

    def newest(self, ca: x509.Certificate) -> x509.Certificate:
        """Return the latest certificate of a CA: it has the same subject, key and key identifier."""
        same = (each for each in self._cas if _ca_identity(each) == _ca_identity(ca))
        return max([ca, *same], key=_age)

    def issuer(self, certificate: x509.Certificate) -> x509.Certificate | None:
        """Return the latest certificate of the CA that has signed ``certificate``; a root is its own issuer."""
        return max((ca for ca in self._cas if has_signed(ca, certificate)), key=_age, default=None)

    def can_sign(self, certificate: x509.Certificate) -> bool:
        """Return whether the key of the CA that has signed ``certificate`` is found."""
        issuer = self.issuer(certificate)
        return issuer is not None and self._key(issuer) is not None

    def renew_ca(self, ca: x509.Certificate) -> x509.Certificate:
        """Return what replaces a copy of ``ca``: its latest certificate, which is signed again if it is due."""
        newest = self.newest(ca)
        if newest not in self.due:
            return newest
        # OpenSSL refuses a certificate that names another serial number of its CA.
        pinned = newest.serial_number in map(_issuer_serial, self._leaves)
        return self._sign(newest, CA_LIFE, keep_serial=pinned and 0 < newest.serial_number <= _LARGEST_SERIAL)

    def renew(self, leaf: x509.Certificate) -> x509.Certificate:
        """Return what replaces ``leaf``: a copy that was renewed recently, or else a new certificate."""
        return self._recent_copy(leaf) or self._sign(leaf, LEAF_LIFE)

    def add_name(self, leaf: x509.Certificate, name: str) -> x509.Certificate:
        """Return ``leaf`` with one more subject alternative name; its key and its end stay."""
        wanted = (leaf.subject, leaf.public_key(), _extensions(leaf, name), leaf.not_valid_after_utc, self.issuer(leaf))
        copies = (
            each
            for each in self._leaves
            if (*_leaf_identity(each), each.not_valid_after_utc, self.issuer(each)) == wanted
        )
        return next(copies, None) or self._sign(leaf, timedelta(), name=name)

    def planned_end(self, leaf: x509.Certificate) -> datetime:
        """Return the end of the certificate that ``renew`` would return, without signing it."""
        copy = self._recent_copy(leaf)
        return copy.not_valid_after_utc if copy else self.end(leaf).replace(microsecond=0)

    def _recent_copy(self, leaf: x509.Certificate) -> x509.Certificate | None:
        recent = min(self.end(leaf), self._now + LEAF_LIFE / 2)
        for other in sorted(self._leaves - self.due, key=_age, reverse=True):
            later = _age(other) > _age(leaf) and other.not_valid_after_utc >= recent
            if later and _leaf_identity(other) == _leaf_identity(leaf) and self.issuer(other) == self.issuer(leaf):
                return other
        return None

    def end(self, certificate: x509.Certificate, life: timedelta = LEAF_LIFE) -> datetime:
        """Return the end of a renewed certificate: after ``life`` or with the old one, at the latest with its CA."""
        issuer, wanted = self.issuer(certificate), max(certificate.not_valid_after_utc, self._now + life)
        if issuer is None or has_signed(certificate, certificate):
            return wanted
        return min(wanted, self.renew_ca(issuer).not_valid_after_utc)

    def _key(self, ca: x509.Certificate) -> Key | None:
        with self._guard:
            if ca not in self._keys:
                keys = (key for text in self._find_keys(ca) if (key := _load_key(text)))
                self._keys[ca] = next((key for key in keys if key.public_key() == ca.public_key()), None)
            return self._keys[ca]

    def _sign(
        self, old: x509.Certificate, life: timedelta, *, keep_serial: bool = False, name: str = ""
    ) -> x509.Certificate:
        with self._guard:
            if (old, name) in self._renewed:
                return self._renewed[old, name]
            issuer = self.issuer(old)
            key = self._key(issuer) if issuer else None
            if key is None:
                raise InputError(
                    f"the key of {old.issuer.rfc4514_string()} is not found",
                    hint="put it into pki_dir as NAME.key, with mode 0600",
                )
            serial = old.serial_number if keep_serial else x509.random_serial_number()
            builder = x509.CertificateBuilder(
                old.issuer, old.subject, old.public_key(), serial, self._now - BACKDATE, self.end(old, life)
            )
            for value, critical in _extensions(old, name):
                builder = builder.add_extension(value, critical)
            if old in self._cas and not old.extensions:
                # It was of version 1, and the new one is of version 3.
                builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            self._renewed[old, name] = builder.sign(key, hashes.SHA256())
            return self._renewed[old, name]


def _extensions(certificate: x509.Certificate, name: str = "") -> list[tuple[x509.ExtensionType, bool]]:
    """Return the extensions for a successor; it names its CA only by the key, which outlasts the CA's certificate."""
    found = []
    for extension in certificate.extensions:
        value = extension.value
        if name and isinstance(value, x509.SubjectAlternativeName):
            added = x509.IPAddress(ip_address(name)) if is_address(name) else x509.DNSName(name)
            value = x509.SubjectAlternativeName([*value, added])
        if not isinstance(value, x509.AuthorityKeyIdentifier):
            found.append((value, extension.critical))
        elif value.key_identifier:
            found.append((x509.AuthorityKeyIdentifier(value.key_identifier, None, None), extension.critical))
    return found


def _age(certificate: x509.Certificate) -> tuple[datetime, datetime]:
    return certificate.not_valid_after_utc, certificate.not_valid_before_utc


def _ca_identity(ca: x509.Certificate) -> tuple[object, ...]:
    identifiers = [each.value for each in ca.extensions if isinstance(each.value, x509.SubjectKeyIdentifier)]
    return ca.subject, ca.public_key(), identifiers


def _leaf_identity(leaf: x509.Certificate) -> tuple[object, ...]:
    return leaf.subject, leaf.public_key(), _extensions(leaf)


def _issuer_serial(leaf: x509.Certificate) -> int | None:
    named = (each.value for each in leaf.extensions if isinstance(each.value, x509.AuthorityKeyIdentifier))
    return next((each.authority_cert_serial_number for each in named), None)


def _load_key(text: str) -> Key | None:
    with suppress(ValueError, TypeError, UnsupportedAlgorithm):
        key = serialization.load_pem_private_key(text.encode("latin-1"), password=None)
        if isinstance(key, Key):
            return key
    return None
