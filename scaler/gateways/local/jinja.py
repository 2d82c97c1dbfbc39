"""Refuse Jinja in the values of an inventory: scaler does not evaluate it, so it would reach hosts literally."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.model.registries import ENVIRONMENT_LOOKUP

if TYPE_CHECKING:
    from collections.abc import Iterator

OWN_NAME = re.compile(r"\{\{\s*inventory_hostname\s*\}\}")
INVENTORY_DIR = re.compile(r"\{\{\s*inventory_dir\s*\}\}")
_JINJA = re.compile(r"\{\{.*\}|\{%.*%\}", re.DOTALL)
# Like {{ .Name }} or {{json .}}, which Jinja cannot parse: the program that gets the text evaluates it.
_GO_TEMPLATE = re.compile(r"\{\{-?\s*(\w+\s+)*\.")
# As for Ansible, a value with the tag !unsafe or !vault is no template.
_LITERAL_TAGS = {"__ansible_unsafe", "__ansible_vault"}
# The expressions that scaler evaluates, by the place of their value.
_EVALUATED = {
    "ansible_host": OWN_NAME,
    "ansible_ssh_host": OWN_NAME,
    "ansible_ssh_*args": INVENTORY_DIR,
    "*registries.*.password": re.compile(rf"\A{ENVIRONMENT_LOOKUP.pattern}\Z"),
}


class LiteralText(str):
    """A text with the tag !unsafe, in an inventory that Ansible does not read."""

    __slots__ = ()


def find(name: str, value: object) -> Iterator[str]:
    """Yield the place of each text with Jinja in the variable ``name``, like kubelet_config.maxPods."""
    if isinstance(value, str) and _is_template(name, value):
        yield name
    elif isinstance(value, list):
        for item in value:
            yield from find(name, item)
    elif isinstance(value, dict) and _LITERAL_TAGS.isdisjoint(value):
        for key, item in value.items():
            yield from [name] if _is_template(name, str(key)) else find(f"{name}.{key}", item)


def error(where: str, name: str) -> InputError:
    """Return the error for Jinja in the value of ``name``; the value may have a secret, so it is not shown."""
    return InputError(
        f"{where}: {name} has a Jinja expression, which scaler does not evaluate",
        hint="write the value itself there; encrypt a secret with ansible-vault encrypt_string; "
        "if the braces are meant literally, put !unsafe before the value",
    )


def _is_template(name: str, text: str) -> bool:
    if "{" not in text or isinstance(text, LiteralText):
        return False
    for place, evaluated in _EVALUATED.items():
        if fnmatchcase(name, place):
            text = evaluated.sub("", text)
    return bool(_JINJA.search(text)) and not _GO_TEMPLATE.search(text)
