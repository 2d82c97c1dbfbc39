"""``scaler apply --check``: find each host that differs from the inventory; no new host is examined."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.applied.review import InventoryReview
from scaler.clients.probes.running import read_flags
from scaler.clients.ssh import on_each
from scaler.drain.worker_backends import compare as worker_backends
from scaler.engine import history
from scaler.engine.host_context import hosts_except
from scaler.engine.open_runs import open_runs_by_host
from scaler.errors import ScalerError
from scaler.maintenance.apply.inventory import read_differences
from scaler.maintenance.settings.compare.hosts import compare_hosts
from scaler.maintenance.settings.recipe import CHANGE
from scaler.model.etcd import client_url
from scaler.model.findings import Finding
from scaler.model.summaries import host_list, shown, without_name
from scaler.nodes import marks as pool_marks

if TYPE_CHECKING:
    from scaler.change.change import ChangeReport
    from scaler.maintenance.apply.differences import HostDifferences
    from scaler.maintenance.settings.compare.hosts import HostComparison
    from scaler.session.session import Session

_OLD_MEMBERS = "its API server runs with other --etcd-servers than etcd's members; see: scaler status"


class CheckResult(NamedTuple):
    """``reasons`` has the hosts that differ or could not be compared, sorted by name; ``unread`` has the latter."""

    reasons: dict[str, str]
    unread: set[str]
    next_step: str


def compare(session: Session, report: ChangeReport) -> CheckResult:
    """Find the differences, and report the edits by hand that are kept."""
    differences = read_differences(session, report)
    review = InventoryReview(session)
    if review.lacks_hosts:
        raise review.error(review.lines)
    result = _find_reasons(session, differences, report)
    if not (result.reasons and review.lines):
        return result
    advice = review.update_advice
    for line in review.lines:
        message = f"this inventory may be out of date: {line}"
        report.warn(Finding.action("inventory-outdated", message, fix=advice))
    return result._replace(next_step=f"{advice}; otherwise {result.next_step}")


def _find_reasons(session: Session, differences: HostDifferences, report: ChangeReport) -> CheckResult:
    cluster = differences.running.cluster
    state = differences.running.state
    reasons = {}
    for name, open_runs in open_runs_by_host(history.runs(cluster.name)).items():
        for run in open_runs:
            if run.change == CHANGE and run.has_changed(name):
                reasons[name] = f"run {run.name} has not finished with it"
    for name, marks in pool_marks.changes(cluster, state).items():
        if marks.lines():
            reasons[name] = "its labels or taints differ"
    reasons |= worker_backends.differences(session)
    has_changes = bool(reasons)
    unread_balancers = worker_backends.unread_balancers(session)
    reasons |= unread_balancers
    unread = set(unread_balancers)
    if not cluster.settings.adopted:
        reasons |= dict.fromkeys(_masters_with_old_members(session), _OLD_MEMBERS)
        running_hosts = cluster.control_plane | {host.name: host for host in cluster.workers}
        hosts = hosts_except(running_hosts.values(), set(differences.without_settings()))
        for name, result in compare_hosts(session, state, hosts, report.say).items():
            if reason := _describe(name, result):
                reasons[name] = reason
            if isinstance(result, ScalerError):
                unread.add(name)
            else:
                has_changes |= bool(result.change.restarts or result.change.dns)
                report.warn(*(edit.about(name) for edit in result.kept_edits))
    reasons |= differences.describe()
    return CheckResult(dict(sorted(reasons.items())), unread, _next_step(differences, has_changes=has_changes))


def _masters_with_old_members(session: Session) -> list[str]:
    """Return the masters whose restart for new etcd members is pending; one that cannot be read is named elsewhere."""
    members = {client_url(host) for host in session.cluster.etcd}
    names = []
    for name, flags in on_each(session.cluster.masters, partial(read_flags, session.ssh)).items():
        if not isinstance(flags, ScalerError) and flags.etcd_servers and set(flags.etcd_servers) != members:
            names.append(name)
    return names


def _next_step(differences: HostDifferences, *, has_changes: bool) -> str:
    """Return what removes the differences; a plan is advised only if it has something to do."""
    actions = {request.action for request in differences.rounds(prune=True) if request.names}
    steps = []
    if unknown := differences.running.unknown:
        steps.append(f"add {shown(host_list(unknown))} to the inventory: to its group, or to 'standby' for a removal")
    if "remove" in actions:
        steps.append("see the changes: scaler apply --prune --plan")
    elif actions or has_changes:
        steps.append("see the changes: scaler apply --plan")
    return "; ".join(steps) or "fix what is named for each host, then run the same command again"


def _describe(name: str, result: HostComparison | ScalerError) -> str:
    """Return how the files of the host ``name`` differ from the inventory; empty if they do not."""
    if isinstance(result, ScalerError):
        return "not compared: " + without_name(name, result.with_hint)
    reasons = [*result.conflicts, *map(str, result.left_to_operator)]
    if result.change.dns:
        reasons.append("coredns_forward is not rolled out to CoreDNS")
    if paths := [file.path for file in result.change.files if file.action != "keep"]:
        reasons.append("its settings differ in " + ", ".join(paths))
    if paths := [file.path for file in result.change.files if file.action == "keep"]:
        reasons.append("its services have not read the change in " + ", ".join(paths))
    if result.change.restarts and not result.change.files:
        reasons.append("its last change of settings is unfinished")
    return "; ".join(reasons)
