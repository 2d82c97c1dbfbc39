"""Read the inventory of a managed cluster. It has only variables, since the cloud manages the hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pydantic import ValidationError
from ruamel.yaml import YAML
from ruamel.yaml.constructor import RoundTripConstructor

from scaler.errors import InputError
from scaler.gateways.local import safe_yaml, text
from scaler.gateways.timeouts import set_factor
from scaler.model.base import input_error
from scaler.model.clouds import BINARY, KINDS, MANAGED, CloudCluster
from scaler.model.redaction import SECRETS

if TYPE_CHECKING:
    from pathlib import Path

VARIABLES = "group_vars/all.yml"
_KIND = re.compile(r"^kind\s*:", re.MULTILINE)


class _DatesAsText(RoundTripConstructor):
    """Reads dates as text; the model validates them."""


_DatesAsText.add_constructor("tag:yaml.org,2002:timestamp", RoundTripConstructor.construct_scalar)


def read(directory: Path) -> CloudCluster | None:
    """Read the inventory in ``directory``; return None for the kind ``binary``, which is the default.

    Raises InputError with every mistake and its path.
    """
    file = _file(directory)
    variables = _variables(file)
    kind = variables.get("kind", BINARY)
    if kind == BINARY:
        return None
    if kind not in KINDS:
        raise InputError(f"{file}: kind: there is no kind {kind!r}", hint=f"{BINARY}, or one of {', '.join(KINDS)}")
    if (directory / "hosts.yml").exists():
        raise InputError(
            f"{directory}: a cluster of kind {kind} has no hosts.yml: its machines are the cloud's",
            hint="keep the inventories of self-managed and managed clusters in separate directories",
        )
    variables["admin_kubeconfig"] = str(directory / str(variables.get("admin_kubeconfig", "admin.kubeconfig")))
    SECRETS.learn_inventory({"all": variables})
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
    return _variables(_file(directory)).get("kind", BINARY) != BINARY


def _file(directory: Path) -> Path:
    usual = directory / VARIABLES
    return usual if usual.exists() else usual.with_suffix(".yaml")


def _variables(file: Path) -> dict[str, object]:
    # The file of a self-managed cluster can be large, and is not parsed if it has no kind.
    if not file.is_file():
        return {}
    # The round-trip loader accepts tags like !vault.
    yaml = YAML(pure=True)
    yaml.Constructor = _DatesAsText
    try:
        content = text.read(file)
        parsed = safe_yaml.load_with(yaml, file, content) if _KIND.search(content) else None
    except InputError:
        if (file.parents[1] / "hosts.yml").exists():
            # The code that reads inventories of self-managed clusters has its own limits, and reports any error.
            return {}
        raise
    except OSError as e:
        raise InputError(f"{file} cannot be read: {e.strerror}") from e
    return {str(key): value for key, value in parsed.items()} if isinstance(parsed, dict) else {}
