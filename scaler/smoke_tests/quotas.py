"""Keep the test pods within the LimitRanges and ResourceQuotas of their namespace."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

from scaler.model.resources import ONE, Resources, amount, quantity

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

JsonObject = dict[str, Any]
Size = dict[str, dict[str, str]]

# The scopes of a quota that include every test pod.
_SCOPES = {"NotBestEffort", "NotTerminating"}
_ALIASES = {"cpu": "requests.cpu", "memory": "requests.memory", "count/pods": "pods", "count/services": "services"}


def fit_limit_ranges(wanted: Size, limit_ranges: Iterable[JsonObject]) -> Size:
    """Return the requests and limits nearest to ``wanted`` that the items of LimitRanges allow."""
    items = [item for item in limit_ranges if item.get("type") in {"Container", "Pod"}]
    result = {kind: dict(values) for kind, values in wanted.items()}
    for name in wanted["limits"]:
        least, most, ratios = (
            [amount(item[bound][name]) for item in items if name in item.get(bound, {})]
            for bound in ("min", "max", "maxLimitRequestRatio")
        )
        limit = min([max([amount(wanted["limits"][name]), *least]), *most])
        least += [math.ceil(limit * ONE / ratio) for ratio in ratios]
        request = min(limit, max([amount(wanted["requests"][name]), *least]))
        for kind, value in (("requests", request), ("limits", limit)):
            if value != amount(wanted[kind][name]):
                result[kind][name] = f"{value}m" if name == "cpu" else str(math.ceil(value / ONE))
    return result


class Quotas:
    """Tracks the remaining ResourceQuotas of a namespace while test objects are planned.

    Dry runs are not enough: each compares a single object with the quotas, not the sum of all objects.
    """

    def __init__(self, quotas: Sequence[JsonObject]) -> None:
        self._left = {
            (quota["metadata"]["name"], name): amount(hard) - amount(_used(quota).get(name, "0"))
            for quota in quotas
            if set(quota["spec"].get("scopes", ())) <= _SCOPES and not quota["spec"].get("scopeSelector")
            for name, hard in quota["spec"].get("hard", {}).items()
        }
        self._reserved = Resources()

    def __bool__(self) -> bool:
        """Return whether the namespace has a quota."""
        return bool(self._left)

    def reserve(self, objects: Sequence[JsonObject]) -> str:
        """Reserve quota for ``objects``; return an empty string, or a message about the quota that is too small."""
        needed = Resources()
        for item in objects:
            needed.add(_usage(item))
        for (quota, name), left in self._left.items():
            key = _ALIASES.get(name, name)
            if needed[key] and (total := self._reserved[key] + needed[key]) > left:
                unit = key.rpartition(".")[2]
                return (
                    f"ResourceQuota {quota} has {quantity(unit, max(left, 0))} of {name} left, "
                    f"and the test objects need at least {quantity(unit, total)}"
                )
        self._reserved.add(needed)
        return ""

    def release(self) -> None:
        """Release all reservations."""
        self._reserved.clear()


def _used(quota: JsonObject) -> Mapping[str, str]:
    return dict(quota.get("status", {}).get("used", {}))


def _usage(item: JsonObject) -> Resources:
    """Return how much an object counts in a quota."""
    if item["kind"] == "Service":
        return Resources({"services": ONE, "services.nodeports": ONE * (item["spec"].get("type") == "NodePort")})
    if item["kind"] not in {"Pod", "Deployment", "StatefulSet"}:
        return Resources()
    # The StatefulSet has two pods, and so has the Deployment during its update.
    pods, spec = (1, item["spec"]) if item["kind"] == "Pod" else (2, item["spec"]["template"]["spec"])
    usage = Resources(pods=pods * ONE)
    for container in spec["containers"]:
        for kind in ("requests", "limits"):
            values = container.get("resources", {}).get(kind, {})
            usage.add({f"{kind}.{name}": amount(str(value)) for name, value in values.items()}, pods)
    return usage
