"""A whole cluster with Deployments, on which tests run commands."""

from __future__ import annotations

from scaler.model.pods import RELEASED_PODS
from scaler.model.state import WAITING_TAINT
from tests.fakes.controllers import Controllers
from tests.fakes.deployments import FakeDeployments
from tests.fakes.upgrades import UpgradingCluster


class Site:
    def __init__(self, directory, monkeypatch):
        self.cluster = UpgradingCluster(directory)
        self.kube = self.cluster.kube
        self.kube.before_get.remove(self.cluster.scheduler._schedule)
        for name in self.kube.of("Pod"):
            del self.kube.objects["Pod", "default", name]
        self.apps = FakeDeployments(self.kube)
        self.machines = Controllers(directory, monkeypatch, self.cluster.session)

    def run(self, line, exit_code=0):
        return self.machines.scaler(*line.split(), "--yes", exit_code=exit_code)

    def plan(self, line):
        return self.run(f"{line} --plan")["data"]["plan"]

    def released(self):
        return [
            pod["metadata"]["name"]
            for pod in self.apps.pods("web")
            if "pod-template-hash" not in pod["metadata"]["labels"]
        ]

    def marked_nodes(self):
        def is_marked(node):
            keys = [taint["key"] for taint in node["spec"].get("taints") or ()]
            return WAITING_TAINT in keys or RELEASED_PODS in node["metadata"]["annotations"]

        return {name for name, node in self.kube.of("Node").items() if is_marked(node)}
