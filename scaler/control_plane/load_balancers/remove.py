"""Remove load balancers, and reset the former ones that set-endpoint has left running."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.applied import running
from scaler.clients.silence import is_silent
from scaler.clients.ssh import JumpHostError, on_each
from scaler.control_plane.endpoint import addresses_of
from scaler.control_plane.load_balancers import recipe
from scaler.control_plane.load_balancers.checks import read_hosts
from scaler.control_plane.load_balancers.plan_checks import as_preflight_error
from scaler.control_plane.load_balancers.steps.backends import driver_clients, driver_of
from scaler.control_plane.load_balancers.steps.install import validate_balancers
from scaler.control_plane.load_balancers.steps.takeover import must_have_no_clients
from scaler.engine import down_balancers
from scaler.engine.host_context import hosts_except
from scaler.errors import GuardError, PreflightError, ScalerError
from scaler.model.endpoints import is_loopback
from scaler.model.findings import Finding
from scaler.model.plans.endpoint import find_owner, redundant_endpoint_hint, single_point_warnings
from scaler.model.summaries import host_list, shown
from scaler.network import balancer_host
from scaler.network import load_balancers as lb
from scaler.preflight.balancers import BY_HAND, why_foreign
from scaler.session.refused_commands import must_be_possible

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import Plan
    from scaler.network.balancer_host import BalancerFacts
    from scaler.session.session import Session

_UNCHANGED = "nothing was changed"


def prepare(session: Session, names: Sequence[str], *, dead: bool, progress: Callable[[str], None]) -> Plan:
    """Check the hosts in ``names`` and the remaining load balancers, and return the plan; nothing is changed."""
    session.require_local_files()
    if dead:
        running.use_for_lost_hosts(session, names, "loadbalancers")
    cluster = session.cluster
    must_be_possible(cluster, "remove-loadbalancer")
    named = {host.name: host for name in names if (host := cluster.host_named(name))}
    target = cluster.model_copy(update={"loadbalancers": tuple(hosts_except(cluster.loadbalancers, named))})
    joining = session.planning.earlier_rounds.joining("loadbalancers")
    target = target.with_balancers(joining)
    members = [host for host in named.values() if host in cluster.loadbalancers]
    _must_keep_endpoint(target, members, dead=dead)
    progress("reading the load balancers")
    facts = _read_leaving(session, list(named.values()), dead=dead)
    hosts = [host for host in named.values() if host in members or (not dead and facts[host.name].installed)]
    plan = recipe.removal(cluster, hosts, dead=dead)
    warnings = [each for host in hosts for each in _warnings(cluster, host, facts.get(host.name))]
    if members and target.loadbalancers:
        # The load balancers that take over cannot be checked before they exist.
        sets_peers = bool(joining) or _check_remaining(session, target, plan)
        plan = recipe.removal(cluster, hosts, dead=dead, sets_peers=sets_peers)
        warnings += down_balancers.balancer_warnings(plan, cluster, session.planning.balancers_down)
        warnings += single_point_warnings(target)
    absent = tuple(name for name in names if cluster.host_named(name) not in hosts)
    return session.with_skipped_balancers(plan.model_copy(update={"present": absent}), warnings)


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Check the hosts again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return prepare(session, [host.name for host in plan.hosts], dead=bool(plan.dead), progress=progress)


def _must_keep_endpoint(target: Cluster, leaving: Sequence[Host], *, dead: bool) -> None:
    settings = target.settings
    if owner := find_owner(leaving, settings.api_host, addresses_of(settings.api_host)):
        raise GuardError(
            f"api_endpoint {settings.api_endpoint} is {owner}'s address", hint=redundant_endpoint_hint(target)
        )
    # After set-endpoint --address, the endpoint may lead to none of the load balancers.
    is_unused = dead and settings.adopted and not settings.vip
    if leaving and not target.loadbalancers and not is_unused:
        raise GuardError(
            f"{leaving[-1].name} is the last load balancer and cannot be removed",
            hint="add another one first: scaler add-loadbalancer HOST",
        )


def _read_leaving(session: Session, hosts: Sequence[Host], *, dead: bool) -> dict[str, BalancerFacts]:
    """Return the facts of ``hosts``, which must all answer, or be silent if they are ``dead``."""
    cluster, facts = session.cluster, {}
    results = on_each(hosts, lambda host: balancer_host.inspect(session.ssh, host, cluster.settings))
    for host in hosts:
        found = results[host.name]
        if isinstance(found, JumpHostError):
            raise PreflightError(found.message, hint=found.hint)
        if isinstance(found, ScalerError) and is_silent(found):
            if not dead:
                raise PreflightError(found.message, hint=f"if it is permanently lost, use --dead; {_UNCHANGED}")
        elif dead:
            cause = f" ({found.message})" if isinstance(found, ScalerError) else ""
            raise PreflightError(
                f"{host.name} is not dead: SSH answers there{cause}", hint=f"leave --dead out; {_UNCHANGED}"
            )
        elif isinstance(found, ScalerError):
            raise PreflightError(found.message, hint=found.hint)
        elif why := why_foreign(cluster, host, found):
            raise PreflightError(f"{host.name}: {why}", hint=f"{BY_HAND}; {_UNCHANGED}")
        elif host not in cluster.loadbalancers and found.interface_with(cluster.settings.vip or ""):
            raise GuardError(
                f"{host.name} holds the VIP {cluster.settings.vip}, but is not in the group 'loadbalancers'",
                hint=f"finish its addition first: scaler add-loadbalancer {host.name}",
            )
        else:
            facts[host.name] = found
    return facts


def _check_remaining(session: Session, target: Cluster, plan: Plan) -> bool:
    """Refuse ``plan`` unless the other load balancers can take all clients; return whether they all are scaler's."""
    facts, context = read_hosts(session, target, plan), session.context(plan)
    hosts, vip = hosts_except(target.loadbalancers, session.planning.balancers_down), target.settings.vip
    for host in hosts:
        why = driver_of(context).probe(driver_clients(context), lb.Balancer(host.name, host))
        if why or (vip and facts[host.name].installed and "keepalived" not in facts[host.name].running):
            raise PreflightError(
                f"{host.name} cannot take over the clients: {why or 'Keepalived does not run there'}",
                hint=f"repair it first: scaler add-loadbalancer {host.name}; {_UNCHANGED}",
            )
    with as_preflight_error():
        must_have_no_clients(context, {name: ScalerError(f"{name}: SSH does not answer") for name in plan.dead})
        must_have_no_clients(context, session.planning.balancers_down)
    own = all(each.installed for each in facts.values())
    for name, why in validate_balancers(context, target, hosts if own and vip else ()).items():
        raise PreflightError(f"{name}: {why}", hint=_UNCHANGED)
    return own


def _warnings(cluster: Cluster, host: Host, facts: BalancerFacts | None) -> Iterator[Finding]:
    settings = cluster.settings
    if host in cluster.loadbalancers and not settings.vip:
        message = (
            f"clients lose the API while {settings.api_host} leads to {host.address}: first make sure that it does not"
        )
        yield Finding.impact("endpoint-leads-to-host", message, subject=host.name)
    if facts is None and settings.vip:
        fix = "keep it off the network or reinstall it"
        yield Finding.action("lost-host-takes-vip", "its Keepalived would take the VIP", fix=fix, subject=host.name)
    if facts and not (settings.vip and host in cluster.loadbalancers):
        ports, names = facts.ports_of(lb.own_program(settings)), {h.address: h.name for h in cluster.hosts().values()}
        if peers := [
            names.get(peer, peer) for port, peer in facts.connections if port in ports and not is_loopback(peer)
        ]:
            message = f"its load balancer still has clients: {shown(host_list(peers))}"
            yield Finding.impact("balancer-has-clients", message, subject=host.name)
