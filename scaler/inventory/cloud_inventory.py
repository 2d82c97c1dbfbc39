"""Read the inventory of a managed cluster. It has only variables, since the cloud manages the hosts."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.clients.ansible_reader.client import READERS
from scaler.clients.ansible_reader.evaluated import Evaluated, InventorySource, evaluation_error
from scaler.clients.local import cloud_variables, places, text
from scaler.clients.timeouts import set_factor
from scaler.errors import InputError, all_mistakes
from scaler.model.base import input_error
from scaler.model.clouds import BINARY, KINDS, MANAGED, Ack, Aks, CloudCluster, Eks, Gke, Tke
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from scaler.clients.ansible_reader.client import AnsibleFork

# Ansible evaluates variables only for a host.
_HOST = "managed"
_SETTINGS = {name for kind in (Ack, Aks, Eks, Gke, Tke) for name in kind.model_fields}
_FOR_ANSIBLE = re.compile(r"^(?!\s*#).*(\{[{%]|!vault|!unsafe|\$ANSIBLE_VAULT;)", re.MULTILINE)


def read(directory: Path) -> CloudCluster | None:
    """Read the inventory in ``directory``; return None for the kind ``binary``, which is the default.

    Raises InputError with every mistake and its path.
    """
    files = cloud_variables.files_of(directory)
    variables = cloud_variables.read(directory, files)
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
    texts = {path: text.read(path) for path in files}
    evaluated = None
    if any(map(_FOR_ANSIBLE.search, texts.values())):
        READERS.directory = places.project_directory(directory)
        variables, evaluated = READERS.read(file, lambda reader: _evaluate(reader, directory, texts))
    variables["admin_kubeconfig"] = str(directory / str(variables.get("admin_kubeconfig", "admin.kubeconfig")))
    SECRETS.learn_inventory({"all": variables})
    try:
        settings = MANAGED.validate_python(variables)
    except ValidationError as e:
        error = input_error(str(file), e, names={kind: ""})
        raise (evaluated.without_secrets(error) if evaluated else error) from e
    set_factor(settings.timeout_factor)
    return CloudCluster(directory=directory, settings=settings)


def must_have_kubeconfig(cluster: CloudCluster) -> None:
    """Raise InputError if the cluster's kubeconfig is missing."""
    if not (path := cluster.settings.admin_kubeconfig).is_file():
        raise InputError(
            f"{path}: no such file",
            hint=f"save the kubeconfig of {cluster.location} there, or set admin_kubeconfig in the inventory",
        )


def _evaluate(reader: AnsibleFork, directory: Path, texts: Mapping[Path, str]) -> tuple[dict[str, Any], Evaluated]:
    """Return the variables in ``directory``, without those that only serve others; raises InputError."""
    evaluated = Evaluated(reader, InventorySource(f"{_HOST},", directory, {f"{_HOST},": "host_list"}, texts=texts))
    referenced = evaluated.referenced([_HOST])
    names = [
        [name]
        for name in evaluated.places([_HOST])
        if name in _SETTINGS or not (name in referenced or name.startswith(("ansible_", "vault_", "x_")))
    ]
    values = evaluated.values([_HOST], names)
    evaluated.learn_encrypted_files()
    if errors := values.errors.get(_HOST):
        raise all_mistakes([evaluation_error(message) for message in errors.values()])
    return values.by_host[_HOST], evaluated
