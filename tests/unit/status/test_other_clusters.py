"""status names members that serve other data, and fenced hosts that have returned."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import SshResult
from scaler.inventory import fenced
from scaler.status.health import problems
from tests.fakes.etcd import FakeEtcd
from tests.fakes.restore import RestorableCluster
from tests.messages import naming
from tests.unit.status.collecting import add_dns, collect, messages

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.etcd import MemberStatus


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> RestorableCluster:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    add_dns(built := RestorableCluster(tmp_path, monkeypatch, masters=3, vip=True))
    return built


def outsiders(cluster: RestorableCluster) -> list[str]:
    return [each.name for each in collect(cluster).etcd.members if each.outsider]


def test_a_member_with_another_cluster_id_is_named(cluster: RestorableCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    own_status = FakeEtcd.own_status

    def with_cluster_id(etcd: FakeEtcd, member: Any) -> MemberStatus:
        status, other = own_status(etcd, member), member.name == "m1"
        update = {"cluster_id": 0xBAD if other else 0xC1, "revision": 5 if other else 50}
        return status.model_copy(update={"header": status.header.model_copy(update=update)})

    assert outsiders(cluster) == []
    monkeypatch.setattr(FakeEtcd, "own_status", with_cluster_id)
    assert outsiders(cluster) == ["m1"]
    assert naming("m1", "bad", "m2", "c1") in messages(collect(cluster))


def test_an_emptied_first_member_with_the_same_cluster_id_is_named(cluster: RestorableCluster) -> None:
    cluster.empty("m1")
    assert outsiders(cluster) == ["m1"]
    assert naming("m1", "systemctl disable") in [each.fix for each in problems(collect(cluster))]
    cluster.stop("m3")
    assert outsiders(cluster) == ["m1"]


def test_a_fenced_host_is_named_while_it_runs(cluster: RestorableCluster) -> None:
    fenced.write(cluster.context.cluster, {"10.0.0.8": "m8", "10.0.0.2": "reused"})
    assert messages(collect(cluster)) == []
    running = SshResult(0, json.dumps({"running": {"10.0.0.8": ["etcd"]}}), "")
    cluster.fakes.ssh.programs.insert(0, lambda _, argv, __: running if argv[-1] == "etcd.fence.read" else None)
    assert messages(collect(cluster)) == [naming("m8", "10.0.0.8", "etcd")]


def test_an_endpoint_on_a_fenced_host_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    add_dns(cluster := RestorableCluster(tmp_path, monkeypatch, masters=3, vip=True))
    assert collect(cluster).api
    known = cluster.context.cluster
    fenced.write(known, {"10.0.0.8": "m8"})
    settings = known.settings.model_copy(update={"api_endpoint": "10.0.0.8:6443"})
    cluster.context.cluster = known.model_copy(update={"settings": settings})
    advice = {each.message: each.fix for each in problems(collect(cluster))}
    (message,) = (each for each in advice if "does not answer through 10.0.0.8:6443" in each)
    assert (message, advice[message]) == (naming("m8", "fenced"), naming("scaler set-endpoint --address 10.0.0.1:6443"))
