from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.nodes.join import pod_addresses
from scaler.status.health import problems
from tests.fakes.control_plane import FakeControlPlane
from tests.messages import naming
from tests.unit.status.collecting import collect, messages

if TYPE_CHECKING:
    from pathlib import Path

# Outside the cluster's pod network, as the pools of Calico may be.
ADDRESS = "172.20.217.4"


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path)


def add_pod(plane: FakeControlPlane, key: str, *addresses: str, **changes: dict[str, Any]) -> None:
    namespace, name = key.split("/")
    owner = {"kind": "ReplicaSet", "name": name, "controller": True}
    pod: dict[str, Any] = {
        "kind": "Pod",
        "metadata": {"namespace": namespace, "name": name, "ownerReferences": [owner]},
        "spec": {"nodeName": "m1"},
        "status": {"phase": "Running", "podIPs": [{"ip": address} for address in addresses]},
    }
    for part, fields in changes.items():
        pod[part] |= fields
    plane.fakes.kube.pod_statuses[name] = pod["status"]
    plane.fakes.kube.objects["Pod", namespace, name] = pod


@pytest.mark.parametrize("phase", ["Running", "Pending"])
def test_pods_that_share_an_address_are_all_to_be_deleted(plane: FakeControlPlane, phase: str) -> None:
    add_pod(plane, "shop/web", ADDRESS)
    add_pod(plane, "bank/api", ADDRESS, status={"phase": phase})
    add_pod(plane, "shop/cache", "172.20.217.5")
    (problem,) = (problem for problem in problems(collect(plane)) if problem.kind == "unmet")
    assert problem.message == naming("bank/api", "shop/web", ADDRESS)
    assert problem.fix.endswith(
        ": scaler kubectl -- -n bank delete pod --ignore-not-found api"
        "; scaler kubectl -- -n shop delete pod --ignore-not-found web"
    )


@pytest.mark.parametrize(("ipv4", "shared"), [(ADDRESS, (ADDRESS, "fd77::4")), ("172.20.217.5", ("fd77::4",))])
def test_both_address_families_are_compared(plane: FakeControlPlane, ipv4: str, shared: tuple[str, ...]) -> None:
    add_pod(plane, "shop/web", ADDRESS, "fd77::4")
    add_pod(plane, "shop/api", ipv4, "fd77::4")
    assert [entry.addresses for entry in collect(plane).shared_addresses] == [shared]


@pytest.mark.parametrize(
    "changes",
    [
        {"spec": {"hostNetwork": True}},
        {"spec": {"nodeName": "deleted-node"}},
        {"status": {"phase": "Succeeded"}},
        {"status": {"phase": "Failed"}},
        {"metadata": {"deletionTimestamp": "2099-01-01T00:00:00Z"}},
    ],
)
def test_a_pod_that_holds_no_address_shares_none(plane: FakeControlPlane, changes: dict[str, Any]) -> None:
    add_pod(plane, "shop/web", ADDRESS)
    add_pod(plane, "shop/api", ADDRESS, **changes)
    assert messages(collect(plane)) == []


def test_a_pod_without_a_controller_is_named_before_its_deletion(plane: FakeControlPlane) -> None:
    add_pod(plane, "shop/web", ADDRESS)
    add_pod(plane, "shop/debug", ADDRESS, metadata={"ownerReferences": []})
    assert problems(collect(plane))[0].fix == naming("manifest of shop/debug,", "delete pod")


def test_status_reports_that_it_has_not_read_all_pods(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pod_addresses, "MAX_PODS", 2)
    add_pod(plane, "shop/web", ADDRESS)
    assert not collect(plane).pods_truncated
    add_pod(plane, "shop/api", "172.20.217.5")
    add_pod(plane, "shop/cache", "172.20.217.6")
    assert collect(plane).pods_truncated
