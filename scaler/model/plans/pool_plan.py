"""Define plans for the node pools of a managed cluster: the usual steps, and the requests to the cloud."""

from __future__ import annotations

from typing import Any, ClassVar, Literal

from pydantic import Field

from scaler.model.base import AliasedValue, Value
from scaler.model.inventory import Subject
from scaler.model.plans.plan import AnyPlan, Plan
from scaler.model.plans.sizing import Sizing  # noqa: TC001 - pydantic reads it
from scaler.model.plans.step import DrainStep, Tag
from scaler.model.pools import Autoscaling, Instance, Operation, Pool, PoolSpec
from scaler.model.servers import ServerRequest

Autoscaler = Literal["", "keep", "pin", "disable"]


class PoolUnit(Subject):
    """The subject of a step on a managed cluster: a pool, a Node, or a machine by its ID."""

    what: Literal["pool", "node", "machine"]
    id: str = ""

    @property
    def display_name(self) -> str:
        """Return the kind, name and ID of the unit for the output."""
        return f"{self.what} {self.name}" + (f" ({self.id})" if self.id not in {"", self.name} else "")


class NodeMachine(Value):
    """The instance of a Node that is removed, and its pool; ``attached`` and ``prepaid`` are the instance's.

    ``terminating`` means that the cloud still works on the request of an earlier run.
    """

    pool: str
    instance: str
    attached: bool = False
    prepaid: bool = False
    terminating: bool = False

    @classmethod
    def from_instance(cls, pool: Pool, instance: Instance) -> NodeMachine:
        """Return the plan's record of ``instance``."""
        return cls(pool=pool.id, instance=instance.id, attached=instance.attached, prepaid=instance.prepaid)

    @property
    def lowers_size(self) -> bool:
        """Return whether the removal lowers the pool's size; an attached or terminated machine does not count."""
        return bool(self.instance) and not self.attached and not self.terminating


class NodesToVerify(Value):
    """Which Nodes of a pool get smoke tests at the end: the new ones, or all if none is new.

    ``before`` are the UIDs of the Nodes that are left out: those that were Ready at planning, or the broken ones.
    """

    which: Literal["new", "all"]
    before: tuple[str, ...] = ()


class Replacement(Value):
    """The replacement of a whole pool by a ``new`` pool, or of one ``node`` with its ``instance``.

    ``size``, ``limits`` and the IDs of the ``machines`` describe the pool before the first run. ``surge`` is the
    number of nodes that are added at a time.
    """

    pool: PoolUnit
    size: int
    limits: Autoscaling | None
    machines: tuple[str, ...]
    new: PoolSpec | None = None
    node: str = ""
    instance: str = ""
    surge: int = 1
    max_unavailable: int = 1

    @property
    def autoscale_command(self) -> str:
        """Return the command that turns the pool's autoscaler on again; empty if it was off before."""
        if not (self.limits and self.limits.on):
            return ""
        # The limits must include the size: a node's pool may have grown, and a replaced pool may have shrunk.
        most = max(self.limits.max, self.size + self.surge) if self.node else self.limits.max
        least = self.limits.min if self.node else 0
        return f"scaler pool autoscale {self.pool.name} --min {least} --max {most}"

    def is_same(self, other: Replacement) -> bool:
        """Return whether ``other`` replaces the same pool or node; a later run may have other options."""
        return (self.pool, self.new, self.instance) == (other.pool, other.new, other.instance)

    @property
    def display_name(self) -> str:
        """Return the replaced pool or node, for messages."""
        return f"pool {self.pool.name} by {self.new.name}" if self.new else f"node {self.node}"


class Growth(Value):
    """The changes of one run of a replacement to the ``pool`` that gets the pods: in a rollback, the old pool.

    ``sizes`` has the size that the pool needs before a node is drained, by the first node of each round. ``lifted`` are
    the limits of pools during the run, by name. ``uncordon`` are nodes of the pool that an earlier run has cordoned.
    """

    pool: PoolUnit
    sizes: dict[str, int] = Field(default={})
    lifted: dict[str, Autoscaling] = Field(default={})
    uncordon: tuple[str, ...] = ()


class Wants(AliasedValue):
    """The requests to a cloud; only the fields that the change needs are set.

    ``size`` is the absolute target size. ``before`` is the target size at planning, and ``original_size`` the size
    before the first run of this change, to which a rollback returns. ``begun`` is the cloud's operation of an earlier
    run that this run continues. ``original_nodes`` has the UIDs, by name, of the pool's Nodes at the beginning of this
    change, to find out which were added and removed; None if they were not read. ``verify`` selects the Nodes to test.
    With ``provider_picks`` the cloud chooses which instances it terminates. ``machines`` are the instances to remove,
    by Node; ``sizes`` is the size of each pool afterwards. ``names`` has the names of pools by their IDs,
    if they differ.

    ``servers`` are existing servers to add. ``keep`` is the operator's choice to keep or to terminate all machines that
    leave. With that choice, or if one is an added server, ``kept`` says for each ID whether the machine keeps running.
    """

    pool: str = ""
    size: int | None = None
    before: int | None = None
    original_size: int | None = Field(default=None, validation_alias="had", serialization_alias="had")
    autoscaling: Autoscaling | None = None
    autoscaler: Autoscaler = ""
    spec: PoolSpec | None = None
    masters: int | None = None
    begun: Operation | None = None
    original_nodes: dict[str, str] | None = Field(default=None, validation_alias="there", serialization_alias="there")
    verify: NodesToVerify | None = None
    provider_picks: bool = False
    # The IDs of the machines that ran without a Node before this change.
    unjoined: tuple[str, ...] = ()
    machines: dict[str, NodeMachine] = Field(default={})
    sizes: dict[str, int] = Field(default={})
    replacement: Replacement | None = Field(default=None, exclude_if=lambda value: value is None)
    growth: Growth | None = Field(default=None, exclude_if=lambda value: value is None)
    names: dict[str, str] = Field(default={})
    servers: ServerRequest | None = Field(default=None, exclude_if=lambda value: value is None)
    keep: bool | None = None
    kept: dict[str, bool] = Field(default={}, exclude_if=lambda value: not value)

    @property
    def limits(self) -> Autoscaling | None:
        """Return the min and max that the operator has requested with a size; None if there are none."""
        return self.autoscaling if self.autoscaler == "keep" else None

    def name_of(self, pool_id: str) -> str:
        """Return the name of a pool, for people."""
        return self.names.get(pool_id, pool_id)

    def size_before_removal(self, pool_id: str) -> int:
        """Return the size of a pool with the machines that are removed."""
        leaving = sum(machine.pool == pool_id and machine.lowers_size for machine in self.machines.values())
        return self.sizes[pool_id] + leaving


class PoolPlan(AnyPlan):
    """The plan of one run on a managed cluster; it has a ``sizing`` if scaler chose the nodes that leave."""

    hosts: tuple[PoolUnit, ...]
    wants: Wants
    sizing: Sizing | None = Field(default=None, exclude_if=lambda value: value is None)
    of_pools: ClassVar[bool] = True

    @property
    def changed_pools(self) -> set[str]:
        """Return the names of the pools that the plan changes."""
        wants = self.wants
        if named := {unit.name for unit in self.hosts if unit.what == "pool"}:
            return named
        pool_ids = {wants.pool, *wants.sizes, *(machine.pool for machine in wants.machines.values())}
        return {wants.name_of(pool_id) for pool_id in pool_ids if pool_id}

    @property
    def lowers_capacity(self) -> bool:
        """Return whether nodes leave the cluster."""
        return self.wants.provider_picks or self.has_step(DrainStep, Tag.ENDS_UNDRAINED)

    @property
    def command(self) -> str:
        """Return the command for the plan's title: ``scale`` shrinks a pool by the change ``remove-node``."""
        return "scale" if self.sizing else self.change

    def wanting(self, **changes: object) -> PoolPlan:
        """Return this plan with ``changes`` to its ``wants``."""
        return self.model_copy(update={"wants": self.wants.model_copy(update=changes)})


def read_plan(fields: dict[str, Any]) -> Plan | PoolPlan:
    """Return the plan of either kind from its JSON fields; raises ValidationError if they are no plan."""
    return (PoolPlan if "wants" in fields else Plan).model_validate(fields)
