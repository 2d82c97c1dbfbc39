"""Return the nodes of an unfinished removal to service."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.cloud.steps import drains
from scaler.engine.host_identity import is_same
from scaler.model.plans.step import NoUndo

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolUnit
    from scaler.model.plans.step import Failures


class PoolNodesKept(NoUndo):
    """Ensure that the nodes are schedulable again, unless their machines may be terminating."""

    name = "pool_nodes_kept"
    title = "Uncordon the nodes that stay"
    phase = "Reconfigure"
    words = "uncordon"
    description = ("Uncordon the node if scaler has cordoned it, and has not requested its termination.",)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Put the nodes back into service; the cordons of an operator stay."""
        plan = context.plan
        terminating = plan.wants.machines
        staying = nodes(context.kube, [host.name for host in hosts if host.name not in terminating])
        drains.put_back(context, [node for node in staying if is_same(plan, node)], uncordon=True)
        reason = f"its termination was requested; finish it: scaler runs resume {plan.rolls_back}"
        return dict.fromkeys(terminating, reason)


KEEP_NODES = PoolNodesKept()
