"""A verification on a fake API server: its objects, its peers, and how failures are reported."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import KubeError
from scaler.errors import ScalerError
from scaler.model.verify_pods import VerifyPods
from scaler.smoke_tests import checks as verify_checks
from scaler.smoke_tests.checks import ClusterFeatures
from scaler.smoke_tests.namespace import ScratchNamespace
from scaler.smoke_tests.verification import Verification
from tests.fakes.clock import FakeClock
from tests.fakes.kube import FakeKube, all_well
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.smoke_tests.results import NodeResult

SPACE = "scaler-verify-r"
QUICK = ("join", "volumes", "port-forward", "pod-life")


class Rig:
    def __init__(self, *names: str) -> None:
        self.clock = FakeClock()
        self.kube = FakeKube(self.clock)
        for name in names:
            self.kube.add_node(name)
        for pod in ("main-0", "main-1"):
            for kind, reason, message in (("Warning", "Failed", "no such image"), ("Normal", "Pulling", "pulling")):
                self.kube.add(
                    "Event",
                    f"{pod}.{kind}",
                    SPACE,
                    involvedObject={"name": pod},
                    type=kind,
                    reason=reason,
                    message=message,
                )

    def verify(
        self,
        names: Sequence[str],
        peers: Sequence[str],
        *checks: str,
        facts: ClusterFeatures | None = None,
        all_peers: bool = False,
    ) -> dict[str, NodeResult]:
        facts = facts or ClusterFeatures(version="1.20.2", namespace=SPACE)
        chosen = verify_checks.choose_checks(checks or QUICK)
        where = ScratchNamespace(self.kube, self.clock, "r", VerifyPods())
        verification = Verification(where, facts, chosen, image="busybox", seconds=180, all_peers=all_peers)
        verification.begin("")
        return {result.node: result for result in verification.verify(names, peers, lambda _: None)}

    def pods(self) -> dict[str, str]:
        """Every pod that was ever created, and its node."""
        terms = "requiredDuringSchedulingIgnoredDuringExecution"
        created = [each for each in self.kube.ever if each["kind"] == "Pod"]
        affinity = {p["metadata"]["name"]: p["spec"]["affinity"]["nodeAffinity"][terms] for p in created}
        return {name: each["nodeSelectorTerms"][0]["matchFields"][0]["values"][0] for name, each in affinity.items()}


def failed(result: NodeResult) -> dict[str, str]:
    return {each.check: each.reason for each in result.failed}


def test_healthy_nodes_pass_and_the_stages_of_their_pods_are_timed() -> None:
    rig = Rig("n1", "n2", "m1")
    results = rig.verify(["n1", "n2"], ["m1"])
    assert {name: failed(result) for name, result in results.items()} == {"n1": {}, "n2": {}}
    assert results["n1"].peers == ("m1",)
    basic = [each for each in results["n1"].checks if each.group not in {"dns", "dual-stack"}]
    assert {each.check: each.outcome for each in basic if each.outcome != "passed"} == {
        "reaches-addresses": "not there"
    }
    assert set(results["n1"].stages) >= {"stored", "scheduled", "ready", "deleted"}


def test_a_peer_gets_only_the_pods_that_checks_connect_to() -> None:
    rig = Rig("n1", "m1")
    rig.verify(["n1"], ["m1"], "join", "oom-kill", "host-reaches")
    on = {node: {name for name, where in rig.pods().items() if where == node} for node in ("n1", "m1")}
    assert on == {"n1": {"main-0", "host-0", "limits-0"}, "m1": {"main-1", "host-1"}}


def test_only_the_parts_of_chosen_checks_are_created() -> None:
    rig = Rig("n1", "m1")
    rig.verify(["n1"], ["m1"], "join")
    assert {name.partition("-")[0] for name in rig.pods()} == {"main"}


def test_without_other_nodes_the_verified_nodes_are_each_others_peers() -> None:
    results = Rig("n1", "n2", "n3").verify(["n1", "n2", "n3"], [])
    assert {name: result.peers for name, result in results.items()} == {"n1": ("n2",), "n2": ("n3",), "n3": ("n1",)}


def test_checks_that_need_a_peer_do_not_apply_to_a_single_node() -> None:
    result = Rig("n1").verify(["n1"], [])["n1"]
    outcomes = {each.check: (each.outcome, each.reason) for each in result.checks}
    assert outcomes["reaches-old-node"] == ("not there", verify_checks.NO_OTHER_NODE.reason)
    assert outcomes["reached-from-old-node"] == ("not there", verify_checks.NO_OTHER_NODE.reason)
    assert outcomes["service-answers"] == ("passed", "")


def test_of_several_named_peers_one_that_fails_is_enough() -> None:
    rig = Rig("n1", "m1", "m2")
    rig.kube.pod_answers = lambda node, script: (
        all_well(node, script).replace("reached-from-old-node\t0\t", "reached-from-old-node\t1\tnothing came")
        if node == "m2"
        else all_well(node, script)
    )
    result = rig.verify(["n1"], ["m1", "m2"], "join", all_peers=True)["n1"]
    assert (result.peers, failed(result)) == (("m1", "m2"), {"reached-from-old-node": "nothing came"})


def test_a_failed_check_is_reported_with_its_reason_for_its_node_only() -> None:
    rig = Rig("n1", "n2", "m1")
    rig.kube.pod_answers = lambda node, script: (
        all_well(node, script).replace("volumes\t0\t", "volumes\t1\tthe emptyDir is wrong")
        if node == "n2"
        else all_well(node, script)
    )
    results = rig.verify(["n1", "n2"], ["m1"])
    assert (failed(results["n1"]), failed(results["n2"])) == ({}, {"volumes": "the emptyDir is wrong"})


def test_a_node_on_which_no_pod_runs_fails_with_the_last_event_and_nothing_else_is_tried() -> None:
    rig = Rig("n1", "n2", "m1")
    rig.kube.pod_starts = lambda node: node != "n2"
    results = rig.verify(["n1", "n2"], ["m1"])
    assert failed(results["n1"]) == {}
    reasons = failed(results["n2"])
    assert reasons.pop("pod-life") == naming("60 s", "Failed: no such image")
    assert set(reasons.values()) == {"not tried: no pod runs"}


def test_without_pod_life_another_check_reports_why_no_pod_runs() -> None:
    rig = Rig("n1", "n2", "m1")
    rig.kube.pod_starts = lambda node: node != "n2"
    reasons = set(failed(rig.verify(["n1", "n2"], ["m1"], "join", "cgroup-limits")["n2"]).values())
    assert reasons == {
        "not tried: no pod runs",
        "the pod does not run after 60 s (timeout_factor=1): Failed: no such image",
    }


def test_verification_fails_if_no_named_peer_runs_a_pod() -> None:
    rig = Rig("n1", "m1")
    rig.kube.pod_starts = lambda node: node == "n1"
    with pytest.raises(ScalerError, match=r"other node.*m1: Failed: no such image"):
        rig.verify(["n1"], ["m1"], all_peers=True)


def test_a_failed_exec_is_reported_with_its_error() -> None:
    rig = Rig("n1", "m1")

    def refused(node: str, script: str) -> str:
        if node == "n1":
            raise KubeError("error: unable to upgrade connection: Forbidden")
        return all_well(node, script)

    rig.kube.pod_answers = refused
    reasons = failed(rig.verify(["n1"], ["m1"])["n1"])
    assert set(reasons) == {"exec-answers", "reaches-old-node", "service-answers", "volumes"}
    assert set(reasons.values()) == {"error: unable to upgrade connection: Forbidden"}


def test_the_timeout_is_named_if_it_ends_exec_on_every_peer() -> None:
    rig = Rig("n1", "m1")

    def slow(node: str, script: str) -> str:
        if node == "m1":
            rig.clock.sleep(180)
            raise KubeError("no answer")
        return all_well(node, script)

    rig.kube.pod_answers = slow
    with pytest.raises(ScalerError, match="m1: no answer; the verification timed out"):
        rig.verify(["n1"], ["m1"])


def test_a_pod_that_is_not_deleted_fails_pod_life() -> None:
    rig = Rig("n1", "m1")
    rig.kube.pod_ends = lambda name: name != "main-0"
    assert failed(rig.verify(["n1"], ["m1"])["n1"])["pod-life"] == naming("deleted", "75 s")


def test_the_objects_of_a_batch_are_deleted_and_numbers_are_not_reused() -> None:
    rig = Rig("n1", "n2", "m1")
    where = ScratchNamespace(rig.kube, rig.clock, "r", VerifyPods())
    verification = Verification(
        where, ClusterFeatures(namespace=SPACE), verify_checks.choose_checks(QUICK), image="busybox", seconds=180
    )
    verification.begin("")
    verification.verify(["n1"], ["m1"], lambda _: None)
    verification.delete_batch(["n1"])
    assert not [name for name in (*rig.kube.of("Pod"), *rig.kube.of("Service")) if name.endswith("-0")]
    (result,) = verification.verify(["n2"], ["m1"], lambda _: None)
    assert (result.failed, "main-2" in rig.pods(), "on-1" in rig.kube.of("Service")) == ((), True, True)


def test_a_load_balancer_is_requested_only_if_the_cluster_has_one() -> None:
    rig = Rig("n1", "m1")
    result = rig.verify(["n1"], ["m1"], "load-balancer")["n1"]
    assert [(each.outcome, each.reason) for each in result.checks] == [("not there", naming("load balancer"))]
    assert "balanced" not in rig.kube.of("Service")
    rig = Rig("n1", "m1")
    facts = ClusterFeatures(namespace=SPACE, balancer="front")
    result = rig.verify(["n1"], ["m1"], "load-balancer", facts=facts)["n1"]
    assert "balanced" in rig.kube.of("Service")
