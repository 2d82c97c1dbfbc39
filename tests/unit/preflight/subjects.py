"""Hosts and clusters for the preflight checks."""

from __future__ import annotations

from typing import Any

from scaler.model.facts import HostFacts
from scaler.model.network import Network
from scaler.preflight import NewHost
from tests.unit.examples import N1, cluster, facts, node, settings, state
from tests.unit.install.reference.workers import model_of, worker

CALICO = cluster(settings=settings(cni="calico"))
DUAL = cluster(
    settings=settings(
        kubernetes_version="1.23.6", pod_cidr="10.244.0.0/16,fd00:244::/56", service_cidr="10.96.0.0/16,fd00:96::/112"
    )
)


def subject(*, clock: float = 0.0, **changes: Any) -> NewHost:
    seen = facts(**{name: value for name, value in changes.items() if name in HostFacts.model_fields})
    return NewHost(
        host=changes.get("host", N1),
        facts=seen,
        clock=(clock, 0.1),
        cluster=changes.get("cluster", cluster()),
        state=changes.get("state", state(node("w1", "192.0.2.21"))),
        others=changes.get("others", ()),
        ca_digest="digest",
        network=changes.get("network", Network()),
        becomes=changes.get("becomes", "workers"),
        model=changes.get("model"),
    )


def with_kubelet_config(**config: Any) -> dict[str, Any]:
    return {"host": N1.model_copy(update={"variables": {"kubelet_config": config}})}


def adopted(config: str, unit: str = "") -> dict[str, Any]:
    model = model_of(worker(1))
    texts = {"/kubelet.yaml": config, "/etc/systemd/system/kubelet.service": unit}
    kubelet = model.kubelet.model_copy(update={"config": "/kubelet.yaml"})
    return {"model": model.model_copy(update={"texts": texts, "kubelet": kubelet})}
