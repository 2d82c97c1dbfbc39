"""Hosts as sites name and wire them, read from real files."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler import assets
from scaler.errors import InputError
from scaler.inventory import hosts, reading, writing
from scaler.model.inventory import Connection, Host
from tests.unit.inventory.files import VARIABLES

if TYPE_CHECKING:
    from tests.fakes.dns import Dns

HOSTS = """\
masters:
  hosts:
    m1: {ansible_host: M1.Mgmt.Example., node_ip: 192.0.2.11}
  vars: {kubernetes_arch: arm64}
workers:
  hosts:
    W1.Corp.Example.:
standby:
  hosts:
    w2: {ansible_host: 127.0.0.2, ip: 192.0.2.22, kubernetes_arch: arm64}
    w3: {ansible_host: lost.corp.example}
"""


def host(name: str = "w1", **variables: Any) -> Host:
    return hosts.Builder(Path("hosts.yml"), Path()).build(name, {"ansible_host": "192.0.2.21", **variables})


@pytest.fixture
def place(tmp_path: Path, dns: Dns) -> Path:
    dns["w1.corp.example"] = ["192.0.2.21"]
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text(VARIABLES)
    (tmp_path / "hosts.yml").write_text(HOSTS)
    return tmp_path


@pytest.mark.ansible
@pytest.mark.parametrize("own_file", [False, True])
def test_each_host_has_its_two_addresses_and_its_architecture(place: Path, *, own_file: bool) -> None:
    if own_file:
        (place / "group_vars" / "all.yml").rename(place / "scaler.yml")
    found = reading.read(place).hosts()
    assert {name: (each.connection.address, each.address, each.arch) for name, each in found.items()} == {
        "m1": ("m1.mgmt.example", "192.0.2.11", "arm64"),
        "w1.corp.example": ("w1.corp.example", "192.0.2.21", "amd64"),
        "w2": ("127.0.0.2", "192.0.2.22", "arm64"),
        "w3": ("lost.corp.example", "lost.corp.example", "amd64"),
    }
    assert [name for name, each in found.items() if each.unresolved] == ["w3"]
    assert not any(each.variables for each in found.values())


@pytest.mark.ansible
def test_a_name_stays_a_name_when_the_inventory_is_written(place: Path) -> None:
    cluster = reading.read(place)
    writing.leave(cluster, cluster.workers, (), ["workers"])
    new = Host(name="w4", connection=Connection(address="w4.example", user="CORP\\jane"), node_ip="192.0.2.24")
    named = Host(name="w5", connection=Connection(address="w5.example", user="12345")).at("192.0.2.25")
    writing.move(reading.read(place), [new, named], "workers")
    text = (place / "hosts.yml").read_text()
    assert ("W1.Corp.Example.:" in text, "192.0.2.21" in text, "192.0.2.25" in text) == (True, False, False)
    first, second = reading.read(place).workers
    assert (first.connection, first.address, second.connection) == (new.connection, "192.0.2.24", named.connection)


@pytest.mark.ansible
@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("w1.corp.example:", "W1.Corp.Example. and w1.corp.example would both be the node w1.corp.example"),
        ("w9: {ansible_host: m1.mgmt.example, ip: 192.0.2.29}", "address m1.mgmt.example belongs to both m1 and w9"),
        ("w9: {ansible_host: w9.example, ip: 192.0.2.11}", "address 192.0.2.11 belongs to both m1 and w9"),
    ],
)
def test_one_machine_under_two_names_is_refused(place: Path, line: str, message: str) -> None:
    (place / "hosts.yml").write_text(f"{HOSTS}    {line}\n")
    with pytest.raises(InputError, match=message):
        reading.read(place)


@pytest.mark.ansible
def test_a_playbook_run_by_hand_uses_the_address_in_the_cluster(place: Path) -> None:
    def variable(name: str, of: str) -> str:
        defaults = assets.PLAYBOOKS / "roles" / "cluster" / "defaults" / "main.yml"
        argv = [
            str(Path(sys.executable).with_name("ansible")),
            of,
            "-i",
            str(place / "hosts.yml"),
            "-e",
            f"@{defaults}",
        ]
        argv += ["-m", "debug", "-a", json.dumps({"msg": f"{{{{ {name} }}}}"})]
        return subprocess.run(argv, capture_output=True, text=True, check=False, stdin=subprocess.DEVNULL).stdout

    assert '"192.0.2.22 *:6443"' in variable("node_ip ~ ' ' ~ lb_bind", "w2")
    assert '"w1.corp.example"' in variable("node_name", "W1.Corp.Example.")
    assert "w3 has only a DNS name: set node_ip" in variable("node_ip", "w3")


@pytest.mark.parametrize("user", ["jane.doe", "jane@corp.example", "OPS", "CORP\\jane", "1024jane", 12345, "józef"])
def test_users_from_ldap_and_active_directory_are_accepted(user: str | int) -> None:
    connection = host(ansible_user=user, ssh_jump="Bastion.Example.:22", ssh_jump_user=user).connection
    assert (connection.user, connection.jump_user, connection.jump) == (str(user), str(user), "bastion.example:22")


@pytest.mark.parametrize(
    "variable",
    ["ansible_user", "ansible_ssh_user", "ansible_host", "ansible_port", "ssh_jump_user", "ansible_python_interpreter"],
)
def test_a_connection_variable_without_a_value_does_not_get_its_default(variable: str) -> None:
    with pytest.raises(InputError, match=f"host w1: {variable} .*no value"):
        host("w1", **{variable: None})


def test_a_host_can_do_without_the_jump_host_and_the_key_of_its_group() -> None:
    connection = host(ssh_jump=None, ansible_ssh_private_key_file=None).connection
    assert (connection.jump, connection.key) == (None, None)


@pytest.mark.parametrize(("given", "domain"), [(2, "2"), ("1a", "1a"), ("Rack_7.B", "Rack_7.B")])
def test_a_failure_domain_is_any_value_of_a_label(given: object, domain: str) -> None:
    assert host(failure_domain=given).failure_domain == domain


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"failure_domain": 1.1}, "failure_domain: is not text in YAML: put it in quotes"),
        ({"node_ip": None}, "node_ip has no value"),
        ({"ip": "w1.example"}, "ip: is not an IP address"),
        ({"ip": "192.0.2.1", "node_ip": "192.0.2.2"}, "node_ip is 192.0.2.2, but ip is 192.0.2.1"),
        ({"ansible_host": "127.0.0.1"}, "ansible_host: is not the address of a host"),
        ({"ansible_host": "-oProxyCommand"}, "ansible_host: is not an IP address or a DNS name"),
        ({"ansible_host": "0x7f000001"}, "ansible_host: is not an IP address or a DNS name"),
        ({"ansible_host": "w1..example"}, "ansible_host: is not an IP address or a DNS name"),
        ({"kubernetes_arch": "aarch64"}, "kubernetes_arch: Input should be 'amd64' or 'arm64'"),
    ],
)
def test_a_wrong_value_is_refused_by_the_name_of_its_variable(variables: dict[str, Any], message: str) -> None:
    with pytest.raises(InputError, match=f"host w1: {message}"):
        host(**variables)
