"""Describe the changes of a plan that moves the cluster to another API endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.certificates import HERE

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Cluster
    from scaler.plan.plan import Plan


def changes(plan: Plan, cluster: Cluster) -> Iterator[tuple[Sequence[str], str]]:
    """Yield each change of the plan's steps, after the names of its hosts."""
    if (change := plan.endpoint) is None:
        return
    yield [HERE] if change.local_files else [], f"change {', '.join(change.local_files)} of {cluster.name}"
