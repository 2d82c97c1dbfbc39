"""Inventories of other tools, and hosts in groups that scaler does not know, as inventory show and check print them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from tests.messages import naming
from tests.unit.cli.inventories import invoke_cli, written
from tests.unit.inventory.files import HOSTS, VARIABLES

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.ansible

OTHERS = {
    "kubespray": {
        "inventory.ini": "[kube_control_plane]\na ansible_host=192.0.2.1 ip=192.0.2.11 etcd_member_name=etcd1\n"
        "[etcd:children]\nkube_control_plane\n[kube_node]\nb ansible_host=192.0.2.2 ip=192.0.2.21\n",
        "group_vars/all/all.yml": "cluster_name: cluster.local\nbin_dir: '{{ base }}/bin'\nkubelet_config_dir: /etc\n"
        "kube_apiserver_ip: ''\ncontainerd_registries_mirrors: []\nkubelet_max_pods: '{{ pods }}'\nntp: 1\nntp: 2\n",
    },
    "kubeasz": {
        "hosts": "[kube_master]\n192.0.2.11 k8s_nodename=a\n[kube_node]\n192.0.2.21 k8s_nodename=b\n[harbor]\n"
        "[all:vars]\nSERVICE_CIDR=10.68.0.0/16\ncluster_dir=/srv\nk8s_nodename=''\n",
    },
    "master and node": {
        "hosts.ini": "[master]\n192.0.2.11 node_name=a\n[node]\n192.0.2.[21:21]\n[k8s:children]\nmaster\nnode\n",
        "group_vars/all.yml": "service_cidr: 10.0.0.0/24\npod_cidr: 10.244.0.0/16\nvip: 192.0.2.9\nnic: eth0\ncri: x\n",
    },
    "k3s-ansible": {
        "inventory.yml": "k3s:\n  children:\n    server: {hosts: {192.0.2.11: }}\n    agent: {hosts: {192.0.2.21: }}\n"
        "  vars: {api_endpoint: '{{ first }}', token: s3cret}\n",
    },
}


def result(command: str, cluster: str) -> dict[str, Any]:
    return dict(json.loads(invoke_cli(command, "--cluster", cluster, "--output", "json").stdout))


@pytest.mark.parametrize("tool", OTHERS)
def test_an_inventory_of_another_tool_is_shown_as_it_is(tmp_path: Path, tool: str) -> None:
    shown = result("show", written(tmp_path, OTHERS[tool]))
    assert shown["exit_code"] == 0, shown
    data = shown["data"]
    addresses = [[data["hosts"][name]["address"] for name in data["groups"][group]] for group in ("masters", "workers")]
    assert addresses == [["192.0.2.11"], ["192.0.2.21"]]
    assert "kubernetes_version" in data["missing_variables"]
    assert f"scaler adopt --cluster {tmp_path}/" in data["next"]
    assert "s3cret" not in json.dumps(shown)


def test_other_commands_name_the_missing_variables_once(tmp_path: Path) -> None:
    error = result("check", written(tmp_path, OTHERS["master and node"]))["error"]
    missing = "cluster_name, kubernetes_version, etcd_version, api_endpoint, cluster_dns"
    assert error["message"] == f"{tmp_path}/hosts.ini lacks the cluster's variables: {missing}"
    assert error["hint"].endswith(f"scaler adopt --cluster {tmp_path}/hosts.ini")


def test_with_all_variables_of_the_cluster_unknown_ones_are_ignored(tmp_path: Path) -> None:
    cluster = written(tmp_path, {**OTHERS["kubeasz"], "group_vars/all.yml": VARIABLES})
    assert result("check", cluster)["data"]["mistakes"] == []


@pytest.mark.parametrize(("typo", "right"), [("kubelet_max_pod", "kubelet_max_pods"), ("ansible_usr", "ansible_user")])
def test_a_typo_beside_the_clusters_variables_is_refused_with_its_line(tmp_path: Path, typo: str, right: str) -> None:
    files = {"hosts": f"{OTHERS['kubeasz']['hosts']}{typo}=1\n", "group_vars/all.yml": VARIABLES}
    done = invoke_cli("show", "--cluster", written(tmp_path, files))
    assert done.exit_code == 3
    assert done.stderr == naming(f"{tmp_path}/hosts:10: unknown variable {typo}")
    assert done.stderr == naming(f"did you mean {right}?", "scaler.yml")
    assert "192.0.2.21" in done.stdout


@pytest.mark.parametrize("files", [{}, {"scaler.yml": VARIABLES}], ids=["before adopt", "with scaler.yml"])
def test_r11_a_teams_variable_is_no_error_however_it_is_spelled(tmp_path: Path, files: dict[str, str]) -> None:
    hosts = f"{OTHERS['kubeasz']['hosts']}podcidr=10.244.0.0/16\nfailure-domain=a\n"
    shown = result("show", written(tmp_path, {"hosts": hosts, **files}))
    assert shown["ok"]
    assert naming("failure-domain", "did you mean failure_domain?") in shown["data"]["warnings"]


def test_a_mistake_in_a_groups_variable_is_reported_once_with_its_line(tmp_path: Path) -> None:
    hosts = (
        "[masters]\n192.0.2.11\n[workers]\n192.0.2.[21:40]\n[all:vars]\nansible_become_method=su\nansible_user=ops\n"
    )
    error = result("check", written(tmp_path, {"hosts": hosts, "group_vars/all.yml": VARIABLES}))["error"]
    assert error["message"] == naming(f"{tmp_path}/hosts:6", "ansible_become_method", "su")
    assert len(error["message"].splitlines()) == 1
    assert error["hint"].count("sudo") == 1


def test_a_host_of_another_tool_that_scaler_cannot_use_is_shown_too(tmp_path: Path) -> None:
    done = invoke_cli("show", "--cluster", written(tmp_path, {"hosts": "[master]\nnode_1 ansible_host=192.0.2.11\n"}))
    assert done.exit_code == 0
    assert "node_1 (ignored)  master  192.0.2.11" in done.stdout
    assert done.stdout == naming("host node_1: name:")


@pytest.mark.parametrize("command", ["show", "check"])
def test_hosts_in_no_known_group_are_named_with_the_near_group(tmp_path: Path, command: str) -> None:
    hosts = HOSTS.replace("workers:", "worker:").replace("standby:", "Standby:")
    cluster = written(tmp_path, {"hosts.yml": hosts, "group_vars/all.yml": VARIABLES})
    warnings = [
        "w1: ignored, in the unknown group 'worker'; did you mean 'workers'?",
        "n1, n2: ignored, in the unknown group 'Standby'; did you mean 'standby'?",
    ]
    data = result(command, cluster)["data"]
    assert sorted(data["warnings"]) == sorted(warnings)
    assert {"name": "w1", "address": "192.0.2.21", "groups": ["worker"]} in data["ignored_hosts"]
    done = invoke_cli(command, "--cluster", cluster)
    assert all(f"later: {each}" in done.stdout for each in warnings)
    assert (done.exit_code, "no mistakes" in done.stdout) == (0, False)


def test_hosts_without_a_group_and_names_of_other_tools_beside_masters_are_named(tmp_path: Path) -> None:
    hosts = "192.0.2.5\n[masters]\n192.0.2.11\n[node]\n192.0.2.21\n[Etcd]\n192.0.2.11\n[rack1]\n192.0.2.11\n"
    data = result("check", written(tmp_path, {"hosts": hosts, "group_vars/all.yml": VARIABLES}))["data"]
    assert sorted(data["warnings"]) == [
        naming("192.0.2.11", "'Etcd'", "'etcd'"),
        naming("192.0.2.21", "ignored", "'node'", "'workers'"),
        naming("192.0.2.5", "ignored", "masters, etcd, workers, loadbalancers, standby"),
    ]


def test_without_masters_the_hosts_are_shown_with_the_group_to_rename(tmp_path: Path) -> None:
    done = invoke_cli("show", "--cluster", written(tmp_path, {"hosts": "[k8s_masters]\na ansible_host=192.0.2.11\n"}))
    assert (done.exit_code, "a (ignored)  k8s_masters  192.0.2.11" in done.stdout) == (3, True)
    assert done.stderr == naming("'k8s_masters'", "rename", "'masters'")


def test_files_and_addresses_that_ansible_silently_drops_get_a_warning(tmp_path: Path) -> None:
    files = {"group_vars/all.yml": VARIABLES, "group_vars/all.yaml": "", "host_vars/w1.yml": "ansible_host: 192.0.2.9"}
    before = f"192.0.2.21 at {tmp_path}/hosts.yml:12"
    assert result("check", written(tmp_path, {"hosts.yml": HOSTS, **files}))["data"]["warnings"] == [
        naming(f"{tmp_path}/group_vars/all.yaml", "ignored", "all.yml"),
        naming(f"{tmp_path}/host_vars/w1.yml:1", "ansible_host", "w1", "192.0.2.9", before),
    ]


def test_jobs_yml_is_checked_and_is_no_inventory(tmp_path: Path) -> None:
    files = {"10-hosts.yml": HOSTS, "group_vars/all.yml": VARIABLES, "jobs.yml": "jobs: {a: {shedule: daily}}\n"}
    assert f"{tmp_path}/jobs.yml:1: jobs.a" in result("check", written(tmp_path, files))["error"]["message"]
