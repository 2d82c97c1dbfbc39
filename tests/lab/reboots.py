"""Count the boots of hosts, and the requests that fail meanwhile."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.drain.forecast.annotations import SAFE_VOLUMES
from scaler.lab.tools import wait_until
from tests.lab.workloads import MARK, budget, create, deployment, manifest, places

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

WORKERS, MASTERS = ("n1", "n2", "n3"), ("m1", "m2", "m3")
# The clients move with the drains too, so they count on storage that all hosts share.
CLIENT = """
trap 'exit 0' TERM
while :; do get "$0:8080" 10 >> /shared/answers || echo "$(date +%T) $(hostname)" >> /shared/failures; sleep 0.2; done
"""
COUNTER = "[Service]\nType=oneshot\nExecStart=sh -c 'cat /proc/sys/kernel/random/boot_id >> /root/boots'\n"


def count_boots(cluster: Cluster, *names: str) -> None:
    for name in names:
        host = cluster.hosts[name]
        host.exec(["tee", "/etc/systemd/system/boots.service"], stdin=COUNTER)
        host.exec(["sh", "-c", ": > /root/boots; systemctl add-wants multi-user.target boots.service"])


def boots(cluster: Cluster, name: str) -> int:
    """Return how many boot IDs the host has had since ``count_boots``, and stop counting."""
    script = "cat /root/boots; rm /root/boots /etc/systemd/system/boots.service /etc/systemd/system/*/boots.service"
    return len(set(cluster.hosts[name].exec(["sh", "-c", script]).out.split()))


def cordoned(cluster: Cluster) -> list[str]:
    return [name for name, node in cluster.nodes().items() if node["spec"].get("unschedulable")]


def is_ready(cluster: Cluster, name: str) -> bool:
    return any((c["type"], c["status"]) == ("Ready", "True") for c in cluster.nodes()[name]["status"]["conditions"])


@contextmanager
def under_requests(cluster: Cluster) -> Iterator[dict[str, list[str]]]:
    """Request a Service from pods until the block is left; the result has the ``answers`` and the ``failures``."""
    shared = cluster.where.root / "shared"
    for name in ("answers", "failures"):
        (shared / name).write_text("")
    web, client = deployment("web", terminationGracePeriodSeconds=30), deployment("client")
    web["spec"]["replicas"] = 2
    web["spec"]["template"]["spec"]["containers"][0] |= {
        "command": ["serve", "8080"],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 10},
        # kube-proxy learns only after the eviction that the pod ends.
        "lifecycle": {"preStop": {"exec": {"command": ["sleep", "8"]}}},
    }
    found: dict[str, list[str]] = {}
    try:
        service = manifest("v1", "Service", "web", selector={"app": "web"}, ports=[{"port": 8080}])
        create(cluster, web, service, budget("web", "web", maxUnavailable=1))
        wait_until(lambda: len(places(cluster, "web")) == 2, "web runs", timeout=120)
        address = cluster.kubectl("get", "service", "web", "-o", "jsonpath={.spec.clusterIP}")
        pod = client["spec"]["template"]["spec"]
        pod |= {"terminationGracePeriodSeconds": 15, "volumes": [{"name": "s", "hostPath": {"path": "/srv/shared"}}]}
        # All hosts share that directory.
        client["spec"]["template"]["metadata"]["annotations"] = {SAFE_VOLUMES: "s"}
        mounts = [{"name": "s", "mountPath": "/shared"}]
        pod["containers"][0] |= {"command": ["sh", "-c", CLIENT, address], "volumeMounts": mounts}
        create(cluster, client)
        wait_until(lambda: bool((shared / "answers").read_text()), "the client is answered", timeout=120)
        (shared / "failures").write_text("")
        yield found
        found |= {name: (shared / name).read_text().splitlines() for name in ("answers", "failures")}
    finally:
        cluster.kubectl("delete", "deployments,services,pdb", "-l", f"test={MARK['test']}")
