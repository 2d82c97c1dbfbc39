"""Find what would be lost with nodes whose drain no plan has predicted: the cloud chooses them, or they are new."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, pods
from scaler.drain.forecast.forecast import forecast
from scaler.model.drain import Drain
from scaler.model.findings import FindingKind, of_kind

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.kube import Kube
    from scaler.model.findings import Finding


def on_nodes(kube: Kube, names: Iterable[str], drain: Drain | None) -> list[Finding]:
    """Return the data and the pods on the nodes ``names`` whose loss the options of ``drain`` do not accept."""
    all_nodes = nodes(kube)
    existing = {node.name for node in all_nodes}.intersection(names)
    if not existing:
        return []
    workload = pods.workload(kube, all_nodes, existing, surge=False)
    # The other obstacles, like room and budgets, depend on which of the nodes leave.
    return of_kind(forecast(workload, existing, drain or Drain()).obstacles, FindingKind.loss)


def if_cloud_chooses(kube: Kube, names: Iterable[str], drain: Drain | None, risk: Finding) -> list[Finding]:
    """Return the losses on the nodes ``names``, if any, after the ``risk`` that the cloud terminates one of them."""
    found = on_nodes(kube, names, drain)
    return [risk, *found] if found else []
