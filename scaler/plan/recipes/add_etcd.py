"""Add members to an etcd cluster that runs on its own hosts, one at a time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import Plan, StepSpec
from scaler.plan.recipes import add_master, only_if

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster, Host


def _runbook(*, new: bool) -> tuple[str, ...]:
    """Return the steps for one host; unless it is ``new``, it already votes in etcd."""
    return (
        *only_if(new, "etcd_steady", "etcd_snapshot", "master_staged"),
        # Nothing is rolled back after the promotion.
        *only_if(new, "learner_added", "learner_started", "learner_caught_up", "member_promoted"),
        # No file of a load balancer changes: this only enables a master that an interrupted run left disabled.
        "balancers_updated",
        "etcd_lists_rolled",
        "sets_equal",
        "inventory_written",
    )


def plan(
    cluster: Cluster,
    hosts: Sequence[Host],
    *,
    voters: Collection[str],
    allow_even: bool,
    warnings: Sequence[str] = (),
    build: add_master.MasterBuild = add_master.TEMPLATES,
) -> Plan:
    """Return the plan that makes ``hosts`` etcd members; empty if all of them are members already."""
    known = {host.name for host in cluster.etcd}
    changing = [host for host in hosts if host.name not in known]
    risks = add_master.quorum_warnings([host.name for host in changing], voters, allow_even=allow_even)
    steps = [
        StepSpec(step=name, hosts=(host.name,)) for host in changing for name in _runbook(new=host.name not in voters)
    ]
    return Plan(
        change="add-etcd",
        cluster=cluster.name,
        hosts=tuple(changing),
        steps=tuple(steps),
        present=tuple(host.name for host in hosts if host.name in known),
        warnings=(*warnings, *risks),
        untouched="workers, the files of load balancers; the existing members of etcd are never restarted",
        on_failure="undo",
        allow_even=allow_even,
        makes="etcd",
        from_master=build.source,
    )
