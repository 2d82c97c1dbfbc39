"""Plan the addition of existing servers, as workers of a pool or as masters."""

from __future__ import annotations

import math
import shlex
from typing import TYPE_CHECKING, NamedTuple, cast

from scaler.clients import kube
from scaler.cloud import pool_rules
from scaler.cloud.machines import Machines, ready_nodes_of
from scaler.cloud.own_nodes import must_have_own_nodes
from scaler.cloud.providers import AcceptsServers
from scaler.cloud.recipes import masters as masters_recipe
from scaler.cloud.servers import recipe, record
from scaler.errors import ConflictError, InputError, NotOfferedError, PreflightError
from scaler.model.findings import Finding
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.servers import ServerRequest, ServerSetup

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.cloud.providers import OwnMasters, ServerApi
    from scaler.cloud.resume import ResumedRun
    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Pool
    from scaler.model.state import Node


class AddServerOptions(NamedTuple):
    """The operator's options; ``resend`` repeats a request whose result is unknown."""

    setup: ServerSetup = ServerSetup()
    resend: bool = False
    keep_going: bool = False
    verify: bool = False


def add_workers(session: CloudSession, ref: str, servers: Sequence[str], options: AddServerOptions) -> PoolPlan:
    """Return the plan that adds ``servers`` to the pool ``ref``; change nothing."""
    if not isinstance(session.cloud, AcceptsServers):
        raise NotOfferedError(
            f"adding an existing server is not offered by this provider ({session.cloud.title})",
            hint=f"let the cloud create machines: {_growth_command(session.find(ref), len(servers))}",
        )
    pool = session.find(ref)
    members = session.cloud.instances(pool)
    servers_in_pool = [each for each in members if each.id in servers]
    for each in servers_in_pool:
        if each.state == "leaving":
            raise ConflictError(f"{each.id} is leaving pool {pool.name}", hint="wait until it has left")
    nodes = kube.nodes(session.kube)
    must_have_own_nodes(session, members, nodes)
    request, warnings = _plan_request(session, pool, servers, {each.id for each in members}, options)
    pending = _pending_servers(session)
    ready = ready_nodes_of(members, nodes)
    present = [name for name in servers if name in ready and name not in pending]
    # A server is also stopped while the cloud reinstalls it.
    failed = [each.id for each in servers_in_pool if each.id not in pending and each.state == "failed"]
    message = f"it has failed in pool {pool.name}, and is not reinstalled"
    for name in failed:
        fix = f"remove it first: scaler remove-node {name}"
        warnings.append(Finding.unmet("server-failed", message, fix=fix, subject=name))
    plan = recipe.add_workers(session.name, pool, servers, request, present=present, verify=options.verify)
    return plan.model_copy(update={"warnings": tuple(warnings)})


def add_masters(
    session: CloudSession, servers: Sequence[str], options: AddServerOptions, *, allow_even: bool
) -> PoolPlan:
    """Return the plan that adds ``servers`` as masters; raises NotOfferedError if the cloud's API cannot do that."""
    session.must_offer("add-masters", "adding masters")
    states = {each.id: each.state for each in cast("OwnMasters", session.cloud).masters()}
    masters = set(states)
    awaited = _pending_servers(session).intersection(servers)
    plan = masters_recipe.add_masters(session.name, sorted(masters - awaited), servers, allow_even=allow_even)
    request, warnings = _plan_request(session, None, servers, masters, options)
    broken = Finding.unmet("server-failed", "it is a master already, and has failed", fix="repair it in the console")
    warnings += [broken.about(name) for name in plan.present if states[name] == "failed"]
    return plan.wanting(servers=request).model_copy(update={"warnings": tuple(warnings)})


def replan_workers(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the rest for the servers that the run left incomplete; one that has left since is not added again."""
    members = {each.id for each in session.cloud.instances(session.find(plan.wants.pool))}
    incomplete = [host.name for host in plan.hosts if host.name in resumed.run.incomplete]
    request = plan.wants.servers or ServerRequest()
    unsent = set(request.reinstalls) - record.read(session.kube).keys()
    resumable = members | unsent | _pending_servers(session)
    servers = [name for name in incomplete if name in resumable]
    options = AddServerOptions(request.setup, verify=plan.wants.verify is not None)
    rest = add_workers(session, plan.wants.pool, servers, options)
    removed = _removed_since(resumed)
    message = "it is not in the pool, and is not added again"
    left_out = [name for name in incomplete if name not in resumable]
    for name in left_out:
        if name in removed:
            rest = rest.with_warnings(Finding.note("server-removed", message, subject=name))
        else:
            fix = "to erase and add it, run the original command again"
            rest = rest.with_warnings(Finding.unmet("server-not-added", message, fix=fix, subject=name))
    return rest


def _removed_since(resumed: ResumedRun) -> set[str]:
    """Return the IDs of the machines that runs after the resumed one were to remove."""
    names = [run.name for run in resumed.all_runs]
    removed: set[str] = set()
    for run in resumed.all_runs[names.index(resumed.run.name) + 1 :]:
        if isinstance(run.plan, PoolPlan):
            removed.update(machine.instance for machine in run.plan.wants.machines.values())
    return removed


def replan_masters(session: CloudSession, plan: PoolPlan, _resumed: ResumedRun) -> PoolPlan:
    """Plan the wait for the masters, and the request for those that never had one."""
    requested = {each.id for each in cast("OwnMasters", session.cloud).masters()} | record.read(session.kube).keys()
    options = AddServerOptions((plan.wants.servers or ServerRequest()).setup)
    request, warnings = _plan_request(session, None, [host.name for host in plan.hosts], requested, options)
    changes = {"steps": masters_recipe.await_masters(plan), "without_api": False, "warnings": tuple(warnings)}
    return plan.wanting(servers=request).model_copy(update=changes)


def _growth_command(pool: Pool, count: int) -> str:
    """Return the command that gives ``pool`` ``count`` new machines, or the next number that it can have."""
    size = pool.target + count
    if pool.per_zone and pool.zones:
        size = math.ceil(size / len(pool.zones)) * len(pool.zones)
    words = ["scaler", "scale", "--pool", pool.name, "--min" if pool.autoscaled else "--to", str(size)]
    if pool.max is not None and size > pool.max:
        words += ["--max", str(size)]
    return shlex.join(words)


def _pending_servers(session: CloudSession) -> set[str]:
    return {name for name, entry in record.read(session.kube).items() if entry.pending}


def _plan_request(
    session: CloudSession,
    pool: Pool | None,
    servers: Sequence[str],
    members: Collection[str],
    options: AddServerOptions,
) -> tuple[ServerRequest, list[Finding]]:
    """Return the request for the ``servers`` that need one, and the plan's warnings; masters have no ``pool``."""
    outside = [name for name in servers if name not in members]
    awaited = set() if options.resend else _pending_servers(session).intersection(outside)
    if awaited:
        # A server that has joined another pool is refused below.
        awaited -= _conflicts(session, sorted(awaited), ServerSetup()).keys()
    message = "an earlier run has requested it; without --resend, this run only waits"
    warnings = [Finding.note("server-requested", message, subject=name) for name in sorted(awaited)]
    new = [name for name in outside if name not in awaited]
    if not new or not isinstance(session.cloud, AcceptsServers):
        return ServerRequest(setup=options.setup), warnings
    request, more_warnings = _plan_reinstallation(session, session.cloud.servers(), pool, new, options)
    return request, [*warnings, *more_warnings]


def _plan_reinstallation(
    session: CloudSession, api: ServerApi, pool: Pool | None, servers: Sequence[str], options: AddServerOptions
) -> tuple[ServerRequest, list[Finding]]:
    """Check ``servers``, and return the request for those that pass, with the warnings; raises PreflightError."""
    if options.setup.has_lost_password:
        raise InputError(
            f"the request for {', '.join(servers)} needs the password, which scaler does not store",
            hint="run the original command again",
        )
    effects = api.check_request(pool, servers, options.setup)
    if pool:
        pool_rules.must_not_be_deleting(pool)
        pool_rules.must_be_idle(pool)
    record.must_be_writable(session.kube)

    # A server that cannot be read is not erased: it may be another one than the operator thinks.
    described = api.describe(servers, as_masters=pool is None)
    refused = {each.id: each.problem for each in described if each.problem}
    refused |= _conflicts(session, servers, options.setup)
    if refused and (not options.keep_going or len(refused) == len(servers)):
        raise PreflightError(
            "\n".join(f"{name} cannot be added: {why}" for name, why in refused.items()),
            hint="correct that, or leave these servers out",
        )

    accepted = [each for each in described if each.id not in refused]
    erased = ", ".join(each.display_name for each in accepted)
    message = f"the cloud reinstalls the operating system, and the system disk is erased: {erased}"
    warnings = [Finding.impact("system-disk-erased", message), *effects]
    if settings := options.setup.display_name:
        warnings.append(Finding.note("server-settings", f"the servers get {settings}"))
    for name, why in refused.items():
        warnings.append(Finding.unmet("server-refused", f"it is left out: {why}", subject=name))
    reinstalls = tuple(each.id for each in accepted)
    return ServerRequest(reinstalls=reinstalls, setup=options.setup, refused=refused), warnings


def _conflicts(session: CloudSession, servers: Sequence[str], setup: ServerSetup) -> dict[str, str]:
    """Return the reason for each server that is in the cluster already, or would get the name of a Node."""
    nodes = kube.nodes(session.kube)
    reasons: dict[str, str] = {}
    machines = Machines(session.cloud, session.cloud.pools(), nodes)
    for pool in machines.pools.values():
        reasons |= {each.id: f"it is in pool {pool.name}" for each in machines.in_pool(pool) if each.id in servers}
    for name in servers:
        for node in nodes:
            if _runs_on(node, name):
                reasons[name] = f"it is the machine of node {node.name}"
            elif node.name == setup.hostnames.get(name):
                reasons[name] = f"the cluster has a node {node.name} already"
    return reasons


def _runs_on(node: Node, server: str) -> bool:
    return node.spec.provider_id.endswith((f"/{server}", f".{server}"))
