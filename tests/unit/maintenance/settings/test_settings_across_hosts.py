"""Settings that must suit those of the other masters or load balancers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.applying import apply, failure, printed_plan
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

OLD = "https://kubernetes.default.svc.cluster.local"
NEW = "https://issuer.example"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    cluster = WholeCluster(tmp_path, workers=1)
    opened(cluster, monkeypatch, tmp_path)
    return cluster


def set_issuers(cluster: WholeCluster, *issuers: str, on: str = "all") -> None:
    cluster.role_variables = {on: {"kube_apiserver_extra_args": {"service-account-issuer": list(issuers)}}}


@pytest.mark.long
def test_a_new_issuer_signs_only_after_all_masters_accept_it(cluster: WholeCluster) -> None:
    set_issuers(cluster, NEW, OLD)
    assert failure() == naming(NEW, "m1")
    set_issuers(cluster, OLD, NEW)
    apply()
    set_issuers(cluster, NEW, OLD)
    cluster.power_off("m3")
    assert printed_plan() == naming("no settings are changed", NEW, "m3")
    cluster.power_on("m3")
    apply("--plan")


def test_an_issuer_that_has_reached_only_some_masters_can_be_removed(cluster: WholeCluster) -> None:
    set_issuers(cluster, OLD, NEW, on="m1")
    apply()
    cluster.role_variables = {}
    apply()
    assert cluster.files_on_hosts.hosts_with(NEW) == set()


@pytest.mark.parametrize(("first", "second"), [(200, 100), (255, 254), (2, 1)])
def test_apply_refuses_priorities_without_a_failover(cluster: WholeCluster, first: int, second: int) -> None:
    cluster.role_variables = {"lb1": {"keepalived_priority": first}, "lb2": {"keepalived_priority": second}}
    assert failure() == naming(f"{first} on lb1", f"{second} on lb2")


def test_a_priority_is_compared_with_the_one_that_the_other_host_keeps(cluster: WholeCluster) -> None:
    cluster.role_variables = {"lb1": {"keepalived_priority": 160}}
    assert failure() == naming("160 on lb1", "100 on lb2")
    cluster.role_variables = {"lb1": {"keepalived_priority": 159}}
    apply("--plan")


def test_a_new_load_balancer_needs_a_priority_near_the_others(cluster: WholeCluster) -> None:
    cluster.role_variables = {"w4": {"keepalived_priority": 70}}
    ended = run_json("add-loadbalancer", "w4", "--plan")
    assert ended["exit_code"] == 4
    assert ended["error"]["message"] == naming("70 on w4")
