"""Find the passwords, tokens and keys that a file of an inventory has as plain text."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING

import yaml

from scaler.clients.local import vault
from scaler.model.redaction.forms import is_password_name, passwords_in_file, passwords_of_logins
from scaler.model.redaction.variables import leaves

if TYPE_CHECKING:
    from collections.abc import Iterator

_NO_SECRETS = {"", "!vault", "!unsafe", "true", "false", "null", "~"}


def find(text: str) -> set[str]:
    """Return the secrets in ``text``, also in its comments; without values of Ansible Vault, lookups and switches."""
    unquoted = re.sub(r"[\"'\n]", " ", text)
    found = {*passwords_in_file(text), *passwords_of_logins(unquoted), *_named_values(text)}
    return {secret for secret in found - _NO_SECRETS if not secret.lstrip("\"'").startswith(("{{", vault.HEADER))}


def _named_values(text: str) -> Iterator[str]:
    """Yield the whole value of each key and option that names a secret; it may have blanks or span lines."""
    variables = None
    with suppress(yaml.YAMLError):
        variables = yaml.load(text, Loader=yaml.BaseLoader)  # noqa: S506 - it reads all values as text
    for leaf in leaves(variables) if isinstance(variables, dict) else ():
        name, value = leaf.whole
        if is_password_name(name):
            yield value
