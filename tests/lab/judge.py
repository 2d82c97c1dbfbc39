"""Judge a cluster as its users do: whether applications work on it.

This file imports nothing of scaler and never runs it, so that both cannot share a mistake. It uses kubectl and ssh.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

import yaml

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

IMAGE = "scaler.local/lab/busybox:1"
# After outages of the API, CoreDNS and kube-proxy wait up to a minute to watch again, and another one to list again.
SETTLE_SECONDS = 150.0
ROLES = {"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"}
# The taint, the label and the annotation of a node that is out of service.
SIGNALS = {
    "ToBeDeletedByClusterAutoscaler",
    "node.kubernetes.io/exclude-from-external-load-balancers",
    "scaler.dev/out-of-service",
}
ETCD_CLIENT = {
    "ca": "/etc/etcd/pki/ca.crt",
    "certificate": "/etc/etcd/pki/server.crt",
    "key": "/etc/etcd/pki/server.key",
}
# Answers each request with the client's address.
SERVER = r"""
mkdir -p /tmp/www/cgi-bin && cd /tmp/www
printf '#!/bin/sh\nprintf "Content-Type: text/plain\\r\\n\\r\\n%%s\\n" "$REMOTE_ADDR"\n' > cgi-bin/client
chmod +x cgi-bin/client
exec httpd -f -p 8080
"""
CLIENT = r"""
seen_by() {
    printf 'GET /cgi-bin/client HTTP/1.0\r\n\r\n' | timeout 3 nc "$1" 8080 | tail -n 1 | tr -d '[]' | sed s/^::ffff://
}
pod() { seen=$(seen_by "$2"); [ "$seen" = "$3" ] || echo "the pod on $1 ($2) sees '$seen', not $3"; }
service() { [ "$(seen_by "$1")" ] || echo "no answer from the Service at $1"; }
outside() { echo | timeout 3 nc "$2" 22 | grep -q ^SSH- || echo "no answer from $1 ($2), which is no node"; }
# Several queries, since each reaches only one of the DNS pods.
name() {
    for _ in 1 2 3 4 5 6; do
        timeout 3 nslookup -type=a "$1" | grep -qw "$2" || { echo "$1 does not resolve"; return; }
    done
}
"""
# Prints one line for each list of backends: those in files, and those of a running HAProxy.
BACKENDS = r"""
pgrep -x 'haproxy|nginx' > /dev/null || exit 0
for file in /etc/haproxy/haproxy.cfg /etc/nginx/*.conf /etc/kube-lb/haproxy.cfg /etc/*lb/conf/*.conf; do
    echo $file $(grep -sE '^\s*server .*:6443' $file)
done
for socket in /run/haproxy/admin.sock /run/kube-lb/admin.sock; do
    echo $socket $(echo 'show servers state' | socat - $socket | awk '$7 == 0 && $19 == 6443 {print $5}')
done
"""
IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")


class LabCluster(Protocol):
    """A cluster in a lab."""

    @property
    def hosts(self) -> Mapping[str, Any]:
        """All hosts of the lab, each with ``address`` and ``running``."""

    @property
    def kubectl_command(self) -> tuple[str, str]:
        """kubectl, and its option with the kubeconfig in the inventory's directory."""


def assert_cluster_works(cluster: LabCluster, *, seconds: float = SETTLE_SECONDS) -> None:
    """Fail unless applications work on each running node, and all lists of members agree, within ``seconds``."""
    judge = Judge(cluster)
    with judge.pods():
        end = time.monotonic() + seconds
        problems = judge.problems()
        while problems and time.monotonic() < end:
            problems = judge.problems()
    assert not problems, "\n".join(problems)


class Judge:
    def __init__(self, cluster: LabCluster) -> None:
        self.command = cluster.kubectl_command
        self.inventory = Path(self.command[1].removeprefix("--kubeconfig=")).parent
        self.variables = yaml.safe_load((self.inventory / "group_vars/all.yml").read_text())
        self.groups = yaml.safe_load((self.inventory / "hosts.yml").read_text())["all"]["children"]
        self.addresses = {name: str(host.address) for name, host in cluster.hosts.items()}
        self.running = {name for name, host in cluster.hosts.items() if host.running}
        self.masters_have_roles = getattr(cluster, "layout", "") != "githubixx"
        self.name = f"judge-{secrets.token_hex(3)}"

    def problems(self) -> list[str]:
        nodes = self.get("nodes")
        checks = (
            self.of_traffic(nodes),
            self.of_dns(nodes),
            self.of_nodes(nodes),
            self.of_service(nodes),
            self.of_etcd(),
            self.of_backends(),
        )
        with ThreadPoolExecutor() as pool:
            return [problem for found in pool.map(sorted, checks) for problem in found]

    @contextmanager
    def pods(self) -> Iterator[None]:
        """Run a pod on each running node, behind a Service."""
        labels, selector = {"app": self.name}, f"--selector=app={self.name}"
        service = {"selector": labels, "ports": [{"port": 8080}], "ipFamilyPolicy": "PreferDualStack"}
        objects = [{"kind": "Service", "metadata": {"name": self.name, "labels": labels}, "spec": service}]
        for node in self.running.intersection(self.get("nodes")):
            spec: dict[str, Any] = {
                "nodeName": node,
                "tolerations": [{"operator": "Exists"}],
                "terminationGracePeriodSeconds": 1,
                "containers": [{"name": "main", "image": IMAGE, "command": ["sh", "-ec", SERVER]}],
            }
            objects.append({"kind": "Pod", "metadata": {"name": f"{self.name}-{node}", "labels": labels}, "spec": spec})
        try:
            manifest = yaml.safe_dump_all({"apiVersion": "v1", **each} for each in objects)
            self.kubectl("create", "--validate=false", "--filename=-", stdin=manifest)
            self.kubectl("wait", "--for=condition=Ready", "--timeout=120s", "pods", selector)
            yield
        finally:
            self.kubectl("delete", "services,pods", selector)

    def of_traffic(self, nodes: Mapping[str, Any]) -> Iterator[str]:
        addresses = {}
        for pod in self.get("pods", f"--selector=app={self.name}").values():
            addresses[pod["spec"]["nodeName"]] = [each["ip"] for each in pod["status"]["podIPs"]]
        service = self.get("services")[self.name]["spec"]
        outside = self.outside_host(nodes)
        common = [
            *(f"service {address}" for address in service["clusterIPs"]),
            f"name {self.name}.default.svc.cluster.local {service['clusterIP']}",
            f"outside {outside} {self.addresses[outside]}",
        ]

        def check_from(node: str) -> str:
            calls = [*common]
            for other in addresses.keys() - {node}:
                for target, own in zip(addresses[other], addresses[node], strict=True):
                    calls.append(f"pod {other} {target} {own}")
            script = CLIENT + " & ".join([*calls, "wait"])
            done = run([*self.command, "exec", f"{self.name}-{node}", "--", "sh", "-c", script])
            return done.stdout if done.returncode == 0 else f"exec fails: {done.stderr}"

        with ThreadPoolExecutor() as pool:
            for node, output in zip(addresses, pool.map(check_from, addresses), strict=True):
                yield from (f"from the pod on {node}: {line}" for line in output.splitlines())

    def outside_host(self, nodes: Mapping[str, Any]) -> str:
        """Return a running host that is no node, and has no route to pods."""
        for name in sorted(self.running - nodes.keys()):
            if self.ssh(name, "ip route | grep -v ^default | grep -q via || echo none") == "none\n":
                return name
        raise AssertionError("the lab needs a running host that is no node")

    def of_dns(self, nodes: Mapping[str, Any]) -> Iterator[str]:
        pods = self.get("pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns").values()
        serving = self.running.intersection(pod["spec"]["nodeName"] for pod in pods if is_ready(pod))
        # CoreDNS tolerates only the taint of masters.
        accepting = [name for name in self.running & nodes.keys() if taints(nodes[name]) <= ROLES]
        if len(serving) < min(2, len(accepting)):
            yield f"DNS runs only on {sorted(serving)}"

    def of_nodes(self, nodes: Mapping[str, Any]) -> Iterator[str]:
        masters = self.group("masters") if self.variables.get("masters_are_nodes", True) else set()
        yield from difference("Nodes", set(nodes), masters | self.group("workers"))
        for name, node in nodes.items():
            labels, spec = node["metadata"]["labels"], node["spec"]
            # kubeasz has a label of its own, and cordons its masters in place of a taint.
            of_kubeasz = labels.get("kubernetes.io/role") == "master"
            has_role = of_kubeasz or not ROLES.isdisjoint(labels)
            has_taint = of_kubeasz or not ROLES.isdisjoint(taints(node))
            if has_role != (name in masters and self.masters_have_roles):
                yield f"{name} has the wrong role: {labels}"
            if has_taint != (name in masters and not self.variables.get("master_is_worker")):
                yield f"{name} has the wrong taints: {spec.get('taints')}"
            if spec.get("unschedulable", False) != of_kubeasz:
                yield f"{name} is {'not ' * of_kubeasz}cordoned"
            if name in self.running and not is_ready(node):
                yield f"{name} is not Ready"

    def of_service(self, nodes: Mapping[str, Any]) -> Iterator[str]:
        for name, node in nodes.items():
            marks = {*taints(node), *node["metadata"].get("annotations", ())}
            # Installers give masters that label for good.
            if name not in self.group("masters"):
                marks.update(node["metadata"]["labels"])
            yield from (f"{name} is out of service: it has {mark}" for mark in marks & SIGNALS)
        for name in self.get("pods", "--all-namespaces", "--selector=scaler.dev/placeholder"):
            yield f"the placeholder {name} keeps a DaemonSet off a node"

    def of_etcd(self) -> Iterator[str]:
        listed = {self.addresses[name] for name in self.group("etcd")}
        files = "--cacert={ca} --cert={certificate} --key={key}".format_map(
            ETCD_CLIENT | self.variables.get("etcd_client", {})
        )
        for name in self.group("etcd") & self.running:
            etcdctl = f"$(dirname $(readlink /proc/$(pidof -s etcd)/exe | cut -d' ' -f1))/etcdctl {files}"
            output = self.ssh(name, f"{etcdctl} --endpoints=https://{self.addresses[name]}:2379 member list -w json")
            members = json.loads(output or "{}").get("members", ())
            urls = " ".join(url for member in members for url in member["peerURLs"])
            yield from difference(f"etcd members on {name}", set(IPV4.findall(urls)), listed)
            yield from (f"etcd has the learner {member['peerURLs']}" for member in members if member.get("isLearner"))

    def of_backends(self) -> Iterator[str]:
        listed = {self.addresses[name] for name in self.group("masters")}
        balancers = self.group("loadbalancers")
        if "local" in self.variables.get("loadbalancer", ""):
            balancers |= self.group("workers")
        script = BACKENDS.replace("6443", str(self.variables.get("api_server_port", 6443)))
        for name in balancers & self.running:
            lists = [line for line in self.ssh(name, script).splitlines() if IPV4.search(line)]
            if not lists:
                yield f"no load balancer runs on {name}"
            for line in lists:
                yield from difference(f"backends in {line.split()[0]} on {name}", set(IPV4.findall(line)), listed)

    def group(self, name: str) -> set[str]:
        return set((self.groups.get(name) or {}).get("hosts") or ())

    def get(self, *argv: str) -> dict[str, Any]:
        items = json.loads(self.kubectl("get", *argv, "--output=json"))["items"]
        return {each["metadata"]["name"]: each for each in items}

    def kubectl(self, *argv: str, stdin: str = "") -> str:
        done = run([*self.command, *argv], stdin)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def ssh(self, name: str, script: str) -> str:
        known_hosts = self.inventory / self.variables.get("known_hosts", "known_hosts")
        options = ["-F/dev/null", "-oBatchMode=yes", f"-oUserKnownHostsFile={known_hosts}", "-oConnectTimeout=10"]
        key = self.variables["ansible_ssh_private_key_file"]
        return run(["ssh", *options, "-i", key, f"root@{self.addresses[name]}", script]).stdout


def run(argv: list[str], stdin: str = "") -> subprocess.CompletedProcess[str]:
    direct = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    return subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False, timeout=200, env=direct)


def is_ready(item: Mapping[str, Any]) -> bool:
    conditions = {each["type"]: each["status"] for each in item["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in item["metadata"]


def taints(node: Mapping[str, Any]) -> set[str]:
    return {taint["key"] for taint in node["spec"].get("taints", ())}


def difference(what: str, found: set[str], listed: set[str]) -> Iterator[str]:
    if found != listed:
        yield f"{what}: {sorted(found)}, but the inventory has {sorted(listed)}"
