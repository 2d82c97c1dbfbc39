"""Hosts that keep their pod network when the cluster's data goes back: a pod CIDR, a kubelet, and pods' sandboxes."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from tests.fakes.kube import all_well
from tests.fakes.ssh import request_of

if TYPE_CHECKING:
    from scaler.model.inventory import Host
    from tests.fakes.control_plane import FakeControlPlane

_RECEIPT = "/var/lib/scaler/worker.json"


class NodeHosts:
    """Traffic fails on a host whose pod CIDR is not its Node's alone, or whose network is ``broken``.

    ``cidrs`` has the pod CIDR of each installed host. ``sandboxes`` has the address of each pod, by host and UID.
    ``restarted`` are the hosts whose kubelet was restarted.
    """

    def __init__(self, cluster: FakeControlPlane) -> None:
        self._fakes, self._kube = cluster.fakes, cluster.fakes.kube
        self.cidrs: dict[str, str] = {}
        self.sandboxes: dict[str, dict[str, str]] = {}
        self.restarted: list[str] = []
        self.broken: set[str] = set()
        for name, node in self._kube.of("Node").items():
            self._install(name, node["spec"]["podCIDR"])
        self._fakes.playbooks.installed.append(self._on_playbook)
        self._fakes.playbooks.programs["worker_remove.yml"] = self._remove
        self._fakes.ssh.programs.insert(0, self._run)
        self._kube.pod_answers = self._answer_checks
        self._kube.kubelet_fails = lambda name: "" if self._runs(name) else "connection refused"

    def node_cidrs(self) -> dict[str, str]:
        return {name: node["spec"].get("podCIDR", "") for name, node in self._kube.of("Node").items()}

    def _install(self, name: str, cidr: str) -> None:
        self.cidrs[name] = cidr
        machine = self._fakes.ssh.machines[name]
        machine.files[_RECEIPT] = json.dumps({"claim": {"node": name}})
        machine.running.add("kubelet.service")

    def _on_playbook(self, playbook: str, name: str) -> None:
        if playbook == "worker_install.yml":
            variables = self._fakes.playbooks.hosts[name].variables
            self._install(name, variables["node_pod_cidr"])
            self._fakes.ssh.machines[name].facts["receipt"] = variables["scaler_claim"]

    def _remove(self, host: Host, *_: object) -> str:
        self._fakes.playbooks.hosts.pop(host.name, None)
        machine = self._fakes.ssh.machines[host.name]
        machine.files.pop(_RECEIPT, None)
        machine.facts.update(receipt={}, leftovers=[])
        return ""

    def _runs(self, name: str) -> bool:
        return name in self.cidrs and not self._fakes.ssh.machines[name].unreachable

    def _answer_checks(self, name: str, script: str) -> str:
        owners = [owner for owner, cidr in self.node_cidrs().items() if cidr == self.cidrs.get(name)]
        output = all_well(name, script)
        return output if owners == [name] and name not in self.broken else output.replace("\t0\t", "\t1\ttimed out")

    def _run(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:
        name = host.name
        sandboxes = self.sandboxes.setdefault(name, {})
        result: dict[str, Any] = {}
        match argv:
            case [_, "-", "units.stop"] if "kubelet.service" in request_of(stdin)["units"]:
                self.cidrs.pop(name, None)
                return None
            case [_, "-", "node.rejoin.read"]:
                if cidr := self.cidrs.get(name):
                    result = {"claim": {"node": name}, "configured": [cidr], "kubelet_unit": "kubelet.service"}
            case [_, "-", "units.restart"] if request_of(stdin)["name"] == "kubelet":
                self.restarted.append(name)
                self._kube.of("Node")[name]["status"]["conditions"][0]["status"] = "True"
                result = {"error": ""}
            case [_, "-", "node.rejoin.read_sandboxes"]:
                result = {"sandboxes": [{"pid": 9, "pod_uid": uid, "addresses": [ip]} for uid, ip in sandboxes.items()]}
            case [_, "-", "node.rejoin.terminate_sandboxes"]:
                for uid in request_of(stdin)["pods"]:
                    del sandboxes[uid]
            case _:
                return None
        return SshResult(0, json.dumps(result), "")
