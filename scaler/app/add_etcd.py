"""Add members to an etcd that runs on its own hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import balancer_files, control_plane, repair
from scaler.errors import InputError
from scaler.plan.membership import Kind
from scaler.plan.recipes import add_etcd

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.plan.plan import Plan


def prepare(session: Session, hosts: Sequence[Host], *, allow_even: bool, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster and the new hosts, and return the plan; nothing is changed."""
    cluster = session.cluster
    if cluster.own_etcd:
        raise InputError(
            f"{cluster.hosts_file}: etcd of {cluster.name} runs on its masters",
            hint=f"add a master, which gets a member: scaler add-master {' '.join(host.name for host in hosts)}",
        )
    if repair.are_members(hosts, cluster.etcd):
        return repair.prepare(session, "add-etcd", hosts, progress)
    snapshot = control_plane.inspect(session, hosts, becomes="etcd", progress=progress)
    voters = snapshot.table.hosts_of(Kind.VOTERS)
    plan = add_etcd.plan(cluster, hosts, voters=voters, allow_even=allow_even, warnings=snapshot.warnings)
    return balancer_files.named(session, snapshot.finished(session, plan))


def again(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    return prepare(session, plan.hosts, allow_even=plan.allow_even, progress=progress)
