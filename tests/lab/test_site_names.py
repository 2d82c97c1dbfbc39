"""A new worker with another name server, and without a line of /etc/hosts, on a cluster that names no name of DNS."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.lab.tools import within
from scaler.model.coredns import NO_DNS_LABEL
from tests.lab.conftest import create_hosts
from tests.lab.inventory_edits import set_variables
from tests.lab.name_server import start_client, succeeds_in_client
from tests.lab.site.api import name_server
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "names"
DATABASE, REGISTRY = "db.corp.test", "registry.corp.test"


@pytest.fixture(autouse=True)
def no_lab() -> Iterator[None]:
    lab.down(NAME)
    yield
    lab.down(NAME)


def serve(cluster: Cluster, on: str, *names: str, clients: tuple[str, ...]) -> None:
    address = str(cluster.hosts[on].address)
    cluster.hosts[on].exec(["tee", "/run/name_server.py"], stdin=Path(name_server.__file__).read_text())
    cluster.hosts[on].exec(["systemd-run", "python3", "/run/name_server.py", address, *names])
    for name in clients:
        cluster.hosts[name].exec(["tee", "/etc/resolv.conf"], stdin=f"nameserver {address}\n")


def dns_pods(cluster: Cluster) -> dict[str, str]:
    listed = json.loads(cluster.kubectl("get", "pods", "-n", "kube-system", "-l", "k8s-app=kube-dns", "-o", "json"))
    return {pod["metadata"]["name"]: pod["spec"].get("nodeName", "") for pod in listed["items"]}


def test_a_worker_with_other_names_breaks_no_lookup_and_no_pull(tmp_path: Path) -> None:
    cluster = create_hosts(NAME, tmp_path, "--masters=1", "--workers=1")
    site = cluster.hosts["lb1"].address
    serve(cluster, "lb1", DATABASE, clients=("m1",))
    serve(cluster, "n1", clients=("n1",))
    cluster.hosts["m1"].exec(["tee", "-a", "/etc/hosts"], stdin=f"{site} {REGISTRY}\n")
    mirrors = {"images.corp.test": [f"http://{REGISTRY}:22"]}
    set_variables(cluster, coredns_forward="/etc/resolv.conf", registry_mirrors=mirrors)
    cluster.does("init")
    cluster.kubectl("rollout", "status", "deployment/coredns", "-n", "kube-system", "--timeout=90s")
    before = dns_pods(cluster)

    code, envelope = cluster.add("n1", "--plan")
    assert (code, envelope["error"]["message"]) == (4, naming("n1", f"{site} {REGISTRY}", "--prepare"))

    cluster.kubectl("create", "service", "externalname", "db", f"--external-name={DATABASE}")
    code, envelope = cluster.add("n1", "--plan", "--prepare")
    assert (code, envelope["error"]["message"]) == (4, naming("n1", DATABASE, str(site)))
    cluster.kubectl("delete", "service", "db")

    code, envelope = cluster.add("n1", "--prepare")
    assert (code, envelope["data"]["later"]["n1"]) == (0, naming(NO_DNS_LABEL)), envelope
    assert str(site) in cluster.hosts["n1"].exec(["getent", "hosts", REGISTRY]).out
    assert dns_pods(cluster) == before

    cluster.kubectl("delete", "pod", "-n", "kube-system", min(before))
    assert within(30, lambda: list(dns_pods(cluster).values()) == ["m1", "m1"], every=1)
    cluster.kubectl("rollout", "status", "deployment/coredns", "-n", "kube-system", "--timeout=90s")
    start_client(cluster)
    lookups = f"for _ in $(seq 40); do timeout 3 nslookup -type=a {DATABASE}. | grep -w {site}; done"
    assert succeeds_in_client(cluster, lookups)
