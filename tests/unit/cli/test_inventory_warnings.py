"""scaler inventory check names networks that cannot work and files that nothing reads, and refuses neither."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.errors import InputError
from scaler.init import planning as init
from scaler.network import cidr_checks
from scaler.session.session import read_cluster
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

VARIABLES = {
    "cluster_name": "prod",
    "kubernetes_version": "1.30.4",
    "etcd_version": "3.5.9",
    "api_endpoint": "198.51.100.1:6443",
    "pod_cidr": "10.244.0.0/16",
    "service_cidr": "10.96.0.0/16",
    "cluster_dns": "10.96.0.10",
}
PAIRS = {"pod_cidr": "10.244.0.0/16,fd00:2::/56", "service_cidr": ["10.96.0.0/16", "fd00:1::/112"]}
ADOPTED = {"masters_from_reference": True}
IPV6 = {"pod_cidr": "fd00:2::/56", "pod_cidr_node_mask": 64, "service_cidr": "fd00:1::/112", "cluster_dns": "fd00:1::a"}


def write(directory: Path, files: dict[str, str], standby: int = 0, **variables: object) -> None:
    hosts = {
        "masters": {"hosts": {"m1": {"ansible_host": "192.0.2.11"}}},
        "workers": {"hosts": {"w1": {"ansible_host": "192.0.2.21"}}},
        "standby": {"hosts": {f"s{n}": {"ansible_host": f"198.18.{n // 200}.{n % 200 + 1}"} for n in range(standby)}},
        "empty": {},
    }
    usual = {"hosts.yml": json.dumps(hosts), "group_vars/all.yml": json.dumps(VARIABLES | variables)}
    for name, text in (usual | files).items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def run(verb: str, place: Path, exit_code: int = 0) -> Any:
    done = CliRunner().invoke(app, ["inventory", verb, "--cluster", str(place), "--output", "json"])
    assert done.exit_code == exit_code, done.output
    return json.loads(done.stdout)


@pytest.mark.parametrize(
    ("variables", "words"),
    [
        ({"pod_cidr": "192.0.0.0/16"}, ("pod_cidr", "192.0.0.0/16", "m1", "w1")),
        ({"service_cidr": "192.0.2.16/28", "cluster_dns": "192.0.2.18"}, ("service_cidr", "w1")),
        ({"api_endpoint": "10.244.0.1:6443"}, ("pod_cidr", "api_endpoint")),
        ({"pod_cidr": "fd00:2::/56", "pod_cidr_node_mask": 64, **ADOPTED}, ("pod_cidr", "IPv6", "IPv4")),
        ({**PAIRS, "pod_cidr_node_mask_ipv6": 56}, ("fd00:2::/56", "pod_cidr_node_mask_ipv6")),
        ({"standby": 501}, ("pod_cidr", 256, 503)),
    ],
)
def test_a_network_that_cannot_work_is_named(tmp_path: Path, variables: Any, words: tuple[object, ...]) -> None:
    write(tmp_path, {}, **variables)
    assert run("check", tmp_path)["data"]["warnings"] == [naming(*words)]


def test_a_pod_network_for_a_single_node_is_named_before_a_second_host_is_listed(tmp_path: Path) -> None:
    write(tmp_path, {}, 0, **PAIRS | {"pod_cidr": "10.244.0.0/16,fd00:2::/64"})
    cluster = read_cluster(str(tmp_path)).model_copy(update={"workers": ()})
    assert list(cidr_checks.warnings(cluster)) == [naming("fd00:2::/64", "pod_cidr_node_mask_ipv6")]


def test_both_oversized_networks_are_reported(tmp_path: Path) -> None:
    write(tmp_path, {}, pod_cidr="10.244.0.0/16,fd00:2::/40", service_cidr="10.96.0.0/16,fd00:1::/64")
    assert run("check", tmp_path, 3)["error"]["message"].splitlines() == [naming("fd00:2::/40"), naming("fd00:1::/64")]


def test_an_ipv6_only_cluster_gets_no_advice_to_use_ipv6(tmp_path: Path) -> None:
    write(tmp_path, {}, 0, **IPV6)
    assert run("check", tmp_path, 3)["data"]["warnings"] == []


def test_init_refuses_an_ipv6_only_cluster_before_it_uses_a_client(tmp_path: Path) -> None:
    write(tmp_path, {}, 0, **IPV6)
    session: Any = SimpleNamespace(cluster=read_cluster(str(tmp_path)))
    with pytest.raises(InputError, match="IPv6-only"):
        init.prepare(session, progress=print)


def test_a_node_of_the_other_address_family_is_named(tmp_path: Path) -> None:
    write(tmp_path, {"host_vars/w1.yml": "node_ip: fd00::22"})
    assert run("check", tmp_path)["data"]["warnings"] == [naming("w1", "fd00::22", "IPv4")]


def test_ssh_over_ipv6_and_a_pod_cidr_for_each_host_get_no_warning(tmp_path: Path) -> None:
    write(tmp_path, {}, standby=254)
    hosts = tmp_path / "hosts.yml"
    hosts.write_text(hosts.read_text().replace('"192.0.2.21"', '"2001:db8::21", "node_ip": "192.0.2.21"'))
    assert run("check", tmp_path)["data"]["warnings"] == []


@pytest.mark.parametrize("variables", [PAIRS, {"pod_cidr": "10.0.0.0/8", **ADOPTED}])
def test_pairs_and_an_adopted_cluster_with_services_among_pods_pass(tmp_path: Path, variables: Any) -> None:
    write(tmp_path, {"host_vars/w1.yml": "node_ip6: fd00::21"}, **variables)
    assert run("check", tmp_path)["data"]["warnings"] == []


@pytest.mark.parametrize(
    ("variables", "word"),
    [
        (IPV6, "IPv6-only"),
        (IPV6 | {"pod_cidr_node_mask": 24}, "IPv6-only"),
        ({"pod_cidr": "fd00:2::/56,10.244.0.0/16"}, "IPv6 first"),
        ({"pod_cidr": "10.244.0.0/16,10.245.0.0/16"}, "pod_cidr"),
        ({"pod_cidr": "10.244.0.0/16"}, "pair"),
        ({"pod_cidr": "10.244.0.0/16,fd00:1::/56"}, "overlap"),
        ({"pod_cidr": "10.244.0.0/16,fd00:2::/40"}, "fd00:2::/40"),
        ({"pod_cidr": "10.244.0.0/16,fd00:2::/112"}, "pod_cidr_node_mask_ipv6"),
        ({"service_cidr": "10.96.0.0/16,fd00:1::/64"}, "fd00:1::/64"),
        ({"cluster_dns": "fd00:1::a"}, "cluster_dns"),
        ({"api_endpoint": "[fd00::1]:6443"}, "api_endpoint"),
        ({"kubernetes_version": "1.20.2"}, "1.20.2"),
        ({"node_ip6": "fe80::1"}, "node_ip6"),
        ({"node_ip6": "fd00::1"}, "both m1 and w1"),
    ],
)
def test_address_families_that_cannot_work_are_refused(tmp_path: Path, variables: Any, word: str) -> None:
    write(tmp_path, {}, **(PAIRS | variables))
    assert word in run("check", tmp_path, 3)["error"]["message"]


@pytest.mark.parametrize("verb", ["check", "show"])
@pytest.mark.parametrize(
    ("file", "text", "near"),
    [
        ("hosts.yaml", "{}", "hosts.yml"),
        ("inventory.ini", "", "hosts.yml"),
        ("group_vars/worker.yml", "x_a: 1", "workers"),
        ("group_vars/workers.ylm", "x_a: 1", "workers.yml"),
        ("group_vars/w1.yml", "x_a: 1", "host_vars/w1.yml"),
        ("host_vars/w11.yml", "x_a: 1", "w1"),
        ("host_vars/W1.yml", "x_a: 1", "w1"),
        ("host_vars/README", "One sentence.", "ignored"),
        ("group_vars/retired.yml", "a: [", "ignored"),
        ("group_vars/retired.yml", "[" * 200, "ignored"),
    ],
    ids=lambda text: text[:25],
)
def test_an_ignored_file_is_named(tmp_path: Path, verb: str, file: str, text: str, near: str) -> None:
    write(tmp_path, {file: text})
    assert run(verb, tmp_path)["data"]["warnings"] == [naming(file, near)]


def test_files_of_empty_groups_backups_and_files_of_other_inventories_get_no_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    broken = dict.fromkeys(("group_vars/empty.yml", "group_vars/all.yml.bak", "work/host_vars/db1.yml"), "a: [")
    write(tmp_path, broken | {"group_vars/loadbalancers.yml": "x_a: 1"})
    monkeypatch.chdir(tmp_path / "work")
    assert run("check", tmp_path)["data"]["warnings"] == []


def test_many_ignored_files_are_counted(tmp_path: Path) -> None:
    write(tmp_path, {f"host_vars/old{n}.yml": "" for n in range(100)})
    assert run("check", tmp_path)["data"]["warnings"][10:] == [naming(90)]


@pytest.mark.long
def test_a_program_decides_which_files_belong_to_a_host(tmp_path: Path) -> None:
    output = json.dumps({"masters": ["m1"], "_meta": {"hostvars": {"m1": {"ansible_host": "192.0.2.11"}}}})
    write(tmp_path, {"list": f"#!/bin/sh\necho '{output}'", "host_vars/README": "Text.", "host_vars/m1": "x_a: 1"})
    (tmp_path / "list").chmod(0o755)
    assert run("check", tmp_path / "list")["data"]["warnings"] == [naming("host_vars/README")]
    (tmp_path / "host_vars/m1").write_text("ansible_user: 010")
    assert run("check", tmp_path / "list", 3)["error"]["message"] == naming("host_vars/m1:1")


def test_hosts_without_an_ssh_key_are_shown_as_ranges(tmp_path: Path) -> None:
    write(tmp_path, {}, standby=200)
    assert "m1, w1, s[0:199]\n" in CliRunner().invoke(app, ["inventory", "check", "-c", str(tmp_path)]).stdout
    assert run("check", tmp_path)["data"]["todo"][0]["what"] == naming("s77")


@pytest.mark.parametrize("text", ["", "[masters]\n", "[control]\nm1\n"])
def test_an_ini_file_without_masters_lacks_no_variables_and_gets_advice_in_ini(tmp_path: Path, text: str) -> None:
    write(tmp_path, {"hosts.ini": text})
    (tmp_path / "hosts.yml").unlink()
    result = run("show", tmp_path, 3)
    assert result["data"]["missing_variables"] == []
    assert "[masters:children]" in result["error"]["hint"]


@pytest.mark.parametrize(
    ("variable", "value", "is_ignored"),
    [
        ("ansible_become_flags", "-i", True),
        ("ansible_become_exe", "sudo su -", True),
        ("ansible_sudo_user", "admin", True),
        ("ansible_become", False, True),
        ("ansible_become", True, False),
        ("ansible_become_flags", "-H -S", False),
        ("ansible_become_exe", "/usr/bin/sudo.ws", False),
        ("ansible_become_password", "secret", False),
    ],
)
def test_an_ignored_become_variable_is_named(tmp_path: Path, variable: str, value: Any, *, is_ignored: bool) -> None:
    write(tmp_path, {}, ansible_user="ops", **{variable: value})
    assert (naming("m1, w1", variable) in run("show", tmp_path)["data"]["warnings"]) is is_ignored


@pytest.mark.parametrize(("value", "program"), [("sudo.ws", "sudo.ws"), ("sudo su -", "sudo"), (None, "sudo")])
def test_ansible_become_exe_counts_if_it_is_a_program(tmp_path: Path, value: str | None, program: str) -> None:
    write(tmp_path, {}, ansible_user="ops", ansible_become_exe=value)
    assert read_cluster(str(tmp_path)).masters[0].connection.sudo == program
