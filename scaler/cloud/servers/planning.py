"""Plan the addition of existing servers, as workers of a pool or as masters."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud import pool_rules, recipes
from scaler.cloud.machines import Machines, nodes_of
from scaler.cloud.own_nodes import must_have_own_nodes
from scaler.cloud.providers import AcceptsServers
from scaler.cloud.servers import recipe, record
from scaler.errors import (
    ConflictError,
    CredentialsError,
    InputError,
    NotOfferedError,
    PreflightError,
    UnreachableError,
)
from scaler.gateways import kube
from scaler.model.servers import ExistingServer, ServerRequest, ServerSetup

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.cloud.providers import ServerApi
    from scaler.cloud.resume import ResumedRun
    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Pool
    from scaler.model.state import Node
    from scaler.plan.pool_plan import PoolPlan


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
    for each in members:
        if each.id in servers and each.state == "leaving":
            raise ConflictError(f"{each.id} is leaving pool {pool.name}", hint="wait until it has left")
    nodes = kube.nodes(session.kube)
    must_have_own_nodes(session, members, nodes)
    request, warnings = _plan_request(session, pool, servers, {each.id for each in members}, options)
    pending = _pending(session)
    ready = nodes_of(members, (node for node in nodes if node.ready))
    present = [name for name in servers if name in ready and name not in pending]
    # A server is also stopped while the cloud reinstalls it.
    failed = [each.id for each in members if each.id in servers and each.id not in pending and each.state == "failed"]
    warnings += [
        f"{name} has failed in pool {pool.name}, and is not reinstalled until you remove it" for name in failed
    ]
    plan = recipe.add_workers(session.name, pool, servers, request, present=present, verify=options.verify)
    return plan.model_copy(update={"warnings": tuple(warnings)})


def add_masters(
    session: CloudSession, servers: Sequence[str], options: AddServerOptions, *, allow_even: bool
) -> PoolPlan:
    """Return the plan that adds ``servers`` as masters; raises NotOfferedError if the cloud's API cannot do that."""
    session.must_offer("add-masters", "adding masters")
    masters = {each.id for each in session.cloud.masters()}
    awaited = _pending(session).intersection(servers)
    plan = recipes.add_masters(session.name, sorted(masters - awaited), servers, allow_even=allow_even)
    request, warnings = _plan_request(session, None, servers, masters, options)
    return plan.wanting(servers=request).model_copy(update={"warnings": tuple(warnings)})


def replan_workers(session: CloudSession, plan: PoolPlan, resumed: ResumedRun) -> PoolPlan:
    """Plan the rest for the servers that the run left incomplete; one that has left since is not added again."""
    members = {each.id for each in session.cloud.instances(session.find(plan.wants.pool))}
    incomplete = [host.name for host in plan.hosts if host.name in resumed.run.incomplete]
    request = plan.wants.servers or ServerRequest()
    unsent = set(request.reinstalls) - record.read(session.kube).keys()
    resumable = members | unsent | _pending(session)
    servers = [name for name in incomplete if name in resumable]
    options = AddServerOptions(request.setup, verify=plan.wants.verify is not None)
    rest = add_workers(session, plan.wants.pool, servers, options)
    warnings = [f"{name} is not in the pool, and is not added again" for name in incomplete if name not in servers]
    return rest.with_warnings(*warnings)


def replan_masters(session: CloudSession, plan: PoolPlan, _resumed: ResumedRun) -> PoolPlan:
    """Plan the wait for the masters, and the request for those that never had one."""
    requested = {each.id for each in session.cloud.masters()} | record.read(session.kube).keys()
    options = AddServerOptions((plan.wants.servers or ServerRequest()).setup)
    request, warnings = _plan_request(session, None, [host.name for host in plan.hosts], requested, options)
    changes = {"steps": recipes.await_masters(plan), "without_api": False, "warnings": tuple(warnings)}
    return plan.wanting(servers=request).model_copy(update=changes)


def _growth_command(pool: Pool, count: int) -> str:
    """Return the command that gives ``pool`` ``count`` new machines, or the next number that it can have."""
    size = pool.target + count
    if pool.per_zone and pool.zones:
        size += -size % len(pool.zones)
    words = ["scaler", "scale", "--pool", pool.name, "--min" if pool.autoscaled else "--to", str(size)]
    if pool.max is not None and size > pool.max:
        words += ["--max", str(size)]
    return shlex.join(words)


def _pending(session: CloudSession) -> set[str]:
    return {name for name, entry in record.read(session.kube).items() if entry.pending}


def _plan_request(
    session: CloudSession,
    pool: Pool | None,
    servers: Sequence[str],
    members: Collection[str],
    options: AddServerOptions,
) -> tuple[ServerRequest, list[str]]:
    """Return the request for the ``servers`` that need one, and the plan's warnings; masters have no ``pool``."""
    outside = [name for name in servers if name not in members]
    awaited = set() if options.resend else _pending(session).intersection(outside)
    if awaited:
        # A server that has joined another pool is refused below.
        awaited -= _conflicts(session, sorted(awaited), ServerSetup()).keys()
    warnings = [
        f"{name}: an earlier run has requested it; without --resend, this run only waits" for name in sorted(awaited)
    ]
    new = [name for name in outside if name not in awaited]
    if not new or not isinstance(session.cloud, AcceptsServers):
        return ServerRequest(setup=options.setup), warnings
    request, more_warnings = _plan_reinstallation(session, session.cloud.servers(), pool, new, options)
    return request, [*warnings, *more_warnings]


def _plan_reinstallation(
    session: CloudSession, api: ServerApi, pool: Pool | None, servers: Sequence[str], options: AddServerOptions
) -> tuple[ServerRequest, list[str]]:
    """Check ``servers``, and return the request for those that pass, with the warnings; raises PreflightError."""
    if options.setup.has_lost_password:
        raise InputError(
            f"the request for {', '.join(servers)} needs the password, which scaler does not store",
            hint="run the original command again",
        )
    notes = api.check_request(pool, servers, options.setup)
    if pool:
        pool_rules.must_not_be_deleting(pool)
        pool_rules.must_be_idle(pool)
    record.must_be_writable(session.kube)

    described, warnings = _describe(api, servers, as_masters=pool is None)
    refused = {each.id: each.problem for each in described if each.problem}
    refused |= _conflicts(session, servers, options.setup)
    if refused and (not options.keep_going or len(refused) == len(servers)):
        raise PreflightError(
            "\n".join(f"{name} cannot be added: {why}" for name, why in refused.items()),
            hint="correct that, or leave these servers out",
        )

    accepted = [each for each in described if each.id not in refused]
    warnings += [f"{name} is left out: {why}" for name, why in refused.items()]
    erased = ", ".join(each.display_name for each in accepted)
    warnings += [f"the cloud reinstalls the operating system, and the system disk is erased: {erased}", *notes]
    reinstalls = tuple(each.id for each in accepted)
    return ServerRequest(reinstalls=reinstalls, setup=options.setup, refused=refused), warnings


def _describe(api: ServerApi, servers: Sequence[str], *, as_masters: bool) -> tuple[list[ExistingServer], list[str]]:
    """Return ``servers`` as the cloud describes them, and a warning if they cannot be read."""
    try:
        return api.describe(servers, as_masters=as_masters), []
    except (CredentialsError, UnreachableError) as e:
        return [ExistingServer(id=name) for name in servers], [f"the servers are not checked: {e.message}"]


def _conflicts(session: CloudSession, servers: Sequence[str], setup: ServerSetup) -> dict[str, str]:
    """Return the reason for each server that is in the cluster already, or would get the name of a Node."""
    nodes = kube.nodes(session.kube)
    found: dict[str, str] = {}
    machines = Machines(session.cloud, session.cloud.pools(), nodes)
    for pool in machines.pools.values():
        found |= {each.id: f"it is in pool {pool.name}" for each in machines.in_pool(pool) if each.id in servers}
    for name in servers:
        for node in nodes:
            if _runs_on(node, name):
                found[name] = f"it is the machine of node {node.name}"
            elif node.name == setup.hostnames.get(name):
                found[name] = f"the cluster has a node {node.name} already"
    return found


def _runs_on(node: Node, server: str) -> bool:
    return node.spec.provider_id.endswith((f"/{server}", f".{server}"))
