from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any, cast

import pytest

from scaler.jobs import guards as job_guards
from scaler.jobs import health
from scaler.jobs.guards import NodeChange
from scaler.jobs.history import CertificateExpiry, Health
from scaler.jobs.model import Guards
from scaler.model.status import CertificateSnapshot, EtcdSnapshot, MemberSnapshot, NodeSnapshot, Status
from tests.messages import naming

NOW = datetime(2026, 7, 1, tzinfo=UTC)


def plan(*names: str, leaves: str = "", joins: tuple[str, ...] = (), idle: tuple[str, ...] = ()) -> dict[str, Any]:
    hosts = [{"name": name} for name in (*names, *idle)]
    return {"plan": {"hosts": hosts, "steps": [{"step": "x", "hosts": list(names)}], "leaves": leaves, "joins": joins}}


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (plan("n1", "n2"), NodeChange(2, 0)),
        (plan("n1", "n2", leaves="workers"), NodeChange(0, 2)),
        (plan("n1", "n2", leaves="workers", joins=("n2",)), NodeChange(1, 1)),
        (plan("n1", idle=("n2",)), NodeChange(1, 0)),
        ({"plan": {"hosts": [], "steps": []}}, NodeChange(0, 0)),
        ({"plan": {"wants": {"pool": "web", "size": 7, "before": 4}, "hosts": [{"name": "web"}]}}, NodeChange(3, 0)),
        ({"plan": {"wants": {"pool": "web", "size": 1, "before": 4}, "hosts": [{"name": "web"}]}}, NodeChange(0, 3)),
        ({}, NodeChange(0, 0)),
    ],
)
def test_counts_the_nodes_that_a_plan_changes(data: dict[str, Any], expected: NodeChange) -> None:
    assert job_guards.planned_change(data)._replace(leaving=None) == expected


def test_a_change_that_is_too_large_is_refused_with_both_numbers() -> None:
    guards = Guards(max_change=2)
    assert job_guards.exceeds_max_change(guards, NodeChange(1, 1)) == ""
    assert "change 3 nodes (add 1, remove 2), and max_change is 2" in job_guards.exceeds_max_change(
        guards, NodeChange(1, 2)
    )
    assert job_guards.exceeds_max_change(Guards(), NodeChange(100, 0)) == ""


def test_nodes_that_leave_do_not_count_as_ready() -> None:
    guards, seen = Guards(min_ready=3), Health(api=True, ready=4)
    assert job_guards.below_min_ready(guards, NodeChange(0, 1), seen) == ""
    reason = job_guards.below_min_ready(guards, NodeChange(0, 2), seen)
    assert reason == naming(4, 2, "min_ready", 3)


@pytest.mark.parametrize("seen", [None, Health(), Health(api=True)])
def test_an_unknown_number_of_ready_nodes_is_too_few(seen: Health | None) -> None:
    assert job_guards.below_min_ready(Guards(min_ready=1), NodeChange(), seen) == naming("Ready", "unknown")


def status(**etcd: Any) -> dict[str, Any]:
    members = tuple(MemberSnapshot(name=f"m{n}", healthy=n != etcd.get("sick")) for n in range(3))
    seen = Status(
        cluster="prod",
        at=NOW,
        endpoint="192.0.2.1:6443",
        api=True,
        nodes=(NodeSnapshot(name="n1", ready=True), NodeSnapshot(name="n2", ready=False)),
        etcd=EtcdSnapshot(members=members, leader=etcd.get("leader", "m0")),
        certificates=(CertificateSnapshot(host="m1", what="ca.crt", ends=NOW + timedelta(days=12, hours=12)),),
    )
    problems = [{"message": "bad", "next": "", "warning": False}, {"message": "meh", "next": "", "warning": True}]
    return {**seen.model_dump(mode="json"), "problems": problems}


def test_health_is_read_from_the_status() -> None:
    seen = cast("Health", health.of_status(status()))
    assert (seen.nodes, seen.ready, seen.voters, seen.healthy_voters, seen.etcd_well) == (2, 1, 3, 3, True)
    assert seen.certificates == (CertificateExpiry(host="m1", what="ca.crt", days=12.5),)
    assert seen.problems == ("bad",)


@pytest.mark.parametrize("etcd", [{"sick": 1}, {"leader": ""}])
def test_etcd_is_healthy_only_with_all_members_and_a_leader(etcd: dict[str, Any]) -> None:
    assert cast("Health", health.of_status(status(**etcd))).etcd_well is False


def test_a_managed_cluster_has_nodes_and_no_etcd() -> None:
    pool = {
        "id": "1",
        "name": "web",
        "target": 2,
        "actual": 2,
        "ready": 2,
        "state": "ready",
        "label": "p",
        "value": "web",
    }
    data = {
        "cluster": "c",
        "kind": "tke",
        "region": "r",
        "at": NOW.isoformat(),
        "api": True,
        "pools": [pool],
        "nodes": 3,
    }
    seen = cast("Health", health.of_status({**data, "problems": []}))
    assert (seen.nodes, seen.ready, seen.voters, seen.etcd_well) == (3, 2, None, None)
    without_api = cast("Health", health.of_status({**data, "api": False, "nodes": None}))
    assert (without_api.nodes, without_api.ready) == (None, None)


def test_health_is_unknown_without_a_status() -> None:
    assert health.of_status({}) is None
