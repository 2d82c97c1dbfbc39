"""The steps that take nodes out of service, and those that put them back.

    out:  [before-drain hooks] → tell the load balancers, and wait → drain → [end the pods of DaemonSets]
    back: start the pods of DaemonSets → tell the load balancers → uncordon → [hooks]

The nodes are cordoned before the first sequence, and pass their smoke tests before the second.
"""

from __future__ import annotations

from typing import TYPE_CHECKING
lazy from collections.abc import Collection

from scaler.drain.steps.check_pod_start import CHECK_POD_START
from scaler.drain.steps.drain_nodes import DRAIN_NODES
from scaler.drain.traffic.backends import DELETE_BACKENDS
from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
from scaler.drain.traffic.start_daemons import START_DAEMON_PODS
from scaler.drain.traffic.traffic import START_TRAFFIC, STOP_TRAFFIC
from scaler.model.plans.recipe import only_if, together
lazy from scaler.model.plans.pods import Leaving
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import StepSpec

DRAIN = (CHECK_POD_START, STOP_TRAFFIC, DRAIN_NODES)
PUT_BACK = (START_DAEMON_PODS, START_TRAFFIC)


def take_out(names: Sequence[str], *, drains: bool = True, stops: bool = False) -> tuple[StepSpec, ...]:
    """Return the steps that take the nodes out of service; with ``stops``, the pods of DaemonSets end too."""
    return together(names, STOP_TRAFFIC, *only_if(drains, DRAIN_NODES), *only_if(stops, END_DAEMON_PODS))


def backend_deletion(cluster: Cluster) -> tuple[Step, ...]:
    """Return the step that deletes the server lines of nodes, if scaler keeps any."""
    return only_if(cluster.settings.managed_backends, DELETE_BACKENDS)


def put_back(names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps after which the tested nodes get traffic."""
    return together(names, *PUT_BACK)


def pod_start_steps(
    names: Sequence[str], pods: Sequence[Leaving], *, dead: Collection[str] = ()
) -> tuple[StepSpec, ...]:
    """Return the step that checks whether new pods start, for each node whose pods move to other nodes."""
    moving = {pod.node for pod in pods if pod.starts_elsewhere} - set(dead)
    return together([name for name in names if name in moving], CHECK_POD_START)
