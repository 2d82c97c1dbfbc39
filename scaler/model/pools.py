"""Node pools of a managed cluster: their current state, the requested changes and their progress."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Literal

from pydantic import Field, model_validator

from scaler.model.base import AliasedValue, Value
from scaler.model.clouds import CloudId

if TYPE_CHECKING:
    from collections.abc import Mapping

State = Literal["ready", "changing", "degraded", "failed", "deleting"]
Cause = Literal["cloud", "quota", "sold-out", "conflict", "credentials"]
Change = Literal[
    "set-size",
    "set-autoscaling",
    "create",
    "delete",
    "add-instances",
    "remove-instances",
    "add-masters",
    "remove-masters",
]
SHORTAGES: frozenset[Cause] = frozenset({"quota", "sold-out"})


class PoolError(Value):
    """An error that a cloud reports, with its error code; ``what`` is the instance, zone or machine type."""

    what: str = ""
    code: str = ""
    message: str

    @property
    def sentence(self) -> str:
        """Return the error as a sentence for people."""
        result = f"{self.what}: {self.message}" if self.what else self.message
        return f"{result} ({self.code})" if self.code else result


class Autoscaling(Value):
    """The minimum and maximum size for the autoscaler of a pool; ``on`` is False if it must not change the pool.

    ``location_policy`` and ``autoprovisioned`` are GKE's, which clears them when the autoscaler is turned off. They are
    set only to restore them; otherwise the pool keeps what it has.
    """

    on: bool
    min: int = Field(ge=0)
    max: int = Field(ge=0)
    location_policy: str = ""
    autoprovisioned: bool = False

    @model_validator(mode="after")
    def _in_order(self) -> Autoscaling:
        if self.min > self.max:
            raise ValueError(f"min {self.min} is more than max {self.max}")
        return self

    @property
    def display_name(self) -> str:
        """Return the limits for messages."""
        return f"{'autoscaling with ' if self.on else ''}min {self.min} and max {self.max}"

    def including(self, size: int) -> Autoscaling:
        """Return these limits, widened so that they include ``size``."""
        return self.model_copy(update={"min": min(self.min, size), "max": max(self.max, size)})


class Pool(AliasedValue):
    """A snapshot of a node pool, as read from the cloud's API.

    All numbers count the nodes of the whole pool, over all zones. ``target`` is the requested size. ``actual`` is the
    number of instances that the cloud counts for the pool, including those that start or leave, without those that
    failed. ``min`` and ``max`` are the bounds of ``target``, None if the cloud has none. ``autoscaled`` means that an
    autoscaler changes the target by itself. ``state`` is ``ready`` if the cloud accepts a change now, ``changing``
    while it makes one, and ``degraded`` if it accepts changes in spite of an error; ``cloud_state`` is the cloud's own
    name for the state. ``id`` identifies the pool in the API, ``name`` is for people; they are equal if the cloud has
    no IDs. Nodes of the pool have the label ``label`` with ``value``. ``etag`` is the version that a write must match,
    if the cloud has one. ``per_zone`` means that ``target`` is a multiple of the number of ``zones``. ``troubles`` are
    the current errors. ``machine``, ``version`` and ``image`` are what new machines get, in the form that ``PoolSpec``
    takes; each is empty if the cloud does not report it. ``protected`` means that the cloud refuses to delete the pool.

    ``attached`` machines are in the pool in addition to ``target``. Without ``accepts_size`` the cloud refuses a size
    until the pool's autoscaler is off: only min and max can move the target then. Given machines can still be removed.
    With ``strict_limits`` the cloud refuses a min or max that excludes ``target``, even while its autoscaler is on.
    Without ``enforces_max`` a lower max removes no machine of a pool that accepts no size.
    Without ``accepts_limits`` scaler can set neither min and max nor the autoscaler.
    A ``system`` pool must keep a node, and its cluster must keep such a pool.
    ``stopped`` of the machines that the cloud lists as running are powered off, and are not part of ``actual``.
    """

    id: CloudId
    name: str
    target: int = Field(ge=0)
    actual: int = Field(ge=0)
    min: int | None = None
    max: int | None = None
    autoscaled: bool = False
    state: State
    cloud_state: str = Field(default="", validation_alias="told", serialization_alias="told")
    zones: tuple[str, ...] = ()
    per_zone: bool = False
    machine: str = ""
    version: str = ""
    image: str = ""
    protected: bool = False
    attached: int = Field(default=0, ge=0)
    stopped: int = Field(default=0, ge=0)
    accepts_size: bool = True
    strict_limits: bool = Field(default=False, exclude=True)
    accepts_limits: bool = Field(default=True, exclude=True)
    system: bool = Field(default=False, exclude=True)
    enforces_max: bool = Field(default=True, exclude=True)
    label: str
    value: str
    etag: str = ""
    # The pool's groups of machines, as a Cluster Autoscaler names them; only where the cloud has no autoscaler.
    groups: tuple[str, ...] = Field(default=(), exclude=True)
    # The cloud's own record of the target, while it lags behind.
    outdated_target: int | None = Field(default=None, exclude=True)
    # Whether an error is no shortage of machines, so that it still matters when the pool has all its nodes.
    faulty: bool = Field(default=False, exclude=True)
    # As in ``Autoscaling``.
    location_policy: str = Field(default="", exclude=True)
    autoprovisioned: bool = Field(default=False, exclude=True)
    troubles: tuple[PoolError, ...] = ()

    @property
    def limits(self) -> Autoscaling | None:
        """Return its min and max size, and whether its autoscaler is on; None if it has neither."""
        return None if self.max is None else Autoscaling(on=self.autoscaled, min=self.min or 0, max=self.max)

    @property
    def autoscaling_to_restore(self) -> Autoscaling | None:
        """Return its limits, with the settings that the cloud clears while the autoscaler is off."""
        settings = {"location_policy": self.location_policy, "autoprovisioned": self.autoprovisioned}
        return self.limits.model_copy(update=settings) if self.limits else None

    def limits_for(self, size: int, final: Autoscaling | None = None) -> Autoscaling | None:
        """Return the limits that the pool needs to reach ``size``; one that accepts no size grows to its min.

        An autoscaler is kept as close to its ``final`` limits as the present size allows.
        """
        if final and self.autoscaled and self.strict_limits:
            return final.including(self.target)
        if self.limits is None:
            return None
        widened = self.limits.including(size)
        return widened if self.accepts_size or size <= self.target else widened.model_copy(update={"min": size})

    def has(self, wanted: Autoscaling) -> bool:
        """Return whether the pool has the autoscaling ``wanted``.

        A pool without bounds has no autoscaler. If none is wanted, the bounds of ``wanted`` do not matter.
        """
        if self.max is None and not wanted.on:
            return not self.autoscaled
        return (self.autoscaled, self.min or 0, self.max) == (wanted.on, wanted.min, wanted.max)


class Instance(Value):
    """One machine of a pool, or a master.

    ``id`` is the ID for its removal by the cloud's API. ``provider_id`` is the ``spec.providerID`` of its Node, or only
    the end of it, from a '/' or '.' on, if the API does not return the rest. ``node`` is the name of its Node, if the
    API returns it. Its Node may have ``id`` as the value of the label ``id_label``. The state ``failed`` means that it
    never became a Node, or has stopped or broken since; ``reason`` says why.

    An ``attached`` machine was added to the pool by hand and is not part of its target. A ``prepaid`` one has a
    subscription, so the cloud does not terminate it. A ``foreign`` one counts like the others, but the pool did not
    create it, and the driver cannot keep it.
    """

    id: str
    provider_id: str = ""
    node: str = ""
    id_label: str = Field(default="", exclude=True)
    state: Literal["running", "starting", "leaving", "failed"]
    zone: str = ""
    reason: PoolError | None = None
    attached: bool = False
    prepaid: bool = False
    foreign: bool = Field(default=False, exclude=True)
    # Set by the core, for a removal that leaves the machine running.
    kept: bool = Field(default=False, exclude=True)

    def is_node(self, name: str, provider_id: str, labels: Mapping[str, str] | None = None) -> bool:
        """Return whether the Node with this name, ``spec.providerID`` and labels is this machine."""
        if labels and labels.get(self.id_label) == self.id:
            return True
        ours, theirs = self.provider_id.lower(), provider_id.lower()
        if theirs.endswith(f"/{self.id.lower()}"):
            return True
        if ours and theirs:
            return theirs.endswith(ours) if ours.startswith(("/", ".")) else theirs == ours
        return bool(self.node) and self.node == name


class Operation(Value):
    """A change that was requested from a cloud; it is in the journal, so that a later process can poll it.

    ``id`` is the cloud's ID of the operation, empty if it has none or the response was lost. Then the change is done
    when the pool has the requested state. ``pool`` is the pool's ID, or its name before it has one. ``target`` is the
    requested final size, ``instances`` are the IDs of the instances to remove. ``request`` is the ID of the request
    that started the change, ``troubles`` are the errors in the response to that request. ``more`` has what the driver
    needs to poll.
    """

    change: Change
    id: str = ""
    pool: str = ""
    target: int | None = None
    instances: tuple[str, ...] = ()
    started: datetime
    request: str = ""
    troubles: tuple[PoolError, ...] = ()
    more: dict[str, str] = Field(default={})


class Progress(Value):
    """The progress of an operation; the states ``done``, ``partial`` and ``failed`` are final.

    ``cause`` is the kind of error (see ``scaler.errors``) of a failure: quota, sold-out, conflict, credentials or
    cloud. ``troubles`` are the errors, one for each instance or zone if the cloud reports them like that.
    """

    state: Literal["running", "done", "partial", "failed"]
    message: str = ""
    cause: Cause | Literal[""] = ""
    troubles: tuple[PoolError, ...] = ()


class PoolSpec(Value):
    """A pool to create as a copy of another one, apart from these settings.

    ``machine`` is the machine type, ``version`` that of Kubernetes, and ``image`` the operating system of the nodes,
    each as the cloud names it. One that is empty is copied, if the cloud accepts that.
    """

    name: CloudId
    size: int = Field(ge=0)
    autoscaling: Autoscaling | None = None
    machine: str = ""
    version: str = ""
    image: str = ""

    @property
    def differences(self) -> str:
        """Return the machine type, version and image that are not copied, for messages."""
        named = {"machine type": self.machine, "version": self.version, "image": self.image}
        return ", ".join(f"{what} {value}" for what, value in named.items() if value)

    def bounds_like(self, like: Pool) -> Autoscaling:
        """Return the new pool's autoscaling: its own, or that of ``like`` with bounds that include the size."""
        least, most = min(like.min or 0, self.size), max(like.max or 0, self.size)
        return self.autoscaling or Autoscaling(on=like.autoscaled, min=least, max=most)


class Permission(Value):
    """A permission in the cloud's own spelling, and the changes that need it; ``read`` is needed by every command.

    ``granted`` is None if the cloud cannot test it without a change. ``reason`` says why it is denied or not tested.
    A read that fails for another reason than a denial ``is_unreadable``, and not granted.
    """

    name: str
    needed_for: tuple[Change | Literal["read"], ...]
    granted: bool | None = None
    is_unreadable: bool = False
    reason: str = ""
