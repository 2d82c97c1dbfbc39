"""Three members of etcd with a small quota are filled, and ``scaler defrag`` frees them."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scaler.lab.tools import wait_until
from tests.lab.by_hand import set_variables
from tests.lab.conftest import NAME, create_hosts, keep_labs
from tests.lab.masters import ETCDCTL, etcdctl
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

LAB = f"{NAME}-defrag"
MEMBERS = ("m1", "m2", "m3")
MIB = 1 << 20
QUOTA = 32 * MIB


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    try:
        found = create_hosts(LAB, tmp_path_factory.mktemp("state"), "--masters", "3", "--workers", "1")
        set_variables(found, {"etcd_config": {"quota-backend-bytes": QUOTA}})
        for command in (("init",), ("add-master", "m2", "m3")):
            code, envelope = found.change(*command)
            assert code == 0, envelope
        yield found
    finally:
        if not keep_labs():
            lab.down(LAB)


def put(cluster: Cluster, key: str) -> bool:
    """Write half a MiB; return whether etcd had room for it."""
    done = cluster.hosts["m1"].exec([*ETCDCTL, "put", f"/filler/{key}"], stdin="x" * (MIB // 2), check=False)
    assert done.status == 0 or "database space exceeded" in done.err, done.err
    return done.status == 0


def statuses(cluster: Cluster) -> dict[str, dict[str, int]]:
    return {name: etcdctl(cluster, "endpoint", "status", on=name)[0]["Status"] for name in MEMBERS}


def largest(cluster: Cluster) -> int:
    return max(status["dbSize"] for status in statuses(cluster).values())


def test_a_full_etcd_takes_writes_again(cluster: Cluster) -> None:
    assert not all(put(cluster, str(number)) for number in range(100))
    etcdctl(cluster, "del", "/filler/", "--prefix")
    error = cluster.add("n1")[1]["error"]
    assert (error["message"], error["hint"]) == (naming("etcd is full and takes no writes"), naming("scaler defrag"))
    status = json.loads(cluster.scaler("status", "--cluster", LAB, "--output", "json").out)
    advice = [each["next"] for each in status["data"]["problems"] if "etcd" in each["message"]]
    assert advice
    assert advice == [naming("scaler defrag")] * len(advice)

    code, envelope = cluster.change("defrag")
    assert (code, envelope["data"]["warnings"]) == (0, []), envelope
    assert sorted(envelope["data"]["defragmented"]) == list(MEMBERS)
    assert largest(cluster) < QUOTA / 4
    assert put(cluster, "after")
    cluster.kubectl("create", "configmap", "after-defrag")


def test_unused_pages_near_the_quota_are_freed_with_the_leader_last(cluster: Cluster) -> None:
    # The members' databases grow at different rates, and each must pass 80% of the quota.
    while min(status["dbSize"] for status in statuses(cluster).values()) < 0.82 * QUOTA:
        assert put(cluster, "same")
    etcdctl(cluster, "del", "/filler/", "--prefix")
    revision = etcdctl(cluster, "endpoint", "status")[0]["Status"]["header"]["revision"]
    cluster.hosts["m1"].exec([*ETCDCTL, "compact", str(revision), "--physical"])
    wait_until(lambda: all(s["dbSizeInUse"] < QUOTA / 2 for s in statuses(cluster).values()), "compacted", timeout=60)

    code, envelope = cluster.change("defrag")
    assert code == 0, envelope
    (leader,) = (each["member"] for each in envelope["data"]["plan"]["databases"] if each["leader"])
    assert envelope["data"]["defragmented"] == [*(name for name in MEMBERS if name != leader), leader]
    assert largest(cluster) < QUOTA / 4
    assert cluster.change("defrag")[1]["data"]["changed"] is False
