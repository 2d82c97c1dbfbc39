"""Routine work on the shared cluster: a worker gets a certificate, is repaired, and is replaced."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import wait_until, within
from tests.lab.judge import assert_cluster_works
from tests.lab.reboots import boots, count_boots, is_ready

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_the_request_of_a_kubelet_is_approved(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    cluster.hosts["n1"].exec(["sh", "-c", "rm /var/lib/kubelet/pki/kubelet-server*; systemctl restart kubelet"])
    waiting = re.compile("system:node:n1 .*Pending")
    wait_until(lambda: bool(waiting.search(cluster.kubectl("get", "csr"))), "n1 requests a certificate", timeout=60)
    assert cluster.scaler("certs", "approve", "--cluster", cluster.where.name).status == 0
    listing = ["ls", "/var/lib/kubelet/pki"]
    assert within(60, lambda: "kubelet-server-current" in cluster.hosts["n1"].exec(listing).out, every=0.5)


def test_a_broken_worker_is_repaired_and_then_replaced(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    count_boots(cluster, "n1")
    cluster.hosts["n1"].exec(["systemctl", "stop", "kubelet"])
    assert within(120, lambda: not is_ready(cluster, "n1"), every=1)
    assert cluster.does("repair", "--after=1s")["rebooted"] == ["n1"]
    assert (boots(cluster, "n1"), is_ready(cluster, "n1")) == (1, True)
    (new,) = cluster.does("replace-node", "n1")["added"]
    assert (set(cluster.nodes()), cluster.processes("n1")) == ({"m1", new}, {})
    assert_cluster_works(cluster)
