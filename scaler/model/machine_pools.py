"""Pools of a self-managed cluster: groups of workers with their labels and taints, and their current state."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Field, JsonValue, model_validator

from scaler.model.base import Value, WrittenValue
from scaler.model.containerd_config import ContainerdConfig
from scaler.model.names import MAX_NAME, Word
from scaler.model.power import PowerReading
from scaler.model.registries import Registries
from scaler.model.resources import amount
from scaler.model.runtime import RegistryMirrors
from scaler.model.worker_files import WorkerFiles

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from scaler.model.state import Node


POOL_LABEL = "scaler.dev/pool"
# The Cluster Autoscaler counts a Node with this label as unready until it has a GPU resource that the autoscaler knows.
GPU_LABEL = "scaler.dev/gpu"
ZONE_LABEL = "topology.kubernetes.io/zone"
# The syntax of labels in Kubernetes: a key is a name, optionally after a domain; a value is a name or empty.
_NAME = r"[A-Za-z0-9](?:[-._A-Za-z0-9]{0,61}[A-Za-z0-9])?"
_KEY = re.compile(rf"(?:[a-z0-9](?:[-.a-z0-9]{{0,251}}[a-z0-9])?/)?{_NAME}")
_VALUE = re.compile(rf"(?:{_NAME})?")
_QUANTITY = re.compile(r"[0-9]+(?:\.[0-9]+)?(?:m|[kMGTPE]|[KMGTPE]i)?")
_BUILT_IN_RESOURCE = re.compile(r"cpu|memory|pods|ephemeral-storage|(?:hugepages|attachable-volumes)-.+")
_TAINT = re.compile(r"(?P<key>[^=:]+)(?:=(?P<value>[^:]*))?:(?P<effect>[A-Za-z]+)")
# Labels that scaler sets itself, or that would make a worker a master.
_RESERVED = {
    "kubernetes.io/hostname": "it is the Node's name",
    ZONE_LABEL: "it comes from the host's failure_domain",
    "node-role.kubernetes.io/control-plane": "it makes a master",
    "node-role.kubernetes.io/master": "it makes a master",
}


def _key(text: str) -> str:
    if not _KEY.fullmatch(text):
        raise ValueError("is not a label's key, like example.com/disk or disk")
    return text


def _own_key(text: str) -> str:
    if text in _RESERVED:
        raise ValueError(f"cannot be set by a pool: {_RESERVED[text]}")
    if text.startswith("scaler.dev/") and text != GPU_LABEL:
        raise ValueError("cannot be set by a pool: scaler.dev is scaler's own")
    return text


def _key_of_host(text: str) -> str:
    if text.startswith("scaler.dev/") and text != GPU_LABEL:
        raise ValueError("cannot be set: scaler.dev is scaler's own")
    return text


def _value(text: str) -> str:
    if not _VALUE.fullmatch(text):
        raise ValueError(f"is not a label's value (at most {MAX_NAME} letters, digits, '-', '_' and '.')")
    return text


def _quantity(text: str) -> str:
    if not _QUANTITY.fullmatch(text):
        raise ValueError("is not a quantity, like 4, 500m or 16Gi")
    return text


def _resource(text: str) -> str:
    if not _KEY.fullmatch(text) or not ("/" in text or _BUILT_IN_RESOURCE.fullmatch(text)):
        raise ValueError("is not a resource, like ephemeral-storage, pods, hugepages-2Mi or nvidia.com/gpu")
    return text


def _text(value: object) -> object:
    """Return a number as text, since YAML reads ``cpu: 4`` as a number."""
    return str(value) if isinstance(value, int | float) and not isinstance(value, bool) else value


Key = Annotated[str, AfterValidator(_key)]
LabelValue = Annotated[str, AfterValidator(_value)]
Quantity = Annotated[str, BeforeValidator(_text), AfterValidator(_quantity)]
# For names of pools and failure domains, which are also values of labels.
PoolName = Annotated[Word, AfterValidator(_value)]


class PoolTaint(Value):
    """A taint of a pool or a host; the inventory has it as for kubectl: ``dedicated=web:NoSchedule``."""

    key: Key
    value: LabelValue = ""
    effect: Literal["NoSchedule", "PreferNoSchedule", "NoExecute"]

    @property
    def text(self) -> str:
        """Return the taint as kubectl writes it."""
        return f"{self.key}={self.value}:{self.effect}" if self.value else f"{self.key}:{self.effect}"


def _taint(value: object) -> object:
    if not isinstance(value, str):
        return value
    match = _TAINT.fullmatch(value)
    if not match:
        raise ValueError("is not a taint, like dedicated=web:NoSchedule")
    return {"key": match["key"], "value": match["value"] or "", "effect": match["effect"]}


_LabelText = Annotated[LabelValue, BeforeValidator(_text)]
HostLabels = dict[Annotated[Key, AfterValidator(_key_of_host)], _LabelText]
Taints = tuple[Annotated[PoolTaint, BeforeValidator(_taint)], ...]
_UNLESS_EMPTY: Any = Field(default={}, exclude_if=lambda value: not value)


class NodeVariables(WrittenValue):
    """The variables of nodes that a pool can set too."""

    kubelet_config: dict[str, JsonValue] = _UNLESS_EMPTY
    containerd_config: ContainerdConfig = _UNLESS_EMPTY
    registries: Registries = _UNLESS_EMPTY
    registry_mirrors: RegistryMirrors = _UNLESS_EMPTY
    worker_files: WorkerFiles = _UNLESS_EMPTY


def merge_fields(fields: object, of_pool: Mapping[str, JsonValue]) -> dict[str, JsonValue]:
    """Return ``fields`` with those of a pool, at any depth; a null stays, since it also removes scaler's own field."""
    merged = dict(fields) if isinstance(fields, dict) else {}
    for name, value in of_pool.items():
        merged[name] = merge_fields(merged.get(name), value) if isinstance(value, dict) else value
    return merged


class MachinePool(NodeVariables):
    """A pool: its minimum and maximum number of workers, and the labels and taints of its Nodes.

    ``cpu`` and ``memory`` are the size of a machine, and ``resources`` are what pods can use of it. The cluster
    autoscaler needs them before the pool has a Node; without them, they are read from a Node of the pool.
    """

    min: int = Field(default=0, ge=0)
    max: int | None = Field(default=None, ge=0)
    labels: dict[Annotated[Key, AfterValidator(_own_key)], _LabelText] = Field(default={})
    taints: Taints = ()
    cpu: Quantity | None = None
    memory: Quantity | None = None
    resources: dict[Annotated[str, AfterValidator(_resource)], Quantity] = Field(default={})

    @property
    def extended_resources(self) -> dict[str, str]:
        """The resources that a device plugin reports, like GPUs; the kubelet's own have no domain."""
        return {name: quantity for name, quantity in self.resources.items() if "/" in name and amount(quantity)}

    @model_validator(mode="after")
    def _in_order(self) -> MachinePool:
        if self.max is not None and self.min > self.max:
            raise ValueError(f"min {self.min} is more than max {self.max}")
        for name, quantity in (("cpu", self.cpu), ("memory", self.memory)):
            if quantity and name in self.resources:
                raise ValueError(f"{name} is set twice, also in resources")
        return self


class Carried(Value):
    """The labels and taints that the inventory has for a Node."""

    labels: dict[str, str] = Field(default={})
    taints: tuple[PoolTaint, ...] = ()

    def __or__(self, other: Carried) -> Carried:
        """Return both; a Node has one value for each label, and one taint for each key and effect."""
        taints = {(taint.key, taint.effect): taint for taint in (*self.taints, *other.taints)}
        return Carried(labels=self.labels | other.labels, taints=tuple(taints.values()))

    def __sub__(self, other: Carried) -> Carried:
        """Return the labels and taints that ``other`` lacks."""
        labels = {key: value for key, value in self.labels.items() if other.labels.get(key) != value}
        return Carried(labels=labels, taints=tuple(taint for taint in self.taints if taint not in other.taints))

    def missing(self, node: Node) -> list[str]:
        """Return the labels and taints that ``node`` lacks, as kubectl writes them."""
        return [*self._labels(node), *self._taints(node)]

    def _labels(self, node: Node) -> Iterator[str]:
        for key, value in self.labels.items():
            if node.metadata.labels.get(key) != value:
                yield f"label {key}={value}"

    def _taints(self, node: Node) -> Iterator[str]:
        there = {(taint.key, taint.value, taint.effect) for taint in node.spec.taints}
        for taint in self.taints:
            if (taint.key, taint.value, taint.effect) not in there:
                yield f"taint {taint.text}"


def labels_and_taints(pools: Mapping[str, MachinePool], pool: str | None, failure_domain: str | None) -> Carried:
    """Return the labels and taints for the Node of a worker in ``pool`` and ``failure_domain``."""
    own = pools.get(pool or "", MachinePool())
    labels = {**({POOL_LABEL: pool} if pool else {}), **own.labels}
    if failure_domain:
        labels[ZONE_LABEL] = failure_domain
    return Carried(labels=labels, taints=own.taints)


class PoolMachine(Value):
    """A host of a pool, a worker or on standby; ``ready`` is whether its Node is Ready, None if it has no Node."""

    name: str
    group: Literal["workers", "standby"]
    failure_domain: str | None = None
    ready: bool | None = None
    power: PowerReading | None = Field(default=None, exclude_if=lambda reading: reading is None)


class PoolStatus(Value):
    """A pool and its hosts; ``name`` is None for the hosts without a pool."""

    name: str | None
    min: int = 0
    max: int | None = None
    labels: dict[str, str] = Field(default={})
    taints: tuple[str, ...] = ()
    machines: tuple[PoolMachine, ...] = ()

    @property
    def workers(self) -> tuple[PoolMachine, ...]:
        """The hosts that are workers."""
        return tuple(machine for machine in self.machines if machine.group == "workers")

    @property
    def standby(self) -> tuple[PoolMachine, ...]:
        """The hosts on standby."""
        return tuple(machine for machine in self.machines if machine.group == "standby")

    @property
    def domains(self) -> dict[str, tuple[int, int]]:
        """The number of workers and of hosts on standby in each failure domain."""
        names = sorted({machine.failure_domain or "" for machine in self.machines})

        def count(machines: tuple[PoolMachine, ...], name: str) -> int:
            return sum((machine.failure_domain or "") == name for machine in machines)

        return {name: (count(self.workers, name), count(self.standby, name)) for name in names}
