"""Kubelets, the pod network, and the controllers that act on Nodes.

A host keeps the pod CIDR that it was installed with, whatever happens to its Node. Each new Node gets a new one.
"""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from itertools import count
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from tests.fakes.kube import all_well
from tests.fakes.kubelets import client_spec, serving_spec
from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from tests.fakes.kube import JsonObject
    from tests.life.world.cluster import LivingCluster

KUBELET = "kubelet.service"


@dataclass
class Kubelet:
    """An installed node; ``pod_cidr`` is in its CNI's configuration. A kubelet ``registers`` once after each start."""

    pod_cidr: str
    has_certificates: bool = False
    registers: bool = False


class Nodes:
    def __init__(self, cluster: LivingCluster) -> None:
        self._cluster, self._kube = cluster, cluster.kube
        self._numbers = count()
        self.kubelets: dict[str, Kubelet] = {}
        for name, node in self._kube.of("Node").items():
            self.kubelets[name] = Kubelet(node["spec"]["podCIDR"], has_certificates=True)
        self._kube.cidrs = [f"10.244.{number}.0/24" for number in range(1, 200)]
        self._kube.on_approved = [self._approved]
        self._kube.pod_answers = self._pod_answers
        self._start_pods = self._kube._start_pods
        vars(self._kube)["_start_pods"] = self._start_pods_with_addresses

    def bridge(self, name: str) -> list[str]:
        """Return the pod CIDRs from which a host's pods get their addresses."""
        return self._cluster.fakes.ssh.machines[name].bridge

    def has_network(self, name: str) -> bool:
        """Return whether the other nodes route the addresses of a host's pods to it."""
        node, kubelet = self._kube.objects.get(("Node", "", name)), self.kubelets.get(name)
        if node is None or kubelet is None:
            return False
        return {kubelet.pod_cidr, *self.bridge(name)} == {node["spec"].get("podCIDR")}

    def reports(self, name: str) -> bool:
        """Return whether a host's kubelet runs and reaches the API."""
        cluster = self._cluster
        if name not in self.kubelets or KUBELET not in cluster.machines[name].units:
            return False
        server = cluster.machines[name].kubeconfigs["kubelet"][1].removeprefix("https://")
        if server.removesuffix(":6443") == cluster.machines[name].host.address:
            server = cluster.starts.detours.get(name, server)
        return self.kubelets[name].has_certificates and bool(cluster._masters_behind(server))

    def install(self, name: str, pod_cidr: str, bootstrap_kubeconfig: str) -> None:
        kubelet = self.kubelets.setdefault(name, Kubelet(pod_cidr))
        kubelet.pod_cidr = pod_cidr
        if not kubelet.has_certificates:
            (token,) = re.findall(r"token\W+([a-z0-9]{6})\.[a-z0-9]{16}", bootstrap_kubeconfig)
            self._kube.submit(f"csr-{next(self._numbers)}-{name}-client", **client_spec(name, token))

    def uninstall(self, name: str) -> None:
        self.kubelets.pop(name, None)
        self.bridge(name).clear()

    def reconcile(self) -> None:
        """Do what kubelets and controllers do while the API takes writes."""
        if not self._cluster.etcd.quorate:
            return
        reporting = [name for name in self.kubelets if self.reports(name)]
        for name in reporting:
            self._register(name)
        nodes = self._kube.of("Node")
        for name, node in nodes.items():
            self._set_status(name, node, is_ready=name in reporting)
            if ("Pod", "site", f"logs-{name}") not in self._kube.objects:
                self._kube.add_pod(f"logs-{name}", name, "DaemonSet/logs", namespace="site")
        for pod in self._kube._all("Pod"):
            name = pod["spec"].get("nodeName")
            is_orphaned = name and name not in nodes
            if is_orphaned or (name in reporting and "deletionTimestamp" in pod["metadata"]):
                self._kube._ended(pod)

    def answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name, cluster = host.name, self._cluster
        if name not in self.kubelets:
            return None
        kubelet = self.kubelets[name]
        match argv:
            case [_, "-", "node.kubelet.end_bootstrap"]:
                cluster.restart(name, KUBELET)
                return returned(client=True, serving=kubelet.has_certificates)
            case [_, "-", "node.rejoin.read"]:
                found = json.loads(cluster.fakes.ssh.machines[name].installed_node().out)
                found["server"] = cluster.machines[name].kubeconfigs["kubelet"][1]
                return SshResult(0, json.dumps({**found, "configured": [kubelet.pod_cidr]}), "")
            case [_, "-", "node.rejoin.move_kubelet"]:
                cluster.set_server(name, "kubelet", request_of(stdin)["server"])
        return None

    def _register(self, name: str) -> None:
        kubelet = self.kubelets[name]
        if kubelet.registers and ("Node", "", name) not in self._kube.objects:
            if any(key[2] == f"scaler-removed-{name}" for key in self._kube.objects):
                return
            self._kube.add_node(name, address=self._cluster.machines[name].host.address)
        kubelet.registers = False

    def _set_status(self, name: str, node: JsonObject, *, is_ready: bool) -> None:
        cluster, status = self._cluster, node["status"]
        now = cluster.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")
        (condition,) = status["conditions"]
        if (condition["status"] == "True") != is_ready:
            condition["status"] = "True" if is_ready else "Unknown"
            condition["message"] = "kubelet is ready" if is_ready else "Kubelet stopped posting node status."
            condition["lastTransitionTime"] = now
        if not is_ready:
            return
        condition["lastHeartbeatTime"] = now
        status["allocatable"] = {"cpu": "4", "pods": "110"}
        status["addresses"] = [{"type": "InternalIP", "address": cluster.machines[name].host.address}]
        status["nodeInfo"] = {
            "machineID": f"machine-{name}",
            "systemUUID": f"UUID-{name}",
            "bootID": cluster.reboots.boot_id(name),
            "kubeletVersion": f"v{cluster.software[name].running['kubelet']}",
        }
        if not self.bridge(name):
            self.bridge(name).append(self.kubelets[name].pod_cidr)

    def _approved(self, request: dict[str, Any]) -> None:
        words = request["metadata"]["name"].split("-")
        match words:
            case ["csr", number, name, "client"] if name in self.kubelets:
                address = self._cluster.machines[name].host.address
                self._kube.submit(f"csr-{number}-{name}-serving", **serving_spec(name, address))
            case ["csr", _, name, "serving"] if name in self.kubelets:
                self.kubelets[name].has_certificates = True

    def _start_pods_with_addresses(self) -> None:
        self._start_pods()
        for number, pod in enumerate(self._kube._all("Pod"), 2):
            if "podIP" in pod["status"] and (bridge := self.bridge(pod["spec"]["nodeName"])):
                address = bridge[0].replace(".0/24", f".{number}")
                pod["status"] |= {"podIP": address, "podIPs": [{"ip": address}]}

    def _pod_answers(self, name: str, script: str) -> str:
        passed = all_well(name, script)
        return passed if self.has_network(name) else passed.replace("\t0\t", "\t1\ttimed out")
