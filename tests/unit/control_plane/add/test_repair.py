"""add-master and add-etcd for hosts that are members already, and load balancers that were changed by hand."""

from __future__ import annotations

from contextlib import nullcontext
from typing import TYPE_CHECKING, Any

import pytest

from scaler.change import host_plans
from scaler.cli.output import outcome, plan_view
from scaler.control_plane.add import planning as use_case
from scaler.errors import PreflightError
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.ssh import returned

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.clients.ssh import SshResult
    from scaler.model.inventory import Host

ALL = {"m1": "10.0.0.1", "m2": "10.0.0.2", "m3": "10.0.0.3"}
ENVIRONMENT = "/etc/kubernetes/kube-apiserver.env"


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


def add(cluster: FakeControlPlane, name: str) -> dict[str, Any]:
    """Plan and run the command for the member ``name``; return its data."""
    session, prepare = cluster.session(), use_case.plan_members if name.startswith("e") else use_case.plan_masters
    plan = prepare(session, [cluster.host(name)], allow_even=False, progress=lambda _: None)
    return outcome.data(plan, None if plan.empty else host_plans.run(session, plan, []), {})


def test_nothing_is_done_if_nothing_differs(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, masters=3)
    result = add(cluster, "m2")
    assert (result["changed"], result["present"], result["plan"]["steps"], cluster.events) == (False, ["m2"], [], [])


@pytest.mark.parametrize(("kind", "name"), [("haproxy", "lb2"), ("nginx", "lb2"), ("local", "w2")])
@pytest.mark.parametrize("servers", [{"m1": "10.0.0.1"}, {**ALL, "old": "10.0.0.9"}], ids=["missing", "removed"])
def test_only_the_load_balancer_that_differs_is_repaired(
    tmp_path: Path, kind: str, name: str, servers: dict[str, str]
) -> None:
    cluster = FakeControlPlane(tmp_path, masters=3, workers=2, loadbalancer=kind)
    cluster.balancers[name].servers = dict(servers)
    result = add(cluster, "m1")
    assert cluster.balancers[name].servers == ALL
    assert [event for event in cluster.events if not event.startswith("ready")] == [f"put {name} m1,m2,m3"]
    assert (result["repaired"], result["added"], result["failed"], result["changed"]) == (["m1"], [], {}, True)


def test_a_master_that_was_left_drained_gets_connections_again(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, masters=3)
    cluster.balancers["lb1"].drained = {"m3"}
    add(cluster, "m3")
    assert cluster.balancers["lb1"].sends_to == set(ALL.values())


@pytest.mark.parametrize(("etcd", "name"), [(0, "m1"), (3, "m1"), (3, "e2")])
@pytest.mark.parametrize("file_is_right", [False, True])
def test_etcd_servers_are_repaired_without_an_outage(
    tmp_path: Path, etcd: int, name: str, *, file_is_right: bool
) -> None:
    cluster = FakeControlPlane(tmp_path, masters=3, etcd=etcd)
    right, machine = cluster.lists(), cluster.machines["m2"]
    machine.lists = machine.lists[:1]
    cluster.balancers["lb1"].servers = {"m2": "10.0.0.2"}
    if not file_is_right:
        machine.files[ENVIRONMENT] = machine.lists[0]

    def systemctl(host: Host, argv: list[str], _: str) -> SshResult | None:
        if argv[-1] != "units.restart":
            return None
        return returned(error=cluster._start(cluster.machines[host.name], APISERVER, changed=True))

    cluster.fakes.ssh.programs.append(systemctl)
    assert add(cluster, name)["failed"] == {}
    assert (cluster.lists(), cluster.outages) == (right, [])
    assert [event for event in cluster.events if event.startswith("start")] == ["start m2 3"]


def test_an_api_server_that_has_only_a_removed_member_is_repaired(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, masters=3)
    right, machine = cluster.lists(), cluster.machines["m2"]
    machine.lists = ("https://10.0.0.9:2379",)
    machine.files[ENVIRONMENT] = machine.lists[0]
    assert add(cluster, "m2")["failed"] == {}
    assert cluster.lists() == right


def test_a_backend_that_answers_and_is_not_in_the_inventory_is_not_removed(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, "m4", masters=3, loadbalancer="local")
    cluster.machines["m4"].units.add(APISERVER)
    cluster.machines["m4"].lists = cluster.machines["m1"].lists
    cluster.balancers["w1"].servers["m4"] = "10.0.0.4"
    with pytest.raises(PreflightError, match="backends of w1: m4 answers"):
        add(cluster, "m1")
    assert cluster.events == []


def test_a_failed_repair_takes_no_master_out(tmp_path: Path) -> None:
    cluster = FakeControlPlane(tmp_path, masters=3)
    for balancer in cluster.balancers.values():
        balancer.servers = {"m1": "10.0.0.1"}
    cluster.balancers["lb2"].refuses = "a syntax error"
    assert "a syntax error" in add(cluster, "m1")["failed"]["m1"]
    assert cluster.balancers["lb1"].servers == ALL


def test_the_plan_names_the_file_of_the_load_balancers(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    cluster = FakeControlPlane(tmp_path, "m2", loadbalancer="local")
    plan = use_case.plan_masters(cluster.session(), cluster.new, allow_even=True, progress=lambda _: None)
    known = cluster.session().cluster
    plan_view.show(plan, known)
    assert "/etc/kube-lb/haproxy.cfg" in capsys.readouterr().out
    adopted = known.model_copy(
        update={"settings": known.settings.model_copy(update={"loadbalancer": "existing-local"})}
    )
    plan_view.show(
        plan.model_copy(update={"balancer_files": ("/etc/kube-lb/conf/kube-lb.conf",)}), adopted, verbose=True
    )
    shown = " ".join(capsys.readouterr().out.split())
    assert "/etc/kube-lb/conf/kube-lb.conf" in shown
    assert "on each worker and each master" in shown


@pytest.mark.parametrize("edited", [False, True])
def test_the_plan_is_refused_if_an_edit_of_a_load_balancer_cannot_be_kept(tmp_path: Path, *, edited: bool) -> None:
    cluster = FakeControlPlane(tmp_path, "m2")
    session = cluster.session()
    plan = use_case.plan_masters(session, cluster.new, allow_even=True, progress=lambda _: None)
    cluster.fakes.ssh.machines["lb2"].facts["edited"] = edited
    cluster.balancers["lb2"].refuses = "changed by hand"
    with pytest.raises(PreflightError, match=r"lb2: .*changed by hand") if edited else nullcontext():
        host_plans.check(session, plan)
    assert cluster.events == ["check lb2 m1,m2"] * edited
