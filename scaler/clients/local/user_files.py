"""Read the user's files for hosts and the cluster. Like Ansible's copy, decrypt those of Ansible Vault."""

from __future__ import annotations

import codecs
import hashlib
import threading
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.clients.ansible_reader.client import VaultError, locked
from scaler.clients.local import text, vault
from scaler.clients.local.files import write_atomically
from scaler.errors import InputError
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Mapping

# Hosts are read in parallel, and share their files.
_lock = threading.Lock()
# None if no password decrypts the content: each attempt starts Ansible.
_plain_by_content: dict[bytes, bytes | None] = {}


def read(path: Path) -> bytes:
    """Return the plain content of ``path``; raises OSError, or VaultError if no password decrypts it."""
    content = text.read_bytes(path)
    with _lock:
        if content not in _plain_by_content:
            _plain_by_content[content] = _decrypt_and_learn(content)
        plain = _plain_by_content[content]
    if plain is None:
        raise locked(str(path))
    return plain


def _decrypt_and_learn(content: bytes) -> bytes | None:
    is_encrypted = vault.is_encrypted(content)
    try:
        plain = vault.decrypt("the file", content) if is_encrypted else content
    except VaultError:
        return None
    SECRETS.learn_file(plain, is_encrypted=is_encrypted)
    return plain


def forget() -> None:
    """Decrypt each file again when it is read next."""
    with _lock:
        _plain_by_content.clear()


def read_text(path: Path) -> str:
    """Return the plain text of ``path``, in any Unicode encoding."""
    return text.decode(path, read(path))


def read_pem(path: Path) -> bytes:
    """Return a PEM file without what hides a block from Kubernetes: byte order marks, and missing line breaks."""
    return read(path).replace(codecs.BOM_UTF8, b"").replace(b"----------BEGIN ", b"-----\n-----BEGIN ")


def with_plain_sources(variables: Mapping[str, Any], private: Path) -> dict[str, Any]:
    """Return ``variables`` for a playbook, which has no Vault password, with decrypted copies in ``private``."""
    changed = dict(variables)
    for name in variables.keys() & {"kube_apiserver_files", "etcd_files"}:
        changed[name] = {path: _plain_copy(source, private) for path, source in variables[name].items()}
    if files := variables.get("worker_files"):
        changed["worker_files"] = {
            path: {**file, "src": _plain_copy(file["src"], private)} for path, file in files.items()
        }
    return changed


def _plain_copy(source: str, private: Path) -> str:
    # Most playbooks, like that of a removal, do not read the file. For the others, the plan has checked it.
    with suppress(OSError, InputError):
        content = text.read_bytes(Path(source))
        if vault.is_encrypted(content):
            copy = private / f"decrypted-{hashlib.sha256(content).hexdigest()}"
            if not copy.exists():
                write_atomically(copy, read(Path(source)), mode=0o600)
            return str(copy)
    return source
