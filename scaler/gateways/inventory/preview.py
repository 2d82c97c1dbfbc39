"""Read an inventory as it will be once new workers are written into it; its own files are not changed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import InputError, all_mistakes
from scaler.gateways.inventory import reading, writing
from scaler.gateways.local.files import private_directory

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host


def with_workers(cluster: Cluster, hosts: Sequence[Host]) -> Cluster | None:
    """Return the cluster with ``hosts`` as workers, which then have the variables of their groups and their pool.

    Returns None if scaler cannot edit the inventory; the check of the plan reports why. Raises InputError if the edited
    inventory would have a mistake.
    """
    original = cluster.hosts_file
    if not original.is_file():
        return None
    with private_directory() as directory:
        copy = directory / original.name
        copy.write_bytes(original.read_bytes())
        # Ansible searches these beside the file.
        for name in ("group_vars", "host_vars", "vars_plugins"):
            (directory / name).symlink_to(cluster.directory.absolute() / name)
        try:
            writing.move(cluster.model_copy(update={"hosts_file": copy}), hosts, "workers")
        except InputError:
            return None
        try:
            edited = reading.inspect(copy, cluster.directory)
            if edited.mistakes:
                raise all_mistakes(edited.mistakes)
        except InputError as e:
            mistakes = e.message.replace(str(copy), str(original))
            raise InputError(
                f"with the new workers, the inventory would be invalid: {mistakes}",
                hint=f"put them under '{cluster.group_name('standby')}' with these variables, then add them by name",
            ) from e
    if edited.cluster is None:
        return None
    # The reader does not resolve the SSH aliases of many workers.
    addresses = {host.connection.address: host.address for host in hosts if host.connection.ssh_config}
    skipped = [host for host in edited.cluster.workers if host.unresolved and host.connection.address in addresses]
    return edited.cluster.with_hosts(host.at(addresses[host.connection.address]) for host in skipped)
