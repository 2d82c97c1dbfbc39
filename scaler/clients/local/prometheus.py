"""Write metrics in Prometheus' text format."""

from __future__ import annotations

from typing import TYPE_CHECKING

from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping


class Metrics(Collector):
    """Metrics with their samples; ``about`` has the type and help of each, like "gauge: Nodes of the cluster."."""

    def __init__(self, about: Mapping[str, str]) -> None:
        self._metrics = {}
        for name, line in about.items():
            kind, _, text = line.partition(": ")
            # The library adds the suffix of counters itself.
            self._metrics[name] = Metric(name.removesuffix("_total"), text, kind)

    def add(self, name: str, labels: Mapping[str, str], value: float) -> None:
        """Add a sample of the metric ``name``."""
        self._metrics[name].add_sample(name, dict(labels), value)

    def collect(self) -> Iterable[Metric]:
        """Return the metrics that have samples."""
        return [metric for metric in self._metrics.values() if metric.samples]

    def text(self) -> str:
        """Return all metrics as text."""
        return generate_latest(self).decode()
