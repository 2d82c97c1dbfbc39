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

    def titled_keys(self) -> list[tuple[str, bytes]]:
        keys = []
        for entry in self.providers:
            for kind, given in entry.items():
                provider = given or _Provider()
                keys += [(f"the {kind} key {key.name}", key.secret) for key in provider.keys]
                if not provider.keys:
                    keys.append((f"{kind} {provider.name}".strip(), b""))
        return keys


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

    def lacking_keys(self, other: EncryptionConfiguration, *, only_first: bool = False) -> list[str]:
        """Describe the keys of ``other`` that this one lacks; ``only_first`` are those that it writes with."""
        lacking = []
        for resource in self._resources_with(other):
            keys = other.keys_for(resource)
            for title, secret in keys[:1] if only_first else keys:
                if (title, secret) not in self.keys_for(resource):
                    lacking.append(f"{title} for {resource}")
        return lacking

    def writes_like(self, other: EncryptionConfiguration) -> bool:
        """Return whether both write each resource with the same key."""
        return all(self.keys_for(name)[0] == other.keys_for(name)[0] for name in self._resources_with(other))

    def _resources_with(self, other: EncryptionConfiguration) -> list[str]:
        resources: set[str] = set()
        for rule in (*self.rules, *other.rules):
            resources.update(rule.resources)
        return sorted(resources)

    def keys_for(self, resource: str) -> list[tuple[str, bytes]]:
        """Return the title and the secret of each key that reads ``resource``; the first one also writes it."""
        # A rule for the resource itself takes precedence over that for its API group, and that over the one for all.
        for pattern in (resource, f"*.{resource.partition('.')[2]}", "*.*"):
            keys = []
            for rule in self.rules:
                if pattern in rule.resources:
                    keys += rule.titled_keys()
            if keys:
                return keys
        return [(IDENTITY, b"")]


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
