"""A site on a lab's cluster: applications, a load balancer in front of the workers, and clients.

Like the judge, this package imports nothing of scaler.
"""

from __future__ import annotations

import json
import os
import shutil
import time
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from tests.figures import FIGURES
from tests.lab.judge import Judge
from tests.lab.site import applications
from tests.lab.site.balancers import EDGE, HAPROXY, INGRESS
from tests.lab.site.clients import DOWNLOAD_SECONDS
from tests.lab.site.traffic import Traffic, sending

if TYPE_CHECKING:
    from collections.abc import Iterator
    from contextlib import AbstractContextManager

    from tests.lab.judge import LabCluster
    from tests.lab.site.balancers import Balancer

NAMESPACE = "--namespace=site"
# Three failed health checks, and the download that began before the last one.
TRAFFIC_WAIT_SECONDS = 3 + DOWNLOAD_SECONDS


class Site:
    """``front`` is the host of the load balancer."""

    def __init__(self, cluster: LabCluster, balancer: Balancer, rate: int, front: str) -> None:
        self.front = front
        self.hosts = cluster.hosts
        self.judge = Judge(cluster)
        self.balancer = balancer
        self.rate = rate
        self.lives: Path = self.hosts["m1"].lab.root / "shared" / "lives"

    @contextmanager
    def undisturbed(self, title: str) -> Iterator[Traffic]:
        """Fail if, during the block, a request fails, a download is cut, or a daemon does not end cleanly."""
        traffic = Traffic()
        try:
            with self.traffic() as traffic:
                yield traffic
        finally:
            unclean = self.take_unclean_ends()
            report = "\n".join([title, traffic.report(), *unclean])
            with Path(os.environ.get(FIGURES, os.devnull)).open("a") as file:
                file.write(f"{report}\n\n")
        assert not traffic.failures(), report
        assert not unclean, report
        assert list(self.judge.of_service(self.judge.get("nodes"))) == []
        assert all(counts.kept_alive and counts.downloads for counts in traffic.values()), report

    def traffic(self) -> AbstractContextManager[Traffic]:
        """Send requests from the master's network to each section of the load balancer and each ordinary Service."""
        services = self.judge.get("services", NAMESPACE)
        targets = self._sections(with_edge="edge" in services)
        for name, service in services.items():
            if service["spec"]["type"] == "ClusterIP":
                targets[f"service/{name}"] = f"{service['spec']['clusterIP']}:80"
        return self._sending(targets, "m1")

    def outside_traffic(self) -> AbstractContextManager[Traffic]:
        """Send requests only to the load balancer, from its own host, so that the clients need no node."""
        return self._sending(self._sections(with_edge=False), self.front)

    def _sections(self, *, with_edge: bool) -> dict[str, str]:
        address = self.hosts[self.front].address
        return {each.name: f"{address}:{each.port}" for each in self.balancer.sections if with_edge or each != EDGE}

    def _sending(self, targets: dict[str, str], source: str) -> AbstractContextManager[Traffic]:
        return sending(targets, self.rate, ["nsenter", "--net", f"--target={self.hosts[source].leader}"])

    def wait_for_ingress(self, *nodes: str) -> None:
        """Wait until the managed section sends requests to the ingress on each of ``nodes``."""
        missing = set(nodes)
        end = time.monotonic() + 60
        while missing:
            assert time.monotonic() < end, f"{INGRESS.name} sends no request to {sorted(missing)}"
            connection = HTTPConnection(self.judge.addresses[self.front], INGRESS.port, timeout=10)
            with closing(connection), suppress(OSError):
                connection.request("GET", "/")
                missing.discard(connection.getresponse().headers["X-Node"])
            time.sleep(0.1)

    def take_unclean_ends(self) -> list[str]:
        """Return the daemon's pods that have ended since the last call without preStop, SIGTERM and their time."""
        lives = {path: path.read_text().split() for path in self.lives.iterdir()}
        pods = self.judge.get("pods", NAMESPACE)
        nodes = self.judge.get("nodes")
        unclean = []
        for path, life in lives.items():
            exists = path.name in pods and pods[path.name]["spec"]["nodeName"] in nodes
            if exists and life in ([], ["started"]):
                continue
            if life != applications.CLEAN_LIFE:
                unclean.append(f"the pod {path.name} did not end cleanly: {' '.join(life)}")
            path.unlink()
        return unclean

    def daemon_pod(self, node: str) -> str:
        """Return the name of the slow daemon's pod on ``node``."""
        (name,) = self.judge.get("pods", NAMESPACE, "--selector=app=daemon", f"--field-selector=spec.nodeName={node}")
        return name

    @contextmanager
    def running(self, objects: list[applications.Json]) -> Iterator[None]:
        """Create ``objects`` for the block, and wait until their pods are Ready."""
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        try:
            self.judge.kubectl(NAMESPACE, "create", "--validate=false", "--filename=-", stdin=manifest)
            self.judge.kubectl(NAMESPACE, "rollout", "status", "daemonsets,deployments,statefulsets", "--timeout=180s")
            yield
        finally:
            self.judge.kubectl(NAMESPACE, "delete", "--ignore-not-found", "--wait=false", "-f-", stdin=manifest)

    @contextmanager
    def namespace(self) -> Iterator[None]:
        self.judge.kubectl("delete", "namespace", "site", "--ignore-not-found")
        self.judge.kubectl("create", "namespace", "site")
        shutil.rmtree(self.lives, ignore_errors=True)
        self.lives.mkdir()
        try:
            yield
        finally:
            self.judge.kubectl(NAMESPACE, "delete", "pods", "--all", "--force")
            self.judge.kubectl("delete", "namespace", "site", "--wait=false")

    @contextmanager
    def sections(self) -> Iterator[None]:
        """Add the site's sections to the load balancer."""
        hosts = {name: address for name, address in sorted(self.judge.addresses.items()) if name.startswith("n")}
        workers = {name: address for name, address in hosts.items() if name in self.judge.group("workers")}
        added = [self.balancer.render(each, workers if each.managed else hosts) for each in self.balancer.sections]
        before = self.hosts[self.front].exec(["cat", self.balancer.file]).out
        load = ["sh", "-ec", f"cat > {self.balancer.file}; systemctl reload {self.balancer.unit}"]
        try:
            self.hosts[self.front].exec(load, stdin=before + "".join(added))
            yield
        finally:
            self.hosts[self.front].exec(load, stdin=before)

    @contextmanager
    def variables(self) -> Iterator[None]:
        """Name the managed sections in the inventory. All variables are restored after the block."""
        path = self.judge.inventory / "group_vars/all.yml"
        before = path.read_text()
        backends = [{"section": each.name, "hosts": [self.front]} for each in self.balancer.sections if each.managed]
        added = {"traffic_wait_seconds": TRAFFIC_WAIT_SECONDS, "worker_backends": backends}
        try:
            path.write_text(f"{before}\n{yaml.safe_dump(added)}")
            yield
        finally:
            path.write_text(before)


@contextmanager
def running_site(
    cluster: LabCluster,
    balancer: Balancer = HAPROXY,
    *,
    rate: int = 20,
    only: list[applications.Json] | None = None,
    front: str = "lb1",
) -> Iterator[Site]:
    """Run the site on a cluster with a worker. Its clients send ``rate`` requests a second to each target."""
    site = Site(cluster, balancer, rate, front)
    with site.variables(), site.sections(), site.namespace(), site.running(only or applications.applications()):
        yield site
