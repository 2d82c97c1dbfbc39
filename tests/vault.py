"""Encrypt values and files with Ansible's own code."""

from __future__ import annotations

import json
from functools import cache
from typing import TYPE_CHECKING

from ansible.parsing.vault import VaultLib, VaultSecret

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

PASSWORD_VARIABLE = "ANSIBLE_VAULT_PASSWORD_FILE"


@cache
def encrypt(content: str | bytes) -> str:
    return str(VaultLib().encrypt(content, VaultSecret(b"key")).decode())


def inline(text: str) -> str:
    """Return ``text`` as an encrypted value of YAML."""
    return f"!vault {json.dumps(encrypt(text))}"


def give_password(directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (directory / "key").write_text("key")
    monkeypatch.setenv(PASSWORD_VARIABLE, str(directory / "key"))
