"""scaler verify on real workers: two healthy ones, and one with something broken on purpose."""

from __future__ import annotations

import json
import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.lab.tools import wait_until
from scaler.smoke_tests import checks as verify_checks

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.long

# What the lab's cluster has none of.
ABSENT = {
    "dns-outside",
    "reaches-addresses",
    *(check.name for check in verify_checks.choose_checks(["dual-stack"])),
    "network-policy",
    "volume-claim",
}
CNI = "/etc/cni/net.d/10-routed.conflist"
# A name outside of the cluster, answered by CoreDNS itself: no name server is reached from a lab.
OUTSIDE = "hosts {\n192.0.2.1 www.example.org\nfallthrough\n}\ncache 30"
SYSTEM = ("-n", "kube-system")
IDLE_ENGINE = {
    "apiVersion": "apps/v1",
    "kind": "DaemonSet",
    "metadata": {"name": "calico-node", "namespace": "kube-system"},
    "spec": {
        "selector": {"matchLabels": {"app": "calico-node"}},
        "template": {
            "metadata": {"labels": {"app": "calico-node"}},
            # On no node at all, so that it surely does nothing.
            "spec": {
                "nodeSelector": {"no": "node"},
                "containers": [{"name": "idle", "image": "scaler.local/lab/pause:1"}],
            },
        },
    },
}


STORAGE_CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "by-hand", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
    "provisioner": "kubernetes.io/no-provisioner",
}
VOLUME = {
    "apiVersion": "v1",
    "kind": "PersistentVolume",
    "metadata": {"name": "by-hand"},
    "spec": {
        "storageClassName": "by-hand",
        "capacity": {"storage": "64Mi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/var/lib/by-hand", "type": "DirectoryOrCreate"},
    },
}


class Report(NamedTuple):
    code: int
    envelope: dict[str, Any]

    def checks(self, node: str) -> dict[str, dict[str, Any]]:
        (found,) = [each for each in self.envelope["data"]["nodes"] if each["node"] == node]
        return {each["check"]: each for each in found["checks"]}

    def outcomes(self, node: str, outcome: str) -> set[str]:
        return {name for name, each in self.checks(node).items() if each["outcome"] == outcome}


class Workers:
    """The lab's cluster with two workers, and scaler verify on it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def verify(self, *argv: str) -> Report:
        done = self.cluster.scaler("verify", *argv, "--cluster", self.cluster.where.name, "--output", "json")
        assert done.out, done.err
        envelope = json.loads(done.out)
        assert envelope["exit_code"] == done.status
        return Report(done.status, envelope)

    def run(self, host: str, *argv: str) -> str:
        return self.cluster.hosts[host].exec(list(argv)).out

    @contextmanager
    def done(self, host: str, plant: str, undo: str) -> Iterator[None]:
        """Break something on a host by a command, and mend it by another."""
        self.run(host, "sh", "-c", plant)
        try:
            yield
        finally:
            self.run(host, "sh", "-c", undo)

    @contextmanager
    def changed(self, host: str, path: str, old: str, new: str) -> Iterator[None]:
        """Change a line of a file on a host, then bring it back."""
        self.run(host, "grep", "-q", old, path)
        with self.done(
            host,
            f"cp -a {path} /root/kept && sed -i 's|{old}|{new}|' {path}",
            # In place: containerd looks at its network again when a file there is written, not when one is moved in.
            f"cp -a /root/kept {path} && rm /root/kept",
        ):
            self.cluster.kubectl("wait", "--for=condition=Ready", f"node/{host}", "--timeout=60s")
            yield
        self.cluster.kubectl("wait", "--for=condition=Ready", f"node/{host}", "--timeout=60s")

    @contextmanager
    def objects(self, *objects: dict[str, Any]) -> Iterator[None]:
        """Let these be in the cluster meanwhile."""
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        self.cluster.kubectl("create", "-f", "-", stdin=text)
        try:
            yield
        finally:
            self.cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=text)

    @contextmanager
    def dns(self, old: str, new: str) -> Iterator[None]:
        """Let CoreDNS run with other words in its configuration meanwhile."""
        known = self.cluster.kubectl("get", "configmap/coredns", *SYSTEM, "-o", "jsonpath={.data.Corefile}")
        assert old in known
        try:
            self._restart_dns(known.replace(old, new))
            yield
        finally:
            self._restart_dns(known)

    def _restart_dns(self, configuration: str) -> None:
        patch = json.dumps({"data": {"Corefile": configuration}})
        self.cluster.kubectl("patch", "configmap/coredns", *SYSTEM, "--type=merge", "-p", patch)
        self.cluster.kubectl("rollout", "restart", "deployment/coredns", *SYSTEM)
        self.cluster.kubectl("rollout", "status", "deployment/coredns", *SYSTEM, "--timeout=90s")

    def namespaces(self) -> list[str]:
        names = self.cluster.kubectl("get", "namespaces", "-o", "name").split()
        return [name.partition("/")[2] for name in names if "scaler-verify" in name]

    def are_deleted(self) -> None:
        wait_until(lambda: not self.namespaces(), "the namespaces of verifications are deleted", timeout=180)


@pytest.fixture(scope="module")
def workers(cluster: Cluster) -> Workers:
    if not {"n1", "n2"} <= set(cluster.nodes()):
        cluster.pristine()
        code, envelope = cluster.add("n1", "n2")
        assert code == 0, envelope
    return Workers(cluster)


@pytest.fixture(scope="module")
def healthy(workers: Workers) -> Report:
    return workers.verify("n1")


def test_every_check_of_a_healthy_node_passes_or_does_not_apply(healthy: Report) -> None:
    assert healthy.outcomes("n1", "failed") == set(), healthy.envelope["error"]
    assert healthy.outcomes("n1", "not there") == ABSENT
    by_default = {check.name for check in verify_checks.checks(full=True)} - {"load-balancer"}
    assert healthy.outcomes("n1", "passed") == by_default - ABSENT
    assert healthy.code == 0


def test_each_check_and_each_stage_of_a_pods_life_has_its_time(healthy: Report) -> None:
    (node,) = healthy.envelope["data"]["nodes"]
    assert set(node["stages"]) == {"stored", "scheduled", "sandbox", "started", "ready", "deleted"}
    assert node["stages"]["scheduled"] <= node["stages"]["started"] <= node["stages"]["ready"]
    assert all(each["seconds"] > 0 for each in node["checks"] if each["check"] == "probe-liveness")


@pytest.mark.usefixtures("healthy")
def test_a_verification_leaves_no_object(workers: Workers) -> None:
    workers.are_deleted()


def test_an_mtu_that_the_link_does_not_carry_is_reported(workers: Workers) -> None:
    way = f"{workers.cluster.nodes()['n2']['spec']['podCIDR']} via {workers.cluster.hosts['n2'].address} proto 197"
    with workers.done("n1", f"ip route change {way} mtu lock 1400", f"ip route change {way}"):
        report = workers.verify("n1", "--peer", "n2", "--checks", "join,full-mtu,full-mtu-back")
    assert "full-mtu" in report.outcomes("n1", "failed")
    assert "a packet of 1500 bytes, the MTU of eth0" in report.checks("n1")["full-mtu"]["reason"]
    # A sender that gets the ICMP message sends smaller packets, which would hide the fault.
    assert report.outcomes("n1", "passed") >= {"reaches-old-node", "reached-from-old-node"}


def test_bridged_packets_that_bypass_the_rules_are_reported(workers: Workers) -> None:
    setting = "net.bridge.bridge-nf-call-iptables"
    # What a host is like on which nobody has loaded br_netfilter.
    with workers.done("n1", f"sysctl -qw {setting}=0", f"sysctl -qw {setting}=1"):
        report = workers.verify("n1", "--checks", "service-answers,service-on-same-node")
    assert report.outcomes("n1", "failed") == {"service-on-same-node"}


def test_a_policy_engine_that_enforces_nothing_is_reported(workers: Workers) -> None:
    with workers.objects(IDLE_ENGINE):
        report = workers.verify("n2", "--checks", "policy")
    assert report.code == 4
    assert "blocks no traffic, though calico-node is installed" in report.checks("n2")["network-policy"]["reason"]


def test_a_stopped_kube_proxy_is_reported(workers: Workers) -> None:
    with workers.done("n1", "systemctl stop kube-proxy", "systemctl start kube-proxy"):
        report = workers.verify("n1", "--checks", "services,network")
    # What is made meanwhile gets no rules on this node, and has them on the others.
    assert report.outcomes("n1", "failed") == {
        "node-port-here",
        "service-answers",
        "service-from-host",
        "service-hairpin",
        "service-on-same-node",
        "session-affinity",
    }
    assert "service-reaches-node" in report.outcomes("n1", "passed")


def test_a_firewall_that_blocks_one_direction_is_reported_with_it(workers: Workers) -> None:
    rule = "FORWARD -p tcp --syn -d {} -j DROP".format(workers.cluster.nodes()["n2"]["spec"]["podCIDR"])
    with workers.done("n1", f"iptables -w -I {rule}", f"iptables -w -D {rule}"):
        report = workers.verify("n1", "--peer", "n2", "--checks", "network")
    # The host itself does not forward what it sends.
    assert report.outcomes("n1", "failed") == {"reaches-old-node"}
    assert re.search("the pod on n2 at .* sent 0 of 65536 bytes", report.checks("n1")["reaches-old-node"]["reason"])


def test_a_missing_network_plugin_is_reported_for_the_pod_that_does_not_start(workers: Workers) -> None:
    with workers.changed("n2", CNI, '"type": "bridge"', '"type": "no-bridge"'):
        report = workers.verify("n2", "--checks", "pod,network", "--timeout", "30")
    reason = report.checks("n2")["pod-life"]["reason"]
    assert "the pod does not run after 30 s" in reason
    assert 'failed to find plugin "no-bridge"' in reason


def test_names_are_resolved_by_the_clusters_dns(workers: Workers) -> None:
    with workers.dns("cache 30", OUTSIDE):
        report = workers.verify("n1", "--checks", "dns,external-name", "--outside", "www.example.org")
    assert report.outcomes("n1", "passed") == {
        "dns-answers",
        "dns-headless",
        "dns-outside",
        "dns-service",
        "dns-statefulset",
        "external-name",
    }, report.envelope


def test_dns_that_does_not_answer_is_no_dns_that_is_not_there(workers: Workers) -> None:
    # Nobody listens where the Service leads.
    with workers.dns(".:53 {", ".:5353 {"):
        report = workers.verify("n1", "--checks", "dns-service,external-name")
    assert report.outcomes("n1", "failed") == {"dns-service", "external-name"}


def test_a_claim_is_verified_where_there_is_a_default_class(workers: Workers) -> None:
    with workers.objects(STORAGE_CLASS, VOLUME):
        report = workers.verify("n1", "--checks", "volume-claim")
        # There is one volume, and it is taken.
        again = workers.verify("n1", "--checks", "volume-claim", "--timeout", "30")
    assert report.outcomes("n1", "passed") == {"volume-claim"}, report.envelope["error"]["message"]
    assert again.outcomes("n1", "failed") == {"volume-claim"}


def test_a_load_balancer_is_verified_where_a_controller_assigns_addresses(workers: Workers) -> None:
    cluster = workers.cluster
    address = str(cluster.hosts["n1"].subnet[-3])

    def give(namespace: str, name: str) -> None:
        """Assign a Service its address, as a cloud's controller does; every kube-proxy then forwards it."""
        data = json.loads(cluster.kubectl("get", "service", "-n", namespace, name, "-o", "json"))
        data["status"] = {"loadBalancer": {"ingress": [{"ip": address}]}}
        path = f"/api/v1/namespaces/{namespace}/services/{name}/status"
        cluster.kubectl("replace", "--raw", path, "-f", "-", stdin=json.dumps(data))

    def waits(*, given: bool) -> bool:
        argv = ["get", "services", "-A", "--field-selector=metadata.name=balanced", "-o", "json"]
        for each in json.loads(cluster.kubectl(*argv))["items"]:
            if given:
                give(each["metadata"]["namespace"], "balanced")
            return True
        return False

    front = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "front", "namespace": "default"}}
    with workers.objects({**front, "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]}}):
        give("default", "front")
        for requested, outcome in ((partial(waits, given=True), "passed"), (partial(waits, given=False), "failed")):
            with ThreadPoolExecutor() as pool:
                run = pool.submit(workers.verify, "n1", "--checks", "load-balancer")
                wait_until(requested, "a load balancer is requested", timeout=60)
                assert run.result().outcomes("n1", outcome) == {"load-balancer"}, run.result().envelope
            workers.are_deleted()


def test_both_workers_and_a_master_are_verified_at_once(workers: Workers) -> None:
    report = workers.verify()
    assert report.code == 0, report.envelope["error"]
    assert report.envelope["data"]["passed"] == ["n1", "n2"]
    assert {tuple(node["peers"]) for node in report.envelope["data"]["nodes"]} == {("m1",)}


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupted_verification_leaves_nothing(workers: Workers, number: signal.Signals) -> None:
    workers.are_deleted()
    with workers.cluster.start("verify", "n1", "--cluster", workers.cluster.where.name, "--output", "json") as run:
        wait_until(lambda: bool(workers.namespaces()), "it has begun", timeout=60)
        run.send_signal(number)
        assert run.wait(60) == 10
    workers.are_deleted()


def test_what_a_killed_verification_left_is_deleted_by_the_next(workers: Workers) -> None:
    workers.are_deleted()
    with workers.cluster.start("verify", "n1", "--cluster", workers.cluster.where.name, "--output", "json") as run:
        wait_until(lambda: bool(workers.namespaces()), "it has begun", timeout=60)
        os.kill(run.pid, signal.SIGKILL)
    (left,) = workers.namespaces()
    workers.verify("n1", "--checks", "exec-answers")
    wait_until(lambda: left not in workers.namespaces(), f"{left} is removed", timeout=180)
