from __future__ import annotations

from typing import Any

import pytest

from scaler.model.plans.pods import as_lines
from tests.messages import naming
from tests.unit.workloads import HOSTNAME, REQUIRED, node, pod, predict, refused


def affinity(**term: Any) -> dict[str, Any]:
    required = {"nodeSelectorTerms": [term]}
    return {"nodeAffinity": {REQUIRED: required}}


GPU = [{"key": "gpu", "value": "yes", "effect": "NoSchedule"}]
APART = {"podAntiAffinity": {REQUIRED: [{"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "web"}}}]}}


@pytest.mark.parametrize(
    ("spec", "more", "expected"),
    [
        ({}, {}, True),
        ({}, {"ready": False}, False),
        ({}, {"unschedulable": True}, False),
        ({"tolerations": [{"operator": "Exists"}]}, {"unschedulable": True}, True),
        ({}, {"taints": GPU}, False),
        ({}, {"taints": [{"key": "gpu", "effect": "PreferNoSchedule"}]}, True),
        ({"tolerations": [{"key": "gpu", "value": "yes"}]}, {"taints": GPU}, True),
        ({"tolerations": [{"key": "gpu", "value": "no"}]}, {"taints": GPU}, False),
        ({"tolerations": [{"key": "gpu", "operator": "Exists", "effect": "NoExecute"}]}, {"taints": GPU}, False),
        ({"nodeSelector": {"disk": "ssd"}}, {}, True),
        ({"nodeSelector": {"disk": "hdd"}}, {}, False),
        ({"affinity": affinity(matchExpressions=[{"key": "disk", "operator": "In", "values": ["ssd"]}])}, {}, True),
        ({"affinity": affinity(matchExpressions=[{"key": "cpus", "operator": "Gt", "values": ["8"]}])}, {}, False),
        ({"affinity": affinity(matchExpressions=[{"key": "cpus", "operator": "Lt", "values": ["9"]}])}, {}, True),
        ({"affinity": affinity(matchFields=[{"key": "metadata.name", "operator": "In", "values": ["n1"]}])}, {}, False),
        ({"affinity": affinity()}, {}, False),
    ],
)
def test_a_node_accepts_a_pod_by_its_taints_and_labels(
    spec: dict[str, Any], more: dict[str, Any], *, expected: bool
) -> None:
    result = predict(node("n2", labels={"disk": "ssd", "cpus": "8"}, **more), pod("web-1", **spec))
    assert result.fits is expected


def test_a_pod_that_no_other_node_accepts_is_refused_unless_it_may_stay_pending() -> None:
    picky = pod("web-1", nodeSelector={"disk": "hdd"})
    assert refused(predict(picky)) == [("room", naming("a/web-1", "n2", "node selector"))]
    result = predict(picky, allow_pending=True)
    assert refused(result) == []
    assert as_lines(result.pods) == [naming("n1", "Pending", "a/web-1", "n2", "node selector")]


@pytest.mark.parametrize(
    ("has", "spec", "reason"),
    [
        ({"cpu": "1"}, {"cpu": "600m"}, "less than 600m cpu is left"),
        ({"memory": "1Gi"}, {"wants": {"memory": "513Mi"}}, "less than 513Mi memory is left"),
        ({"pods": "1"}, {}, "too many pods"),
        ({"example.test/gpu": "1"}, {"wants": {"example.test/gpu": "1"}}, "less than 1 example.test/gpu is left"),
        ({}, {"containers": [{"ports": [{"hostPort": 80}]}]}, "host port 80/TCP is in use"),
        ({}, {"affinity": APART}, "ruled out by pod anti-affinity"),
    ],
)
@pytest.mark.parametrize("other", ["n1", "n2", "n3"])
def test_two_pods_do_not_fit_where_there_is_room_for_one(
    has: dict[str, str], spec: dict[str, Any], reason: str, other: str
) -> None:
    objects = [*(node(name, has) for name in ("n1", "n2", "n3")), pod("web-1", **spec)]
    assert predict(*objects, leaving=("n1", "n3")).fits
    ((cause, subject),) = refused(predict(*objects, pod("web-2", on=other, **spec), leaving=("n1", "n3")))
    assert (cause, subject.partition(" ")[2]) == ("room", f"(n2: {reason})")


@pytest.mark.parametrize(
    "spec",
    [{"priority": -10}, {"phase": "Succeeded"}, {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}],
)
@pytest.mark.parametrize("on", ["n1", "n2"])
def test_placeholders_finished_and_terminating_pods_take_no_room(spec: dict[str, Any], on: str) -> None:
    assert predict(pod("web-1", cpu="2"), pod("other", on=on, cpu="2", **spec)).fits


def test_a_resource_that_no_node_reports_is_left_to_whatever_hands_it_out() -> None:
    assert predict(pod("web-1", wants={"example.test/licence": "1"})).fits


def test_pods_that_fit_only_in_one_distribution_pass_with_a_warning() -> None:
    pods = [pod("large", "ReplicaSet/large", cpu="2"), pod("web-1", cpu="1"), pod("web-2", cpu="1")]
    result = predict(node("n3"), *pods)
    assert (refused(result), result.fits) == ([], False)
    assert [each.cause for each in result.warnings] == ["little-room"]


def test_equal_pods_that_fill_the_nodes_fit_in_any_order() -> None:
    assert predict(node("n3"), *(pod(f"web-{n}", cpu="600m", wants={"memory": "1Gi"}) for n in range(6))).fits


def test_replicas_that_avoid_each_other_surely_fit_on_several_empty_nodes() -> None:
    apart = {
        "podAntiAffinity": {REQUIRED: [{"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "web"}}}]}
    }
    replicas = [pod("web-1", on="n1", affinity=apart), pod("web-2", on="n2", affinity=apart)]
    others = [pod(f"other-{number}", "ReplicaSet/other") for number in range(5)]
    assert predict(node("n3"), node("n4"), node("n5"), *replicas, *others, leaving=("n1", "n2")).fits


def test_a_rule_that_is_not_evaluated_is_named() -> None:
    result = predict(pod("web-1", resourceClaims=[{"name": "gpu"}]))
    assert result.pods[0].reason == naming("resource claim")


def test_the_pods_of_the_last_worker_need_consent_like_any_others() -> None:
    master = node("n2", labels={"node-role.kubernetes.io/control-plane": ""}, taints=GPU)
    assert refused(predict(master, pod("web-1"))) == [("room", "a/web-1 (n2: taint gpu)")]
    assert refused(predict(master, pod("agent", "DaemonSet/agent"))) == []
    assert refused(predict(master, node("n3", unschedulable=True), pod("web-1"))) == [
        ("room", "a/web-1 (n2: taint gpu; n3: cordoned)")
    ]


def test_the_anti_affinity_of_a_staying_pod_repels_only_the_pods_that_it_selects() -> None:
    database = pod("db-1", "ReplicaSet/db", on="n2", affinity=APART)
    result = predict(database, pod("api-1", "ReplicaSet/api"), pod("web-1"))
    assert refused(result) == [("room", "a/web-1 (n2: ruled out by pod anti-affinity)")]


@pytest.mark.parametrize(
    "spec",
    [
        {"priority": -10},
        {"phase": "Succeeded"},
        {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}},
        {"metadata": {"namespace": "b"}},
    ],
)
def test_placeholders_ended_pods_and_pods_of_other_namespaces_repel_no_pod(spec: dict[str, Any]) -> None:
    assert predict(pod("db-1", "ReplicaSet/db", on="n2", affinity=APART, **spec), pod("web-1")).fits


@pytest.mark.parametrize(("zone", "fits"), [("a", False), ("b", True)])
def test_a_staying_pod_repels_pods_from_its_whole_zone(zone: str, *, fits: bool) -> None:
    term = {"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "web"}}}
    database = pod("db-1", "ReplicaSet/db", on="n2", affinity={"podAntiAffinity": {REQUIRED: [term]}})
    nodes = [node("n2", labels={"zone": "a"}), node("n3", labels={"zone": zone})]
    assert predict(*nodes, database, pod("web-1")).fits is fits
