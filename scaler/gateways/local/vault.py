"""Decrypt values and files with ansible-vault, which finds the password in the user's own configuration."""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.gateways.local import text
from scaler.gateways.local.files import private_directory
from scaler.gateways.local.process import ProcessError, run

if TYPE_CHECKING:
    from collections.abc import Sequence


HEADER = "$ANSIBLE_VAULT;"


class VaultError(InputError):
    """A value or a file cannot be decrypted."""


def locked(what: str) -> VaultError:
    """Return the error for ``what``, a file or variables."""
    return VaultError(
        f"{what} is encrypted with Ansible Vault, and no password that Ansible knows decrypts it",
        hint="set ANSIBLE_VAULT_PASSWORD_FILE, or vault_password_file in ansible.cfg",
    )


def is_encrypted(content: bytes) -> bool:
    """Return whether ``content`` is ciphertext of Ansible Vault."""
    return normalize(content[:200]).startswith(HEADER.encode())


def normalize(ciphertext: bytes) -> bytes:
    """Return ``ciphertext`` as Ansible wrote it, without an editor's encoding, indentation and line endings."""
    lines = ciphertext.decode(text.encoding_of(ciphertext), errors="replace").strip().splitlines()
    return "\n".join(map(str.strip, lines)).encode()


def decrypt(what: str, ciphertexts: Sequence[bytes]) -> list[bytes]:
    """Return the plain contents, by one run of ansible-vault; the VaultError names ``what``."""
    with private_directory() as private:
        files = [private / str(number) for number in range(len(ciphertexts))]
        for file, ciphertext in zip(files, ciphertexts, strict=True):
            file.write_bytes(normalize(ciphertext))
        try:
            _run_decrypt(*map(str, files))
        except ProcessError as e:
            raise locked(what) from e
        return [file.read_bytes() for file in files]


def view(path: Path) -> str:
    """Return the text of an encrypted file, which is not written to disk; raises ProcessError."""
    return _run_decrypt("--output=-", "--", str(path))


def _run_decrypt(*arguments: str) -> str:
    program = str(Path(sys.executable).with_name("ansible-vault"))
    return run([program, "decrypt", *arguments], timeout=120, env=ansible_environment()).out


def ansible_environment() -> dict[str, str]:
    """Return the variables with which Ansible's programs log nothing, and need no writable home directory."""
    return {"ANSIBLE_NOCOLOR": "1", "ANSIBLE_LOCAL_TEMP": tempfile.gettempdir(), "ANSIBLE_LOG_PATH": os.devnull}
