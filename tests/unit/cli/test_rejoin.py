"""Hosts that run as nodes already join again, are repaired, and become masters."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import resources
from scaler.model.rejoin import is_stray
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.applying import change_settings
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from pathlib import Path

OLD_CIDR = "10.244.77.0/24"
RECEIPT = "/var/lib/scaler/worker.json"
PROMOTE = ("add-master", "w4", "--allow-even")


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    """A cluster to which an earlier run has added the worker w4."""
    plane = WholeCluster(tmp_path, masters=1)
    opened(plane, monkeypatch, tmp_path)
    succeed("add-node", "w4")
    receipt = json.dumps({"claim": plane.machines["w4"].claim})
    plane.machines["w4"].files[RECEIPT] = plane.fakes.ssh.machines["w4"].files[RECEIPT] = receipt
    # It has no receipt of a master.
    plane.machines["w4"].claim = {}
    plane.kube.delete(resources.CSRS, list(plane.kube.of("CertificateSigningRequest")))
    return plane


def succeed(*argv: str) -> str:
    result = invoke_cli(*argv, "--yes")
    assert result.exit_code == 0, result.output
    return " ".join(result.output.split())


def node(plane: WholeCluster) -> dict[str, Any]:
    return plane.kube.of("Node")["w4"]


def kill_at(plane: WholeCluster, playbook: str, *argv: str) -> str:
    """Abort a command at a playbook, and return its run."""

    def abort(name: str, _: str) -> str:
        if name == playbook:
            raise KeyboardInterrupt
        return ""

    plane.fakes.playbooks.fail = abort
    assert invoke_cli(*argv, "--yes").exit_code == 10
    plane.fakes.playbooks.fail = lambda *_: ""
    return str(run_json("status")["data"]["runs"][0]["run"])


@pytest.mark.parametrize(("cidr", "kept"), [(OLD_CIDR, True), ("10.244.211.0/24", False), ("10.244.77.0/25", False)])
def test_a_host_without_its_node_keeps_its_pod_cidr_if_it_can(plane: WholeCluster, cidr: str, *, kept: bool) -> None:
    plane.kube.delete(resources.NODES, ["w4"])
    plane.fakes.ssh.machines["w4"].bridge = [cidr]
    assert cidr in succeed("add-node", "w4")
    assert (node(plane)["spec"]["podCIDR"] == cidr) is kept
    assert plane.fakes.ssh.machines["w4"].bridge == [cidr] * kept


@pytest.mark.parametrize("has_node", [True, False])
@pytest.mark.parametrize("end", ["failure", "rollback", "failed resume"])
def test_what_was_there_before_outlasts_the_join(plane: WholeCluster, end: str, *, has_node: bool) -> None:
    plane.fakes.ssh.machines["w4"].bridge = [OLD_CIDR]
    plane.kube.delete(resources.NODES, [] if has_node else ["w4"])
    run = "" if end == "failure" else kill_at(plane, "worker_install.yml", "add-node", "w4")
    plane.fakes.playbooks.fails["worker_install.yml", "w4"] = "the disk is full"
    if end == "rollback":
        succeed("runs", "rollback", run)
    else:
        assert invoke_cli(*(("runs", "resume") if run else ("add-node", "w4")), "--yes").exit_code == 9
    assert "kubelet.service" in plane.fakes.playbooks.hosts["w4"].units
    assert ("w4" in plane.kube.of("Node")) is has_node
    if has_node:
        assert not node(plane)["spec"].get("unschedulable")
        assert node(plane)["metadata"]["annotations"].keys() <= {"scaler.dev/settings", "scaler.dev/from-inventory"}


def test_a_repair_keeps_the_cordon_of_an_operator_and_restarts_only_the_agent_of_the_cni(plane: WholeCluster) -> None:
    plane.fakes.ssh.machines["w4"].bridge = [OLD_CIDR]
    plane.kube.cordon(["w4"])
    plane.kube.add_pod("logs", "w4", "DaemonSet/logs", namespace="site")
    plane.kube.add_pod("flannel", "w4", "DaemonSet/flannel", namespace="site")
    plane.kube.of("Pod")["flannel"]["spec"]["volumes"] = [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}]
    succeed("add-node", "w4")
    assert node(plane)["spec"]["unschedulable"]
    assert plane.fakes.ssh.machines["w4"].bridge == []
    assert plane.kube.of("Pod").keys() & {"logs", "flannel"} == {"logs"}


@pytest.mark.parametrize(("name", "command"), [("w4", "add-node"), ("m1", "add-master")])
def test_status_names_a_pod_outside_the_pod_cidr(plane: WholeCluster, name: str, command: str) -> None:
    plane.kube.add_pod("stray", name, namespace="site")
    # The pods of such a node list their addresses, which are in 10.244.9.0/24.
    plane.kube.pod_has_ipv6 = lambda node: node == name
    (problem,) = (each for each in run_json("status")["data"]["problems"] if "site/stray" in each["message"])
    assert f"scaler {command} {name}" in problem["next"]
    assert run_json(command, name, "--plan")["data"]["plan"]["rejoins"][name]["resets_pod_network"]


def test_status_finds_no_stray_pods_in_a_network_with_its_own_ranges(plane: WholeCluster) -> None:
    settings = plane.settings.model_copy(update={"cni": "none"})
    plane.context.cluster = plane.context.cluster.model_copy(update={"settings": settings})
    plane.kube.add_pod("elsewhere", "w1")
    plane.kube.pod_statuses["elsewhere"] = {"phase": "Running", "podIPs": [{"ip": "10.244.77.5"}]}
    assert "10.244.77.5" not in str(run_json("status")["data"]["problems"])


@pytest.mark.parametrize(
    ("address", "stray"),
    [("10.244.1.5", False), ("10.244.2.5", True), ("fd00:0:0:1::5", False), ("fd00::5", True), ("10.0.0.5", False)],
)
def test_an_address_is_compared_with_the_pod_cidr_of_its_family(address: str, *, stray: bool) -> None:
    networks = ["10.244.0.0/16", "fd00::/56"]
    assert is_stray(address, ["10.244.1.0/24", "fd00:0:0:1::/64"], networks) is stray
    assert not is_stray(address, [], networks)


@pytest.mark.long
@pytest.mark.parametrize("killed", [False, True])
def test_a_worker_becomes_a_master_and_leaves_its_pool(plane: WholeCluster, *, killed: bool) -> None:
    plane.kube.add_pod("bare", "w4", namespace="site")
    change_settings(plane, hooks=[{"name": "back", "command": ["touch", "back"], "at": ["undo-drain"]}])
    refusal = invoke_cli(*PROMOTE, "--yes")
    assert (refusal.exit_code, "--force" in refusal.output) == (4, True)
    if killed:
        succeed("runs", "resume", kill_at(plane, "worker_install.yml", *PROMOTE, "--force"))
    else:
        assert "workers 4 → 3" in succeed(*PROMOTE, "--force")
    assert "bare" not in plane.kube.of("Pod")
    assert (plane.directory / "back").exists()
    assert "w4" not in str(run_json("status")["data"]["settings"])
    assert [group for group, names in plane.groups().items() if "w4" in names] == ["masters", "etcd"]
    (taint,) = node(plane)["spec"]["taints"]
    assert taint["key"] in node(plane)["metadata"]["labels"]
    assert "scaler.dev/pool" not in node(plane)["metadata"]["labels"]
    assert not node(plane)["spec"].get("unschedulable")
    assert plane.fakes.ssh.machines["w4"].kubelet_server == f"https://{plane.host('w4').address}:6443"


def test_a_promotion_that_is_rolled_back_leaves_the_worker(plane: WholeCluster) -> None:
    succeed("runs", "rollback", kill_at(plane, "master_install.yml", *PROMOTE))
    assert "w4" in plane.groups()["workers"]
    assert not node(plane)["spec"].get("unschedulable")
    assert run_json("status")["data"]["runs"] == []


@pytest.mark.long
def test_a_worker_replaces_a_master(plane: WholeCluster) -> None:
    succeed("replace-master", "m1", "w4")
    assert (plane.groups()["masters"], plane.groups()["workers"]) == (["w4"], ["w1", "w2", "w3"])


def test_no_master_is_added_before_a_missing_node_is_repaired(plane: WholeCluster) -> None:
    plane.kube.delete(resources.NODES, ["m1"])
    assert "scaler add-master m1" in run_json("add-master", "m6", "--allow-even", "--plan")["error"]["hint"]


def test_a_repair_refuses_to_kill_a_pod_whose_label_the_node_has_lost(plane: WholeCluster) -> None:
    plane.fakes.ssh.machines["w4"].bridge = [OLD_CIDR]
    plane.kube.add_pod("cart", "w4", "ReplicaSet/shop", namespace="shop", nodeSelector={"tier": "shop"})
    ended = run_json("add-node", "w4", "--yes")
    assert ended["exit_code"] == 4
    assert "would kill shop/cart" in ended["error"]["message"]


def test_add_master_is_not_done_for_a_master_whose_node_is_not_ready(plane: WholeCluster) -> None:
    condition = {"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting node status."}
    plane.kube.of("Node")["m1"]["status"]["conditions"] = [condition]
    ended = run_json("add-master", "m1", "--plan")
    assert naming("m1", "not Ready", "Kubelet stopped", "scaler status") in ended["data"]["plan"]["warnings"]
    ended = run_json("add-master", "m1")
    assert (ended["exit_code"], ended["error"]["message"]) == (2, naming("m1", "not Ready"))
