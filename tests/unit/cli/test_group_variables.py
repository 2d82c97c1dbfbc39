"""A host joins with the variables of the groups that it is in afterwards."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.install import settings_record
from scaler.inventory import reading
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.cli.commands import opened, run_json
from tests.unit.cli.new_hosts import with_inventory, write_variables

if TYPE_CHECKING:
    from pathlib import Path

HOSTS = """\
[masters]
m1 ansible_host=10.0.0.1
[workers]
w1 ansible_host=10.0.0.2
[standby]
n6 ansible_host=10.0.0.26
[nodes:children]
workers
"""
VARIABLES = {"kubelet_config": {"maxPods": 200}}


@pytest.mark.parametrize("command", ["add-node n6", "add-node n6 --pool web", "scale --workers 2"])
@pytest.mark.parametrize("group", ["workers", "nodes", "standby"])
def test_a_worker_from_standby_has_the_settings_of_the_inventory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, group: str
) -> None:
    live = with_inventory(tmp_path, monkeypatch, "hosts.ini", HOSTS)
    write_variables(tmp_path, f"group_vars/{group}.yml", VARIABLES)
    assert run_json(*command.split(), "--yes")["exit_code"] == 0
    cluster = reading.read(tmp_path)
    recorded = live.fakes.kube.of("Node")["n6"]["metadata"]["annotations"][settings_record.ANNOTATION]
    assert recorded == settings_record.digest(cluster, cluster.hosts()["n6"], master=False)


def test_variables_in_the_file_of_hosts_count_too(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    live = with_inventory(tmp_path, monkeypatch, "hosts.ini", HOSTS + "[workers:vars]\npool=web\nfailure_domain=a\n")
    assert run_json("add-node", "n6", "--yes")["exit_code"] == 0
    labels = live.fakes.kube.of("Node")["n6"]["metadata"]["labels"]
    assert (labels.get("tier"), labels.get("topology.kubernetes.io/zone")) == ("web", "a")


def test_scale_passes_over_a_host_that_would_make_the_inventory_invalid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    hosts = HOSTS.replace("[standby]", "[standby]\nn4 ansible_host=10.0.0.24")
    with_inventory(tmp_path, monkeypatch, "hosts.ini", hosts)
    write_variables(tmp_path, "group_vars/workers.yml", {"pool": "metal"})
    for name in ("w1", "n6"):
        write_variables(tmp_path, f"host_vars/{name}.yml", {"pool": "db"})
    data = run_json("scale", "--workers", "2", "--plan")["data"]
    assert [host["name"] for host in data["plan"]["hosts"]] == ["n6"]
    assert "power_address" in data["passed_over"]["n4"]


@pytest.mark.parametrize(
    ("command", "group"),
    [
        ("add-master m2 --allow-even", "masters"),
        ("add-master m2 --allow-even", "etcd"),
        ("replace-master m1 m2", "masters"),
    ],
)
def test_a_master_from_standby_gets_the_variables_of_its_groups(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, group: str
) -> None:
    cluster = opened(FakeControlPlane(tmp_path, "m2", balancers=1), monkeypatch, tmp_path).session().cluster
    write_variables(tmp_path, "group_vars/all.yml", cluster.settings.model_dump(mode="json", exclude_defaults=True))
    write_variables(tmp_path, f"group_vars/{group}.yml", VARIABLES)
    hosts = run_json(*command.split(), "--plan")["data"]["plan"]["hosts"]
    assert [host["variables"] for host in hosts if host["name"] == "m2"] == [VARIABLES]
