"""Read an inventory on a machine that may lack the password of its Ansible Vault."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ansible_reader.client import VaultError
from scaler.errors import InputError, all_mistakes
from scaler.inventory import ansible, reading
from scaler.model.findings import Finding
from scaler.session import session
from scaler.session.inventories import place_of

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


def read_cluster(name: str) -> tuple[Cluster, list[Finding]]:
    """Return the cluster ``name``, without its encrypted variables if necessary, and a warning in that case."""
    try:
        return session.read_cluster(name), []
    except VaultError:
        found = reading.inspect(place_of(name), ansible.ReadOptions(without_vault=True))
    encrypted = ", ".join(found.raw.evaluated.skipped)
    if found.cluster is None:
        raise InputError(
            f"without the encrypted variables in {encrypted}: {all_mistakes(found.errors).message}",
            hint="correct that, or set ANSIBLE_VAULT_PASSWORD_FILE",
        )
    unread = Finding.action(
        "vault-not-read",
        f"the encrypted variables in {encrypted} were not read",
        fix="if they have versions or images, set ANSIBLE_VAULT_PASSWORD_FILE and export again",
    )
    return found.cluster, [unread]
