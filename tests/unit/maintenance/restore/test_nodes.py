"""After a restore, the Nodes agree with their hosts, whatever has changed since the snapshot."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.install.node_access import KUBELET_API_BINDING
from tests.fakes.control_plane import CONTROLLERS
from tests.fakes.node_hosts import NodeHosts
from tests.messages import naming
from tests.unit.cli.commands import run_json
from tests.unit.maintenance.restore.commands import run, save, work_left

if TYPE_CHECKING:
    from tests.fakes.kube import Request
    from tests.fakes.restore import RestorableCluster
    from tests.unit.maintenance.restore.conftest import Build

ROLE = "node-role.kubernetes.io/master"


@pytest.fixture
def cluster(build: Build) -> RestorableCluster:
    cluster = build("w4", "w5", "m2", masters=1, workers=3)
    cluster.kube.add("ClusterRoleBinding", KUBELET_API_BINDING)
    return cluster


@pytest.fixture(autouse=True)
def hosts(cluster: RestorableCluster) -> NodeHosts:
    return NodeHosts(cluster)


def restore(cluster: RestorableCluster, snapshot: str, code: int = 0) -> dict[str, str]:
    cluster.fakes.clock.sleep(60)
    return work_left("--snapshot", snapshot, code=code)


def node(cluster: RestorableCluster, name: str) -> dict[str, Any]:
    return cluster.kube.of("Node")[name]


def cordoned(cluster: RestorableCluster) -> set[str]:
    return {name for name, item in cluster.kube.of("Node").items() if item["spec"].get("unschedulable")}


def denied(cluster: RestorableCluster) -> set[str]:
    return {name.removeprefix("scaler-removed-") for name in cluster.kube.of("ValidatingWebhookConfiguration")}


def test_nodes_that_match_their_hosts_are_left_alone(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    before = repr(cluster.kube.of("Node"))
    assert restore(cluster, save(cluster)) == {}
    assert (repr(cluster.kube.of("Node")), hosts.restarted) == (before, [])


@pytest.mark.long
def test_a_worker_that_joined_again_keeps_its_pod_cidr(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    run("add-node", "w4")
    node(cluster, "w4")["metadata"]["labels"]["disk"] = "ssd"
    snapshot = save(cluster)
    run("remove-node", "w4")
    run("add-node", "w4")
    assert restore(cluster, snapshot) == {}
    assert hosts.node_cidrs() == hosts.cidrs
    assert (cordoned(cluster), hosts.restarted) == (set(), ["w4"])
    assert node(cluster, "w4")["metadata"]["labels"]["disk"] == "ssd"


@pytest.mark.long
def test_the_plan_and_the_result_name_the_nodes_that_have_changed(cluster: RestorableCluster) -> None:
    run("add-node", "w4")
    snapshot = save(cluster)
    run("remove-node", "w2", "w4")
    run("add-node", "w4", "w5")
    cluster.power_off("w3")
    envelope = run_json("restore", "--snapshot", snapshot, "--yes")
    result = envelope["data"]
    repaired = [each["subject"] for each in envelope["findings"] if each["cause"] == "node-repaired"]
    assert (envelope["exit_code"], sorted(repaired)) == (2, ["w2", "w4", "w5"])
    assert result["plan"]["warnings"] == [
        naming("joined", "w5"),
        naming("left", "w2"),
        naming("created again", "w4"),
        naming("cannot be read", "w3"),
    ]
    created, deleted = [naming("created")], [naming("deleted")]
    assert result["measures"]["node_repairs"] == {"w2": deleted, "w4": created, "w5": created}


def test_exchanged_cidrs_are_repaired_before_controllers_start(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    node(cluster, "w2")["spec"]["unschedulable"] = True
    node(cluster, "w1")["metadata"]["finalizers"] = ["example.com/node"]
    snapshot = save(cluster)
    hosts.cidrs |= {"w1": hosts.cidrs["w2"], "w2": hosts.cidrs["w1"]}
    running: set[str] = set()

    def record_units(request: Request) -> None:
        if (request.verb, request.kind) == ("create", "Node"):
            running.update(cluster.machines["m1"].units)

    cluster.kube.refuse = record_units
    assert restore(cluster, snapshot) == {}
    assert (hosts.node_cidrs(), cordoned(cluster)) == (hosts.cidrs, {"w2"})
    assert running.isdisjoint(CONTROLLERS)


@pytest.mark.long
def test_nodes_and_denials_follow_joins_and_removals(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    run("add-node", "w4")
    run("remove-node", "w4")
    snapshot = save(cluster)
    cluster.kube.cidrs.insert(0, hosts.cidrs["w2"])
    run("remove-node", "w2")
    run("add-node", "w4", "w5")
    run("remove-node", "w5")
    cluster.power_off("w3")
    run("remove-node", "w3", "--dead")
    before = hosts.node_cidrs()
    assert restore(cluster, snapshot) == {}
    assert (hosts.node_cidrs(), denied(cluster), cordoned(cluster)) == (before, {"w2", "w3", "w5"}, set())


@pytest.mark.long
def test_a_new_master_gets_a_node_with_role_and_taint(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    snapshot = save(cluster)
    run("add-master", "m2", "--allow-even")
    assert restore(cluster, snapshot) == {}
    assert (hosts.node_cidrs(), cordoned(cluster)) == (hosts.cidrs, set())
    assert ROLE in node(cluster, "m2")["metadata"]["labels"]
    assert node(cluster, "m2")["spec"]["taints"] == [{"key": ROLE, "effect": "NoSchedule"}]


def test_a_worker_that_was_a_master_loses_role_and_taint(cluster: RestorableCluster) -> None:
    node(cluster, "w1")["metadata"]["labels"][ROLE] = ""
    node(cluster, "w1")["spec"]["taints"] = [{"key": ROLE, "effect": "NoSchedule"}]
    assert restore(cluster, save(cluster)) == {}
    assert ROLE not in repr(node(cluster, "w1"))


@pytest.mark.parametrize("annotation", ["scaler.dev/joining-in-run", "scaler.dev/leaving-in-run"])
def test_the_cordon_of_a_run_that_has_ended_is_lifted(cluster: RestorableCluster, annotation: str) -> None:
    node(cluster, "w1")["metadata"]["annotations"][annotation] = "20260301-010000-aaaa"
    node(cluster, "w1")["spec"]["unschedulable"] = True
    assert restore(cluster, save(cluster)) == {}
    assert (cordoned(cluster), node(cluster, "w1")["metadata"]["annotations"]) == (set(), {})


@pytest.mark.long
def test_a_worker_that_is_off_is_cordoned_until_its_command(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    snapshot = save(cluster)
    run("add-node", "w4")
    hosts.cidrs["w1"] = hosts.cidrs["w2"]
    cluster.power_off("w2", "w3", "w4")
    later = restore(cluster, snapshot, code=2)
    assert later == {name: naming(f"scaler add-node {name}") for name in ("w2", "w3", "w4")}
    assert cordoned(cluster) == {"w2", "w3", "w4"}
    assert hosts.node_cidrs()["w2"] != hosts.node_cidrs()["w1"] == hosts.cidrs["w1"]
    cluster.off.remove("w4")
    cluster.fakes.ssh.machines["w4"].unreachable = False
    run("add-node", "w4")
    assert (cordoned(cluster), hosts.node_cidrs()["w4"]) == ({"w2", "w3"}, hosts.cidrs["w4"])


def test_running_nodes_without_ssh_or_inventory_entry_are_only_named(cluster: RestorableCluster) -> None:
    cluster.kube.add_node("w9", address="10.0.0.49")
    cluster.kube.kubelet_fails = lambda _: ""
    cluster.fakes.ssh.machines["w1"].unreachable = True
    later = restore(cluster, save(cluster), code=2)
    assert later == {"w1": naming("add-node w1"), "w9": naming("add-node 10.0.0.49 --name w9")}
    assert cordoned(cluster) == set()


def test_a_node_that_admission_protects_keeps_its_cidr_alone(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    snapshot = save(cluster)
    before = hosts.node_cidrs()
    hosts.cidrs |= {"w1": before["w2"], "w2": before["w1"]}
    cluster.kube.refuse = lambda request: "protected" if request[:3] == ("delete", "Node", "w2") else None
    assert restore(cluster, snapshot, code=2) == {"w1": naming("add-node w1"), "w2": naming("add-node w2")}
    assert (hosts.node_cidrs(), cordoned(cluster)) == (before, {"w1", "w2"})


def test_a_repaired_node_without_traffic_stays_cordoned(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    hosts.cidrs["w2"] = "10.244.77.0/24"
    hosts.broken.add("w2")
    assert restore(cluster, save(cluster), code=2) == {"w2": naming("timed out", "add-node w2")}
    assert cordoned(cluster) == {"w2"}


@pytest.mark.long
def test_a_restore_fails_without_any_traffic_and_is_finished_later(
    cluster: RestorableCluster, hosts: NodeHosts
) -> None:
    snapshot = save(cluster)
    hosts.cidrs["w2"] = "10.244.77.0/24"
    hosts.broken.update(hosts.cidrs)
    assert run("restore", "--snapshot", snapshot, code=9)["message"] == naming("w1", "timed out")
    hosts.broken.clear()
    assert restore(cluster, snapshot) == {}
    assert (hosts.node_cidrs(), cordoned(cluster)) == (hosts.cidrs, set())


def test_a_pod_that_a_restarted_kubelet_rejects_is_named(cluster: RestorableCluster, hosts: NodeHosts) -> None:
    cluster.kube.add_pod("cart", "w1", namespace="shop", nodeSelector={"tier": "shop"})
    snapshot = save(cluster)
    hosts.cidrs["w1"] = "10.244.77.0/24"
    assert restore(cluster, snapshot) == {"w1": naming("would kill shop/cart")}
    assert hosts.restarted == ["w1"]
