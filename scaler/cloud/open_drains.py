"""Find the drains that earlier runs have begun and not ended; a removed node is known only to their journals."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from pydantic import Field, ValidationError

from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.model.base import Value
from scaler.model.names import NodeName

if TYPE_CHECKING:
    from scaler.plan.pool_plan import PoolPlan

BEGUN = "drain_begun"
ENDED = "drain_ended"


class DrainedNode(Value):
    """A Node as it was before its drain."""

    name: NodeName
    uid: str = ""
    pool: str | None = None
    address: str = ""
    labels: dict[str, str] = Field(default={})

    @property
    def for_hooks(self) -> dict[str, object]:
        """The ``host`` of a hook's input."""
        zone = self.labels.get("topology.kubernetes.io/zone")
        return {**self.model_dump(exclude={"uid"}), "failure_domain": zone, "group": "workers", "dead": False}


def read(plan: PoolPlan) -> dict[str, DrainedNode]:
    """Return the open drains of the unfinished runs that ``plan`` takes over, by node."""
    all_runs = history.runs(plan.cluster)
    own_hosts = {host.name for host in plan.hosts}
    taken_over: set[str] = set()
    for host, runs in open_runs_by_host(all_runs).items():
        if host in own_hosts or runs[-1].name in {plan.resumes, plan.rolls_back}:
            taken_over.update(run.name for run in runs)

    drains: dict[str, DrainedNode] = {}
    for run in all_runs:
        for fact in run.facts if drains or run.name in taken_over else ():
            drains.pop(str(fact.get(ENDED, "")), None)
            if BEGUN in fact and run.name in taken_over:
                with suppress(ValidationError):
                    node = DrainedNode.model_validate(fact[BEGUN])
                    # A journal from the cluster is not trusted with what a hook acts on.
                    drains[node.name] = DrainedNode(name=node.name) if run.is_copy else node
    return drains
