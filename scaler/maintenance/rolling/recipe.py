"""The steps around the maintenance of a node, and the plan that brings the API back after an interrupted run."""

from __future__ import annotations

from typing import TYPE_CHECKING
lazy from collections.abc import Sequence

from scaler.drain import recipe as drain_recipe
from scaler.maintenance.rolling.cordon import CORDON_FOR_REBOOT, UNCORDON_AFTER_REBOOT
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.plans.recipe import together
from scaler.nodes.hooks import recipe as hooks
lazy from scaler.model.hooks import HookAction
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster

AROUND_NODE = (CORDON_FOR_REBOOT, *hooks.DRAIN_WITH_HOOKS, *drain_recipe.PUT_BACK, UNCORDON_AFTER_REBOOT)
_WITHOUT_LEASE = "the API is down, so scaler cannot take the Lease: check that no other run is changing the cluster"


def recovery_plan(cluster: Cluster, change: str, step: Step, names: Iterable[str]) -> Plan:
    """Return the plan that runs ``step`` on the hosts ``names`` in turn, without the API."""
    hosts = tuple(cluster.control_plane[name] for name in names)
    return Plan(
        change=change,
        cluster=cluster.name,
        hosts=hosts,
        steps=tuple(StepSpec(step=step.name, hosts=(host.name,)) for host in hosts),
        warnings=(Finding.impact("without-lease", _WITHOUT_LEASE),),
        on_failure="stop",
        adds_to="",
        without_api=True,
    )


def begin_maintenance(cluster: Cluster, names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps that cordon the nodes and take them out of service, with their hooks."""
    return (*together(names, CORDON_FOR_REBOOT), *hooks.around(cluster, drain_recipe.take_out(names)))


def end_maintenance(cluster: Cluster, names: Sequence[str], action: HookAction = "undo-drain") -> tuple[StepSpec, ...]:
    """Return the steps that put the tested nodes back and uncordon them; the hooks of ``action`` run last."""
    return (
        *drain_recipe.put_back(names),
        *together(names, UNCORDON_AFTER_REBOOT),
        *hooks.steps_for_action(cluster, action, names),
    )
