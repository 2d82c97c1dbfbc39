"""Pools of a managed cluster whose machines are the lab's hosts: AKS' test server starts and stops their kubelets."""

from __future__ import annotations

import os
import threading
from collections import deque
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import Kube, nodes, pods, resources
from scaler.clients.parallel import Threads
from scaler.lab.tools import wait_until
from scaler.session.session import read_cluster
from tests.lab.conftest import WORKERS
from tests.lab.workloads import budget, deployment
from tests.servers.aks import SERVER
from tests.servers.rig import Rig

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.pods import Pod
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

REPLICAS = 3


class LabMachines:
    """Installed workers that are stopped; each is a Node while it stands for a machine of the cloud.

    ``undrained`` are the pods that were still on a machine when it was terminated.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.kubeconfig = read_cluster(cluster.where.name).settings.admin_kubeconfig
        self.kube = Kube.connect(self.kubeconfig)
        self.undrained: list[str] = []
        self._hosts = cluster.hosts
        self._saved = {node["metadata"]["name"]: node for node in self.kube.get(resources.NODES, WORKERS)}
        self._stopped = deque[str]()
        self._running: dict[str, str] = {}
        for host in WORKERS:
            self._stop(host)

    def add(self, name: str, provider_id: str, labels: dict[str, str]) -> None:
        self._running[name] = host = self._stopped.popleft()
        self._start(host, labels, providerID=provider_id)

    def remove(self, name: str) -> None:
        host = self._running.pop(name)
        self.undrained += [pod.key for pod in self.shop() if pod.spec.node == host]
        self._stop(host)

    def shop(self) -> list[Pod]:
        return [pod for pod in pods.in_namespace(self.kube, "default") if pod.metadata.labels.get("app") == "shop"]

    def workers(self) -> set[str]:
        """Return the workers that take pods."""
        return {node.name for node in nodes(self.kube) if node.takes_pods and node.name in WORKERS}

    def give_back(self) -> None:
        """Make all hosts the workers that they were."""
        for name in list(self._running):
            self.remove(name)
        for host in self._stopped:
            self._start(host, {})
        wait_until(lambda: self.workers() == set(WORKERS), "all workers are Ready", timeout=120)

    def _start(self, host: str, labels: dict[str, str], **spec: str) -> None:
        saved = self._saved[host]
        metadata = {"name": host, "labels": saved["metadata"]["labels"] | labels}
        metadata["annotations"] = saved["metadata"].get("annotations", {})
        cidrs = {key: value for key, value in saved["spec"].items() if key.startswith("podCIDR")}
        self.kube.create([{"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": cidrs | spec}])
        self._hosts[host].exec(["systemctl", "start", "--no-block", "kubelet"])

    def _stop(self, host: str) -> None:
        self._hosts[host].exec(["systemctl", "stop", "kubelet"])
        self.kube.delete(resources.NODES, [host])
        self._stopped.append(host)


@pytest.fixture(scope="module")
def machines(cluster: Cluster) -> Iterator[LabMachines]:
    cluster.have_workers(*WORKERS)
    lab = LabMachines(cluster)
    yield lab
    cluster.kubectl("delete", "deployments,pdb,pods", "-l", "test=workloads")
    lab.give_back()


@pytest.fixture(scope="module")
def rig(machines: LabMachines, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    """The pool ``web`` of one node, with three pods of which a budget lets one go at a time."""
    home = tmp_path_factory.mktemp("managed")
    server: Any = SERVER(machines)
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "SCALER_STATE_DIR": str(home / "state"),
        "SCALER_INVENTORIES": str(home / "inventories"),
        "SCALER_POLL_SECONDS": "0.5",
        **server.environment(home),
    }
    no_api: Any = None
    managed = Rig(server, no_api, home, environment, wait_seconds=180, kubeconfig=machines.kubeconfig)
    managed.write_inventory()
    pool = server.add_pool("web", 1)
    shop = deployment("shop", affinity={"nodeAffinity": _on_any_pool(pool.label)})
    shop["spec"]["replicas"] = REPLICAS
    probe = {"exec": {"command": ["true"]}, "initialDelaySeconds": 1, "periodSeconds": 1, "timeoutSeconds": 30}
    shop["spec"]["template"]["spec"]["containers"][0]["startupProbe"] = probe
    for each in (shop, budget("shop", "shop", maxUnavailable=1)):
        each["metadata"]["namespace"] = "default"
        machines.kube.create([each])
    wait_until(lambda: sum(pod.ready for pod in machines.shop()) == REPLICAS, "the shop runs", timeout=180)
    yield managed
    server.close()


def _on_any_pool(label: str) -> dict[str, Any]:
    terms = [{"matchExpressions": [{"key": label, "operator": "Exists"}]}]
    return {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}


@contextmanager
def staying_available(machines: LabMachines, workers: int) -> Iterator[None]:
    """Assert that the budget holds meanwhile, that so many ``workers`` take pods, and that all pods run in the end."""
    over, samples = threading.Event(), list[tuple[int, int]]()

    def serving() -> int:
        return sum(pod.ready and not pod.metadata.deleted for pod in machines.shop())

    def sample() -> None:
        while not over.wait(0.3):
            samples.append((serving(), len(machines.workers())))

    with Threads(1) as pool:
        sampling = pool.submit(sample)
        try:
            yield
        finally:
            over.set()
        sampling.result()
    assert min(ready for ready, _ in samples) >= REPLICAS - 1
    assert min(count for _, count in samples) >= workers
    assert (serving(), machines.undrained) == (REPLICAS, [])


def test_a_pool_is_scaled_and_replaced_while_its_pods_serve(rig: Rig, machines: LabMachines) -> None:
    (first,) = machines.workers()
    with staying_available(machines, 1):
        added = rig.run("scale", "--pool", "web", "--to", "3", "--yes")["data"]["added"]
        wait_until(lambda: machines.workers() == {first, *added}, "the new nodes take pods", timeout=60)
        assert rig.run("remove-node", first, "--yes")["data"]["removed"] == [first]
        assert machines.workers() == set(added)
    rig.run("pool", "check")

    with staying_available(machines, 2):
        data = rig.run("pool", "replace", "web", "web2", "--machine", "Standard_D8s_v5", "--yes")["data"]
    assert (set(data["removed"]), set(data["added"])) == (set(added), machines.workers())
    assert [(pool.name, pool.target) for pool in rig.provider.fleet.pools.values()] == [("web2", 2)]

    protected, other = sorted(machines.workers())
    machines.kube.annotate([protected], {"cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"})
    with staying_available(machines, 1):
        data = rig.run("scale", "--pool", "web2", "--to", "1", "--yes")["data"]
    assert (list(data["chosen"]), list(data["passed_over"]), machines.workers()) == ([other], [protected], {protected})


def test_a_budget_that_allows_no_eviction_is_found_in_the_plan(rig: Rig, machines: LabMachines) -> None:
    kube, (pool,) = machines.kube, rig.provider.fleet.pools.values()
    kube.patch(resources.DISRUPTION_BUDGETS, "shop", {"spec": {"maxUnavailable": 0}}, namespace="default")
    wait_until(lambda: all(each.current for each in pods.budgets(kube)), "the budget has its status", timeout=60)
    error = rig.run("pool", "replace", pool.name, "web3", "--yes", exit_code=4)["error"]
    assert "default/shop" in error["message"]
    assert len(rig.provider.fleet.pools) == 1
