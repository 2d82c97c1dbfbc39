"""Plan how the API comes back, if settings have left it down. Only SSH is used.

An interrupted change is completed or rolled back from the files on its host. Otherwise the services that are down get
the inventory's settings. No other service does, since nothing shows whether this inventory is the latest one.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.local.scaler_process import runs_as_job
from scaler.clients.ssh import host_script, on_each
from scaler.control_plane.steps.api_servers import is_ready
from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.errors import GuardError, ScalerError
from scaler.inventory import fenced
from scaler.maintenance.rolling.recovery import read_if_api_is_down
from scaler.maintenance.settings import recipe
from scaler.maintenance.settings.compare.hosts import compare_without_api
from scaler.maintenance.settings.steps import unhealthy
from scaler.maintenance.settings.steps.files import settings_in
from scaler.model.base import Value
from scaler.model.settings_change import HostChange, ServiceGroup, SettingsChange
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


class _UnfinishedGroups(Value):
    units: dict[str, tuple[str, ...]]


def prepare(session: Session, *, progress: Callable[[str], None]) -> Plan | None:
    """Return the plan; None if the API is ready, or if no settings can bring it back without the API."""
    cluster = session.cluster
    if cluster.settings.adopted:
        return None

    def read(host: Host) -> _UnfinishedGroups:
        failed = "its records cannot be read"
        return host_script.read(session.ssh, host, "records.read_unfinished", {}, _UnfinishedGroups, failed=failed)

    records = read_if_api_is_down(session, (*cluster.etcd, *cluster.masters, *cluster.loadbalancers), read, progress)
    interrupted = {}
    for name, unfinished in records.items():
        restarts = {group: unfinished.units[group] for group in unhealthy.API_GROUPS if group in unfinished.units}
        if restarts:
            interrupted[name] = HostChange(restarts=restarts, unfinished=tuple(restarts))
    if interrupted:
        return _plan_after_interruption(session, interrupted, progress)

    context = session.context_for_planning(recipe.RECOVERY)
    if not records or any(is_ready(context, master) for master in cluster.masters):
        # apply continues through that master, where it can take the Lease.
        return None
    repair = plan_repair(session, without_api=True, progress=progress)
    if runs_as_job() and not repair.empty:
        names = host_list(host.name for host in repair.hosts)
        raise GuardError(
            f"the API is down, and a job cannot tell whether its inventory has the latest settings for {names}",
            hint="update the inventory, then review and confirm the repair: scaler apply",
        )
    return None if repair.empty else repair


def _plan_after_interruption(
    session: Session, interrupted: dict[str, HostChange], progress: Callable[[str], None]
) -> Plan:
    """Prefer a corrected inventory to the kept files: after an interrupted repair, those are the faulty ones."""
    from_kept_files = recipe.recovery(session.cluster, SettingsChange(hosts=interrupted))
    if runs_as_job():
        return from_kept_files
    try:
        repair = plan_repair(session, without_api=True, progress=progress)
    except ScalerError:
        # The second plan reports the inventory's error.
        return from_kept_files
    changes = settings_in(repair).hosts
    # Only a repair changes several hosts at once, and its etcd members must start together.
    if len(interrupted.keys() & changes.keys()) > 1:
        return repair
    return repair if any(changes[name].files for name in interrupted if name in changes) else from_kept_files


def plan_repair(session: Session, *, without_api: bool, progress: Callable[[str], None]) -> Plan:
    """Return the plan for the etcd members, API servers and load balancers that are down and have other settings."""
    cluster = session.cluster
    context = session.context(recipe.repair(cluster, {}, without_api=without_api))
    compared = compare_without_api(session, _hosts_to_compare(session), progress)

    def find_down(host: Host) -> tuple[ServiceGroup, ...]:
        changing = [group for group in unhealthy.API_GROUPS if compared[host.name].restarts().get(group)]
        return tuple(group for group in changing if unhealthy.why_down(context, host, group))

    changes = {}
    for name, down in on_each([files.host for files in compared.values()], find_down).items():
        files = compared[name]
        for conflict in files.conflicts:
            # Once the API is back, the next plan leaves the host out for it.
            progress(f"{name}: {conflict}")
        if down and not isinstance(down, ScalerError):
            changes[name] = HostChange(
                files=tuple(file for file in files.changes.values() if file.group in down),
                restarts={group: files.restarts()[group] for group in down},
                unfinished=tuple(group for group in down if group in files.installed.unfinished),
                unhealthy=down,
                own_variables=files.own_variables,
            )
    return recipe.repair(cluster, changes, without_api=without_api)


def _hosts_to_compare(session: Session) -> list[Host]:
    """Return the control plane, except hosts that join, leave or are fenced: their services are meant to be down."""
    open_runs = open_runs_by_host(history.runs(session.name))
    fenced_addresses = fenced.read(session.cluster)
    hosts = []
    for name, host in session.cluster.control_plane.items():
        changes_role = any(run.kind.effect == "membership" and run.has_changed(name) for run in open_runs.get(name, ()))
        if not changes_role and host.address not in fenced_addresses:
            hosts.append(host)
    return hosts
