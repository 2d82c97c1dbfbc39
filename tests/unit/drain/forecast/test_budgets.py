from __future__ import annotations

from typing import Any

import pytest

from tests.messages import naming
from tests.unit.workloads import budget, pod, predict, refused


def test_a_pod_with_two_budgets_is_refused_with_their_names() -> None:
    result = predict(pod("web-1"), budget("x", desired=1, expected=3), budget("y", desired=0, expected=3), force=True)
    ((cause, subject),) = refused(result)
    assert cause == "budget"
    assert subject == naming("a/x", "a/y")
    assert result.obstacles[0].fix.endswith("scaler kubectl -- edit poddisruptionbudget x --namespace a")


@pytest.mark.parametrize(
    ("figures", "reason"),
    [
        ({"desired": 2, "expected": 2}, "requires 2 of 2 pods to be healthy"),
        ({"desired": 3, "expected": 1}, "requires 3 of 1 pods to be healthy"),
        ({"desired": 0, "expected": 0}, "counts only pods with a controller"),
        (
            {
                "desired": 0,
                "expected": 1,
                "status": {"conditions": [{"type": "x", "reason": "SyncFailed", "message": "y"}]},
            },
            "cannot count its pods: y",
        ),
    ],
)
def test_a_budget_that_can_never_allow_the_eviction_is_refused(figures: dict[str, Any], reason: str) -> None:
    result = predict(pod("web-1"), budget("web", **figures))
    assert refused(result) == [("budget", f"a/web-1 (PodDisruptionBudget a/web {reason})")]


def test_a_budget_is_refused_if_it_depends_on_replacements_that_stay_pending() -> None:
    pods, guard = [pod(f"web-{n}", cpu="3") for n in (1, 2)], budget("web", desired=1, expected=2)
    assert refused(predict(pods[0], guard, allow_pending=True)) == []
    assert refused(predict(*pods, guard, allow_pending=True))[0] == ("budget_of_lost", naming("a/web", "2 would not"))


@pytest.mark.parametrize(
    "figures",
    [
        {"desired": 2, "expected": 3, "healthy": 2},
        {"desired": 1, "expected": 1, "metadata": {"ownerReferences": [{"kind": "Cluster", "name": "db"}]}},
    ],
)
def test_a_budget_that_may_allow_the_eviction_later_is_a_warning(figures: dict[str, Any]) -> None:
    result = predict(pod("web-1"), budget("web", **figures))
    assert refused(result) == []
    assert result.warnings[0] == naming("n1", "a/web-1", "PodDisruptionBudget a/web")


@pytest.mark.parametrize(
    ("spec", "more"),
    [
        ({"phase": "Pending", "ready": False}, {}),
        ({"ready": False}, {"unhealthyPodEvictionPolicy": "AlwaysAllow"}),
        ({"owner": "DaemonSet/web"}, {}),
        ({"owner": "ReplicaSet/other"}, {}),
        ({}, {"metadata": {"generation": 2}}),
    ],
)
def test_a_budget_that_does_not_hold_the_pod_is_no_obstacle(spec: dict[str, Any], more: dict[str, Any]) -> None:
    result = predict(pod("web-1", **spec), budget("web", desired=1, expected=1, healthy=0, **more))
    assert (refused(result), result.warnings) == ([], ())


def test_the_pod_of_an_operator_that_holds_it_by_a_budget_needs_no_option() -> None:
    manager = pod("manager", "InstanceManager/web", api="storage.example.test/v1", restartPolicy="Never")
    result = predict(manager, budget("manager", desired=1, expected=1))
    assert (refused(result), result.warnings) == ([], (naming("the drain waits for a/manager"),))


def test_a_budget_that_lets_a_workflows_pod_go_does_not_make_its_work_dispensable() -> None:
    step = pod("step", "Workflow/web", api="argoproj.io/v1alpha1", restartPolicy="Never")
    assert refused(predict(step, budget("all", desired=1, expected=3))) == [("once", naming("a/step"))]
