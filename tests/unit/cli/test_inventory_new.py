"""The API endpoint, DNS and hosts of a new inventory."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest
from pydantic import SecretStr
from typer.testing import CliRunner

from scaler.cli import inventory as command
from scaler.cli.main import app
from scaler.control_plane.add import recipe as add_master
from scaler.init import recipe as init
from scaler.inventory import reading
from tests.messages import naming
from tests.unit import examples
from tests.unit.cli.inventories import invoke_cli

if TYPE_CHECKING:
    from pathlib import Path

THREE = ("--masters", "192.0.2.11,192.0.2.12,192.0.2.13")
SINGLE = "api_endpoint 192.0.2.11:6443 is m1's own address, so m1 is a single point of failure"


@pytest.mark.ansible
def test_several_masters_without_a_shared_endpoint_get_a_warning(tmp_path: Path) -> None:
    done = invoke_cli("new", str(tmp_path / "prod"), *THREE)
    assert (done.exit_code, f"later: {SINGLE}" in done.stdout, "--vip" in done.stdout) == (0, True, True)
    assert f"later: {SINGLE}" in invoke_cli("check", "--cluster", str(tmp_path / "prod")).stdout


@pytest.mark.parametrize(("endpoint", "warns"), [("192.0.2.11:6443", True), ("192.0.2.10:6443", False)])
def test_the_plan_of_add_master_warns_if_the_endpoint_is_one_master(endpoint: str, *, warns: bool) -> None:
    cluster = examples.cluster(settings=examples.settings(api_endpoint=endpoint))
    states = dict.fromkeys(("n1", "n2"), add_master.MasterState.NEW)
    plan = add_master.plan(cluster, examples.state(), cluster.standby, states, voters=["m1"], allow_even=False)
    assert any(SINGLE in str(each) for each in plan.warnings) is warns


@pytest.mark.ansible
@pytest.mark.parametrize(
    ("options", "endpoint", "balancers"),
    [
        (("--vip", "192.0.2.10"), "192.0.2.10:8443", ["m1", "m2", "m3"]),
        (("--set", "vip=192.0.2.10", "--loadbalancers", "192.0.2.8,192.0.2.9"), "192.0.2.10:6443", ["lb1", "lb2"]),
        (("--vip", "192.0.2.10", "--loadbalancers", "192.0.2.11,192.0.2.12"), "192.0.2.10:8443", ["m1", "m2"]),
        (("--set", "api_endpoint=api.example.com:443"), "api.example.com:443", []),
    ],
)
def test_masters_get_a_shared_endpoint(
    tmp_path: Path, options: tuple[str, ...], endpoint: str, balancers: list[str]
) -> None:
    done = invoke_cli("new", str(tmp_path / "prod"), *THREE, *options, "--output", "json")
    assert json.loads(done.stdout)["data"]["warnings"] == []
    cluster = reading.read(tmp_path / "prod")
    assert (cluster.settings.api_endpoint, [host.name for host in cluster.loadbalancers]) == (endpoint, balancers)
    assert cluster.settings.masters_are_loadbalancers is (balancers == ["m1", "m2", "m3"])


@pytest.mark.ansible
@pytest.mark.parametrize("options", [(), ("--vip", "192.0.2.10")])
def test_a_single_load_balancer_is_no_reason_to_add_listed_masters(tmp_path: Path, options: tuple[str, ...]) -> None:
    done = invoke_cli("new", str(tmp_path / "prod"), *THREE, "--loadbalancers", "192.0.2.9", *options)
    assert "lb1 is a single point of failure" in done.output
    assert "add-master m2 m3" in done.output
    assert "add-master HOST" not in done.output


@pytest.mark.ansible
def test_on_a_terminal_several_masters_are_prompted_for_a_vip(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(command, "sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: True)))
    answers = f"{THREE[1]}\n\n\n192.0.2.10\n"
    done = CliRunner().invoke(app, ["inventory", "new", str(tmp_path / "prod")], input=answers)
    assert "API endpoint: 192.0.2.10:8443" in done.stdout, done.output


@pytest.mark.ansible
@pytest.mark.parametrize(("version", "coredns"), [("1.20", "v1.10.1"), ("1.34", "v1.12.1")])
def test_a_new_cluster_gets_a_coredns_for_its_version(tmp_path: Path, version: str, coredns: str) -> None:
    done = invoke_cli(
        "new", str(tmp_path / "prod"), "--masters", "192.0.2.11", "--set", f"kubernetes_version={version}"
    )
    cluster = reading.read(tmp_path / "prod")
    assert cluster.settings.coredns_image == f"registry.k8s.io/coredns/coredns:{coredns}"
    assert done.stdout == naming("defaults", cluster.settings.kubernetes_version, "group_vars/all.yml")
    assert (init.plan(cluster).warnings, "warning" in done.stdout) == ((), False)


def test_the_plan_of_init_warns_if_the_cluster_gets_no_dns() -> None:
    assert init.plan(examples.cluster()).warnings[0] == naming("coredns_image", "DNS")


@pytest.mark.ansible
def test_hosts_can_have_dns_names_and_another_address_in_the_cluster(tmp_path: Path, dns: dict[str, list[str]]) -> None:
    dns["w1.example.com"] = ["192.0.2.21"]
    hosts = (
        "--masters",
        "m1=ssh.example.com",
        "--workers",
        "W1.example.com,007=192.0.2.7",
        "--node-ip",
        "m1=192.0.2.11",
    )
    done = invoke_cli("new", str(tmp_path / "prod"), *hosts, "--set", "ansible_password=0123")
    assert done.exit_code == 0, done.output
    cluster = reading.read(tmp_path / "prod")
    assert {name: (host.connection.address, host.address) for name, host in cluster.hosts().items()} == {
        "m1": ("ssh.example.com", "192.0.2.11"),
        "w1.example.com": ("w1.example.com", "192.0.2.21"),
        "007": ("192.0.2.7", "192.0.2.7"),
    }
    assert cluster.settings.api_endpoint == "192.0.2.11:6443"
    assert cluster.masters[0].connection.password == SecretStr("0123")


def test_a_node_ip_of_an_unknown_host_is_refused(tmp_path: Path) -> None:
    done = invoke_cli("new", str(tmp_path / "prod"), *THREE, "--node-ip", "m4=192.0.2.14")
    assert (done.exit_code, done.stderr, list(tmp_path.iterdir())) == (3, naming("no host m4"), [])


@pytest.mark.parametrize("version", ["1.28.15", "1.34"])
@pytest.mark.parametrize(
    ("options", "source"), [((), "store"), (("--set=runtime_source=distribution",), "distribution")]
)
def test_the_runtime_comes_from_the_store_unless_the_distribution_is_requested(
    tmp_path: Path, version: str, options: tuple[str, ...], source: str
) -> None:
    invoke_cli("new", str(tmp_path / "prod"), *THREE, f"--set=kubernetes_version={version}", *options)
    assert reading.read(tmp_path / "prod").settings.runtime_source == source
