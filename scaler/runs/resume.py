"""Resume a run, by the plan in its journal and the present state of the cluster, and suggest the next command."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.applied import running
from scaler.engine import history
from scaler.engine.lease import UNLOCK
from scaler.errors import InputError, LockedError
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag
from scaler.nodes import logins
from scaler.nodes.join.steps.prepare_hosts import planned_preparations
from scaler.nodes.rejoin.aside import planned_asides
from scaler.runs import copies, real_values

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session


def find_resumable(all_runs: Sequence[Run], name: str) -> Run:
    """Return the run called ``name``, or without a name the unfinished one; refuse a run that needs no resume."""
    run = _last_attempt(history.find(all_runs, name), all_runs) if name else _only_unfinished(all_runs)
    plan = run.must_be_understood()
    if plan.rolls_back:
        raise InputError(
            f"run {run.name} is a rollback", hint=f"to continue it: scaler runs rollback {plan.rolls_back}"
        )
    if run.status == "done":
        raise InputError(f"run {run.name} is done: there is nothing to resume")
    history.must_not_be_abandoned(run, all_runs)
    return run


def _last_attempt(run: Run, all_runs: Sequence[Run]) -> Run:
    """Return ``run``, or the failed resume that took over all its hosts: its advice is to repeat the command."""
    attempts = [run]
    for later in sorted(all_runs, key=lambda other: other.order):
        if any(later.resumes == attempt.name for attempt in attempts):
            attempts.append(later)
    last = attempts[-1]
    owners = history.changed_later(run, all_runs)
    is_taken_over = owners.keys() == set(run.hosts) and last.name in owners.values()
    return last if is_taken_over and last.status != "done" else run


def _only_unfinished(all_runs: Sequence[Run]) -> Run:
    """Return the unfinished run; raises an error if there is none, or more than one."""
    unfinished = history.unfinished(all_runs)
    # A journal that cannot be read counts only if there is no other.
    unfinished = [run for run in unfinished if not run.problem] or unfinished
    elsewhere = [run for run in all_runs if run.running and run.is_copy]
    if elsewhere and not unfinished:
        raise LockedError(
            f"run {elsewhere[0].name} of {elsewhere[0].operator or 'another machine'} still holds the cluster's lease",
            hint=f"wait until it has ended; if its process no longer exists: {UNLOCK}",
        )
    waiting = [run.name for run in all_runs if run.running]
    if waiting and not unfinished:
        raise LockedError(
            f"run {waiting[0]} is still running",
            hint=f"wait until it has ended, or stop it: scaler runs stop {waiting[0]}",
        )
    if not unfinished:
        raise InputError("no run is unfinished", hint="list all runs: scaler runs list")
    if len(unfinished) > 1:
        listed = "\n".join(f"{run.name}: {run.change} {' '.join(run.hosts)} ({run.status})" for run in unfinished)
        raise InputError(f"several runs are unfinished:\n{listed}", hint="name one: scaler runs resume RUN")
    return unfinished[0]


def plan_resume(session: Session, run: Run, all_runs: Sequence[Run], *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster, and return a plan for what ``run`` has not completed; nothing is changed.

    Hosts that a later run took over are left out. The journal is used only for the planned change: what is done already
    is read from the cluster.
    """
    intended = run.must_be_understood()
    if not isinstance(intended, Plan):
        raise InputError(f"run {run.name} changed pools of a managed cluster")
    if intended.applies_inventory:
        session.use(running.inspect(session).cluster)
    if not run.is_copy:
        intended = real_values.restore(session.cluster, intended)
    others = history.changed_later(run, all_runs)
    current = partial(_listed_host, plan=intended) if run.is_copy else _current_host
    hosts = [current(session.cluster, host) for host in intended.hosts if host.name not in others]
    hosts = [_with_planned_pool(session.cluster, host, intended) for host in hosts]
    if not hosts and intended.hosts:
        later = sorted(set(others.values()))
        hint = f"scaler runs show {later[-1]}"
        if any(other.name == later[-1] for other in history.unfinished(all_runs)):
            hint += f"; then continue that run: scaler runs resume {later[-1]}"
        raise InputError(f"run {run.name} was taken over by {', '.join(later)}", hint=hint)
    if planned_preparations(intended):
        session.allow_preparation()
    if any(aside.is_requested for aside in planned_asides(intended).values()):
        session.allow_moving_aside()
    if not intended.kind.replan:
        raise InputError(
            f"{intended.change} cannot be resumed",
            hint="run the same command again: it continues from the cluster's state",
        )
    replan = intended.kind.replan()
    missing: Plan = replan(session, intended.model_copy(update={"hosts": tuple(hosts)}), progress=progress)
    if run.is_copy:
        # These steps are not planned again, and a hook may delete a machine.
        last = [
            (spec.step, name) for spec in intended.steps if spec.matches(Tag.LEAVES_NO_TRACE) for name in spec.hosts
        ]
        foreign = {name for step, name in last if step not in intended.declared_steps(name)}
        hosts = [host for host in hosts if host.name not in foreign and not copies.why_unknown(session.cluster, host)]
    return _with_last_steps(missing, intended, run, hosts).model_copy(update={"resumes": run.name})


def _with_last_steps(missing: Plan, intended: Plan, run: Run, hosts: Sequence[Host]) -> Plan:
    """Return ``missing`` with the hooks and shutdowns that ``run`` did not complete on hosts that need nothing else."""
    complete = {host.name for host in hosts} - {host.name for host in missing.hosts}
    last = []
    owed: set[str] = set()
    for spec in intended.steps:
        names = tuple(name for name in spec.hosts if name in complete and spec.step not in run.completed.get(name, ()))
        if names and spec.matches(Tag.LEAVES_NO_TRACE):
            last.append(spec.model_copy(update={"hosts": names}))
            owed.update(names)
    update = {
        "steps": (*missing.steps, *last),
        "hosts": (*missing.hosts, *(host for host in hosts if host.name in owed)),
        "adds_to": missing.adds_to or intended.adds_to,
        "joins": (*missing.joins, *(name for name in intended.joins if name in owed)),
        "dead": (*missing.dead, *(name for name in intended.dead if name in owed)),
    }
    return missing.model_copy(update=update) if last else missing


def _listed_host(cluster: Cluster, host: Host, *, plan: Plan) -> Host:
    """Return ``host`` of a journal from the cluster as the inventory has it; a removal uses only the names of hosts."""
    known = cluster.hosts().get(host.name)
    if (why := copies.why_unknown(cluster, host)) and (known or not plan.removes(host)):
        raise InputError(
            f"{why}, and a journal from the cluster cannot name other hosts",
            hint=f"git pull; or, if the host is yours, put it under '{cluster.group_name('standby')}' with address "
            f"{host.address} and run the same command again",
        )
    return known or host


def _current_host(cluster: Cluster, host: Host) -> Host:
    """Return ``host`` from the inventory, which may have a new SSH key or port, or else from the journal."""
    known = cluster.hosts().get(host.name)
    if known is not None and known.by_dns and host.resolved_ip and known.connection.address == host.connection.address:
        # A run keeps the address that it began with, whatever DNS answers now.
        return known.at(host.resolved_ip)
    if known is not None and known.address != host.address:
        raise InputError(
            f"{host.name} had address {host.address} in that run, {cluster.hosts_file} says {known.address}",
            hint="these are different hosts; run the original command again for the one that you mean",
        )
    return known or logins.with_proxy_command(cluster, host)


def _with_planned_pool(cluster: Cluster, host: Host, plan: Plan) -> Host:
    """Return a host on standby with the pool that --pool gave it: the inventory gets that only in the last step."""
    if host.pool or host.name not in {spare.name for spare in cluster.standby}:
        return host
    pool = next((planned.pool for planned in plan.joining if planned.name == host.name), None)
    return host.model_copy(update={"pool": pool}) if pool in cluster.settings.pools else host
