"""Clusters whose API endpoint is the address of m1, and what their user sees while the endpoint moves."""

from __future__ import annotations

import json
import os
import re
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any

from scaler.access.kubectl import binary_of
from scaler.clients.kube import WITHOUT_PROXY, Kube, resources
from scaler.clients.local.process import run
from scaler.errors import ScalerError
from scaler.lab import images, lab
from scaler.lab.tools import within
from scaler.pki.certificates import alternative_names
from scaler.session.session import read_cluster
from tests.lab.conftest import SCALER, keep_labs, running_cluster
from tests.lab.foreign import FILES, Files

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.lab.layout import Lab
    from scaler.lab.machine import LabMachine

NAME = os.environ.get("SCALER_TEST_LAB", "") + "endpoint"
MASTERS, WORKERS = ("m1", "m2", "m3"), ("n1", "n2")
WITHOUT_BALANCER = ("--masters", "3", "--loadbalancers", "0", "--workers", "4")
# A DaemonSet that reads its kubeconfig once from a ConfigMap, like the kube-proxy of kubeadm.
AGENT = "proxy-agent"


@dataclass
class MovingCluster:
    """An own or adopted cluster in the lab ``where``."""

    where: Lab
    inventory: Path
    environment: dict[str, str]

    @cached_property
    def hosts(self) -> dict[str, LabMachine]:
        return {host.name: host for host in lab.find_hosts(self.where.name)}

    @cached_property
    def vip(self) -> str:
        output = run([SCALER, "lab", "status", "--name", self.where.name, "--output", "json"]).out
        return str(json.loads(output)["data"]["vip_address"])

    @property
    def kube(self) -> Kube:
        """A client with the administrator's kubeconfig as it is now."""
        return Kube.connect(self.inventory / "admin.kubeconfig")

    def server(self, name: str) -> str:
        return f"{self.hosts[name].address}:6443"

    def start(self, *argv: str, output: str = "json") -> subprocess.Popen[str]:
        words = [SCALER, *argv, "--cluster", str(self.inventory), "--output", output]
        return subprocess.Popen(words, stdout=subprocess.PIPE, text=True, env={**os.environ, **self.environment})

    def envelope(self, *argv: str) -> Any:
        return json.loads(self.start(*argv).communicate(timeout=1200)[0])

    def does(self, *argv: str, code: int = 0) -> Any:
        """Run a command that must end with ``code``; return its data."""
        result = self.envelope(*argv)
        details = [(result["data"] or {}).get(key) for key in ("problems", "failed", "later")]
        assert result["exit_code"] == code, json.dumps([result.get("error"), *details], indent=1)
        return result["data"]

    def kubectl(self, *argv: str, stdin: str = "") -> str:
        return run([*self.kubectl_command, *argv], stdin=stdin, timeout=200, env=WITHOUT_PROXY).out

    @cached_property
    def kubectl_command(self) -> tuple[str, str]:
        return str(binary_of(read_cluster(str(self.inventory)))), f"--kubeconfig={self.inventory}/admin.kubeconfig"

    def files(self, *names: str) -> Files:
        """Return the files of the hosts ``names``, and under "" the files of the inventory."""
        own = {str(path): path.read_text("latin-1") for path in self.inventory.rglob("*") if path.is_file()}
        with ThreadPoolExecutor() as pool:
            found = pool.map(lambda name: json.loads(self.hosts[name].exec(["python3", "-c", FILES]).out), names)
            return {"": own, **dict(zip(names, found, strict=True))}

    def pids(self, name: str, *programs: str) -> list[str]:
        return sorted(self.hosts[name].exec(["pidof", *programs], check=False).out.split())

    def peers(self, name: str) -> set[str]:
        """Return the API endpoints to which the kubelet and kube-proxy of a host are connected."""
        sockets = self.hosts[name].exec(["ss", "-Htnp", "state", "established"]).out
        return set(re.findall(r'(\S+:[68]443) +users:\(\("kube(?:let|-proxy)"', sockets))

    def served_names(self, master: str) -> set[str]:
        return set(alternative_names(ssl.get_server_certificate((str(self.hosts[master].address), 6443))))

    def holders(self, address: str) -> list[str]:
        running = (host for host in self.hosts.values() if host.running)
        return [host.name for host in running if f" {address}/" in host.exec(["ip", "-o", "address"]).out]

    def readiness(self, name: str) -> tuple[str, str]:
        """Return the status of a Node's condition Ready, and the time of its last change; empty without a Node."""
        conditions = (each for node in self.kube.get(resources.NODES, [name]) for each in node["status"]["conditions"])
        return next(((c["status"], c["lastTransitionTime"]) for c in conditions if c["type"] == "Ready"), ("", ""))

    def wait_until_lost(self, name: str) -> None:
        assert within(180, lambda: self.readiness(name)[0] != "True", every=1), f"{name} is still Ready"

    def must_renew_leases(self, *names: str) -> None:
        """Wait until the kubelets renew their Leases, within the node controller's shortest default grace period."""
        since = datetime.now(UTC)

        def renewed() -> set[str]:
            try:
                leases = self.kube.within(2).get(resources.LEASES, names, namespace="kube-node-lease")
            except ScalerError:
                return set()
            return {e["metadata"]["name"] for e in leases if datetime.fromisoformat(e["spec"]["renewTime"]) > since}

        assert within(40, lambda: renewed() == set(names), every=1), renewed()

    def containers(self) -> dict[str, list[tuple[str, int, list[str]]]]:
        """Return the containers of the pods on the first workers, by pod."""
        return {
            pod["metadata"]["name"]: [
                (each.get("containerID"), each["restartCount"], list(each["state"]))
                for each in pod["status"].get("containerStatuses", ())
            ]
            for namespace in ("default", "kube-system")
            for pod in self.kube.get(resources.PODS, namespace=namespace)
            if pod["spec"].get("nodeName") in WORKERS and not pod["metadata"].get("deletionTimestamp")
        }

    def create_workloads(self) -> None:
        """Start a pod on each worker, and create the objects in which kubeadm names the endpoint."""
        endpoint = read_cluster(str(self.inventory)).settings.api_endpoint
        text = f"apiVersion: v1\nkind: Config\nclusters:\n- name: a\n  cluster:\n    server: https://{endpoint}\n"
        main = {"name": "main", "image": images.BUSYBOX_TAG, "command": ["sh", "-c", "cat /config/*; sleep 86400"]}
        pod, labels = {"containers": [main], "terminationGracePeriodSeconds": 1}, {"app": AGENT}
        agent = pod | {
            "nodeSelector": {"kubernetes.io/hostname": "n1"},
            "containers": [main | {"volumeMounts": [{"name": "config", "mountPath": "/config"}]}],
            "volumes": [{"name": "config", "configMap": {"name": "kube-proxy"}}],
        }
        spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": agent}}
        self.kube.apply(
            [
                manifest("ConfigMap", "kube-public", "cluster-info", data={"kubeconfig": text}),
                manifest("ConfigMap", "kube-system", "kube-proxy", data={"kubeconfig.conf": text}),
                manifest("DaemonSet", "kube-system", AGENT, apiVersion="apps/v1", spec=spec),
                *(manifest("Pod", "default", name, spec=pod | {"nodeName": name}) for name in WORKERS),
            ]
        )
        self.kubectl("wait", "--for=condition=Ready", "--timeout=180s", "pod", *WORKERS)
        self.kubectl("rollout", "status", "--namespace=kube-system", "--timeout=180s", f"daemonset/{AGENT}")

    def named_endpoints(self) -> list[str]:
        """Return the endpoint of the inventory, admin.kubeconfig, cluster-info and the agent's pod."""
        texts = (
            *((self.inventory / name).read_text() for name in ("group_vars/all.yml", "admin.kubeconfig")),
            self.kubectl("get", "--namespace=kube-public", "configmap/cluster-info", "-o=jsonpath={.data.kubeconfig}"),
            self.kubectl("logs", "--namespace=kube-system", f"daemonset/{AGENT}"),
        )
        return [" ".join(re.findall(r"(?m)(?:^api_endpoint: \W?|server: https://)([\d.:]+)", text)) for text in texts]


def manifest(kind: str, namespace: str, name: str, **fields: object) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": namespace}, **fields}


@contextmanager
def own_cluster(state: Path) -> Iterator[MovingCluster]:
    """Create a cluster of m1, n1 and n2; m2, m3, n3 and n4 are on standby."""
    with running_cluster(NAME, state, keep=keep_labs(), up=WITHOUT_BALANCER) as cluster:
        found = MovingCluster(cluster.where, cluster.where.inventory, cluster.environment)
        found.does("add-node", *WORKERS, "--yes")
        yield found
