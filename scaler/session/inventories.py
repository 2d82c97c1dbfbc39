"""Find the inventory of a cluster by name, and read that of a managed cluster, without connecting any client."""

from __future__ import annotations

import os
import shlex
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local import places
from scaler.errors import InputError
from scaler.inventory import cloud_inventory, reading

if TYPE_CHECKING:
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster


def place_of(name: str) -> Path:
    """Return the inventory of cluster ``name``: its directory, or the file if ``name`` is the path of one."""
    try:
        # Besides the usual places, search the local test cluster of that name.
        return places.find(name, [_labs_directory() / name / "inventory"])
    except InputError as e:
        # The error has a hint only if no inventory was found, and none if an inventory cannot be read.
        is_missing = bool(e.hint)
        hint = f"{e.hint}; or create it: scaler inventory new {shlex.quote(name)}" if is_missing else ""
        raise InputError(e.message, hint=hint) from e


def _labs_directory() -> Path:
    """Return the directory that holds the local test clusters (labs)."""
    return Path(os.environ.get("SCALER_LAB_DIR") or "/var/lib/scaler-lab")


def argument(cluster: Cluster) -> str:
    """Return what to write after --cluster for ``cluster``: its name if that finds its inventory, else the path."""
    for name in (cluster.directory.name, cluster.name):
        with suppress(InputError):
            if directory_of(name) == cluster.directory:
                return name
    return str(cluster.directory)


def directory_of(name: str) -> Path:
    """Return the directory of the inventory ``name``, which has its jobs too.

    Raises InputError if the directory alone does not identify the inventory.
    """
    place = place_of(name)
    if place.is_dir():
        return place
    if places.inventory_of(place.parent) != place:
        raise InputError(
            f"{place} is not the only inventory in its directory, which can have the jobs of one cluster",
            hint=f"move it to a directory of its own, as {places.HOSTS_FILE}",
        )
    return place.parent


def read_managed(name: str) -> CloudCluster | None:
    """Return the inventory of cluster ``name`` if it is a managed one, else None."""
    try:
        place = place_of(name)
    except InputError:
        return None
    # A managed cluster's inventory is always a directory; read() returns None for a self-managed cluster.
    return cloud_inventory.read(place) if place.is_dir() else None


def read_without_drivers(name: str) -> Cluster | CloudCluster:
    """Read an inventory of any kind, for a quick command: loading the drivers that it names loads all clients."""
    return read_managed(name) or reading.read(place_of(name))
