"""The autoscaler's server drives the lab's hosts, called over mutual TLS; each test says how many run."""

from __future__ import annotations

import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from scaler.autoscaler import certificates
from scaler.autoscaler.externalgrpc.messages import message
from scaler.engine.journal import STATE_VARIABLE
from scaler.lab.tools import wait_until
from scaler.model.state import STARTUP_TAINT, Node
from tests.fakes.autoscaler import Client, channel
from tests.lab.autoscaler import ADDRESS, Driven
from tests.lab.conftest import WORKERS
from tests.lab.judge import assert_cluster_works

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

POOLS = {"web": {"min": 1, "max": 3, "labels": {"disk": "ssd"}, "cpu": "1", "memory": "1Gi"}}


@pytest.fixture(scope="module")
def driven(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Driven]:
    with pytest.MonkeyPatch.context() as here:
        # This process reads the journals itself.
        here.setenv(STATE_VARIABLE, str(cluster.state))
        yield from _driven(cluster, tmp_path_factory)


def _driven(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Driven]:
    cluster.pristine()
    variables = cluster.variables.read_text()
    pki = tmp_path_factory.mktemp("pki")
    certificates.create_certificates(pki, ["127.0.0.1"], datetime.now(UTC))
    server = Driven(cluster, pki)
    yaml = YAML()
    document = yaml.load(cluster.inventory.read_text())
    for name in WORKERS[:3]:
        document["all"]["children"]["standby"]["hosts"][name]["pool"] = "web"
    try:
        cluster.variables.write_text(f"{variables}\npools: {json.dumps(POOLS)}\n")
        with cluster.inventory.open("w") as file:
            yaml.dump(document, file)
        server.start()
        yield server
    finally:
        if server.process and server.process.poll() is None:
            server.end(signal.SIGTERM)
        cluster.inventory.write_bytes(cluster.baseline)
        cluster.variables.write_text(variables)
        cluster.pristine()


def node(name: str, driven: Driven) -> Any:
    return message("ExternalGrpcNode")(name=name, providerID=f"scaler://{driven.cluster.where.name}/{name}")


def test_a_pool_without_nodes_has_a_complete_template(driven: Driven) -> None:
    driven.begins_with(0)
    call = driven.call
    assert [(group.id, group.minSize, group.maxSize) for group in call("NodeGroups").nodeGroups] == [("web", 1, 3)]
    template = message("Node", "scaler.kubernetes").FromString(call("NodeGroupTemplateNodeInfo", id="web").nodeBytes)
    assert (template.status.allocatable["memory"].string, template.metadata.labels["disk"]) == ("156Mi", "ssd")
    assert template.status.capacity["memory"].string == "1Gi"
    assert call("NodeGroupTargetSize", id="web").targetSize == 0
    assert call("NodeGroupForNode", node=message("ExternalGrpcNode")(name="m1")).nodeGroup.id == ""
    assert not call("NodeGroupGetOptions", id="web").HasField("nodeGroupAutoscalingOptions")
    assert (call("GPULabel").label, dict(call("GetAvailableGPUTypes").gpuTypes)) == ("scaler.dev/gpu", {})
    assert call.refused("PricingNodePrice")[0] == call.refused("PricingPodPrice")[0] == "UNIMPLEMENTED"
    call("Refresh")
    call("Cleanup")


def test_who_has_another_cas_certificate_is_refused(driven: Driven, tmp_path: Path) -> None:
    driven.serves()
    certificates.create_certificates(tmp_path, ["127.0.0.1"], datetime.now(UTC))
    with channel(int(ADDRESS.rpartition(":")[2]), driven.pki, client=tmp_path) as wrong:
        assert Client(wrong).refused("NodeGroups")[0] == "UNAVAILABLE"


def test_increases_at_once_survive_a_server_that_is_killed_and_nothing_comes_twice(driven: Driven) -> None:
    driven.begins_with(0)
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda _: driven.call("NodeGroupIncreaseSize", id="web", delta=1), range(2)))
    assert driven.call("NodeGroupTargetSize", id="web").targetSize == 2
    coming = driven.machines()
    assert set(coming.values()) == {2}
    wait_until(lambda: driven.has_begun("add-node", "worker_installed"), "a run installs the workers", timeout=90)
    assert driven.end(signal.SIGKILL) == -signal.SIGKILL
    # As systemd does with what is left of a service.
    os.kill(json.loads((driven.state / "lock.holder").read_text())["pid"], signal.SIGKILL)
    assert {wish["host"] for wish in driven.ledger()["wishes"]} == set(coming)
    for name in coming:
        spec = driven.cluster.nodes()[name]["spec"]
        assert ("unschedulable" in spec, STARTUP_TAINT in {each["key"] for each in spec["taints"]}) == (False, True)
    driven.start()
    assert driven.call("NodeGroupTargetSize", id="web").targetSize == 2
    wait_until(lambda: driven.machines() == dict.fromkeys(coming, 1), "both machines run", timeout=150)
    assert driven.group("workers") == sorted(coming)
    nodes = driven.cluster.nodes()
    assert set(nodes) == {"m1", *coming}
    for name in coming:
        assert nodes[name]["spec"]["providerID"] == f"scaler://{driven.cluster.where.name}/{name}"
        assert nodes[name]["metadata"]["labels"]["disk"] == "ssd"
        assert Node.model_validate(nodes[name]).takes_pods
        assert driven.call("NodeGroupForNode", node=node(name, driven)).nodeGroup.id == "web"


def test_existing_nodes_are_never_cancelled_and_min_is_kept(driven: Driven) -> None:
    coming = driven.begins_with(2)
    assert driven.call.refused("NodeGroupDecreaseTargetSize", id="web", delta=-1)[0] == "FAILED_PRECONDITION"
    both = [node(name, driven) for name in coming]
    assert driven.call.refused("NodeGroupDeleteNodes", id="web", nodes=both)[0] == "FAILED_PRECONDITION"
    assert driven.call.refused("NodeGroupDeleteNodes", id="web", nodes=[node("n4", driven)])[0] == "INVALID_ARGUMENT"
    assert driven.call.refused("NodeGroupIncreaseSize", id="web", delta=2)[0] == "OUT_OF_RANGE"
    assert sorted(driven.machines()) == coming


def test_a_machine_that_is_deleted_waits_on_standby_again(driven: Driven) -> None:
    first, second = driven.begins_with(2)
    driven.call("NodeGroupDeleteNodes", id="web", nodes=[node(first, driven)])
    assert driven.call("NodeGroupTargetSize", id="web").targetSize == 1
    assert driven.machines() == {first: 3, second: 1}
    wait_until(lambda: driven.machines() == {second: 1}, "the machine has left", timeout=120)
    assert (driven.group("workers"), first in driven.group("standby")) == ([second], True)
    assert set(driven.cluster.nodes()) == {"m1", second}
    assert 'scaler_autoscaler_group_ready{group="web"} 1.0\n' in driven.page("/metrics")[1]
    assert_cluster_works(driven.cluster)


def test_the_server_stops_cleanly_on_a_signal(driven: Driven) -> None:
    driven.begins_with(1)
    assert driven.end(signal.SIGTERM) == 0
    assert driven.ledger()["wishes"] == []
