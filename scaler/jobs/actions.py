"""The actions of jobs. Each is one command of scaler, and its keys are named like the command's options.

The manual explains a key with the help of its option, unless the key has a docstring.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self, get_args

from pydantic import BeforeValidator, Field, create_model, model_validator

from scaler.jobs.paths import AbsolutePath
from scaler.model.base import WrittenValue
from scaler.model.drain import OPTIONS, Drain
from scaler.model.durations import Seconds
from scaler.model.names import NUMBER_OR_SHARE, NodeName, Word
from scaler.model.sizes import SizeRange


def _size(given: object) -> int | str:
    found = re.fullmatch(r"([+-]?)([0-9]{1,6})(\.0+)?", str(given).strip())
    if not found:
        raise ValueError("is not a size, like 10, +3 or -2")
    return found[1] + found[2] if found[1] else int(found[2])


def _count(given: object) -> int:
    if not re.fullmatch(r"[0-9]{1,6}", str(given).strip()):
        raise ValueError("is not a number of nodes, like 10, without a sign")
    return int(str(given))


def _number_or_share(given: object) -> str:
    if not re.fullmatch(NUMBER_OR_SHARE, str(given)):
        raise ValueError("is not a number or a share above 0, like 3 or 20%")
    return str(given)


def _with_commas(given: object) -> object:
    return ",".join(map(str, given)) if isinstance(given, list) else given


Autoscaler = Literal["keep", "pin", "disable"]
CheckNames = Annotated[str, BeforeValidator(_with_commas)]
Count = Annotated[int, BeforeValidator(_count)]
Size = Annotated[int | str, BeforeValidator(_size)]
"""A number of nodes; or as text with a sign, that many more or fewer."""


class BaseAction(WrittenValue):
    """What a job does; ``do`` names the command."""

    do: str

    @property
    def named_hosts(self) -> tuple[str, ...]:
        """The hosts that its key ``hosts`` names; none if it has no such key."""
        return getattr(self, "hosts", ())

    @property
    def changes(self) -> bool:
        """Whether it may add, remove, configure or reboot nodes."""
        return False

    @property
    def makes_run(self) -> bool:
        """Whether its command needs confirmation, and can be resumed."""
        return self.changes

    @property
    def allows_rollback(self) -> bool:
        """Whether its job may ask for a rollback after a failure."""
        return self.makes_run

    @property
    def needs_ca_keys(self) -> bool:
        """Whether it runs only on the machine that has the keys of the CAs, and so has no CronJob."""
        return False


class _ChangingAction(BaseAction):
    """An action that changes nodes."""

    @property
    def changes(self) -> bool:
        """Whether it may change nodes."""
        return True


def _drain_keys(*, only_for_removals: bool) -> type[WrittenValue]:
    """Return a model with a key for each option that all drains have, or that only those of removals have."""
    duration = (Seconds | None, Field(default=None, ge=1))
    keys: dict[str, Any] = {}
    for option in OPTIONS:
        if option.offered.is_only_for_removals == only_for_removals:
            keys[option.name] = duration if option.is_duration else (bool, option.default)
    return create_model("DrainKeys", __base__=WrittenValue, **keys)


if TYPE_CHECKING:
    # A type checker cannot know these keys, so code reads them from ``DrainingAction.drain``.
    class _DrainKeys(WrittenValue): ...

    class _RemovalKeys(WrittenValue): ...
else:
    _DrainKeys = _drain_keys(only_for_removals=False)
    _RemovalKeys = _drain_keys(only_for_removals=True)


class DrainingAction(_DrainKeys, _ChangingAction):
    """An action that may drain nodes, with the options of a drain."""

    @property
    def drain(self) -> Drain:
        """The drain that its command plans."""
        return Drain.of_options(self.drain_keys)

    @property
    def drain_keys(self) -> dict[str, Any]:
        """The options of the drain that differ from their defaults."""
        return self.model_dump(include={option.name for option in OPTIONS}, exclude_defaults=True)

    @model_validator(mode="after")
    def _has_possible_drain(self) -> Self:
        Drain.of_options(self.drain_keys)
        return self


class Scale(_RemovalKeys, DrainingAction):
    """Scale all workers of a self-managed cluster, or any pool: to a number, by a number, or into a range."""

    do: Literal["scale"]
    workers: Size | None = None
    pool: Word | None = None
    to: Size | None = None
    at_least: Count | None = None
    at_most: Count | None = None
    min: Count | None = None
    max: Count | None = Field(default=None, ge=1)
    max_unavailable: int | None = Field(default=None, ge=1)
    verify: bool = False
    partial: bool = False
    partial_shrink: bool = True
    autoscaler: Autoscaler | None = None
    rollback: bool = False
    allow_untested: bool = False

    @property
    def size(self) -> int | str | None:
        """The value of ``workers`` or of ``to``."""
        return self.to if self.workers is None else self.workers

    @property
    def limits(self) -> SizeRange:
        """The new min and max of the pool's autoscaler."""
        return SizeRange(self.min, self.max)

    @property
    def allowed_sizes(self) -> SizeRange | None:
        """The sizes that the pool may have afterwards; None for a relative size."""
        if isinstance(self.size, str):
            return None
        return SizeRange(self.size, self.size).within(SizeRange(self.at_least, self.at_most)).within(self.limits)

    @property
    def change(self) -> int:
        """The number of a relative size, with its sign; 0 for an absolute size."""
        return int(self.size) if isinstance(self.size, str) else 0

    def supersedes(self, earlier: Scale) -> bool:
        """Return whether ``earlier`` could undo this action if it ran afterwards, or would be needless."""
        allowed = self.allowed_sizes
        if allowed is None or self.pool != earlier.pool:
            return False
        if None not in {self.min, earlier.min} or None not in {self.max, earlier.max}:
            return True
        if earlier.allowed_sizes is None:
            return (allowed.most if earlier.change > 0 else allowed.least) is not None
        # Ranges that overlap lead to the same size in any order.
        return allowed.least == allowed.most or allowed.within(earlier.allowed_sizes).is_empty

    @model_validator(mode="after")
    def _one_thing_is_scaled(self) -> Scale:
        has_range = SizeRange(self.at_least, self.at_most).is_set
        if self.workers is not None and self.pool:
            raise ValueError("use workers: N, or pool: NAME and to: N")
        if self.pool is None and self.workers is None and (not has_range or "pool" in self.model_fields_set):
            raise ValueError("use workers: N, or pool: NAME and to: N; at_least and at_most can replace the number")
        if self.pool is None and self.to is not None:
            raise ValueError("pool: NAME and to: N go together")
        if self.size is None and not has_range and not self.limits.is_set:
            raise ValueError("pool: NAME and to: N go together; at_least, at_most, min and max can replace to")
        if self.size is not None and has_range:
            raise ValueError("at_least and at_most cannot be combined with workers or to")
        return self

    @model_validator(mode="after")
    def _has_possible_size(self) -> Scale:
        allowed = self.allowed_sizes
        if self.limits.is_set and (allowed is None or self.rollback or self.autoscaler in {"pin", "disable"}):
            raise ValueError("min and max cannot be combined with a relative size, rollback, pin or disable")
        if self.partial and not self.partial_shrink:
            raise ValueError("partial includes partial_shrink: delete one of the two keys")
        if allowed and allowed.is_empty:
            raise ValueError(f"no size is at least {allowed.least} and at most {allowed.most}")
        return self


class AddNode(_ChangingAction):
    """Add named hosts as workers."""

    do: Literal["add-node"]
    hosts: tuple[NodeName, ...] = Field(min_length=1)
    """A list of names in the inventory."""
    keep_going: bool = False
    allow_untested: bool = False


class RemoveNode(_RemovalKeys, DrainingAction):
    """Remove named workers."""

    do: Literal["remove-node"]
    hosts: tuple[NodeName, ...] = Field(min_length=1)
    max_unavailable: int | None = Field(default=None, ge=1)
    keep_binaries: bool = False
    keep_instances: bool = False
    """ACK, TKE: keep the instances running. By default, only those that were added as existing servers are kept."""
    terminate_instances: bool = False
    """ACK, TKE: also terminate the instances that were added as existing servers."""
    autoscaler: Autoscaler | None = None

    @model_validator(mode="after")
    def _keeps_or_terminates(self) -> RemoveNode:
        if self.keep_instances and self.terminate_instances:
            raise ValueError("keep_instances cannot be combined with terminate_instances")
        return self


class Reboot(DrainingAction):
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


class Repair(DrainingAction):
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


class Apply(DrainingAction):
    """Make the settings and the workers match the inventory; with ``check``, only fail if the cluster differs."""

    do: Literal["apply"]
    prune: bool = False
    check: bool = False
    max_unavailable: int | None = Field(default=None, ge=1)
    allow_untested: bool = False

    @property
    def changes(self) -> bool:
        """Whether it applies the differences."""
        return not self.check

    @model_validator(mode="before")
    @classmethod
    def _check_is_not_empty(cls, given: object) -> object:
        if isinstance(given, dict) and given.get("check", False) is None:
            raise ValueError("check has no value: set it to true, or delete the key to change the cluster")
        return given


class VerifyNodes(BaseAction):
    """Test that the named nodes, or all workers, run workloads."""

    do: Literal["verify"]
    hosts: tuple[NodeName, ...] = ()
    checks: CheckNames = ""
    skip: CheckNames = ""
    peer: tuple[NodeName, ...] = ()
    """A list of the nodes to test the network with."""
    outside: tuple[str, ...] = ()
    """A list of names outside of the cluster that pods can resolve."""
    with_load_balancer: bool = False
    timeout: Seconds | None = Field(default=None, ge=30)


class ShowStatus(BaseAction):
    """Report the status of the cluster, and fail if it has a problem."""

    do: Literal["status"]


class SaveSnapshot(BaseAction):
    """Save a snapshot of etcd on this machine and verify it."""

    do: Literal["snapshot"]
    keep: int = Field(default=7, ge=1)
    """The number of this job's snapshots to keep."""
    directory: AbsolutePath | None = None


class Defrag(BaseAction):
    """Defragment the members of etcd that need it, and free an etcd that is full."""

    do: Literal["defrag"]

    @property
    def makes_run(self) -> bool:
        """Whether its command needs confirmation: it does, although it changes no node."""
        return True

    @property
    def allows_rollback(self) -> bool:
        """Whether its job may ask for a rollback: a defragmentation cannot be undone."""
        return False


class Certs(BaseAction):
    """Fail if a certificate expires soon, or if the certificates of a host cannot be read or renewed."""

    do: Literal["certs"]
    warn_days: int = Field(default=30, ge=1)
    """The job fails if a certificate expires within this number of days."""
    renew: bool = False
    """First run ``scaler certs renew`` and ``scaler certs approve``. This renews no CA, and restarts components."""
    # Certificates are valid for a year, so a longer time would renew them at almost every run.
    renew_days: int = Field(default=90, ge=1, le=300)
    """With ``renew``, renew the certificates that expire within this number of days."""

    @property
    def makes_run(self) -> bool:
        """Whether it renews."""
        return self.renew

    @property
    def needs_ca_keys(self) -> bool:
        """Whether it renews."""
        return self.renew

    @model_validator(mode="after")
    def _renews_before_it_warns(self) -> Certs:
        if self.renew and self.renew_days < self.warn_days:
            raise ValueError(f"renew_days ({self.renew_days}) must be at least warn_days ({self.warn_days})")
        return self


Action = Annotated[
    Scale | AddNode | RemoveNode | Reboot | Repair | Apply | VerifyNodes | ShowStatus | SaveSnapshot | Defrag | Certs,
    Field(discriminator="do"),
]
# The model of each action, by its value of ``do``.
ACTIONS: dict[str, type[BaseAction]] = {
    get_args(model.model_fields["do"].annotation)[0]: model for model in get_args(get_args(Action)[0])
}
