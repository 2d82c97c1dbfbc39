"""Refuse to continue a run in another cluster: its nodes would seem to be drained and deleted there."""

from __future__ import annotations

import json
import shlex
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.engine.journal import state_dir
from scaler.errors import InputError
from scaler.gateways import pins
from scaler.gateways.local.files import write_atomically
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import AnyPlan


def record(cluster: Cluster | CloudCluster, run: str) -> None:
    """Store the cluster of ``run`` on this machine; other machines find the journal only in that cluster."""
    if (pin := pins.find(cluster.settings.admin_kubeconfig)) and pin.identity:
        write_atomically(_file(cluster.name, run), json.dumps(pin.identity._asdict()).encode(), mode=0o600)


def must_match(cluster: Cluster | CloudCluster, plan: AnyPlan) -> None:
    """Raise InputError if ``plan`` continues a run, or rolls one back, for which the kubeconfig had another cluster."""
    path = cluster.settings.admin_kubeconfig
    if not ((pin := pins.find(path)) and (now := pin.identity)):
        return
    known, hosts = history.History(history.runs(cluster.name)), {host.name for host in plan.hosts}
    for run in known.unfinished():
        if run.name not in {plan.resumes, plan.rolls_back} and hosts.isdisjoint(run.hosts):
            continue
        if isinstance(run.plan, Plan):
            pin.allow(move.new for move in run.plan.endpoint_moves)
        file = _file(cluster.name, run.name)
        with suppress(OSError, TypeError, ValueError):
            first = pins.PinnedCluster(**json.loads(file.read_bytes()))
            # A self-managed cluster may have been built again at its address, with a new CA.
            rebuilt = isinstance(plan, Plan) and first.server == now.server and not (plan.resumes or plan.rolls_back)
            if not rebuilt and not pin.is_same(first, now):
                switch = shlex.join(["kubectl", f"--kubeconfig={path}", "config", "use-context", first.context])
                raise InputError(
                    f"run {run.name} began in context {first.context} ({first.server}), but {path} now has another "
                    f"server or CA: context {now.context} ({now.server})",
                    hint=f"{'restore the kubeconfig' if first.context == now.context else switch}; "
                    f"only if this is the right cluster: rm {shlex.quote(str(file))}",
                )


def forget(cluster: str, runs: Iterable[str]) -> None:
    """Delete the records of ``runs``, whose journals were deleted."""
    for run in runs:
        with suppress(OSError):
            _file(cluster, run).unlink()


def _file(cluster: str, run: str) -> Path:
    return state_dir() / cluster / "contexts" / f"{run}.json"
