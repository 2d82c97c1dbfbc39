"""Hosts that run as nodes already join again, are repaired, and become masters. Each test continues the last one."""

from __future__ import annotations

import json
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.lab.tools import wait_until
from tests.lab.conftest import NAME, keep_labs, running_cluster
from tests.lab.judge import IMAGE, assert_cluster_works

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

ROLE = "node-role.kubernetes.io/control-plane"
DROP_PODS = "table ip fault { chain in { type filter hook prerouting priority -300; ip saddr 10.244.0.0/16 drop; }; }"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    up = ("--workers", "4", "--loadbalancer", "local", "--loadbalancers", "0")
    with running_cluster(f"{NAME}again", tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up) as found:
        if "n1" not in found.nodes():
            succeed(found, "add-node", "n1", "n2", "n3")
            deploy(found, "DaemonSet", "agent")
        yield found


def deploy(cluster: Cluster, kind: str, name: str, **more: int) -> None:
    container = {"name": "main", "image": IMAGE, "command": ["sleep", "36000"]}
    pod = {"terminationGracePeriodSeconds": 1, "containers": [container]}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template, **more}
    manifest = {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
    cluster.kubectl("apply", "--filename=-", stdin=json.dumps(manifest))
    cluster.kubectl("rollout", "status", f"{kind}/{name}", "--timeout=120s")


def succeed(cluster: Cluster, *argv: str) -> Any:
    code, result = cluster.change(*argv)
    assert code == 0, result["error"]
    return result["data"]


def advice(cluster: Cluster) -> list[str]:
    status = json.loads(cluster.scaler("status", "--cluster", cluster.where.name, "--output", "json").out)
    return [each["next"] for each in status["data"]["problems"] if not each["warning"]]


def pod_cidr(cluster: Cluster, name: str) -> str:
    return str(cluster.nodes().get(name, {"spec": {}})["spec"].get("podCIDR", ""))


def pods_on(cluster: Cluster, name: str) -> Any:
    return json.loads(cluster.kubectl("get", "pods", f"--field-selector=spec.nodeName={name}", "-o", "json"))["items"]


def wait_for_agent(cluster: Cluster, name: str, cidr: str) -> None:
    def runs() -> bool:
        running = [pod["status"] for pod in pods_on(cluster, name) if pod["status"]["phase"] == "Running"]
        return any(ip_address(each["podIP"]) in ip_network(cidr) for each in running if "podIP" in each)

    wait_until(runs, f"a pod on {name} in {cidr}", timeout=90)


def let_kubelet_register(cluster: Cluster, name: str) -> None:
    """Leave the host with its pod CIDR, and its Node with another."""
    before = pod_cidr(cluster, name)
    while pod_cidr(cluster, name) == before:
        cluster.kubectl("delete", "node", name)
        cluster.hosts[name].exec(["systemctl", "restart", "kubelet"])
        wait_until(lambda: bool(pod_cidr(cluster, name)), "a new Node", timeout=90)
    cluster.kubectl("wait", "--for=condition=Ready", f"node/{name}", "--timeout=60s")
    wait_for_agent(cluster, name, before)


def assert_healthy(cluster: Cluster) -> None:
    assert_cluster_works(cluster)
    assert advice(cluster) == []
    for node in cluster.nodes().values():
        assert not node["spec"].get("unschedulable")
        assert "scaler.dev/before-join" not in node["metadata"]["annotations"]


def test_a_host_whose_node_was_deleted_joins_with_its_pod_cidr(cluster: Cluster) -> None:
    before = pod_cidr(cluster, "n2")
    cluster.kubectl("delete", "node", "n2")
    plan = succeed(cluster, "add-node", "n2")["plan"]
    assert before in " ".join(plan["warnings"])
    assert pod_cidr(cluster, "n2") == before
    assert_healthy(cluster)


def test_a_failed_join_leaves_the_earlier_installation(cluster: Cluster) -> None:
    host, files = cluster.hosts["n2"], {path for path in cluster.tree("n2") if path.startswith(("/etc", "/usr"))}
    cluster.kubectl("delete", "node", "n2")
    event: dict[str, Any] = {}
    with cluster.start("add-node", "n2", "--cluster", cluster.where.name, "--yes", "--output", "jsonl") as process:
        for event in map(json.loads, process.stdout or ()):
            # Preflight would refuse a host that has this rule.
            if event.get("kind") == "run-started":
                host.exec(["nft", "-f", "-"], stdin=DROP_PODS)
    host.exec(["nft", "delete", "table", "ip", "fault"])
    assert process.returncode == 9, event
    assert "n2" not in cluster.nodes()
    assert files <= cluster.tree("n2").keys()
    assert {"kubelet", "containerd"} <= {each.split()[0] for each in cluster.processes("n2")}
    succeed(cluster, "add-node", "n2")
    assert_healthy(cluster)


def test_a_host_that_was_removed_as_lost_joins_although_its_pod_cidr_is_taken(cluster: Cluster) -> None:
    host, before = cluster.hosts["n2"], pod_cidr(cluster, "n2")
    host.kill()
    cluster.kubectl("delete", "node", "n2")
    succeed(cluster, "remove-node", "n2", "--dead")
    other = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "other"}, "spec": {"podCIDR": before}}
    cluster.kubectl("create", "--filename=-", stdin=json.dumps(other))
    host.power_on()
    # As if a pod had started since the boot.
    gateway = f"{ip_network(before)[1]}/24"
    host.exec(["sh", "-c", 'ip link add cni0 type bridge; ip address replace "$0" dev cni0', gateway])
    succeed(cluster, "add-node", str(host.address), "--name", "n2")
    cluster.kubectl("delete", "node", "other")
    assert pod_cidr(cluster, "n2") != before
    assert_healthy(cluster)


def test_status_names_pods_outside_the_pod_cidr_and_its_advice_repairs_them(cluster: Cluster) -> None:
    let_kubelet_register(cluster, "n3")
    uid = cluster.nodes()["n3"]["metadata"]["uid"]
    assert any("scaler add-node n3" in each for each in advice(cluster))
    succeed(cluster, "add-node", "n3")
    wait_for_agent(cluster, "n3", pod_cidr(cluster, "n3"))
    assert cluster.nodes()["n3"]["metadata"]["uid"] == uid
    assert_healthy(cluster)
    assert not succeed(cluster, "add-node", "n3")["changed"]


def test_the_only_master_gets_its_node_again(cluster: Cluster) -> None:
    cluster.kubectl("delete", "node", "m1")
    assert any("scaler add-master m1" in each for each in advice(cluster))
    succeed(cluster, "add-master", "m1")
    assert_healthy(cluster)


def test_workers_become_masters_from_either_group(cluster: Cluster) -> None:
    deploy(cluster, "Deployment", "web", replicas=3)
    inventory = yaml.safe_load(cluster.inventory.read_text())
    groups = inventory["all"]["children"]
    groups["standby"]["hosts"]["n3"] = groups["workers"]["hosts"].pop("n3")
    cluster.inventory.write_text(yaml.safe_dump(inventory))
    assert succeed(cluster, "add-master", "n1", "n3")["later"] == {}
    groups = yaml.safe_load(cluster.inventory.read_text())["all"]["children"]
    assert (set(groups["masters"]["hosts"]), set(groups["workers"]["hosts"])) == ({"m1", "n1", "n3"}, {"n2"})
    for name in ("n1", "n3"):
        host = cluster.hosts[name]
        assert cluster.nodes()[name]["spec"]["taints"] == [{"key": ROLE, "effect": "NoSchedule"}]
        assert pods_on(cluster, name) == []
        assert f"https://{host.address}:6443" in host.exec(["cat", "/var/lib/kubelet/kubeconfig"]).out
    assert_healthy(cluster)


def test_a_master_whose_kubelet_registered_itself_gets_its_role_taint_and_network(cluster: Cluster) -> None:
    let_kubelet_register(cluster, "n3")
    assert sum("scaler add-master n3" in each for each in advice(cluster)) == 2
    succeed(cluster, "add-master", "n3")
    assert_healthy(cluster)
    assert pods_on(cluster, "n3") == []


def test_a_promoted_master_is_removed_completely(cluster: Cluster) -> None:
    succeed(cluster, "remove-master", "n3", "--allow-even")
    assert cluster.processes("n3") == {}
    assert [path for path in cluster.tree("n3") if path.startswith(("/etc/kube", "/var/lib/scaler"))] == []
    assert_healthy(cluster)
