"""adopt uses or names each group of an installer's inventory, and each option of --refresh takes effect."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import paramiko
import pytest

from scaler.adopt import files, service
from scaler.adopt.model import Variable
from scaler.clients.kube import Kube, kubeconfig
from scaler.clients.ssh import SshResult
from scaler.clients.ssh.known_hosts import keys_of
from scaler.engine import lock
from scaler.inventory import reading as inventory_reading
from scaler.inventory import writing
from tests.fakes.ssh import returned
from tests.messages import naming
from tests.unit.adopt.commands import KUBEASZ, adopt, scaler, start
from tests.unit.adopt.guides import LB, M1, N3, NODES, Hosts

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["start"]
N1 = "192.0.2.2"
WITH_EX_LB = replace(KUBEASZ, balancers=(*NODES, "lb"))
MEMBERS = f"[etcd]\n{M1}\n[kube_master]\n{M1}\n[kube_node]\n{N1}\n192.0.2.3\n"
EX_LB = f"[ex_lb]\n{LB} LB_ROLE=master EX_APISERVER_PORT=8443\n"


def option(directory: Path, groups: str = EX_LB, members: str = MEMBERS) -> str:
    (directory / "hosts").write_text(members + groups)
    return f"--installer-inventory={directory}/hosts"


def refresh(*options: str, exit_code: int = 0) -> Any:
    return scaler("adopt", "--refresh", "--name=prod", *options, exit_code=exit_code)


def balancers(directory: Path) -> dict[str, str]:
    return {host.name: host.address for host in inventory_reading.read(directory / "prod").loadbalancers}


@pytest.fixture
def ssh(start: Any) -> Any:
    start(WITH_EX_LB)
    return vars(service)["ParamikoSsh"]()


@pytest.mark.usefixtures("ssh")
def test_ex_lb_is_used_and_other_groups_are_named(tmp_path: Path) -> None:
    others = f"[harbor]\n192.0.2.8\n[chrony]\n#{M1}\n[gpu]\n{N1}\n[all]\n192.0.2.9\n"
    (warning,) = adopt(option(tmp_path, EX_LB + others))["warnings"]
    assert warning.endswith(f": [gpu] with {N1}; [harbor] with 192.0.2.8; [ungrouped] with 192.0.2.9")
    assert balancers(tmp_path) == {"lb": LB}


def test_the_ingress_section_of_an_ex_lb_is_named_with_kubeaszs_command(ssh: Hosts, tmp_path: Path) -> None:
    files = {"/etc/l4lb/conf/l4lb.conf": f"upstream ingress-nodes {{\n server {N1}:30080;\n}}\n"}
    reading = returned(running=[{"unit": "l4lb.service", "files": files, "check": [], "reload": ""}])
    ssh.programs.insert(0, lambda _, argv, __: reading if argv[-1] == "balancers.servers.read" else None)
    command = f"ezctl setup {tmp_path.name} ex-lb -t restart_lb"
    assert adopt(option(tmp_path))["warnings"] == [naming("ingress-nodes", "lb", "n1", command)]


@pytest.mark.parametrize("fault", ["off", "stopped"])
def test_an_ex_lb_that_does_not_serve_is_named_and_added_later(ssh: Hosts, tmp_path: Path, fault: str) -> None:
    ssh.machines[LB].unreachable = fault == "off"
    ssh.guide = KUBEASZ
    warnings = adopt(option(tmp_path))["warnings"]
    assert warnings == [naming("ex_lb", LB), naming(LB, "scaler adopt --refresh --installer-inventory")]
    assert balancers(tmp_path) == {}
    ssh.machines[LB].unreachable = False
    ssh.guide = WITH_EX_LB
    refresh(option(tmp_path))
    assert balancers(tmp_path) == {"lb": LB}
    ssh.machines["lb"].unreachable = True
    assert refresh()["warnings"] == [naming("lb", "SSH")]


@pytest.mark.parametrize("programs", [1, 2])
def test_a_node_in_ex_lb_needs_a_second_load_balancer(
    ssh: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, programs: int
) -> None:
    read = ssh._balancer
    monkeypatch.setattr(ssh, "_balancer", lambda *args: {"running": read(*args)["running"] * programs})
    adopt(option(tmp_path, f"[ex_lb]\n{N1}\n"))
    assert balancers(tmp_path) == ({"n1": N1} if programs == 2 else {})
    assert [host.name for host in inventory_reading.read(tmp_path / "prod").workers] == ["n1", "n2"]


@pytest.mark.parametrize("name", ["localhost.localdomain", "n1", "ex_lb"])
def test_an_unusable_host_name_gives_way_to_the_address(ssh: Hosts, tmp_path: Path, name: str) -> None:
    ssh.programs.insert(0, lambda _, argv, __: SshResult(0, name, "") if argv == ["uname", "-n"] else None)
    adopt(option(tmp_path))
    assert balancers(tmp_path) == {LB: LB}


def test_no_host_of_another_clusters_file_is_contacted(ssh: Hosts, tmp_path: Path) -> None:
    assert adopt(option(tmp_path, members="[kube_master]\n192.0.2.77\n"), exit_code=3)["message"] == naming("another")
    assert LB not in ssh.answered


def test_refresh_adds_a_load_balancer_and_allows_new_masters(start: Any, tmp_path: Path) -> None:
    start(replace(KUBEASZ, server=f"{LB}:6443", balancers=("lb",)))
    adopt()
    assert "add-master" in inventory_reading.read(tmp_path / "prod").settings.refused_commands
    for _ in range(2):
        refresh(f"--loadbalancer={LB}")
        assert balancers(tmp_path) == {"lb": LB}
    assert inventory_reading.read(tmp_path / "prod").settings.refused_commands == {}


@pytest.mark.usefixtures("ssh")
def test_refresh_takes_a_load_balancer_back_from_standby(tmp_path: Path) -> None:
    adopt(f"--loadbalancer={LB}")
    cluster = inventory_reading.read(tmp_path / "prod")
    writing.leave(cluster, cluster.loadbalancers, (), ["loadbalancers"])
    refresh("--loadbalancer=lb")
    assert (balancers(tmp_path), inventory_reading.read(tmp_path / "prod").standby) == ({"lb": LB}, ())


def test_refresh_saves_an_address_for_ssh_only_if_it_answers(ssh: Hosts, tmp_path: Path) -> None:
    adopt()
    refresh("--ssh-address=n1=198.51.100.2")
    ssh.machines["n1"].unreachable = True
    assert refresh("--ssh-address=n1=203.0.113.2", exit_code=3)["message"] == naming("n1", "SSH")
    host = inventory_reading.read(tmp_path / "prod").hosts()["n1"]
    assert (host.connection.address, host.address) == ("198.51.100.2", N1)


@pytest.mark.usefixtures("ssh")
def test_refresh_replaces_the_kubeconfig_and_keeps_the_old_one(tmp_path: Path) -> None:
    adopt()
    path = tmp_path / "prod/admin.kubeconfig"
    old = path.read_bytes()
    (tmp_path / "new").write_bytes(kubeconfig.render("https://x", kubeconfig.read(path).ca_data, {"token": "renewed"}))
    refresh(f"--kubeconfig={tmp_path}/new")
    assert "renewed" in path.read_text()
    assert (tmp_path / "prod/pki/admin.kubeconfig.1").read_bytes() == old


def test_a_refusal_with_several_lines_can_be_written_and_replaced(ssh: Hosts, tmp_path: Path) -> None:
    del ssh
    adopt()
    for refused in ({"add-master": "no TLS\nno key", "add-node": "no route\nno token"}, {"add-node": "a\nb"}, {}):
        files.set_variables(tmp_path / "prod", [Variable(name="refused_commands", value={**refused}, source="adopt")])
        assert inventory_reading.read(tmp_path / "prod").settings.refused_commands == refused


def test_refresh_uses_the_given_login_and_host_keys(ssh: Hosts, tmp_path: Path) -> None:
    adopt()
    key, logins = paramiko.ECDSAKey.generate(), set[tuple[str, int]]()
    (tmp_path / "keys").write_text(f"{N3} {key.get_name()} {key.get_base64()}\n")
    (tmp_path / "prod/known_hosts").write_text("# no end of line")
    ssh.programs.insert(0, lambda host, *_: logins.add((host.connection.user, host.connection.port)))
    refresh("--user=ops", "--port=2222", "--with-keys", f"--known-hosts={tmp_path}/keys")
    assert logins == {("ops", 2222)}
    assert keys_of(tmp_path / "prod/known_hosts", N3) == [key]
    assert refresh(f"--known-hosts={tmp_path}/typo", exit_code=3)["message"] == naming(tmp_path / "typo")


def test_refresh_copies_no_host_keys_while_a_change_runs(ssh: Hosts, tmp_path: Path) -> None:
    del ssh
    adopt()
    key = paramiko.ECDSAKey.generate()
    (tmp_path / "keys").write_text(f"{N3} {key.get_name()} {key.get_base64()}\n")
    with lock.locked("prod", "add-node"):
        refresh()
        assert refresh(f"--known-hosts={tmp_path}/keys", exit_code=6)["message"] == naming("add-node")
    assert keys_of(tmp_path / "prod/known_hosts", N3) == []


def test_refresh_reads_through_another_master_while_the_first_is_off(
    ssh: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    adopt()
    path = tmp_path / "prod/hosts.yml"
    first = f"masters:\n      hosts:\n        n3: {{ansible_host: {N3}}}"
    path.write_text(path.read_text().replace("masters:\n      hosts:", first))
    read = vars(service)["read_api"]
    monkeypatch.setattr(service, "read_api", lambda kube: read(kube).model_copy(update={"masters": (N3, M1)}))
    ssh.machines[N3] = ssh.machines["n3"]
    ssh.machines[N3].unreachable = True
    assert refresh("--with-keys")["warnings"] == [naming("n3", "SSH")]
    assert (tmp_path / "prod/pki/ca.key").exists()


@pytest.mark.parametrize("silent", ["the kubeconfig's", "the master's"])
def test_refresh_through_a_master_without_a_kubeconfig_uses_the_server_that_answers(
    ssh: Hosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, silent: str
) -> None:
    adopt()
    path = tmp_path / "prod/admin.kubeconfig"
    before = path.read_bytes()
    ssh.administrators = []
    server = {"the kubeconfig's": "", "the master's": f"{M1}:6443"}[silent]
    monkeypatch.setattr(Kube.connect(path), "unreached", lambda asked: "No route to host" * (asked == server))
    assert refresh("--with-keys")["differences"] == []
    assert path.read_bytes() == before
