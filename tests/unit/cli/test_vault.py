"""Hosts get the plain content of what Ansible Vault encrypts, and JSON output does not."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from pydantic import SecretStr

from scaler.inventory import reading
from scaler.model.registries import RegistryAccess
from tests.unit.cli.applying import apply
from tests.unit.cli.commands import run_json
from tests.unit.cli.vault_cluster import VaultCluster
from tests.vault import PASSWORD_VARIABLE, encrypt, inline

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.ansible
VARIABLES = "group_vars/all/more.yml"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> VaultCluster:
    return VaultCluster(tmp_path, monkeypatch, masters=1)


def test_a_plan_in_json_has_no_password(cluster: VaultCluster) -> None:
    entries = f'"HTTPS_PROXY=http://ops:hunter22@localhost:3128", GOGC=50, {inline("TZ=hunter33")}'
    cluster.write(VARIABLES, f"kubelet_environment: [{entries}]")
    result = run_json("add-node", "w4", "--plan")
    assert "hunter" not in str(result)
    (host,) = result["data"]["plan"]["hosts"]
    assert host["variables"] == {"kubelet_environment": ["HTTPS_PROXY=http://***@localhost:3128", "GOGC=50", "***"]}


def test_an_encrypted_file_of_hosts_keeps_its_variables_secret(cluster: VaultCluster) -> None:
    variables = "ansible_user=Zq1\nkeepalived_interface=Zq2"
    (cluster.directory / "hosts.yml").unlink()
    cluster.write("hosts.ini", encrypt(f"[masters]\nm1 ansible_host=10.0.0.1\n[all:vars]\n{variables}"))
    cluster.write(VARIABLES, encrypt("etcd_config: {pin: !unsafe Zq3}"))
    host = run_json("inventory", "show")["data"]["hosts"]["m1"]
    assert (host["address"], host["user"]) == ("10.0.0.1", "redacted")
    assert host["variables"] == {"etcd_config": {"pin": "***"}, "keepalived_interface": "***"}


def test_an_encrypted_manifest_is_read_and_not_quoted(cluster: VaultCluster) -> None:
    cluster.write(VARIABLES, "network_manifests: [network.yml]")
    cluster.write("network.yml", encrypt("kind: Secret\nstringData: {a: hunter}\n"))
    message = run_json("inventory", "check")["error"]["message"]
    assert "Secret" in message
    assert "hunter" not in message


def test_apply_gives_nodes_the_plain_content_of_a_file(cluster: VaultCluster) -> None:
    cluster.write(VARIABLES, "worker_files: {/etc/iscsi.conf: iscsi.conf}")
    cluster.write("iscsi.conf", encrypt("plain content\n"))
    apply()
    assert cluster.files_on_hosts.hosts_with("ANSIBLE_VAULT") == set()
    assert cluster.files_on_hosts.hosts_with("plain content") == {"m1", "w1", "w2", "w3"}


@pytest.mark.parametrize(
    ("variables", "name", "command"),
    [
        ("worker_files: {/etc/own: own}", "own", "apply"),
        ("pools: {web: {worker_files: {/etc/own: own}}}", "own", "add-node w4"),
        ("etcd_files: {/etc/own: own}", "own", "add-master m6 --allow-even"),
        ("", "pki/encryption.yaml", "add-master m6 --allow-even"),
    ],
)
def test_a_file_without_its_password_is_refused_before_any_change(
    cluster: VaultCluster, monkeypatch: pytest.MonkeyPatch, variables: str, name: str, command: str
) -> None:
    cluster.write(VARIABLES, variables)
    path = cluster.write(name, encrypt("plain"))
    monkeypatch.delenv(PASSWORD_VARIABLE)
    before = cluster.state()
    error = str(run_json(*command.split(), "--yes").get("error"))
    assert str(path) in error
    assert PASSWORD_VARIABLE in error
    assert cluster.state() == before


def test_a_removal_needs_no_password_for_files(cluster: VaultCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster.write(VARIABLES, "worker_files: {/etc/own: own}")
    cluster.write("own", encrypt("plain"))
    monkeypatch.delenv(PASSWORD_VARIABLE)
    assert run_json("remove-node", "w2", "--yes")["data"]["removed"] == ["w2"]


def test_a_master_joins_with_encrypted_keys_and_files(cluster: VaultCluster) -> None:
    cluster.write(VARIABLES, "kube_apiserver_files: {/etc/own: own}")
    cluster.write("own", encrypt("plain"))
    cluster.write("pki/ca.key", encrypt((cluster.directory / "pki/ca.key").read_bytes()))
    assert run_json("add-master", "m6", "--allow-even", "--yes").get("error") is None
    assert cluster.machines["m6"].files["/etc/own"] == "plain"
    assert "ANSIBLE_VAULT" not in str(cluster.machines["m6"].files)


def test_values_from_many_encrypted_files_are_not_masked(cluster: VaultCluster) -> None:
    """Ansible itself reads so many files, and from ansible-core 2.22 on, it masks their values in what it prints."""
    for name in ("m1", "w1", "w2", "w3"):
        cluster.write(f"host_vars/{name}.yml", encrypt("ansible_become_password: ubuntu\nansible_port: 22022\n"))
    cluster.write("group_vars/all/logins.yml", encrypt("registries: {localhost: {username: nodes, password: hunter2}}"))
    cluster.write("group_vars/workers.yml", "kubelet_config: {staticPodPath: /home/ubuntu/pods}")
    read = reading.read(cluster.directory)
    worker = read.hosts()["w1"]
    login = read.settings.registries["localhost"]
    assert (worker.connection.sudo_password, worker.connection.port) == (SecretStr("ubuntu"), 22022)
    assert worker.variables["kubelet_config"] == {"staticPodPath": "/home/ubuntu/pods"}
    assert login == RegistryAccess(username="nodes", password=SecretStr("hunter2"))
