"""Add masters to a cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import balancer_files, control_plane, repair
from scaler.plan.membership import Kind
from scaler.plan.recipes import add_master

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.plan.plan import Plan


def prepare(session: Session, hosts: Sequence[Host], *, allow_even: bool, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster and the new hosts, and return the plan; nothing is changed."""
    if repair.are_members(hosts, session.cluster.masters):
        return repair.prepare(session, "add-master", hosts, progress)
    snapshot = control_plane.inspect(session, hosts, becomes="masters", progress=progress)
    voters, backends = snapshot.table.hosts_of(Kind.VOTERS), snapshot.table.hosts_of(Kind.BACKENDS)
    states = {host.name: add_master.standing(host, session.cluster, voters, backends) for host in hosts}
    plan = add_master.plan(
        session.cluster,
        snapshot.state,
        hosts,
        states,
        voters=voters,
        allow_even=allow_even,
        warnings=snapshot.warnings,
        existing=snapshot.existing,
    )
    return balancer_files.named(session, snapshot.finished(session, plan))


def again(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return prepare(session, plan.hosts, allow_even=plan.allow_even, progress=progress)
