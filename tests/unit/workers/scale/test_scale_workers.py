from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import resources
from scaler.errors import GuardError, InputError, PreflightError
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.workers.scale import planning as scale_workers
from scaler.workers.scale.planning import WorkerScaleOptions, prepare
from tests.declared_plans import ADD_NODE_STEPS
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, facts, session
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host
    from scaler.model.plans.plan import Plan

POOLS = {"web": {"min": 1, "max": 3, "labels": {"disk": "ssd"}}, "batch": {}}


def placed(name: str, number: int, **more: str) -> Host:
    return context.host(name, number).model_copy(update=more)


N1 = placed("n1", 11, pool="web", failure_domain="a")
N2 = placed("n2", 12, pool="web", failure_domain="a")
W1 = placed("w1", 13, pool="web", failure_domain="a")
S1 = placed("s1", 21, pool="web", failure_domain="a")
S2 = placed("s2", 22, pool="web", failure_domain="b")
S3 = placed("s3", 23)


@pytest.fixture
def live(tmp_path: Path) -> FakeSession:
    everyone = (N1, N2, W1, S1, S2, S3)
    live = session(tmp_path, everyone, workers=(N1, W1), standby=(S1, S2, S3, N2), pools=POOLS)
    live.fakes.kube.delete(resources.NODES, ["w1"])
    inhabit(live.fakes, tmp_path, "n1", "w1")
    live.cluster = live.fakes.context.cluster
    return live


def planned(live: FakeSession, pool: str | None, wanted: str, **how: Any) -> Plan:
    return prepare(live, pool, wanted, WorkerScaleOptions(**how), progress=lambda _: None)


def names(plan: Plan) -> list[str]:
    return [host.name for host in plan.hosts]


def fail_preflight(live: FakeSession, host: Host) -> None:
    live.fakes.ssh.machines[host.name].facts = facts(host, swaps=["/dev/sda2"])


def test_new_workers_are_spread_over_domains_and_get_the_steps_of_add_node(live: FakeSession) -> None:
    before = set(live.fakes.kube.objects)
    plan = planned(live, "web", "3")
    assert names(plan) == ["s2"]
    assert [spec.step for spec in plan.steps] == ADD_NODE_STEPS
    assert plan.sizing is not None
    assert (plan.sizing.pool, plan.sizing.before, plan.sizing.wanted, plan.sizing.short) == ("web", 2, 3, 0)
    assert set(live.fakes.kube.objects) == before


def test_all_workers_are_counted_where_no_pool_is_named(live: FakeSession) -> None:
    assert names(planned(live, None, "+2")) == ["s2", "s3"]


def test_a_host_that_fails_preflight_is_passed_over_and_reported(live: FakeSession) -> None:
    fail_preflight(live, S2)
    plan = planned(live, "web", "+1")
    assert names(plan) == ["n2"]
    assert naming("s2", "passed over", "swap:") in plan.warnings


def test_a_host_that_does_not_answer_is_passed_over(live: FakeSession) -> None:
    live.fakes.ssh.machines["s2"].unreachable = True
    plan = planned(live, "web", "+1")
    assert names(plan) == ["n2"]
    assert plan.sizing
    assert set(plan.sizing.passed_over) == {"s2"}


def test_too_few_hosts_are_refused_with_the_reason_for_each(live: FakeSession) -> None:
    for host in (S1, N2, S3):
        fail_preflight(live, host)
    with pytest.raises(PreflightError) as refused:
        planned(live, None, "+2")
    message = refused.value.message
    assert message == naming("2 more", 1, "s2")
    assert [name for name in ("s1", "s3", "n2") if message == naming(name, "passed over", "swap:")] == [
        "s1",
        "s3",
        "n2",
    ]
    assert refused.value.hint == naming("--partial")


def test_partial_adds_the_available_hosts_and_reports_how_many_are_missing(live: FakeSession) -> None:
    for host in (S1, N2, S3):
        fail_preflight(live, host)
    plan = planned(live, None, "+2", partial=True)
    assert names(plan) == ["s2"]
    assert plan.sizing
    assert (plan.sizing.short, set(plan.sizing.passed_over)) == (1, {"s1", "s3", "n2"})


def test_partial_without_any_host_is_refused(live: FakeSession) -> None:
    for host in (S1, S2, N2, S3):
        fail_preflight(live, host)
    with pytest.raises(PreflightError, match="0 can be taken"):
        planned(live, None, "+2", partial=True)


def test_a_host_that_a_killed_run_left_half_joined_is_taken_first(live: FakeSession) -> None:
    live.fakes.kube.add_node("s1", address=S1.address, annotations={RUN_ANNOTATION: "earlier"})
    assert names(planned(live, "web", "3")) == ["s1"]


def test_a_worker_without_a_node_is_taken_first(live: FakeSession) -> None:
    live.fakes.kube.delete(resources.NODES, ["w1"])
    assert names(planned(live, "web", "2")) == ["w1"]


def test_a_node_that_scaler_did_not_create_is_passed_over(live: FakeSession) -> None:
    live.fakes.kube.add_node("s2", address=S2.address, ready=False)
    plan = planned(live, "web", "+1")
    assert names(plan) == ["n2"]
    assert plan.sizing
    assert "was not created by scaler" in plan.sizing.passed_over["s2"]


def test_a_shrink_drains_workers_and_returns_them_to_standby(live: FakeSession) -> None:
    live.fakes.kube.of("Node")["n1"]["status"]["conditions"][0]["status"] = "False"
    plan = planned(live, "web", "-1")
    assert names(plan) == ["n1"]
    assert (plan.removes_from, plan.to_standby, plan.change) == ("workers", True, "remove-node")
    assert plan.drain
    assert plan.drain.ignore_daemonsets


def test_a_shrink_reads_the_pods_once(live: FakeSession) -> None:
    live.fakes.kube.add_pod("web-1", "n1", "ReplicaSet/web")
    planned(live, "web", "-1")
    assert [request[:2] for request in live.fakes.kube.requests].count(("list", "Pod")) == 1


def test_a_size_out_of_bounds_is_refused_by_a_guard(live: FakeSession) -> None:
    for wanted in ("4", "0"):
        with pytest.raises(GuardError, match=r"web .*\b(min|max) \d"):
            planned(live, "web", wanted)


def test_all_workers_keep_each_pools_min(live: FakeSession) -> None:
    with pytest.raises(GuardError, match=r"web .*min 1") as refused:
        planned(live, None, "0")
    assert refused.value.hint == naming(1, "--partial-shrink")


def test_the_present_size_gives_an_empty_plan(live: FakeSession) -> None:
    plan = planned(live, "web", "2")
    assert plan.empty
    assert plan.sizing
    assert (plan.sizing.before, plan.sizing.wanted) == (2, 2)


def test_an_unknown_pool_is_refused_with_the_existing_ones(live: FakeSession) -> None:
    with pytest.raises(InputError, match="pool wbe") as refused:
        planned(live, "wbe", "2")
    assert "web, batch" in refused.value.hint


def test_a_cluster_without_pools_advises_to_leave_the_pool_out(live: FakeSession) -> None:
    cluster = live.cluster.model_copy(update={"settings": live.cluster.settings.model_copy(update={"pools": {}})})
    with pytest.raises(InputError, match="has no pool web") as refused:
        scale_workers.find_pool(cluster, "web")
    assert "leave out the pool" in refused.value.hint


def test_a_pool_is_found_by_its_name(live: FakeSession) -> None:
    assert scale_workers.find_pool(live.cluster, None) is None
    web = scale_workers.find_pool(live.cluster, "web")
    assert web
    assert web.max == 3
