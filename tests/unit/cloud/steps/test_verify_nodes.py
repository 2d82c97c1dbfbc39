"""What ``--verify`` tests on a managed cluster, and what happens to a node that fails."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.cli.output import pool_outcome
from scaler.cloud.recipes import pools, resize
from scaler.cloud.steps.verify_nodes import VERIFY_NODES as STEP
from scaler.engine.run import Engine
from scaler.errors import PartialError
from scaler.model.clouds import MANAGED, CloudCluster
from scaler.model.drain import Drain
from scaler.model.findings import later_of
from scaler.model.plans.pool_plan import NodesToVerify
from scaler.model.pools import PoolSpec
from scaler.smoke_tests.objects import verification_namespace
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import WEB, FakeCloud, context
from tests.fakes.kube import FakeKube, Request, all_well

if TYPE_CHECKING:
    from scaler.cloud.steps.base import CloudContext
    from scaler.engine.run import Outcome
    from scaler.model.plans.pool_plan import PoolPlan

IMAGE = "mirror.local/busybox:1"
SETTINGS = MANAGED.validate_python(
    {
        "kind": "tke",
        "cluster_name": "prod",
        "region": "r",
        "cluster_id": "c",
        "admin_kubeconfig": "admin.kubeconfig",
        "verify_image": IMAGE,
    }
)


class Rig:
    """A cluster of one node of another pool, and the pool that grows."""

    def __init__(self, size: int = 2) -> None:
        self.kube = FakeKube(FakeClock())
        self.kube.add_node("old-1")
        self.cloud = FakeCloud(self.kube, size)

    def uids(self) -> tuple[str, ...]:
        return tuple(self.kube.of("Node")[name]["metadata"]["uid"] for name in self.cloud.machines)

    def plan(self, size: int, *, rollback: bool = False) -> PoolPlan:
        verify = NodesToVerify(which="new", before=self.uids())
        plan = resize.grow("prod", self.cloud.web, size, rollback=rollback, verify=verify)
        return plan.model_copy(update={"drain": Drain(ignore_daemonsets=True, timeout=30)})

    def context(self, plan: PoolPlan) -> CloudContext:
        cluster = CloudCluster(directory=Path(), settings=SETTINGS)
        return context(self.cloud, plan, self.kube, cluster=cluster, version="1.20.2")

    def run(self, plan: PoolPlan) -> Outcome:
        return Engine(self.context(plan), []).run()

    def fails(self, *names: str) -> None:
        """Let no bytes come to pods on ``names``."""
        self.kube.pod_answers = lambda node, script: (
            all_well(node, script).replace("reaches-old-node\t0\t", "reaches-old-node\t1\tno bytes came")
            if node in names
            else all_well(node, script)
        )

    def tested_nodes(self) -> set[str]:
        return {created["spec"]["nodeName"] for created in self.kube.ever if created["kind"] == "Pod"} - {"old-1"}


def error(outcome: Outcome) -> PartialError:
    failure = pool_outcome.error(outcome)
    assert isinstance(failure, PartialError)
    return failure


def test_tests_new_nodes_against_old_ones_and_cleans_up() -> None:
    rig = Rig()
    assert rig.run(rig.plan(4)).succeeded == ("web",)
    pods = [created for created in rig.kube.ever if created["kind"] == "Pod"]
    # Those of the pool that were there before are old ones too.
    assert {pod["spec"]["nodeName"] for pod in pods} == {"old-1", "web-1", "web-2", "web-3", "web-4"}
    assert {pod["spec"]["containers"][0]["image"] for pod in pods} == {IMAGE}
    assert (rig.kube.of("Pod"), set(rig.kube.of("Namespace"))) == ({}, {"default", "kube-system"})


def test_an_old_node_cannot_fail_the_tests() -> None:
    rig = Rig()
    rig.fails("web-1")
    assert rig.run(rig.plan(3)).failed == {}


def test_a_node_that_came_back_under_an_old_name_is_new() -> None:
    rig = Rig()
    plan = rig.plan(3)
    rig.kube.add_node("web-1", labels={WEB.label: WEB.value})
    rig.fails("web-1")
    assert "web-1: reaches-old-node: no bytes came" in error(rig.run(plan)).message


def test_a_failed_node_is_reported_with_its_reason_and_stays() -> None:
    rig = Rig()
    rig.fails("web-4")
    failure = error(rig.run(rig.plan(4)))
    assert failure.message == ("pool web: 1 of 2 nodes failed the smoke tests\nweb-4: reaches-old-node: no bytes came")
    assert "the nodes stay" in failure.hint
    assert "scaler remove-node web-4" in failure.hint
    assert (rig.cloud.web.target, rig.cloud.sizes) == (4, [4])


def test_a_failing_daemonset_is_a_warning_unless_it_is_required() -> None:
    def grow(mode: str) -> Outcome:
        rig = Rig()
        rig.kube.add("DaemonSet", "agent", "default", status={"numberReady": 3})
        rig.kube.add_pod("agent-x", "web-3", "DaemonSet/agent", phase="Failed")["status"]["reason"] = "OutOfmemory"
        own = rig.context(rig.plan(3))
        own.cluster = CloudCluster(directory=Path(), settings=SETTINGS.model_copy(update={"verify_daemonsets": mode}))
        return Engine(own, []).run()

    assert "agent-x: OutOfmemory" in str(grow("warn").findings)
    assert "agent-x: OutOfmemory" in error(grow("require")).message


def test_a_pod_that_does_not_start_fails_its_node() -> None:
    rig = Rig()
    rig.kube.pod_starts = lambda node: node != "web-3"
    assert (
        "web-3: exec-answers: the pod does not run after 60 s (timeout_factor=1): Failed: no such image"
        in error(rig.run(rig.plan(4))).message
    )


def test_a_rollback_drains_and_terminates_only_the_failed_nodes() -> None:
    rig = Rig()
    rig.fails("web-3")

    def start_pod_on_cordon(request: Request) -> None:
        if request[:2] == ("patch", "Node") and "app" not in rig.kube.of("Pod"):
            rig.kube.add_pod("app", "web-3", "ReplicaSet/app")

    rig.kube.refuse = start_pod_on_cordon
    outcome = rig.run(rig.plan(4, rollback=True))
    assert "drained and terminated" in error(outcome).hint
    assert outcome.left == {}
    assert rig.kube.evicted == ["app"]
    assert rig.cloud.machines == ["web-1", "web-2", "web-4"]
    assert (rig.cloud.web.target, rig.cloud.sizes) == (3, [4])
    assert "web-3" not in rig.kube.of("Node")


def test_a_rollback_lowers_a_min_that_would_bring_the_failed_node_back() -> None:
    rig = Rig()
    rig.fails("web-3")
    rig.cloud.web = rig.cloud.web.model_copy(update={"min": 4, "max": 4})
    rig.run(rig.plan(4, rollback=True))
    assert (rig.cloud.web.min, rig.cloud.web.target) == (3, 3)


def test_a_node_that_cannot_be_drained_stays_cordoned_and_is_reported() -> None:
    rig = Rig()
    rig.fails("web-3")
    rig.kube.pod_ends = lambda _: False

    def start_pod_on_cordon(request: Request) -> None:
        if request[:2] == ("patch", "Node"):
            rig.kube.add_pod("app", "web-3", "ReplicaSet/app")

    rig.kube.refuse = start_pod_on_cordon
    outcome = rig.run(rig.plan(4, rollback=True))
    assert "web-3: not drained after 30 s" in outcome.left["web"]
    assert "left as it is" in error(outcome).message
    assert "web-3" in rig.cloud.machines
    assert rig.kube.of("Node")["web-3"]["spec"]["unschedulable"] is True


def test_without_new_nodes_all_are_tested_and_none_is_terminated() -> None:
    rig = Rig()
    rig.fails("web-2")
    plan = resize.grow("prod", rig.cloud.web, 2, rollback=True, settled=True, verify=NodesToVerify(which="all"))
    outcome = rig.run(plan)
    assert "1 of 2 nodes failed" in error(outcome).message
    assert "the nodes stay" in error(outcome).hint
    assert rig.tested_nodes() == {"web-1", "web-2"}
    assert (rig.cloud.machines, rig.cloud.sizes) == (["web-1", "web-2"], [])
    assert pool_outcome.data(plan, outcome)["changed"] is False


def test_tests_that_cannot_run_are_a_partial_result_and_terminate_nothing() -> None:
    rig = Rig()
    rig.kube.refuse = lambda request: "denied by policy" if request[:2] == ("create", "Pod") else None
    failure = error(rig.run(rig.plan(3, rollback=True)))
    assert "smoke tests could not run" in failure.message
    assert "denied by policy" in failure.message
    assert rig.cloud.machines == ["web-1", "web-2", "web-3"]


def test_nodes_that_may_stay_untested_are_named_for_later() -> None:
    rig = Rig()
    rig.kube.refuse = lambda request: "denied by policy" if request[:2] == ("create", "Pod") else None
    plan = rig.plan(3, rollback=True).model_copy(update={"allow_untested": True})
    outcome = rig.run(plan)
    assert outcome.failed == {}
    assert list(later_of(outcome.findings)) == ["web-3"]
    assert [each.kind for each in outcome.findings if each.subject == "web-3"] == ["action"]


def test_a_pool_without_nodes_is_not_tested() -> None:
    rig = Rig(0)
    plan = pools.create("prod", WEB, PoolSpec(name="web", size=0), existing=rig.cloud.web, verify=True)
    assert STEP.apply(rig.context(plan), plan.hosts) == {}
    assert verification_namespace("r") not in {created["metadata"]["name"] for created in rig.kube.ever}


def test_all_nodes_of_a_new_pool_are_new() -> None:
    rig = Rig(2)
    plan = pools.create("prod", WEB, PoolSpec(name="web", size=2), existing=rig.cloud.web, verify=True)
    assert [spec.step for spec in plan.steps] == ["pool_nodes_ready", "pool_nodes_verified"]
    assert rig.run(plan).succeeded == ("web",)
    assert rig.tested_nodes() == {"web-1", "web-2"}


@pytest.mark.parametrize(("which", "phrase"), [("new", "each new node"), ("all", "each node of the pool")])
def test_the_description_names_the_image_the_nodes_and_every_check(which: str, phrase: str) -> None:
    plan = resize.grow("prod", WEB, 3, verify=NodesToVerify.model_validate({"which": which}))
    description = " ".join(STEP.describe(plan, SETTINGS))
    for word in (IMAGE, phrase, "exec-answers", "service-answers", "reaches-old-node", "reached-from-old-node"):
        assert word in description
