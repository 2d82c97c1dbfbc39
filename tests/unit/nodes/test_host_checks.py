"""A change is refused before its first step if any host that it touches cannot run that."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import SshResult
from scaler.errors import PreflightError
from scaler.init import recipe as init
from scaler.model.plans.plan import Plan, StepSpec
from scaler.nodes import host_checks
from tests.fakes.control_plane import FakeControlPlane
from tests.messages import naming
from tests.unit.cli.clusters import there
from tests.unit.cli.commands import run_json
from tests.unit.cli.masters import power_off
from tests.unit.cli.workers import invoke_cli, live  # noqa: F401 - a fixture
from tests.unit.examples import N1, W1, cluster, settings

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.fakes.session import FakeSession
    from tests.fakes.ssh import FakeSsh

__all__ = ["there"]

MISSING = SshResult(127, "", "sh: 1: exec: python3: not found")


def without_python(ssh: FakeSsh, name: str, version: SshResult = MISSING) -> None:
    def program(host: Host, argv: list[str], _: str) -> SshResult | None:
        if host.name == name and argv[0] == host.connection.python:
            return version if argv[1] == "--version" else MISSING
        return None

    ssh.machines[name].files["/etc/os-release"] = 'ID="rocky"\nVERSION_ID="8.10"\n'
    ssh.programs.insert(0, program)


@pytest.mark.parametrize("version", [MISSING, SshResult(0, "", "Python 2.7.5\n")])
def test_a_worker_without_python_keeps_its_node(live: FakeSession, version: SshResult) -> None:  # noqa: F811
    without_python(live.fakes.ssh, "n1", version)
    done = invoke_cli("n1", "n2", "--yes")
    assert done.exit_code == 4
    assert "dnf install --assumeyes python3" in " ".join(done.stderr.split())
    assert [node["spec"].get("unschedulable", False) for node in live.fakes.kube.of("Node").values()] == [False] * 4


@pytest.mark.parametrize("name", ["m2", "lb2"])
@pytest.mark.parametrize("change", [("remove-master", "m3"), ("add-master", "m4")])
def test_masters_and_load_balancers_that_stay_are_checked(
    there: FakeControlPlane, change: tuple[str, str], name: str
) -> None:
    there.fakes.ssh.machines[name].facts["python"] = "3.5.3"
    result = run_json(*change, "--allow-even", "--yes")
    assert result["exit_code"] == 4
    assert result["error"]["message"] == naming(f"{name}: refused: system:", "3.5.3")
    assert there.etcd.voters == ["m1", "m2", "m3"]


def test_a_permanently_lost_host_is_not_checked(there: FakeControlPlane) -> None:
    power_off(there, "m3")
    assert run_json("remove-master", "m3", "--dead", "--allow-even", "--yes")["exit_code"] == 0


def test_an_old_haproxy_refuses_a_change_of_masters(there: FakeControlPlane) -> None:
    there.fakes.ssh.machines["lb1"].facts["balancers"] = {"haproxy": "1.5.18"}
    result = run_json("remove-master", "m3", "--allow-even", "--plan")
    assert result["error"]["message"] == naming("lb1: refused: balancer:", "1.5.18", "1.8")


@pytest.mark.parametrize(("adds_to", "names"), [("workers", {"n1"}), ("masters", {"n1", "m1", W1.name})])
def test_workers_with_load_balancers_are_contacted_only_for_a_change_of_masters(adds_to: str, names: set[str]) -> None:
    steps = [StepSpec(step="any", hosts=("n1",))]
    plan = Plan.model_validate({"change": "add", "cluster": "prod", "hosts": [N1], "steps": steps, "adds_to": adds_to})
    own = cluster(settings=settings(loadbalancer="local"), loadbalancers=())
    assert {host.name for host in host_checks.affected_hosts(own, plan)} == names


def test_init_needs_the_port_of_the_api_open_on_load_balancers(tmp_path: Path) -> None:
    (tmp_path / "new").mkdir()
    new = FakeControlPlane(tmp_path / "new", vip=True)
    own = new.session().cluster
    new.fakes.ssh.machines["lb1"].facts["firewalld"] = {"runtime": [{"name": "public"}]}
    with pytest.raises(PreflightError, match=r"(?s)--add-port=6443/tcp .* --add-protocol=vrrp "):
        host_checks.check_and_find_edited_balancers(new.fakes.ssh, own, init.plan(own), set())
