"""The load balancer, the member of etcd and the master of a cluster are replaced, and etcd is maintained after that.

The cluster is built once; the tests run in the order of this file.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests.lab.conftest import NAME, keep_labs, running_cluster
from tests.lab.judge import assert_cluster_works
from tests.lab.masters import ETCDCTL, endpoints, holds_vip, voters

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

MIB = 1 << 20
ETCD_CONFIG = {"quota-backend-bytes": 16 * MIB}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    up = ("--vip", "--etcd", "2", "--masters", "2", "--workers", "1", f"--set=etcd_config={ETCD_CONFIG}")
    with running_cluster(f"{NAME}-new", tmp_path_factory.mktemp("state"), keep=keep_labs(), up=up) as found:
        found.kubectl("create", "configmap", "kept")
        yield found


def test_the_vip_moves_to_a_new_load_balancer(cluster: Cluster) -> None:
    cluster.does("add-loadbalancer", "n1")
    cluster.does("remove-loadbalancer", "lb1")
    assert (holds_vip(cluster, "n1"), cluster.processes("lb1")) == (True, {})


def change_members(cluster: Cluster, *argv: str) -> None:
    """Change etcd's members, which leaves the restart of the only API server undone."""
    code, envelope = cluster.change(*argv)
    unmet = [each["cause"] for each in envelope["findings"] if each["kind"] == "unmet"]
    assert (code, unmet) == (2, ["api-server-not-restarted"]), envelope


def test_etcd_gets_a_second_member(cluster: Cluster) -> None:
    change_members(cluster, "add-etcd", "e2", "--allow-even")
    assert voters(cluster, on="e2") == {"e1", "e2"}


def test_the_only_master_is_replaced(cluster: Cluster) -> None:
    cluster.does("replace-master", "m1", "m2")
    assert (endpoints(cluster), cluster.processes("m1")) == ([str(cluster.hosts["m2"].address)], {})


def test_the_cluster_works_without_any_of_its_first_hosts(cluster: Cluster) -> None:
    change_members(cluster, "remove-etcd", "e1")
    assert (voters(cluster, on="e2"), cluster.processes("e1")) == ({"e2"}, {})
    assert cluster.kubectl("get", "configmap", "kept", "--output=name")
    assert_cluster_works(cluster)


def test_a_snapshot_has_the_data_of_the_first_member(cluster: Cluster) -> None:
    done = cluster.scaler("snapshot", "--cluster", cluster.where.name, "--output", "json")
    assert b"/registry/configmaps/default/kept" in Path(json.loads(done.out)["data"]["snapshot"]).read_bytes()


def test_defrag_lets_a_full_etcd_take_writes_again(cluster: Cluster) -> None:
    put = [*ETCDCTL, "put", "/filler"]
    assert any(cluster.hosts["e2"].exec(put, stdin="x" * MIB, check=False).status for _ in range(50))
    assert cluster.does("defrag")["defragmented"] == ["e2"]
    cluster.kubectl("create", "configmap", "after-defrag")
