"""Store on this machine which cluster a run began in; other machines find the journal only in that cluster."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients import pins
from scaler.clients.local.files import write_atomically
from scaler.engine.journal import state_dir

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster


def path(cluster: str, run: str) -> Path:
    """Return the file with the record of ``run``."""
    return state_dir() / cluster / "contexts" / f"{run}.json"


def record(cluster: Cluster | CloudCluster, run: str) -> None:
    """Store the server and the CA that the command's kubeconfig names, as the cluster in which ``run`` began."""
    pinned_kubeconfig = pins.find(cluster.settings.admin_kubeconfig)
    server_and_ca = pinned_kubeconfig.identity if pinned_kubeconfig else None
    if server_and_ca:
        content = json.dumps(server_and_ca._asdict()).encode()
        write_atomically(path(cluster.name, run), content, mode=0o600)


def read(cluster: str, run: str) -> pins.PinnedCluster | None:
    """Return the cluster that ``run`` began in; None if it is unknown."""
    with suppress(OSError, TypeError, ValueError):
        return pins.PinnedCluster(**json.loads(path(cluster, run).read_bytes()))
    return None


def was_rebuilt(cluster: str, run: str) -> bool:
    """Return whether the cluster was built again since ``run``: the same server now has another CA."""
    # The server and the CA of each kubeconfig that this command has read.
    current_clusters = pins.identities().values()
    if not current_clusters:
        return False
    recorded = read(cluster, run)
    if recorded is None:
        return False
    return any(current.server == recorded.server and not current.shares_ca(recorded) for current in current_clusters)


def forget(cluster: str, runs: Iterable[str]) -> None:
    """Delete the records of ``runs``, whose journals were deleted."""
    for run in runs:
        with suppress(OSError):
            path(cluster, run).unlink()
