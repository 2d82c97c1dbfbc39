from __future__ import annotations

from typing import Any

import pytest

from scaler.drain.forecast import obstacles
from scaler.errors import PreflightError
from scaler.model.plans.pods import Fate, as_lines, by_stateful_set
from tests.messages import naming
from tests.unit.workloads import HOSTNAME, claimed, job, node, pod, predict, refused, volume

SCRATCH = [{"name": "scratch", "emptyDir": {}}]
LVM = "topology.lvm.example.test/node"
ZONE = "topology.ebs.csi.aws.com/zone"
DISRUPTED = {"onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]}


def test_each_kind_of_pod_has_its_fate() -> None:
    pods = [
        pod("moves"),
        pod("ordered-0", "StatefulSet/db"),
        pod("bare", ""),
        pod("bare-1", "ConfigMap/settings", api="v1"),
        pod("once", "Workflow/build", restartPolicy="Never"),
        pod("operated", "InstanceManager/n1", api="longhorn.io/v1beta2", restartPolicy="Never"),
        pod("daemon", "DaemonSet/net"),
        pod("mirror", "Node/n1", metadata={"annotations": {"kubernetes.io/config.mirror": "x"}}),
        pod("finished", "Job/old", phase="Failed"),
    ]
    found = {(each.name.split("-")[0], each.fate) for each in predict(*pods).pods}
    assert found == {(fate.name, fate) for fate in Fate}


def test_the_refusal_names_the_pods_and_the_options_that_they_need() -> None:
    pods = [pod("bare", ""), pod("daemon", "DaemonSet/net"), pod("cache", volumes=SCRATCH)]
    with pytest.raises(PreflightError) as error:
        obstacles.refuse(predict(*pods, ignore_daemonsets=False).obstacles)
    assert error.value.message.splitlines() == [
        naming("n1", "controller", "a/bare"),
        naming("n1", "data", "a/cache", "emptyDir scratch"),
        naming("n1", "DaemonSet", "a/daemon"),
    ]
    assert "use --force --allow-emptydir-loss --ignore-daemonsets;" in error.value.hint
    assert refused(predict(*pods, force=True, allow_volume_loss=True)) == []


def test_the_emptydir_of_a_daemonsets_or_a_finished_pod_needs_no_option() -> None:
    pods = [pod("d", "DaemonSet/net", volumes=SCRATCH), pod("f", "", phase="Succeeded", volumes=SCRATCH)]
    assert refused(predict(*pods)) == []


@pytest.mark.parametrize(
    ("spec", "setting"),
    [
        ({}, ""),
        ({"backoffLimit": 0}, "backoffLimit 0"),
        ({"backoffLimit": 1}, "backoffLimit 1"),
        ({"backoffLimit": 2}, ""),
        ({"backoffLimit": 6, "failed": 5}, "backoffLimit 6"),
        ({"backoffLimit": 0, "podFailurePolicy": {"rules": [{"action": "Ignore", **DISRUPTED}]}}, ""),
        ({"podFailurePolicy": {"rules": [{"action": "FailJob", **DISRUPTED}]}}, "its podFailurePolicy"),
        (
            {
                "podFailurePolicy": {
                    "rules": [{"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [3]}}]
                }
            },
            "its podFailurePolicy",
        ),
        (
            {"podFailurePolicy": {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [3]}}]}},
            "",
        ),
        ({"backoffLimit": 2**31 - 1, "backoffLimitPerIndex": 0}, "backoffLimitPerIndex 0"),
        ({"backoffLimit": 2**31 - 1, "backoffLimitPerIndex": 1}, ""),
    ],
)
def test_a_job_that_would_fail_by_the_eviction_of_its_two_pods_needs_force(spec: dict[str, Any], setting: str) -> None:
    objects = [job("once", **spec), *(pod(f"once-{n}", "Job/once", restartPolicy="Never") for n in (1, 2))]
    expected = [("once", f"a/once-{n} (Job once fails by {setting})") for n in (1, 2) if setting]
    assert refused(predict(*objects)) == expected
    assert refused(predict(*objects, force=True)) == []


def test_the_plan_says_that_a_job_runs_from_its_beginning() -> None:
    result = predict(job("sum"), pod("sum-1", "Job/sum", restartPolicy="Never"))
    assert as_lines(result.pods) == [naming("n1", "a/sum-1", "n2", "beginning")]


@pytest.mark.parametrize("key", [HOSTNAME, LVM])
def test_a_volume_that_only_the_node_can_use_is_lost_with_it(key: str) -> None:
    objects = [node("n1", labels={LVM: "n1"}), volume("data", key, "n1")]
    running = pod("db-0", "StatefulSet/db", volumes=claimed("data"))
    assert refused(predict(*objects, running)) == [("data", naming("a/db-0", "claim data"))]
    assert refused(predict(*objects)) == [("data", naming("pv-data", "a/data"))]
    assert refused(predict(*objects, running, allow_volume_loss=True)) == []
    assert predict(*objects, allow_volume_loss=True).warnings == (naming("n1", "pv-data", "a/data"),)


def test_a_volume_of_two_nodes_is_lost_only_with_both() -> None:
    objects = [node("n3"), volume("data", HOSTNAME, "n1", "n3"), pod("db-0", "StatefulSet/db", volumes=claimed("data"))]
    result = predict(*objects)
    assert (refused(result), result.pods[0].room_on) == ([], "n3")
    assert [cause for cause, _ in refused(predict(*objects, leaving=("n1", "n3")))] == ["data"]


def test_released_and_ephemeral_volumes_need_no_option() -> None:
    user = pod("web-1", volumes=[{"name": "tmp", "ephemeral": {}}])
    volumes = [volume("old", HOSTNAME, "n1", phase="Released"), volume("web-1-tmp", HOSTNAME, "n1")]
    assert refused(predict(user, *volumes)) == []


def test_a_disk_of_a_zone_keeps_its_data_but_its_pod_has_no_node() -> None:
    objects = [node("n1", labels={ZONE: "a"}), volume("data", ZONE, "a")]
    assert (refused(predict(*objects)), len(predict(*objects).warnings)) == ([], 1)
    result = predict(*objects, pod("db-0", "StatefulSet/db", volumes=claimed("data")))
    assert refused(result) == [("room", naming("a/db-0", "n2", "node affinity", "pv-data"))]


def test_a_statefulsets_pods_are_in_reverse_order_by_number() -> None:
    pods = predict(*(pod(f"db-{n}", "StatefulSet/db") for n in (1, 10, 2))).pods
    assert [each.name for each in by_stateful_set(pods)["a/StatefulSet/db"]] == ["db-10", "db-2", "db-1"]


def test_the_plan_names_what_a_pod_loses() -> None:
    volumes = [{"name": "log", "hostPath": {"path": "/srv/x"}}, *SCRATCH]
    (line,) = as_lines(predict(pod("web", volumes=volumes)).pods)
    assert line == naming("a/web", "n2", "emptyDir scratch", "hostPath /srv/x")


def test_an_empty_dir_in_memory_needs_no_option() -> None:
    assert refused(predict(pod("web-1", volumes=[{"name": "cache", "emptyDir": {"medium": "Memory"}}]))) == []


def test_the_loss_of_empty_dirs_can_be_accepted_without_that_of_persistent_volumes() -> None:
    pods = [pod("cache", volumes=SCRATCH), pod("db-0", "StatefulSet/db", volumes=[*SCRATCH, *claimed("data")])]
    objects = [*pods, volume("data", HOSTNAME, "n1")]
    assert refused(predict(*objects, allow_emptydir_loss=True)) == [("data", naming("a/db-0", "claim data"))]
    assert refused(predict(*objects, allow_volume_loss=True)) == []
