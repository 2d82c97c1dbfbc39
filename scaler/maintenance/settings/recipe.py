"""Roll out the settings of the inventory.

    services that are down → each load balancer → each etcd member → each API server → each master's controllers
    → CoreDNS → the node of each master → one worker for each distinct change → the other workers in batches

A node is [cordoned, drained,] configured, smoke tested, labelled [and uncordoned]. It keeps its previous files until
all of that has succeeded.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.maintenance.rolling.recipe import begin_maintenance, end_maintenance, recovery_plan
from scaler.maintenance.settings.steps.control_plane import (
    CONFIGURE_API_SERVER,
    CONFIGURE_BALANCER,
    CONFIGURE_CONTROLLERS,
    CONFIGURE_MEMBER,
    RECOVER_SETTINGS,
)
from scaler.maintenance.settings.steps.dns import CONFIGURE_DNS
from scaler.maintenance.settings.steps.nodes import CONFIGURE_NODES, FINISH_SETTINGS, UPDATE_MARKS
from scaler.maintenance.settings.steps.unhealthy import CONFIGURE_UNHEALTHY_HOSTS, REPAIR_API
from scaler.model.findings import Finding
from scaler.model.plans.recipe import together
from scaler.model.settings_change import SettingsChange
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan, StepSpec
    from scaler.model.settings_change import HostChange, ServiceGroup

CHANGE = "apply"
RECOVERY = "recover-apply"
CONTROL_PLANE_STEPS: dict[ServiceGroup, Step] = {
    "loadbalancer": CONFIGURE_BALANCER,
    "etcd": CONFIGURE_MEMBER,
    "apiserver": CONFIGURE_API_SERVER,
    "controllers": CONFIGURE_CONTROLLERS,
}
_MAY_BE_OUTDATED = Finding.impact(
    "inventory-unverified", "scaler cannot check that this inventory is the latest one: review each changed line"
)


class NodeWork(NamedTuple):
    """The names of the nodes that get each part of the rollout."""

    drained: set[str]
    configured: set[str]
    labelled: set[str]
    uncordoned: set[str]


def control_plane_turns(changes: Mapping[str, HostChange]) -> list[tuple[str, ServiceGroup]]:
    """Return each host with each of its groups, in order. An unfinished group may be down, so it comes first."""
    unfinished: list[tuple[str, ServiceGroup]] = []
    others: list[tuple[str, ServiceGroup]] = []
    for group in CONTROL_PLANE_STEPS:
        for name, change in changes.items():
            if group in change.unfinished:
                unfinished.append((name, group))
            elif group in change.rolling:
                others.append((name, group))
    return unfinished + others


def steps_before_nodes(changes: Mapping[str, HostChange]) -> list[StepSpec]:
    """Return the steps for the services that are down, for the control plane, and for CoreDNS."""
    specs = list(together([name for name, change in changes.items() if change.unhealthy], CONFIGURE_UNHEALTHY_HOSTS))
    resumed: list[StepSpec] = []
    for name, group in control_plane_turns(changes):
        # A restart may be safe only after the same service of another host is repaired.
        follows_repair = any(group in change.unhealthy for change in changes.values())
        part = resumed if group in changes[name].unfinished and not follows_repair else specs
        part.extend(together([name], CONTROL_PLANE_STEPS[group]))
    specs += together([name for name, change in changes.items() if change.dns], CONFIGURE_DNS)
    return resumed + specs


def steps(
    cluster: Cluster, names: Sequence[str], change: SettingsChange, batches: Sequence[Sequence[str]], work: NodeWork
) -> tuple[StepSpec, ...]:
    """Return all steps for the hosts ``names``; those in no batch need at most new labels, taints and annotations."""
    specs = steps_before_nodes(change.hosts)
    in_batches = set[str]().union(*batches)
    others = [name for name in names if name not in in_batches]
    # New labels and taints may make room for evicted pods. Without a drain, they wait until all else has succeeded.
    early = {*change.hosts, *work.labelled} if work.drained else set(change.hosts)
    first = [name for name in others if name in early]
    last = [name for name in others if name not in early]
    for batch in (first, *batches, last):
        specs += _node_steps(cluster, batch, work)
    return tuple(specs)


def _node_steps(cluster: Cluster, batch: Sequence[str], work: NodeWork) -> tuple[StepSpec, ...]:
    def among(names: Collection[str]) -> list[str]:
        return [name for name in batch if name in names]

    return (
        *begin_maintenance(cluster, among(work.drained)),
        *together(among(work.configured), CONFIGURE_NODES, RUN_SMOKE_TESTS),
        *together(among(work.labelled), UPDATE_MARKS),
        *end_maintenance(cluster, among(work.uncordoned)),
        *together(batch, FINISH_SETTINGS),
    )


def recovery(cluster: Cluster, change: SettingsChange) -> Plan:
    """Return the plan that brings the API back; ``change`` has the groups whose change was interrupted."""
    plan = recovery_plan(cluster, RECOVERY, RECOVER_SETTINGS, change.hosts)
    return plan.model_copy(update={"settings_change": change})


def repair(cluster: Cluster, changes: dict[str, HostChange], *, without_api: bool) -> Plan:
    """Return the plan that brings the API back with new settings for the services that are down."""
    plan = recovery(cluster, SettingsChange(hosts=changes))
    # One step has all hosts, since no member of etcd finishes its start without a quorum.
    steps = together(list(changes), REPAIR_API)
    warnings = (*plan.warnings, _MAY_BE_OUTDATED) if without_api else ()
    return plan.model_copy(update={"steps": steps, "without_api": without_api, "warnings": warnings})
