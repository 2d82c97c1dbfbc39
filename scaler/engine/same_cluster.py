"""Refuse to continue a run in another cluster: its nodes would seem to be drained and deleted there."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.clients import pins
from scaler.engine import history, run_clusters
from scaler.errors import InputError
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from scaler.engine.run_summary import Run
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import AnyPlan


def must_match(cluster: Cluster | CloudCluster, plan: AnyPlan) -> None:
    """Raise InputError if ``plan`` continues or rolls back a run that began in another cluster."""
    # The pin remembers the server and the CA that the kubeconfig named when this command first read it.
    pin = pins.find(cluster.settings.admin_kubeconfig)
    if not pin or not pin.identity:
        return
    current_cluster = pin.identity
    for run in _continued_runs(cluster.name, plan):
        # Only a plan for hosts (Plan) can move the API endpoint; the new address counts as the same cluster.
        if isinstance(run.plan, Plan):
            new_endpoints = [move.new for move in run.plan.endpoint_moves]
            pin.allow(new_endpoints)
        original_cluster = run_clusters.read(cluster.name, run.name)
        if original_cluster and not pin.is_same(original_cluster, current_cluster):
            raise _refusal(cluster, run.name, original_cluster, current_cluster)


def began_in(cluster: Cluster, run: Run) -> bool:
    """Return whether ``run`` is known to have begun in ``cluster``, and not in another one of that name."""
    if run.is_copy:
        return True
    pin = pins.find(cluster.settings.admin_kubeconfig)
    original_cluster = run_clusters.read(cluster.name, run.name)
    return bool(pin and pin.identity and original_cluster and pin.is_same(original_cluster, pin.identity))


def _continued_runs(cluster: str, plan: AnyPlan) -> list[Run]:
    """Return the run that ``plan`` resumes or rolls back, and the unfinished runs on any of its hosts."""
    run_history = history.History(history.runs(cluster))
    hosts = {host.name for host in plan.hosts}
    continued = []
    for run in run_history.runs.values():
        is_named = run.name in {plan.resumes, plan.rolls_back}
        shares_hosts = not hosts.isdisjoint(run.hosts)
        if is_named or (shares_hosts and run_history.is_unfinished(run)):
            continued.append(run)
    return continued


def _refusal(
    cluster: Cluster | CloudCluster, run: str, recorded: pins.PinnedCluster, current: pins.PinnedCluster
) -> InputError:
    """Return the error that ``run`` began in the ``recorded`` cluster, while the kubeconfig has the ``current`` one."""
    path = cluster.settings.admin_kubeconfig
    if recorded.context == current.context:
        remedy = "restore the kubeconfig"
    else:
        remedy = shlex.join(["kubectl", f"--kubeconfig={path}", "config", "use-context", recorded.context])
    record_path = shlex.quote(str(run_clusters.path(cluster.name, run)))
    return InputError(
        f"run {run} began in context {recorded.context} ({recorded.server}), but {path} now has another "
        f"server or CA: context {current.context} ({current.server})",
        hint=f"{remedy}; only if this is the right cluster: rm {record_path}",
    )
