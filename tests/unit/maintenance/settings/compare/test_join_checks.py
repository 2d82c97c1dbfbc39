"""New settings of running nodes pass the preflight checks of a join."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.messages import naming
from tests.unit.maintenance.settings.compare.installed import InstalledCluster

if TYPE_CHECKING:
    from pathlib import Path

GIB = 1 << 30
DISK = {"spaces": [{"path": "/var/lib/kubelet", "free": 17 * GIB, "size": 100 * GIB, "writable": True}]}
MEMORY = {"memory_bytes": 4 * GIB}
LOOPBACK = {"files": ["/etc/own.conf"], "setup": {"name_servers": {"/etc/own.conf": ["127.0.0.1"]}}}
SOFT = {"evictionSoft": {"nodefs.available": "20%"}, "evictionSoftGracePeriod": {"nodefs.available": "1m"}}


def evicting(limit: str) -> dict[str, Any]:
    return {"kubelet_config": {"evictionHard": {"nodefs.available": limit}}}


@pytest.mark.parametrize(
    ("facts", "changes", "cause"),
    [
        (DISK, evicting("20%"), "17%"),
        (DISK, evicting("20G"), "17%"),
        (DISK, {"kubelet_config": SOFT}, "evictionSoft"),
        (MEMORY, {"kubelet_config": {"kubeReserved": {"memory": "4Gi"}}}, "would reserve"),
        (MEMORY, {"kubelet_config": {"evictionHard": {"memory.available": "99%"}}}, "would reserve"),
        ({"memory_bytes": GIB // 2}, {"reserve_resources": True}, "would reserve"),
        ({}, {"host_modules": ["iscsi_tcp"]}, "br_netfilter"),
        ({}, {"host_modules": []}, "br_netfilter"),
        ({}, {"host_sysctls": ["net/ipv4/conf/all/forwarding=0"]}, "net.ipv4.ip_forward"),
        ({}, {"kubelet_resolv_conf": "/etc/own.conf"}, "/etc/own.conf is missing"),
        (LOOPBACK, {"kubelet_resolv_conf": "/etc/own.conf"}, "loopback"),
        ({"modules": {"ip_vs_sh": "absent"}}, {"kube_proxy_ipvs_scheduler": "sh"}, "ip_vs_sh"),
        ({"pulls": [{"target": "localhost/pause:0", "status": 404}]}, {"pause_image": "localhost/pause:0"}, "pull"),
    ],
)
def test_refuses_what_a_join_refuses(cluster: InstalledCluster, facts: Any, changes: Any, cause: str) -> None:
    cluster.facts["w1"] = facts
    assert cluster.refusal(**changes) == naming("w1", cause)


def test_a_flag_overrides_its_field(tmp_path: Path) -> None:
    cluster = InstalledCluster(tmp_path, kubelet_extra_args={"eviction-hard": "nodefs.available<5%"})
    cluster.facts["w1"] = DISK
    assert cluster.compare(**evicting("20%"))["w1"].change.files
    assert cluster.refusal(kubelet_extra_args={"eviction-hard": "nodefs.available<20%"}) == naming("w1", "17%")


@pytest.mark.parametrize("facts", [{"swaps": ["/swap"]}, {"boot": {"swaps": ["/swap"]}}])
def test_refuses_to_remove_a_setting_that_the_host_needs(tmp_path: Path, facts: Any) -> None:
    cluster = InstalledCluster(tmp_path, kubelet_config={"failSwapOn": False})
    cluster.facts["w1"] = facts
    assert cluster.refusal(kubelet_config={}) == naming("w1", "/swap")


def test_a_present_problem_blocks_only_a_change_that_makes_it_worse(tmp_path: Path) -> None:
    cluster = InstalledCluster(tmp_path, **evicting("30%"), host_modules=["overlay"])
    cluster.facts["w1"] = {**DISK, "listeners": [{"port": 10250, "process": "kubelet"}]}
    for changes in ({"kubelet_max_pods": 200}, evicting("20%")):
        result = cluster.compare(**changes)["w1"]
        assert (result.change.restarts, result.warnings) == ({"node": ("kubelet.service",)}, ())
    assert cluster.refusal(**evicting("40%")) == naming("w1", "40%")


def test_a_module_may_come_from_the_hosts_own_list(cluster: InstalledCluster) -> None:
    cluster.facts["m1"] = cluster.facts["w1"] = {"boot": {"has_br_netfilter": True}}
    assert cluster.compare(host_modules=["iscsi_tcp"])["w1"].change.files


def test_the_kubelet_restarts_with_a_runtime_that_it_requires(cluster: InstalledCluster) -> None:
    cluster.edit("w1", "/etc/systemd/system/kubelet.service", "Wants=containerd", "Requires=containerd")
    results = cluster.compare(pause_image="localhost/pause:4")
    assert results["m1"].change.restarts == {"node": ("containerd.service",)}
    assert results["w1"].change.restarts == {"node": ("containerd.service", "kubelet.service")}
