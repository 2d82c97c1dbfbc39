"""Reboot hosts: one worker, then the others in batches, then the hosts of the control plane one at a time.

    cordon → stop traffic → drain → [disable as an API server, move the VIP] → run the command → end DaemonSet pods
    → [move etcd's leader] → reboot → wait for a new boot ID → [enable as an API server] → smoke test → send traffic
    → uncordon

Workers come first, so that a bad kernel shows on a host that the cluster can spare.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.control_plane.etcd.leader import MOVE_ETCD_LEADER
from scaler.drain import recipe as drain_recipe
from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
from scaler.maintenance.reboot.steps.hosts import REQUEST_REBOOT, RUN_COMMAND, WAIT_FOR_BOOT
from scaler.maintenance.reboot.steps.service import PUT_IN_SERVICE, TAKE_OUT_OF_SERVICE
from scaler.maintenance.rolling.cordon import CORDON_FOR_REBOOT
from scaler.maintenance.rolling.recipe import end_maintenance
from scaler.model.plans.recipe import only_if, together
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.join.steps.smoke_tests import RUN_SMOKE_TESTS

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Reboots, StepSpec

CHANGE, REPAIR = "reboot", "repair"


class RebootStates(NamedTuple):
    """Names of hosts: ``nodes`` have a Node, ``ready`` can be drained, ``rebooted`` by an earlier run."""

    nodes: Collection[str]
    ready: Collection[str]
    rebooted: Collection[str]


def steps(cluster: Cluster, batch: Sequence[str], states: RebootStates, how: Reboots) -> tuple[StepSpec, ...]:
    """Return the steps for the hosts of one batch."""
    nodes = [name for name in batch if name in states.nodes]
    running = [name for name in batch if name not in states.rebooted]
    stopping = [name for name in running if name in states.nodes]
    serves = not cluster.control_plane.keys().isdisjoint(batch)
    return (
        *together(nodes, CORDON_FOR_REBOOT),
        *hooks.around(cluster, drain_recipe.take_out([name for name in stopping if name in states.ready])),
        *drain_recipe.take_out([name for name in stopping if name not in states.ready], drains=False),
        *together(running, *only_if(serves, TAKE_OUT_OF_SERVICE)),
        # A host whose reboot was requested before has run the command.
        *together([name for name in running if name not in how.boot_ids], *only_if(how.command, RUN_COMMAND)),
        *together(stopping, END_DAEMON_PODS),
        *together(running, *only_if(any(host.name in batch for host in cluster.etcd), MOVE_ETCD_LEADER)),
        *together(running, REQUEST_REBOOT),
        *together(batch, WAIT_FOR_BOOT, *only_if(serves, PUT_IN_SERVICE)),
        *together(nodes, RUN_SMOKE_TESTS),
        *end_maintenance(cluster, nodes, "after-reboot"),
        *hooks.steps_for_action(cluster, "after-reboot", [name for name in batch if name not in nodes]),
    )
