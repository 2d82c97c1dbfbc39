"""Store on this machine which cluster a run began in; other machines find the journal only in that cluster."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.engine.journal import state_dir
from scaler.gateways import pins
from scaler.gateways.local.files import write_atomically

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster


def path(cluster: str, run: str) -> Path:
    """Return the file with the record of ``run``."""
    return state_dir() / cluster / "contexts" / f"{run}.json"


def record(cluster: Cluster | CloudCluster, run: str) -> None:
    """Store the command's cluster as that of ``run``."""
    if (pin := pins.find(cluster.settings.admin_kubeconfig)) and pin.identity:
        write_atomically(path(cluster.name, run), json.dumps(pin.identity._asdict()).encode(), mode=0o600)


def read(cluster: str, run: str) -> pins.PinnedCluster | None:
    """Return the cluster that ``run`` began in; None if it is unknown."""
    with suppress(OSError, TypeError, ValueError):
        return pins.PinnedCluster(**json.loads(path(cluster, run).read_bytes()))
    return None


def was_rebuilt(cluster: str, run: str) -> bool:
    """Return whether the command has found another CA at the server of ``run``."""
    first = read(cluster, run)
    return first is not None and any(
        now.server == first.server and not now.shares_ca(first) for now in pins.identities().values()
    )


def forget(cluster: str, runs: Iterable[str]) -> None:
    """Delete the records of ``runs``, whose journals were deleted."""
    for run in runs:
        with suppress(OSError):
            path(cluster, run).unlink()
