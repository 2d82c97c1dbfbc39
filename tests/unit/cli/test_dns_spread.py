"""DNS does not stay on a single node."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.coredns import FakeCoreDns
from tests.fakes.kube import Status
from tests.fakes.managed import Managed
from tests.fakes.reboots import FakeReboots
from tests.messages import naming
from tests.released.conftest import scaler
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Build = Callable[..., FakeControlPlane]


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    def plane_of(*standby: str, image: str = "coredns:1", **shape: Any) -> FakeControlPlane:
        return opened(FakeControlPlane(tmp_path, *standby, coredns_image=image, **shape), monkeypatch, tmp_path)

    return plane_of


def change(*argv: str) -> dict[str, Any]:
    result = run_json(*argv, "--yes")
    assert result["exit_code"] == 0, result.get("error")
    return dict(result["data"])


def steps(result: dict[str, Any]) -> list[str]:
    return [each["step"] for each in result["plan"]["steps"]]


def advice() -> list[str]:
    return [each["next"] for each in run_json("status")["data"]["problems"] if "DNS" in each["message"]]


@pytest.mark.parametrize(
    ("command", "nodes"),
    [("add-node m2", ["m1", "m2"]), ("add-node m2 m3", ["m2", "m3"]), ("add-master m2 m3", ["m2", "m3"])],
)
def test_a_join_spreads_scalers_coredns(build: Build, command: str, nodes: list[str]) -> None:
    dns = FakeCoreDns(build("m2", "m3", workers=0).fakes.kube, "m1", "m1")
    assert advice() == []
    assert "dns_spread" in steps(change(*command.split()))
    assert (dns.nodes, advice()) == (nodes, [])


def test_a_join_leaves_a_spread_dns_alone(build: Build) -> None:
    kube = build("w2", workers=1).fakes.kube
    FakeCoreDns(kube, "m1", "w1")
    assert "dns_spread" not in steps(change("add-node", "w2"))
    assert kube.evicted == []


@pytest.mark.long
def test_the_last_ready_pod_stays_if_the_replacement_does_not_start(build: Build) -> None:
    dns = FakeCoreDns(build("w1", "w2", workers=0).fakes.kube, "m1", "m1")
    dns.broken = {"w1", "w2"}
    assert naming("coredns-0", "describe pods") in change("add-node", "w1", "w2")["warnings"]
    assert dns.nodes == ["m1"]


def test_no_pod_is_evicted_after_a_join_without_smoke_tests(build: Build) -> None:
    kube = build("w1", workers=0).fakes.kube
    FakeCoreDns(kube, "m1", "m1")
    webhook = Status(500, "InternalError", 'failed calling webhook "policy.example.com"')
    kube.refuse = lambda request: webhook if request[:2] == ("create", "Pod") and not request.subresource else None
    warnings = change("add-node", "w1", "--allow-untested")["warnings"]
    assert kube.evicted == []
    assert naming("m1", "delete pod coredns-0") in warnings


def test_a_refused_eviction_is_a_warning(build: Build) -> None:
    kube = build("w1", workers=0).fakes.kube
    FakeCoreDns(kube, "m1", "m1")
    kube.refuse = lambda request: "no evictions" if request.subresource == "eviction" else None
    assert naming("DNS", "no evictions") in change("add-node", "w1")["warnings"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("image", "pods", "command"),
    [
        ("", ["m1", "m1"], "delete pod coredns-0"),
        ("", ["m1"], "scale deployment coredns --replicas=2"),
        ("coredns:1", ["m1"], "scale deployment coredns --replicas=2"),
    ],
)
def test_another_dns_and_a_single_replica_are_only_named(
    build: Build, image: str, pods: list[str], command: str
) -> None:
    dns = FakeCoreDns(build("m2", "m3", image=image).fakes.kube, *pods)
    assert naming("m1", command) in change("add-master", "m2", "m3")["warnings"]
    assert (dns.nodes, advice()) == (pods, [naming(command)])


def test_a_node_that_accepts_no_dns_pod_is_no_reason_for_a_warning(build: Build) -> None:
    kube = build(workers=1).fakes.kube
    FakeCoreDns(kube, "m1", "m1")
    assert advice() != []
    kube.of("Node")["w1"]["spec"]["taints"] = [{"key": "gpu", "effect": "NoSchedule"}]
    assert advice() == []


def test_dns_is_spread_again_after_the_reboot_of_one_of_two_nodes(build: Build) -> None:
    plane = build(workers=1)
    FakeReboots(plane)
    dns = FakeCoreDns(plane.fakes.kube, "m1", "w1")
    change("reboot", "w1")
    assert dns.nodes == ["m1", "w1"]


def test_the_status_of_a_managed_cluster_names_dns_on_one_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    managed = Managed(tmp_path, monkeypatch)
    for name in ("a", "b"):
        managed.cloud.kube.add_node(name)
    FakeCoreDns(managed.cloud.kube, "a", "a")
    problems = scaler("status", cluster=str(managed.cluster.directory))["data"]["problems"]
    assert [each["next"] for each in problems] == [naming("delete pod coredns-0")]
