from __future__ import annotations

import pytest

from tests.messages import naming
from tests.unit.workloads import HOSTNAME, node, pod, predict, refused


def replicas(*nodes, cpu="", topology=HOSTNAME, **more):
    rule = {
        "whenUnsatisfiable": "DoNotSchedule",
        "topologyKey": topology,
        "labelSelector": {"matchLabels": {"app": "web"}},
    }
    return [pod(f"web-{n}", on=name, cpu=cpu, topologySpreadConstraints=[rule | more]) for n, name in enumerate(nodes)]


@pytest.mark.parametrize(
    ("rule", "deferred"), [({}, True), ({"maxSkew": 2}, False), ({"nodeTaintsPolicy": "Honor"}, False)], ids=str
)
def test_the_cordoned_node_counts_until_it_is_deleted(rule, deferred):
    result = predict(node("n3"), *replicas("n1", "n2", "n3", **rule))
    assert (refused(result), result.fits, result.pods[0].deferred) == ([], True, deferred)


def test_a_pod_waits_for_its_own_node_to_return():
    result = predict(*replicas("n1", "n2"), nodes_return=True)
    assert (refused(result), result.pods[0].reason) == ([], naming("Pending until n1 returns"))


def test_a_pod_does_not_wait_for_a_node_that_an_operator_has_cordoned():
    cordoned = node("n1")
    cordoned = cordoned.model_copy(update={"spec": cordoned.spec.model_copy(update={"unschedulable": True})})
    result = predict(cordoned, *replicas("n1", "n2"), nodes_return=True, allow_pending=True)
    assert refused(result) == [("no_return", "a/web-0")]
    assert result.obstacles[0].fix == naming("uncordon n1")


def test_a_full_node_that_the_constraint_requires_is_an_obstacle():
    full = pod("other", "ReplicaSet/other", on="n3", cpu="2")
    result = predict(node("n3"), full, *replicas("n1", "n2", cpu="500m"))
    assert refused(result) == [("room", naming("a/web-0", "topology spread"))]


def test_too_few_domains_are_an_obstacle():
    assert refused(predict(*replicas("n1", "n2", minDomains=2))) == [("room", naming("topology spread"))]


def test_a_node_without_the_label_takes_no_pod():
    result = predict(node("n1", labels={"zone": "a"}), *replicas("n1", topology="zone"))
    assert refused(result) == [("room", naming("n2", "no label zone"))]


def test_other_pods_may_take_the_only_node_that_the_constraint_allows():
    rival = pod("rival", "ReplicaSet/rival", cpu="1500m")
    result = predict(node("n3"), node("n4"), rival, *replicas("n1", "n2", "n3", cpu="1"))
    assert [(each.name, each.tight) for each in result.pods] == [("rival", True), ("web-0", True)]
