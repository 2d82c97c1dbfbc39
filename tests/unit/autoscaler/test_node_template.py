from __future__ import annotations

import pytest
from pydantic import ValidationError

from scaler.autoscaler.node_template import template
from scaler.model.machine_pools import MachinePool
from tests.fakes.fleet import Fleet


def test_the_pools_own_word_tells_how_big_a_machine_is() -> None:
    made = template(Fleet().inspect(), "batch")
    assert made is not None
    assert made.capacity == made.allocatable == {"pods": "110", "cpu": "8", "memory": "32Gi"}
    assert made.labels["scaler.dev/pool"] == "batch"


def test_a_ready_node_tells_what_the_pool_does_not() -> None:
    made = template(Fleet().inspect(), "web")
    assert made is not None
    assert made.capacity == {"cpu": "4", "memory": "9Gi", "pods": "110"}
    assert made.allocatable == {"cpu": "4", "memory": "8Gi", "pods": "110"}
    assert (made.labels["disk"], [taint.text for taint in made.taints]) == ("ssd", ["dedicated=web:NoSchedule"])


def test_where_nothing_tells_there_is_no_template() -> None:
    assert template(Fleet(working=()).inspect(), "web") is None


def test_a_failure_domain_is_told_only_where_all_have_it() -> None:
    context = Fleet(batch=2).inspect()
    racks = {"batch-1": "rack-1", "batch-2": "rack-2"}

    def domains(of: dict[str, str]) -> object:
        standby = tuple(
            host.model_copy(update={"failure_domain": of.get(host.name, "rack-1")}) for host in context.cluster.standby
        )
        seen = context.model_copy(update={"cluster": context.cluster.model_copy(update={"standby": standby})})
        made = template(seen, "batch")
        return made and made.labels.get("topology.kubernetes.io/zone")

    assert domains(racks) is None
    assert domains({}) == "rack-1"


def test_a_pool_without_nodes_has_its_resources_in_the_template() -> None:
    fleet = Fleet(working=())
    resources = {"memory": "32Gi", "nvidia.com/gpu": 4, "ephemeral-storage": "200Gi", "pods": 250}
    fleet.pools = {"web": {}, "batch": {"cpu": 8, "resources": resources}}
    made = template(fleet.inspect(), "batch")
    assert made is not None
    assert made.capacity == made.allocatable == {"cpu": "8", **{name: str(each) for name, each in resources.items()}}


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
    made = template(seen.model_copy(update={"cluster": seen.cluster.model_copy(update={"standby": standby})}), "batch")
    assert made is not None
    assert made.labels.get("kubernetes.io/arch") == label
