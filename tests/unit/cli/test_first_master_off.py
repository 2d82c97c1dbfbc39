"""scaler's kubeconfig and api_endpoint name a master that is off."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.autoscaler import poller
from scaler.cli.main import app
from scaler.clients.kube import Kube
from scaler.clients.local import scaler_process
from scaler.inventory import api_endpoint
from tests.fakes.ssh import request_of
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json
from tests.unit.cli.load_balancers import run

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

    Build = Callable[..., WholeCluster]

M1, M2 = "10.0.0.1:6443", "10.0.0.2:6443"


class DirectCluster(WholeCluster):
    """scaler connects to the server in its kubeconfig, and new hosts reach only the masters that run."""

    def _unreached(self, server: str) -> str:
        return super()._unreached(server or api_endpoint.server_of(self.settings.admin_kubeconfig))

    def probe(self, host: Host, argv: list[str], stdin: str) -> None:
        if argv[-1] == "probe.read":
            reach = [{"endpoint": each, "error": self._unreached(each)} for each in request_of(stdin)["endpoints"]]
            self.fakes.ssh.machines[host.name].facts["reach"] = reach


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def create(loadbalancer: str = "local", **more: Any) -> WholeCluster:
        cluster = DirectCluster(tmp_path, balancers=0, vip=False, api_endpoint=M1, loadbalancer=loadbalancer, **more)
        cluster.fakes.ssh.programs.insert(0, cluster.probe)
        opened(cluster, monkeypatch, tmp_path)
        cluster.power_off("m1")
        return cluster

    return create


@pytest.mark.parametrize(
    ("command", "workers"),
    [
        ("add-node w4", "w1 w2 w3 w4"),
        ("scale --pool web --to 4", "w1 w2 w3 w4"),
        ("remove-node w2", "w1 w3"),
        ("replace-node w2", "w1 w3 w4"),
    ],
)
def test_workers_change_through_another_master(build: Build, command: str, workers: str) -> None:
    cluster = build()
    assert naming(M1, M2) in run(command)["warnings"]
    assert cluster.groups()["workers"] == workers.split()
    assert api_endpoint.server_of(cluster.settings.admin_kubeconfig) == M1


def test_a_job_adds_a_worker(build: Build, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def in_process(_: object, argv: Sequence[str], **__: object) -> scaler_process.CommandResult:
        result = CliRunner().invoke(app, argv)
        return scaler_process.CommandResult(result.exit_code, scaler_process.envelope(result.stdout))

    cluster = build()
    monkeypatch.setattr(scaler_process.Commands, "run", in_process)
    (tmp_path / "jobs.yaml").write_text("jobs: {grow: {schedule: daily, action: {do: scale, pool: web, to: 4}}}")
    result = CliRunner().invoke(app, ["job", "run", "grow", f"--cluster={tmp_path}"])
    assert "w4" in cluster.groups()["workers"], result.output


def test_the_autoscaler_follows_the_masters(build: Build, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = build()
    monkeypatch.setattr(Kube, "connect", lambda *_, **__: cluster.kube)
    monkeypatch.setattr(poller, "read_cluster", lambda _: cluster.session().cluster)
    polling = poller.Poller("prod", cluster.session().cluster, cluster.clock)
    assert polling.inspect().nodes
    cluster.power_on("m1")
    cluster.power_off("m2")
    assert polling.inspect().nodes


def test_a_master_that_leaves_is_not_the_way_to_the_api(build: Build) -> None:
    cluster = build(etcd=3)
    cluster.power_on("m1")
    cluster.kube.unreached = lambda server: "filtered" if server in {"", M1} else cluster._unreached(server)
    run("remove-master m2 --allow-even")
    assert cluster.groups()["masters"] == ["m1", "m3"]


def test_status_still_reports_the_endpoint(build: Build) -> None:
    build()
    assert naming(M1) in [each["message"] for each in run_json("status")["data"]["problems"]]


@pytest.mark.parametrize("command", ["add-node w4", "remove-node w2", "repair"])
def test_nodes_that_depend_on_the_master_need_set_endpoint(build: Build, command: str) -> None:
    build("haproxy")
    assert run(command, 7)["hint"] == naming("m1", f"scaler set-endpoint --address {M2}")


def test_a_new_kubelet_does_not_get_the_lost_master(build: Build) -> None:
    cluster = build("haproxy")
    path = cluster.settings.admin_kubeconfig
    path.write_text(path.read_text().replace(M1, M2))
    assert run("add-node w4", 4)["message"] == naming("w4", M1, f"scaler set-endpoint --address {M2}")
