"""A cluster is built and maintained through a bastion that forwards only to port 22.

So the tunnel to the API ends on hosts that the commands restart and remove. The tests run in the order of this file.
"""

from __future__ import annotations

import json
import os
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab import lab
from tests.lab.bastion import bastion_on
from tests.lab.conftest import Cluster, create_hosts, keep_labs
from tests.lab.judge import assert_cluster_works
from tests.lab.reboots import boots, count_boots

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "bastion"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    home = tmp_path_factory.mktemp("home")
    lab.down(NAME)
    try:
        site = create_hosts(NAME, home / "state", "--masters=3", "--loadbalancers=0", "--workers=2")
        with bastion_on(site.hosts["n2"], home) as bastion, bastion.in_inventory():
            bastion.authorize('permitopen="*:22"')
            yield replace(site, wrapper=bastion.prefix)
    finally:
        if not keep_labs():
            lab.down(NAME)


def data_of(cluster: Cluster, *argv: str) -> Any:
    done = cluster.scaler(*argv, "--output=json")
    assert done.status == 0, done.out + done.err
    return json.loads(done.out)["data"]


def test_the_cluster_is_built(cluster: Cluster) -> None:
    data_of(cluster, "inventory", "check", f"--cluster={NAME}")
    cluster.does("init")
    cluster.does("add-node", "n1")
    assert set(cluster.nodes()) == {"m1", "n1"}


def test_a_snapshot_is_restored(cluster: Cluster) -> None:
    snapshot = data_of(cluster, "snapshot", f"--cluster={NAME}")["snapshot"]
    cluster.kubectl("create", "configmap", "after-the-snapshot")
    cluster.does("restore", f"--snapshot={snapshot}")
    assert "after-the-snapshot" not in cluster.kubectl("get", "configmaps")


def test_it_gets_a_vip_and_two_masters(cluster: Cluster) -> None:
    vip = data_of(replace(cluster, wrapper=()), "lab", "status", f"--name={NAME}")["vip_address"]
    cluster.does("set-endpoint", f"--vip={vip}")
    cluster.does("add-master", "m2", "m3")
    assert set(cluster.nodes()) == {"m1", "m2", "m3", "n1"}


def test_the_first_master_reboots(cluster: Cluster) -> None:
    count_boots(cluster, "m1")
    cluster.does("reboot", "m1")
    assert boots(cluster, "m1") == 1


def test_the_first_master_is_lost_and_removed(cluster: Cluster) -> None:
    cluster.hosts["m1"].kill()
    cluster.kubectl("wait", "--for=condition=Ready=Unknown", "--timeout=3m", "node/m1", server_of(cluster, "m2"))
    assert cluster.does("remove-master", "m1", "--dead", "--allow-even")["removed"] == ["m1"]
    data_of(cluster, "status", f"--cluster={NAME}", "--wait=2m")
    assert_cluster_works(cluster)


def server_of(cluster: Cluster, master: str) -> str:
    return f"--server=https://{cluster.hosts[master].address}:6443"
