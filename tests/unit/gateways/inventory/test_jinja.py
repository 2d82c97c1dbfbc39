"""Jinja is refused in every value that scaler uses and does not evaluate, and nowhere else."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.gateways import inventory
from scaler.gateways.local import cloud_inventory
from tests.messages import naming
from tests.vault import give_password, inline

if TYPE_CHECKING:
    from pathlib import Path

HOSTS = "masters: {hosts: {m1: {ansible_host: 192.0.2.1}}}\nworkers: {hosts: {w1: {ansible_host: 192.0.2.2}}}\n"
SETTINGS = """cluster_name: prod
kubernetes_version: 1.30.4
etcd_version: 3.5.9
api_endpoint: 192.0.2.1:6443
pod_cidr: 10.244.0.0/16
service_cidr: 10.96.0.0/16
cluster_dns: 10.96.0.10
"""
MANAGED = "kind: eks\ncluster_name: prod\nregion: eu-central-1\ncluster_id: prod\n"
HOOK = "hooks: [{name: notify, at: [after-remove], command: [/bin/true, %s]}]"
LOGIN = "registries: {localhost: {username: ops, password: %s}}"
LOOKUP = "\"{{ lookup('env', 'PASSWORD') }}\""


def write(directory: Path, variables: str, *, is_managed: bool = False) -> Path:
    (directory / "group_vars/all").mkdir(parents=True)
    (directory / "group_vars/all/a.yml").write_text(MANAGED if is_managed else SETTINGS)
    (directory / "group_vars/all/b.yml").write_text(variables + "\n")
    if not is_managed:
        (directory / "hosts.yml").write_text(HOSTS)
    return directory


@pytest.mark.parametrize(
    ("variables", "name"),
    [
        ("containerd_proxy: 'http://ops:hunter2{{ x_pw }}@127.0.0.1:3128'", "containerd_proxy"),
        ("kubelet_environment: ['A=hunter2', 'B={{ x }}']", "kubelet_environment"),
        ("kubelet_config: {a: {b: ['{% if x %}hunter2{% endif %}']}}", "kubelet_config.a.b"),
        ("kubelet_extra_args: {'{{ hunter2 }}': a}", "kubelet_extra_args"),
        ("kube_apiserver_extra_args: {oidc-client-id: '{{ x | }'}", "kube_apiserver_extra_args.oidc-client-id"),
        ("pools: {web: {kubelet_config: {a: '{{ x }}'}}}", "pools.web.kubelet_config.a"),
        ("pki_dir: '{{ inventory_dir }}/pki'", "pki_dir"),
        ("kubernetes_arch: '{{ hunter2 }}'", "kubernetes_arch"),
        ("vip: '{{ hunter2 }}'", "vip"),
        (HOOK % "'{{ x }}'", "hooks.command"),
        (LOGIN % "'hunter2{{ x }}'", "registries.localhost.password"),
        (LOGIN % "\"a{{ lookup('env', 'A') }}\"", "registries.localhost.password"),
        ("ansible_user: '{{ hunter2 }}'", "ansible_user"),
        ("ansible_become_password: '{{ hunter2 }}'", "ansible_become_password"),
        (f"ansible_password: {LOOKUP}", "ansible_password"),
        ("ansible_ssh_common_args: '{{ x }}'", "ansible_ssh_common_args"),
        ("ansible_ssh_args: -o ProxyCommand='nc -x {{ proxy }} %h %p'", "ansible_ssh_args"),
        ("power: ipmi\npower_password: '{{ hunter2 }}'", "power_password"),
    ],
)
def test_it_is_refused_once_and_without_the_value(tmp_path: Path, variables: str, name: str) -> None:
    with pytest.raises(InputError) as refused:
        inventory.read(write(tmp_path, variables))
    assert refused.value.message.splitlines() == [naming("b.yml", f"{name} has a Jinja expression")]
    assert "hunter2" not in refused.value.with_hint


@pytest.mark.parametrize(
    "variables",
    [
        "node_ip: '{{ ansible_host }}'",
        "ansible_ssh_host: '{{ ansible_host }}'",
        "ansible_ssh_common_args: -F {{ inventory_dir }}/hosts.yml -o ControlPath={{ x_sockets }}/%C",
        "ansible_become_exe: '{{ x }}'",
        "x_own: '{{ x }}'\nansible_remote_tmp: '{{ x }}'",
        "power_password: '{{ x }}'",
        LOGIN % LOOKUP,
        f"pools: {{web: {{{LOGIN % LOOKUP}}}}}",
        LOGIN % "'a{{b'",
        HOOK % "'--format={{json .State}}', '{\"a\": {\"b\": 1}}', '{.status}'",
    ],
)
def test_what_is_evaluated_unused_or_no_jinja_is_accepted(tmp_path: Path, variables: str) -> None:
    assert inventory.read(write(tmp_path, variables)).workers[0].address == "192.0.2.2"


@pytest.mark.ansible
@pytest.mark.parametrize("more", ["", "\nansible_group_priority: 2"], ids=["read by scaler", "read by Ansible"])
def test_tagged_values_are_literal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, more: str) -> None:
    give_password(tmp_path, monkeypatch)
    variables = f"kubelet_config: {{a: !unsafe '{{{{ a }}}}', b: {inline('{{ b }}')}}}{more}"
    worker = inventory.read(write(tmp_path / "prod", variables)).workers[0]
    assert worker.variables["kubelet_config"] == {"a": "{{ a }}", "b": "{{ b }}"}


def test_a_managed_cluster_has_the_same_rule(tmp_path: Path) -> None:
    with pytest.raises(InputError, match=r"hooks\.command has a Jinja expression"):
        cloud_inventory.read(write(tmp_path / "a", HOOK % "'{{ x }}'", is_managed=True))
    cluster = cloud_inventory.read(write(tmp_path / "b", HOOK % "!unsafe '{{ x }}'", is_managed=True))
    assert cluster
    assert cluster.settings.hooks[0].command[1] == "{{ x }}"
