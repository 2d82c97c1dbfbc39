"""scaler's CoreDNS on a fake API server, with a scheduler that places its pods apart, and their Endpoints."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from scaler.clients.ansible.templates import render
from scaler.model.pods import Pod
from scaler.model.scheduling import selects
from scaler.model.state import Node

if TYPE_CHECKING:
    from tests.fakes.kube import FakeKube, JsonObject

VALUES = {"cluster_domain": "cluster.local", "cluster_dns": "10.96.0.10", "coredns_image": "dns", "coredns_forward": ""}


class FakeCoreDns:
    """One replica starts on each of ``nodes``. No pod becomes Ready on the nodes in ``broken``."""

    def __init__(self, kube: FakeKube, *nodes: str) -> None:
        self._kube = kube
        self.broken: set[str] = set()
        specs = {x["kind"]: x.get("spec") for x in yaml.safe_load_all(render("coredns/coredns.yaml.j2", **VALUES))}
        kube.add("Service", "kube-dns", "kube-system", spec=specs["Service"])
        kube.add("Endpoints", "kube-dns", "kube-system")
        spec = specs["Deployment"] | {"replicas": len(nodes)}
        kube.add("Deployment", "coredns", "kube-system", spec=spec)
        self._placed = set()
        for number, node in enumerate(nodes):
            pod = kube.add_pod(f"coredns-{number}", node, "ReplicaSet/coredns", namespace="kube-system")
            pod["spec"]["tolerations"] = spec["template"]["spec"]["tolerations"]
            self._placed.add(pod["metadata"]["uid"])
        kube.before_get.append(self._reconcile)

    @property
    def nodes(self) -> list[str]:
        """The node of each Ready pod."""
        self._reconcile()
        return sorted(each["nodeName"] for each in self._endpoints["subsets"][0]["addresses"])

    @property
    def _endpoints(self) -> JsonObject:
        return self._kube.of("Endpoints")["kube-dns"]

    def _pods(self) -> list[JsonObject]:
        return [pod for name, pod in self._kube.of("Pod").items() if name.startswith("coredns-")]

    def _accepts(self, node: JsonObject) -> bool:
        template = self._kube.of("Deployment")["coredns"]["spec"]["template"]
        pod = Pod.model_validate(
            {"metadata": {"name": "coredns", "namespace": "kube-system"}, "spec": template["spec"]}
        )
        return not node["spec"].get("unschedulable") and selects(pod, Node.model_validate(node))

    def _reconcile(self) -> None:
        nodes = self._kube.of("Node")
        for node in nodes.values():
            node["metadata"]["labels"]["kubernetes.io/os"] = "linux"
        addresses = []
        for number, pod in enumerate(self._pods(), 2):
            meta, spec = pod["metadata"], pod["spec"]
            if meta["uid"] not in self._placed:
                taken = [other["spec"]["nodeName"] for other in self._pods() if other is not pod]
                newest_first = [name for name in reversed(nodes) if self._accepts(nodes[name])]
                spec["nodeName"] = min(newest_first, key=taken.count)
                self._placed.add(meta["uid"])
            if spec["nodeName"] not in self.broken:
                target = {"name": meta["name"], "uid": meta["uid"]}
                addresses.append({"ip": f"10.244.0.{number}", "nodeName": spec["nodeName"], "targetRef": target})
        self._endpoints["subsets"] = [{"addresses": addresses}]
        self._kube.of("Deployment")["coredns"]["status"] = {"readyReplicas": len(addresses)}
