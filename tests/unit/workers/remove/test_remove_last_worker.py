from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.drain.steps.drain_nodes import DRAIN_NODES as STEP
from scaler.errors import PreflightError
from scaler.model.drain import Drain
from scaler.workers.remove.planning import prepare
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.plans.plan import Plan

WORKERS = context.hosts("n1", "n2", "w1")


@pytest.fixture
def live(tmp_path: Path) -> FakeSession:
    live = session(tmp_path, WORKERS, workers=WORKERS)
    inhabit(live.fakes, tmp_path, "n1", "n2", "w1")
    live.cluster = live.fakes.context.cluster
    live.fakes.kube.of("Node")["m1"]["spec"]["taints"] = [{"key": "master", "effect": "NoSchedule"}]
    live.fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    return live


def prepared(live: FakeSession, *names: str, allow_pending: bool = False) -> Plan:
    return prepare(
        live, names, drain=Drain(allow_pending=allow_pending), max_unavailable=1, dead=False, progress=lambda _: None
    )


def test_the_plan_checks_that_pods_start_before_it_evicts_any(live: FakeSession) -> None:
    plan = prepared(live, "n1", "n2")
    assert (plan.steps[0].step, plan.steps[0].hosts) == ("pods_start", ("n1",))
    assert plan.steps[1].step == "nodes_cordoned"


def test_the_last_worker_leaves_only_with_consent_to_its_pending_pods(live: FakeSession) -> None:
    with pytest.raises(PreflightError, match="default/web-1") as error:
        prepared(live, "n1", "n2", "w1")
    assert error.value.hint == naming("--allow-pending")
    plan = prepared(live, "n1", "n2", "w1", allow_pending=True)
    assert plan.steps[0].step == "nodes_cordoned"
    lines = STEP.describe(plan, live.cluster.settings)
    assert naming("n1", "Pending", "default/web-1", "m1: taint master") in lines
