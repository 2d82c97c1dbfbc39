from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.control_plane.steps import membership
from scaler.control_plane.steps.membership import TIMEOUT_SECONDS
from scaler.control_plane.steps.membership import VERIFY_MEMBERSHIP as STEP
from scaler.errors import StepError, UnreachableError
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.etcd import FakeMember

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.model.membership import MembershipTable

M2 = FakeControlPlane.host("m2")


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    """Return a cluster of three masters that is healthy."""
    return FakeControlPlane(tmp_path, masters=3)


@pytest.fixture
def local(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, masters=3, balancers=0, workers=3, loadbalancer="local")


def rows(table: MembershipTable) -> dict[str, tuple[str, ...]]:
    return {row.title: row.hosts for row in table.rows}


def test_the_membership_of_a_healthy_cluster_is_consistent(plane: FakeControlPlane) -> None:
    assert STEP.apply(plane.context, []) == {}
    table = rows(membership.inspect(plane.context))
    assert set(table.values()) == {("m1", "m2", "m3")}
    assert list(table) == [
        "etcd's voters",
        *(f"etcd list of m{n}" for n in (1, 2, 3)),
        "etcd in the inventory",
        "masters",
        "backends of lb1",
        "backends of lb2",
        "control-plane Nodes",
        "masters in the inventory",
    ]
    assert plane.context.measures["sets"]["learners"] == 0


def lost_backend(plane: FakeControlPlane) -> None:
    plane.balancers["lb2"].servers.pop("m3")


def backend_down(plane: FakeControlPlane) -> None:
    plane.sick.add(("m3", APISERVER))


def foreign_backend(plane: FakeControlPlane) -> None:
    plane.balancers["lb1"].servers["x"] = "10.0.0.99"
    ready = plane.ready
    plane.balancers["lb1"]._ready = lambda address: address == "10.0.0.99" or ready(address)


def short_list(plane: FakeControlPlane) -> None:
    plane.machines["m2"].lists = plane.machines["m2"].lists[:2]


def lost_label(plane: FakeControlPlane) -> None:
    plane.fakes.kube.of("Node")["m3"]["metadata"]["labels"] = {}


def foreign_voter(plane: FakeControlPlane) -> None:
    plane.etcd.all.append(FakeMember(9, "https://10.0.0.99:2380", "x9"))


def learner(plane: FakeControlPlane) -> None:
    plane.etcd.all.append(FakeMember(9, "https://10.0.0.99:2380", learner=True))


@pytest.mark.parametrize(
    ("harm", "expected"),
    [
        (lost_backend, "m3: in masters, but not in backends of lb2"),
        (backend_down, "m3: in masters, but not in backends of lb1"),
        (foreign_backend, "10.0.0.99: in backends of lb1, but not in masters"),
        (short_list, "m3: in etcd's voters, but not in etcd list of m2"),
        (lost_label, "m3: in masters, but not in control-plane Nodes"),
        (foreign_voter, "x9: in etcd's voters, but not in etcd in the inventory"),
        (learner, "etcd has 1 learner"),
    ],
)
def test_a_list_that_differs_is_reported_with_the_hosts_it_lacks(
    plane: FakeControlPlane, harm: Callable[[FakeControlPlane], None], expected: str
) -> None:
    harm(plane)
    with pytest.raises(StepError) as caught:
        STEP.apply(plane.context, [])
    assert expected in caught.value.message
    assert plane.fakes.clock.monotonic() >= TIMEOUT_SECONDS


def test_a_backend_that_missed_one_check_is_read_again(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    plane.sick.add(("m3", APISERVER))
    sleep = plane.fakes.clock.sleep

    def passes(seconds: float) -> None:
        sleep(seconds)
        plane.sick.clear()

    monkeypatch.setattr(plane.fakes.clock, "sleep", passes)
    assert STEP.apply(plane.context, []) == {}


def test_a_host_that_is_not_in_the_inventory_yet_counts_by_the_plan(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m2")
    plane.etcd.all.append(FakeMember(2, "https://10.0.0.2:2380", "m2"))
    plane.context.masters.append(M2)
    table = rows(membership.inspect(plane.context))
    assert table["etcd in the inventory"] == table["masters in the inventory"] == ("m1", "m2")


def test_local_balancers_are_queried_on_every_worker(local: FakeControlPlane) -> None:
    assert STEP.apply(local.context, []) == {}
    assert {title for title in rows(membership.inspect(local.context)) if title.startswith("backends")} == {
        f"backends of w{n}" for n in (1, 2, 3)
    }


def test_a_worker_that_is_not_reached_is_for_later_and_no_difference(local: FakeControlPlane) -> None:
    local.fakes.ssh.machines["w2"].unreachable = True
    assert STEP.apply(local.context, []) == {}
    assert set(local.context.balancers_down) == {"w2"}


def test_what_is_left_for_later_is_not_queried(local: FakeControlPlane) -> None:
    local.context.balancers_down["w2"] = UnreachableError("reported before")
    local.balancers["w2"].servers = {}
    assert STEP.apply(local.context, []) == {}


def test_before_a_change_local_balancers_are_not_queried(local: FakeControlPlane) -> None:
    local.fakes.ssh.machines["w2"].unreachable = True
    table = rows(membership.inspect(local.context, query_workers=False))
    assert not [title for title in table if title.startswith("backends")]
    assert local.context.balancers_down == {}


def test_a_balancer_of_its_own_host_that_is_not_reached_is_an_error(plane: FakeControlPlane) -> None:
    plane.fakes.ssh.machines["lb2"].unreachable = True
    with pytest.raises(UnreachableError, match="lb2"):
        STEP.apply(plane.context, [])
