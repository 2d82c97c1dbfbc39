"""No command kills pods by restarting their kubelet, or takes their network or GPUs."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.certificates import CertifiedCluster
from tests.fakes.endpoint import MovingCluster
from tests.fakes.upgrades import UpgradingCluster
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.applying import apply, change_settings, failure, printed_plan
from tests.unit.cli.commands import opened, run_json
from tests.unit.workloads import REQUIRED, terms

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Build = Callable[..., Any]

REFUSED = 4
SELECTOR = {"nodeSelector": {"tier": "shop"}}
AFFINITY = {"affinity": {"nodeAffinity": {REQUIRED: terms("tier", "shop")}}}
KUBELET = {"kubelet_max_pods": 200}
KUBELET_FLAG = {"kubelet_extra_args": {"v": 3}}
GPU_POD = {"containers": [{"resources": {"requests": {"nvidia.com/gpu": "1"}}}]}
LABEL_COMMAND = "scaler kubectl --cluster prod -- label node w1 tier=shop --overwrite"


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def build_cluster(kind: Any = WholeCluster) -> Any:
        cluster = kind(tmp_path, masters=1, workers=2, vip=True, api_endpoint="10.0.0.100:6443")
        opened(cluster, monkeypatch, tmp_path)
        return cluster

    return build_cluster


def add_pod(cluster: Any, spec: dict[str, Any], owner: str = "ReplicaSet/shop") -> None:
    cluster.fakes.kube.add_pod("cart", "w1", owner, namespace="shop", **spec)


def labels(cluster: Any, name: str) -> Any:
    return cluster.fakes.kube.of("Node")[name]["metadata"].setdefault("labels", {})


def drained(*argv: str) -> list[list[str]]:
    ended = run_json(*argv, "--plan")
    assert ended["exit_code"] == 0, ended["error"]
    return [step["hosts"] for step in ended["data"]["plan"]["steps"] if step["step"] == "nodes_drained"]


def refusal(*argv: str) -> str:
    ended = run_json(*argv, "--yes")
    assert ended["exit_code"] == REFUSED, ended.get("error")
    return f"{ended['error']['message']} {ended['error']['hint']}"


@pytest.mark.parametrize("spec", [SELECTOR, AFFINITY])
def test_apply_drains_only_the_node_whose_kubelet_would_reject_a_pod(build: Build, spec: dict[str, Any]) -> None:
    cluster = build()
    add_pod(cluster, spec)
    cluster.role_variables["all"] = KUBELET
    assert refusal("apply") == naming("w1", "kubelet", "shop/cart")
    assert cluster.files_on_hosts.log == []
    labels(cluster, "w2")["tier"] = "shop"
    assert drained("apply") == [["w1"]]


def test_a_static_pod_is_refused_since_no_drain_moves_it(build: Build) -> None:
    cluster = build()
    add_pod(cluster, {**SELECTOR, "annotations": {"kubernetes.io/config.mirror": "1"}}, "Node/w1")
    cluster.role_variables["all"] = KUBELET
    assert refusal("apply") == naming("shop/cart", LABEL_COMMAND, "manifest")


def test_a_renamed_label_is_a_warning_and_counts_for_a_restart_in_the_same_run(build: Build) -> None:
    cluster = build()
    change_settings(cluster, pools={"web": {"labels": {"tier": "shop"}}})
    apply()
    add_pod(cluster, SELECTOR)
    change_settings(cluster, pools={"web": {"labels": {"tier": "store"}}})
    assert printed_plan() == naming("restart of the kubelet", "shop/cart")
    cluster.role_variables["all"] = KUBELET
    assert refusal("apply") == naming("kubelet", "shop/cart")


def test_a_patch_upgrade_drains_such_a_node(build: Build) -> None:
    cluster = build(UpgradingCluster)
    assert drained("upgrade", "--to", "1.26.9") == []
    add_pod(cluster, SELECTOR)
    labels(cluster, "w2")["tier"] = "shop"
    assert drained("upgrade", "--to", "1.26.9") == [["w1"]]


@pytest.mark.parametrize(
    ("kind", "command"),
    [(CertifiedCluster, "certs renew --all w1"), (MovingCluster, "set-endpoint --address 10.0.0.1:6443")],
)
def test_a_command_without_drains_refuses_until_the_label_is_back(build: Build, kind: Any, command: str) -> None:
    cluster = build(kind)
    add_pod(cluster, SELECTOR)
    assert refusal(*command.split()) == naming("shop/cart", LABEL_COMMAND, "drain w1")
    labels(cluster, "w1")["tier"] = "shop"
    assert run_json(*command.split(), "--yes")["exit_code"] == 0


def test_a_node_that_is_not_ready_is_repaired_with_a_warning(build: Build) -> None:
    cluster = build()
    add_pod(cluster, SELECTOR)
    cluster.reboots.set_ready("w1", "Unknown")
    cluster.role_variables["all"] = KUBELET
    assert (drained("apply"), printed_plan()) == ([], naming("would kill shop/cart"))


def test_expired_certificates_are_renewed_in_any_case(build: Build) -> None:
    cluster = build(CertifiedCluster)
    add_pod(cluster, SELECTOR)
    cluster.end_in(-1)
    assert run_json("certs", "renew", "--yes")["exit_code"] == 0


def test_a_rollback_checks_the_pods_too(build: Build) -> None:
    cluster = build(CertifiedCluster)
    cluster.end_in(7, ["w1", "w2"])
    cluster.fails.add(("w2", "kubelet"))
    run = run_json("certs", "renew", "--yes")["data"]["run"]
    add_pod(cluster, SELECTOR)
    assert refusal("runs", "rollback", run) == naming("shop/cart", LABEL_COMMAND)


@pytest.mark.parametrize(
    "spec",
    [
        {"priorityClassName": "system-node-critical"},
        {"volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}]},
    ],
)
def test_a_taint_must_not_delete_a_critical_daemon(build: Build, spec: dict[str, Any]) -> None:
    cluster = build()
    add_pod(cluster, spec | {"tolerations": [{"operator": "Exists", "effect": "NoSchedule"}]}, "DaemonSet/flannel")
    change_settings(cluster, pools={"web": {"taints": ["batch:NoExecute"]}})
    assert refusal("apply", "--allow-pending") == naming("w1", "shop/cart", "toleration")


def test_a_label_must_not_delete_the_daemon_of_the_network(build: Build) -> None:
    cluster = build()
    change_settings(cluster, pools={"web": {"labels": {"tier": "shop"}}})
    apply()
    add_pod(cluster, {**SELECTOR, "annotations": {"scaler.dev/daemon-role": "network"}}, "DaemonSet/flannel")
    change_settings(cluster, pools={"web": {}})
    assert failure() == naming("w1", "shop/cart")


def add_gpus(cluster: Any, *names: str) -> None:
    for name in names:
        cluster.kube.of("Node")[name]["status"]["allocatable"]["nvidia.com/gpu"] = "1"


def test_apply_drains_a_node_with_gpus_only_for_a_changed_unit(build: Build) -> None:
    cluster = build()
    add_gpus(cluster, "w1")
    cluster.role_variables["all"] = KUBELET
    assert drained("apply") == []
    cluster.role_variables["all"] = KUBELET_FLAG
    assert drained("apply") == [["w1"]]


def test_a_gpu_pod_that_fits_nowhere_else_is_refused_with_the_reason_for_the_drain(build: Build) -> None:
    cluster = build()
    add_gpus(cluster, "w1")
    add_pod(cluster, GPU_POD)
    cluster.role_variables["all"] = KUBELET_FLAG
    assert refusal("apply").replace("\n", " ") == naming("w1", "GPUs", "shop/cart", "--allow-pending")
    assert cluster.files_on_hosts.log == []


def test_a_gpu_pod_that_no_drain_moves_is_an_action(build: Build) -> None:
    cluster = build()
    add_gpus(cluster, "w1")
    add_pod(cluster, GPU_POD, "DaemonSet/exporter")
    cluster.role_variables["all"] = KUBELET_FLAG
    assert apply()["data"]["later"]["w1"] == naming("shop/cart", "delete pod cart")


def test_a_new_unit_of_the_control_plane_is_refused_under_a_gpu_pod(build: Build) -> None:
    cluster = build()
    add_gpus(cluster, "m1")
    cluster.kube.add_pod("train", "m1", "ReplicaSet/train", namespace="shop", **GPU_POD)
    cluster.role_variables["all"] = {"kube_scheduler_extra_args": {"v": 3}}
    assert refusal("apply") == naming("m1", "shop/train", "drain m1")
    assert cluster.files_on_hosts.log == []


def test_a_patch_upgrade_that_writes_a_unit_drains_a_node_with_gpus(build: Build) -> None:
    cluster = build(UpgradingCluster)
    add_gpus(cluster, "w1")
    assert drained("upgrade", "--to", "1.26.9") == []
    unit = "/etc/systemd/system/kubelet.service"
    for name in ("w1", "w2"):
        texts = cluster.software[name].texts
        texts[unit] = texts[unit].replace("--v=2", "--network-plugin=cni --v=2")
    assert drained("upgrade", "--to", "1.26.9") == [["w1"]]
