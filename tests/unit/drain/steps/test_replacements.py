"""A drain ends when the controllers of the evicted pods have as many Ready pods as before."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import pods
from scaler.drain.forecast.fates import classify_pods
from scaler.drain.steps.drain_nodes import DRAIN_NODES as STEP
from scaler.model.drain import Drain
from scaler.model.plans.pods import wanted_replicas
from tests.fakes.leaving import leaving
from tests.messages import naming, texts

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.context import Fakes


def drained(fakes: Fakes) -> dict[str, str]:
    for each in fakes.hosts:
        fakes.kube.of("Node")[each.name]["spec"]["unschedulable"] = True
    planned = classify_pods([pod for each in fakes.hosts for pod in pods.on_node(fakes.kube, each.name)], {}, ())
    outages = tuple(pod.model_copy(update={"outage": "it has one pod"}) for pod in planned)
    fakes.context.plan = fakes.context.plan.model_copy(update={"pods": fakes.context.plan.pods or outages})
    return STEP.apply(fakes.context, fakes.hosts)


def controller(fakes: Fakes, kind: str, name: str, **fields: Any) -> None:
    fakes.kube.add(kind, name, "default", **fields)["metadata"]["uid"] = f"uid-{name}"


def warning(fakes: Fakes, name: str, **fields: str) -> None:
    fakes.kube.add("Event", f"{name}.1", "default", involvedObject={"name": name}, type="Warning", **fields)


def test_a_replacement_that_does_not_start_fails_the_drain_with_its_name_and_the_cause(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    controller(fakes, "ReplicaSet", "web", spec={"replicas": 1})
    fakes.kube.pod_starts = lambda node: node == "n1"
    warning(fakes, "web-1x", reason="Failed", message="Failed to pull image x: connection refused")
    assert drained(fakes)["n1"] == naming(
        "30 s", "default/web-1x", "not Ready", "Failed: Failed to pull image x: connection refused"
    )


def test_a_pod_that_its_controller_does_not_create_again_is_named_with_the_controllers_message(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    # The fake creates the pods of other kinds only.
    fakes.kube.add_pod("api-1", "n1", "Job/api")
    controller(fakes, "Job", "api", spec={"completions": 1})
    warning(fakes, "api", reason="FailedCreate", message='failed calling webhook "pods.example.com"')
    assert drained(fakes)["n1"] == naming(
        "30 s", "default/api-1", "Job api", 'FailedCreate: failed calling webhook "pods.example.com"'
    )


def test_a_replacement_that_starts_late_is_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    controller(fakes, "ReplicaSet", "web", spec={"replicas": 1})
    fakes.kube.pod_starts = lambda node: node == "n1" or fakes.clock.monotonic() > 20
    assert drained(fakes) == {}
    assert 25 < fakes.clock.monotonic() < 30


@pytest.mark.parametrize("replicas", [0, None])
def test_pods_of_a_controller_that_is_scaled_down_or_deleted_are_not_waited_for(
    tmp_path: Path, replicas: int | None
) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    if replicas is not None:
        controller(fakes, "ReplicaSet", "web", spec={"replicas": replicas})
    fakes.kube.pod_starts = lambda node: node == "n1"
    assert drained(fakes) == {}


def test_a_pod_that_was_not_ready_before_is_not_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    controller(fakes, "ReplicaSet", "web", spec={"replicas": 1})
    fakes.kube.add("StatefulSet", "db", "default", spec={"replicas": 1})
    fakes.kube.pod_starts = lambda _: False
    assert drained(fakes) == {}
    assert sorted(fakes.kube.evicted) == ["db-0", "web-1"]


def test_pods_that_stay_pending_by_the_plan_are_not_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    fakes.kube.add_pod("db-0", "n1", "StatefulSet/db")
    controller(fakes, "ReplicaSet", "web", spec={"replicas": 1})
    fakes.kube.add("StatefulSet", "db", "default", spec={"replicas": 1})
    fakes.kube.pod_starts = lambda node: node == "n1"
    fields = [
        {"node": "n1", "namespace": "default", "name": name, "uid": "x", "fate": fate, "owner": owner, "pending": True}
        for name, fate, owner in (
            ("web-1", "started again on another node", "ReplicaSet/web"),
            ("db-0", "moved in reverse order, each waited for on its new node", "StatefulSet/db"),
        )
    ]
    plan = fakes.context.plan
    fakes.context.plan = type(plan).model_validate({**plan.model_dump(), "pods": fields})
    assert drained(fakes) == {}


def test_a_job_that_fails_after_the_eviction_is_reported(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.add_pod("sum-1", "n1", "Job/sum", restartPolicy="Never")
    failed = {"type": "Failed", "status": "True", "reason": "DeadlineExceeded"}
    controller(fakes, "Job", "sum", spec={}, status={"conditions": [failed]})
    assert drained(fakes) == {}
    assert texts(fakes.context.findings) == [naming("Job default/sum", "DeadlineExceeded")]


def test_a_custom_resources_pod_that_runs_once_is_not_waited_for(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", drain=Drain(timeout=30, force=True))
    fakes.kube.add_pod("build-1", "n1", "TaskRun/build", restartPolicy="Never")
    assert drained(fakes) == {}


@pytest.mark.parametrize(
    ("fields", "number"),
    [
        (None, 0),
        ({}, 3),
        ({"kind": "ReplicaSet", "spec": {"replicas": 2}}, 2),
        ({"kind": "ReplicaSet", "spec": {"replicas": 9}}, 3),
        ({"kind": "Kafka", "spec": {"brokers": 3}}, 3),
        ({"kind": "Job", "spec": {"completions": 5}}, 3),
        ({"kind": "Job", "spec": {"completions": 5, "suspend": True}}, 0),
        ({"kind": "Job", "spec": {"parallelism": 3}, "status": {"succeeded": 1}}, 0),
        ({"kind": "Job", "spec": {}, "status": {"conditions": [{"type": "Failed", "status": "True"}]}}, 0),
    ],
)
def test_a_controller_wants_no_more_pods_than_it_had(fields: dict[str, Any] | None, number: int) -> None:
    assert wanted_replicas(fields, 3) == number
