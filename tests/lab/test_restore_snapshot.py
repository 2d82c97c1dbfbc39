"""Own and adopted clusters go back to a snapshot, start again, and continue from a survivor that still runs.

Each cluster is built once; its tests run in the order of this file.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import within
from tests.lab import restores
from tests.lab.endpoints import MASTERS
from tests.lab.masters import read_until
from tests.messages import naming

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.endpoints import MovingCluster

pytestmark = [pytest.mark.lab, pytest.mark.rotating("kind")]
OLD_ETCD = "--with=etcd=3.4"
KINDS = {"own": (), "own-3.4": (OLD_ETCD,), "kubeasz": (), "kubeasz-3.4": (OLD_ETCD,)}


@pytest.fixture(scope="module", params=KINDS)
def kind(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture(scope="module")
def cluster(kind: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[MovingCluster]:
    build = restores.own_cluster if kind.startswith("own") else restores.kubeasz_cluster
    with build(tmp_path_factory.mktemp("home"), *KINDS[kind]) as found:
        yield found


@pytest.fixture(scope="module")
def snapshot(cluster: MovingCluster) -> Path:
    cluster.kubectl("create", "namespace", "shop")
    cluster.kubectl("create", "--namespace=shop", "secret", "generic", "kept", "--from-literal=key=value")
    return Path(cluster.does("snapshot")["snapshot"])


def test_quorum_and_a_damaged_file_are_refused(cluster: MovingCluster, snapshot: Path, tmp_path: Path) -> None:
    content = bytearray(snapshot.read_bytes())
    content[-100] ^= 1
    (tmp_path / "damaged.db").write_bytes(content)
    processes = cluster.pids("m1", "etcd", "kube-apiserver")
    cluster.does("restore", "--yes", code=5)
    cluster.does("restore", f"--snapshot={tmp_path}/damaged.db", "--yes", code=8)
    assert cluster.pids("m1", "etcd", "kube-apiserver") == processes


def test_a_deleted_namespace_returns(cluster: MovingCluster, snapshot: Path, tmp_path: Path) -> None:
    cluster.kubectl("delete", "namespace", "shop")
    cluster.kubectl("create", "namespace", "later")
    before, old = restores.revision(cluster), {name: restores.databases(cluster, name) for name in MASTERS}
    # The copy has no record.
    done = cluster.does("restore", f"--snapshot={shutil.copy(snapshot, tmp_path)}", "--yes")
    assert (naming("lost", "later") in done["plan"]["warnings"], restores.work_left(done)) == (True, {})
    assert restores.namespaces(cluster) & {"shop", "later"} == {"shop"}
    assert cluster.kubectl("get", "--namespace=shop", "secret/kept", "--output=jsonpath={.data.key}") == "dmFsdWU="
    assert restores.revision(cluster) > before
    assert all(old[name] < restores.databases(cluster, name) for name in MASTERS)
    assert len(restores.must_be_healthy(cluster)["etcd"]["members"]) == 3


def test_the_same_command_finishes_after_three_kills(cluster: MovingCluster, snapshot: Path, kind: str) -> None:
    if kind.endswith("3.4"):
        pytest.skip("the steps do not depend on etcd's version")
    command, before = ("restore", f"--snapshot={snapshot}", "--yes"), restores.revision(cluster)
    old = {name: restores.databases(cluster, name) for name in MASTERS}
    for event, step in (("intent", "data_staged"), ("intent", "data_swapped"), ("done", "lease_taken_over")):
        with cluster.start(*command, output="jsonl") as process:
            read_until(process, f"step-{event}", step)
            process.kill()
    cluster.kubectl("create", "namespace", "after-the-kill")
    cluster.does(*command)
    assert ("after-the-kill" in restores.namespaces(cluster), restores.revision(cluster) > before) == (True, True)
    assert all(old[name] < restores.databases(cluster, name) for name in MASTERS)
    assert restores.must_be_healthy(cluster)["runs"] == []


def test_stopped_members_are_only_started(cluster: MovingCluster) -> None:
    old = restores.databases(cluster, "m1")
    for name in ("m1", "m2"):
        cluster.hosts[name].exec(["systemctl", "stop", "etcd"])
    assert cluster.does("restore", "--yes")["plan"]["restore"]["way"] == "start"
    assert restores.databases(cluster, "m1") == old
    restores.must_be_healthy(cluster)


def test_a_running_survivor_continues_and_the_lost_masters_stay_out(cluster: MovingCluster) -> None:
    cluster.kubectl("create", "namespace", "last")
    assert within(30, lambda: not cluster.kube.at(cluster.server("m3")).why_not_ready(), every=1)
    for name in ("m1", "m2"):
        cluster.hosts[name].kill()
    assert cluster.does("restore", "--dead-hosts=m1,m2", "--yes")["plan"]["restore"]["source"] == "m3"
    assert "last" in restores.namespaces(cluster)
    restores.must_be_healthy(cluster)
    restores.old_masters_must_serve(cluster, "m1", "m2")
    cluster.must_renew_leases("n1")
    status = cluster.does("status", code=4)
    assert sorted(each["name"] for each in status["nodes"]) == ["m3", "n1"]
    for port in (2379, 6443):
        connect = f"import socket; socket.create_connection(('{cluster.hosts['m3'].address}', {port}), 2)"
        assert "timed out" in cluster.hosts["m1"].exec(["python3", "-c", connect], check=False).err
    assert sorted(each["name"] for each in status["returned"]) == ["m1", "m2"], json.dumps(status["problems"])
