"""A snapshot of a managed cluster: its pools, their Nodes, its runs and its locks."""

from __future__ import annotations

from datetime import datetime

from pydantic import Field, computed_field, model_validator

from scaler.model.base import Value
from scaler.model.holder import Holder
from scaler.model.pools import Pool
from scaler.model.status import DnsOnOneNode, LeaseSnapshot, RunSnapshot, Unknown


class PoolSnapshot(Pool):
    """A pool, how many of its Nodes are Ready, and those that are not, each with the reason."""

    ready: int = 0
    # By the node's name.
    not_ready_reasons: dict[str, str] = Field(default={}, exclude=True)
    # The Ready nodes that are cordoned.
    cordoned: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The nodes that a run or an autoscaler is removing.
    leaving: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)
    # The IDs of the existing servers that were added to it, and have failed.
    failed_servers: tuple[str, ...] = Field(default=(), exclude_if=lambda value: not value)

    @model_validator(mode="before")
    @classmethod
    def _from_json(cls, fields: object) -> object:
        """Accept the output of ``status``, which jobs read: it has ``not_ready`` in place of the reasons."""
        if not isinstance(fields, dict) or "not_ready" not in fields:
            return fields
        others = dict(fields)
        parts = [line.partition(": ") for line in others.pop("not_ready")]
        return others | {"not_ready_reasons": {name: reason for name, _, reason in parts}}

    @computed_field  # type: ignore[prop-decorator]
    @property
    def not_ready(self) -> tuple[str, ...]:
        """Return "NODE: REASON" for each node that is not Ready."""
        return tuple(f"{name}: {reason}" for name, reason in self.not_ready_reasons.items())

    @property
    def joined(self) -> int:
        """Return the number of its Nodes, Ready or not."""
        return self.ready + len(self.not_ready_reasons)

    @property
    def expected(self) -> int:
        """Return the number of Nodes that it should have."""
        return self.target + self.attached


class CloudStatus(Value):
    """The whole snapshot; ``pools`` is None if the cloud did not answer, ``nodes`` if the API server did not."""

    cluster: str
    kind: str
    region: str
    at: datetime
    api: bool = False
    version: str = ""
    pools: tuple[PoolSnapshot, ...] | None = None
    nodes: int | None = None
    ready: int | None = None
    ready_nodes: tuple[str, ...] | None = None
    foreign_nodes: tuple[str, ...] = ()
    # By node: NAMESPACE/NAME of the pods that a drain has released from their Deployments.
    released_pods: dict[str, tuple[str, ...]] = Field(default={}, exclude_if=lambda value: not value)
    dns_on_one_node: DnsOnOneNode | None = Field(default=None, exclude_if=lambda value: value is None)
    runs: tuple[RunSnapshot, ...] = ()
    lock: Holder | None = None
    lease: LeaseSnapshot | None = None
    unknown: tuple[Unknown, ...] = ()
