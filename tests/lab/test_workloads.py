"""A worker is removed while workloads of the kinds that real clusters have run on it."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import wait_until
from tests.lab.workloads import Json, budget, create, create_volume, deployment, manifest, places, template, two
from tests.unit.workloads import HOSTNAME, claimed, terms

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

__all__ = ["two"]

pytestmark = pytest.mark.lab

LVM = "topology.lvm.example.test/node"


def start(cluster: Cluster, node: str, workload: Json) -> None:
    """Start the pod of ``workload`` on ``node``, while the other worker is cordoned."""
    other, app = {"n1": "n2", "n2": "n1"}[node], workload["metadata"]["name"]
    cluster.kubectl("cordon", other)
    create(cluster, workload)
    wait_until(lambda: places(cluster, app) == [node], f"{app} runs on {node}", timeout=90)
    cluster.kubectl("uncordon", other)


def refusal(cluster: Cluster, *options: str) -> str:
    code, result = cluster.change("remove-node", "n2", "--plan", *options)
    assert code == 4, result
    return f"{result['error']['message']}\n{result['error']['hint']}"


def test_a_job_that_is_not_retried_is_refused(two: Cluster) -> None:
    start(
        two, "n2", manifest("batch/v1", "Job", "once", backoffLimit=0, template=template("once", restartPolicy="Never"))
    )
    message = refusal(two)
    assert "Job once fails by backoffLimit 0" in message
    assert "--force" in message


def test_local_volumes_are_refused_by_their_affinity_with_or_without_a_pod(two: Cluster) -> None:
    two.kubectl("label", "node", "n2", f"{LVM}=n2", "--overwrite")
    create_volume(two, "lvm", LVM, "n2")
    create_volume(two, "idle", HOSTNAME, "n2")
    create_volume(two, "both", HOSTNAME, "n1", "n2")
    start(two, "n2", deployment("db", volumes=claimed("lvm")))
    start(two, "n2", deployment("free", volumes=claimed("both")))
    message = refusal(two)
    assert "local volume of claim lvm" in message
    assert "volume idle of claim default/idle" in message
    # The other node may mount this path too, but has none of its data.
    assert "local volume of claim both" in message
    assert two.change("remove-node", "n2", "--plan", "--allow-volume-loss")[0] == 0


def test_budgets_that_never_allow_the_eviction_are_refused(two: Cluster) -> None:
    start(two, "n2", deployment("two"))
    start(two, "n2", deployment("one"))
    create(two, budget("a", "two", maxUnavailable=1), budget("b", "two", maxUnavailable=2))
    create(two, budget("none", "one", maxUnavailable=0))
    two.kubectl("wait", "pdb/none", "--for=jsonpath={.status.expectedPods}=1")
    message = refusal(two, "--force")
    assert "default/a and default/b" in message
    assert "default/none requires 1 of 1 pods" in message


def test_a_pod_without_room_is_refused_unless_it_may_stay_pending(two: Cluster) -> None:
    most = f"{int(two.nodes()['n1']['status']['capacity']['cpu']) * 600}m"
    start(two, "n1", deployment("first", cpu=most))
    start(two, "n2", deployment("second", cpu=most))
    assert f"n1: less than {most} cpu is left" in refusal(two)
    code, result = two.change("remove-node", "n2", "--allow-pending", "--timeout", "60s")
    assert (code, result["data"]["removed"]) == (0, ["n2"]), result


def test_a_pod_that_returns_and_a_finalizer_do_not_keep_the_node(two: Cluster) -> None:
    # It prefers n2, as the scheduler does once n2 is empty.
    preferred = [{"weight": 100, "preference": terms(HOSTNAME, "n2")["nodeSelectorTerms"][0]}]
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}
    start(two, "n2", deployment("operator", tolerations=[{"operator": "Exists"}], affinity=affinity))
    two.kubectl("patch", "node", "n2", "--type=merge", "-p", '{"metadata":{"finalizers":["example.test/node"]}}')
    code, result = two.change("remove-node", "n2", "--timeout", "60s")
    message = result["data"]["failed"]["n2"]
    assert code == 9, result
    assert "example.test/node" in message
    command = shlex.split(message[message.index("scaler kubectl") :].splitlines()[0].partition(";")[0])
    done = two.scaler(*command[1:])
    assert done.status == 0, done.err
    code, result = two.change("remove-node", "n2")
    assert (code, result["data"]["removed"]) == (0, ["n2"]), result
    wait_until(lambda: places(two, "operator") in (["n1"], ["m1"]), "the pod runs on another node", timeout=120)
