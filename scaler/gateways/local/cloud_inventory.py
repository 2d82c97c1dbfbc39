"""Read the inventory of a managed cluster. It has only variables, since the cloud manages the hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pydantic import ValidationError
from ruamel.yaml import YAML
from ruamel.yaml.constructor import RoundTripConstructor

from scaler.errors import InputError, all_mistakes
from scaler.gateways.local import jinja, safe_yaml, text
from scaler.gateways.timeouts import set_factor
from scaler.model.base import input_error
from scaler.model.clouds import BINARY, KINDS, MANAGED, CloudCluster
from scaler.model.redaction import SECRETS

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
_DatesAsText.add_constructor("!unsafe", lambda _, node: jinja.LiteralText(node.value))


def read(directory: Path) -> CloudCluster | None:
    """Read the inventory in ``directory``; return None for the kind ``binary``, which is the default.

    Raises InputError with every mistake and its path.
    """
    files = _files(directory)
    variables = _variables(directory, files)
    kind = variables.get("kind", BINARY)
    if kind == BINARY:
        return None
    file = files[0] if len(files) == 1 else files[0].parent
    if kind not in KINDS:
        raise InputError(f"{file}: kind: there is no kind {kind!r}", hint=f"{BINARY}, or one of {', '.join(KINDS)}")
    if (directory / "hosts.yml").exists():
        raise InputError(
            f"{directory}: a cluster of kind {kind} has no hosts.yml: its machines are the cloud's",
            hint="keep the inventories of self-managed and managed clusters in separate directories",
        )
    variables["admin_kubeconfig"] = str(directory / str(variables.get("admin_kubeconfig", "admin.kubeconfig")))
    SECRETS.learn_inventory({"all": variables})
    if templates := [name for variable, value in variables.items() for name in jinja.find(variable, value)]:
        raise all_mistakes([jinja.error(str(file), name) for name in dict.fromkeys(templates)])
    try:
        settings = MANAGED.validate_python(variables)
    except ValidationError as e:
        raise input_error(str(file), e, names={kind: ""}) from e
    set_factor(settings.timeout_factor)
    return CloudCluster(directory=directory, settings=settings)


def must_have_kubeconfig(cluster: CloudCluster) -> None:
    """Raise InputError if the cluster's kubeconfig is missing."""
    if not (path := cluster.settings.admin_kubeconfig).is_file():
        raise InputError(
            f"{path}: no such file",
            hint=f"save the kubeconfig of {cluster.location} there, or set admin_kubeconfig in the inventory",
        )


def is_managed(directory: Path) -> bool:
    """Return whether ``directory`` has the inventory of a managed cluster."""
    return _variables(directory, _files(directory)).get("kind", BINARY) != BINARY


def _files(directory: Path) -> list[Path]:
    """Return the files with the variables, which can have any of the names that Ansible accepts."""
    base = (directory / VARIABLES).with_suffix("")
    for suffix in _SUFFIXES:
        if (file := base.with_suffix(suffix)).is_file():
            return [file]
    return sorted(file for file in base.glob("[!.]*[!~]") if file.suffix in _SUFFIXES and file.is_file())


def _variables(directory: Path, files: Sequence[Path]) -> dict[str, object]:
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
