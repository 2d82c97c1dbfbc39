"""The actions of jobs. Each is one command of scaler, with the same options as on the command line."""

from __future__ import annotations

import re
from typing import Annotated, ClassVar, Literal

from pydantic import BeforeValidator, Field, model_validator

from scaler.model.base import WrittenValue
from scaler.model.durations import Seconds
from scaler.model.names import NUMBER_OR_SHARE, NodeName, Word
from scaler.model.paths import AbsolutePath


def _size(given: object) -> int | str:
    found = re.fullmatch(r"([+-]?)([0-9]{1,6})(\.0+)?", str(given).strip())
    if not found:
        raise ValueError("is not a size, like 10, +3 or -2")
    return found[1] + found[2] if found[1] else int(found[2])


def _number_or_share(given: object) -> str:
    if not re.fullmatch(NUMBER_OR_SHARE, str(given)):
        raise ValueError("is not a number or a share above 0, like 3 or 20%")
    return str(given)


Size = Annotated[int | str, BeforeValidator(_size)]
"""A number of nodes; or as text with a sign, that many more or fewer."""


class BaseAction(WrittenValue):
    """An action; ``changes`` is true if it may add, remove or reboot nodes."""

    do: str
    changes: ClassVar[bool] = False

    @property
    def makes_run(self) -> bool:
        """Whether its command needs confirmation, and can be resumed or rolled back."""
        return self.changes


class _DrainingAction(BaseAction):
    """An action that may drain nodes, with the options of a drain."""

    changes: ClassVar[bool] = True

    timeout: Seconds | None = None
    force: bool = False
    delete_emptydir_data: bool = False
    allow_pending: bool = False


class Scale(_DrainingAction):
    """Scale the workers of a self-managed cluster, or a pool of any cluster, to a number or by a number.

    ``partial`` is only for self-managed clusters, ``autoscaler`` and ``rollback`` are only for managed ones.
    """

    do: Literal["scale"]
    workers: Size | None = None
    pool: Word | None = None
    to: Size | None = None
    partial: bool = False
    autoscaler: Literal["keep", "pin", "disable"] | None = None
    rollback: bool = False
    allow_untested: bool = False

    @property
    def size(self) -> int | str:
        """The value of ``workers`` or of ``to``."""
        return self.workers or self.to or 0

    @property
    def change(self) -> int:
        """The number of a relative size, with its sign; 0 for an absolute size."""
        return int(self.size) if isinstance(self.size, str) else 0

    @model_validator(mode="after")
    def _one_thing_is_scaled(self) -> Scale:
        if (self.workers is None) == (self.pool is None):
            raise ValueError("use workers: N, or pool: NAME and to: N")
        if (self.pool is None) != (self.to is None):
            raise ValueError("pool: NAME and to: N go together")
        return self


class AddNode(BaseAction):
    """Add named hosts as workers."""

    changes: ClassVar[bool] = True

    do: Literal["add-node"]
    hosts: tuple[NodeName, ...] = Field(min_length=1)
    keep_going: bool = False
    allow_untested: bool = False


class RemoveNode(_DrainingAction):
    """Remove named workers."""

    do: Literal["remove-node"]
    hosts: tuple[NodeName, ...] = Field(min_length=1)


class Reboot(_DrainingAction):
    """Reboot named hosts, the workers of a pool, or all hosts."""

    do: Literal["reboot"]
    hosts: tuple[NodeName, ...] = ()
    pool: Word | None = None
    all: bool = False
    if_required: bool = False
    skip_unhealthy: bool = False
    allow_untested: bool = False
    max_unavailable: int | None = Field(default=None, ge=1)
    run: str | None = Field(default=None, pattern=r"^[^\x00]+$")
    run_timeout: Seconds | None = Field(default=None, ge=1)
    boot_timeout: Seconds | None = Field(default=None, ge=1)

    @model_validator(mode="after")
    def _has_one_selection(self) -> Reboot:
        if bool(self.hosts) + bool(self.pool) + self.all != 1:
            raise ValueError("use either hosts: [NAME], or pool: NAME, or all: true")
        return self


class Repair(_DrainingAction):
    """Reboot or replace workers that are NotReady."""

    do: Literal["repair"]
    pool: Word | None = None
    after: Seconds | None = Field(default=None, ge=1)
    max_unhealthy: Annotated[str, BeforeValidator(_number_or_share)] | None = None
    allow_untested: bool = False
    boot_timeout: Seconds | None = Field(default=None, ge=1)

    @model_validator(mode="after")
    def _pool_is_not_empty(self) -> Repair:
        if self.pool is None and "pool" in self.model_fields_set:
            raise ValueError("pool has no value: name a pool, or delete the key to repair all workers")
        return self


class VerifyNodes(BaseAction):
    """Run smoke tests on the named nodes, or on all."""

    do: Literal["verify"]
    hosts: tuple[NodeName, ...] = ()


class ShowStatus(BaseAction):
    """Report the status of the cluster."""

    do: Literal["status"]


class SaveSnapshot(BaseAction):
    """Save a snapshot of etcd on this machine and verify it."""

    do: Literal["snapshot"]
    keep: int = Field(default=7, ge=1)
    directory: AbsolutePath | None = None


class Defrag(BaseAction):
    """Defragment the members of etcd that need it, and free an etcd that is full."""

    do: Literal["defrag"]

    @property
    def makes_run(self) -> bool:
        """Whether its command needs confirmation: it does, although it changes no node."""
        return True


class Certs(BaseAction):
    """Fail if a certificate expires within ``warn_days``; before that, ``renew`` those within ``renew_days``."""

    do: Literal["certs"]
    warn_days: int = Field(default=30, ge=1)
    renew: bool = False
    # Certificates are valid for a year, so a longer time would renew them at almost every run.
    renew_days: int = Field(default=90, ge=1, le=300)

    @property
    def makes_run(self) -> bool:
        """Whether it renews."""
        return self.renew

    @model_validator(mode="after")
    def _renews_before_it_warns(self) -> Certs:
        if self.renew and self.renew_days < self.warn_days:
            raise ValueError(f"renew_days ({self.renew_days}) must be at least warn_days ({self.warn_days})")
        return self


Action = Annotated[
    Scale | AddNode | RemoveNode | Reboot | Repair | VerifyNodes | ShowStatus | SaveSnapshot | Defrag | Certs,
    Field(discriminator="do"),
]
