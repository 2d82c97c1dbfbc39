"""Repair workers that stay NotReady: reboot each once, then replace it from standby.

A host that does not answer may still run its pods. It is removed as permanently lost only while its BMC reports off.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, NamedTuple

from scaler.app.workers import replace
from scaler.app.workers.scale import find_pool
from scaler.drivers import power
from scaler.errors import GuardError, InputError, PreflightError, ScalerError
from scaler.facts import boot
from scaler.gateways import kube
from scaler.gateways.ssh import LoginError, is_away
from scaler.model.names import NUMBER_OR_SHARE
from scaler.model.summaries import as_lines, host_list
from scaler.plan.plan import Drain, Plan, Reboots, RecordedIdentity
from scaler.plan.recipes import reboot, together

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.model.state import Node

SKIP_ANNOTATION = "scaler.dev/no-repair"
# A node that fails within this time after its reboot is replaced: otherwise it could be rebooted without end.
RELAPSE = timedelta(days=1)


class RepairOptions(NamedTuple):
    """Hold the options of a repair; times are in seconds."""

    pool: str | None
    after: int
    max_unhealthy: str
    boot_timeout: int
    drain: Drain


def limit(text: str, workers: int) -> int:
    """Return how many of ``workers`` may be unhealthy, for ``3`` or ``20%``; a share allows at least one."""
    if not (found := re.fullmatch(NUMBER_OR_SHARE, text)):
        raise InputError(f"--max-unhealthy {text}: not a number or a share above 0", hint="write it like 3 or 20%")
    return int(found[1]) if found[1] else max(1, workers * int(found[2]) // 100)


def next_plan(session: Session, how: RepairOptions, done: Sequence[Plan], *, progress: Callable[[str], None]) -> Plan:
    """Return the next plan for an unhealthy worker, after those that are ``done``; it is empty if none needs one.

    Raises GuardError if too many are unhealthy, and PreflightError if only workers are left that need an operator.
    """
    find_pool(session.cluster, how.pool)
    cluster, state, now = session.cluster, kube.inspect(session.kube), session.clock.now()
    workers = [(host, node) for host in cluster.working(how.pool) if (node := state.node(host.name))]
    unhealthy = [(host, node) for host, node in workers if not node.ready]
    if len(unhealthy) > limit(how.max_unhealthy, len(workers)):
        raise GuardError(
            f"{len(unhealthy)} of {len(workers)} workers are not Ready, and the limit is {how.max_unhealthy}: "
            + host_list(host.name for host, _ in unhealthy),
            hint="look for a common cause, such as the network or the API: scaler status",
        )
    errors, waiting, tried = [], [], {host.name for plan in done for host in plan.hosts if plan.reboot}
    for host, node in unhealthy:
        since = node.ready_changed or node.metadata.created or now
        rebooted = _rebooted_at(node, since)
        due = max(
            since + timedelta(seconds=how.after), rebooted + timedelta(seconds=how.boot_timeout) if rebooted else since
        )
        if node.metadata.annotations.get(SKIP_ANNOTATION, "false") != "false" or node.spec.unschedulable:
            waiting.append(
                f"{host.name} is not Ready and is skipped: it is cordoned, or has the annotation {SKIP_ANNOTATION}"
            )
        elif now < due and host.name not in tried:
            waiting.append(f"{host.name} is not Ready; it is repaired if that lasts until {due:%Y-%m-%d %H:%M:%S} UTC")
        else:
            try:
                return _plan(session, host, node, how, progress, again=bool(rebooted) or host.name in tried)
            except (PreflightError, InputError) as e:
                errors.append(f"{host.name} is not Ready and cannot be repaired: {e.with_hint}")
    if errors:
        raise PreflightError(as_lines([*errors, *waiting]))
    return Plan(change=reboot.REPAIR, cluster=cluster.name, hosts=(), steps=(), warnings=tuple(waiting), makes="")


def _rebooted_at(node: Node, since: datetime) -> datetime | None:
    """Return when a repair rebooted the node, if that was for the failure that began at ``since`` or shortly before."""
    with suppress(ValueError, TypeError):
        at = datetime.fromisoformat(node.metadata.annotations.get(reboot.REPAIRED_ANNOTATION, ""))
        return at if at > since - RELAPSE else None
    return None


def _plan(
    session: Session, host: Host, node: Node, how: RepairOptions, progress: Callable[[str], None], *, again: bool
) -> Plan:
    """Return the plan that reboots the host; or if it has failed ``again``, that switches it off or replaces it."""
    if host.name in session.cluster.control_plane:
        raise PreflightError("it is also an etcd member or a load balancer", hint=f"scaler reboot {host.name}")
    answers = _answers(session, host, node)
    steps: tuple[str, ...] = ("reboot_requested", "hosts_booted")
    if again:
        if answers or _is_off(session, host):
            request = replace.WorkerReplacement(host.name, drain=how.drain, dead=not answers)
            return replace.prepare(session, request, progress=progress)
        replace.spares(session, host)
        steps = ("hosts_fenced",)
    old = {} if answers else {host.name: node.status.info.boot_id}
    cut = "" if answers else " and does not answer SSH, so its power is cut without a shutdown"
    then = "then it is replaced" if again else "if it does not recover, it is replaced"
    return Plan(
        change=reboot.REPAIR,
        cluster=session.cluster.name,
        hosts=(host,),
        steps=together([host.name], *steps),
        warnings=(f"{host.name} is not Ready ({node.why_not_ready}){cut}; {then}",),
        on_failure="stop",
        makes="",
        seen={host.name: RecordedIdentity(uid=node.metadata.uid, machine_id=node.status.info.machine_id)},
        reboot=None if again else Reboots(boot_timeout=how.boot_timeout, boot_ids=old, by_power=not answers),
    )


def _answers(session: Session, host: Host, node: Node) -> bool:
    """Return whether SSH answers; raises PreflightError if scaler must not touch the host, or has no way to."""
    try:
        found = boot.read(session.ssh, host)
    except ScalerError as e:
        if isinstance(e, LoginError) or not is_away(e):
            raise PreflightError(e.message, hint=e.hint) from e
        if host.power is None:
            hint = f"make sure that it is off, then run: scaler replace-node {host.name} --dead"
            raise PreflightError(f"it has no power settings, and may still run its pods: {e.message}", hint=hint) from e
        return False
    if found.runs_scaler or node.status.info.machine_id not in {"", found.machine_id}:
        why = (
            "this command runs on it" if found.runs_scaler else "another machine than its node's answers at its address"
        )
        raise PreflightError(why, hint="repair it by hand")
    return True


def _is_off(session: Session, host: Host) -> bool:
    try:
        return power.state(session.cluster, host) == "off"
    except ScalerError as e:
        raise PreflightError(f"it does not answer, and may still run its pods: {e.message}", hint=e.hint) from e
