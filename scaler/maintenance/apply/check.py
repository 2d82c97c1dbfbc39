"""``scaler apply --check``: find each host that differs from the inventory; no new host is examined."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.errors import ScalerError
from scaler.maintenance.apply.inventory import read_differences
from scaler.maintenance.settings.compare.hosts import compare_hosts
from scaler.maintenance.settings.recipe import CHANGE
from scaler.plan import pool_marks
from scaler.steps.base import hosts_except

if TYPE_CHECKING:
    from scaler.app.change import ChangeReport
    from scaler.app.session import Session
    from scaler.maintenance.settings.compare.hosts import HostComparison


def compare(session: Session, report: ChangeReport) -> dict[str, str]:
    """Return the hosts that differ or could not be compared, each with the reason, sorted by name."""
    differences = read_differences(session, report)
    cluster = differences.running.cluster
    state = differences.running.state
    session.cluster = cluster
    reasons = {}
    for name, open_runs in history.open_runs_by_host(history.runs(cluster.name)).items():
        for run in open_runs:
            if run.change == CHANGE and run.has_changed(name):
                reasons[name] = f"run {run.name} has not finished with it"
    for name, marks in pool_marks.changes(cluster, state).items():
        if marks.lines():
            reasons[name] = "its labels or taints differ"
    if not cluster.settings.adopted:
        running_hosts = cluster.control_plane | {host.name: host for host in cluster.workers}
        hosts = hosts_except(running_hosts.values(), set(differences.without_settings()))
        for name, result in compare_hosts(session, state, hosts, report.say).items():
            if reason := _describe(name, result):
                reasons[name] = reason
    reasons |= differences.describe()
    return dict(sorted(reasons.items()))


def _describe(name: str, result: HostComparison | ScalerError) -> str:
    """Return how the files of the host ``name`` differ from the inventory; empty if they do not."""
    if isinstance(result, ScalerError):
        return "not compared: " + result.with_hint.removeprefix(f"{name}: ")
    reasons = [*result.conflicts, *result.left_to_operator]
    if result.change.dns:
        reasons.append("coredns_forward is not rolled out to CoreDNS")
    if result.change.files:
        reasons.append("its settings differ in " + ", ".join(file.path for file in result.change.files))
    elif result.change.restarts:
        reasons.append("its last change of settings is unfinished")
    return "; ".join(reasons)
