"""Nodes that use one master's own API server are found before it leaves."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler import status as use_case
from scaler.clients.probes.components.model import Component, Location, Setting
from scaler.control_plane.api_clients.departure import masters_by_alias
from scaler.control_plane.remove import planning as remove_master
from scaler.errors import GuardError
from scaler.lint import service
from scaler.model.drain import Drain
from scaler.status.health import problems
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.unit.cli.masters import power_off

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.plans.plan import Plan

KUBELET = "/var/lib/kubelet/kubelet.kubeconfig"
PROXY = "/etc/kubernetes/kube-proxy.kubeconfig"
MOVE = "scaler set-endpoint --address 10.0.0.100:6443"


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    # As in a large cluster, where these nodes are not among those that are searched for kubeconfigs.
    monkeypatch.setattr("scaler.control_plane.api_clients.checks.SEARCHED_WORKERS", 0)


def plane_with_clients(directory: Path, server: str = "https://10.0.0.3:6443", **more: Any) -> FakeControlPlane:
    """Return three masters and three workers, of which w1 and w2 use ``server``."""
    plane = FakeControlPlane(directory, masters=3, workers=3, **more)
    for name in ("w1", "w2"):
        plane.machines[name].kubeconfigs = {"kubelet": (KUBELET, server), "kube-proxy": (PROXY, server)}
    return plane


def planned(plane: FakeControlPlane, name: str = "m3", *, dead: bool = False) -> Plan:
    plane.fakes.ssh.answered.clear()
    return remove_master.plan_masters(
        plane.session(), [name], drain=Drain(), allow_even=True, dead=dead, progress=lambda _: None
    )


def test_a_master_that_workers_use_directly_does_not_leave(tmp_path: Path) -> None:
    plane = plane_with_clients(tmp_path)
    with pytest.raises(GuardError) as caught:
        planned(plane)
    assert (
        f"kubelet of w1, w2: {KUBELET} has server: https://10.0.0.3:6443, the API server of m3" in caught.value.message
    )
    assert f"kube-proxy of w1, w2: {PROXY}" in caught.value.message
    assert MOVE in caught.value.hint


def test_with_a_load_balancer_on_each_node_the_hints_name_the_files(tmp_path: Path) -> None:
    plane = plane_with_clients(tmp_path, loadbalancer="local", balancers=0)
    (problem,) = [each for each in problems(use_case.collect(plane.session())) if KUBELET in each.message]
    assert "set-endpoint" not in problem.fix
    with pytest.raises(GuardError) as caught:
        planned(plane)
    command = f"sed -i 's#server: .*#server: https://127.0.0.1:6443#' {KUBELET} {PROXY}"
    assert (
        f"on w1 (likewise on each of the others): {command} && systemctl restart kubelet kube-proxy"
        in caught.value.hint
    )


@pytest.mark.parametrize(
    ("server", "more"),
    [
        ("https://10.0.0.100:6443", {}),
        ("https://10.0.0.2:6443", {}),
        ("https://127.0.0.1:6443", {"loadbalancer": "local", "balancers": 0}),
    ],
)
def test_a_master_that_no_node_uses_directly_leaves(tmp_path: Path, server: str, more: dict[str, Any]) -> None:
    plane = plane_with_clients(tmp_path, server, **more)
    assert [host.name for host in planned(plane).hosts] == ["m3"]


def test_a_masters_own_components_use_their_own_api_server(tmp_path: Path) -> None:
    plane = plane_with_clients(tmp_path, "https://10.0.0.100:6443")
    for name in ("m1", "m2", "m3"):
        own = f"https://{plane.machines[name].host.address}:6443"
        plane.machines[name].kubeconfigs = {"kubelet": (KUBELET, own)}
    planned(plane)
    assert use_case.collect(plane.session()).api_clients == ()


def test_nodes_that_were_lost_with_a_dead_master_are_a_warning(tmp_path: Path) -> None:
    plane = plane_with_clients(tmp_path)
    power_off(plane, "m3")
    plane.fakes.kube.objects["Node", "", "w1"]["status"]["conditions"][0]["status"] = "False"
    (warning,) = [line for line in map(str, planned(plane, dead=True).warnings) if KUBELET in line]
    assert "kubelet of w1: " in warning
    assert MOVE in warning


def test_status_warns_of_nodes_that_depend_on_one_master(tmp_path: Path) -> None:
    plane = plane_with_clients(tmp_path)
    seen = use_case.collect(plane.session())
    assert {(each.host, each.component, each.master) for each in seen.api_clients} == {
        (host, component, "m3") for host in ("w1", "w2") for component in ("kubelet", "kube-proxy")
    }
    by_message = {problem.message: problem for problem in problems(seen)}
    problem = by_message[f"kubelet of w1, w2 uses the API server of m3 directly: {KUBELET}"]
    assert (problem.kind, MOVE in problem.fix) == ("action", True)


def test_status_finds_a_dns_name_of_a_master(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("scaler.clients.dns.lookup", {"old.example.net": ["10.0.0.3"]}.__getitem__)
    plane = plane_with_clients(tmp_path, "https://10.0.0.100:6443")
    plane.machines["m1"].kubeconfigs = {"kubelet": (KUBELET, "https://old.example.net:6443")}
    assert [(each.host, each.master) for each in use_case.collect(plane.session()).api_clients] == [("m1", "m3")]


def test_a_cluster_whose_endpoint_is_its_master_has_no_finding(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, masters=1, balancers=0, api_endpoint="10.0.0.1:6443")
    plane.machines["w1"].kubeconfigs = {"kubelet": (KUBELET, "https://10.0.0.1:6443")}
    assert masters_by_alias(plane.session().cluster) == {"m1": "m1"}
    assert use_case.collect(plane.session()).api_clients == ()


@pytest.mark.parametrize(("server", "found"), [("https://10.0.0.3:6443", 1), ("https://10.0.0.100:6443", 0)])
def test_lint_names_the_line(tmp_path: Path, server: str, found: int) -> None:
    cluster = plane_with_clients(tmp_path).session().cluster
    place = Location(file=KUBELET, line=6)
    api = Setting(name="server", value=server, source="field", place=place)
    kubelet = Component(name="kubelet", version="1.30.0", place=Location(file="/u"), api=api)
    findings = service.judge("w1", kubelet, target="", kubernetes="1.30.0", masters=masters_by_alias(cluster, "w1"))
    mine = [finding for finding in findings if finding.cause == "endpoint"]
    assert [(each.file, each.line, each.error) for each in mine] == [(KUBELET, 6, False)] * found


def test_nodes_that_were_lost_with_an_api_server_that_is_down_are_found(tmp_path: Path) -> None:
    plane = plane_with_clients(tmp_path)
    plane._stop(plane.machines["m3"], APISERVER)
    plane.fakes.kube.objects["Node", "", "w2"]["status"]["conditions"][0]["status"] = "False"
    with pytest.raises(GuardError, match="kubelet of w2: "):
        planned(plane)
