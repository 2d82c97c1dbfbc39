from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import SshResult
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS as STEP
from scaler.errors import StepError
from scaler.model.findings import later_of
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.etcd import FakeMember

if TYPE_CHECKING:
    from pathlib import Path

NEW = FakeControlPlane.host("e2")
KNOWN = ["10.0.0.31", "10.0.0.32"]


def grown(directory: Path, masters: int) -> FakeControlPlane:
    """Return a cluster whose etcd, on hosts of its own, has just got its second voter."""
    plane = FakeControlPlane(directory, "e2", masters=masters, etcd=1)
    plane.etcd.all.append(FakeMember(2, f"https://{NEW.address}:2380", "e2"))
    return plane


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return grown(tmp_path, 3)


def test_every_api_server_gets_every_voting_member(plane: FakeControlPlane) -> None:
    assert STEP.apply(plane.context, [NEW]) == {}
    assert plane.lists() == {"m1": KNOWN, "m2": KNOWN, "m3": KNOWN}


def test_one_at_a_time_leaves_the_balancers_restarts_and_comes_back(plane: FakeControlPlane) -> None:
    STEP.apply(plane.context, [NEW])
    assert plane.events == [
        line
        for name in ("m1", "m2", "m3")
        for line in (
            f"drain lb1 {name}",
            f"drain lb2 {name}",
            f"start {name} 2",
            f"ready lb1 {name}",
            f"ready lb2 {name}",
        )
    ]
    assert plane.outages == []


def test_an_api_server_with_the_right_list_is_not_restarted(plane: FakeControlPlane) -> None:
    STEP.apply(plane.context, [NEW])
    plane.events.clear()
    STEP.apply(plane.context, [NEW])
    assert plane.events == []


def test_the_only_api_server_gets_the_list_and_its_restart_is_left_for_later(tmp_path: Path) -> None:
    plane = grown(tmp_path, 1)
    assert STEP.apply(plane.context, [NEW]) == {}
    assert plane.events == []
    assert plane.lists() == {"m1": ["10.0.0.31"]}
    assert plane.machines["m1"].files["/etc/kubernetes/kube-apiserver.env"].count("https://") == 2
    assert "systemctl restart kube-apiserver.service" in later_of(plane.context.findings)["m1"]


def test_the_order_of_the_list_does_not_matter(plane: FakeControlPlane) -> None:
    for name in ("m1", "m2", "m3"):
        plane.machines[name].lists = tuple(f"https://{address}:2379" for address in reversed(KNOWN))
    STEP.apply(plane.context, [NEW])
    assert plane.events == []


def test_a_member_that_leaves_before_the_restart_leaves_the_file_too(tmp_path: Path) -> None:
    plane = grown(tmp_path, 1)
    STEP.apply(plane.context, [NEW])
    plane.etcd.all.pop()
    STEP.apply(plane.context, [NEW])
    assert plane.machines["m1"].files["/etc/kubernetes/kube-apiserver.env"] == "https://10.0.0.31:2379"
    assert plane.events == []


def test_a_master_that_is_not_ready_stays_disabled_and_no_other_restarts(plane: FakeControlPlane) -> None:
    plane.heard.append(lambda event: plane.sick.add(("m1", APISERVER)) if event == "start m1 2" else None)
    with pytest.raises(StepError) as caught:
        STEP.apply(plane.context, [NEW])
    assert "m1: its API server is not ready after 60 s" in caught.value.message
    assert "it stays disabled in lb1, lb2 until this command is run again" in caught.value.message
    assert [balancer.drained for balancer in plane.balancers.values()] == [{"m1"}, {"m1"}]
    assert plane.lists()["m2"] == plane.lists()["m3"] == ["10.0.0.31"]


def test_without_another_that_serves_nothing_is_restarted(plane: FakeControlPlane) -> None:
    plane.sick |= {("m2", APISERVER), ("m3", APISERVER)}
    with pytest.raises(StepError, match="lb1 has no master up but m1, which stays in it"):
        STEP.apply(plane.context, [NEW])
    assert [balancer.drained for balancer in plane.balancers.values()] == [set(), set()]
    assert [event for event in plane.events if event.startswith("start")] == []


def test_if_one_balancer_cannot_disable_a_master_the_others_enable_it_again(plane: FakeControlPlane) -> None:
    denied = SshResult(0, "Permission denied", "")
    plane.fakes.ssh.programs.insert(
        0, lambda host, argv, _: denied if host.name == "lb2" and "state drain" in " ".join(argv) else None
    )
    with pytest.raises(StepError, match="lb2: HAProxy did not set"):
        STEP.apply(plane.context, [NEW])
    assert plane.balancers["lb1"].drained == set()
    assert plane.lists() == dict.fromkeys(["m1", "m2", "m3"], KNOWN[:1])


def test_if_one_balancer_has_no_other_backend_nothing_is_restarted(plane: FakeControlPlane) -> None:
    plane.balancers["lb2"].servers = {"m1": "10.0.0.1"}
    with pytest.raises(StepError, match="m1 is the only backend of lb2"):
        STEP.apply(plane.context, [NEW])
    assert plane.balancers["lb1"].drained == set()
    assert plane.outages == []


def test_a_master_that_an_earlier_run_disabled_is_enabled(plane: FakeControlPlane) -> None:
    plane.balancers["lb1"].drained = {"m1"}
    STEP.apply(plane.context, [NEW])
    assert [balancer.drained for balancer in plane.balancers.values()] == [set(), set()]
    assert plane.outages == []


def test_a_master_is_enabled_although_the_balancer_lacks_another(plane: FakeControlPlane) -> None:
    lb1 = plane.balancers["lb1"]
    lb1.servers = {name: address for name, address in lb1.servers.items() if name != "m2"}
    lb1.drained = {"m3"}
    backends.disable(plane.context, plane.context.masters[0])
    assert lb1.drained == {"m1"}


def test_the_last_master_that_is_up_is_never_disabled(plane: FakeControlPlane) -> None:
    plane.sick |= {("m2", APISERVER), ("m3", APISERVER)}
    with pytest.raises(StepError, match="lb1 has no master up but m1, which stays in it"):
        backends.disable(plane.context, plane.context.masters[0])
    assert plane.balancers["lb1"].drained == set()


def test_a_local_balancer_that_is_not_reached_is_left_to_its_own_checks(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "e2", masters=3, etcd=1, balancers=0, workers=3, loadbalancer="local")
    plane.etcd.all.append(FakeMember(2, f"https://{NEW.address}:2380", "e2"))
    plane.fakes.ssh.machines["w2"].unreachable = True
    assert STEP.apply(plane.context, [NEW]) == {}
    assert plane.lists() == {"m1": KNOWN, "m2": KNOWN, "m3": KNOWN}
    assert set(plane.context.balancers_down) == {"w2"}
    assert [name for name, balancer in plane.balancers.items() if balancer.drained] == []
