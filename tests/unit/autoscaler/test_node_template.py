from __future__ import annotations

import pytest
from pydantic import ValidationError

from scaler.autoscaler.node_template import template
from scaler.model.machine_pools import MachinePool
from tests.fakes.fleet import Fleet


def test_uses_the_resources_of_the_pool() -> None:
    node = template(Fleet().inspect(), "batch")
    assert node is not None
    assert node.capacity == node.allocatable == {"pods": "110", "cpu": "8", "memory": "32Gi"}
    assert node.labels["scaler.dev/pool"] == "batch"


def test_takes_missing_resources_from_a_ready_node() -> None:
    node = template(Fleet().inspect(), "web")
    assert node is not None
    assert node.capacity == {"cpu": "4", "memory": "9Gi", "pods": "110"}
    assert node.allocatable == {"cpu": "4", "memory": "8Gi", "pods": "110"}
    assert (node.labels["disk"], [taint.text for taint in node.taints]) == ("ssd", ["dedicated=web:NoSchedule"])


def test_a_pool_of_unknown_size_has_no_template() -> None:
    assert template(Fleet(working=()).inspect(), "web") is None


def test_has_a_failure_domain_only_if_all_hosts_share_it() -> None:
    snapshot = Fleet(batch=2).inspect()
    racks = {"batch-1": "rack-1", "batch-2": "rack-2"}

    def domains(of: dict[str, str]) -> object:
        standby = tuple(
            host.model_copy(update={"failure_domain": of.get(host.name, "rack-1")}) for host in snapshot.cluster.standby
        )
        seen = snapshot.model_copy(update={"cluster": snapshot.cluster.model_copy(update={"standby": standby})})
        node = template(seen, "batch")
        return node and node.labels.get("topology.kubernetes.io/zone")

    assert domains(racks) is None
    assert domains({}) == "rack-1"


def test_a_pool_without_nodes_has_its_resources_in_the_template() -> None:
    fleet = Fleet(working=())
    resources = {"memory": "32Gi", "nvidia.com/gpu": 4, "ephemeral-storage": "200Gi", "pods": 250}
    fleet.pools = {"web": {}, "batch": {"cpu": 8, "resources": resources}}
    node = template(fleet.inspect(), "batch")
    assert node is not None
    assert node.capacity == node.allocatable == {"cpu": "8", **{name: str(each) for name, each in resources.items()}}


@pytest.mark.parametrize(
    ("resources", "message"),
    [({"gpu": 1}, "is not a resource"), ({"nvidia.com/gpu": "two"}, "is not a quantity"), ({"cpu": 4}, "set twice")],
)
def test_refuses_resources_that_no_node_has(resources: dict[str, object], message: str) -> None:
    with pytest.raises(ValidationError, match=message):
        MachinePool.model_validate({"cpu": 8, "resources": resources})


@pytest.mark.parametrize(("arches", "label"), [(("arm64", "arm64"), "arm64"), (("arm64", "amd64"), None)])
def test_the_architecture_is_that_of_the_hosts_on_standby(arches: tuple[str, str], label: str | None) -> None:
    seen = Fleet(batch=2).inspect()
    hosts = zip(seen.cluster.waiting("batch"), arches, strict=True)
    standby = tuple(host.model_copy(update={"arch": arch}) for host, arch in hosts)
    node = template(seen.model_copy(update={"cluster": seen.cluster.model_copy(update={"standby": standby})}), "batch")
    assert node is not None
    assert node.labels.get("kubernetes.io/arch") == label


def test_has_the_max_pods_of_the_pools_kubelet() -> None:
    fleet = Fleet()
    fleet.pools = {"web": {"kubelet_config": {"maxPods": 30}}, "batch": {}}
    node = template(fleet.inspect(), "web")
    assert node is not None
    assert node.allocatable["pods"] == "30"
