"""List the steps of each change of a managed cluster's node pools; a recipe does no I/O.

A pool's size is always set as an absolute number. Nodes are removed by name and drained before, even if only a smaller
size was requested. The cloud chooses the nodes only if the operator allows it.
"""

from scaler.cloud.recipes.common import ADDS_ONLY, step_for
from scaler.cloud.recipes.extra_steps import restart_round, suspend_rebalancing, with_hooks
from scaler.cloud.recipes.masters import add_masters, await_masters
from scaler.cloud.recipes.pools import autoscale, await_deletion, create, delete
from scaler.cloud.recipes.removal import MachineRemoval, keep_nodes, shrink
from scaler.cloud.recipes.resize import grow

__all__ = [
    "ADDS_ONLY",
    "MachineRemoval",
    "add_masters",
    "autoscale",
    "await_deletion",
    "await_masters",
    "create",
    "delete",
    "grow",
    "keep_nodes",
    "restart_round",
    "shrink",
    "step_for",
    "suspend_rebalancing",
    "with_hooks",
]
