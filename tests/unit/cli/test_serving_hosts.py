"""A host whose load balancer still serves does not become a worker."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import pytest

from scaler.maintenance.endpoint.steps import finish
from tests.fakes.control_plane import FakeBalancer
from tests.fakes.endpoint import MovingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import opened
from tests.unit.cli.load_balancers import lose, nginx, run, served

if TYPE_CHECKING:
    from pathlib import Path

MOVE = "set-endpoint --address 10.0.0.2:6443"


def with_ex_lb(directory: Path, monkeypatch: pytest.MonkeyPatch, driver: str = "existing") -> MovingCluster:
    monkeypatch.setattr(finish, "source_address", lambda _: "10.0.0.202")
    cluster = MovingCluster(
        directory,
        masters=3,
        api_endpoint="10.0.0.1:6443",
        loadbalancer=driver,
        installer="kubeasz",
        refused_commands={"add-etcd": "it is adopted"},
    )
    cluster.lb_hosts.facts = {name: {"installed": False} for name in cluster.balancers}
    cluster.fakes.ssh.programs.insert(0, partial(nginx, cluster))
    opened(cluster, monkeypatch, directory)
    return cluster


def test_the_installers_load_balancers_stay_and_get_backends(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = with_ex_lb(tmp_path, monkeypatch)
    later = run(MOVE)["later"]
    assert (cluster.groups()["loadbalancers"], cluster.groups()["standby"]) == (["lb1", "lb2"], [])
    assert "EX_APISERVER_VIP" not in later["kubeasz"]
    assert run(MOVE)["run"] is None
    run("remove-master m3 --allow-even")
    assert served(cluster, "lb1") == served(cluster, "lb2") == {"m1", "m2"}


def test_lost_ones_stay_until_they_are_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = with_ex_lb(tmp_path, monkeypatch)
    lose(cluster, "lb1")
    run(MOVE)
    assert cluster.groups()["loadbalancers"] == ["lb1", "lb2"]
    lose(cluster, "lb2")
    run("remove-loadbalancer lb1 lb2 --dead")
    assert cluster.groups()["loadbalancers"] == []


def test_a_new_vip_does_not_retire_them(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with_ex_lb(tmp_path, monkeypatch, "existing-local")
    error = run("set-endpoint --vip 10.0.0.99", 5)
    assert (error["message"], error["hint"]) == (naming("lb1", "lb2"), naming("set-endpoint --address"))


@pytest.mark.parametrize(
    ("program", "port", "backend", "taken"),
    [("l4lb", 8443, "10.0.0.1", "w5"), ("nginx", 80, "10.9.0.1", "w4"), ("etcd", 2380, "10.9.0.1", "w5")],
)
def test_a_host_on_standby_that_serves_is_passed_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, program: str, port: int, backend: str, taken: str
) -> None:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    cluster.balancers["w4"] = FakeBalancer(cluster.ready)
    cluster.balancers["w4"].servers = {"master": backend}

    def listen(*_: object) -> None:
        cluster.fakes.ssh.machines["w4"].facts["listeners"] = [{"port": port, "process": program}]

    cluster.fakes.ssh.programs[:0] = [listen, partial(nginx, cluster)]
    run("scale --pool web --to 4")
    assert cluster.groups()["workers"][-1] == taken
    if taken != "w4":
        assert run("add-node w4", 4)["message"] == naming("w4", "scaler")
