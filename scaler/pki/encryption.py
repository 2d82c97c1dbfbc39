"""Find out whether an API server's EncryptionConfiguration can read objects as they are stored."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from pydantic import Base64Bytes, Field

from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from scaler.model.etcd_data import Encryption

IDENTITY = "identity"
# How an object begins in protobuf, JSON and CBOR.
_OBJECT_STARTS = (b"k8s\0", b'{"', b"\xd9\xd9\xf7")


class _Key(ApiObject):
    name: str
    secret: Base64Bytes = Field(repr=False)


class _Provider(ApiObject):
    """A KMS plugin has a ``name``; the other providers have ``keys``."""

    name: str = ""
    keys: tuple[_Key, ...] = ()


class _Rule(ApiObject):
    resources: tuple[str, ...]
    providers: tuple[dict[str, _Provider | None], ...]

    def applies_to(self, resource: str) -> bool:
        return not resource or not {resource, "*.", "*.*"}.isdisjoint(self.resources)


class EncryptionConfiguration(ApiObject):
    """The file of --encryption-provider-config; without rules, objects are stored in plain text."""

    rules: tuple[_Rule, ...] = Field(default=(), alias="resources")

    def can_read(self, stored: Encryption) -> bool:
        """Return whether a provider for the resource has the key; only keys of AES are tried, others go by name."""
        rules = [rule for rule in self.rules if rule.applies_to(stored.resource)]
        if not rules:
            return stored.provider == IDENTITY
        for rule in rules:
            for entry in rule.providers:
                if stored.provider in entry and _has_key(entry[stored.provider] or _Provider(), stored):
                    return True
        return False


def _has_key(provider: _Provider, stored: Encryption) -> bool:
    if not provider.keys:
        return provider.name == stored.key
    return any(key.name == stored.key and _decrypts(key.secret, stored) for key in provider.keys)


def _decrypts(secret: bytes, stored: Encryption) -> bool:
    """Return whether ``secret`` is the right one: most installers call every key that they create key1."""
    sample = bytes.fromhex(stored.sample)
    try:
        if stored.provider == "aescbc":
            start = Cipher(algorithms.AES(secret), modes.CBC(sample[:16])).decryptor().update(sample[16:])
        elif stored.provider == "aesgcm":
            start = Cipher(algorithms.AES(secret), modes.GCM(sample[:12])).decryptor().update(sample[12:])
        else:
            return True
    except ValueError:
        return False
    return start.startswith(_OBJECT_STARTS)
