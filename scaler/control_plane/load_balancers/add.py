"""Add load balancers; repair a present one that is stopped, or lacks a master or a peer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ssh import on_each
from scaler.control_plane.endpoint import addresses_of
from scaler.control_plane.load_balancers import recipe
from scaler.control_plane.load_balancers.checks import with_checks
from scaler.engine.host_context import hosts_except
from scaler.errors import GuardError
from scaler.inventory import preview
from scaler.model import backend_lines, edited_files
from scaler.model.plans.endpoint import find_owner, redundant_endpoint_hint
from scaler.network import balancer_host
from scaler.network import load_balancers as lb
from scaler.nodes.join.preflight import with_fence
from scaler.session.direct_api import connect
from scaler.session.refused_commands import must_be_possible

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def prepare(session: Session, hosts: Sequence[Host], *, progress: Callable[[str], None]) -> Plan:
    """Check the present load balancers and ``hosts``, and return the plan; nothing is changed."""
    session.require_local_files()
    cluster, settings = session.cluster, session.cluster.settings
    must_be_possible(cluster, "add-loadbalancer")
    hosts = [cluster.hosts().get(host.name, host) for host in hosts]
    hosts = preview.as_members(cluster, hosts, "loadbalancers")
    members = [host for host in hosts if host in cluster.loadbalancers]
    owner = find_owner(list(cluster.control_plane.values()), settings.api_host, addresses_of(settings.api_host))
    if members != hosts and not settings.vip and (owner or not cluster.loadbalancers):
        raise GuardError(
            f"no client would use a new load balancer: api_endpoint {settings.api_endpoint} is no VIP of scaler",
            hint=redundant_endpoint_hint(cluster),
        )
    present = [name for name, ok in on_each(members, lambda host: _is_current(session, host)).items() if ok is True]
    plan = recipe.addition(cluster, hosts_except(hosts, present), present)
    if plan.empty:
        return plan
    # All present load balancers may be lost.
    connect(session)
    plan = with_fence(session, plan)
    return with_checks(session, cluster.with_balancers(hosts), plan, progress=progress)


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Check the hosts again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return prepare(session, plan.hosts, progress=progress)


def _is_current(session: Session, host: Host) -> bool:
    """Return whether ``host`` runs a load balancer with all masters, and Keepalived with all peers."""
    cluster, program = session.cluster, lb.own_program(session.cluster.settings)
    facts = balancer_host.inspect(session.ssh, host, cluster.settings)
    if not facts.installed:
        return cluster.settings.api_port in facts.ports
    if not {program, *facts.balancers} <= set(facts.running):
        return False
    peers = {each.address for each in hosts_except(cluster.loadbalancers, [host.name]) if cluster.settings.vip}
    known = {alias: master.address for master in cluster.masters for alias in master.aliases}
    backends = backend_lines.backends(
        facts.files[program], known, edited_files.SECTION, port=cluster.settings.api_server_port
    )
    return set(backends) == set(known.values()) and peers <= set(edited_files.peers(facts.files.get("keepalived", "")))
