"""Upgrade a cluster in the order of Kubernetes' version skew policy.

    copy the binaries → snapshot → each etcd member → each API server → each master's controllers → inventory
    → CoreDNS → the node of each master → one worker → the other workers in batches

A node is cordoned, drained, upgraded, smoke tested and uncordoned.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.maintenance.rolling.recipe import begin_maintenance, end_maintenance, recovery_plan
from scaler.maintenance.upgrade.steps.dns import UPGRADE_DNS
from scaler.maintenance.upgrade.steps.files import FINISH_UPGRADE, STAGE_BINARIES, WRITE_ETCD_VERSION, WRITE_VERSIONS
from scaler.maintenance.upgrade.steps.services import (
    RECOVER_UPGRADE,
    UPGRADE_API_SERVER,
    UPGRADE_CONTROLLERS,
    UPGRADE_MEMBER,
    UPGRADE_NODE,
)
from scaler.model.plans.recipe import only_if, together
from scaler.model.upgrade import API_SERVER, CONTROLLERS, MEMBER, NODE
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan, StepSpec
    from scaler.model.upgrade import Upgrade

CHANGE = "upgrade"
# The batches of nodes begin after the last of these steps.
BEFORE_NODES = {
    STAGE_BINARIES,
    UPGRADE_MEMBER,
    WRITE_ETCD_VERSION,
    UPGRADE_API_SERVER,
    UPGRADE_CONTROLLERS,
    WRITE_VERSIONS,
    UPGRADE_DNS,
}


class UpgradeStates(NamedTuple):
    """Names of nodes: ``drained`` for their upgrade, ``begun`` by an earlier run."""

    drained: Collection[str]
    begun: Collection[str]


def control_plane_steps(cluster: Cluster, upgrade: Upgrade, *, snapshot: bool) -> tuple[StepSpec, ...]:
    """Return the steps before the first node; the inventory gets a version once the control plane has it."""
    first, settings = [cluster.masters[0].name], cluster.settings
    with_etcd = upgrade.applied_to(settings, "etcd")

    def in_turn(components: Collection[str], step: Step) -> list[StepSpec]:
        return [spec for name in upgrade.with_any(components) for spec in together([name], step)]

    return (
        *together([name for name, each in upgrade.hosts.items() if each.components], STAGE_BINARIES),
        *together(first, *only_if(snapshot, SNAPSHOT_ETCD)),
        *in_turn(MEMBER, UPGRADE_MEMBER),
        *together(first, *only_if(with_etcd != settings, WRITE_ETCD_VERSION)),
        *in_turn(API_SERVER, UPGRADE_API_SERVER),
        *in_turn(CONTROLLERS, UPGRADE_CONTROLLERS),
        *together(first, *only_if(upgrade.applied_to(settings) != with_etcd, WRITE_VERSIONS)),
    )


def dns_steps(upgrade: Upgrade, masters: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the step for CoreDNS. It comes before the nodes, so that their smoke tests query the new version."""
    return together(masters[:1], *only_if(upgrade.dns is not None, UPGRADE_DNS))


def recovery(cluster: Cluster, upgrade: Upgrade) -> Plan:
    """Return the plan that brings the API back; ``upgrade`` has the components whose upgrade was interrupted."""
    members_first = dict.fromkeys((*upgrade.with_any(MEMBER), *upgrade.hosts))
    plan = recovery_plan(cluster, "recover-upgrade", RECOVER_UPGRADE, members_first)
    return plan.model_copy(update={"upgrade": upgrade})


def last_steps(names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps for hosts whose components are all upgraded."""
    return together(names, FINISH_UPGRADE)


def node_steps(cluster: Cluster, upgrade: Upgrade, batch: Sequence[str], states: UpgradeStates) -> tuple[StepSpec, ...]:
    """Return the steps for the nodes of one batch."""
    upgraded = [name for name in batch if upgrade.on(name).among(NODE)]
    drained = [name for name in upgraded if name in states.drained]
    return (
        *begin_maintenance(cluster, drained),
        *together(upgraded, UPGRADE_NODE, RUN_SMOKE_TESTS),
        *last_steps(batch),
        *end_maintenance(cluster, [name for name in batch if name in drained or name in states.begun]),
    )
