"""Changes of the control plane while a load balancer is down, and its return."""

from __future__ import annotations

import json
import re
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.playbooks import Lost
from scaler.clients.ssh import LoginError
from tests.fakes.certificates import CertifiedCluster
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.reboots import FakeReboots
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.load_balancers import at, bring_back, interrupt, lose, nginx, run, served, stop

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.inventory import Host

    Build = Callable[..., FakeControlPlane]

REPLACE, REPLACED = "replace-master m1 m4 --dead", {"m2", "m3", "m4"}


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def create(command: str = "", **more: Any) -> FakeControlPlane:
        shape = {"masters": 3, "vip": True, "etcd": 3 * ("etcd" in command), **more}
        new = "e4" if shape["etcd"] else "m4"
        plane = CertifiedCluster(tmp_path, **shape) if "certs" in command else FakeControlPlane(tmp_path, new, **shape)
        machines = plane.fakes.ssh.machines
        plane.fakes.ssh.programs.insert(0, partial(nginx, plane))
        plane.fakes.playbooks.fail = lambda _, name: Lost("no answer") if machines[name].unreachable else ""
        if "reboot" in command:
            FakeReboots(plane)
        if "--dead" in command:
            lose(plane, "m1")
        return opened(plane, monkeypatch, tmp_path)

    return create


def follow(advice: str) -> None:
    run(re.findall(r"scaler (add-master \w+)", advice)[0])


@pytest.mark.parametrize(
    ("command", "fault", "shape"),
    [
        (REPLACE, lose, {}),
        (REPLACE, stop, {}),
        (REPLACE, lose, {"loadbalancer": "nginx", "vip": False}),
        (REPLACE, stop, {"loadbalancer": "nginx"}),
        (REPLACE, lose, {"loadbalancer": "existing"}),
        (REPLACE, stop, {"loadbalancer": "existing"}),
        ("replace-master m1 m4", lose, {}),
        ("remove-master m1 --dead --allow-even", lose, {}),
        ("remove-master m1 --allow-even", stop, {}),
        ("add-master m4 --allow-even", lose, {}),
        ("add-etcd e4 --allow-even", lose, {}),
        ("remove-etcd e3 --allow-even", lose, {}),
        ("certs renew m3 --all", lose, {}),
        ("reboot m3", lose, {}),
    ],
)
def test_a_change_leaves_it_out_and_the_advice_updates_it(
    build: Build, command: str, fault: Callable[..., None], shape: dict[str, Any]
) -> None:
    plane = build(command, **shape)
    fault(plane, "lb1")
    data = run(command)
    masters = set(plane.groups()["masters"])
    assert naming("lb1", "left out", "scaler add-master") in data["plan"]["warnings"]
    assert data["later"]["lb1"] == naming("left out", "scaler add-master")
    assert (served(plane, "lb1"), served(plane, "lb2"), plane.outages) == ({"m1", "m2", "m3"}, masters, [])
    bring_back(plane, "lb1")
    follow(data["later"]["lb1"])
    assert served(plane, "lb1") == masters


def test_a_load_balancer_that_is_lost_for_good_is_deleted_from_the_inventory(build: Build) -> None:
    plane = build(REPLACE)
    lose(plane, "lb1")
    advice = run("remove-master m1 --dead --allow-even")["later"]["lb1"]
    run(re.findall(r"scaler (remove-loadbalancer lb1 --dead)", advice)[0])
    assert ("lb1" in run("add-master m4")["later"], served(plane, "lb2")) == (False, REPLACED)


@pytest.mark.parametrize("vip", [True, False])
@pytest.mark.parametrize("command", [REPLACE, "certs renew m3 --all", "reboot m3"])
def test_one_with_clients_and_without_ssh_is_refused_until_it_is_off(build: Build, command: str, *, vip: bool) -> None:
    plane = build(command, vip=vip)
    plane.fakes.ssh.machines["lb1"].unreachable = True
    assert run(command, 7)["hint"] == naming("lb1", "power")
    assert plane.events == []
    lose(plane, "lb1")
    run(command)


def test_a_standby_without_ssh_is_left_out(build: Build) -> None:
    build(REPLACE).fakes.ssh.machines["lb2"].unreachable = True
    assert "lb2" in run(REPLACE)["later"]


@pytest.mark.parametrize("command", [REPLACE, "add-master m4 --allow-even"])
def test_the_refusal_names_all_load_balancers_if_none_serves(build: Build, command: str) -> None:
    plane = build(command)
    lose(plane, "lb1")
    lose(plane, "lb2")
    assert run(command, 7)["hint"] == naming("lb1", "lb2")
    assert plane.events == []


@pytest.mark.parametrize(
    "event", ["put lb2", "put lb1", "drain lb2 m2", "ready lb1 m2", "check lb2", "start m4", "put lb2 m2,m3,m4"]
)
def test_the_holder_of_the_vip_is_lost_during_the_run(build: Build, event: str) -> None:
    plane = build(REPLACE)
    at(plane, event, lambda: lose(plane, "lb1"))
    assert "lb1" in run(REPLACE)["later"]
    assert (served(plane, "lb2"), plane.outages) == (REPLACED, [])


def test_a_configuration_that_stops_the_standby_does_not_reach_the_holder(build: Build) -> None:
    plane = build(REPLACE)
    at(plane, "put lb2", lambda: stop(plane, "lb2"))
    run(REPLACE, 9)
    assert plane.balancers["lb1"].reloads == 0


@pytest.mark.parametrize(("event", "again"), [("put lb2", REPLACE), ("put lb2 m2,m3,m4", "runs resume")])
def test_no_api_server_restarts_behind_one_that_returns_during_the_run(build: Build, event: str, again: str) -> None:
    plane = build(REPLACE)
    lose(plane, "lb1")
    at(plane, event, lambda: bring_back(plane, "lb1"))
    assert "lb1" in run_json(*REPLACE.split(), "--yes")["error"]["message"]
    run(again)
    assert (served(plane, "lb1"), served(plane, "lb2"), plane.outages) == (REPLACED, REPLACED, [])


@pytest.mark.parametrize("way", ["resume", "rollback"])
@pytest.mark.parametrize(
    ("command", "event"),
    [
        ("add-master m4 --allow-even", "check lb2"),
        ("remove-master m3 --allow-even", "put lb1"),
        ("certs renew m3 --all", "ready lb1"),
    ],
)
def test_an_interrupted_run_ends_without_it(build: Build, command: str, event: str, way: str) -> None:
    plane = build(command)
    interrupt(plane, event, command)
    lose(plane, "lb1")
    [unfinished] = json.loads(invoke_cli("runs", "list", "--output", "json").stdout)["data"]["runs"]
    data = run(f"runs {way} {unfinished['run']}")
    assert naming("lb1", "left out", "scaler add-master") in data["plan"]["warnings"]
    assert data["later"]["lb1"] == naming("left out", "scaler add-master")
    assert served(plane, "lb2") == set(plane.groups()["masters"])


@pytest.mark.long
def test_stale_backends_are_shown_and_refuse_a_reboot(build: Build) -> None:
    plane = build(REPLACE)
    lose(plane, "lb1")
    FakeReboots(plane)
    run(REPLACE)
    bring_back(plane, "lb1")
    problems = [each for each in run_json("status")["data"]["problems"] if "lb1" in each["message"]]
    assert {each["next"] for each in problems} == {"repair it: scaler add-master m4 --cluster prod"}
    follow(run("reboot m3", 4)["hint"])
    run("reboot m3")


def test_stale_backends_do_not_block_a_renewal(build: Build) -> None:
    plane = build("certs")
    plane.balancers["lb1"].servers["m9"] = "10.0.0.9"
    [warning] = run("certs renew m3 --all")["plan"]["warnings"]
    follow(warning)
    assert served(plane, "lb1") == {"m1", "m2", "m3"}


@pytest.mark.long
def test_certificates_are_renewed_without_the_load_balancer_of_a_lost_master(build: Build) -> None:
    plane = build("certs", on_masters=True)
    lose(plane, "m1")
    assert run("certs renew m3 --all")["later"]["m1"] == naming("scaler add-master")


@pytest.mark.parametrize("command", ["reboot m3", "remove-master m3 --allow-even"])
def test_the_last_load_balancer_that_serves_stays(build: Build, command: str) -> None:
    plane = build(command, on_masters=True)
    stop(plane, "m1")
    stop(plane, "m2")
    assert run(command, 5)["message"] == naming("m3", "m1", "m2")
    assert plane.events == []


@pytest.mark.parametrize(("driver", "fault"), [("haproxy", lose), ("local", lose), ("local", stop)])
def test_a_worker_that_is_down_does_not_block_a_repair(build: Build, driver: str, fault: Callable[..., None]) -> None:
    plane = build(REPLACE, workers=2, vip=False, loadbalancer=driver, balancers=int(driver != "local"))
    fault(plane, "w1")
    assert ("scaler add-master m2" in run(REPLACE)["later"].get("w1", "")) == (driver == "local")
    assert set(plane.groups()["masters"]) == REPLACED


@pytest.mark.parametrize("command", [REPLACE, "reboot m2"])
def test_the_plan_lists_no_change_of_a_load_balancer_that_is_left_out(build: Build, command: str) -> None:
    lose(build(command), "lb2")
    changes = invoke_cli(*command.split(), "--plan").stdout.partition("Changes on existing hosts")[2]
    assert re.findall(r"(?m)^  (lb.*?):", changes) == ["lb1"]


def build_with_local_balancers(build: Build) -> FakeControlPlane:
    return build(workers=2, vip=False, loadbalancer="local", balancers=0)


def test_a_ready_worker_without_ssh_keeps_stale_backends_so_the_change_is_not_done(build: Build) -> None:
    plane = build_with_local_balancers(build)
    plane.fakes.ssh.machines["w1"].unreachable = True
    error = run("remove-master m3 --allow-even", 2)
    assert (error["message"], served(plane, "w1")) == (naming("w1", "old backends"), {"m1", "m2", "m3"})
    plane.fakes.ssh.machines["w1"].unreachable = False
    follow(error["hint"])
    assert served(plane, "w1") == {"m1", "m2"}


def test_a_worker_that_begins_to_refuse_the_login_during_the_run_is_not_down(build: Build) -> None:
    plane = build_with_local_balancers(build)

    def refuse(host: Host, _argv: list[str], _stdin: str) -> None:
        if host.name == "w2":
            raise LoginError("w2: the key is not accepted")

    def lock_out() -> None:
        plane.fakes.ssh.programs.insert(0, refuse)
        plane.fakes.playbooks.fail = lambda _, name: Lost("Permission denied") if name == "w2" else ""

    at(plane, "put w1 m1,m2", lock_out)
    assert run("remove-master m3 --allow-even", 9)["message"] == naming("w2", "Permission denied")
    assert "m3" in plane.etcd.voters
