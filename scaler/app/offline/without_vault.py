"""Read an inventory on a machine that may lack the password of its Ansible Vault."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.app import session
from scaler.app.inventories import place_of
from scaler.errors import InputError, all_mistakes
from scaler.gateways import inventory
from scaler.gateways.local.files import private_directory
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Cluster

# This replaces each encrypted value. It is valid as a password, a user, a host and a proxy.
PLACEHOLDER = "encrypted"
_ENCRYPTED_VALUE = re.compile(rb"!vault\s+\|[-+]?\s+\$ANSIBLE_VAULT;\S+(\s+[0-9a-f]+(?=[ \t\r]*$))+", re.MULTILINE)
_VARIABLE_DIRECTORIES = {"group_vars", "host_vars"}


def read_cluster(name: str) -> tuple[Cluster, list[Finding]]:
    """Return the cluster ``name``, without its encrypted variables if necessary, and a warning in that case."""
    try:
        return session.read_cluster(name), []
    except InputError:
        place = place_of(name).absolute()
        directory = place if place.is_dir() else place.parent
        with private_directory() as private:
            encrypted = ", ".join(map(str, _copy_plain_text(directory, private / "copy")))
            if not encrypted:
                raise
            found = inventory.inspect(private / "copy" / place.relative_to(directory), directory)
    if found.cluster is None:
        mistakes = all_mistakes(found.errors).message.replace(str(private / "copy"), str(directory))
        raise InputError(
            f"without the encrypted variables in {encrypted}: {mistakes}",
            hint="correct that, or set ANSIBLE_VAULT_PASSWORD_FILE",
        )
    unread = Finding.action(
        "vault-not-read",
        f"the encrypted variables in {encrypted} were not read",
        fix="if they have versions or images, set ANSIBLE_VAULT_PASSWORD_FILE and export again",
    )
    return found.cluster, [unread]


def _copy_plain_text(directory: Path, target: Path, *, has_variables: bool = False) -> Iterator[Path]:
    """Copy an inventory without encrypted files and values; yield the files that had any."""
    target.mkdir()
    for path in sorted(directory.iterdir()):
        copy = target / path.name
        if path.is_dir() and (has_variables or path.name in _VARIABLE_DIRECTORIES):
            yield from _copy_plain_text(path, copy, has_variables=True)
            continue
        may_be_yaml = path.is_file() and path.suffix in {"", ".yml", ".yaml", ".json"}
        content = path.read_bytes() if may_be_yaml else b""
        if content.startswith(b"$ANSIBLE_VAULT"):
            yield path
        elif _ENCRYPTED_VALUE.search(content):
            copy.write_bytes(_ENCRYPTED_VALUE.sub(PLACEHOLDER.encode(), content))
            yield path
        elif may_be_yaml:
            copy.write_bytes(content)
            copy.chmod(path.stat().st_mode)
        else:
            copy.symlink_to(path)
