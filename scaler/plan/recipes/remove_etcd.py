"""Remove members from an etcd cluster that runs on its own hosts, one at a time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import Plan, StepSpec
from scaler.plan.recipes import only_if, remove_master

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster
    from scaler.plan.recipes.remove_master import Removal


def _runbook(*, running: bool, votes: bool) -> tuple[str, ...]:
    """Return the steps for one ``running`` host, or for all lost ones; unless it ``votes``, its member is removed."""
    return (
        *only_if(votes, "etcd_steady", "etcd_snapshot"),
        "etcd_lists_rolled",
        *only_if(votes and running, "leader_moved"),
        # Nothing is rolled back after the member is removed.
        *only_if(votes, "member_removed"),
        *only_if(running, "member_stopped", "etcd_steady"),
        "hosts_wiped",
        "sets_equal",
        "inventory_pruned",
    )


def plan(cluster: Cluster, removal: Removal, *, allow_even: bool) -> Plan:
    """Return the plan that removes the members; empty if all of them are removed already."""
    risks = remove_master.quorum_warnings(removal, allow_even=allow_even)
    names = tuple(host.name for host in removal.hosts)
    if removal.dead:
        dead = _runbook(running=False, votes=True) if removal.api else remove_master.WITHOUT_API
        steps = tuple(StepSpec(step=name, hosts=names) for name in dead if names)
    else:
        steps = tuple(
            StepSpec(step=step, hosts=(name,))
            for name in names
            for step in _runbook(running=True, votes=name in removal.voting)
        )
    return Plan(
        change="remove-etcd",
        cluster=cluster.name,
        hosts=removal.hosts,
        steps=steps,
        present=removal.absent,
        warnings=(*removal.warnings, *risks),
        untouched="workers, the files of load balancers; the members of etcd that stay are never restarted",
        on_failure="stop",
        leaves="etcd",
        allow_even=allow_even,
        dead=names if removal.dead else (),
        seen=dict(removal.seen),
        without_api=not removal.api,
    )
