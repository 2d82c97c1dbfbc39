"""A ReplicaSet replaces a released pod and adopts it again, with the real controller as with the fake."""

from __future__ import annotations

import math

import pytest

from scaler.clients.kube import pods, released_pods
from tests.contract.drain.objects import deployment
from tests.contract.drain.site import until
from tests.fakes.clock import FakeClock
from tests.fakes.deployments import FakeDeployments
from tests.fakes.kube import FakeKube

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]


@pytest.fixture(params=["real", "fake"])
def cluster(request):
    """Return a client, and the node of a Deployment's only pod; no further pod of it becomes Ready."""
    if request.param == "fake":
        kube = FakeKube(FakeClock())
        kube.add_node("w1")
        FakeDeployments(kube, start_seconds=math.inf).add("web", "w1")
        return kube, "w1"
    site = request.getfixturevalue("site")
    node = site.add_node()
    site.create(deployment("web"))
    site.settle()
    site.kubelets.broken.add((site.name, "web"))
    return site.kube, node


def test_the_replica_set_starts_another_pod_and_deletes_it_when_the_old_one_returns(cluster):
    kube, node = cluster

    def states():
        return sorted((pod.is_released, pod.ready) for pod in pods.on_node(kube, node))

    (old,) = pods.on_node(kube, node)
    released_pods.release(kube, pods.workload(kube, (), [node]), old)
    until(lambda: states() == [(False, False), (True, True)], "a second pod")
    assert {pod.owner for pod in pods.on_node(kube, node)} == {old.owner}

    released_pods.give_back(kube, node)
    until(lambda: [pod.metadata for pod in pods.on_node(kube, node)] == [old.metadata], "only the old pod, as it was")
