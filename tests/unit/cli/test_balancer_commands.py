"""add-loadbalancer and remove-loadbalancer, and masters that are load balancers."""

from __future__ import annotations

import itertools
import re
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from scaler.control_plane.load_balancers import recipe as load_balancers
from scaler.control_plane.load_balancers.checks import with_checks
from scaler.control_plane.load_balancers.steps.install import install_balancers, undo_install
from scaler.engine import history
from scaler.engine.journal import Journal
from scaler.errors import PreflightError
from tests.fakes.control_plane import APISERVER, KEEPALIVED, FakeControlPlane
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened
from tests.unit.cli.load_balancers import bring_back, interrupt, lose, nginx, run, served
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.inventory import Cluster

    Build = Callable[..., FakeControlPlane]

VIP = "10.0.0.100"
ON_MASTERS = {"on_masters": True, "masters_are_loadbalancers": True}


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    numbers = itertools.count()

    def create(*standby: str, **more: Any) -> FakeControlPlane:
        (directory := tmp_path / str(next(numbers))).mkdir()
        plane = FakeControlPlane(directory, *(standby or ["lb3"]), **{"vip": True, **more})
        plane.fakes.ssh.programs.insert(0, partial(nginx, plane))
        return opened(plane, monkeypatch, directory)

    return create


def assert_balancers(plane: FakeControlPlane, *names: str) -> None:
    """Assert that exactly ``names`` are listed, serve all masters, and advertise to each other."""
    assert plane.groups()["loadbalancers"] == list(names) == sorted(plane.lb_hosts.running(VIP))
    for name in names:
        assert served(plane, name) == set(plane.groups()["masters"])
        assert set(plane.lb_hosts.vrrp[name].peers) >= {plane.host(each).address for each in names if each != name}
    assert plane.outages == []


@pytest.mark.parametrize("driver", ["haproxy", "nginx", "existing"])
def test_the_holder_of_the_vip_is_replaced(build: Build, driver: str) -> None:
    plane = build(loadbalancer=driver)
    assert run("add-loadbalancer lb3")["added"] == ["lb3"]
    assert_balancers(plane, "lb1", "lb2", "lb3")
    assert plane.holder == "lb1"
    assert run("remove-loadbalancer lb1")["removed"] == ["lb1"]
    assert_balancers(plane, "lb2", "lb3")
    assert (plane.holder, plane.groups()["standby"], plane.lb_hosts.vrrp["lb2"].peers) == (
        "lb2",
        ["lb1"],
        ["10.0.0.23"],
    )
    assert not run("add-loadbalancer lb3")["changed"]
    assert not run("remove-loadbalancer lb1")["changed"]


def test_the_plan_names_the_other_load_balancers_and_changes_nothing(build: Build) -> None:
    plane = build()
    text = invoke_cli("add-loadbalancer", "lb3", "--plan").output
    assert "load balancers 2 → 3" in text
    assert "lb1, lb2: set Keepalived's peers" in text
    assert "Rollback: automatic" in text
    assert {event.split()[0] for event in plane.events} == {"check"}


def test_a_single_keepalived_with_multicast_keeps_the_vip(build: Build) -> None:
    plane = build("lb2", "lb3", balancers=1)
    run("add-loadbalancer lb2 lb3")
    assert_balancers(plane, "lb1", "lb2", "lb3")
    assert (plane.holder, plane.lb_hosts.on_loopback) == ("lb1", set())


def test_a_host_that_hears_no_advertisements_does_not_start_keepalived(build: Build) -> None:
    plane = build()
    plane.lb_hosts.deaf.add("lb3")
    assert run("add-loadbalancer lb3", 9)["message"] == naming("lb3", "VRRP")
    assert_balancers(plane, "lb1", "lb2")


def test_a_load_balancer_that_was_down_cannot_take_the_vip_and_is_repaired(build: Build) -> None:
    plane = build()
    lose(plane, "lb1")
    advice, vrrp = run("add-loadbalancer lb3")["later"]["lb1"], plane.lb_hosts.vrrp
    assert vrrp["lb1"].priority < vrrp["lb3"].priority < vrrp["lb2"].priority
    bring_back(plane, "lb1")
    plane.holder = "lb2"
    run(re.findall(r"scaler (add-\S+ \w+)", advice)[0])
    assert_balancers(plane, "lb1", "lb2", "lb3")
    assert plane.holder == "lb2"


def test_all_load_balancers_are_lost_and_replaced(build: Build) -> None:
    plane = build()
    lose(plane, "lb1")
    lose(plane, "lb2")
    run("add-loadbalancer lb3")
    run("remove-loadbalancer lb1 lb2 --dead")
    assert_balancers(plane, "lb3")
    assert (plane.holder, plane.groups()["standby"]) == ("lb3", [])


@pytest.mark.parametrize("command", ["add-loadbalancer lb3", "remove-loadbalancer lb1 --dead"])
def test_a_holder_without_ssh_is_not_left_out(build: Build, command: str) -> None:
    plane = build()
    plane.fakes.ssh.machines["lb1"].unreachable = True
    assert run(command, 4)["hint"] == naming("lb1", "power")


@pytest.mark.parametrize(
    ("facts", "cause"),
    [
        ({"ports": {6443: "envoy.service"}}, "envoy.service"),
        ({"open_files": 1024}, "haproxy_maxconn: 462"),
        ({"ports": {80: "haproxy.service"}}, "scaler did not set it up"),
        ({"files": {"keepalived": "vrrp_instance db {}"}}, "keepalived"),
        ({"installed": True, "files": {"haproxy": "server x 10.0.0.77:6443"}}, "another cluster"),
        ({"installed": True, "ports": {8443: "haproxy.service"}}, "scaler remove-loadbalancer lb3"),
        ({"rules": {"iptables": ":INPUT DROP\n-A INPUT -p tcp -j ACCEPT"}}, "VRRP"),
        ({"rules": {"iptables": ":INPUT DROP\n-A INPUT -p 112 -j ACCEPT"}}, "TCP port 6443"),
        ({"links": [{"name": "eth0", "mtu": 1500, "addresses": ["10.0.0.23/27"]}]}, "10.0.0.23"),
    ],
)
def test_an_unsuitable_host_is_refused(build: Build, facts: dict[str, Any], cause: str) -> None:
    plane = build()
    plane.lb_hosts.facts["lb3"] = facts
    assert run("add-loadbalancer lb3", 4)["message"] == naming("lb3", cause)
    assert plane.events == []


@pytest.mark.parametrize(
    ("command", "shape", "code", "hint"),
    [
        ("add-loadbalancer w1", {}, 3, "standby"),
        ("add-loadbalancer m1", {}, 4, "nothing was changed"),
        ("add-loadbalancer lb3", {"vip": False, "balancers": 0}, 5, "scaler set-endpoint"),
        ("remove-loadbalancer lb1 lb2", {}, 5, "scaler add-loadbalancer"),
        ("remove-loadbalancer lb1", {"vip": False, "api_endpoint": "10.0.0.21:6443"}, 5, "scaler set-endpoint"),
        ("remove-loadbalancer lb1 --dead", {}, 4, "leave --dead out"),
    ],
)
def test_refusals(build: Build, command: str, shape: dict[str, Any], code: int, hint: str) -> None:
    plane = build(**shape)
    assert hint in run(command, code)["hint"]
    assert plane.events == []


@pytest.mark.parametrize("command", ["add-loadbalancer lb3", "remove-loadbalancer lb1"])
def test_the_load_balancer_of_another_installer_is_not_changed(build: Build, command: str) -> None:
    plane = build(loadbalancer="existing")
    plane.lb_hosts.facts["lb1"] = {"installed": False}
    assert str(run(command, 4)) == naming("lb1", "by hand")
    assert plane.events == []


def test_the_holder_stays_if_no_other_keepalived_runs(build: Build) -> None:
    plane = build()
    plane.machines["lb2"].units.remove(KEEPALIVED)
    run(re.findall(r"scaler ([^;]+) --cluster", run("remove-loadbalancer lb1", 4)["hint"])[0])
    run("remove-loadbalancer lb1")
    assert_balancers(plane, "lb2")


def test_a_former_load_balancer_is_reset_with_a_warning_about_its_clients(build: Build) -> None:
    plane = build()
    plane.balancers["lb3"] = plane.balancers["lb1"]
    plane.lb_hosts.facts["lb3"] = {"connections": [(6443, "10.0.0.41"), (6443, "127.0.0.1"), (22, "10.0.0.9")]}
    assert run("remove-loadbalancer lb3")["plan"]["warnings"] == ["lb3: its load balancer still has clients: w1"]
    assert plane.events == ["front removed lb3"]


def test_an_unlisted_holder_of_the_vip_is_not_reset(build: Build) -> None:
    plane = build()
    before = (plane.directory / "hosts.yml").read_text()
    run("add-loadbalancer lb3")
    (plane.directory / "hosts.yml").write_text(before)
    plane.holder = "lb3"
    assert "scaler add-loadbalancer lb3" in run("remove-loadbalancer lb3", 5)["hint"]


def test_a_master_stays_a_master(build: Build) -> None:
    plane = build(masters=3, on_masters=True)
    run("remove-loadbalancer m1")
    lose(plane, "m3")
    run("remove-loadbalancer m3 --dead")
    run("add-loadbalancer m1")
    assert (plane.groups()["masters"], plane.groups()["loadbalancers"]) == (["m1", "m2", "m3"], ["m2", "m1"])
    assert APISERVER in plane.machines["m1"].units


@pytest.mark.long
def test_new_masters_become_load_balancers_and_outlive_the_first(build: Build) -> None:
    plane = build("m2", "m3", **ON_MASTERS)
    plane.lb_hosts.missing["m3"] = {"keepalived"}
    assert run("add-master m2 m3", 4)["message"] == naming("m3", "keepalived", "--prepare")
    interrupt(plane, "put m3", "add-master m2 m3 --prepare")
    run("add-master m2 m3")
    assert_balancers(plane, "m1", "m2", "m3")
    lose(plane, "m1")
    assert "load balancers 3 → 2" in invoke_cli("remove-master", "m1", "--dead", "--allow-even", "--plan").output
    run("remove-master m1 --dead --allow-even")
    assert_balancers(plane, "m2", "m3")


@pytest.mark.parametrize(("masters", "dead"), [(1, ""), (3, "--dead")])
def test_the_replacement_of_a_master_becomes_a_load_balancer(build: Build, masters: int, dead: str) -> None:
    plane = build("m4", masters=masters, **ON_MASTERS)
    if dead:
        lose(plane, "m1")
    run(f"replace-master m1 m4 {dead}")
    assert_balancers(plane, *["m2", "m3"][: masters - 1], "m4")


def with_new_vip(plane: FakeControlPlane, vip: str = VIP) -> Cluster:
    """Check lb1 and lb3 for ``vip``, and return the cluster with them."""
    session, hosts = plane.session(), (plane.host("lb1"), plane.host("lb3"))
    settings = plane.settings.model_copy(update={"vip": vip, "api_endpoint": f"{vip}:6443"})
    target = session.cluster.model_copy(update={"settings": settings, "loadbalancers": hosts})
    with_checks(session, target, load_balancers.addition(target, hosts), progress=print)
    return target


def test_a_new_vip_is_set_up_checked_again_and_rolled_back(build: Build) -> None:
    plane = build(vip=False, balancers=1, api_endpoint="10.0.0.21:6443")
    for _ in range(2):
        install_balancers(plane.context, target := with_new_vip(plane), target.masters)
    assert (plane.lb_hosts.running(VIP), plane.outages) == (["lb1", "lb3"], [])
    for host in target.loadbalancers:
        undo_install(plane.context, target, host)
    assert (plane.lb_hosts.running(VIP), list(plane.balancers)) == ([], ["lb1"])


@pytest.mark.parametrize(
    ("vip", "cause"),
    [("10.0.0.99", "02:00:00:00:00:63"), ("10.0.0.41", "w1"), ("10.0.0.255", "subnet"), (VIP, "router id 117")],
)
def test_an_unusable_vip_is_refused(build: Build, vip: str, cause: str) -> None:
    plane = build(vip=False, balancers=1)
    plane.lb_hosts.neighbours["10.0.0.99"], plane.lb_hosts.adverts = "02:00:00:00:00:63", [("10.0.0.98", 117)]
    with pytest.raises(PreflightError, match=cause):
        with_new_vip(plane, vip)


def is_killed(plane: FakeControlPlane, command: str, number: int) -> bool:
    """Run ``command``, and kill it at its event ``number``, in the journal or on a host."""
    events, write = itertools.count(), Journal.on_event

    def count() -> None:
        if any(each.plan for each in history.runs("prod")) and next(events) >= number:
            raise KilledError

    def journal(*args: Any) -> None:
        count()
        write(*args)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(Journal, "on_event", journal)
        patched.setattr(plane, "heard", [lambda _: count()])
        try:
            run(command)
        except KilledError:
            plane.fakes.clock.sleep(1)
            return True
    return False


@pytest.mark.long
@pytest.mark.parametrize("way", [pytest.param("resume", marks=pytest.mark.long), "rollback"])
@pytest.mark.parametrize(
    ("command", "after"), [("add-loadbalancer lb3", ["lb1", "lb2", "lb3"]), ("remove-loadbalancer lb1", ["lb2"])]
)
def test_a_kill_at_each_event_is_resumed_or_rolled_back(build: Build, command: str, after: list[str], way: str) -> None:
    ends = set()
    for number in itertools.count():
        if not is_killed(plane := build(), command, number):
            break
        name = history.runs("prod")[-1].name
        undone = way == "rollback" and invoke_cli("runs", "rollback", name, "--yes").exit_code == 0
        if not undone:
            run(f"runs resume {name}")
        assert_balancers(plane, *(["lb1", "lb2"] if undone else after))
        assert not undone or plane.lb_hosts.vrrp["lb1"].peers == ["10.0.0.22"]
        ends.add(undone)
    assert ends == {False, way == "rollback"}
