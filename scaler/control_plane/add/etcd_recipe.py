"""Add members to an etcd cluster that runs on its own hosts; they are prepared together and join one at a time."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.add import recipe as add_master
from scaler.control_plane.etcd import recipe as etcd_members
from scaler.control_plane.etcd.health import WAIT_FOR_ETCD
from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS
from scaler.control_plane.steps.membership import VERIFY_MEMBERSHIP
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS
from scaler.control_plane.steps.stage_master import STAGE_MASTER
from scaler.install.builds import TEMPLATES, MasterBuild
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.plans.recipe import together
from scaler.model.plans.untouched import spare
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.write_inventory import WRITE_INVENTORY

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host


def _runbook(hosts: Sequence[str], new: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps for ``hosts``; a host that is not ``new`` already votes in etcd."""
    return (
        *together(new, WAIT_FOR_ETCD, SNAPSHOT_ETCD, STAGE_MASTER),
        # Nothing is rolled back on a host after its promotion.
        *etcd_members.join(new),
        # No file of a load balancer changes: this only enables a master that an interrupted run left disabled.
        *together(hosts, UPDATE_LOAD_BALANCERS),
        *together(hosts, RESTART_API_SERVERS, VERIFY_MEMBERSHIP, WRITE_INVENTORY),
    )


def plan(
    cluster: Cluster,
    hosts: Sequence[Host],
    *,
    voters: Collection[str],
    allow_even: bool,
    warnings: Sequence[Finding] = (),
    build: MasterBuild = TEMPLATES,
) -> Plan:
    """Return the plan that makes ``hosts`` etcd members; empty if all of them are members already."""
    known = {host.name for host in cluster.etcd}
    changing = [host for host in hosts if host.name not in known]
    names = [host.name for host in changing]
    risks = add_master.quorum_warnings(cluster, changing, voters, allow_even=allow_even)
    return Plan(
        change="add-etcd",
        cluster=cluster.name,
        hosts=tuple(changing),
        steps=hooks.around(cluster, _runbook(names, [name for name in names if name not in voters]), "before-add"),
        present=tuple(host.name for host in hosts if host.name in known),
        warnings=(*warnings, *risks),
        spared=spare(cluster, "workers"),
        untouched="the files of load balancers; the existing members of etcd are never restarted",
        on_failure="undo",
        allow_even=allow_even,
        adds_to="etcd",
        from_master=build.source,
    )
