"""Decrypt the user's files with Ansible, which finds the password in the user's own configuration."""

from __future__ import annotations

import base64

from scaler.clients.ansible_reader.client import READERS
from scaler.clients.local import text

HEADER = "$ANSIBLE_VAULT;"


def is_encrypted(content: bytes) -> bool:
    """Return whether ``content`` is ciphertext of Ansible Vault."""
    return normalize(content[:200]).startswith(HEADER.encode())


def normalize(ciphertext: bytes) -> bytes:
    """Return ``ciphertext`` as Ansible wrote it, without an editor's encoding, indentation and line endings."""
    lines = ciphertext.decode(text.encoding_of(ciphertext), errors="replace").strip().splitlines()
    return "\n".join(map(str.strip, lines)).encode()


def decrypt(what: str, ciphertext: bytes) -> bytes:
    """Return the plain content; the VaultError names ``what``."""
    encoded = base64.b64encode(normalize(ciphertext)).decode()
    return base64.b64decode(READERS.read(what, lambda reader: reader.request("decrypt", ciphertext=encoded)))
