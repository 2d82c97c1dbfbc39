"""The processor and memory that a node keeps from its pods."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.model.resources import ONE, Resources, amount

if TYPE_CHECKING:
    from collections.abc import Mapping

_SYSTEM = {"cpu": "100m", "memory": "256Mi"}
# The kubelet, the runtime with its shims, and kube-proxy.
_NODE = {"cpu": "100m", "memory": "512Mi"}
# Also etcd and the control plane, which are no pods. A master with 2 GB must still have room for CoreDNS.
_MASTER = {"cpu": "500m", "memory": "1280Mi"}
# The kubelet's default for evictionHard.
_EVICTION_MEMORY = "100Mi"


def defaults(*, master: bool) -> dict[str, dict[str, str]]:
    """Return the fields of the kubelet's configuration with scaler's reservations."""
    return {"systemReserved": _SYSTEM, "kubeReserved": _MASTER if master else _NODE}


def threshold(limit: str, capacity: int) -> int:
    """Return the amount of an eviction threshold, which is a quantity or a percentage of ``capacity``."""
    if not limit.endswith("%"):
        return amount(limit)
    # 100% switches a threshold off.
    return 0 if limit == "100%" else capacity * amount(limit[:-1]) // (100 * ONE)


def total(kubelet_config: object, own: Mapping[str, Mapping[str, str]], memory: int = 0) -> Resources:
    """Return what a node does not offer to pods; ``kubelet_config`` overrides scaler's ``own`` fields."""
    given = _as_map(kubelet_config)
    eviction = _as_map(given.get("evictionHard")).get("memory.available", _EVICTION_MEMORY)
    reserved = Resources(memory=threshold(str(eviction), memory))
    for field in ("systemReserved", "kubeReserved"):
        # null removes the field.
        if given.get(field, {}) is not None:
            quantities = {**own.get(field, {}), **_as_map(given.get(field))}
            reserved.add({name: amount(str(text)) for name, text in quantities.items()})
    return reserved


def _as_map(value: object) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}
