"""Find out quickly, without Ansible, whether an inventory is that of a managed cluster."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from ruamel.yaml import YAML
from ruamel.yaml.constructor import RoundTripConstructor

from scaler.clients.local import safe_yaml, text
from scaler.errors import InputError
from scaler.model.clouds import BINARY, KINDS

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

VARIABLES = "group_vars/all.yml"
_SUFFIXES = (".yml", ".yaml", ".json", "")
# The key at the start of a line, or anywhere with a cloud as its value.
_KIND = re.compile(rf"""^["']?kind\b|^(?![ \t]*#).*\bkind\W+({"|".join(KINDS)})\b""", re.MULTILINE | re.IGNORECASE)


class _DatesAsText(RoundTripConstructor):
    """Reads dates as text; the model validates them."""


_DatesAsText.add_constructor("tag:yaml.org,2002:timestamp", RoundTripConstructor.construct_scalar)


def is_managed(directory: Path) -> bool:
    """Return whether ``directory`` has the inventory of a managed cluster."""
    return read(directory, files_of(directory)).get("kind", BINARY) != BINARY


def files_of(directory: Path) -> list[Path]:
    """Return the files with the variables, which can have any of the names that Ansible accepts."""
    base = (directory / VARIABLES).with_suffix("")
    for suffix in _SUFFIXES:
        if (file := base.with_suffix(suffix)).is_file():
            return [file]
    return sorted(file for file in base.glob("[!.]*[!~]") if file.suffix in _SUFFIXES and file.is_file())


def read(directory: Path, files: Sequence[Path]) -> dict[str, object]:
    """Return the variables in ``files`` as they are written; none if no file has a kind."""
    variables: dict[str, object] = {}
    try:
        contents = {file: text.read(file) for file in files}
        # The files of a self-managed cluster can be large, and are not parsed if they have no kind.
        if any(map(_KIND.search, contents.values())):
            for file, content in contents.items():
                variables |= _parse(file, content)
    except InputError:
        if (directory / "hosts.yml").exists():
            # The code that reads inventories of self-managed clusters has its own limits, and reports any error.
            return {}
        raise
    except OSError as e:
        raise InputError(f"{e.filename} cannot be read: {e.strerror}") from e
    return variables


def _parse(file: Path, content: str) -> dict[str, object]:
    # The round-trip loader accepts tags like !vault.
    yaml = YAML(pure=True)
    yaml.Constructor = _DatesAsText
    parsed = safe_yaml.load_with(yaml, file, content)
    variables = {str(key): value for key, value in parsed.items()} if isinstance(parsed, dict) else {}
    if "kind" not in variables and "cluster_id" in content.lower() and (found := _KIND.search(content)):
        line = content.count("\n", 0, found.start()) + 1
        raise InputError(
            f"{file}:{line}: the variable kind is not set by this line",
            hint="write each variable in lower case, not below another key, with a colon and a space: kind: eks",
        )
    return variables
