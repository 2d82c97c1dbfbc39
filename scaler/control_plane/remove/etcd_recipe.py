"""Remove members from an etcd cluster that runs on its own hosts, one at a time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.etcd import recipe as etcd_members
from scaler.control_plane.etcd.health import WAIT_FOR_ETCD
from scaler.control_plane.etcd.remove_member import REMOVE_MEMBER
from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.control_plane.remove import recipe as remove_master
from scaler.control_plane.steps.membership import VERIFY_MEMBERSHIP
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.plans.recipe import together
from scaler.model.plans.untouched import spare
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.leave.reset_hosts import RESET_HOSTS
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.control_plane.remove.recipe import Removal
    from scaler.model.inventory import Cluster


_FINISH = (RESET_HOSTS, VERIFY_MEMBERSHIP, REMOVE_FROM_INVENTORY)
_FOR_LOST = (WAIT_FOR_ETCD, SNAPSHOT_ETCD, RESTART_API_SERVERS, REMOVE_MEMBER, *_FINISH)


def _runbook(removal: Removal, names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps for the hosts called ``names``."""
    if removal.dead:
        return together(names, *(_FOR_LOST if removal.api else remove_master.WITHOUT_API))
    return (
        *together([name for name in names if name in removal.voting], WAIT_FOR_ETCD, SNAPSHOT_ETCD),
        *together(names, RESTART_API_SERVERS),
        # Nothing is rolled back after a member is removed.
        *etcd_members.leave(names, removal.voting),
        *together(names, *_FINISH),
    )


def plan(cluster: Cluster, removal: Removal, *, allow_even: bool) -> Plan:
    """Return the plan that removes the members; empty if all of them are removed already."""
    risks = remove_master.quorum_warnings(removal, allow_even=allow_even)
    names = tuple(host.name for host in removal.hosts)
    return Plan(
        change="remove-etcd",
        cluster=cluster.name,
        hosts=removal.hosts,
        steps=hooks.around(cluster, _runbook(removal, names), "before-remove"),
        present=removal.absent,
        warnings=(*removal.warnings, *risks),
        spared=spare(cluster, "workers"),
        untouched="the files of load balancers; the members of etcd that stay are never restarted",
        on_failure="stop",
        removes_from="etcd",
        allow_even=allow_even,
        dead=names if removal.dead else (),
        identities=dict(removal.identities),
        without_api=not removal.api,
    )
