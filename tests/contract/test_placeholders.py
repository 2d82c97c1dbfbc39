"""Placeholders keep a DaemonSet off a node, with the real controller and scheduler as with the fake."""

from __future__ import annotations

import math
from types import SimpleNamespace

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.kube import Kube, nodes, pods, resources
from scaler.drain.traffic import placeholders
from scaler.smoke_tests import daemonsets
from tests.fakes.clock import FakeClock
from tests.fakes.daemonsets import FakeDaemonSets, daemonset, node_of
from tests.fakes.kube import FakeKube
from tests.servers import kubernetes

pytestmark = [pytest.mark.cloud, pytest.mark.api_server]


@pytest.fixture(scope="module", params=["real", "fake"])
def cluster(request, tmp_path_factory):
    if request.param == "fake":
        kube = FakeKube(FakeClock())
        # The real cluster has no kubelet either.
        daemons = FakeDaemonSets(kube, stop_seconds=math.inf)
        yield SimpleNamespace(kube=kube, clock=kube.clock, add=daemons.add)
        return
    directory = tmp_path_factory.mktemp("daemonsets")
    with (
        kubernetes.running(directory) as server,
        kubernetes.scheduler(server, directory),
        kubernetes.controllers(server, directory, "daemonset"),
    ):
        kube = Kube.connect(server.kubeconfig)
        kube.create([{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "site"}}])
        yield SimpleNamespace(
            kube=kube, clock=SystemClock(), add=lambda name, **spec: kube.create([daemonset(name, **spec)])
        )


def describe(pod):
    if pods.PLACEHOLDER_LABEL in pod["metadata"]["labels"]:
        return "placeholder"
    return "scheduled" if pod["spec"].get("nodeName") else "unscheduled"


@pytest.mark.parametrize(("app", "grace", "room"), [("running", 30, "110"), ("abrupt", 0, "110"), ("joining", 30, "0")])
def test_a_daemonset_that_tolerates_everything_stays_away_until_its_release(cluster, app, grace, room):
    kube = cluster.kube
    usual = "unscheduled" if room == "0" and not isinstance(kube, FakeKube) else "scheduled"

    def pods_for(name):
        bodies = kube.get(resources.PODS, namespace="site", labels=f"app={app}")
        live = [pod for pod in bodies if node_of(pod) == name and "deletionTimestamp" not in pod["metadata"]]
        return [describe(pod) for pod in live]

    def await_pods(name, expected):
        assert not wait_while(cluster.clock, lambda: pods_for(name) != expected, timeout=60, every=0.1), pods_for(name)

    def add_node(name):
        status = {"allocatable": {"pods": room}, "capacity": {"pods": room}}
        metadata = {"name": name, "labels": {"for": app}}
        kube.create([{"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {}, "status": status}])
        await_pods(name, [usual])

    def hold():
        (body,) = [found for found in daemonsets.read_all(kube) if found.metadata.name == app]
        scheduled = [pod.key for pod in pods.on_node(kube, app)]
        placeholders.hold(cluster, body, nodes(kube, [app])[0])
        # The controller has had no chance to start another pod.
        assert [pod.key for pod in pods.on_node(kube, app)] == scheduled
        # As the kubelet does, once the containers have ended.
        pods.end_at_once(kube, [pod for pod in pods.on_node(kube, app) if pod.metadata.deleted])

    cluster.add(
        app, tolerations=[{"operator": "Exists"}], nodeSelector={"for": app}, terminationGracePeriodSeconds=grace
    )
    add_node(app)

    hold()
    # The pod of a later node shows that the controller has compared all nodes again.
    add_node(f"{app}-later")
    assert pods_for(app) == ["placeholder"]

    placeholders.release(kube, app)
    await_pods(app, [usual])

    hold()
    kube.delete(resources.NODES, [app])
    pods.delete_orphans(kube, app)
    await_pods(app, [])
