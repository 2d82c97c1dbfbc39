"""A snapshot is restored after workers and masters have changed.

The cluster is built once; the tests run in the order of this file.
"""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import keep_labs, running_cluster
from tests.lab.judge import assert_cluster_works
from tests.lab.restores import save_snapshot, work_left
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab
NAME = os.environ.get("SCALER_TEST_LAB", "rs") + "routed"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    up = ("--masters", "2", "--workers", "3", "--loadbalancers", "0")
    with running_cluster(NAME, tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up) as found:
        yield found


def pod_cidrs(cluster: Cluster) -> dict[str, str]:
    return {name: node["spec"]["podCIDR"] for name, node in cluster.nodes().items()}


def test_workers_that_left_joined_or_returned_since_the_snapshot_work(cluster: Cluster) -> None:
    cluster.have_workers("n1", "n2")
    cluster.kubectl("label", "--overwrite", "node", "n2", "disk=ssd")
    in_snapshot = pod_cidrs(cluster)
    snapshot = save_snapshot(cluster)
    cluster.does("remove-node", "n2")
    cluster.does("add-node", "n2", "n3")
    cluster.does("remove-node", "n1")
    on_hosts = pod_cidrs(cluster)
    assert on_hosts["n2"] != in_snapshot["n2"]

    assert work_left(cluster.does("restore", f"--snapshot={snapshot}")) == {}

    assert pod_cidrs(cluster) == on_hosts
    assert cluster.nodes()["n2"]["metadata"]["labels"]["disk"] == "ssd"
    assert_cluster_works(cluster)


def test_workers_that_are_off_stay_cordoned_until_the_named_command(cluster: Cluster) -> None:
    cluster.have_workers("n2", "n3")
    snapshot = save_snapshot(cluster)
    cluster.does("remove-node", "n2")
    cluster.does("add-node", "n1", "n2")
    off = [cluster.hosts["n1"], cluster.hosts["n2"]]
    for host in off:
        host.kill()

    code, envelope = cluster.change("restore", f"--snapshot={snapshot}")

    assert code == 2, envelope
    assert work_left(envelope["data"]) == {"n1": naming("scaler add-node n1"), "n2": naming("scaler add-node n2")}
    for host in off:
        host.power_on()
        assert cluster.nodes()[host.name]["spec"]["unschedulable"]
        cluster.does("add-node", host.name)
    assert_cluster_works(cluster)


def test_a_worker_whose_pod_cidr_another_node_had_for_a_moment_reaches_its_pods(cluster: Cluster) -> None:
    cluster.have_workers("n2", "n3")
    # What pod-routes leaves behind if it sees a restored Node with this pod CIDR before scaler deletes it.
    lose_route = ["ip", "route", "delete", pod_cidrs(cluster)["n3"]]
    cluster.kubectl("delete", "node", "n3")
    snapshot = save_snapshot(cluster)
    for command in (["restore", f"--snapshot={snapshot}"], ["add-node", "n3"]):
        cluster.hosts["n3"].exec(lose_route)
        assert work_left(cluster.does(*command)) == {}
        assert_cluster_works(cluster)


def test_new_and_promoted_masters_get_their_nodes_although_all_data_is_damaged(cluster: Cluster) -> None:
    cluster.have_workers("n2", "n3")
    snapshot = save_snapshot(cluster)
    code, result = cluster.change("add-master", "m2", "n3")
    # Without a load balancer, the restart of the first API server is left to the operator.
    assert (code, result["data"]["failed"], [*result["data"]["later"]]) == (2, {}, ["m1"]), result["error"]
    on_hosts = pod_cidrs(cluster)
    damage = "systemctl stop etcd; dd if=/dev/zero of=/var/lib/etcd/data/member/snap/db bs=4096 count=4 conv=notrunc"
    for name in ("m1", "m2", "n3"):
        cluster.hosts[name].exec(["sh", "-ec", damage])

    assert work_left(cluster.does("restore", f"--snapshot={snapshot}")) == {}

    assert pod_cidrs(cluster) == on_hosts
    assert_cluster_works(cluster)
