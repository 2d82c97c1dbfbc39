"""A managed pool with pods, for ``scaler pool replace``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.engine import history

if TYPE_CHECKING:
    from tests.fakes.managed import Managed

REPLACE = ("pool", "replace", "web", "web2", "--yes")
AUTOSCALED: dict[str, Any] = {"autoscaled": True, "min": 2, "max": 9}


def with_pods(managed: Managed, size: int = 3, pod: dict[str, Any] | None = None, **more: Any) -> Managed:
    managed.cloud.add("web", size, **more)
    for number in range(1, size + 1):
        managed.api.add_pod(f"shop-{number}", f"web-{number}", "ReplicaSet/shop", labels={"app": "shop"}, **pod or {})
    return managed


def unfinished() -> list[str]:
    return [run.name for run in history.unfinished(history.runs("prod"))]
