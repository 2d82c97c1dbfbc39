"""The VIP can leave a load balancer that fails: SELinux allows Keepalived's check, and that check passes."""

from __future__ import annotations

import json
import re
import subprocess
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult
from scaler.errors import PreflightError, StepError
from scaler.init import recipe as init
from scaler.init.steps.first_hosts import WAIT_FOR_API
from scaler.nodes import host_checks
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.selinux import enforcing_host
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import opened
from tests.unit.cli.load_balancers import nginx, run
from tests.unit.status.collecting import add_dns, collect, messages

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.unit.host.sandbox import Sandbox

    Build = Callable[..., FakeControlPlane]


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def create(**shape: Any) -> FakeControlPlane:
        plane = FakeControlPlane(tmp_path, "lb3", "m4", vip=True, **shape)
        plane.fakes.ssh.programs.insert(0, partial(nginx, plane))
        add_dns(plane)
        return opened(plane, monkeypatch, tmp_path)

    return create


@pytest.fixture
def rhel(tmp_path: Path) -> Sandbox:
    return enforcing_host(tmp_path / "rhel")


def confine(plane: FakeControlPlane, name: str, rhel: Sandbox, *programs: str) -> None:
    """Give a fake host the policy that the real script reads in ``rhel``."""
    facts = rhel.read("system.read", balancers=programs, joins=True)
    policy = {"selinux": facts["selinux"]}
    plane.lb_hosts.facts[name] = policy
    plane.fakes.ssh.machines[name].facts.update(policy, balancers=dict.fromkeys(programs, "2.6"))


@pytest.mark.parametrize(
    ("program", "port", "needed"),
    [
        ("haproxy", 6443, {"haproxy_connect_any", "keepalived_connect_any"}),
        ("haproxy", 8443, {"haproxy_connect_any"}),
        ("nginx", 6443, {"httpd_can_network_connect", "keepalived_connect_any", "http_port_t"}),
        ("nginx", 9443, {"httpd_can_network_connect", "keepalived_connect_any", "http_port_t"}),
        ("nginx", 10005, {"httpd_can_network_connect", "keepalived_connect_any"}),
    ],
)
def test_init_prints_one_command_with_all_that_selinux_must_allow(
    build: Build, rhel: Sandbox, program: str, port: int, needed: set[str]
) -> None:
    plane = build(loadbalancer=program, masters=1)
    cluster = plane.session().cluster
    settings = cluster.settings.model_copy(update={"api_endpoint": f"10.0.0.100:{port}"})
    cluster = cluster.model_copy(update={"settings": settings})

    def check() -> None:
        confine(plane, "lb1", rhel, program, "keepalived")
        host_checks.check_and_find_edited_balancers(plane.fakes.ssh, cluster, init.plan(cluster), set())

    with pytest.raises(PreflightError, match="lb1") as refused:
        check()
    command = refused.value.message.partition("→")[2]
    assert set(re.findall(r"\w+_\w+", command)) == needed
    subprocess.run(["sh", "-c", command], env={"PATH": str(rhel.root / "bin")}, check=True)
    check()


def test_the_remedy_installs_semanage_if_it_is_missing(build: Build, rhel: Sandbox) -> None:
    plane = build(loadbalancer="nginx")
    rhel.stand_in("semanage", "*) exit 127;;")
    confine(plane, "lb3", rhel, "nginx", "keepalived")
    assert run("add-loadbalancer lb3", 4)["message"] == naming("lb3", "policycoreutils-python-utils", "http_port_t")
    rhel.stand_in("getenforce", "*) echo Permissive;;")
    confine(plane, "lb3", rhel, "nginx", "keepalived")
    run("add-loadbalancer lb3")


def test_a_worker_with_its_own_load_balancer_is_refused(build: Build, rhel: Sandbox) -> None:
    confine(build(), "m4", rhel, "haproxy")
    assert run("add-node m4", 4)["message"] == naming("m4", "setsebool -P haproxy_connect_any on")


def test_a_running_load_balancer_is_reported_and_blocks_nothing(build: Build, rhel: Sandbox) -> None:
    plane = build()
    rhel.write("haproxy_connect_any")
    confine(plane, "lb2", rhel, "haproxy", "keepalived")
    plane.lb_hosts.checks["lb2"] = "fails"
    assert messages(collect(plane)) == [naming("lb2", "Keepalived")]
    assert run("add-loadbalancer lb3")["later"] == {"lb2": naming("setsebool -P keepalived_connect_any on")}
    run("add-master m4 --allow-even")
    run("remove-loadbalancer lb1")


@pytest.mark.parametrize("state", ["fails", "disabled"])
def test_a_new_load_balancer_whose_check_does_not_pass_is_reset(build: Build, state: str) -> None:
    plane = build()
    plane.lb_hosts.checks["lb3"] = state
    assert run("add-loadbalancer lb3", 9)["message"] == naming("lb3", "journalctl -u keepalived")
    assert plane.lb_hosts.running("10.0.0.100") == ["lb1", "lb2"]
    plane.lb_hosts.checks["lb3"] = "unknown"
    run("add-loadbalancer lb3")


def test_add_master_finishes_after_the_check_is_repaired(build: Build) -> None:
    plane = build(on_masters=True, masters_are_loadbalancers=True)
    plane.lb_hosts.checks["m4"] = "fails"
    assert run("add-master m4 --allow-even", 9)["message"] == naming("m4", "Keepalived")
    plane.lb_hosts.checks.clear()
    run("add-master m4 --allow-even")
    assert "m4" in plane.groups()["loadbalancers"]


def test_init_verifies_the_check_once_the_api_answers(build: Build) -> None:
    plane = build(masters=1)
    plane.lb_hosts.checks["lb2"] = "fails"
    with pytest.raises(StepError, match="lb2: Keepalived"):
        WAIT_FOR_API.apply(plane.context, plane.context.cluster.masters)


def test_status_waits_for_a_check_that_recovers(build: Build) -> None:
    plane = build()
    states = iter(["fails", "fails", "passes"])

    def recover(host: Host, argv: list[str], _: str) -> SshResult | None:
        if host.name == "lb2" and argv[-1] == "balancers.keepalived.read":
            return SshResult(0, json.dumps({"state": next(states)}), "")
        return None

    plane.fakes.ssh.programs.insert(0, recover)
    assert messages(collect(plane)) == []
    assert list(states) == []


def test_apply_restores_only_the_files_that_break_the_check(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = WholeCluster(tmp_path)
    opened(cluster, monkeypatch, tmp_path)
    files = cluster.files_on_hosts

    def break_check(*_: object) -> None:
        cluster.lb_hosts.checks = dict.fromkeys(files.hosts_running("4321"), "fails")

    cluster.fakes.ssh.programs.insert(0, break_check)
    cluster.role_variables = {name: {"haproxy_maxconn": 4321} for name in ("lb1", "lb2")}
    assert run("apply", 9)["message"] == naming("lb2", "Keepalived")
    assert not files.hosts_with("4321")

    cluster.fakes.ssh.programs.remove(break_check)
    cluster.lb_hosts.checks["lb1"] = "fails"
    run("apply")
    assert "lb1" in files.hosts_running("4321")


@pytest.mark.parametrize("interface", ["kube-ipvs0", "kube-dummy-if", "lo"])
def test_an_interface_for_services_does_not_hold_the_vip(
    build: Build, monkeypatch: pytest.MonkeyPatch, interface: str
) -> None:
    plane = build()
    addresses = plane._addresses
    line = f"1: {interface}    inet 10.0.0.100/32 scope global {interface}\n"
    monkeypatch.setattr(plane, "_addresses", lambda host: f"{addresses(host)}\n{line}")
    assert [balancer.name for balancer in collect(plane).balancers if balancer.vip] == ["lb1"]
    run("remove-loadbalancer lb1")
