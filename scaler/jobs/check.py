"""Find jobs that are valid, but can never run with this inventory. Nothing is contacted."""

from __future__ import annotations

import shutil
from datetime import UTC, datetime
from itertools import chain
from typing import TYPE_CHECKING
from zoneinfo import ZoneInfo

from oncalendar import BaseIterator

from scaler.errors import InputError
from scaler.inventory import writing
from scaler.inventory.editing.moves import CannotEditError
from scaler.jobs import config_file, due, secrets
from scaler.jobs.actions import AddNode, Reboot, RemoveNode, Scale, VerifyNodes
from scaler.jobs.schedule import formats
from scaler.jobs.targets import Mail
from scaler.model.clouds import BINARY
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster
from scaler.model.plans.sizing import pool_title
from scaler.model.sizes import SizeRange
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from scaler.jobs.actions import Action
    from scaler.jobs.model import Job, Jobs, NamedJob
    from scaler.model.clouds import CloudCluster


def check(cluster: Cluster | CloudCluster, now: datetime) -> tuple[list[InputError], list[Finding]]:
    """Return the mistakes in the jobs of ``cluster``, and what else keeps them from working as written."""
    try:
        if not (path := config_file.find(cluster.directory)):
            return [], []
        jobs = config_file.read(cluster.directory, cluster.name, getattr(cluster.settings, "kind", BINARY))
    except InputError as e:
        return [e], []
    mistakes: list[InputError] = []
    findings: list[Finding] = []
    for named in (each for each in jobs.named() if each.job.enabled):
        where = f"{path}: jobs.{named.name}"
        reasons = list(_limit_problems(named.job))
        try:
            reasons += _schedule_problems(named, now)
            reasons += _inventory_problems(named.job, cluster) if isinstance(cluster, Cluster) else ()
        except InputError as e:
            mistakes.append(InputError(f"{where}: {e.message}", hint=e.hint))
        for why in reasons:
            message = f"{where} can never run as written: {why}"
            findings.append(Finding.action("job-cannot-run", message, fix="correct the job, or disable it"))
        findings += _empty_values(named.job, where)
        if (command := named.job.guards.no_alert) and not shutil.which(command[0]):
            message = f"{where} cannot run on this machine: no_alert needs the program {command[0]}"
            findings.append(Finding.action("missing-programs", message, fix="install it where the jobs run"))
    for why in _crossing_limits(jobs):
        findings.append(Finding.action("job-limits-cross", f"{path}: {why}", fix="set both in it"))
    fix = "correct that where the jobs run, and test it there: scaler job notify"
    findings += [Finding.action("not-notified", f"{path}: {why}", fix=fix) for why in _target_problems(jobs)]
    return mistakes, findings


def _crossing_limits(jobs: Jobs) -> Iterator[str]:
    """Yield each job that sets one limit of a pool beyond the other limit that another job sets."""
    actions = {name: job.action for name, job in jobs.jobs.items() if job.enabled and isinstance(job.action, Scale)}
    for name, action in actions.items():
        if (action.min is None) == (action.max is None):
            continue
        for other, earlier in actions.items():
            if earlier.pool == action.pool and action.limits.within(earlier.limits).is_empty:
                yield f"jobs.{name} fails after {other}, since min would be above max"
                break


def _target_problems(jobs: Jobs) -> Iterator[str]:
    targets = chain.from_iterable(named.notify for named in jobs.named() if named.job.enabled)
    for target in dict.fromkeys(targets):
        problem = f"{target.display_name} cannot be notified from this machine"
        if isinstance(target, Mail) and not shutil.which(target.sendmail):
            yield f"{problem}: there is no program {target.sendmail}"
        for secret in (secret for secret in target.secrets if secret.file):
            try:
                secrets.read(secret)
            except InputError as e:
                # The file may belong to the user of the jobs, or to root.
                if not isinstance(e.__cause__, PermissionError):
                    yield f"{problem}: {e.message}"


def _schedule_problems(named: NamedJob, now: datetime) -> Iterator[str]:
    """Yield why a schedule is never due; raises InputError if it is invalid."""
    job = named.job
    start = now.astimezone(ZoneInfo(named.time_zone)).replace(tzinfo=UTC)
    expressions = formats.for_systemd(job.schedule)
    if not any(next(BaseIterator(each, start), None) for each in expressions):
        yield f"schedule {job.schedule!r} has no time in the future"
    elif (job.window or job.skip_dates) and not next(due.times(named, now), None):
        where = "inside its window" if job.window else "outside its skip_dates"
        yield f"schedule {job.schedule!r} is never due {where}"


def _limit_problems(job: Job) -> Iterator[str]:
    action, guards = job.action, job.guards
    if guards.no_alert and not guards.alert_timeout:
        yield "alert_timeout is 0s, so no_alert always times out"
    hosts = action.named_hosts
    if isinstance(action, AddNode | RemoveNode) and len(set(hosts)) < len(hosts):
        yield "hosts has a name twice"
    count = abs(action.change) if isinstance(action, Scale) else len(set(hosts))
    if guards.max_change and count > guards.max_change and not getattr(action, "if_required", False):
        yield f"it changes {count} nodes, and max_change is {guards.max_change}"


def _inventory_problems(job: Job, cluster: Cluster) -> Iterator[str]:
    """Yield what the hosts of ``cluster`` make impossible; raises InputError for an unknown pool."""
    action, guards = job.action, job.guards
    find_pool(cluster, getattr(action, "pool", None))
    masters = cluster.masters if cluster.settings.masters_are_nodes else ()
    possible = {host.name for host in (*masters, *cluster.workers, *cluster.standby)}
    yield from _host_problems(action, cluster, possible)
    yield from (error.with_hint for error in edit_problems(action, cluster))
    nodes = len(possible)
    if isinstance(action, Scale):
        hosts = len(cluster.working(action.pool)) + len(cluster.waiting(action.pool))
        yield from _size_problems(action, cluster, hosts)
        # The guard counts neither the nodes that join nor the nodes that leave.
        allowed = action.allowed_sizes
        nodes -= max(0, hosts - allowed.closest_to(hosts)) if allowed else min(hosts, abs(action.change))
    elif isinstance(action, AddNode | RemoveNode):
        nodes -= len(set(action.hosts) & cluster.hosts().keys())
    elif isinstance(action, Reboot) and not (action.hosts or action.if_required):
        count = len(cluster.working(action.pool)) + (len(cluster.control_plane) if action.all else 0)
        if guards.max_change and count > guards.max_change:
            yield f"it reboots {count} hosts, and max_change is {guards.max_change}"
    if guards.min_ready and guards.min_ready > nodes:
        yield f"min_ready is {guards.min_ready}, and at most {nodes} nodes can count as Ready"


def unknown_hosts(
    action: Action, cluster: Cluster | CloudCluster | None, node_names: Collection[str] = ()
) -> list[str]:
    """Return the hosts of ``action`` that are neither in the inventory nor among ``node_names``."""
    names = [name for name in action.named_hosts if name not in node_names]
    if isinstance(cluster, Cluster):
        return [name for name in names if cluster.host_named(name) is None]
    return names


def _host_problems(action: Action, cluster: Cluster, nodes: Collection[str]) -> Iterator[str]:
    for name in unknown_hosts(action, cluster):
        yield f"{name} is not in {cluster.hosts_file}"
    for name in action.named_hosts:
        host = cluster.host_named(name)
        if isinstance(action, AddNode | RemoveNode) and host in cluster.masters:
            yield f"{name} is a master, and {action.do} is for workers"
        elif isinstance(action, RemoveNode | VerifyNodes) and host and host.name not in nodes:
            yield f"{name} is not a node"


def edit_problems(action: Action, cluster: Cluster) -> Iterator[InputError]:
    """Yield why scaler could not write the hosts that ``action`` may move into the inventory."""
    named = [host for name in action.named_hosts if (host := cluster.host_named(name))]
    if isinstance(action, Scale):
        # Hosts that are written alike are edited alike, and a pool can have thousands.
        working, waiting = cluster.working(action.pool), cluster.waiting(action.pool)
        named = list({host.name: host for host in (*working[:1], *working[-1:], *waiting[:1])}.values())
    elif not isinstance(action, AddNode | RemoveNode):
        return
    try:
        if leaving := [host for host in named if host in cluster.workers and not isinstance(action, AddNode)]:
            writing.leave(cluster, leaving, [], ["workers"], write=False)
        if joining := [host for host in named if host in cluster.standby]:
            writing.move(cluster, joining, "workers", write=False)
    except CannotEditError as e:
        yield e
    except InputError:
        # The user of the job may be allowed to write where this one is not.
        return


def _size_problems(action: Scale, cluster: Cluster, hosts: int) -> Iterator[str]:
    allowed, pools = action.allowed_sizes, cluster.settings.pools
    names = [action.pool] if action.pool else list(pools)
    least, most = 0, hosts
    for name in names:
        pool = pools[name]
        count = len(cluster.working(name)) + len(cluster.waiting(name))
        least += min(pool.min, count)
        if pool.max is not None:
            most -= max(0, count - pool.max)
    impossible = allowed.within(SizeRange(least, most)).is_empty if allowed else abs(action.change) > most - least
    if impossible:
        size = allowed or action.size
        yield f"its size is {size}, and the inventory allows {pool_title(action.pool)} {least} to {most} workers"


def _empty_values(job: Job, where: str) -> Iterator[Finding]:
    fix = "if that is meant, delete the key"
    if isinstance(job.action, VerifyNodes) and "hosts" in job.action.model_fields_set and not job.action.hosts:
        yield Finding.action("empty-job-key", f"{where}: hosts is empty, so all workers are verified", fix=fix)
    for key in sorted(job.guards.model_fields_set):
        if getattr(job.guards, key) is None:
            yield Finding.action("empty-job-key", f"{where}: {key} has no value, so the guard is off", fix=fix)
