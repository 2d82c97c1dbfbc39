# SPDX-License-Identifier: GPL-3.0-or-later
"""Give Ansible the files of an inventory: as scaler would write them, and decrypted."""

from __future__ import annotations

import codecs
import os
import re
from functools import cached_property
from typing import TYPE_CHECKING, Any

from ansible import constants
from ansible._internal._datatag._tags import Origin
from ansible.errors import AnsibleError
from ansible.parsing.dataloader import DataLoader
from ansible.parsing.vault import EncryptedString, VaultLib, VaultSecret, VaultSecretsContext, is_encrypted

if TYPE_CHECKING:
    from collections.abc import Iterator

_MAX_MESSAGE = 300


class NoPasswordError(BaseException):
    """No password decrypts ``what``. Ansible and its plugins would hide an Exception behind their own."""

    def __init__(self, what: str) -> None:
        self.what = what


class Files(DataLoader):  # type: ignore[misc]
    """Ansible's loader. ``texts`` replace the files with these paths, and ``decrypted`` has each file that it decrypts.

    With ``skipped``, a file that no password decrypts counts as empty, and is added there.
    """

    def __init__(self) -> None:
        super().__init__()
        self.texts: dict[str, str] = {}
        self.decrypted: list[str] = []
        self.encrypted_variables: dict[str, dict[str, Any]] = {}
        self.skipped: set[str] | None = None
        self.typed_passwords: list[str] = []
        self.password_error = ""

    def load_from_file(self, file_name: str, cache: str = "all", **options: bool) -> Any:  # noqa: ANN401 - any value
        """Return the data of a file. Ansible would copy data that it does not cache, which takes most of its time."""
        if cache == "none":
            return super().load_from_file(file_name, cache, **options | {"unsafe": True})
        variables = super().load_from_file(file_name, cache, **options)
        if isinstance(variables, dict) and self.decrypted and self.path_dwim(file_name) in self.decrypted:
            self.encrypted_variables[file_name] = variables
        return variables

    def _get_file_contents(self, file_name: str) -> tuple[bytes, bool]:
        """Return the content, and whether it was plain text; Ansible takes a byte order mark in INI for a name."""
        path = self.path_dwim(file_name)
        real = os.path.realpath(path)
        content = self.texts[real].encode() if real in self.texts else super()._get_file_contents(path)[0]
        content = content.removeprefix(codecs.BOM_UTF8)
        if is_encrypted(content):
            return Origin(path=path).tag(self._decrypt_file(content, path)), False
        if b"$ANSIBLE_VAULT;" in content:
            self.unlock()
        return Origin(path=path).tag(content), True

    def _decrypt_if_vault_data(self, b_data: bytes) -> tuple[bytes, bool]:
        """Leave the decryption to ``_get_file_contents``, which knows the file."""
        return b_data, True

    def _decrypt_file(self, content: bytes, path: str) -> bytes:
        try:
            plain = self.decrypt(content, path)
        except NoPasswordError:
            if self.skipped is None:
                raise
            self.skipped.add(path)
            return b""
        self.decrypted.append(path)
        return plain

    def get_real_file(self, file_path: str, decrypt: bool = True) -> str:  # noqa: FBT001, FBT002 - Ansible's signature
        """Return a file with the plain content, for a lookup."""
        self._get_file_contents(file_path)
        return str(super().get_real_file(file_path, decrypt))

    def unlock(self) -> VaultLib:
        """Read the passwords. Only an inventory that needs one runs the program that prints it."""
        return self._unlocked

    @cached_property
    def _unlocked(self) -> VaultLib:
        from ansible.cli import CLI  # noqa: PLC0415 - slow to import, and most inventories have no Vault

        # scaler does the prompting.
        identities = [each for each in constants.DEFAULT_VAULT_IDENTITY_LIST if not re.search("(^|@)prompt$", each)]
        secrets = []
        try:
            secrets += CLI.setup_vault_secrets(DataLoader(), identities, auto_prompt=False, initialize_context=False)
        except AnsibleError as e:
            self.password_error = self.describe(e)
        secrets += [(constants.DEFAULT_VAULT_IDENTITY, VaultSecret(each.encode())) for each in self.typed_passwords]
        self.set_vault_secrets(secrets)
        VaultSecretsContext.initialize(VaultSecretsContext(secrets))
        return VaultLib(secrets)

    def decrypt(self, ciphertext: bytes, what: str) -> bytes:
        """Return the plain content of ``ciphertext``; raises NoPasswordError."""
        try:
            return bytes(self.unlock().decrypt(ciphertext))
        except AnsibleError, ValueError:
            raise NoPasswordError(what) from None

    def secrets_in(self, value: object) -> Iterator[object]:
        """Yield each text and number in ``value`` that was encrypted."""
        if isinstance(value, dict | list):
            for inner in value.values() if isinstance(value, dict) else value:
                yield from self.secrets_in(inner)
        elif isinstance(value, EncryptedString):
            self.unlock()
            yield value
        elif self.decrypted and (origin := Origin.get_tag(value)) and origin.path in self.decrypted:
            yield value

    def describe(self, error: object) -> str:
        """Return one line of ``error``, without the text of the inventory that it quotes, which may have a password."""
        message = " ".join(str(error).split())
        if self.decrypted:
            message = re.sub(r"for the tag .*", "for a value that begins with !: put it in quotes", message)
        return re.sub(r"(host definition '\S+) .*': ", r"\1 ***': ", message)[:_MAX_MESSAGE]


def place_of(value: object) -> str:
    """Return FILE:LINE where ``value`` is written; empty if Ansible does not know."""
    origin = Origin.get_tag(value)
    return f"{origin.path}:{origin.line_num or 1}" if origin and origin.path else ""
