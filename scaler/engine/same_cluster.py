"""Refuse to continue a run in another cluster: its nodes would seem to be drained and deleted there."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.engine import history, run_clusters
from scaler.errors import InputError
from scaler.gateways import pins
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import AnyPlan


def must_match(cluster: Cluster | CloudCluster, plan: AnyPlan) -> None:
    """Raise InputError if ``plan`` continues a run, or rolls one back, for which the kubeconfig had another cluster."""
    path = cluster.settings.admin_kubeconfig
    if not ((pin := pins.find(path)) and (now := pin.identity)):
        return
    known, hosts = history.History(history.runs(cluster.name)), {host.name for host in plan.hosts}
    for run in known.runs.values():
        named = run.name in {plan.resumes, plan.rolls_back}
        if not named and (hosts.isdisjoint(run.hosts) or not known.is_unfinished(run)):
            continue
        if isinstance(run.plan, Plan):
            pin.allow(move.new for move in run.plan.endpoint_moves)
        if (first := run_clusters.read(cluster.name, run.name)) and not pin.is_same(first, now):
            switch = shlex.join(["kubectl", f"--kubeconfig={path}", "config", "use-context", first.context])
            raise InputError(
                f"run {run.name} began in context {first.context} ({first.server}), but {path} now has another "
                f"server or CA: context {now.context} ({now.server})",
                hint=f"{'restore the kubeconfig' if first.context == now.context else switch}; "
                f"only if this is the right cluster: rm {shlex.quote(str(run_clusters.path(cluster.name, run.name)))}",
            )
