"""What applications need of a cluster: a way out, names, and a DNS that survives the first master."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.lab.network import address6
from scaler.lab.tools import within
from tests.lab.conftest import create_hosts
from tests.lab.inventory_edits import set_variables
from tests.lab.judge import assert_cluster_works
from tests.lab.name_server import NAME_SERVER, start_client, succeeds_in_client
from tests.lab.networks import PAIRS
from tests.lab.releases import extract, start
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "apps"


@pytest.fixture(autouse=True)
def no_lab() -> Iterator[None]:
    lab.down(NAME)
    yield
    lab.down(NAME)


def must(cluster: Cluster, *argv: str) -> None:
    code, envelope = cluster.change(*argv)
    assert code == 0, envelope


def problems(cluster: Cluster) -> list[str]:
    done = cluster.scaler("status", "--cluster", NAME, "--output", "json", "--wait", "1m")
    return [each["message"] for each in json.loads(done.out)["data"]["problems"]]


def reserved_cpu(cluster: Cluster) -> dict[str, int]:
    def thousandths(resources: dict[str, str]) -> int:
        return int(resources["cpu"][:-1]) if resources["cpu"].endswith("m") else 1000 * int(resources["cpu"])

    statuses = {name: node["status"] for name, node in cluster.nodes().items()}
    return {name: thousandths(each["capacity"]) - thousandths(each["allocatable"]) for name, each in statuses.items()}


def test_pods_of_a_new_cluster_reach_the_site_also_without_the_first_master(tmp_path: Path) -> None:
    cluster = create_hosts(NAME, tmp_path, "--masters=3", "--workers=2", *PAIRS, "--set", "kube_proxy_mode=nftables")
    site = str(cluster.hosts["lb1"].address)
    cluster.hosts["lb1"].exec(["systemd-run", "python3", "-c", NAME_SERVER, site])
    text = cluster.variables.read_text()
    cluster.variables.write_text(text.replace('coredns_forward: ""', f"coredns_forward: {site}"))
    must(cluster, "init")
    assert "scaler_profile: cis\ncni_masquerade: true\nreserve_resources: true\n" in cluster.variables.read_text()
    must(cluster, "add-node", "n1", "n2")
    assert_cluster_works(cluster)
    start_client(cluster)
    resolve = f"for _ in $(seq 10); do timeout 3 nslookup -type=a db.site.test. | grep -w {site}; done"
    assert succeeds_in_client(cluster, resolve)
    assert succeeds_in_client(cluster, f"echo | timeout 5 nc {address6(site)} 22 | grep ^SSH-")

    cluster.hosts["n1"].exec(["sh", "-ec", "nft delete table ip pod_routes; ip route flush proto 197"])
    assert_cluster_works(cluster, seconds=15)

    must(cluster, "add-master", "m2", "m3")
    assert reserved_cpu(cluster) == {"m1": 600, "m2": 600, "m3": 600, "n1": 200, "n2": 200}
    assert problems(cluster) == []
    cluster.hosts["m1"].kill()
    assert within(60, lambda: succeeds_in_client(cluster, resolve), every=1)

    cluster.hosts["m1"].power_on()
    assert_cluster_works(cluster)
    must(cluster, "remove-node", "n2")
    assert "masquerade" not in cluster.hosts["n2"].exec(["nft", "list", "ruleset"]).out
    assert_cluster_works(cluster)


def test_a_cluster_of_the_release_gets_a_worker_and_a_master_and_changes_only_on_request(tmp_path: Path) -> None:
    cluster = create_hosts(NAME, tmp_path / "state", "--masters=2", "--workers=2")
    with start(cluster, extract("9430495", tmp_path), "init") as process:
        output, _ = process.communicate()
    assert process.returncode == 0, output
    released = cluster.variables.read_text()
    assert problems(cluster) == [naming("outside", "m1")]
    plan = cluster.scaler("add-node", "n1", "--plan", "--cluster", NAME)
    assert "scaler_profile: cis, cni_masquerade: false, reserve_resources: false" in " ".join(
        (plan.out + plan.err).split()
    )
    assert cluster.variables.read_text() == released

    must(cluster, "add-node", "n1")
    migrated = cluster.variables.read_text()
    added = "scaler_profile: cis\ncni_masquerade: false\nreserve_resources: false\n"
    assert migrated.replace(added, "") == released != migrated
    must(cluster, "add-master", "m2", "--allow-even")
    assert cluster.variables.read_text() == migrated
    assert reserved_cpu(cluster) == {"m1": 0, "m2": 0, "n1": 0}
    for name in ("m1", "m2", "n1"):
        units = cluster.hosts[name].exec(["systemctl", "cat", "kubelet", "pod-routes"]).out
        assert ("--kubeconfig=/var/lib/kubelet/kubeconfig" in units, "--masquerade" in units) == (True, False)
    with pytest.raises(AssertionError, match="from the pod on n1: no answer from lb1"):
        assert_cluster_works(cluster, seconds=0)

    set_variables(cluster, cni_masquerade=True)
    must(cluster, "apply")
    set_variables(cluster, reserve_resources=True)
    # Without nft, the rules go into iptables.
    cluster.hosts["n2"].exec(["rm", "/usr/sbin/nft"])
    must(cluster, "add-node", "n2")
    assert reserved_cpu(cluster) == {"m1": 0, "m2": 0, "n1": 0, "n2": 200}
    assert_cluster_works(cluster)
